// SPDX-License-Identifier: Apache-2.0
// Makes the JSON text of a query from a scan's options. The nodes check its rules, so this module refuses only what
// that text would lose, and sizes at which a node would close the connection.
import { isUint8Array } from 'node:util/types';
import { hiddenNames } from './arguments.js';
import { errorOf } from './errors.js';
import { numberText } from './json.js';
import { OF_QUERY, protocolName, toBytes } from './options.js';

/** @import { Codec } from '../index.js' */
/** @import { Options } from './options.js' */

/** It is registered, so that it also works if a program has loaded the package twice. */
export const MISSING = Symbol.for('shoal.MISSING');

const QUERY_BYTES_MAX = 16384;
const CURSOR_BYTES_MAX = 2048;
const SAMPLE = '{"field":"value"}';

/** @param {unknown} value */
function kindOf(value) {
  if (value === undefined || value === null) return String(value);
  return `of type ${Object.prototype.toString.call(value).slice(8, -1)}`;
}

/** @param {string} subject @param {unknown} value @param {string} advice */
function scalarText(subject, value, advice) {
  if (typeof value === 'bigint') return String(value);
  if (!['string', 'number', 'boolean'].includes(typeof value)) {
    throw new TypeError(`${subject} cannot be ${kindOf(value)}; ${advice}`);
  }
  if (typeof value === 'number' && !Number.isFinite(value)) {
    throw errorOf('bad_request', `${subject} is ${value}, which JSON does not have`);
  }
  return typeof value === 'number' ? numberText(value) : JSON.stringify(value);
}

/** @param {string} field @param {unknown} value */
function equalityText(field, value) {
  const subject = `the field '${field}' of 'where'`;
  if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER && value >= -(2 ** 63) && value <= 2 ** 64) {
    throw errorOf('bad_request', `${subject} may have been rounded to another id; from 2^53 on, give a BigInt`);
  }
  const advice = 'it takes a string, a number, a boolean, or MISSING for a null or missing field';
  return `${JSON.stringify(field)}:${scalarText(subject, value, advice)}`;
}

/** Returns the members `where` and `missing`, as far as they are needed. @param {any} where */
function whereMembers(where) {
  if (kindOf(where) !== kindOf({})) {
    throw new TypeError(`option 'where' must be an object of fields and values, not ${kindOf(where)}`);
  }
  if (hiddenNames(where).length > 0 || Object.getOwnPropertySymbols(where).length > 0) {
    throw new TypeError("option 'where' has a symbol, a getter or an inherited property; give an object literal");
  }
  const entries = Object.entries(where);
  if (entries.length === 0) throw errorOf('bad_request', "option 'where' is empty; name a field, or leave the option out");
  const missing = entries.filter(([, value]) => value === MISSING).map(([field]) => field);
  const equal = entries.filter(([, value]) => value !== MISSING).map(([field, value]) => equalityText(field, value));
  return [...equal.length > 0 ? [`"where":{${equal}}`] : [], ...missing.length > 0 ? [`"missing":${JSON.stringify(missing)}`] : []];
}

/** @param {any} cursor */
function cursorBytes(cursor) {
  const bytes = toBytes('cursor', cursor ?? '', 0, Infinity);
  if (bytes.length <= CURSOR_BYTES_MAX) return bytes;
  throw errorOf('bad_request', `cursor has ${bytes.length} bytes, which is more than any cursor`, { reason: 'bad_cursor' });
}

/** Replaces a query's options by those that the protocol wants. @param {Options} options @returns {Options} */
export function withQuery(options) {
  const { cursor, ...rest } = options;
  const members = OF_QUERY.filter((name) => protocolName(name) in rest).flatMap((name) => {
    const value = rest[protocolName(name)];
    delete rest[protocolName(name)];
    if (name === 'where') return whereMembers(value);
    const advice = 'give a string or a number, or leave the option out';
    return `"${protocolName(name)}":${scalarText(`option '${name}'`, value, advice)}`;
  });
  if (members.length > 0) {
    return { ...rest, query: toBytes('the query as JSON', `{${members}}`, 1, QUERY_BYTES_MAX), cursor: cursorBytes(cursor) };
  }
  if (!('cursor' in options)) return rest;
  // Even undefined, because a loop over pages would get the first one for ever.
  throw errorOf('bad_request', "a cursor needs the 'where' or 'orderBy' of its query; a scan of keys goes on with 'after'",
    { reason: 'bad_cursor' });
}

/** Returns nothing if the codec does not take the sample. @param {Codec<any>} codec @param {unknown} sample */
function writesJson(codec, sample) {
  let written;
  try {
    written = codec.encode(sample);
  } catch {
    return undefined;
  }
  if (typeof written !== 'string' && !isUint8Array(written)) return undefined;
  try {
    return kindOf(JSON.parse(Buffer.from(written).toString().replace(/^\uFEFF/, ''))) === kindOf({});
  } catch {
    return false;
  }
}

/**
 * Refuses a query that could never find what this codec writes. A codec that takes only the program's own classes
 * cannot be tried, and one that passes text through may be given JSON.
 * @param {Codec<any>} codec @param {Options} options
 */
export function checkCodec(codec, options) {
  if (('where' in options || 'orderBy' in options) && writesJson(codec, JSON.parse(SAMPLE)) === false &&
      !writesJson(codec, SAMPLE)) {
    throw new TypeError("a query finds only JSON objects, but this handle's codec writes something else");
  }
}
