// SPDX-License-Identifier: Apache-2.0
// Follows the changes of a bucket or a prefix.
//
// When the nodes cannot tell what has changed, they answer with a reset, and send the keys again. The program
// never sees that. This module notes which of the program's keys have not come again, and reports those as deleted.
import { now } from './clock.js';
import { toBytes } from './options.js';
import { Watch } from './watch.js';

/** @import { Answer } from './connection.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */

const NO_BYTES = Buffer.alloc(0);

/** Keys are kept as Latin-1 text, because a Map compares Buffers by their identity. */
export class Follower {
  #pages;
  #bucket;
  #prefix;
  #known;
  /** @type {Buffer} */
  #cursor;
  /**
   * The partition of each key of the program that is not doubtful. With `known`, it is kept only until the
   * follower has caught up, so that a large copy takes no memory here.
   * @type {Map<string, number> | undefined}
   */
  #partitions;
  /** @type {Set<string>} */
  #doubtful = new Set();
  #caughtUp = false;
  #changedAt = now();

  /**
   * @param {(options: Options) => Request} request @param {Buffer} bucket @param {Options} options
   * @param {Watch['onOutage']} onOutage
   */
  constructor(request, bucket, { cursor, known, values = true, ...sent }, onOutage) {
    if (cursor && !known) {
      throw new TypeError("a saved cursor needs 'known', a function that returns the keys which you have; " +
        'without it, a key that was deleted long ago could stay in your copy');
    }
    const ask = () => request({ ...sent, return_body: values, cursor: this.#cursor }).inBucket(bucket);
    this.#pages = Object.assign(new Watch(ask, 'follow'), { onOutage });
    this.#bucket = bucket;
    this.#prefix = (sent.prefix ?? NO_BYTES).toString('latin1');
    this.#known = known;
    this.#cursor = cursor ?? NO_BYTES;
    this.#partitions = known ? undefined : new Map();
  }

  /**
   * Returns the next batch, or nothing when no key has changed for `waitMs`.
   * @param {number} waitMs @param {AbortSignal} signal @returns {Promise<Answer | undefined>}
   */
  async next(waitMs, signal) {
    while (!(this.#caughtUp && now() >= this.#changedAt + waitMs)) {
      const answer = /** @type {Answer} */ (await this.#pages.next(this.#changedAt + waitMs, signal));
      if (answer.reset.length > 0 && !await this.#doubt(answer)) {
        [this.#cursor, this.#caughtUp] = [NO_BYTES, false];
        continue;
      }
      const isNews = answer.caught_up && !(this.#caughtUp && this.#cursor.equals(answer.cursor));
      const entries = this.#take(answer);
      if (entries.length > 0 || !this.#caughtUp) this.#changedAt = now();
      // The doubts would not survive a crash, so until they are settled, a restart begins anew.
      const cursor = Buffer.from(this.#doubtful.size > 0 ? NO_BYTES : this.#cursor);
      if (entries.length > 0 || isNews) return { entries, cursor, caughtUp: this.#caughtUp };
    }
  }

  /**
   * Returns false if it cannot tell which keys the reset means. The follower then begins anew.
   * @param {Answer} answer
   */
  async #doubt(answer) {
    if (this.#partitions) {
      const reset = new Set(answer.reset);
      for (const [key, partition] of this.#partitions) {
        if (!answer.reset_all && !reset.has(partition)) continue;
        this.#partitions.delete(key);
        this.#doubtful.add(key);
      }
    } else if (answer.reset_all) {
      for await (const each of await this.#known()) {
        const key = toBytes('a known key', each, 1, 1024).toString('latin1');
        if (key.startsWith(this.#prefix)) this.#doubtful.add(key);
      }
      this.#partitions = new Map();
    }
    return Boolean(this.#partitions);
  }

  /** @param {Answer} answer */
  #take(answer) {
    const entries = answer.entries.filter((/** @type {Answer} */ entry) => this.#note(entry));
    [this.#cursor, this.#caughtUp] = [answer.cursor, answer.caught_up];
    if (!this.#caughtUp) return entries;
    for (const key of this.#doubtful) {
      entries.push({ bucket: this.#bucket, key: Buffer.from(key, 'latin1'), deleted: true });
    }
    this.#doubtful.clear();
    if (this.#known) this.#partitions = undefined;
    return entries;
  }

  /** Returns false for the delete of a key that the program is known not to have. @param {Answer} entry */
  #note(entry) {
    if (!this.#partitions) return true;
    const key = entry.key.toString('latin1');
    const had = this.#partitions.delete(key) || this.#doubtful.delete(key);
    if (entry.deleted) return had;
    this.#partitions.set(key, entry.partition);
    return true;
  }
}
