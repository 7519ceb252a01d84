// SPDX-License-Identifier: Apache-2.0
// Checks a caller's arguments, and gives options their names in the protocol.
import { isUint8Array } from 'node:util/types';
import { errorOf } from './errors.js';

/** @typedef {Record<string, any>} Options */

const READ = ['n', 'r', 'pr', 'sloppy', 'lww', 'timeoutMs'];
const WRITE = [...READ, 'w', 'pw', 'dw'];
const KNOWN = {
  client: ['token', 'clusterId', 'timeoutMs'],
  get: [...READ, 'context', 'notfoundOk'],
  put: [...WRITE, 'context', 'overwrite', 'ttlMs'],
  delete: [...WRITE, 'context'],
  list: ['prefix', 'values', 'r', 'limit', 'timeoutMs'],
  update: [...WRITE, 'ttlMs'],
};

/**
 * A copy, so that all attempts send the same bytes.
 * @param {string} name @param {unknown} data @param {number} least @param {number} most
 */
export function toBytes(name, data, least, most) {
  if (typeof data !== 'string' && !isUint8Array(data)) {
    throw new TypeError(`${name} must be a string or a Uint8Array, not ${typeof data}`);
  }
  const size = Buffer.byteLength(data);
  if (size < least || size > most) {
    throw errorOf(name === 'value' ? 'too_large' : 'bad_request',
      `${name} has ${size} bytes; it must have ${least} to ${most}`);
  }
  return Buffer.from(data);
}

/** @param {keyof KNOWN} method @param {Options} options */
export function protocolOptions(method, options) {
  /** @type {Options} */
  const result = {};
  for (const [name, value] of Object.entries(options)) {
    if (!KNOWN[method].includes(name)) {
      throw new TypeError(`unknown option '${name}'; known: ${KNOWN[method].join(', ')}`);
    }
    if (name === 'context') {
      // Not even undefined: a delete that lost its context would remove values that nobody read.
      if (!isUint8Array(value)) throw new TypeError("option 'context' must be a Uint8Array");
      result.context = value.length > 0 ? toBytes(name, value, 1, 1 << 19) : null;
    } else if (name === 'prefix') {
      result.prefix = toBytes(name, value ?? '', 0, 1024);
    } else if (['string', 'number', 'boolean'].includes(typeof value)) {
      result[name.replace(/[A-Z]/, (letter) => `_${letter.toLowerCase()}`)] = value;
    } else if (value !== undefined) {
      throw new TypeError(`option '${name}' cannot be ${value === null ? value : typeof value}`);
    }
  }
  return result;
}

/** The options of a read, and those of the write that follows it. @param {Options} options */
export function splitOptions(options) {
  const without = (/** @type {string[]} */ ...names) =>
    Object.fromEntries(Object.entries(options).filter(([name]) => !names.includes(name)));
  return [without('w', 'pw', 'dw', 'ttl_ms', 'overwrite'), without('r', 'pr', 'overwrite')];
}
