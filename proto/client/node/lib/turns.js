// SPDX-License-Identifier: Apache-2.0
// The tasks of one client that contend for a key take turns, so only one of them competes with other
// clients. Turns only save requests: a task that goes on without its turn is still correct.
// Overwrites and deletes must keep their order, so they have lines of their own (write_order.js).
import { now } from './clock.js';
import { ShoalError, TEMPORARY } from './errors.js';

/** @typedef {{turn: Turn, lateAt: number, wake(): void}} Waiter */
/** @typedef {Map<string, {holder: Turn, waiters: Waiter[]}>} Lines */

const TIMER_MS_MAX = 2 ** 31 - 1;
/** How long a first round may keep the turn. Its function may itself wait for a call on the same key. */
export const FIRST_TURN_MS = 500;

export class Turn {
  /** What the previous holder knew of the register; 0 if nothing. */
  version = 0;
  #lines;
  #name;
  /** @type {NodeJS.Timeout | undefined} */
  #limit;

  /** @param {Lines} lines @param {[Buffer, Buffer]} names */
  constructor(lines, [bucket, key]) {
    this.#lines = lines;
    this.#name = `${bucket.length} ${bucket.toString('latin1')}${key.toString('latin1')}`;
  }

  /**
   * Waits for the turn, but not beyond `until` or an abort. The turn passes on by itself after `limitMs`.
   * @param {number} until @param {number} limitMs @param {AbortSignal} [signal]
   */
  async take(until, limitMs, signal) {
    clearTimeout(this.#limit);
    const line = this.#lines.get(this.#name) ?? { holder: this, waiters: [] };
    this.#lines.set(this.#name, line);
    if (line.holder !== this && now() < until && !signal?.aborted) await this.#wait(line.waiters, until, signal);
    if (line.holder === this && limitMs < Infinity) this.#limit = setTimeout(() => this.pass(), limitMs);
  }

  /** Call it at the end, with or without the turn. */
  pass(version = 0) {
    clearTimeout(this.#limit);
    const line = this.#lines.get(this.#name);
    if (line?.holder !== this) return;
    if (line.waiters.length === 0) return void this.#lines.delete(this.#name);
    // Under overload the newest goes first, as in a Schedule.
    const next = line.waiters[now() > line.waiters[0].lateAt ? line.waiters.length - 1 : 0];
    line.holder = next.turn;
    next.turn.version = version;
    next.wake();
  }

  /** In an outage all waiters go on at once. Otherwise each would wait for the timeouts of all before it. @param {unknown} error */
  failed(error) {
    if (!(error instanceof ShoalError && TEMPORARY.includes(error.code))) return;
    for (const waiter of this.#lines.get(this.#name)?.waiters.splice(0) ?? []) waiter.wake();
  }

  /** @param {Waiter[]} waiters @param {number} until @param {AbortSignal} [signal] @returns {Promise<void>} */
  #wait(waiters, until, signal) {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', wake);
        const index = waiters.indexOf(waiter);
        if (index >= 0) waiters.splice(index, 1);
        resolve();
      };
      const waiter = { turn: this, lateAt: (now() + until) / 2, wake };
      const timer = setTimeout(wake, Math.min(Math.ceil(until - now()), TIMER_MS_MAX));
      signal?.addEventListener('abort', wake);
      waiters.push(waiter);
    });
  }
}
