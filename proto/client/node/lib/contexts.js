// SPDX-License-Identifier: Apache-2.0
// Tells a context from a key, which may be bytes too. A delete that took one for the other would remove values that
// nobody has read. The layout is that of proto/model/context_token.h.
import { READ_ONLY } from './options.js';

const TOKEN_BYTES_MIN = 25;
const MAC_BYTES = 16;
const MAC_ZEROS_MAX = 5; // a MAC is random, and one in 30 billion has more; packed numbers usually do

/**
 * Whether the counts in `data` add up to its size as those of a context do. For random bytes, the chance of that is
 * below one in a billion.
 * @param {Buffer} data
 */
export function isContext(data) {
  if (data.length < TOKEN_BYTES_MIN) return false;
  const token = data[0] === READ_ONLY ? data.subarray(1) : data;
  if (token[0] < 1 || token[0] > 3) return false;
  let end = 5; // the version, and the id of the cluster key
  if (token[0] > 1) end += 4 + token.readUInt32LE(end); // the counters of a data type
  // Without a clock, it has no request ids and no timestamp either.
  if (!token[end] && !token[end + 1] && token.length !== end + 4 + MAC_BYTES) return false;
  for (const itemBytes of [20, 16]) { // the clock, and the request ids
    if (end + 2 > token.length) return false;
    end += 2 + itemBytes * token.readUInt16LE(end);
  }
  return [0, 8].includes(token.length - end - MAC_BYTES) && // 8: a timestamp
    token.subarray(-MAC_BYTES).filter((byte) => byte === 0).length <= MAC_ZEROS_MAX;
}
