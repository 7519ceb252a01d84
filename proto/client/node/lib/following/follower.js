// SPDX-License-Identifier: Apache-2.0
// Follows the changes of a bucket or a prefix. An exception ends the generator that calls it, so no later batch
// can have a cursor that has moved past lost changes.
import { many } from '../batches/many.js';
import { now } from '../clock.js';
import { asShoalError, errorOf, isTemporary, warn } from '../errors.js';
import { toBytes } from '../options.js';
import { backoffMs } from '../schedule.js';
import { pause } from '../watch.js';
import { changeOf, entryOfRegister } from './changes.js';
import { Doubts } from './doubts.js';

/** @import { ChangeBatch, Data, KeyChange, Registers } from '../../index.js' */
/** @import { Answer } from '../connection.js' */
/** @import { ShoalError } from '../errors.js' */
/** @import { Options } from '../options.js' */
/** @import { Request } from '../request.js' */
/**
 * @typedef {object} Host what a follower needs of its client
 * @property {(names: [Data, Data]?, options: Options) => Request} request
 * @property {Registers} registers
 * @property {(level: 'warn' | 'info', message: string) => void} log
 * @property {boolean} hasLogger
 * @property {((error: ShoalError?) => unknown)} [onOutage]
 * @property {(bytes: Buffer) => any} [decode]
 */

/** An option of the library's own: the function with which a bucket's handle decodes values. */
export const DECODE = Symbol('decode');

const WAIT_MS = 30_000;
const PROGRESS_MS = 1000; // After so long, even a page without changes gives the program a cursor to save.
const SLOW_BATCH_MS = 1000;
const NO_BYTES = Buffer.alloc(0);
const NOW = Buffer.from('now');
const STRICT_READ = { head: true, r: 'quorum', pr: 'quorum', sloppy: false, notfoundOk: false };
const SILENT_MS = 5000; // A shorter outage is only logged.
// Errors of configuration, which waiting cannot cure if they occur from the start.
const MISTAKES = ['certificate', 'tls'];

/** Makes the pages smaller if the program needs so long for one that a purge overtakes it. */
class Pace {
  #most;
  #keys = 0; // of the last batch, if more changes were waiting
  #ms = 0;
  #tooSlowMs = Infinity;

  /** @param {number} most */
  constructor(most) {
    this.limit = this.#most = most;
  }

  /** @param {number} keys @param {number} ms */
  took(keys, ms) {
    [this.#keys, this.#ms] = [keys, ms];
    if (keys > 0 && this.limit < this.#most && ms < this.#tooSlowMs / 16) this.limit = Math.min(2 * this.limit, this.#most);
  }

  wasOvertaken() {
    if (this.#keys === 0 || this.#ms < SLOW_BATCH_MS) return;
    if (this.#ms < this.#tooSlowMs / 2) [this.limit, this.#tooSlowMs] = [Math.max(this.#keys >> 2, 1), this.#ms];
    else [this.limit, this.#tooSlowMs] = [this.#most, Infinity]; // The program pauses after each batch, whatever its size.
    this.#keys = 0;
  }
}

export class Follower {
  #host;
  #bucket;
  #options;
  #known;
  #fromNow;
  #pace;
  #doubts;
  /** The cursor that is sent to the nodes. @type {Buffer} */
  #cursor;
  /** @type {ChangeBatch<any>[]} */
  #ready = [];
  /** About the batch that the program is working on. */
  #given = { at: now(), keys: 0, caughtUp: false };
  #changedAt = now();
  #hasPage = false;
  #caughtUp = false;
  #cutOff = false;
  /** After an outage, a batch tells the program that it has caught up again. */
  #owesBatch = false;

  /** @param {Host} host @param {Buffer} bucket @param {Options} options */
  constructor(host, bucket, { cursor, known, values = true, from_now: fromNow, limit = 1000, registers, ...sent }) {
    if (cursor && !known && !fromNow) {
      throw new TypeError("a saved cursor needs 'known', a function that returns the keys which you have; " +
        'without it, a key that was deleted long ago could stay in your copy. ' +
        "If the cursor was made with 'fromNow', pass that again instead");
    }
    if (known && fromNow) throw new TypeError("'fromNow' and 'known' exclude each other, because a reset then brings no keys");
    this.#host = host;
    this.#bucket = bucket;
    this.#options = /** @type {Options} */ ({ ...sent, return_body: values, ...registers && { registers: true } });
    this.#known = known;
    this.#fromNow = Boolean(fromNow);
    this.#pace = new Pace(limit);
    this.#doubts = new Doubts(Boolean(known));
    this.#cursor = this.#doubts.unwrap(cursor ?? NO_BYTES);
    if (fromNow && this.#cursor.length === 0) this.#cursor = NOW;
  }

  /**
   * Returns the next batch, or nothing when no key has changed for `waitMs`.
   * @param {number} waitMs @param {AbortSignal} signal @returns {Promise<Answer | undefined>}
   */
  async next(waitMs, signal) {
    const { at, keys, caughtUp } = this.#given;
    this.#pace.took(caughtUp ? 0 : keys, now() - at);
    if (keys > 0 || !caughtUp) this.#changedAt = now();
    while (this.#ready.length === 0) {
      if (this.#caughtUp && now() >= this.#changedAt + waitMs) return;
      await this.#takePage(waitMs, signal);
    }
    const batch = /** @type {ChangeBatch<any>} */ (this.#ready.shift());
    this.#given = { at: now(), keys: batch.changes.length, caughtUp: batch.caughtUp };
    return batch;
  }

  /** @param {number} waitMs @param {AbortSignal} signal */
  async #takePage(waitMs, signal) {
    const page = await this.#outlast(() => this.#ask(waitMs, signal), waitMs, signal);
    this.#check(page);
    const [doubts, cursor, wasCaughtUp] = [this.#doubts, this.#cursor, this.#caughtUp];
    const before = doubts.wrap(cursor);
    const changes = page.entries.map((/** @type {Answer} */ entry) => changeOf(entry, this.#host.decode));
    if (!this.#fromNow) {
      if (page.reset.length > 0) doubts.reset(page, page.reset_all ? await this.#knownKeys() : []);
      for (const entry of page.entries) doubts.note(entry);
    }
    const inReset = doubts.inReset || page.reset.length > 0;
    [this.#hasPage, this.#cursor] = [true, page.cursor];
    const settles = page.caught_up && doubts.remain;
    if (settles) {
      this.#changedAt = now();
      changes.push(...await this.#settle(page, waitMs, signal));
    }
    this.#caughtUp = page.caught_up && !doubts.remain;
    if (this.#caughtUp) doubts.endReset();
    else this.#changedAt = now();
    const isNews = this.#caughtUp ? !wasCaughtUp || this.#owesBatch || !cursor.equals(page.cursor)
      : settles || (this.#fromNow && inReset) || now() >= this.#given.at + PROGRESS_MS;
    this.#owesBatch &&= !this.#caughtUp;
    if (changes.length > 0 || isNews) this.#handOut(changes, before, inReset);
  }

  /** @param {number} waitMs @param {AbortSignal} signal */
  async #ask(waitMs, signal) {
    const waits = this.#caughtUp && !this.#cutOff; // The end of an outage should show at once.
    const leftMs = Math.min(Math.max(this.#changedAt + waitMs - now(), 0), WAIT_MS);
    const options = { ...this.#options, cursor: this.#cursor, limit: this.#pace.limit };
    return /** @type {Answer} */ (
      await this.#host.request(null, options).inBucket(this.#bucket).wait('follow', waits ? leftMs : 0, 0n, signal));
  }

  /** @param {Answer} page */
  #check({ from_now: fromNow = false, reset_cause: cause }) {
    if (fromNow !== this.#fromNow) {
      throw errorOf('bad_request', `the cursor was made ${fromNow ? 'with' : 'without'} 'fromNow'; ` +
        'do the same now, or leave the cursor out to begin anew', { reason: 'bad_cursor' });
    }
    if (cause === 'purge') {
      this.#pace.wasOvertaken();
      this.#log('warn', 'gets a reset, because a deleted or expired key was purged before it had seen that; ' +
        'the bucket setting keep_deletes prevents this');
    } else if (cause && cause !== 'start') {
      this.#log('warn', `gets a reset, with the cause ${cause}`);
    }
  }

  async #knownKeys() {
    const [keys, prefix] = [/** @type {string[]} */ ([]), (this.#options.prefix ?? NO_BYTES).toString('latin1')];
    for await (const each of this.#known ? await this.#known() : []) {
      const key = toBytes('a known key', each, 1, 1024).toString('latin1');
      if (key.startsWith(prefix)) keys.push(key);
    }
    return keys;
  }

  /**
   * Returns the news of some doubtful keys, to be added to the page's changes. Each batch thus moves both the
   * nodes' cursor and the doubts on, even if the program takes only one batch in each run.
   * @param {Answer} page @param {number} waitMs @param {AbortSignal} signal
   */
  async #settle(page, waitMs, signal) {
    const doubts = this.#doubts;
    if (doubts.unlistedFrom) doubts.addUnlisted(await this.#knownKeys());
    const keys = doubts.lowest(this.#pace.limit);
    const inPage = new Set(page.entries.map((/** @type {Answer} */ { key }) => key.toString('latin1')));
    const open = [...keys].filter(([key]) => !inPage.has(key))
      .map(([key, isGone]) => ({ key: Buffer.from(key, 'latin1'), isGone }));
    const read = () => this.#options.registers ? this.#readRegisters(open.map(({ key }) => key)) : this.#findDeletes(open);
    const entries = await this.#outlast(read, waitMs, signal);
    doubts.settle(keys.keys());
    for (const entry of entries) if (!entry.deleted) doubts.note(entry);
    return entries.map((entry) => changeOf(entry, this.#host.decode));
  }

  /** @param {{key: Buffer, isGone?: boolean}[]} open @returns {Promise<Answer[]>} */
  async #findDeletes(open) {
    const unsure = open.filter(({ isGone }) => !isGone);
    const reads = await many(this.#host.request, 'get', this.#bucket, unsure.map(({ key }) => key),
      { ...STRICT_READ, timeoutMs: this.#options.timeout_ms });
    const present = new Set(unsure.filter((_, index) => reads[index].sizes.length > 0));
    return open.filter((each) => !present.has(each)).map(({ key }) => ({ bucket: this.#bucket, key, deleted: true }));
  }

  /**
   * Even a register that has not come again may exist, because one of three regions may lack it. The program gets the
   * state that is found, because its own may be older. No version goes back, since these gets begin after the last page
   * has come, and end before the next is asked for.
   * @param {Buffer[]} keys
   */
  async #readRegisters(keys) {
    const found = await this.#host.registers.getMany(this.#bucket, keys, { timeoutMs: this.#options.timeout_ms });
    return keys.map((key, index) => entryOfRegister(this.#bucket, key, found[index], this.#options.return_body));
  }

  /**
   * A change that cannot be decoded gets a batch of its own, after the others, so that its error costs no other
   * key. Only the last batch has the new cursor.
   * @param {KeyChange<any>[]} changes @param {Buffer} before @param {boolean} inReset
   */
  #handOut(changes, before, inReset) {
    const parts = [changes.filter(({ error }) => !error), ...changes.filter(({ error }) => error).map((each) => [each])];
    if (parts[0].length === 0 && parts.length > 1) parts.shift();
    this.#ready = parts.map((part, index) => {
      const isLast = index === parts.length - 1;
      return {
        changes: part,
        cursor: isLast ? this.#doubts.wrap(this.#cursor) : before,
        caughtUp: this.#caughtUp && isLast,
        reset: inReset && (index === 0 || !this.#fromNow),
      };
    });
  }

  /** @template T @param {() => Promise<T>} attempt @param {number} waitMs @param {AbortSignal} signal */
  async #outlast(attempt, waitMs, signal) {
    let [failingSince, isTold] = [Infinity, this.#host.hasLogger || Boolean(this.#host.onOutage)];
    for (let round = 1; ; round++) {
      signal.throwIfAborted();
      let result;
      try {
        result = await attempt();
      } catch (cause) {
        const [error, leftMs] = [asShoalError(cause), this.#changedAt + waitMs - now()];
        const isMistake = !this.#hasPage && MISTAKES.includes(String(error.details.reason));
        if (isMistake || !isTemporary(error) || leftMs <= 0) throw error;
        this.#report(error);
        failingSince = Math.min(failingSince, now());
        if (!isTold && now() >= failingSince + SILENT_MS) {
          isTold = true;
          warn(`${this.#subject} is cut off, and keeps trying: ${error.code}: ${error.message}`);
        }
        await pause(Math.min(backoffMs(round) + Number(error.details.retry_after_ms ?? 0), leftMs), signal);
        continue;
      }
      signal.throwIfAborted();
      this.#report(null);
      return result;
    }
  }

  /** @param {ShoalError?} error */
  #report(error) {
    if (this.#cutOff === Boolean(error)) return;
    this.#cutOff = Boolean(error);
    this.#owesBatch = true;
    if (error) this.#log('warn', `is cut off, and keeps trying: ${error.code}: ${error.message}`);
    else this.#log('info', 'works again');
    (async () => this.#host.onOutage?.(error))().catch((cause) => warn(`onOutage failed: ${cause}`));
  }

  /** @param {'warn' | 'info'} level @param {string} words */
  #log(level, words) {
    this.#host.log(level, `${this.#subject} ${words}`);
  }

  get #subject() {
    return `the follower of ${JSON.stringify(String(this.#bucket))}`;
  }
}
