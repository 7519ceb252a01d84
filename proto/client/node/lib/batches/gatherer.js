// SPDX-License-Identifier: Apache-2.0
// Gathers the gets, puts and deletes that one connection is to send into batches, and hands each
// caller its part of the answer.
import { errorOf, withNumbers } from '../errors.js';

/** @import { Answer, Caller } from '../connection.js' */
/** @typedef {(method: string, params: unknown[], caller: Caller) => void} Send */
/** @typedef {{method: string, bucket: Buffer, elements: any[][], callers: Caller[], bytes: number}} Batch */

export const KEYS_MAX = 256; // half of the requests under way, so that a node has work while an answer is read
export const BATCH_BYTES_MAX = 256 << 10;
const ELEMENT_BYTES_MAX = 64 << 10;
// The most by which timeouts within a batch may differ, because a batch waits for its slowest key.
const TIMEOUTS_APART_MS = 100;
const BATCHED_METHODS = new Set(['get', 'put', 'delete', 'register_get', 'register_put', 'register_delete']);

export class Gatherer {
  /** @type {Batch | undefined} */
  #batch;
  #send;

  /** @param {Send} send */
  constructor(send) {
    this.#send = send;
  }

  /** @param {string} method */
  takes(method) {
    return BATCHED_METHODS.has(method);
  }

  /** Takes the parameters of a single request. @param {string} method @param {any[]} params @param {Caller} caller */
  add(method, params, caller) {
    const [bucket, ...element] = params;
    const options = element.at(-1);
    const bytes = element[0].length + (method.endsWith('put') ? element[1].length : 0) + (options.context?.length ?? 0);
    if (bytes > ELEMENT_BYTES_MAX) return this.#send(method, params, caller);
    let batch = this.#batch;
    if (!batch || batch.method !== method || !batch.bucket.equals(bucket) ||
        Math.abs(batch.elements[0].at(-1).timeout_ms - options.timeout_ms) > TIMEOUTS_APART_MS) {
      this.flush();
      batch = this.#batch = { method, bucket, elements: [], callers: [], bytes: 0 };
    }
    batch.elements.push(element);
    batch.callers.push(caller);
    batch.bytes += bytes;
    if (batch.callers.length === KEYS_MAX || batch.bytes >= BATCH_BYTES_MAX) this.flush();
  }

  flush() {
    const batch = this.#batch;
    if (!batch) return;
    this.#batch = undefined;
    /** @type {Caller['reject']} */
    const reject = ({ code, message, details }) => {
      for (const caller of batch.callers) caller.reject(errorOf(code, message, details)); // each has its `mayApply`
    };
    const resolve = (/** @type {Answer} */ answer) => {
      const results = answer?.results;
      if (!Array.isArray(results) || results.length !== batch.callers.length) {
        return reject(errorOf('malformed', 'the answer is not what the protocol says'));
      }
      results.forEach((result, index) => this.#hand(batch, index, answer.unfit ? { ...result, unfit: answer.unfit } : result));
    };
    this.#send(`${batch.method}_many`, [batch.bucket, batch.elements], { resolve, reject });
  }

  /** @param {Batch} batch @param {number} index @param {Answer} result */
  #hand({ method, bucket, elements, callers }, index, result) {
    const error = result?.error;
    if (!error) return callers[index].resolve(result);
    if (!error[2]?.batch_answer_bytes) return callers[index].reject(errorOf(error[0], error[1], withNumbers(error[2])));
    // Its result had no room in the answer. A write was done, and its repeat brings the result.
    if (!method.endsWith('get')) elements[index].at(-1).retry = true;
    this.#send(method, [bucket, ...elements[index]], callers[index]);
  }
}
