// SPDX-License-Identifier: Apache-2.0

/** A semaphore that serves its waiters in order. */
export class Slots {
  /** @type {(() => void)[]} */
  #arrived = [];
  /** Older waiters, the oldest last. @type {(() => void)[]} */
  #leaving = [];
  #free;

  /** @param {number} count */
  constructor(count) {
    this.#free = count;
  }

  /** @returns {Promise<void>} */
  acquire() {
    return new Promise((resolve) => this.#free-- > 0 ? resolve() : this.#arrived.push(resolve));
  }

  release() {
    if (this.#free++ >= 0) return;
    if (this.#leaving.length === 0) this.#leaving = this.#arrived.splice(0).reverse();
    this.#leaving.pop()?.();
  }
}
