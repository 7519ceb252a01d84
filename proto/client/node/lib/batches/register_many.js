// SPDX-License-Identifier: Apache-2.0
// getMany, putMany and deleteMany of registers. As in many.js, each key is a request of its own, and
// all arguments are checked before the first is sent.
import { ShoalError, errorOf } from '../errors.js';
import { refuseOwnWrite } from '../functions.js';
import { batcher } from './bundle.js';
import { several, settle, throwIfFailed } from './many.js';
import { checkTimeout, protocolOptions, toBytes, toInt64 } from '../options.js';
import { RegisterWrite } from '../register_write.js';

/** @import { Data } from '../../index.js' */
/** @import { Answer } from '../connection.js' */
/** @import { Item } from './many.js' */
/** @import { Options } from '../options.js' */
/** @import { Callers } from '../register_write.js' */
/** @import { Request } from '../request.js' */
/** @typedef {'register_get' | 'register_put' | 'register_delete'} Method */

/** @param {unknown} entry @returns {any[]} */
export function registerEntryOf(entry) {
  if (Array.isArray(entry) && (entry.length === 2 || entry.length === 3)) return entry;
  throw new TypeError('an entry must be [key, value] or [key, value, version]');
}

/** An undefined version is refused, because the write would lose its condition. @param {unknown[]} rest */
function conditionOf(rest) {
  return rest.length > 0 ? { if_match: toInt64('a version', rest[0]) } : {};
}

/** @param {Method} method @param {any} given @returns {Item} */
function itemOf(method, given) {
  if (method === 'register_put') {
    const [key, value, ...rest] = registerEntryOf(given);
    return { key: toBytes('key', key, 1, 1024), value: toBytes('value', value, 0, 8 << 20), own: conditionOf(rest) };
  }
  const hasVersion = method === 'register_delete' && Array.isArray(given);
  if (hasVersion && given.length !== 2) throw new TypeError('a key to delete must be key or [key, version]');
  const [key, ...rest] = hasVersion ? given : [given];
  return { key: toBytes('key', key, 1, 1024), own: conditionOf(rest) };
}

/**
 * Makes a write wait until the earlier one of its key has ended, with all its attempts.
 * @param {(item: Item) => Promise<unknown>} run
 */
function inOrder(run) {
  /** @type {Map<string, Promise<unknown>>} */
  const latest = new Map();
  return (/** @type {Item} */ item) => {
    const name = item.key.toString('latin1');
    const result = latest.get(name)?.then((earlier) =>
      earlier instanceof ShoalError && (earlier.mayApply || earlier.code === 'not_sent')
        ? errorOf('not_sent', 'an earlier write of the key may still apply') : run(item)) ?? run(item);
    latest.set(name, result);
    return result;
  };
}

/**
 * A register knows only its own request ids, so the writes of different keys share one caller.
 * @param {{newRequest(names: [Data, Data], options: Options): Request, callers: Callers}} client
 * @param {Method} method @param {(answer: Answer) => unknown} resultOf
 * @param {Data} bucket @param {Iterable<any>} given @param {Options} [options]
 * @returns {Promise<any[]>}
 */
export async function manyRegisters({ newRequest, callers }, method, resultOf, bucket, given, options) {
  const name = toBytes('bucket', bucket, 1, 255);
  const shared = protocolOptions(`${method}Many`, options);
  const unconditional = Object.fromEntries(Object.entries(shared).filter(([option]) => !option.startsWith('if_')));
  const items = several(given).map((each) => itemOf(method, each));
  checkTimeout(shared.timeout_ms ?? 1);
  if (method !== 'register_get') {
    refuseOwnWrite(callers, (own) => own.bucket.equals(name) && items.some(({ key }) => key.equals(own.key)));
  }
  const caller = method === 'register_get' ? undefined : callers.take();
  const batch = batcher(items.length);
  const run = (/** @type {Item} */ { key, value, own }) => {
    const request = newRequest([name, key], 'if_match' in own ? { ...unconditional, ...own } : { ...shared });
    batch(request, key.length + (value?.length ?? 0));
    return request.register(method, value ? [value] : [], resultOf, caller && new RegisterWrite(callers, caller))
      .catch((error) => error);
  };
  const results = await settle(items, caller ? inOrder(run) : run);
  if (caller) callers.free.push(caller);
  throwIfFailed(items, results, Boolean(caller));
  return results;
}
