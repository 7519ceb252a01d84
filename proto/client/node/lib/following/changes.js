// SPDX-License-Identifier: Apache-2.0
// Makes the changes that a follower gives to the program from the entries of a page.
import { nameOf, valueOfItems } from '../data_types.js';
import { undecodable } from '../errors.js';
import { exact } from '../options.js';

/** @import { Item, KeyChange, Register } from '../../index.js' */
/** @import { Answer } from '../connection.js' */

const TYPES = ['counter', 'set', 'map', 'plain']; // A key with several has the first as its type.

/** @param {Answer} part @returns {Item<any>} */
function itemOf({ element, field, value, count, expires_ms: expiresMs }) {
  const name = element ?? field;
  const kind = element ? 'element' : count !== undefined ? 'counter' : field ? 'field' : 'value';
  return {
    kind,
    ...name && { name: nameOf(name) },
    ...!element && { value: value ?? exact(BigInt(count)) },
    ...expiresMs && { expiresMs: Number(expiresMs) },
  };
}

/** @param {Item<any>} item */
function typeOf({ kind, name }) {
  if (kind === 'counter') return name === undefined ? 'counter' : 'map';
  return { value: 'plain', element: 'set', field: 'map' }[kind];
}

/**
 * Returns the expiry times of the items. Equal siblings, and the amounts of one counter, expire when the last of
 * them does.
 * @param {Item<any>[]} items @param {boolean} isPlain
 */
function expiryOf(items, isPlain) {
  /** By the name in hex, because a Map compares Buffers by their identity. @type {Map<string, any>} */
  const ends = new Map();
  for (const item of items.some(({ expiresMs }) => expiresMs) ? items : []) {
    const name = isPlain ? nameOf(item.value) : item.name;
    if (name === undefined) continue;
    const id = Buffer.from(name).toString('hex');
    const before = ends.get(id)?.kind === item.kind ? ends.get(id).end : 0;
    ends.set(id, { name, kind: item.kind, end: Math.max(before, item.expiresMs ?? Infinity) });
  }
  return new Map(ends.values().filter(({ end }) => end < Infinity).map(({ name, end }) => [name, end]));
}

/**
 * Builds a change that the codec could not decode. Empty values would let a program that ignores `error` store a
 * wrong copy.
 * @param {any} change @param {any} cause
 */
function undecoded(change, cause) {
  change.error = undecodable(change.bucket, change.key, cause);
  for (const name of ['values', 'value', 'items']) {
    Object.defineProperty(change, name, { enumerable: true, get() { throw change.error; } });
  }
  return change;
}

/**
 * Gives the result of a get the form of an entry.
 * @param {Buffer} bucket @param {Buffer} key @param {Register} seen @param {boolean} withValue @returns {Answer}
 */
export function entryOfRegister(bucket, key, { value, version, expiresMs }, withValue) {
  if (value === null) return { bucket, key, deleted: true };
  return { bucket, key, expires_ms: expiresMs, values: [{ version, expires_ms: expiresMs, ...withValue && { value } }] };
}

/** @param {Answer} entry @param {(bytes: Buffer) => any} [decode] @returns {KeyChange<any>} */
export function changeOf(entry, decode) {
  const { bucket, key, type } = entry;
  const version = entry.values?.[0]?.version; // A register has it even without its value.
  const parts = version === undefined || entry.values[0].value ? [...entry.values ?? [], ...entry.items ?? []] : [];
  const items = parts.filter((part) => !part.type).map(itemOf);
  const types = new Set(items.map(typeOf));
  /** @type {any} */
  const change = {
    bucket,
    key,
    deleted: Boolean(entry.deleted),
    expiry: expiryOf(items, !type),
    others: TYPES.filter((each) => types.has(each) && each !== (type ?? 'plain')),
    ...type && { type },
    ...version !== undefined && { version: Number(version) },
    ...entry.expires_ms && { expiresMs: Number(entry.expires_ms) },
    ...entry.key_expires_ms && { keyExpiresMs: Number(entry.key_expires_ms) },
  };
  try {
    for (const item of items) {
      if (decode && Buffer.isBuffer(item.value)) item.value = decode(item.value);
      if (change.expiresMs) item.expiresMs = Math.min(item.expiresMs ?? Infinity, change.expiresMs);
    }
  } catch (cause) {
    return undecoded(change, cause);
  }
  if (entry.items) change.value = valueOfItems(type, entry.items);
  else if (version !== undefined && items.length > 0) change.value = items[0].value;
  for (const { kind, name, value } of type === 'map' ? items : []) { // A counter hides a field of the same name.
    if (kind === 'field' && Buffer.isBuffer(change.value.get(name))) change.value.set(name, value);
  }
  return { ...change, values: items.filter(({ kind }) => kind === 'value').map(({ value }) => value), items };
}
