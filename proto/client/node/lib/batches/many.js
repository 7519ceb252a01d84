// SPDX-License-Identifier: Apache-2.0
// getMany, putMany and deleteMany. Each key is a request of its own, whose attempts share batches with
// others (gatherer.js). All arguments are checked before the first is sent.
import { inspect } from 'node:util';
import { isUint8Array } from 'node:util/types';
import { batcher } from './bundle.js';
import { isContext } from '../contexts.js';
import { withCounts } from '../counts.js';
import { ShoalError, errorOf, warn } from '../errors.js';
import { checkTimeout, protocolOptions, splitOptions, toBytes } from '../options.js';

/** @import { Data } from '../../index.js' */
/** @import { Options } from '../options.js' */
/** @import { Request } from '../request.js' */
/** @import { Claim, WriteOrder } from '../write_order.js' */
/** @typedef {{key: Buffer, value?: Buffer, own: Options, claim?: Claim, running?: Promise<unknown>}} Item */

const SLICE_KEYS = 1000; // the most keys under way; this many failures in a row end the call
const SLICE_BYTES = 8 << 20;

let hasWarned = false; // of a key that looks like a context

/** @param {Iterable<any>} items */
export function several(items) {
  if (typeof items === 'string' || isUint8Array(items) || !items?.[Symbol.iterator]) {
    throw new TypeError('give an array of keys or entries');
  }
  return Array.from(items);
}

/** @param {unknown} entry @returns {any[]} */
export function entryOf(entry) {
  if (Array.isArray(entry) && (entry.length === 2 || entry.length === 3)) return entry;
  throw new TypeError('an entry must be [key, value] or [key, value, context]');
}

/** @param {'get' | 'put' | 'delete'} method @param {any} given @param {Options} shared @returns {Item} */
function itemOf(method, given, shared) {
  if (method === 'put') {
    const [key, value, context] = entryOf(given);
    if (shared.overwrite && given.length === 3 && (context === undefined || context === null)) {
      throw new TypeError(`an entry with the context ${context} would overwrite its key; give a context, or write [key, value]`);
    }
    return {
      key: toBytes('key', key, 1, 1024), value: toBytes('value', value, 0, 8 << 20), own: protocolOptions(method, { context }),
    };
  }
  if (method === 'get' || !Array.isArray(given)) return { key: toBytes('key', given, 1, 1024), own: {} };
  if (given.length > 2) throw new TypeError('a key to delete must be key or [key, context]');
  return { key: toBytes('key', given[0], 1, 1024), own: protocolOptions(method, { context: given[1] }) };
}

/**
 * Refuses [key, context] without its array. Other shapes only warn, because a binary key may look like a context too.
 * @param {any[]} entries
 */
function checkForContexts(entries) {
  const first = entries.findIndex((each) => isUint8Array(each) && isContext(Buffer.from(each)));
  if (first === 1 && entries.length === 2 && !Array.isArray(entries[0])) {
    throw new TypeError('a context stands in the place of a key; write one entry as [[key, context]]');
  }
  if (first < 0 || hasWarned) return;
  hasWarned = true;
  warn('a key of deleteMany looks like a context; if it is one, write [[key, context]]');
}

/**
 * For each row, the row that is sent in its place: the last later one that replaces its key, or itself.
 * @param {Item[]} rows @param {Options} options
 */
function winnersOf(rows, { overwrite, lww }) {
  /** @type {Map<string, Item>} */
  const last = new Map();
  return [...rows].reverse().map((row) => {
    const name = row.key.toString('latin1');
    if (!last.has(name) && (lww || (overwrite && !('context' in row.own)))) last.set(name, row);
    return last.get(name) ?? row;
  }).reverse();
}

/**
 * Whether the nodes may find a row's value too large, although they take that of its winner.
 * @param {Item} row @param {Item} winner @param {number} valueBytesMax
 */
function exceeds(row, winner, valueBytesMax) {
  return (row.value?.length ?? 0) > Math.max(valueBytesMax, winner.value?.length ?? 0);
}

/**
 * The outcome of a row, given that of its winner. A result is copied, because a bucket handle decodes it in place.
 * @param {Item} row @param {Item} winner @param {any} outcome @param {number} valueBytesMax
 */
function shareOf(row, winner, outcome, valueBytesMax) {
  if (outcome instanceof Error) return outcome;
  if (!exceeds(row, winner, valueBytesMax)) return withCounts({ ...outcome }, outcome);
  const size = row.value?.length;
  return errorOf('too_large', `value has ${size} bytes, but the nodes' setting value_bytes_max allows ${valueBytesMax}`);
}

/** @param {Item[]} items */
function* slices(items) {
  for (let first = 0, end = 0; first < items.length; first = end) {
    for (let bytes = 0; end < items.length && end - first < SLICE_KEYS && bytes < SLICE_BYTES; end++) {
      bytes += items[end].value?.length ?? 0;
    }
    yield items.slice(first, end);
  }
}

/** A conflict is an ordinary outcome. It neither ends a call nor hides another error. @param {unknown} result */
function isFailure(result) {
  return result instanceof ShoalError && result.code !== 'conflict';
}

/** The result or the error of each item. @param {Item[]} items @param {(item: Item) => Promise<unknown>} run */
export async function settle(items, run) {
  /** @type {any[]} */
  const results = [];
  for (const slice of slices(items)) {
    const hopeless = results.length >= SLICE_KEYS && results.slice(-SLICE_KEYS).every(isFailure);
    results.push(...hopeless ? Array(slice.length).fill(errorOf('not_sent', 'a thousand keys before this one have failed'))
      : await Promise.all(slice.map(run)));
  }
  return results;
}

/**
 * Ends the writes that the call has not reached. A later call may have pulled some of them forward, or have taken
 * their places, and those get their real results.
 * @param {WriteOrder} order @param {Item[]} rows @param {Item[]} items @param {any[]} results
 * @param {(item: Item) => Promise<unknown>} run
 */
async function settleDormant(order, rows, items, results, run) {
  for (const row of rows) {
    const place = row.claim && order.placeOf(row.claim);
    place?.leave();
    if (!place?.result) row.claim = undefined;
  }
  for (const [index, item] of items.entries()) {
    if (results[index].code === 'not_sent' && (item.running || item.claim)) results[index] = await run(item);
  }
}

/** @param {Item[]} items @param {any[]} results @param {boolean} writes */
export function throwIfFailed(items, results, writes) {
  const errors = results.filter((each) => each instanceof ShoalError);
  if (errors.length === 0) return;
  const first = errors.find(isFailure) ?? errors[0];
  const { code, message, details } = first;
  const key = inspect(String(items[results.indexOf(first)].key), { breakLength: Infinity });
  const mayApply = writes && (errors.length < results.length || errors.some((each) => each.mayApply));
  throw Object.assign(
    errorOf(code, `${errors.length} of ${results.length} keys failed; the first, ${key}: ${message}`, details),
    { results, mayApply });
}

/**
 * @param {(names: [Data, Data]?, options: Options) => Request} newRequest
 * @param {'get' | 'put' | 'delete'} method @param {Data} bucket @param {Iterable<any>} given @param {Options} [options]
 * @returns {Promise<any[]>}
 */
export async function many(newRequest, method, bucket, given, options) {
  const name = toBytes('bucket', bucket, 1, 255);
  const shared = protocolOptions(`${method}Many`, options);
  const withContext = splitOptions(shared)[1]; // nothing is read then
  const entries = several(given);
  if (method === 'delete') checkForContexts(entries);
  const rows = entries.map((each) => itemOf(method, each, shared));
  checkTimeout(shared.timeout_ms ?? 1);
  if (rows.length === 0) return [];
  const optionsOf = (/** @type {Item} */ { own }) => 'context' in own ? { ...withContext, ...own } : { ...shared };
  const batch = batcher(rows.length);
  const first = newRequest([name, rows[0].key], { ...shared });
  const { order } = first;
  const begin = (/** @type {Item} */ item) => {
    const { key, value, claim } = item;
    const place = claim && order.placeOf(claim);
    item.claim = undefined; // so that the place is freed when the write has ended
    const request = newRequest([name, key], optionsOf(item));
    batch(request, key.length + (value?.length ?? 0));
    return (value ? request.put(value, place) : method === 'get' ? request.get() : request.delete(place)).catch((error) => error);
  };
  const run = (/** @type {Item} */ item) => item.running ??= begin(item);
  const repeats = method === 'put' && new Set(rows.map(({ key }) => key.toString('latin1'))).size < rows.length;
  let winners = repeats ? winnersOf(rows, { overwrite: shared.overwrite }) : rows;
  // All keys are claimed at once, so that no later call can overtake those of the later slices.
  const call = order.callOf(method, name, shared, run);
  for (const [index, row] of rows.entries()) {
    if (call && row === winners[index] && !('context' in row.own)) row.claim = order.claim(call, name, row);
  }
  // The bucket's default needs a connection. If there is none, the puts fail for themselves.
  if (repeats && await first.isLww().catch(() => false)) winners = winnersOf(rows, { lww: true });
  const items = rows.filter((row, index) => row === winners[index]);
  let results = await settle(items, run);
  await settleDormant(order, rows, items, results, run);
  if (items.length < rows.length) {
    const byItem = new Map(items.map((item, index) => [item, results[index]]));
    if (winners.some((winner, index) =>
      exceeds(rows[index], winner, order.valueBytesMax) && !(byItem.get(winner) instanceof Error))) {
      await newRequest(null, { timeout_ms: shared.timeout_ms }).askLimit().catch(() => {});
    }
    results = winners.map((winner, index) => shareOf(rows[index], winner, byItem.get(winner), order.valueBytesMax));
  }
  throwIfFailed(rows, results, method !== 'get');
  return results;
}
