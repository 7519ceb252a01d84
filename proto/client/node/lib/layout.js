// SPDX-License-Identifier: Apache-2.0
// Which nodes own a key, and their addresses (PROTOCOL.md, "Routing").

/** @param {string} address */
export function splitAddress(address) {
  const match = /^(?:\[([\w:.%-]+)\]|([\w.-]+)):(\d{1,5})$/.exec(address);
  const port = Number(match?.[3]);
  if (!match || port < 1 || port > 65535) {
    throw new TypeError(`a node is written HOST:PORT or [IPv6]:PORT, not '${address}'`);
  }
  return { host: match[1] ?? match[2], port };
}

/** @param {BigUint64Array} v @param {number} count */
function sipRounds(v, count) {
  for (let i = 0; i < count; i++) {
    v[0] += v[1];
    v[1] = (v[1] << 13n | v[1] >> 51n) ^ v[0];
    v[2] += v[3];
    v[3] = (v[3] << 16n | v[3] >> 48n) ^ v[2];
    v[0] = (v[0] << 32n | v[0] >> 32n) + v[3];
    v[3] = (v[3] << 21n | v[3] >> 43n) ^ v[0];
    v[2] += v[1];
    v[1] = (v[1] << 17n | v[1] >> 47n) ^ v[2];
    v[2] = v[2] << 32n | v[2] >> 32n;
  }
}

/** SipHash-2-4, which node:crypto does not offer. @param {Buffer} seed @param {Buffer} data */
function siphash(seed, data) {
  const [low, high] = [seed.readBigUInt64LE(0), seed.readBigUInt64LE(8)];
  const v = BigUint64Array.of(low ^ 0x736f6d6570736575n, high ^ 0x646f72616e646f6dn,
    low ^ 0x6c7967656e657261n, high ^ 0x7465646279746573n);
  const padded = Buffer.concat([data], (data.length | 7) + 1);
  padded[padded.length - 1] = data.length;
  for (let at = 0; at < padded.length; at += 8) {
    const word = padded.readBigUInt64LE(at);
    v[3] ^= word;
    sipRounds(v, 2);
    v[0] ^= word;
  }
  v[2] ^= 0xffn;
  sipRounds(v, 4);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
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

  /** @param {import('./connection.js').Answer} answer */
  constructor(answer) {
    const owners = Buffer.from(answer.owners);
    this.version = Number(answer.version);
    this.digest = BigInt(answer.digest);
    this.#members = answer.members.map(loopAddresses);
    this.#seed = Buffer.from(answer.seed);
    this.#partitions = BigInt(answer.partitions);
    this.#count = Number(answer.owner_count);
    this.#owners = Array.from({ length: owners.length / 2 }, (_, i) => owners.readUInt16BE(2 * i));
    if (this.#seed.length !== 16 || this.#owners.some((index) => index >= this.#members.length)) {
      throw new RangeError('the layout is malformed');
    }
    this.addresses = new Set(this.#members.flat());
  }

  /** Their addresses, the best for writes first. @param {Buffer} bucket @param {Buffer} key */
  owners(bucket, key) {
    const position = siphash(this.#seed, Buffer.concat([Buffer.of(bucket.length), bucket, key]));
    const partition = Number(position * this.#partitions >> 64n);
    return this.#owners.slice(partition * this.#count, (partition + 1) * this.#count)
      .map((index) => this.#members[index][partition % this.#members[index].length]);
  }
}
