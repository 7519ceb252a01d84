// SPDX-License-Identifier: Apache-2.0

/**
 * Stores items under small numbers, which are reused. A Map or Set that changes with each request makes V8 keep
 * finished requests until a full collection, and that doubles the cost of a request.
 * @template T
 */
export class Slots {
  /** @type {(T | undefined)[]} */
  #items = [];
  /** @type {number[]} */
  #free = [];

  get size() {
    return this.#items.length - this.#free.length;
  }

  /** Returns its number. @param {T} item */
  add(item) {
    const number = this.#free.pop() ?? this.#items.length;
    this.#items[number] = item;
    return number;
  }

  /** Removes the item with this number, if there is one. @param {number} number */
  take(number) {
    const item = Number.isInteger(number) ? this.#items[number] : undefined;
    if (item) {
      this.#items[number] = undefined;
      this.#free.push(number);
    }
    return item;
  }

  all() {
    return this.#items.filter((item) => item !== undefined);
  }
}
