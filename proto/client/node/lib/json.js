// SPDX-License-Identifier: Apache-2.0
// The codec `JSON`. It differs from JSON.stringify and JSON.parse only where those would change a number.

/** @import { Codec } from '../index.js' */

/**
 * Beyond 2^53, JSON.stringify writes a number as the digits of another integer. With an exponent it stays what it is,
 * and is read back as a number.
 * @param {number | bigint} number
 */
export function numberText(number) {
  return typeof number === 'number' && isLarge(number) ? number.toExponential() : String(number);
}

/** @param {number} number */
function isLarge(number) {
  return Math.abs(number) > Number.MAX_SAFE_INTEGER;
}

/** @param {string} field @param {unknown} value */
function replacer(field, value) {
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw new TypeError(`${field ? `the field '${field}'` : 'the value'} is ${value}, which JSON does not have`);
  }
  const isSpecial = typeof value === 'bigint' || (typeof value === 'number' && isLarge(value));
  return isSpecial ? /** @type {any} */ (JSON).rawJSON(numberText(value)) : value;
}

/** @param {string} _ @param {unknown} value @param {any} [context] */
function reviver(_, value, context) {
  return typeof value === 'number' && isLarge(value) && /^-?\d+$/.test(context.source) ? BigInt(context.source) : value;
}

/** @type {Codec<any>} */
export const EXACT_JSON = {
  encode: (value) => JSON.stringify(value, replacer),
  decode(bytes) {
    const text = bytes.toString();
    return JSON.parse(text, /\d{16}/.test(text) ? reviver : undefined); // a reviver is several times as slow
  },
};
