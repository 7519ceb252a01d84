// SPDX-License-Identifier: Apache-2.0
// Limits the requests that are under way, and ends those whose time is over. Only its timers keep the
// process alive, and only while there are requests.
import { now } from './clock.js';
import { Slots } from './slots.js';

/** @import { Request } from './request.js' */

const REQUESTS_MAX = 512; // a node stops reading from a connection at 1,024
const GRACE_MS = 500; // after the deadline, for the node's own answer
const SLEEP_MS_MAX = 250; // timers stop while the machine is suspended

export class Schedule {
  /** @type {Slots<Request>} */
  #active = new Slots();
  /** From #first on. @type {{request: Request, timer: NodeJS.Timeout}[]} */
  #queue = [];
  #first = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;

  get idle() {
    return this.#active.size === 0;
  }

  /** @param {Request} request */
  add(request) {
    if (this.#active.size < REQUESTS_MAX) {
      this.#start(request);
    } else {
      // Failing thousands of requests takes time. The grace leaves it to those that can succeed.
      const ms = Math.round(request.deadline - request.submitted) + GRACE_MS;
      this.#queue.push({ request, timer: setTimeout(() => request.expire(), ms) });
    }
  }

  /** @param {Request} request */
  remove(request) {
    if (!this.#active.take(request.slot)) return;
    while (this.#active.size < REQUESTS_MAX && this.#queue.length > 0) {
      const { request: next, timer } = this.#nextInLine();
      clearTimeout(timer);
      if (now() >= next.deadline) next.expire();
      if (!next.done) this.#start(next);
    }
    if (this.idle) this.#timer?.unref();
  }

  /**
   * The oldest request, but the newest once the oldest has used half of its time. Under overload,
   * requests would otherwise begin too late to succeed.
   */
  #nextInLine() {
    const { done, submitted, deadline } = this.#queue[this.#first].request;
    const late = !done && now() > (submitted + deadline) / 2;
    const entry = this.#queue[late ? this.#queue.length - 1 : this.#first++];
    if (late) this.#queue.pop();
    if (2 * this.#first >= this.#queue.length) {
      this.#queue.splice(0, this.#first);
      this.#first = 0;
    }
    return entry;
  }

  /** @param {Request} request */
  #start(request) {
    if (this.idle) this.#timer?.ref();
    // The timer comes round before the grace of a new request ends.
    this.#timer ??= setTimeout(() => this.#sweep(), SLEEP_MS_MAX);
    request.slot = this.#active.add(request);
    request.start();
  }

  #sweep() {
    const time = now();
    let wait = SLEEP_MS_MAX;
    for (const request of this.#active.all()) {
      const left = request.deadline + GRACE_MS - time;
      if (left <= 0) request.expire();
      else wait = Math.min(wait, Math.ceil(left));
    }
    this.#timer = this.idle ? undefined : setTimeout(() => this.#sweep(), wait);
  }
}
