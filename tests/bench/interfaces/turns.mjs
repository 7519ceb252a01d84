// SPDX-License-Identifier: Apache-2.0
// What the callers in Node.js share. ways.py describes their arguments and their input.
import { createInterface } from 'node:readline';

const [address, name, keyCount, valueBytes, callers] = process.argv.slice(2);
const KEYS = Array.from({ length: Number(keyCount) }, (_, number) => `user:${String(number).padStart(8, '0')}`);
const CALLERS = Number(callers);
export const ADDRESS = address, CA_FILE = process.env.SHOAL_CA_FILE, VALUE = Buffer.alloc(Number(valueBytes), 'v');

export class Call {
  /** @param {number} size @param {number} number @param {Buffer} value of that size */
  constructor(size, number, value) {
    [this.size, this.number, this.value] = [size, number, value];
    this.caller = number % CALLERS;
    this.own = `${name}:${this.caller}`; // a key that no other caller uses
    this.new = `${name}:new${number}`;
    this.item = KEYS[number % size]; // one that its set or map has already
  }

  get keys() {
    const first = this.number % Math.floor(KEYS.length / this.size) * this.size;
    return KEYS.slice(first, first + this.size);
  }

  get registers() {
    return Array.from({ length: this.size }, (_, index) => `${this.own}:${index}`);
  }

  /** @param {number} size of the result; a follower can get a key twice */
  expect(size) {
    if (size < this.size) throw new Error(`the result has the size ${size}`);
  }
}

/** @param {Record<string, (call: Call) => Promise<unknown>>} operations */
export async function serve(operations) {
  for await (const line of createInterface(process.stdin)) {
    const [operation, ...numbers] = line.split(' ');
    const [size, first, count] = numbers.map(Number);
    const value = Buffer.alloc(size, 'v');
    const callAll = async (/** @type {unknown} */ _, /** @type {number} */ caller) => {
      for (let number = first + caller; number < first + count; number += CALLERS) {
        await operations[operation](new Call(size, number, value));
      }
    };
    console.log(await Promise.all(Array.from({ length: CALLERS }, callAll)).then(() => 'ok', String));
  }
  process.exit();
}
