// SPDX-License-Identifier: Apache-2.0
// getMany, putMany and deleteMany of registers. As in many.js, all arguments are checked before the first key is sent.
import { ShoalError, errorOf } from '../errors.js';
import { refuseOwnWrite } from '../functions.js';
import { several, settle, throwIfFailed } from './many.js';
import { Row } from './row.js';
import { sendRows } from './slice.js';
import { checkTimeout, protocolOptions, toBytes, toInt64 } from '../options.js';
import { RegisterWrite } from '../register_write.js';

/** @import { Data } from '../../index.js' */
/** @import { Answer } from '../connection.js' */
/** @import { ManyCall } from './slice.js' */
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

/** @param {Method} method @param {any} given @returns {Row} */
function itemOf(method, given) {
  if (method === 'register_put') {
    const [key, value, ...rest] = registerEntryOf(given);
    return new Row(key, toBytes('value', value, 0, 8 << 20), conditionOf(rest));
  }
  const hasVersion = method === 'register_delete' && Array.isArray(given);
  if (hasVersion && given.length !== 2) throw new TypeError('a key to delete must be key or [key, version]');
  const [key, ...rest] = hasVersion ? given : [given];
  return new Row(key, undefined, conditionOf(rest));
}

/**
 * Makes a write wait until the earlier one of its key has ended, with all its attempts. So the first writes of all
 * keys are sent, then the second ones, and so on.
 * @param {ManyCall} call @param {Row[]} items
 * @param {Set<string>} inDoubt collects the keys with a failed write that may still apply
 */
async function writeInOrder(call, items, inDoubt) {
  /** @type {Row[][]} */
  const rounds = [];
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const item of items) {
    const round = counts.get(item.name) ?? 0;
    counts.set(item.name, round + 1);
    (rounds[round] ??= []).push(item);
  }
  for (const round of rounds) {
    await sendRows(call, inDoubt.size > 0 ? round.filter((item) => !inDoubt.has(item.name)) : round);
    for (const item of round) {
      item.outcome ??= errorOf('not_sent', 'an earlier write of the key may still apply');
      if (item.outcome instanceof ShoalError && item.outcome.mayApply) inDoubt.add(item.name);
    }
  }
  return items.map(({ outcome }) => outcome);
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
  const isCondition = (/** @type {[string, unknown]} */ [option]) => option.startsWith('if_');
  const unconditional = Object.fromEntries(Object.entries(shared).filter((option) => !isCondition(option)));
  const conditions = Object.fromEntries(Object.entries(shared).filter(isCondition));
  const items = several(given).map((each) => itemOf(method, each));
  checkTimeout(shared.timeout_ms ?? 1);
  if (method !== 'register_get') {
    refuseOwnWrite(callers, (own) => own.bucket.equals(name) && items.some(({ key }) => key.equals(own.key)));
  }
  const caller = method === 'register_get' ? undefined : callers.take();
  for (const item of items) {
    if (!('if_match' in item.own)) item.own = conditions;
  }
  /** @type {ManyCall} */
  const call = {
    newRequest: (key) => newRequest([name, key], { ...unconditional }), method, options: unconditional,
    size: items.length, resultOf, newWrite: caller && (() => new RegisterWrite(callers, caller)),
  };
  const inDoubt = new Set();
  const results = await settle(items, (slice) => caller ? writeInOrder(call, slice, inDoubt) : sendRows(call, slice));
  if (caller) callers.free.push(caller);
  throwIfFailed(items, results, Boolean(caller));
  return results;
}
