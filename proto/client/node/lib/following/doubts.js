// SPDX-License-Identifier: Apache-2.0
// Which of the program's keys may have been deleted unnoticed (node/FOLLOWING.md, "Doubts").
//
// After a reset, a key that does not come again is gone. But a program that starts from a saved cursor cannot
// know which keys came again before, so its remaining keys are read, in their byte order. It does no I/O.
import { createHash } from 'node:crypto';
import { errorOf } from '../errors.js';
import { KeyLog, LargeMap } from './key_tables.js';

/** @import { Answer } from '../connection.js' */

const FIRST_KEY = '\0';
const IN_RESET = 0x80; // No cursor of a node begins with this byte.
const CHECK_SIZE = 4;
const REMEMBERED_MAX = 1_000_000;
const ANY_PARTITION = -1; // A get does not tell the partition, so every reset makes such a key doubtful again.

/** @param {Buffer} head */
function checkOf(head) {
  return createHash('sha256').update(head).digest().subarray(0, CHECK_SIZE);
}

/** Keys are kept as Latin-1 text, because a Map compares Buffers by their identity. */
export class Doubts {
  inReset = false;
  /** If set, the program's keys from this one on have yet to be marked as doubtful. */
  unlistedFrom = '';
  #hasKnown;
  /** Without `known`: the program's keys, by their partition. @type {Map<number, KeyLog>} */
  #copy = new Map();
  /**
   * With `known`: the partition of each key that has come during a reset. That only saves some reads, so it is
   * limited.
   * @type {Map<string, number>}
   */
  #partitions = new Map();
  /** True: it is certainly gone unless it comes again. @type {LargeMap<boolean>} */
  #keys = new LargeMap();
  /** The same keys, the lowest last, once they are being settled. @type {string[] | undefined} */
  #queue;

  /** @param {boolean} hasKnown */
  constructor(hasKnown) {
    this.#hasKnown = hasKnown;
  }

  get remain() {
    return this.#keys.size > 0 || this.unlistedFrom !== '';
  }

  /** `known` is needed only for a reset of all partitions. @param {Answer} page @param {string[]} known */
  reset(page, known) {
    const partitions = new Set([...page.reset, ANY_PARTITION]);
    for (const keys of page.reset_all ? [this.#keys.keys(), known] : []) {
      for (const key of keys) this.#keys.set(key, true);
    }
    for (const partition of partitions) {
      for (const key of this.#copy.get(partition)?.keys() ?? []) this.#keys.set(key, true);
      this.#copy.delete(partition);
    }
    for (const [key, partition] of this.#partitions) {
      if (!page.reset_all && !partitions.has(partition)) continue;
      this.#partitions.delete(key);
      this.#keys.set(key, true);
    }
    this.unlistedFrom = this.#hasKnown && !page.reset_all ? FIRST_KEY : '';
    [this.inReset, this.#queue] = [true, undefined];
  }

  /** @param {Answer} entry */
  note(entry) {
    const [key, partition] = [entry.key.toString('latin1'), entry.partition ?? ANY_PARTITION];
    this.#keys.delete(key);
    if (!this.#hasKnown) {
      const log = this.#copy.get(partition) ?? new KeyLog();
      this.#copy.set(partition, log);
      log.note(key, Boolean(entry.deleted));
    } else if (entry.deleted) {
      this.#partitions.delete(key);
    } else if (this.inReset && this.#partitions.size < REMEMBERED_MAX) {
      this.#partitions.set(key, partition);
    }
  }

  /** @param {string[]} known */
  addUnlisted(known) {
    for (const key of known) {
      if (key >= this.unlistedFrom && !this.#partitions.has(key) && !this.#keys.has(key)) this.#keys.set(key, false);
    }
    this.unlistedFrom = '';
  }

  /** The next keys to settle, and for each whether it is certainly gone. @param {number} count */
  lowest(count) {
    const queue = this.#queue ??= [...this.#keys.keys()].sort().reverse();
    this.settle([]);
    return new Map(queue.slice(-count).filter((key) => this.#keys.has(key)).map((key) => [key, this.#keys.get(key)]));
  }

  /** @param {Iterable<string>} keys */
  settle(keys) {
    const queue = this.#queue ?? [];
    for (const key of keys) this.#keys.delete(key);
    while (queue.length > 0 && !this.#keys.has(queue[queue.length - 1])) queue.pop();
  }

  endReset() {
    [this.inReset, this.#queue] = [false, undefined];
    this.#partitions.clear();
  }

  /** The cursor for the program. During a reset it also has the lowest key that may be doubtful. @param {Buffer} cursor */
  wrap(cursor) {
    if (!this.inReset) return Buffer.from(cursor);
    const key = this.#queue?.at(-1) ?? (this.#keys.size > 0 ? FIRST_KEY : this.unlistedFrom);
    const head = Buffer.concat([Buffer.of(IN_RESET, key.length >> 8, key.length & 0xff), Buffer.from(key, 'latin1')]);
    return Buffer.concat([head, checkOf(head), cursor]);
  }

  /** Takes over the doubts of a saved cursor, and returns the part that is for the nodes. @param {Buffer} saved */
  unwrap(saved) {
    if (saved[0] !== IN_RESET) return saved;
    const end = 3 + (saved[1] << 8 | saved[2]);
    if (!saved.subarray(end, end + CHECK_SIZE).equals(checkOf(saved.subarray(0, end)))) {
      throw errorOf('bad_request', 'the cursor is damaged; follow without a cursor to get all keys again',
        { reason: 'bad_cursor' });
    }
    [this.inReset, this.unlistedFrom] = [true, saved.toString('latin1', 3, end)];
    return saved.subarray(end + CHECK_SIZE);
  }
}
