// SPDX-License-Identifier: Apache-2.0
// A client's calls for registers; index.d.ts describes them.
import { setTimeout as sleep } from 'node:timers/promises';
import { refuseSurplus } from './arguments.js';
import { now } from './clock.js';
import { drop } from './drop.js';
import { Conflict, Timeout, errorOf } from './errors.js';
import { chooseExpiry, refuseOwnWrite, runOn } from './functions.js';
import { AnyTtl, anyTtl, checkTimeout, exact, protocolOptions, toBytes, toInt64 } from './options.js';
import { manyRegisters } from './batches/register_many.js';
import { RegisterWrite } from './register_write.js';
import { scan } from './scan.js';
import { PAUSE_MS_MAX, backoffMs } from './schedule.js';
import { FIRST_TURN_MS, Turn } from './turns.js';
import { Watch, changes } from './watch.js';

/** @import { Data, Register, Registers as Api } from '../index.js' */
/** @import { Answer } from './connection.js' */
/** @import { KNOWN, Options } from './options.js' */
/** @import { Callers } from './register_write.js' */
/** @import { Request } from './request.js' */

/** @param {Answer} answer */
function versionOf({ version }) {
  return { version: Number(BigInt(version)) };
}

/** @param {Answer} answer @returns {Register} */
export function registerOf(answer) {
  const register = { value: answer.value ?? null, ...versionOf(answer) };
  return answer.expires_ms ? { ...register, expiresMs: Number(answer.expires_ms) } : register;
}

/** @param {Answer} entry @param {boolean} withValue */
function entryOf({ bucket, key, values }, withValue) {
  const { value, ...rest } = registerOf(values[0]);
  return { bucket, key, ...withValue && { value }, ...rest };
}

/**
 * Settles like `result`, or fails at the deadline.
 * @template T @param {T} result @param {number} deadline @param {string} source the function that has returned it
 */
export async function inTime(result, deadline, source) {
  if (!('then' in Object(result))) return result;
  let timer;
  const expiry = new Promise((_, reject) => {
    timer = setTimeout(() => reject(errorOf('timeout', `${source} did not return in time`)),
      Math.max(deadline - now(), 0));
  });
  try {
    return /** @type {Awaited<T>} */ (await Promise.race([result, expiry]));
  } finally {
    clearTimeout(timer);
  }
}

/** @implements {Api} */
export class Registers {
  #request;
  #timeoutMs;
  #callers;
  /** @type {import('./turns.js').Lines} */
  #contenders = new Map();

  /**
   * @param {(names: [Data, Data] | null, options: Options) => Request} request @param {Callers} callers
   * @param {number} timeoutMs
   */
  constructor(request, callers, timeoutMs) {
    this.#callers = callers;
    this.#request = request;
    this.#timeoutMs = timeoutMs;
  }

  /** @type {Api['get']} */
  async get(bucket, key, options) {
    return this.#request([bucket, key], protocolOptions('register_get', options))
      .register('register_get', [], registerOf);
  }

  /** @type {Api['watch']} */
  watch(bucket, key, options) {
    return changes((sent) => this.#request([bucket, key], sent), 'register_get',
      () => protocolOptions('register_watch', options), registerOf);
  }

  /**
   * For locks: returns when the register is absent or the time is over. False: it cannot be watched.
   * @param {[Data, Data]} names @param {number} version @param {Options} options
   * @param {number} until @param {AbortSignal} [signal]
   */
  async awaitAbsence(names, version, options, until, signal) {
    const watch = new Watch(() => this.#request(names, options), 'register_get', BigInt(version));
    try {
      while (now() < until && (await watch.next(until, signal))?.value);
      return true;
    } catch {
      return false;
    }
  }

  /** @type {Api['put']} */
  async put(bucket, key, value, options) {
    return this.#write('register_put', [bucket, key], [toBytes('value', value, 0, 8 << 20)], options, versionOf);
  }

  /** @type {Api['delete']} */
  async delete(bucket, key, options) {
    return this.#write('register_delete', [bucket, key], [], options, versionOf);
  }

  /** @type {Api['getMany']} */
  getMany(bucket, keys, options) {
    return manyRegisters(this.#client, 'register_get', registerOf, bucket, keys, options);
  }

  /** @type {Api['putMany']} */
  putMany(bucket, entries, options) {
    return manyRegisters(this.#client, 'register_put', versionOf, bucket, entries, options);
  }

  /** @type {Api['deleteMany']} */
  deleteMany(bucket, keys, options) {
    return manyRegisters(this.#client, 'register_delete', versionOf, bucket, keys, options);
  }

  /** @type {Api['touch']} */
  async touch(bucket, key, options) {
    const ttlMs = /** @type {unknown} */ (options?.ttlMs);
    if (typeof ttlMs !== 'number' && !(ttlMs instanceof AnyTtl)) {
      throw new TypeError("touch needs the option 'ttlMs'; 0 means never");
    }
    return this.#write('register_touch', [bucket, key], [], options, versionOf);
  }

  /** @param {Data} bucket @param {Data} key @param {number | bigint} [amount] @param {Options} [options] */
  async add(bucket, key, amount, options) {
    if (amount === undefined) amount = 1;
    return this.#write('register_add', [bucket, key], [toInt64('amount', amount)], options, (answer) => {
      const sum = BigInt(answer.value);
      return { value: /** @type {any} */ (typeof amount === 'bigint' ? sum : exact(sum)), ...versionOf(answer) };
    });
  }

  /** @type {Api['modify']} */
  async modify(bucket, key, change, options) {
    const { timeout_ms: timeoutMs = this.#timeoutMs, ...expiry } = protocolOptions('register_modify', options);
    /** @type {[Buffer, Buffer]} */
    const names = [toBytes('bucket', bucket, 1, 255), toBytes('key', key, 1, 1024)];
    const deadline = now() + checkTimeout(timeoutMs);
    const turn = new Turn(this.#contenders, names);
    try {
      // A round that begins too late would end without a known outcome.
      for (let round = 1, latest = deadline; ; round++) {
        await turn.take(latest, round === 1 ? FIRST_TURN_MS : Infinity);
        const begun = now();
        if (begun >= latest) {
          throw errorOf('timeout', `others kept changing the register for ${timeoutMs} ms, or a task that the function has started did`);
        }
        const done = await this.#modifyOnce(names, change, expiry, deadline);
        if (done) return done;
        latest = deadline - Math.min(now() - begun, PAUSE_MS_MAX);
        await sleep(Math.max(Math.min(backoffMs(round), latest - now()), 0));
      }
    } catch (error) {
      if (!(error instanceof Timeout)) turn.failed(error); // the waiters have deadlines of their own
      throw error;
    } finally {
      turn.pass();
    }
  }

  /** @type {Api['list']} */
  async* list(bucket, options) {
    const name = bucket === null ? null : toBytes('bucket', bucket, 1, 255);
    const { values = false, ...sent } = protocolOptions('register_list', options);
    const entries = (/** @type {Answer} */ page) => page.entries.map((/** @type {Answer} */ each) => entryOf(each, values));
    for (let cursor = Buffer.alloc(0); cursor !== null;) {
      const page = await this.#request(null, { ...sent, return_body: values, registers: true, cursor })
        .page('list', name, entries);
      cursor = page.cursor;
      yield* page.result;
    }
  }

  /**
   * The bucket of each register, for a drop of them all. `deleted` lets a page pass those that cannot be decided.
   * @param {Registers} registers @returns {AsyncGenerator<{bucket: Buffer}, void>}
   */
  static async* toDrop(registers) {
    for (let cursor = Buffer.alloc(0); cursor !== null;) {
      const page = await registers.#request(null, { registers: true, deleted: true, cursor })
        .page('list', null, ({ entries }) => entries.filter((/** @type {Answer} */ each) => each.values[0].value !== null));
      cursor = page.cursor;
      yield* page.result;
    }
  }

  /** @type {Api['scan']} */
  async* scan(bucket, options) {
    const checked = protocolOptions('register_scan', options);
    yield* scan((sent) => this.#request(null, sent), bucket, { ...checked, registers: true },
      (entry) => entryOf(entry, checked.values));
  }

  /** @type {Api['drop']} */
  async drop(bucket, options) {
    const [name, checked] = [toBytes('bucket', bucket, 1, 255), protocolOptions('register_drop', options)];
    const prefix = checked.prefix ?? Buffer.alloc(0);
    refuseOwnWrite(this.#callers, (own) => own.bucket.equals(name) && own.key.subarray(0, prefix.length).equals(prefix));
    return drop((sent) => this.#request(null, sent), name, { ...checked, registers: true });
  }

  get #client() {
    return { newRequest: this.#request, callers: this.#callers };
  }

  /**
   * @template T @param {keyof typeof KNOWN} method @param {[Data, Data]} names @param {unknown[]} params
   * @param {Options | undefined} options @param {(answer: Answer) => T} resultOf
   */
  #write(method, names, params, options, resultOf) {
    const request = this.#request(names, protocolOptions(method, options));
    refuseOwnWrite(this.#callers, (own) => own.bucket.equals(Buffer.from(names[0])) && own.key.equals(Buffer.from(names[1])));
    return request.register(method, params, resultOf, new RegisterWrite(this.#callers));
  }

  /**
   * Returns nothing after a conflict.
   * @param {[Buffer, Buffer]} names @param {Parameters<Api['modify']>[2]} change
   * @param {Options} expiry @param {number} deadline
   */
  async #modifyOnce(names, change, expiry, deadline) {
    const left = () => ({ timeoutMs: Math.max(Math.floor(deadline - now()), 1) });
    const { value: old, version: ifMatch, expiresMs } = await this.get(...names, left());
    const changed = await runOn(this.#callers, [{ bucket: names[0], key: names[1] }],
      () => inTime(change(old), deadline, 'the function of modify'));
    if (changed === undefined) throw new TypeError('the function of modify must return a value, or null to delete');
    if (changed === null && old === null) return { value: null, version: 0 };
    if (now() >= deadline) throw errorOf('timeout', 'modify had no time left to write');
    try {
      if (changed === null) return { value: null, ...await this.delete(...names, { ifMatch, ...left() }) };
      const value = toBytes('value', changed, 0, 8 << 20);
      const { keep_ttl: keepTtl, ttl_ms: ttlMs } = chooseExpiry('modify', expiry, old !== null, Boolean(expiresMs));
      return { value, ...await this.put(...names, value, { ifMatch, keepTtl, ttlMs: ttlMs && anyTtl(ttlMs), ...left() }) };
    } catch (error) {
      if (!(error instanceof Conflict)) throw error;
    }
  }
}

refuseSurplus(Registers, ['list', 'scan', 'watch']);
