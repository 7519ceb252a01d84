// SPDX-License-Identifier: Apache-2.0
// The overwrites of one key run one after the other, in the order of the calls.
import { isDeepStrictEqual } from 'node:util';
import { now } from './clock.js';
import { withCounts } from './counts.js';

/** @import { Written } from '../index.js' */
/** @import { Options } from './options.js' */
/** @typedef {{submitted: number, deadline: number}} Times */

/** The place of one overwrite in the line of its key. */
class Place {
  isFirst = false;
  /**
   * Set if earlier overwrites have not ended. It settles when this one is first, when its time is over, or with the
   * result of a later one that has taken its place.
   * @type {Promise<Written | undefined> | undefined}
   */
  waiting;
  /** The overwrites that have stepped aside for this one. @type {Place[]} */
  #passed = [];
  /** @type {(result?: Written) => void} */
  #wake = () => {};
  #line;
  #forget;
  #lateAt;
  #options;

  /** @param {Set<Place>} line @param {() => void} forget the line @param {Times} times @param {Options} options */
  constructor(line, forget, { submitted, deadline }, options) {
    this.#line = line.add(this);
    this.#forget = forget;
    this.#lateAt = (submitted + deadline) / 2;
    this.#options = options;
    this.isFirst = line.size === 1;
    if (this.isFirst) return;
    this.waiting = new Promise((resolve) => {
      const timer = setTimeout(() => {
        line.delete(this);
        resolve(undefined);
      }, Math.ceil(deadline - now()));
      this.#wake = (result) => {
        clearTimeout(timer);
        resolve(result);
      };
    });
  }

  /**
   * Lets the next overwrite begin. One that has used half of its time steps aside for its successor, which would
   * replace it at once, if that has the same options. Otherwise each overwrite of a busy key would begin too late.
   */
  passOn() {
    if (!this.#line.delete(this)) return;
    const time = now();
    /** @type {Place | undefined} */
    let next;
    for (const place of this.#line) {
      if (next) {
        if (time <= next.#lateAt || !next.#isLike(place)) break;
        this.#line.delete(next);
        next.#passed.push(next);
        [place.#passed, next.#passed] = [next.#passed, []];
      }
      next = place;
    }
    if (!next) return this.#forget();
    next.isFirst = true;
    next.#wake();
  }

  /** @param {Written} [written] is missing after a failure */
  end(written) {
    this.passOn();
    // Its context would cover a value that the earlier callers have not seen.
    for (const place of this.#passed) place.#wake(written && withCounts({ ...written, context: Buffer.alloc(0) }, written));
  }

  /** @param {Place} other */
  #isLike(other) {
    return isDeepStrictEqual({ ...this.#options, timeout_ms: 0 }, { ...other.#options, timeout_ms: 0 });
  }
}

export class Overwrites {
  /** The line of each key that is in use. @type {Map<string, Set<Place>>} */
  #lines = new Map();

  /** @param {[Buffer, Buffer]} names @param {Times} times @param {Options} options */
  join([bucket, key], times, options) {
    const name = `${bucket.length} ${bucket.toString('latin1')}${key.toString('latin1')}`;
    const line = this.#lines.get(name) ?? new Set();
    this.#lines.set(name, line);
    return new Place(line, () => this.#lines.delete(name), times, options);
  }
}
