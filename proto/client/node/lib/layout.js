// SPDX-License-Identifier: Apache-2.0
// Which nodes own a key, and their addresses (deploy/manual/reference/client-protocol.md, "Routing").

/**
 * Whether the text contains a token or a cluster key. Hex digits after a slash do not count, because they name a
 * directory.
 * @param {string} text
 */
export function holdsSecret(text) {
  return /(?<![/\da-f])[\da-f]{40}/i.test(text);
}

/** @param {string} address */
export function splitAddress(address) {
  // A token must not be sent to a name server or appear in an error message.
  if (holdsSecret(address)) throw new TypeError('the address of a node must not hold a token');
  const match = /^(?:\[([\w:.%-]+)\]|([\w.-]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  if (!match || port < 1 || port > 65535) {
    throw new TypeError(`a node is written HOST:PORT or [IPv6]:PORT, not '${address}'`);
  }
  return { host: match[1] ?? match[2], port };
}

// What is hashed: a length, a bucket and a key, padded to words of 8 bytes.
const input = Buffer.alloc(1 + 255 + 1024 + 8);
const words = new DataView(input.buffer, input.byteOffset, input.length);
const NO_BUCKET = Buffer.alloc(0);

/**
 * The upper 32 bits of SipHash-2-4, which node:crypto does not offer. BigInts are slow, so each of
 * the words a, b, c and d is a high and a low half.
 * @param {number[]} seed @param {Buffer} bucket @param {Buffer} key
 */
function position(seed, bucket, key) {
  const size = 1 + bucket.length + key.length;
  const end = (size | 7) + 1;
  input[0] = bucket.length;
  input.set(bucket, 1);
  input.set(key, 1 + bucket.length);
  for (let at = size; at < end; at++) input[at] = 0;
  input[end - 1] = size;
  let al = seed[0] ^ 0x70736575, ah = seed[1] ^ 0x736f6d65, bl = seed[2] ^ 0x6e646f6d;
  let bh = seed[3] ^ 0x646f7261, cl = seed[0] ^ 0x6e657261, ch = seed[1] ^ 0x6c796765;
  let dl = seed[2] ^ 0x79746573, dh = seed[3] ^ 0x74656462, t;
  for (let at = 0; at <= end; at += 8) {
    const low = at < end ? words.getInt32(at, true) : 0;
    const high = at < end ? words.getInt32(at + 4, true) : 0;
    dl ^= low; dh ^= high;
    if (at === end) cl ^= 0xff;
    for (let rounds = at < end ? 2 : 4; rounds > 0; rounds--) {
      al = al + bl | 0; ah = ah + bh + Number(al >>> 0 < bl >>> 0) | 0; // a += b
      t = bh; bh = (t << 13 | bl >>> 19) ^ ah; bl = (bl << 13 | t >>> 19) ^ al; // b = rotl(b, 13) ^ a
      t = ah; ah = al; al = t; // a = rotl(a, 32)
      cl = cl + dl | 0; ch = ch + dh + Number(cl >>> 0 < dl >>> 0) | 0;
      t = dh; dh = (t << 16 | dl >>> 16) ^ ch; dl = (dl << 16 | t >>> 16) ^ cl;
      al = al + dl | 0; ah = ah + dh + Number(al >>> 0 < dl >>> 0) | 0;
      t = dh; dh = (t << 21 | dl >>> 11) ^ ah; dl = (dl << 21 | t >>> 11) ^ al;
      cl = cl + bl | 0; ch = ch + bh + Number(cl >>> 0 < bl >>> 0) | 0;
      t = bh; bh = (t << 17 | bl >>> 15) ^ ch; bl = (bl << 17 | t >>> 15) ^ cl;
      t = ch; ch = cl; cl = t;
    }
    al ^= low; ah ^= high;
  }
  return (ah ^ bh ^ ch ^ dh) >>> 0;
}

/**
 * A register is placed like a key with this bucket and name.
 * @param {[Buffer, Buffer]} names @returns {[Buffer, Buffer]}
 */
export function registerName([bucket, key]) {
  return [NO_BUCKET, Buffer.concat([Buffer.of(bucket.length), bucket, key])];
}

/** @param {{address: string, ports?: number[]}} member */
function loopAddresses({ address, ports = [] }) {
  if (!address || ports.length < 2) return [address];
  return ports.map((port) => `${address.slice(0, address.lastIndexOf(':'))}:${port}`);
}

/** The answer to `layout`. An address that the node did not know is empty. */
export class Layout {
  /** @type {string[][]} */
  #members;
  #seed;
  #partitions;
  #count;
  /** @type {number[]} */
  #owners;
  /** All addresses, beginning with each in turn. @type {string[][]} */
  #rotations = [];
  #all;
  /** The separators of the buckets that have groups. @type {Map<string, number>} */
  #separators = new Map();

  /** @param {import('./connection.js').Answer} answer @param {string} [zone] of the client */
  constructor(answer, zone) {
    const owners = Buffer.from(answer.owners);
    this.version = Number(answer.version);
    this.digest = BigInt(answer.digest);
    this.#members = answer.members.map(loopAddresses);
    this.#seed = [0, 4, 8, 12].map((at) => Buffer.from(answer.seed).readInt32LE(at));
    this.#partitions = Number(answer.partitions);
    this.replicas = this.#count = Number(answer.owner_count);
    this.#owners = Array.from({ length: owners.length / 2 }, (_, i) => owners.readUInt16BE(2 * i));
    if (answer.seed.length !== 16 || this.#owners.some((index) => index >= this.#members.length)) {
      throw new RangeError('the layout is malformed');
    }
    for (const { bucket, separator } of answer.groups ?? []) {
      this.#separators.set(Buffer.from(bucket).toString('latin1'), separator[0]);
    }
    this.addresses = new Set(this.#members.flat());
    this.#all = [...this.addresses];
    /** By address. @type {Map<string, string>} */
    this.zones = new Map(this.#members.flatMap((loops, index) => loops.map((each) => [each, answer.members[index].zone ?? ''])));
    /** The addresses in the client's zone. */
    this.near = new Set(this.#all.filter((each) => zone && this.zones.get(each) === zone));
    /**
     * Each member has one loop, and owns about half of the keys or more. With a zone it must own all, because a near
     * node that is no owner would fetch the value, perhaps from another zone.
     */
    this.small = this.#all.length === this.#members.length && this.#all.length <= (this.near.size > 0 ? 1 : 2) * this.#count;
  }

  /**
   * The group of a key or a prefix, if it has one.
   * @param {Buffer} bucket @param {Buffer} key
   */
  group(bucket, key) {
    const separator = this.#separators.size > 0 ? this.#separators.get(bucket.toString('latin1')) : undefined;
    const size = separator === undefined ? 0 : key.indexOf(separator) + 1;
    return size > 0 ? key.subarray(0, size) : undefined;
  }

  /**
   * Returns the addresses of the key's owners, the best first, or those of all nodes if there is no key. All reads
   * with the same `turn` prefer the same members, so that they share system calls.
   * @param {[Buffer, Buffer]?} key @param {number} [turn]
   */
  owners(key, turn) {
    if (!key) {
      const first = (turn ?? 0) % this.#all.length;
      return this.#rotations[first] ??= [...this.#all.slice(first), ...this.#all.slice(0, first)];
    }
    const name = this.group(key[0], key[1]) ?? key[1];
    const partition = Math.floor(position(this.#seed, key[0], name) * this.#partitions / 2 ** 32);
    const count = this.#count, start = partition * count, members = this.#members;
    let first = 0;
    for (let i = 0, best = Infinity; turn !== undefined && i < count; i++) {
      const rank = (this.#owners[start + i] + turn) % members.length;
      if (rank < best) first = i;
      best = Math.min(best, rank);
    }
    /** @type {string[]} */
    const addresses = new Array(count);
    for (let i = 0; i < count; i++) {
      const loops = members[this.#owners[start + (first + i) % count]];
      addresses[i] = loops[partition % loops.length];
    }
    return addresses;
  }
}
