// SPDX-License-Identifier: Apache-2.0
// A client's `commit`, `snapshot` and `transact`; index.d.ts describes them.
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from './clock.js';
import { Conflict, ShoalError, errorOf } from './errors.js';
import { refuseOwnWrite, runOn } from './functions.js';
import { homeOf, itemToMark } from './home.js';
import { placesOf, toOps, toReads } from './ops.js';
import { checkTimeout, protocolOptions } from './options.js';
import { RegisterWrite } from './register_write.js';
import { inTime, registerOf } from './registers.js';

/** @import { Client, Register } from '../index.js' */
/** @import { Connection } from './connection.js' */
/** @import { Op } from './ops.js' */
/** @import { Options } from './options.js' */
/** @import { Callers } from './register_write.js' */
/** @import { Request } from './request.js' */
/** @typedef {{bucket: Buffer, key: Buffer, put?: Buffer, add?: number | bigint, if_match?: number | bigint, hot?: true}} Item */

// `transact` begins no further round in this last part of its time, because a commit that times out leaves its
// outcome unknown.
const RESERVE = 0.1;
const PAUSE_ROUNDS = 8;
const PAUSE_MS_MAX = 500;

/**
 * The pause after a conflict. It follows the length of the lost round, which grows with the number of contenders. It
 * shrinks towards the deadline, so that a call which keeps losing tries more often.
 * @param {number} roundMs @param {number} leftMs
 */
function pauseMs(roundMs, leftMs) {
  return Math.random() * Math.min(PAUSE_ROUNDS * roundMs, PAUSE_MS_MAX, leftMs / 4);
}

/** Why the node cannot take the transaction, if it cannot. @param {Connection} connection @param {Item[]} items */
function obstacleAt({ limits, hotItems, node }, items) {
  const bytes = items.reduce((sum, { bucket, key, put }) => sum + bucket.length + key.length + (put?.length ?? 0), 0);
  for (const [unit, amount] of Object.entries({ items: items.length, bytes })) {
    const limit = limits[`transaction_${unit}`];
    if (amount > limit) return errorOf('too_large', `the transaction has ${amount} ${unit}, but the limit is ${limit}`);
  }
  if (hotItems || !items.some(({ hot }) => hot)) return undefined;
  return errorOf('refused', `${node.label} is too old for a commit with a hot op: upgrade all nodes to Shoal 1.0 or later`,
    { reason: 'lacks_feature' });
}

/** Makes the error of one item name its op by its place in the caller's list. @param {ShoalError} error @param {Op[]} ops @param {number} place */
function blame(error, ops, place) {
  const item = new RegExp(`\\bitem ${error.details.index}\\b`);
  error.stack = error.stack?.replace(item, `item ${place}`);
  error.message = error.message.replace(item, `item ${place}`);
  error.details = { ...error.details, index: place };
  // Loggers print what is enumerable, and the op's key may be a secret.
  if (error instanceof Conflict) Object.defineProperties(error, { index: { value: place, enumerable: true }, op: { value: ops[place] } });
}

/**
 * Returns the ops to send, each with its place in `ops` if it has one. The registers that were read come first, with
 * their versions as conditions. So the conflict of a later op proves them unchanged.
 * @param {Op[]} ops @param {Op[]} reads @param {Register<unknown>[]} seen @param {Options} expiry
 */
function guard(ops, reads, seen, expiry) {
  const places = placesOf(ops);
  const guarded = reads.map((read, index) => {
    const place = places.get(read.name);
    const op = place === undefined ? read : ops[place].withExpiry(expiry, seen[index]);
    if (op.hasCondition) {
      throw new TypeError(`op ${place} of the plan may have no condition, because transact has read its register; ` +
        'test the value in the plan instead');
    }
    places.delete(read.name);
    return { place, op: op.with({ if_match: seen[index].version }) };
  });
  return [...guarded, ...places.values().map((place) => ({ place, op: ops[place] }))];
}

export class Transactions {
  #registers;
  #request;
  #callers;
  #timeoutMs;

  /**
   * @param {Client['registers']} registers of the client @param {(options: Options) => Request} request
   * @param {Callers} callers @param {number} timeoutMs
   */
  constructor(registers, request, callers, timeoutMs) {
    this.#registers = registers;
    this.#request = request;
    this.#callers = callers;
    this.#timeoutMs = timeoutMs;
  }

  /** @param {unknown} given @param {Options} [options] */
  async commit(given, options) {
    const [ops, checked] = [toOps(given, 'commit takes'), protocolOptions('register_commit', options)];
    if (checked.request_id) checked.retry = true; // without it, an op can conflict with the effect of the first attempt
    try {
      if (ops.length > 0) await this.#send('register_commit', ops, checked, () => undefined);
    } catch (error) {
      if (error instanceof Conflict) blame(error, ops, Number(error.details.index));
      throw error;
    }
  }

  /** @param {unknown} names @param {Options} [options] */
  async snapshot(names, options) {
    return this.#read(toReads(names), protocolOptions('register_snapshot', options));
  }

  /** @param {unknown} names @param {(...values: any) => unknown} plan @param {Options} [options] */
  async transact(names, plan, options) {
    const reads = toReads(names);
    const { timeout_ms, ...expiry } = protocolOptions('register_modify', options);
    const timeoutMs = checkTimeout(timeout_ms ?? this.#timeoutMs);
    const deadline = now() + timeoutMs;
    const lastRound = deadline - RESERVE * timeoutMs;
    const left = () => {
      const leftMs = Math.min(Math.ceil(deadline - now()), timeoutMs);
      if (leftMs <= 0) throw errorOf('timeout', `transact did not finish within ${timeoutMs} ms`);
      return { timeout_ms: leftMs };
    };
    for (;;) {
      const begun = now();
      const seen = await this.#read(reads, left());
      const ops = await runOn(this.#callers, reads, async () => { // A plan may be a generator.
        const planned = await inTime(plan(...seen.map(({ value }) => value)), deadline, 'the plan of transact');
        return toOps(planned, 'the plan must return');
      });
      if (ops.length === 0 || await this.#commitUnlessChanged(ops, reads, seen, expiry, left())) return;
      const ended = now();
      if (ended >= lastRound) {
        throw errorOf('timeout', `others kept changing the registers for ${timeoutMs} ms, or a task that the plan has started did`);
      }
      await sleep(pauseMs(ended - begun, lastRound - ended));
    }
  }

  /** @param {Op[]} reads @param {Options} options @returns {Promise<Register<any>[]>} */
  async #read(reads, options) {
    if (reads.length === 0) return [];
    const found = await this.#send('register_snapshot', reads, options,
      ({ results }) => reads.map((_, index) => registerOf(results[index])));
    return found.map((register, index) => reads[index].handle?.decoded(reads[index].key, register) ?? register);
  }

  /**
   * Returns false if a register has changed since it was read. Nothing was applied then.
   * @param {Op[]} ops @param {Op[]} reads @param {Register<unknown>[]} seen @param {Options} expiry @param {Options} options
   */
  async #commitUnlessChanged(ops, reads, seen, expiry, options) {
    const guarded = guard(ops, reads, seen, expiry);
    try {
      await this.#send('register_commit', guarded.map(({ op }) => op), options, () => undefined);
      return true;
    } catch (error) {
      if (!(error instanceof ShoalError) || error.details.index === undefined) throw error;
      const index = Number(error.details.index);
      const { place } = guarded[index];
      // A register that still has its version has failed for the bounds of its sum.
      if (error instanceof Conflict && index < seen.length && (place === undefined || error.version !== seen[index].version)) {
        return false;
      }
      if (place === undefined) delete error.details.index;
      else blame(error, ops, place);
      throw error;
    }
  }

  /**
   * @template T @param {string} method @param {Op[]} ops @param {Options} options
   * @param {(answer: import('./connection.js').Answer) => T} resultOf
   */
  #send(method, ops, options, resultOf) {
    if (ops.some(({ handle }) => handle && handle.registers !== this.#registers)) {
      throw new TypeError('a bucket handle belongs to another client');
    }
    refuseOwnWrite(this.#callers,
      ({ bucket, key }) => ops.some((op) => op.writes && op.bucket.equals(bucket) && op.key.equals(key)));
    const items = ops.map(({ item }) => item);
    let toMark = itemToMark(items);
    const { bucket, key } = toMark ?? homeOf(items);
    /**
     * The first node decides about the mark, because all attempts must have the same home. But an id of the caller may
     * have been used before, at any node, so the items alone decide then.
     * @param {Connection} connection
     */
    const prepare = (connection) => {
      if (toMark && (connection.hotItems || options.request_id)) toMark.hot = true;
      toMark = undefined;
      return obstacleAt(connection, items);
    };
    return this.#request(options).transaction([bucket, key], prepare)
      .register(method, [items], resultOf, method === 'register_commit' ? new RegisterWrite(this.#callers) : undefined);
  }
}
