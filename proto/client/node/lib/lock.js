// SPDX-License-Identifier: Apache-2.0
// A lock: a register that names its holder and expires. index.d.ts describes it.
import { randomBytes } from 'node:crypto';
import { getEventListeners } from 'node:events';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { refuseSurplus } from './arguments.js';
import { now } from './clock.js';
import { Conflict, errorOf, isTemporary, warn } from './errors.js';
import { URGENT, checkTimeout, protocolOptions, toBytes } from './options.js';
import { backoffMs } from './schedule.js';
import { Turn } from './turns.js';

/** @import { Data, Lock as Api, LockOptions, Versioned } from '../index.js' */
/** @import { ShoalError } from './errors.js' */
/** @import { Registers } from './registers.js' */

const TTL_MS = 10_000;
const TTL_MS_MIN = 100;
const TRUSTED_SHARE = 0.9; // of the ttl; the rest is for late timers and the nodes' clocks
const EXPIRIES_MAX = 3; // how often a newly taken lock may expire before its first renewal arrives
const WATCH_MS = 250; // timers stop while the machine is suspended
const CLOSE_MS = 2000;
const POLL_MS = 2;
const RETRY_MS_MAX = 600; // long enough for an idle client to let the process end

/** A program that keeps only the signal keeps the lock. @type {WeakMap<AbortSignal, Lock>} */
const locksOfSignals = new WeakMap();

/** What the locks of one client share. */
export class Locks {
  /** @type {import('./turns.js').Lines} */
  lines = new Map();
  /** Those that are being taken or freed. Each would stay held until it expires if the client closed now. @type {Set<Lock>} */
  unsettled = new Set();

  /** Waits briefly until no lock is being taken or freed. */
  async settle() {
    for (const until = now() + CLOSE_MS; this.unsettled.size > 0 && now() < until;) await sleep(POLL_MS);
  }
}

/** @implements {Api} */
export class Lock {
  token = 0;
  #registers;
  /** @type {[Buffer, Buffer]} */
  #names;
  #ttlMs;
  #timeoutMs;
  #version = 0;
  #trustedUntil = 0;
  #renewAt = 0;
  #renewing = false;
  /** A renewal without a known outcome may have changed the version, or may still change it. */
  #inDoubt = false;
  /** A put whose attempt has failed may be stored until then. */
  #doubtUntil = -Infinity;
  #unsettled;
  #loss = new AbortController();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** All that the timer knows of the lock. @type {{weak: WeakRef<Lock>, strong?: Lock, name: string}} */
  #reference;
  /** @type {Promise<void> | undefined} */
  #released;

  /**
   * @param {Registers} registers @param {Locks} locks @param {[Data, Data]} names
   * @param {LockOptions | undefined} options @param {number} timeoutMs
   */
  static async acquire(registers, { lines, unsettled }, names, options, timeoutMs) {
    const { wait_ms: waitMs = Infinity, signal, ...settings } = protocolOptions('lock', options);
    if (!(typeof waitMs === 'number' && waitMs >= 0)) throw errorOf('bad_request', 'waitMs must be a number from 0');
    const lock = new Lock(registers, unsettled, names, { timeout_ms: timeoutMs, ...settings });
    const turn = new Turn(lines, lock.#names);
    try {
      await lock.#contend(turn, now() + waitMs, signal);
      unsettled.delete(lock);
    } catch (error) {
      if (lock.#doubtUntil > -Infinity) lock.#free();
      else unsettled.delete(lock);
      throw error;
    } finally {
      // The next task watches the register like any other client, so all have the same chance.
      turn.pass(lock.#version || turn.version);
    }
    if (signal?.aborted) await lock.release().catch(() => {}); // otherwise it expires
    signal?.throwIfAborted();
    lock.#watch();
    return lock;
  }

  /**
   * @param {Registers} registers @param {Set<Lock>} unsettled @param {[Data, Data]} names
   * @param {import('./options.js').Options} options
   */
  constructor(registers, unsettled, [bucket, key], { ttl_ms: ttlMs = TTL_MS, timeout_ms: timeoutMs, holder }) {
    if (!(Number.isInteger(ttlMs) && ttlMs >= TTL_MS_MIN)) {
      throw errorOf('bad_request', `the ttlMs of a lock must be an integer from ${TTL_MS_MIN}`);
    }
    // It is unique, so that a get tells whether the register is still this lock's.
    this.holder = `${holder ?? `${hostname()} ${process.pid}`} ${randomBytes(8).toString('hex')}`;
    this.#registers = registers;
    this.#unsettled = unsettled;
    this.#names = [toBytes('bucket', bucket, 1, 255), toBytes('key', key, 1, 1024)];
    this.#ttlMs = ttlMs;
    this.#timeoutMs = checkTimeout(timeoutMs);
    this.#reference = { weak: new WeakRef(this), name: this.#names.join('/') };
    locksOfSignals.set(this.#loss.signal, this);
  }

  get lost() {
    return this.signal.aborted;
  }

  /** Reads the clock, because no timer runs while the program computes. */
  get signal() {
    if (!this.#released && now() >= this.#trustedUntil) this.#lose('it was not renewed in time');
    this.#reference.strong = this; // the caller may add a listener
    return this.#loss.signal;
  }

  release() {
    return this.#released ??= this.#release();
  }

  [Symbol.asyncDispose]() {
    return this.release();
  }

  /** @param {Turn} turn @param {number} until @param {AbortSignal} [signal] */
  async #contend(turn, until, signal) {
    for (let round = 1, foundHeld = false, expiries = 0; ; round++) {
      this.#unsettled.delete(this);
      await turn.take(until, Infinity, signal);
      foundHeld ||= turn.version > 0;
      const absent = turn.version > 0 &&
        await this.#registers.awaitAbsence(this.#names, turn.version, { timeout_ms: this.#timeoutMs }, until, signal);
      if (!absent && round > 1 && !signal?.aborted) await sleep(Math.max(Math.min(backoffMs(round), until - now()), 0));
      signal?.throwIfAborted();
      const [trustedBefore, begun] = [this.#trustedUntil, now()];
      this.#unsettled.add(this);
      try {
        return await this.#take();
      } catch (cause) {
        const error = /** @type {ShoalError} */ (cause);
        turn.version = error instanceof Conflict ? error.version : 0;
        if (error instanceof Conflict) {
          if (this.#inDoubt) await this.#delete().catch(() => {}); // the holder may be an attempt that failed
          [foundHeld, this.#inDoubt] = [true, false];
          const expired = this.#trustedUntil !== trustedBefore && now() >= this.#trustedUntil;
          if (expired && (++expiries === EXPIRIES_MAX || now() >= until)) {
            throw errorOf('timeout', `the lock ${this.#names.join('/')} expired before it could be renewed: ` +
              'ttlMs is too short for the time that a request takes');
          }
          if (now() >= until) throw errorOf('conflict', `the lock ${this.#names.join('/')} is held`, error.details);
        } else {
          if (error.mayApply || this.#trustedUntil !== trustedBefore) this.#doubtUntil = begun + this.#timeoutMs;
          if (!foundHeld) turn.failed(error);
          if (!(foundHeld && isTemporary(error)) || now() >= until) throw error;
          this.#inDoubt = true;
        }
      }
    }
  }

  async #take() {
    const options = { ttlMs: this.#ttlMs, timeoutMs: this.#timeoutMs };
    const sent = now();
    this.#extend(sent, await this.#registers.put(...this.#names, this.holder, { ...options, ifAbsent: true }));
    this.token = this.#version;
    if (now() < this.#renewAt) return;
    // A slow put, as in a failover, has used up much of the ttl.
    this.#extend(now(), await this.#registers.touch(...this.#names,
      /** @type {typeof options} */ ({ ...options, ifMatch: this.#version, [URGENT]: true })));
  }

  /** @param {number} sent @param {Versioned} done */
  #extend(sent, { version }) {
    this.#version = version;
    this.#inDoubt = false;
    this.#renewAt = sent + this.#ttlMs / 3;
    this.#trustedUntil = sent + this.#ttlMs * TRUSTED_SHARE;
  }

  #watch() {
    clearTimeout(this.#timer);
    if (this.#released || this.lost) return;
    if (!this.#renewing && now() >= this.#renewAt) this.#renew();
    const next = this.#renewing ? this.#trustedUntil : Math.min(this.#renewAt, this.#trustedUntil);
    this.#reference.strong = getEventListeners(this.#loss.signal, 'abort').length > 0 ? this : undefined;
    this.#timer = setTimeout(Lock.#tick, Math.max(Math.min(next - now(), WATCH_MS), 1), this.#reference).unref();
  }

  /** @param {{weak: WeakRef<Lock>, name: string}} reference */
  static #tick({ weak, name }) {
    const lock = weak.deref();
    if (lock) lock.#watch();
    else warn(`the lock ${name} was not released, and nothing refers to it any more; it will expire`);
  }

  /** Never rejects. */
  async #renew() {
    this.#renewing = true;
    const sent = now();
    try {
      const done = await this.#asHolder(Math.min(sent + this.#timeoutMs, this.#trustedUntil), true,
        (options) => this.#registers.touch(...this.#names, { ...options, ttlMs: this.#ttlMs }));
      if (!this.#released && !this.lost) this.#extend(sent, done);
    } catch (cause) {
      const error = /** @type {ShoalError} */ (cause);
      this.#inDoubt ||= error.mayApply;
      this.#renewAt = now() + Math.min(this.#ttlMs / 10, RETRY_MS_MAX);
      if (!this.#released && error instanceof Conflict) this.#lose('its register has changed');
      if (!this.#released && error.code === 'closed') this.#lose(error.message);
    }
    this.#renewing = false;
    this.#watch();
  }

  async #release() {
    clearTimeout(this.#timer);
    if (this.lost) this.#free(); // a late renewal may have kept it
    this.signal.throwIfAborted();
    this.#inDoubt ||= this.#renewing;
    this.#unsettled.add(this);
    try {
      await this.#delete();
    } catch (error) {
      if (!(error instanceof Conflict)) throw error;
      this.#lose('its register has changed');
      throw this.#loss.signal.reason;
    } finally {
      this.#unsettled.delete(this);
    }
  }

  /**
   * Frees a lock that may be ours, while the caller goes on. A put that is still under way may be stored until its
   * deadline, so it keeps looking until then. Never rejects.
   */
  async #free() {
    this.#unsettled.add(this);
    for (let round = 1, isLast = false; !isLast; round++) {
      if (round > 1) await sleep(backoffMs(round));
      isLast = now() >= this.#doubtUntil;
      try {
        const { value, version } = await this.#registers.get(...this.#names, { timeoutMs: this.#timeoutMs });
        if (!value?.equals(Buffer.from(this.holder))) continue;
        [this.#version, this.#inDoubt] = [version, true];
        await this.#delete();
        break;
      } catch (error) {
        isLast ||= !isTemporary(/** @type {ShoalError} */ (error));
      }
    }
    this.#unsettled.delete(this);
  }

  #delete() {
    return this.#asHolder(now() + this.#timeoutMs, false, (options) => this.#registers.delete(...this.#names, options));
  }

  /**
   * Writes if the register is still this lock's, and throws a Conflict otherwise.
   * @param {number} deadline @param {boolean} urgent
   * @param {(options: {ifMatch: number, timeoutMs: number}) => Promise<Versioned>} write
   */
  async #asHolder(deadline, urgent, write) {
    const left = () => ({ timeoutMs: Math.max(Math.floor(deadline - now()), 1), [URGENT]: urgent });
    for (let ifMatch = this.#version; ;) {
      try {
        return await write({ ifMatch, ...left() });
      } catch (error) {
        if (!(error instanceof Conflict && this.#inDoubt)) throw error;
        const { value, version } = await this.#registers.get(...this.#names, left());
        if (!value?.equals(Buffer.from(this.holder))) throw error;
        if (now() >= deadline) throw errorOf('timeout', 'the version of the lock kept changing');
        ifMatch = version;
      }
    }
  }

  /** @param {string} reason */
  #lose(reason) {
    if (!this.#loss.signal.aborted) {
      this.#loss.abort(errorOf('lock_lost', `the lock ${this.#names.join('/')} is lost: ${reason}`));
    }
  }
}

refuseSurplus(Lock, []);
