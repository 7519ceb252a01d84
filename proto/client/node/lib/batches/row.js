// SPDX-License-Identifier: Apache-2.0
// One key of a call for many, from the check of its arguments to its outcome.
import { toBytes } from '../options.js';

/** @import { Options } from '../options.js' */
/** @import { RegisterWrite } from '../register_write.js' */
/** @import { Claim } from '../write_order.js' */

const NONE = Object.freeze({});

export class Row {
  /** Until it has ended, if it takes a turn. @type {Claim | undefined} */
  claim;
  /** What its batch has read; null if the key has none. @type {Buffer | null | undefined} */
  context;
  /** @type {Buffer | undefined} */
  id;
  /** @type {RegisterWrite | undefined} */
  write;
  /** Is settled when its slice has ended. @type {Promise<void> | undefined} */
  running;
  /** Its result or its error. @type {unknown} */
  outcome;
  #text;

  /** @param {unknown} key @param {Buffer} [value] @param {Options} [own] the options that are only for this key */
  constructor(key, value, own = NONE) {
    this.key = toBytes('key', key, 1, 1024);
    this.value = value;
    this.own = own;
    this.#text = typeof key === 'string' && key.length === this.key.length ? key : undefined;
  }

  /** The key, with a character for each byte. */
  get name() {
    return this.#text ??= this.key.toString('latin1');
  }
}
