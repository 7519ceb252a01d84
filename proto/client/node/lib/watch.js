// SPDX-License-Identifier: Apache-2.0
// Follows a key or a register by gets that wait for a change.
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from './clock.js';
import { asShoalError, errorOf, isTemporary, warn } from './errors.js';
import { backoffMs } from './schedule.js';

/** @import { Answer } from './connection.js' */
/** @import { ShoalError } from './errors.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */
/** @typedef {(context: Options) => Request} Ask makes a request for the key, with these further options */

const WAIT_MS = 30_000;
const OUTDATED = ['stale', 'context_expired'];

/** Ends early with the signal. @param {number} ms @param {AbortSignal} [signal] */
export async function pause(ms, signal) {
  if (ms > 0) await sleep(ms, undefined, { signal }).catch(() => {});
}

export class Watch {
  /** Gets the first error of an outage, and null at its end. @type {((error: ShoalError?) => unknown) | undefined} */
  onOutage;
  #cutOff = false;
  #ask;
  #method;
  #version;
  /** @type {Buffer | undefined} */
  #context;

  /** @param {Ask} ask @param {'get' | 'register_get'} method @param {bigint} [version] that the caller has */
  constructor(ask, method, version) {
    this.#ask = ask;
    this.#method = method;
    this.#version = version;
  }

  /**
   * Returns the first answer that differs from the last one, or nothing if `until` comes first.
   * @param {number} until @param {AbortSignal} [signal] @returns {Promise<Answer | undefined>}
   */
  async next(until, signal) {
    for (let round = 1; ; round++) {
      signal?.throwIfAborted();
      const begun = now();
      // After an outage the first get does not wait, so that its end shows at once.
      const waitMs = this.#version === undefined || this.#cutOff ? 0 : Math.min(Math.max(until - begun, 0), WAIT_MS);
      let pauseMs = backoffMs(round);
      try {
        const answer = await this.#ask(this.#context ? { context: this.#context } : {})
          .wait(this.#method, waitMs, this.#version, signal);
        if (!answer) continue;
        this.#report(null);
        if (this.#differs(answer)) return answer;
        if (now() >= until) return;
        if (waitMs > 0 && now() >= begun + waitMs) pauseMs = 0;
      } catch (cause) {
        const error = asShoalError(cause);
        if (this.#context && OUTDATED.includes(error.code)) {
          this.#context = undefined;
          continue;
        }
        if (this.#version === undefined || !isTemporary(error) || now() >= until) throw error;
        this.#report(error);
        pauseMs += Number(error.details.retry_after_ms ?? 0);
      }
      await pause(Math.min(pauseMs, until - now()), signal);
    }
  }

  /** @param {ShoalError?} error */
  #report(error) {
    if (this.#cutOff === Boolean(error)) return;
    this.#cutOff = Boolean(error);
    (async () => this.onOutage?.(error))().catch((cause) => warn(`onOutage failed: ${cause}`));
  }

  /** @param {Answer} answer */
  #differs(answer) {
    const known = this.#version;
    [this.#version, this.#context] = [BigInt(answer.version), answer.context ?? undefined];
    return this.#version !== known;
  }
}

/**
 * A generator's `return` and `throw` wait for a pending `next`, so they first call `end` to settle it.
 * @template T @param {AsyncGenerator<T, void>} generator @param {() => unknown} end
 */
function endable(generator, end) {
  for (const name of /** @type {const} */ (['return', 'throw'])) {
    const method = generator[name];
    generator[name] = (/** @type {any} */ value) => {
      end();
      return method.call(generator, value);
    };
  }
  return generator;
}

/** @template T @param {() => AsyncGenerator<T, void>} open @param {(state: T) => T} convert */
export function converted(open, convert) {
  /** @type {AsyncGenerator<T, void> | undefined} */
  let watch;
  async function* states() {
    for await (const state of watch = open()) yield convert(state);
  }
  return endable(states(), () => watch?.return());
}

/**
 * @template T
 * @param {(options: Options) => Request} request @param {'get' | 'register_get'} method
 * @param {() => Options} options @param {(answer: Answer) => T} resultOf @returns {AsyncGenerator<T, void>}
 */
export function changes(request, method, options, resultOf) {
  return waiting((sent, onOutage) => {
    request(sent); // checks the arguments
    const watch = Object.assign(new Watch((context) => request({ ...sent, ...context }), method), { onOutage });
    return { next: (waitMs, signal) => watch.next(now() + waitMs, signal) };
  }, options, resultOf);
}

/** @typedef {{next(waitMs: number, signal: AbortSignal): Promise<Answer | undefined>}} Source */

/**
 * Yields the answers of a source until it has none, or the caller ends it.
 * @template T
 * @param {(sent: Options, onOutage: Watch['onOutage']) => Source} open
 * @param {() => Options} options @param {(answer: Answer) => T} resultOf @returns {AsyncGenerator<T, void>}
 */
export function waiting(open, options, resultOf) {
  const stop = new AbortController();
  const end = () => stop.abort();
  async function* states() {
    const { wait_ms: waitMs = Infinity, signal, on_outage: onOutage, ...sent } = options();
    if (!(typeof waitMs === 'number' && waitMs >= 0)) throw errorOf('bad_request', 'waitMs must be a number from 0');
    const source = open(sent, onOutage);
    for (;;) {
      signal?.throwIfAborted();
      signal?.addEventListener('abort', end);
      const answer = await source.next(waitMs, stop.signal).catch((error) => {
        signal?.throwIfAborted();
        if (!stop.signal.aborted) throw error;
      }).finally(() => signal?.removeEventListener('abort', end));
      if (!answer) return;
      yield resultOf(answer);
    }
  }
  return endable(states(), end);
}
