// SPDX-License-Identifier: Apache-2.0
// One get, put, delete or page of a listing, from its first attempt to its result.
import { randomBytes, randomFillSync } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { asShoalError, errorOf } from './errors.js';
import { splitOptions, toBytes } from './options.js';

/** @import { Data } from '../index.js' */
/** @import { Cluster, Use } from './cluster.js' */
/** @import { Connection } from './connection.js' */
/** @import { ShoalError } from './errors.js' */
/** @import { Options } from './options.js' */

const ATTEMPTS_MAX = 8;
const REFUSALS_MAX = 3;
const PAUSE_MS = 10; // before the second attempt; doubles
const GRACE_MS = 500; // after the deadline, for the node's own answer

const WRITES = ['put', 'delete'];
const TRANSIENT = ['unreachable', 'not_ready', 'unknown'];
// Another node may not have these troubles. Not `overloaded`: overload must not create load.
const CANNOT_WRITE = ['disk_full', 'disk_failed', 'memory_full', 'clock_skew'];
const CANNOT_SERVE = ['unavailable', 'incomplete', 'stale', 'refused', 'unknown_method'];
const REPEATABLE = [...TRANSIENT, ...CANNOT_WRITE, ...CANNOT_SERVE];
const READ_INCOMPLETE = ['unavailable', 'incomplete', 'timeout', 'too_large'];

/** So that a small result does not keep a large receive buffer alive. @param {Buffer?} bytes */
function copy(bytes) {
  return Buffer.from(bytes ?? '');
}

/** @param {{bucket: Buffer, key: Buffer, values?: {value: Buffer}[]}} entry */
function entryOf({ bucket, key, values = [] }) {
  return { bucket: copy(bucket), key: copy(key), values: values.map(({ value }) => copy(value)) };
}

export class Request {
  #cluster;
  /** @type {[Buffer, Buffer]} */
  #key;
  #options;
  #submitted = performance.now();
  #deadline;
  #afterUs;
  #mayApply = false;

  /**
   * `names` are bucket and key; a listing has none.
   * @param {Cluster} cluster @param {[Data, Data]?} names @param {Options} options
   */
  constructor(cluster, names, options) {
    const timeoutMs = options.timeout_ms;
    if (!(typeof timeoutMs === 'number' && timeoutMs >= 1 && timeoutMs <= 60_000)) {
      throw errorOf('bad_request', 'timeoutMs must be a number from 1 to 60000');
    }
    this.#cluster = cluster;
    this.#key = names
      ? [toBytes('bucket', names[0], 1, 255), toBytes('key', names[1], 1, 1024)]
      : [Buffer.alloc(0), randomBytes(8)]; // any node can list
    this.#options = options;
    this.#deadline = this.#submitted + timeoutMs;
    // Fixed now: a repeated attempt must not overtake writes that were submitted later.
    this.#afterUs = cluster.timestampUs;
  }

  get() {
    return this.#run(async () => {
      const { values, context } = await this.#call('get', this.#options, this.#key);
      return { values: values.map(copy), context: copy(context) };
    });
  }

  /** @param {Data} data */
  put(data) {
    const value = toBytes('value', data, 0, 8 << 20);
    if (this.#options.overwrite && 'context' in this.#options) {
      throw errorOf('bad_request', 'overwrite and context exclude each other');
    }
    return this.#run(async () => {
      if (this.#options.overwrite === true && !await this.#isLww()) await this.#readContext(true);
      return this.#write('put', [value]);
    });
  }

  delete() {
    return this.#run(async () => {
      if (!('context' in this.#options) && !await this.#isLww()) await this.#readContext(false);
      // Nothing was read, so nothing may be removed.
      if (this.#options.context === null) return { siblings: 0, context: copy(null) };
      return this.#write('delete', []);
    });
  }

  /** @param {Buffer?} bucket */
  page(bucket) {
    return this.#run(async () => {
      const { entries, cursor } = await this.#call('list', this.#options, [bucket]);
      if (cursor === undefined) throw errorOf('malformed', 'a page has no cursor');
      return { entries: entries.map(entryOf), cursor };
    });
  }

  /**
   * Work that loses the race against the timer sends nothing more: #attempt checks the deadline.
   * @template T @param {() => Promise<T>} work @returns {Promise<T>}
   */
  async #run(work) {
    const slot = this.#cluster.slots.acquire();
    let timer;
    try {
      return await new Promise((resolve, reject) => {
        timer = setTimeout(() => reject(this.#timeout()), this.#left() + GRACE_MS);
        slot.then(work).then(resolve, reject);
      });
    } catch (error) {
      throw Object.assign(asShoalError(error), { mayApply: this.#mayApply });
    } finally {
      clearTimeout(timer);
      slot.then(() => this.#cluster.slots.release());
    }
  }

  #left() {
    return Math.max(this.#deadline - performance.now(), 0);
  }

  #timeout() {
    return errorOf('timeout', `no answer within ${this.#options.timeout_ms} ms`);
  }

  async #isLww() {
    return this.#options.lww ??
      (await this.#pick('write', new Map())).lwwBuckets.has(this.#key[0].toString());
  }

  /**
   * Fixes what the write replaces, so that a late attempt removes nothing newer. An overwrite goes
   * on with whatever can be read; a delete needs its quorum.
   * @param {boolean} overwrite
   */
  async #readContext(overwrite) {
    const [read, write] = splitOptions(this.#options);
    this.#options = write;
    for (const quorum of [{}, { r: 1, pr: 0 }]) {
      const options = { ...read, ...quorum, head: true, notfound_ok: overwrite };
      try {
        write.context = (await this.#call('get', options, this.#key)).context ?? null;
        return;
      } catch (error) {
        if (!overwrite || !READ_INCOMPLETE.includes(asShoalError(error).code)) throw error;
      }
    }
  }

  /** @param {string} method @param {Buffer[]} value */
  async #write(method, value) {
    const id = randomFillSync(Buffer.allocUnsafe(16));
    id.writeUIntBE(Date.now(), 0, 6);
    const answer = await this.#call(method, { ...this.#options, request_id: id },
      [...this.#key, ...value]);
    const [stamp, known] = [Number(answer.timestamp_us ?? 0), this.#cluster.timestampUs];
    // A node answers below `after_us` if that came from a clock that was far ahead.
    if (stamp && (stamp > known || known === this.#afterUs)) this.#cluster.timestampUs = stamp;
    return { siblings: Number(answer.siblings), context: copy(answer.context) };
  }

  /** @param {string} method @param {Options} options @param {(Buffer | null)[]} params */
  async #call(method, options, params) {
    /** @type {Map<string, ShoalError>} */
    const refusals = new Map();
    for (let attempt = 1; ; attempt++) {
      const connection = await this.#pick(WRITES.includes(method) ? 'write' : 'read', refusals);
      try {
        return await this.#attempt(connection, method, options, params);
      } catch (cause) {
        const error = asShoalError(cause);
        if (!REPEATABLE.includes(error.code)) throw error;
        this.#cluster.shun(connection.address,
          CANNOT_WRITE.includes(error.code) ? ['write'] : ['read', 'write']);
        if (!TRANSIENT.includes(error.code)) refusals.set(connection.address, error);
        else await sleep(Math.min(PAUSE_MS << (attempt - 1), this.#left()));
        if (attempt === ATTEMPTS_MAX || refusals.size > REFUSALS_MAX || !this.#left()) throw error;
      }
    }
  }

  /**
   * After a refusal, waits only briefly for another node; then the refusal is final.
   * @param {Use} use @param {Map<string, ShoalError>} refusals
   */
  async #pick(use, refusals) {
    const wait = refusals.size > 0 ? Math.min(this.#left() / 4, 1000) : this.#left();
    try {
      return await this.#cluster.pick(this.#key, use, [...refusals.keys()],
        performance.now() + wait);
    } catch (error) {
      throw [...refusals.values()].at(-1) ?? error;
    }
  }

  /**
   * @param {Connection} connection @param {string} method @param {Options} options
   * @param {(Buffer | null)[]} params
   */
  async #attempt(connection, method, options, params) {
    const [writes, retry] = [WRITES.includes(method), this.#mayApply];
    const sent = Object.assign({}, options);
    if (writes) {
      const times = await connection.timeOptions(this.#submitted, this.#deadline, this.#afterUs);
      Object.assign(sent, times, { retry });
    }
    // The read before a write leaves half of the time to the write.
    sent.timeout_ms = Math.ceil(this.#left() / (options.head ? 2 : 1));
    if (sent.timeout_ms === 0) throw this.#timeout();
    this.#mayApply = writes;
    try {
      const answer = await connection.call(method, ...params, sent);
      this.#cluster.sawLayout(BigInt(answer.layout));
      return answer;
    } catch (error) {
      const { code, details } = asShoalError(error);
      if (details.may_apply === false && code !== 'unknown') this.#mayApply = retry;
      if (code === 'not_ready') connection.doubtClock(); // it may have jumped past the deadline
      throw error;
    }
  }
}
