// SPDX-License-Identifier: Apache-2.0
// Up to a thousand keys of a call, which share one timeout. They take their turns (ORDER.md), and go in a batch
// for each owner.
import { ShoalError, errorOf } from '../errors.js';
import { splitOptions } from '../options.js';
import { NOT_SENT } from '../request.js';
import { Batch, fitsBatch } from './batch.js';

/** @import { Answer } from '../connection.js' */
/** @import { Options } from '../options.js' */
/** @import { RegisterWrite } from '../register_write.js' */
/** @import { Request } from '../request.js' */
/** @import { Row } from './row.js' */
/**
 * What the keys of a call have in common. `method` is that of a single key, and `size` counts the keys.
 * Only registers have the last two.
 * @typedef {{newRequest(key: Buffer): Request, method: string, options: Options, size: number, readsFirst?: boolean,
 *   resultOf?: (answer: Answer) => unknown, newWrite?: () => RegisterWrite}} ManyCall
 */

/**
 * Returns the result or the error of each row. It does not send those again that have begun.
 * @param {ManyCall} call @param {Row[]} rows
 */
export async function sendRows(call, rows) {
  const fresh = rows.filter((row) => !row.running);
  const running = fresh.length > 0 ? new Slice(call, fresh).ended : undefined;
  for (const row of fresh) row.running = running;
  await (fresh.length === rows.length ? running : Promise.all(new Set(rows.map((row) => row.running))));
  return rows.map((row) => row.outcome);
}

/**
 * Returns a function that collects rows, and passes on together those that one event has set free.
 * @param {(rows: Row[]) => unknown} send
 */
export function collector(send) {
  /** @type {Row[]} */
  const rows = [];
  return (/** @type {Row} */ row) => {
    if (rows.push(row) === 1) queueMicrotask(() => send(rows.splice(0)));
  };
}

export class Slice {
  #open;
  #resolve = () => {};

  /** @param {ManyCall} call @param {Row[]} rows */
  constructor(call, rows) {
    this.call = call;
    /** It is never sent. The batches and single requests are its parts, and so have its deadline. */
    this.lead = call.newRequest(rows[0].key);
    this.#open = rows.length;
    /** @type {Promise<void>} */
    this.ended = new Promise((resolve) => { this.#resolve = resolve; });
    const whenFree = collector((free) => this.#send(free));
    const { lead } = this, { order } = lead;
    this.#send(rows.filter((row) => !row.claim || order.takesFreeTurn(row.claim, lead) ||
      !order.placeOf(row.claim).awaken(lead)?.then(() => whenFree(row))));
  }

  /** The options of the batch in which the row goes. With a context, nothing is read. @param {Row} row */
  optionsOf(row) {
    return 'context' in row.own ? splitOptions(this.call.options)[1] : this.call.options;
  }

  /** @param {Row} row @param {Request} request the one that has its result @param {unknown} result */
  succeed(row, request, result) {
    this.#end(row, result);
    request.reportKey(this.call.method);
  }

  /** @param {Row} row @param {Request} request @param {ShoalError} error @param {boolean} mayApply */
  fail(row, request, error, mayApply) {
    this.#end(row, request.errorOfKey(row.key, error, mayApply));
    request.reportKey(this.call.method, error, mayApply);
  }

  /** @param {Row} row @param {Request} [batch] the one that it was in @param {ShoalError} [error] that it had there */
  sendAlone(row, batch, error) {
    const { method, resultOf, newWrite } = this.call;
    const options = { ...this.optionsOf(row), ...row.own, ...row.id && !row.write && { request_id: row.id } };
    const request = batch ? batch.handOver(row.key, options, row.context, error) : this.lead.part(row.key, options);
    const end = (/** @type {unknown} */ outcome) => this.#end(row, outcome);
    (resultOf ? request.register(method, row.value ? [row.value] : [], resultOf, row.write ?? newWrite?.())
      : request.withoutTurn(method, row.value)).then(end, end);
  }

  /** @param {Row[]} rows each has its turn, needs none, or will not be sent */
  #send(rows) {
    const ready = rows.filter((row) => {
      const place = row.claim?.place;
      if (!place || place.hasTurn) return true;
      if (place.result) this.succeed(row, this.lead, place.result);
      else this.fail(row, this.lead, errorOf('timeout', NOT_SENT), false);
      return false;
    });
    if (ready.length === 0) return;
    if (this.lead.knowsOwners) return this.#divide(ready);
    const probe = this.lead.part(ready[0].key, { ...this.call.options });
    probe.connect(this.call.method).then(() => this.#divide(ready),
      (error) => ready.forEach((row) => this.fail(row, probe, error, false)));
  }

  /** @param {Row[]} rows */
  #divide(rows) {
    const { method } = this.call;
    const { turn, routeOf } = this.lead.routes(this.call, rows.length);
    /** The batch that is being filled, by its route. @type {Map<string, Batch>} */
    const filling = new Map();
    for (const row of rows) {
      if (!fitsBatch(row, method)) {
        this.sendAlone(row);
        continue;
      }
      const name = 'context' in row.own ? `${routeOf(row.key)} with contexts` : routeOf(row.key);
      let batch = filling.get(name);
      if (!batch) filling.set(name, batch = new Batch(this, row, turn));
      batch.add(row);
      if (!batch.isFull) continue;
      filling.delete(name);
      batch.send();
    }
    for (const batch of filling.values()) batch.send();
  }

  /** @param {Row} row @param {any} outcome */
  #end(row, outcome) {
    row.outcome = outcome;
    const failed = outcome instanceof ShoalError;
    if (row.claim) this.lead.order.leave(row.claim, failed ? undefined : outcome, !failed || outcome.mayApply);
    row.claim = row.context = row.id = row.write = undefined;
    if (--this.#open === 0) this.#resolve();
  }
}
