// SPDX-License-Identifier: Apache-2.0
// Limits the keys that are under way, and ends the requests whose time is over. Its timer keeps the
// process alive only while there are requests.
import { now } from './clock.js';
import { CALLS_MAX, Queue } from './pacing.js';
import { Slots } from './slots.js';

/** @typedef {{submitted: number, deadline: number, servedBefore: number, slot: number, keys?: number, start(): void, expire(): void}} Request */

const GRACE_MS = 500; // how long the client waits past the deadline for the node's own answer
const SLEEP_MS_MAX = 250; // timers stop while the machine is suspended
const EXPIRY_BATCH = 128;
const EXPIRY_PAUSE_MS = 2;
export const PAUSE_MS_MAX = 250;

/** A random pause that grows with each round, so that writers fall out of step. @param {number} round */
export function backoffMs(round) {
  return Math.random() * Math.min(2 ** round, PAUSE_MS_MAX);
}

export class Schedule {
  /** @type {Slots<Request>} */
  #active = new Slots();
  /** @type {Queue<Request>} */
  #queue = new Queue();
  /** The requests whose time ran out in the queue. @type {Request[]} */
  #overdue = [];
  #queueSweptAt = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #closed = false;
  #limit;
  #keys = 0; // of the active requests; batches may take them up to twice the limit

  constructor(limit = CALLS_MAX) {
    this.#limit = limit;
  }

  get idle() {
    return this.#active.size === 0 && this.#overdue.length === 0;
  }

  /** @param {Request} request */
  add(request) {
    // The batches of one slice begin together, so that the nodes can join their messages and their syncs.
    const { keys = 1 } = request;
    const batchFits = keys > 1 && this.#queue.size === 0 && this.#keys + keys < 2 * this.#limit;
    if (this.#keys < this.#limit || batchFits) this.#start(request);
    else this.#queue.push(request);
  }

  /** @param {Request} request */
  remove(request) {
    if (!this.#active.take(request.slot)) return;
    this.#keys -= request.keys ?? 1;
    while (this.#queue.size > 0 && this.#keys < this.#limit) {
      const time = now();
      const next = this.#queue.next(time);
      if (time < next.deadline) this.#start(next);
      else this.#overdue.push(next);
    }
    if (this.idle) this.#rest();
  }

  /** No timer is left once the last request has ended. Test runners complain of one that outlives its test. */
  close() {
    this.#closed = true;
    if (this.idle) this.#rest();
  }

  /** Keeps the timer while more requests may come, so that they do not each need a new one. */
  #rest() {
    this.#timer?.unref();
    if (!this.#closed) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** @param {Request} request */
  #start(request) {
    if (this.idle) this.#timer?.ref();
    // The timer comes round before the grace of a new request ends.
    this.#timer ??= setTimeout(() => this.#sweep(), SLEEP_MS_MAX);
    request.slot = this.#active.add(request);
    this.#keys += request.keys ?? 1;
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
    if (time - this.#queueSweptAt > SLEEP_MS_MAX / 2) this.#sweepQueue(time);
    // Expires queued requests in batches, because failing thousands at once would starve those that can still
    // succeed.
    for (const request of this.#overdue.splice(-EXPIRY_BATCH - (this.#overdue.length >> 7))) request.expire();
    if (this.#overdue.length > 0) wait = EXPIRY_PAUSE_MS;
    this.#timer = this.idle ? undefined : setTimeout(() => this.#sweep(), wait);
  }

  /** @param {number} time */
  #sweepQueue(time) {
    this.#queueSweptAt = time;
    for (const request of this.#queue.takeExpired(time)) this.#overdue.push(request);
  }
}

/**
 * Limits the requests that are under way for one key. The others wait without taking a place in the
 * client's schedule, so a busy key does not delay other keys.
 */
export class Lanes {
  /** The schedule of each key that is in use. @type {Map<string, Schedule>} */
  #schedules = new Map();
  #limit;

  /** @param {number} limit */
  constructor(limit) {
    this.#limit = limit;
  }

  /**
   * Starts the request in its turn, or lets it expire. In both cases, call the result once at its end.
   * @param {Buffer} name @param {Request} request
   */
  enter(name, request) {
    const key = name.toString('latin1');
    const schedule = this.#schedules.get(key) ?? new Schedule(this.#limit);
    this.#schedules.set(key, schedule);
    schedule.add(request);
    return () => {
      schedule.remove(request);
      if (!schedule.idle) return;
      schedule.close();
      if (this.#schedules.get(key) === schedule) this.#schedules.delete(key);
    };
  }
}
