// SPDX-License-Identifier: Apache-2.0
// Cuts a stream into MessagePack messages. The streaming decoder of @msgpack/msgpack copies an
// incomplete value again for each chunk, which takes quadratic time, and has no limit for a message.

const BYTES_MAX = 64 << 20;
const VALUES_MAX = 1 << 17;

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
  #values = 1; // that it has announced
  #valuesSeen = 0;

  /** Yields the messages that this chunk completes. @param {Buffer} chunk */
  *feed(chunk) {
    this.#append(chunk);
    while (this.#scan()) {
      yield this.#buffer.subarray(this.#start, this.#next);
      [this.#start, this.#values, this.#valuesSeen] = [this.#next, 1, 0];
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
    for (; this.#valuesSeen < this.#values; this.#valuesSeen++) {
      if (this.#next >= this.#end || !this.#skipValue()) return false;
      if (this.#next - this.#start > BYTES_MAX || this.#values > VALUES_MAX) {
        throw new RangeError('the message is too large');
      }
    }
    return this.#next <= this.#end;
  }

  /** False: its header is incomplete. */
  #skipValue() {
    const at = this.#next;
    const type = this.#buffer[at];
    const size = type >= 0xc0 && type < 0xe0 ? HEADER_SIZES[type - 0xc0] : 1;
    if (size === 0) throw new RangeError('unexpected type');
    if (at + size > this.#end) return false;
    const length = () => this.#buffer.readUIntBE(at + 1, size - 1);
    this.#next += size;
    if (type < 0x80 || type >= 0xe0) return true; // fixint
    if (type < 0x90) this.#values += 2 * (type - 0x80); // fixmap
    else if (type < 0xa0) this.#values += type - 0x90; // fixarray
    else if (type < 0xc0) this.#next += type - 0xa0; // fixstr
    else if (type >= 0xde) this.#values += 2 * length(); // map
    else if (type >= 0xdc) this.#values += length(); // array
    else if (type >= 0xd9 || (type >= 0xc4 && type <= 0xc6)) this.#next += length(); // str, bin
    return true;
  }
}
