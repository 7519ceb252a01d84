// SPDX-License-Identifier: Apache-2.0
// getMany, putMany and deleteMany. They check all arguments, and then work through the keys in slices.
import { inspect } from 'node:util';
import { isUint8Array } from 'node:util/types';
import { Row } from './row.js';
import { collector, sendRows } from './slice.js';
import { isContext } from '../contexts.js';
import { withCounts } from '../counts.js';
import { ShoalError, errorOf, warn } from '../errors.js';
import { checkTimeout, protocolOptions, toBytes } from '../options.js';

/** @import { Data } from '../../index.js' */
/** @import { Options } from '../options.js' */
/** @import { Request } from '../request.js' */
/** @import { WriteOrder } from '../write_order.js' */
/** @import { ManyCall } from './slice.js' */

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

/** @param {'get' | 'put' | 'delete'} method @param {any} given @param {Options} shared @returns {Row} */
function itemOf(method, given, shared) {
  if (method === 'put') {
    const [key, value, context] = entryOf(given);
    if (shared.overwrite && given.length === 3 && (context === undefined || context === null)) {
      throw new TypeError(`an entry with the context ${context} would overwrite its key; give a context, or write [key, value]`);
    }
    return new Row(key, toBytes('value', value, 0, 8 << 20), context === undefined ? undefined : protocolOptions(method, { context }));
  }
  if (method === 'get' || !Array.isArray(given)) return new Row(given);
  if (given.length > 2) throw new TypeError('a key to delete must be key or [key, context]');
  return new Row(given[0], undefined, protocolOptions(method, { context: given[1] }));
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
 * @param {Row[]} rows @param {Options} options
 */
function winnersOf(rows, { overwrite, lww }) {
  /** @type {Map<string, Row>} */
  const last = new Map();
  return rows.toReversed().map((row) => {
    const { name } = row;
    if (!last.has(name) && (lww || (overwrite && !('context' in row.own)))) last.set(name, row);
    return last.get(name) ?? row;
  }).reverse();
}

/**
 * Whether the nodes may find a row's value too large, although they take that of its winner.
 * @param {Row} row @param {Row} winner @param {number} valueBytesMax
 */
function exceeds(row, winner, valueBytesMax) {
  return (row.value?.length ?? 0) > Math.max(valueBytesMax, winner.value?.length ?? 0);
}

/**
 * The outcome of a row, given that of its winner. A result is copied, because a bucket handle decodes it in place.
 * @param {Row} row @param {Row} winner @param {any} outcome @param {number} valueBytesMax
 */
function shareOf(row, winner, outcome, valueBytesMax) {
  if (outcome instanceof Error) return outcome;
  if (!exceeds(row, winner, valueBytesMax)) return withCounts({ ...outcome }, outcome);
  const size = row.value?.length;
  return errorOf('too_large', `value has ${size} bytes, but the nodes' setting value_bytes_max allows ${valueBytesMax}`);
}

/** @param {Row[]} items */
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

/** The result or the error of each item. @param {Row[]} items @param {(slice: Row[]) => Promise<unknown[]>} send */
export async function settle(items, send) {
  /** @type {any[]} */
  const results = [];
  for (const slice of slices(items)) {
    const hopeless = results.length >= SLICE_KEYS && results.slice(-SLICE_KEYS).every(isFailure);
    results.push(...hopeless ? Array(slice.length).fill(errorOf('not_sent', 'a thousand keys before this one have failed'))
      : await send(slice));
  }
  return results;
}

/**
 * Ends the writes that the call has not reached. A later call may have pulled some of them forward, or have taken
 * their places, and those get their real results.
 * @param {WriteOrder} order @param {Row[]} rows @param {Row[]} items @param {any[]} results
 * @param {ManyCall} call
 */
async function settleDormant(order, rows, items, results, call) {
  for (const row of rows) {
    const place = row.claim && !row.running ? order.placeOf(row.claim) : undefined;
    if (!place || place.hasTurn) continue; // with the turn, it has just been pulled
    place.leave();
    if (!place.result) row.claim = undefined;
  }
  for (const [index, item] of items.entries()) {
    if (results[index].code === 'not_sent' && (item.running || item.claim)) [results[index]] = await sendRows(call, [item]);
  }
}

/** @param {Row[]} items @param {any[]} results @param {boolean} writes */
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
  const entries = several(given);
  if (method === 'delete') checkForContexts(entries);
  const rows = entries.map((each) => itemOf(method, each, shared));
  checkTimeout(shared.timeout_ms ?? 1);
  if (rows.length === 0) return [];
  /** @type {ManyCall} */
  const call = {
    newRequest: (key) => newRequest([name, key], { ...shared }), method, options: shared, size: rows.length,
    readsFirst: method === 'delete' || Boolean(shared.overwrite),
  };
  const first = call.newRequest(rows[0].key);
  const { order } = first;
  const repeats = method === 'put' && new Set(rows.map((row) => row.name)).size < rows.length;
  let winners = repeats ? winnersOf(rows, { overwrite: shared.overwrite }) : rows;
  // All keys are claimed at once, so that no later call can overtake those of the later slices.
  const turns = order.callOf(method, name, shared, collector((pulled) => sendRows(call, pulled)));
  if (turns) order.claim(turns, name, rows.filter((row, index) => row === winners[index] && !('context' in row.own)));
  // The bucket's default needs a connection. If there is none, the puts fail for themselves.
  if (repeats && await first.isLww().catch(() => false)) winners = winnersOf(rows, { lww: true });
  const items = repeats ? rows.filter((row, index) => row === winners[index]) : rows;
  let results = await settle(items, (slice) => sendRows(call, slice));
  if (turns) await settleDormant(order, rows, items, results, call);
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
