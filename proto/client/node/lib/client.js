// SPDX-License-Identifier: Apache-2.0
// The package's entry point; index.d.ts describes it.
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from './cluster.js';
import { ShoalError } from './errors.js';
import { splitAddress } from './layout.js';
import { protocolOptions, splitOptions, toBytes } from './options.js';
import { Request } from './request.js';

export {
  BadRequest, ContextExpired, Full, Overloaded, ShoalError, Timeout, TooLarge, TooManySiblings,
  Unauthorized, Unavailable,
} from './errors.js';

/** @import { Client as Api, ClientOptions, Data } from '../index.js' */

const UPDATE_ROUNDS = 8;

/** @implements {Api} */
export class Client {
  #cluster;
  #timeoutMs;

  /** @param {string | readonly string[]} nodes @param {ClientOptions} options */
  constructor(nodes, options = {}) {
    const listed = typeof nodes === 'string' ? nodes.split(',') : nodes ?? [];
    const seeds = listed.map((address) => address.trim()).filter(Boolean);
    if (seeds.length === 0) throw new TypeError('name at least one node, as HOST:PORT');
    seeds.forEach(splitAddress);
    const checked = protocolOptions('client', options);
    this.#cluster = new Cluster(seeds, checked.token?.trim(), checked.cluster_id);
    this.#timeoutMs = checked.timeout_ms ?? 5000;
  }

  get clusterId() {
    return this.#cluster.id;
  }

  /** @type {Api['get']} */
  async get(bucket, key, options = {}) {
    return this.#request(bucket, key, protocolOptions('get', options)).get();
  }

  /** @type {Api['put']} */
  async put(bucket, key, value, options = {}) {
    return this.#request(bucket, key, protocolOptions('put', options)).put(value);
  }

  /** @type {Api['delete']} */
  async delete(bucket, key, options = {}) {
    return this.#request(bucket, key, protocolOptions('delete', options)).delete();
  }

  /** @type {Api['update']} */
  async update(bucket, key, merge, options = {}) {
    const [read, write] = splitOptions(protocolOptions('update', options));
    for (let round = 1; ; round++) {
      try {
        const seen = await this.#request(bucket, key, read).get();
        const value = await merge(seen.values);
        const context = seen.context.length > 0 ? seen.context : null;
        const done = await this.#request(bucket, key, { ...write, context }).put(value);
        if (done.siblings <= 1 || round === UPDATE_ROUNDS) return done;
      } catch (error) {
        if (error instanceof ShoalError && round > 1) error.mayApply = true;
        throw error;
      }
      await sleep(Math.random() * (2 << round)); // so that writers fall out of step
    }
  }

  /** @type {Api['list']} */
  async* list(bucket, options = {}) {
    const name = bucket === null ? null : toBytes('bucket', bucket, 1, 255);
    const { values = false, ...checked } = protocolOptions('list', options);
    const sent = { timeout_ms: this.#timeoutMs, ...checked, return_body: values };
    for (let cursor = Buffer.alloc(0); cursor !== null;) {
      const page = await new Request(this.#cluster, null, { ...sent, cursor }).page(name);
      cursor = page.cursor;
      yield* page.entries;
    }
  }

  close() {
    this.#cluster.close();
  }

  /** @param {Data} bucket @param {Data} key @param {import('./options.js').Options} options */
  #request(bucket, key, options) {
    return new Request(this.#cluster, [bucket, key], { timeout_ms: this.#timeoutMs, ...options });
  }
}
