// SPDX-License-Identifier: Apache-2.0
// The keys of a call that go to one node, as one request. It reads their contexts first where a single write would.
// A key that fails in a way that may pass goes on as a request of its own, under the usual rules.
import { asShoalError, errorOf, withNumbers } from '../errors.js';
import { contextOf, deletedNothing, mayPass, newRequestId, readOf, splitForContext } from '../request.js';

/** @import { Answer } from '../connection.js' */
/** @import { Options } from '../options.js' */
/** @import { Call, Request } from '../request.js' */
/** @import { Row } from './row.js' */
/** @import { Slice } from './slice.js' */

// With the limit of the schedule, a connection has fewer than the 1,024 keys at which a node stops reading it.
const KEYS_MAX = 500;
const BULK_KEYS = 100; // of the whole call
const BYTES_MAX = 256 << 10;
const ELEMENT_BYTES_MAX = 64 << 10;
const CONTEXT_BYTES_MAX = 4096; // for those that the batch reads, so that its write stays far below a request's limit

/** @param {Row} row */
function bytesOf({ key, value, own }) {
  return key.length + (value?.length ?? 0) + (own.context?.length ?? 0);
}

/** A delete with a context of no bytes only reads. @param {Row} row @param {string} method */
export function fitsBatch(row, method) {
  return bytesOf(row) <= ELEMENT_BYTES_MAX && !(method === 'delete' && row.own.context === null);
}

export class Batch {
  /** Those that have neither ended nor gone on alone. @type {Row[]} */
  #rows = [];
  #bytes = 0;
  #slice;
  #options;
  #request;

  /**
   * @param {Slice} slice @param {Row} first decides where the batch goes
   * @param {number | undefined} turn chooses among the owners, for a read
   */
  constructor(slice, first, turn) {
    this.#slice = slice;
    this.#options = slice.optionsOf(first);
    this.#request = slice.lead.part(first.key, { ...this.#options });
    this.turn = turn;
    this.isBulk = slice.call.size >= BULK_KEYS;
    /** This holds for all of its keys or for none. */
    this.hasContexts = 'context' in first.own;
  }

  get isFull() {
    return this.#rows.length === KEYS_MAX || this.#bytes >= BYTES_MAX;
  }

  /** @param {Row} row */
  add(row) {
    this.#rows.push(row);
    this.#bytes += bytesOf(row);
  }

  /** A batch that fails as a whole has had all its attempts. */
  send() {
    const { method, newWrite } = this.#slice.call;
    this.#request.sendBatch(method, this, this.#rows.length, (call, options) => this.#work(call, options), newWrite?.())
      .catch((error) => {
        for (const row of this.#rows) this.#slice.fail(row, this.#request, asShoalError(error), error.mayApply);
      });
  }

  /** @param {Call} call @param {Options} options */
  async #work(call, options) {
    const { method, resultOf, readsFirst } = this.#slice.call;
    const request = this.#request;
    if (readsFirst && !this.hasContexts && !(request.knownLww ?? await request.isLww())) {
      options = await this.#readContexts(call, options);
    }
    if (this.#rows.length === 0) return;
    const unixMs = request.unixMs();
    const answers = await call(method, options, this.#rows.map((row) => this.#elementOf(row, unixMs)));
    const results = answers.map((answer) => answer.error ? undefined
      : resultOf ? resultOf(answer) : method === 'get' ? readOf(answer) : request.written(answer));
    this.#rows.splice(0).forEach((row, index) => {
      if (results[index]) this.#slice.succeed(row, request, results[index]);
      else this.#takeError(row, answers[index]);
    });
  }

  /** Gives a write its request id, which all its attempts keep. @param {Row} row @param {number} unixMs */
  #elementOf(row, unixMs) {
    const { method, newWrite } = this.#slice.call;
    if (method === 'get' || method === 'register_get') return row.key;
    row.write = newWrite?.();
    row.id = row.write ? row.write.id(unixMs) : newRequestId(unixMs);
    const own = row.context === undefined ? { request_id: row.id, ...row.own } : { request_id: row.id, context: row.context };
    return row.value ? [row.key, row.value, own] : [row.key, own];
  }

  /** Keeps the rows that are now to be written, and returns the options for that. @param {Call} call @param {Options} options */
  async #readContexts(call, options) {
    const overwrites = this.#slice.call.method === 'put';
    const [read, write] = splitForContext(options, overwrites);
    const answers = await call('get', read, this.#rows.map(({ key }) => key), 0.5); // the write needs time too
    const contexts = answers.map((answer) => answer.error ? undefined : contextOf(answer, overwrites));
    this.#rows = this.#rows.filter((row, index) => {
      const answer = answers[index], context = contexts[index];
      if (answer.error) this.#takeError(row, answer);
      else if (context === null && !overwrites) this.#slice.succeed(row, this.#request, deletedNothing(answer, write));
      else if (context === undefined || (context && context.length > CONTEXT_BYTES_MAX)) this.#slice.sendAlone(row, this.#request);
      else row.context = context;
      return row.context !== undefined;
    });
    this.hasContexts = true;
    return write;
  }

  /** @param {Row} row @param {Answer} answer */
  #takeError(row, answer) {
    const error = errorOf(answer.error[0], answer.error[1], withNumbers(answer.error[2]));
    // If its result had no room in the answer, a write was done, and its repeat brings the result.
    if (error.details.batch_answer_bytes) this.#slice.sendAlone(row, this.#request);
    else if (mayPass(error) || (row.write && error.code === 'bad_request')) this.#slice.sendAlone(row, this.#request, error);
    else this.#slice.fail(row, this.#request, error, this.#request.mayApplyAfter(error));
  }
}
