// SPDX-License-Identifier: Apache-2.0
// The part of MessagePack that Shoal uses. A general library allocates several buffers for each
// message, which takes more time than all the rest of a request.

const BUFFER_BYTES = 16 << 10;
const SHORT_BYTES = 24; // up to here a loop is faster than a call of native code

/** Collects encoded values. */
export class Output {
  #buffer = Buffer.alloc(0);
  #start = 0;
  #end = 0;

  get size() {
    return this.#end - this.#start;
  }

  /** What was written since the last call. These bytes are never overwritten. */
  take() {
    const bytes = this.#buffer.subarray(this.#start, this.#end);
    this.#start = this.#end;
    if (this.#buffer.length > BUFFER_BYTES) this.#renew(0);
    return bytes;
  }

  /** @param {any} value */
  write(value) {
    if (typeof value === 'number') {
      this.#number(value);
    } else if (typeof value === 'string') {
      this.#string(value);
    } else if (value === null || value === undefined || typeof value === 'boolean') {
      this.#header(value ? 0xc3 : value === false ? 0xc2 : 0xc0, 0, 0, 0);
    } else if (value instanceof Uint8Array) {
      this.#sized(-1, 0, 0xc4, value.length, value.length);
      this.#buffer.set(value, this.#end);
      this.#end += value.length;
    } else if (Array.isArray(value)) {
      this.#sized(0x90, 16, 0xdb, value.length, 0);
      for (const each of value) this.write(each);
    } else if (typeof value === 'bigint') {
      this.#header(value < 0 ? 0xd3 : 0xcf, 0, 0, 8);
      this.#end = this.#buffer.writeBigInt64BE(value, this.#end);
    } else if (value instanceof Map) {
      this.#sized(0x80, 16, 0xdd, value.size, 0);
      for (const pair of value) pair.forEach((each) => this.write(each));
    } else {
      const names = Object.keys(value);
      this.#sized(0x80, 16, 0xdd, names.length, 0);
      for (const name of names) {
        this.#string(name);
        this.write(value[name]);
      }
    }
  }

  /** @param {number} value */
  #number(value) {
    if (!Number.isSafeInteger(value) || value < 0) { // nodes take whole floats as integers
      this.#header(0xcb, 0, 0, 8);
      this.#end = this.#buffer.writeDoubleBE(value, this.#end);
    } else if (value < 2 ** 32) {
      this.#sized(0, 128, 0xcc, value, 0);
    } else {
      this.#header(0xcf, 4, Math.floor(value / 2 ** 32), 4);
      this.#end = this.#buffer.writeUInt32BE(value >>> 0, this.#end);
    }
  }

  /** @param {string} text */
  #string(text) {
    if (text.length <= SHORT_BYTES) {
      this.#header(0xa0 | text.length, 0, 0, text.length);
      let all = 0;
      for (let i = 0; i < text.length; i++) all |= this.#buffer[this.#end + i] = text.charCodeAt(i);
      this.#end += all < 0x80 ? text.length : -1;
      if (all < 0x80) return;
    }
    const size = Buffer.byteLength(text);
    this.#sized(0xa0, 32, 0xd9, size, size);
    this.#end += this.#buffer.write(text, this.#end, size);
  }

  /**
   * A number below `limit` is added to the type `fixed`. The types from `type` on take a number of
   * 1, 2 and 4 bytes; arrays and maps lack the first.
   * @param {number} fixed @param {number} limit @param {number} type @param {number} number
   * @param {number} room
   */
  #sized(fixed, limit, type, number, room) {
    if (number < limit) this.#header(fixed + number, 0, 0, room);
    else if (number < 0x100 && limit !== 16) this.#header(type, 1, number, room);
    else if (number < 0x10000) this.#header(type + 1, 2, number, room);
    else this.#header(type + 2, 4, number, room);
  }

  /**
   * Writes a type and a number of `width` bytes, and makes room for what follows.
   * @param {number} type @param {number} width @param {number} number @param {number} room
   */
  #header(type, width, number, room) {
    if (this.#end + 5 + room > this.#buffer.length) this.#renew(5 + room);
    this.#buffer[this.#end++] = type;
    for (let shift = 8 * width - 8; shift >= 0; shift -= 8) this.#buffer[this.#end++] = number >>> shift;
  }

  /** @param {number} room */
  #renew(room) {
    const buffer = Buffer.allocUnsafe(Math.max(2 * this.size + room, BUFFER_BYTES));
    this.#end = this.#buffer.copy(buffer, 0, this.#start, this.#end);
    this.#start = 0;
    this.#buffer = buffer;
  }
}

/** @type {Buffer} */
let input = Buffer.alloc(0);
const NOTHING = input;
let at = 0;
const word = new DataView(new ArrayBuffer(8));
/** Recent keys of maps, by a hash of their bytes. @type {string[]} */
const keys = Array(256).fill('');

/**
 * Takes a message that the Framer has measured. Binary values are copies, so that they do not keep a
 * large receive buffer alive. Numbers of 64 bits are BigInts.
 * @param {Buffer} message
 */
export function decode(message) {
  input = message;
  at = 0;
  try {
    return value();
  } finally {
    input = NOTHING;
  }
}

/** @returns {any} */
function value() {
  const type = input[at++];
  if (type < 0x80) return type;
  if (type < 0x90) return map(type - 0x80);
  if (type < 0xa0) return array(type - 0x90);
  if (type < 0xc0) return string(type - 0xa0);
  if (type >= 0xe0) return type - 0x100;
  switch (type) {
  case 0xc0: return null;
  case 0xc2: return false;
  case 0xc3: return true;
  case 0xc4: case 0xc5: case 0xc6: return binary(unsigned(1 << type - 0xc4));
  case 0xca: return input.readFloatBE(skip(4));
  case 0xcb: return input.readDoubleBE(skip(8));
  case 0xcc: case 0xcd: case 0xce: return unsigned(1 << type - 0xcc);
  case 0xcf: return unsigned64();
  case 0xd0: case 0xd1: case 0xd2: return input.readIntBE(skip(1 << type - 0xd0), 1 << type - 0xd0);
  case 0xd3: return input.readBigInt64BE(skip(8));
  case 0xd9: case 0xda: case 0xdb: return string(unsigned(1 << type - 0xd9));
  case 0xdc: case 0xdd: return array(unsigned(2 << type - 0xdc));
  case 0xde: case 0xdf: return map(unsigned(2 << type - 0xde));
  default: throw new RangeError('unexpected type');
  }
}

/** Returns where the skipped bytes begin. @param {number} size */
function skip(size) {
  at += size;
  return at - size;
}

/** @param {number} width */
function unsigned(width) {
  return width === 1 ? input[at++] : input.readUIntBE(skip(width), width);
}

/** Buffer's own method makes three more BigInts on the way. */
function unsigned64() {
  for (let i = 0; i < 8; i++) word.setUint8(i, input[at++]);
  return word.getBigUint64(0);
}

/** @param {number} size */
function string(size) {
  return input.toString('utf8', skip(size), at);
}

/** @param {number} size */
function binary(size) {
  const bytes = Buffer.allocUnsafe(size);
  if (size > 8 * SHORT_BYTES) input.copy(bytes, 0, skip(size), at);
  else for (let i = 0, from = skip(size), source = input; i < size; i++) bytes[i] = source[from + i];
  return bytes;
}

/** @param {number} size */
function array(size) {
  const result = new Array(size);
  for (let i = 0; i < size; i++) result[i] = value();
  return result;
}

/** @param {number} size */
function map(size) {
  /** @type {Record<string, unknown>} */
  const result = {};
  for (let i = 0; i < size; i++) {
    const name = key();
    const content = value();
    if (name !== '__proto__') result[name] = content;
  }
  return result;
}

function key() {
  const size = input[at] - 0xa0;
  if (size <= 0 || size > SHORT_BYTES) return String(value());
  const slot = (31 * size + 7 * input[at + 1] + input[at + size]) & 0xff;
  const known = keys[slot];
  let same = known.length === size;
  for (let i = 0; same && i < size; i++) same = input[at + 1 + i] === known.charCodeAt(i);
  if (same) {
    at += 1 + size;
    return known;
  }
  const name = value();
  if (name.length === size) keys[slot] = name;
  return name;
}
