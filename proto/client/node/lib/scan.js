// SPDX-License-Identifier: Apache-2.0
// Takes a scan from page to page, for plain keys and for registers.
import { errorOf } from './errors.js';
import { toBytes } from './options.js';
import { withQuery } from './query.js';

/** @import { Data } from '../index.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */

/**
 * @param {(options: Options) => Request} newRequest @param {Data} bucket
 * @param {Options} options by their names in the protocol @param {(entry: any) => any} entryOf
 * @returns {AsyncGenerator<any, void>}
 */
export async function* scan(newRequest, bucket, options, entryOf) {
  const { values = false, limit = Infinity, cursor: first = Buffer.alloc(0), ...sent } = withQuery(options);
  const name = toBytes('bucket', bucket, 1, 255);
  if (typeof limit !== 'number') throw errorOf('bad_request', `limit must be a number, not of type ${typeof limit}`);
  if (limit !== Infinity && !(Number.isInteger(limit) && limit >= 0)) {
    throw errorOf('bad_request', `limit is ${limit}; it must be a whole number from 0 on`);
  }
  // Without a limit, the caller may stop after a few keys.
  let pageMax = limit === Infinity ? 100 : 1000;
  const withCursor = (/** @type {any} */ entry) => Object.assign(entryOf(entry), { cursor: entry.cursor.toString() });
  for (let cursor = first, left = limit; cursor !== null && left > 0; pageMax = 1000) {
    const page = await newRequest({ ...sent, return_body: values, limit: Math.min(left, pageMax), cursor })
      .page('scan', name, ({ entries }) => entries.map(sent.query ? withCursor : entryOf));
    cursor = page.cursor;
    left -= page.result.length;
    yield* page.result;
  }
}
