// SPDX-License-Identifier: Apache-2.0
// Limits the requests that are under way for one key. The others wait without taking a place in the
// client's schedule, so a busy key does not delay other keys.
import { Schedule } from './schedule.js';

/** @import { Request } from './schedule.js' */

export class Lanes {
  /** Of the keys that are in use. @type {Map<string, Schedule>} */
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
      if (schedule.idle && this.#schedules.get(key) === schedule) this.#schedules.delete(key);
    };
  }
}
