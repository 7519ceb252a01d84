// SPDX-License-Identifier: Apache-2.0
// How many calls a connection may have under way, and which waiting call goes next. LOAD.md gives the reasons for
// both rules. All libraries share them, and are tested with proto/vectors/pacing.txt.

export const CALLS_MAX = 512; // a node stops reading from a connection at 1,024
const CALLS_MIN = 2;
const CUT = 2;
const SLOW_ANSWERS = 32; // so many widen a window by one call

export class Window {
  size = CALLS_MAX;
  #answered = -Infinity; // when the last of the calls was sent that were answered in time
  #usualMs = Infinity; // what the last call took that had hardly any others before it
  #slowAnswers = 0;

  /** For a connection that is idle, and for which no call waits. */
  open() {
    this.size = CALLS_MAX;
  }

  get narrow() {
    return this.size < CALLS_MAX;
  }

  /**
   * Takes the end of an attempt, which `underWay` includes. Returns whether the window was cut.
   * @param {{submitted: number, sentAt: number, deadline: number, load: number}} call
   * @param {'answered' | 'refused' | 'timed_out'} end @param {number} underWay @param {number} time
   */
  noteEnd({ submitted, sentAt, deadline, load }, end, underWay, time) {
    if (end === 'answered' && time < deadline) {
      if (!this.narrow) return false;
      const tookMs = time - sentAt;
      if (load <= CALLS_MIN) this.#usualMs = tookMs;
      if (tookMs - this.#usualMs <= (deadline - submitted) / 8 || ++this.#slowAnswers % SLOW_ANSWERS === 0) this.size++;
      this.#answered = Math.max(this.#answered, sentAt);
      return false;
    }
    // If a call that was sent later was in time, the connection has not held this one up.
    if (end !== 'refused' && this.#answered > sentAt) return false;
    if (!this.narrow) this.#usualMs = Infinity; // a full window learns nothing
    this.size = Math.max(Math.min(this.size, underWay) - CUT, CALLS_MIN);
    return true;
  }
}

/**
 * Calls that wait for their turn.
 * @template {{submitted: number, deadline: number, servedBefore: number}} T
 */
export class Queue {
  /** The queued items begin at the index #first. @type {T[]} */
  #items = [];
  #first = 0;
  #served = 0;

  get size() {
    return this.#items.length - this.#first;
  }

  /** @returns {T | undefined} */
  get oldest() {
    return this.#items[this.#first];
  }

  /** @param {T} item */
  push(item) {
    item.servedBefore = this.#served;
    this.#items.push(item);
  }

  /** For an item that may be older than others. @param {T} item */
  insert(item) {
    let at = this.#items.length;
    while (at > this.#first && this.#items[at - 1].submitted > item.submitted) at--;
    item.servedBefore = this.#served;
    this.#items.splice(at, 0, item);
  }

  /** Takes the item whose turn it is. The queue must not be empty. @param {number} time */
  next(time) {
    const { submitted, deadline, servedBefore } = this.#items[this.#first];
    const [timeout, waited, served] = [deadline - submitted, time - submitted, this.#served++ - servedBefore];
    const newestFirst = 2 * waited > timeout && (8 * waited > 7 * timeout || 4 * waited * this.size > 3 * timeout * served);
    return newestFirst ? /** @type {T} */ (this.#items.pop()) : this.takeOldest();
  }

  takeOldest() {
    const item = this.#items[this.#first++];
    if (2 * this.#first >= this.#items.length) {
      this.#items.splice(0, this.#first);
      this.#first = 0;
    }
    return item;
  }

  /** @param {number} time */
  takeExpired(time) {
    const items = this.takeAll();
    this.#items = items.filter(({ deadline }) => time < deadline);
    return items.filter(({ deadline }) => time >= deadline);
  }

  takeAll() {
    const items = this.#items.slice(this.#first);
    [this.#items, this.#first] = [[], 0];
    return items;
  }
}
