// SPDX-License-Identifier: Apache-2.0
// Cuts a stream into MessagePack messages, in linear time, and refuses those that are too large.

const BYTES_MAX = 64 << 20;
const VALUES_MAX = 1 << 19;

// By first byte, from 0xc0 to 0xdf: the size of a value's header. 0: Shoal sends no such value.
const HEADER_SIZES = [
  1, 0, 1, 1, 2, 3, 5, 0, 0, 0, 5, 9, 2, 3, 5, 9,
  2, 3, 5, 9, 0, 0, 0, 0, 0, 2, 3, 5, 3, 5, 3, 5,
];

export class Framer {
  /** @type {Buffer} */
  #buffer = Buffer.alloc(0);
  #start = 0; // of the current message
  #next = 0; // where its next value begins; may lie beyond #end
  #end = 0;
  #values = 1; // how many values the current message has announced
  #valuesSeen = 0;

  /** Yields the messages that this chunk completes. @param {Buffer} chunk */
  *feed(chunk) {
    this.#append(chunk);
    while (this.#scan()) {
      yield this.#buffer.subarray(this.#start, this.#next);
      this.#start = this.#next;
      this.#values = 1;
      this.#valuesSeen = 0;
    }
  }

  /** Never overwrites bytes: decoded messages still refer to them. @param {Buffer} chunk */
  #append(chunk) {
    const kept = this.#buffer.subarray(this.#start, this.#end);
    if (kept.length > 0 && this.#end + chunk.length <= this.#buffer.length) {
      this.#end += chunk.copy(this.#buffer, this.#end);
      return;
    }
    this.#end = kept.length + chunk.length;
    this.#buffer = kept.length > 0 ? Buffer.concat([kept, chunk], this.#end + kept.length) : chunk;
    this.#next -= this.#start;
    this.#start = 0;
  }

  /** Whether the current message is complete. */
  #scan() {
    const buffer = this.#buffer, end = this.#end;
    let next = this.#next, values = this.#values, seen = this.#valuesSeen;
    for (; seen < values && next < end; seen++) {
      const type = buffer[next];
      if (type < 0xc0 || type >= 0xe0) {
        next += type >= 0xa0 && type < 0xc0 ? 1 + type - 0xa0 : 1; // fixstr
        if (type >= 0x80 && type < 0x90) values += 2 * (type - 0x80); // fixmap
        else if (type >= 0x90 && type < 0xa0) values += type - 0x90; // fixarray
        continue;
      }
      const size = HEADER_SIZES[type - 0xc0];
      if (size === 0) throw new RangeError('unexpected type');
      if (next + size > end) break;
      const sized = type >= 0xd9 || (type >= 0xc4 && type <= 0xc6);
      const length = !sized ? 0 : size === 2 ? buffer[next + 1] : buffer.readUIntBE(next + 1, size - 1);
      next += size;
      if (type >= 0xde) values += 2 * length; // map
      else if (type >= 0xdc) values += length; // array
      else next += length; // str, bin
    }
    if (next - this.#start > BYTES_MAX || values > VALUES_MAX) {
      throw new RangeError('the message is too large');
    }
    this.#next = next;
    this.#values = values;
    this.#valuesSeen = seen;
    return seen === values && next <= end;
  }
}
