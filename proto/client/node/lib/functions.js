// SPDX-License-Identifier: Apache-2.0
// What the calls share that change values with a user's function: `update`, `modify` and `transact`.
import { AsyncLocalStorage } from 'node:async_hooks';
import { errorOf } from './errors.js';

/** @import { Answer } from './connection.js' */
/** @import { Options } from './options.js' */
/** @import { Callers } from './register_write.js' */
/** @typedef {{bucket: Buffer, key: Buffer}} Name */

/**
 * For each function that the present task is in, the registers that its call has read. `callers` stands for the client.
 * @type {AsyncLocalStorage<{callers: Callers, names: Name[]}[]>}
 */
const running = new AsyncLocalStorage();

/**
 * Returns the one option that decides the new value's expiry, if it needs any. There is no default for a value that
 * expires: a session should keep its expiry, but a confirmed reservation must lose it.
 * @param {string} call @param {Options} options by their names in the protocol
 * @param {boolean} exists @param {boolean} expires @returns {{keep_ttl?: true, ttl_ms?: number}}
 */
export function chooseExpiry(call, { keep_ttl: keepTtl, ttl_ms: ttlMs }, exists, expires) {
  if (keepTtl && (exists || ttlMs === undefined)) return { keep_ttl: true };
  if (ttlMs !== undefined) return { ttl_ms: ttlMs };
  if (!expires) return {};
  throw errorOf('bad_request', `the value expires, so tell ${call} what becomes of that expiry: ` +
    'pass keepTtl: true to keep it, ttlMs: 0 to remove it, or a new ttlMs');
}

/**
 * Nodes cannot keep the expiry of a plain key, so the put of `update` names the time that is left. The new value holds
 * the data of all siblings, and so lives as long as the last of them would have.
 * @param {Options} options @param {boolean} exists @param {number} ageMs of the answer
 * @param {Answer} seen the answer to a get that names `head` as false. That of a node before 1.0 has no ttls.
 */
export function expiryOfUpdate(options, exists, seen, ageMs) {
  /** @type {number[]} */
  const ttls = seen.ttls_ms?.map(Number) ?? [];
  const expiry = chooseExpiry('update', options, exists, ttls.some(Boolean) && seen.default_ttl_ms === undefined);
  if (!expiry.keep_ttl) return expiry;
  if (!exists) return {};
  if (ttls.length === 0) {
    throw errorOf('refused', 'the node is too old for keepTtl in update: upgrade all nodes to Shoal 1.0 or later',
      { reason: 'lacks_feature' });
  }
  // A value that has expired meanwhile gets the shortest ttl, because 0 would mean never.
  return { ttl_ms: ttls.includes(0) ? 0 : Math.max(Math.max(...ttls) - Math.floor(ageMs), 1) };
}

/**
 * Runs a function that gets these registers. A task that it starts inherits the mark, and may outlive the function. So
 * the mark is emptied at the end.
 * @template T @param {Callers} callers @param {Name[]} names @param {() => Promise<T>} run
 */
export async function runOn(callers, names, run) {
  const mark = { callers, names };
  try {
    return await running.run([...running.getStore()?.filter((each) => each.names.length > 0) ?? [], mark], run);
  } finally {
    mark.names = [];
  }
}

/**
 * Such a write would take effect at once, and make the function run again until the time is over.
 * @param {Callers} callers @param {(name: Name) => boolean} writes
 */
export function refuseOwnWrite(callers, writes) {
  if (running.getStore()?.some((mark) => mark.callers === callers && mark.names.some(writes))) {
    throw errorOf('bad_request', 'the function of a transact or modify may not write its own register, because it would ' +
      'then run again; return the op or the new value instead');
  }
}
