// SPDX-License-Identifier: Apache-2.0
// The codec `JSON`. It differs from JSON.stringify and JSON.parse only where those would change a number. A replacer or
// a reviver makes them many times as slow, and limits the depth of a value, so only a value that needs one gets one.

/** @import { Codec } from '../index.js' */

/**
 * JSON.stringify writes numbers up to 1e21 as digits. Beyond 64 bits a query refuses those, so they get an exponent.
 * @param {number | bigint} number
 */
export function numberText(number) {
  return typeof number === 'number' && !fits64Bits(number) ? number.toExponential() : String(number);
}

/** The limits are excluded, because their digits are rounded outwards. @param {number} number */
function fits64Bits(number) {
  return number > -(2 ** 63) && number < 2 ** 64;
}

/** @param {unknown} value */
function needsReplacer(value) {
  return typeof value === 'number' ? !fits64Bits(value) : typeof value === 'bigint';
}

/** @param {unknown} value */
function mayBeRounded(value) {
  return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER;
}

/**
 * Whether `test` holds for a scalar that JSON.stringify would meet in `value`, which must have no cycle. The result of
 * a program's own `toJSON` can depend on its place, so that counts as a yes.
 * @param {unknown} value @param {(scalar: unknown) => boolean} test
 */
function contains(value, test) {
  /** @type {any[]} */
  const waiting = [[value]];
  while (waiting.length > 0) {
    const item = waiting.pop();
    if (typeof item.toJSON === 'function') {
      if (item.toJSON === Buffer.prototype.toJSON) continue; // it has only bytes
      if (item.toJSON !== Date.prototype.toJSON) return true;
    }
    if (Array.isArray(item)) {
      for (let index = 0; index < item.length; index++) {
        const element = item[index];
        if (typeof element === 'object' && element) waiting.push(element);
        else if (test(element)) return true;
      }
    } else if (typeof item === 'object' && !(item instanceof Number)) {
      for (const field in item) { // Object.values is much slower
        const member = item[field];
        if (typeof member === 'object' && member && Object.hasOwn(item, field)) waiting.push(member);
        else if (test(member)) return true;
      }
    } else if (test(item?.valueOf())) return true;
  }
  return false;
}

/** @this {any} @param {string} field @param {any} converted */
function replacer(field, converted) {
  // Many programs give BigInt a toJSON, which has made a string of it by now.
  let value = typeof this[field] === 'bigint' ? this[field] : converted;
  if (value instanceof Number) value = Number(value);
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw new TypeError(`${field ? `the field '${field}'` : 'the value'} is ${value}, which JSON does not have`);
  }
  return needsReplacer(value) ? JSON.rawJSON(numberText(value)) : value;
}

/** @param {string} _ @param {unknown} value @param {any} [context] */
function reviver(_, value, context) {
  return mayBeRounded(value) && /^-?\d+$/.test(context.source) ? BigInt(context.source) : value;
}

/** @type {Codec<any>} */
export const EXACT_JSON = {
  encode(value) {
    try {
      const text = JSON.stringify(value); // comes first, because it refuses a cycle
      if (!contains(value, needsReplacer)) return text;
    } catch {
      // It also refuses a BigInt. Any other error comes again below.
    }
    return JSON.stringify(value, replacer);
  },
  decode(bytes) {
    const text = bytes.toString();
    const value = JSON.parse(text);
    return contains(value, mayBeRounded) && /(?<![\d.])\d{16,}(?![\d.eE])/.test(text) ? JSON.parse(text, reviver) : value;
  },
};
