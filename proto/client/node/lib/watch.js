// SPDX-License-Identifier: Apache-2.0
// Follows a key or a register by gets that wait for a change. On an older node it polls.
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { now } from './clock.js';
import { TEMPORARY, asShoalError, errorOf } from './errors.js';
import { backoffMs } from './schedule.js';

/** @import { Answer } from './connection.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */
/** @typedef {(context: Options) => Request} Ask makes a request for the key, with these further options */

const WAIT_MS = 30_000;
const OUTDATED = ['stale', 'context_expired'];
const CONTENT = ['values', 'type', 'value', 'elements', 'fields', 'counters'];

/** Ends early with the signal. @param {number} ms @param {AbortSignal} [signal] */
async function pause(ms, signal) {
  if (ms > 0) await sleep(ms, undefined, { signal }).catch(() => {});
}

export class Watch {
  #ask;
  #method;
  #version;
  /** Of the last answer, for nodes that tell no version. @type {unknown[] | undefined} */
  #content;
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
      const waitMs = this.#version === undefined ? 0 : Math.min(Math.max(until - begun, 0), WAIT_MS);
      let pauseMs = backoffMs(round);
      try {
        const answer = await this.#ask(this.#context ? { context: this.#context } : {})
          .wait(this.#method, waitMs, this.#version, signal);
        if (!answer) continue;
        if (this.#differs(answer)) return answer;
        if (now() >= until) return;
        if (waitMs > 0 && now() >= begun + waitMs) pauseMs = 0;
      } catch (cause) {
        const error = asShoalError(cause);
        if (this.#context && OUTDATED.includes(error.code)) {
          this.#context = undefined;
          continue;
        }
        const first = this.#version === undefined && !this.#content;
        if (first || !TEMPORARY.includes(error.code) || now() >= until) throw error;
        pauseMs += Number(error.details.retry_after_ms ?? 0);
      }
      await pause(Math.min(pauseMs, until - now()), signal);
    }
  }

  /** @param {Answer} answer */
  #differs(answer) {
    const version = answer.version === undefined ? undefined : BigInt(answer.version);
    // The caller may change the arrays that it was given.
    const content = CONTENT.map((name) => Array.isArray(answer[name]) ? [...answer[name]] : answer[name]);
    const differs = version === undefined || this.#version === undefined
      ? !isDeepStrictEqual(content, this.#content)
      : version !== this.#version;
    [this.#version, this.#content, this.#context] = [version, content, answer.context ?? undefined];
    return differs;
  }
}

/**
 * @template T
 * @param {(options: Options) => Request} request @param {'get' | 'register_get'} method
 * @param {Options} options @param {(answer: Answer) => T} resultOf @returns {AsyncGenerator<T, void>}
 */
export async function* changes(request, method, { wait_ms: waitMs = Infinity, signal, ...sent }, resultOf) {
  if (!(typeof waitMs === 'number' && waitMs >= 0)) throw errorOf('bad_request', 'waitMs must be a number from 0');
  request(sent); // checks the arguments
  const watch = new Watch((context) => request({ ...sent, ...context }), method);
  for (let answer; (answer = await watch.next(now() + waitMs, signal));) yield resultOf(answer);
}
