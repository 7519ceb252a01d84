// SPDX-License-Identifier: Apache-2.0
// The request ids of register writes. An id is a time of 48 bits, a serial number of 16, and 8 bytes
// that name a caller. A caller has one write under way at a time, and its ids grow.
import { randomBytes } from 'node:crypto';
import { now } from './clock.js';
import { Lanes } from './schedule.js';

/** @import { Key } from './cluster.js' */
/** @import { ShoalError } from './errors.js' */
/** @import { Request, Schedule } from './schedule.js' */

// A register keeps the last outcome of 128 callers. With more, a repeated write could find its own gone.
const WRITES_OF_A_KEY_MAX = 64;
const LEAD_MS_MAX = 10_000; // nodes refuse an id that is a minute ahead

class Caller {
  #name = randomBytes(8);
  #ms = 0;
  #serial = 0;

  /** @param {number} ms */
  nextId(ms) {
    if (this.#ms > ms + LEAD_MS_MAX) [this.#name, this.#ms] = [randomBytes(8), 0];
    if (ms > this.#ms || this.#serial === 0xffff) [this.#ms, this.#serial] = [Math.max(ms, this.#ms + 1), 0];
    else this.#serial++;
    const id = Buffer.allocUnsafe(16);
    id.writeUIntBE(this.#ms, 0, 6);
    id.writeUInt16BE(this.#serial, 6);
    id.set(this.#name, 8);
    return id;
  }
}

/** What all register writes of a client share. */
export class Callers {
  /** The idle callers. The last one is taken first, so that few are in use. @type {Caller[]} */
  free = [];
  lanes = new Lanes(WRITES_OF_A_KEY_MAX);
  /** The nodes' Unix time minus now(), once a node has found an id too old. */
  offsetMs = -Infinity;

  take() {
    return this.free.pop() ?? new Caller();
  }
}

export class RegisterWrite {
  #callers;
  #borrowed;
  /** @type {Caller | undefined} */
  #caller;
  /** @type {Buffer | undefined} */
  #id;
  #afterMs = 0;
  /** @type {(() => void) | undefined} */
  #leave;

  /** @param {Callers} callers @param {Caller} [borrowed] writes of other keys use it too */
  constructor(callers, borrowed) {
    this.#callers = callers;
    this.#borrowed = borrowed;
  }

  /**
   * Schedules the request when its key has room.
   * @param {Request} request @param {Key} place @param {Schedule} schedule
   */
  begin(request, place, schedule) {
    const { submitted, deadline } = request;
    this.#leave = this.#callers.lanes.enter(/** @type {Buffer[]} */ (place)[1],
      { submitted, deadline, servedBefore: 0, slot: -1, start: () => schedule.add(request), expire: () => request.expire() });
  }

  /** Draws the id at the first attempt, when a node has told the time. @param {number} unixMs */
  id(unixMs) {
    const ms = Math.max(unixMs, Math.floor(now() + this.#callers.offsetMs), this.#afterMs + 1);
    const caller = this.#borrowed ?? (this.#caller ??= this.#callers.take());
    return this.#id ??= caller.nextId(ms);
  }

  /** Whether a first attempt has failed only for the age of its id. @param {ShoalError} error */
  renewsId({ code, details }) {
    if (code === 'bad_request') this.#callers.offsetMs = -Infinity; // it may come from a wrong clock
    if (code !== 'stale' || !this.#id || typeof details.after_ms !== 'number') return false;
    [this.#id, this.#afterMs] = [undefined, details.after_ms];
    this.#callers.offsetMs = this.#afterMs + 1 - now();
    return true;
  }

  end() {
    if (this.#caller) this.#callers.free.push(this.#caller);
    this.#leave?.();
  }
}
