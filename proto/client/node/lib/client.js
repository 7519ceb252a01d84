// SPDX-License-Identifier: Apache-2.0
// The package's entry point; index.d.ts describes it.
import { setTimeout as sleep } from 'node:timers/promises';
import { checkCount, joined, refuseSurplus } from './arguments.js';
import { Bucket } from './bucket.js';
import { now } from './clock.js';
import { Cluster } from './cluster.js';
import { counted } from './counts.js';
import { Change, mapOf, typedOf, valueOfItems } from './data_types.js';
import { declare, fieldList } from './declarations.js';
import { drop } from './drop.js';
import { ShoalError } from './errors.js';
import { DECODE, Follower } from './following/follower.js';
import { expiryOfUpdate } from './functions.js';
import { Lock, Locks } from './lock.js';
import { many } from './batches/many.js';
import { KNOWN, checkTimeout, exact, given, literal, protocolOptions, splitOptions, toBytes } from './options.js';
import { Callers } from './register_write.js';
import { Registers } from './registers.js';
import { Request, readOf } from './request.js';
import { scan } from './scan.js';
import {
  asksForTls, defaultLevel, defaultNodes, defaultToken, environmentNamesNodes, parseNodes, parseRegions, parseUrl, parseZone,
} from './settings.js';
import { Tls } from './tls.js';
import { Transactions } from './transactions.js';
import { FIRST_TURN_MS, Turn } from './turns.js';
import { changes, waiting } from './watch.js';

export {
  BadRequest, Conflict, ContextExpired, Full, LockLost, Overloaded, ShoalError, Timeout, TooLarge,
  TooManySiblings, Unauthorized, Unavailable, WrongType,
} from './errors.js';
export { op } from './ops.js';
export { MISSING } from './query.js';
export { sessionStore } from './session_store.js';

/** @import { Client as Api, ClientOptions, Data } from '../index.js' */
/** @import { Options } from './options.js' */
/** @import { Lines } from './turns.js' */

const UPDATE_ROUNDS = 8;

/** @param {{bucket: Buffer, key: Buffer, values?: {value: Buffer, type?: string}[], type?: string, items?: []}} entry */
function entryOf({ bucket, key, values = [], type, items }) {
  if (!type) return { bucket, key, values: values.map(({ value }) => value) };
  const plain = values.filter((each) => !each.type).map(({ value }) => value);
  return { bucket, key, values: plain, type, ...items && { value: valueOfItems(type, items) } };
}

/** @implements {Api} */
export class Client {
  #cluster;
  #timeoutMs;
  #onRequest;
  #registers;
  #transactions;
  /** @type {Lines} */
  #updates = new Map();
  #locks = new Locks();

  /** @param {string | readonly string[] | null} [nodes] @param {ClientOptions} [options] */
  constructor(nodes, options) {
    checkCount('new Client', [...arguments], 2);
    const named = nodes !== undefined && nodes !== null;
    if (named && typeof nodes !== 'string' && !Array.isArray(nodes)) {
      throw new TypeError('nodes must be a string or an array; options come second, as in new Client(null, options)');
    }
    const seeds = named ? parseNodes(nodes) : defaultNodes();
    const checked = protocolOptions('client', options);
    let token = checked.token?.trim();
    let warning;
    try {
      token ??= defaultToken();
    } catch (error) {
      // A program that names its nodes may need no token, even if SHOAL_TOKEN_FILE is set for the tool.
      if (!named) throw error;
      warning = /** @type {Error} */ (error).message;
    }
    const secure = checked.tls || asksForTls(nodes ?? undefined) ||
      ['ca_file', 'certificate_file', 'key_file', 'server_name'].some((name) => name in checked);
    const tls = secure ? new Tls(checked) : undefined;
    this.#cluster = new Cluster(seeds, token, checked.cluster_id, checked.logger, tls,
      parseRegions(checked.region, checked.failover), parseZone(checked.zone));
    this.#cluster.hasDefaultAddress = !named && !environmentNamesNodes();
    this.#cluster.level = checked.consistency ?? defaultLevel();
    this.#timeoutMs = checked.timeout_ms ?? 5000;
    this.#onRequest = checked.on_request;
    const callers = new Callers();
    /** @type {Api['registers']} */
    this.registers = this.#registers = new Registers((names, sent) => this.#request(names, sent), callers, this.#timeoutMs);
    this.#transactions = new Transactions(this.#registers, (sent) => this.#request(null, sent), callers, this.#timeoutMs);
    if (warning) this.#cluster.log('warn', warning);
  }

  /** @param {string | URL} url @param {ClientOptions} [options] */
  static fromUrl(url, options) {
    checkCount('fromUrl', [...arguments], 2);
    const parsed = parseUrl(url);
    const own = given(literal(KNOWN.client, options));
    return new this(parsed.nodes, { ...parsed.options, ...own, ...parsed.tls && { tls: true } });
  }

  get region() {
    return this.#cluster.regions.active || undefined;
  }

  get clusterId() {
    return this.#cluster.id;
  }

  /** @type {Api['get']} */
  get(bucket, key, options) {
    try { // as an async function would, without its cost
      return this.#request([bucket, key], protocolOptions('get', options)).get();
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** @type {Api['put']} */
  async put(bucket, key, value, options) {
    return this.#request([bucket, key], protocolOptions('put', options)).put(value);
  }

  /** @type {Api['delete']} */
  async delete(bucket, key, options) {
    return this.#request([bucket, key], protocolOptions('delete', options)).delete();
  }

  /** @type {Api['getMany']} */
  getMany(bucket, keys, options) {
    return many((names, sent) => this.#request(names, sent), 'get', bucket, keys, options);
  }

  /** @type {Api['putMany']} */
  putMany(bucket, entries, options) {
    return many((names, sent) => this.#request(names, sent), 'put', bucket, entries, options);
  }

  /** @type {Api['deleteMany']} */
  deleteMany(bucket, keys, options) {
    return many((names, sent) => this.#request(names, sent), 'delete', bucket, keys, options);
  }

  /** @type {Api['update']} */
  async update(bucket, key, merge, options) {
    const { keep_ttl, ttl_ms, ...others } = protocolOptions('update', options);
    const [read, write] = splitOptions(others);
    const timeoutMs = checkTimeout(read.timeout_ms ?? this.#timeoutMs);
    /** @type {[Buffer, Buffer]} */
    const names = [toBytes('bucket', bucket, 1, 255), toBytes('key', key, 1, 1024)];
    const turn = new Turn(this.#updates, names);
    let round = 1;
    try {
      for (; ; round++) {
        await turn.take(Infinity, round === 1 ? FIRST_TURN_MS : timeoutMs);
        const { seen, answer } = await this.#request(names, read)
          .read((found) => ({ seen: readOf(found), answer: found }), { head: false });
        const [seenAt, exists] = [now(), seen.values.length > 0];
        const value = await merge(seen.values);
        if (value === undefined) throw new TypeError('the function of update has returned undefined; return the new value');
        const expiry = expiryOfUpdate({ keep_ttl, ttl_ms }, exists, answer, now() - seenAt);
        const context = seen.context.length > 0 ? seen.context : null;
        const done = await this.#request(names, { ...write, ...expiry, context }).put(value);
        if (done.siblings <= 1 || round === UPDATE_ROUNDS) return done;
        await sleep(Math.random() * (2 << round)); // so that writers fall out of step
      }
    } catch (error) {
      if (error instanceof ShoalError && round > 1) error.mayApply = true;
      turn.failed(error);
      throw error;
    } finally {
      turn.pass();
    }
  }

  /** @type {Api['read']} */
  async read(bucket, key, options) {
    return this.#request([bucket, key], protocolOptions('read', options)).read(typedOf, { typed: true });
  }

  /** @param {Data} bucket @param {Data} key @param {number | bigint} [amount] @param {Options} [options] */
  async add(bucket, key, amount, options) {
    if (amount === undefined) amount = 1;
    return this.#request([bucket, key], protocolOptions('add', options)).change(Change.ofCounter(amount),
      ({ value }) => /** @type {any} */ (typeof amount === 'bigint' ? BigInt(value) : exact(BigInt(value))));
  }

  /** @type {Api['changeSet']} */
  async changeSet(bucket, key, change, more) {
    const { add, remove, ...options } = protocolOptions('changeSet', joined(change, more, KNOWN.changeSet));
    return this.#request([bucket, key], options).change(Change.ofSet(add, remove), ({ size }) => Number(BigInt(size)));
  }

  /** @type {Api['changeMap']} */
  async changeMap(bucket, key, change, more) {
    const { set, add, remove, ...options } = protocolOptions('changeMap', joined(change, more, KNOWN.changeMap));
    return this.#request([bucket, key], options).change(Change.ofMap(set, add, remove),
      (answer) => counted({ size: Number(BigInt(answer.size)), counters: mapOf(answer.counters ?? []) }, answer));
  }

  /** @type {Api['list']} */
  async* list(bucket, options) {
    const name = bucket === null ? null : toBytes('bucket', bucket, 1, 255);
    const { values, ...sent } = protocolOptions('list', options);
    sent.return_body = values ?? sent.return_body ?? false;
    for (let cursor = Buffer.alloc(0); cursor !== null;) {
      const page = await this.#request(null, { ...sent, cursor })
        .page('list', name, ({ entries }) => entries.map(entryOf));
      cursor = page.cursor;
      yield* page.result;
    }
  }

  /** @type {Api['scan']} */
  async* scan(bucket, options) {
    yield* scan((sent) => this.#request(null, sent), bucket, protocolOptions('scan', options), entryOf);
  }

  /** @type {Api['drop']} */
  async drop(bucket, options) {
    const checked = protocolOptions('drop', options);
    return drop((sent) => this.#request(null, sent), bucket, checked);
  }

  /** @type {Api['follow']} */
  follow(bucket, options) {
    return waiting((sent, onOutage) => new Follower({
      request: (names, more) => this.#request(names, more),
      registers: this.#registers,
      log: (level, message) => this.#cluster.log(level, message),
      hasLogger: Boolean(this.#cluster.logger),
      onOutage,
      decode: /** @type {Options} */ (options)?.[DECODE],
    }, toBytes('bucket', bucket, 1, 255), sent), () => protocolOptions('follow', options), (batch) => /** @type {any} */ (batch));
  }

  /** @type {Api['declareGroups']} */
  async declareGroups(bucket, separator, options) {
    await declare((sent) => this.#request(null, sent), 'group', bucket, toBytes('separator', separator, 1, 1), options);
  }

  /** @type {Api['declareIndex']} */
  async declareIndex(bucket, fields, options) {
    await declare((sent) => this.#request(null, sent), 'declare_index', bucket, fieldList(fields), options);
  }

  /** @type {Api['dropIndex']} */
  async dropIndex(bucket, fields, options) {
    return declare((sent) => this.#request(null, sent), 'drop_index', bucket, fieldList(fields), options);
  }

  /** @type {Api['indexes']} */
  async indexes(bucket, options) {
    const name = bucket === undefined || bucket === null ? null : toBytes('bucket', bucket, 1, 255);
    return this.#request(null, protocolOptions('ping', options)).declaration('indexes', name, [],
      ({ indexes }) => indexes.map((/** @type {any} */ each) => ({ bucket: each.bucket, fields: each.fields })));
  }

  /** @type {Api['watch']} */
  watch(bucket, key, options) {
    return changes((sent) => this.#request([bucket, key], sent), 'get', () => protocolOptions('watch', options), readOf);
  }

  /** @type {Api['watchTyped']} */
  watchTyped(bucket, key, options) {
    return changes((sent) => this.#request([bucket, key], sent), 'get',
      () => ({ ...protocolOptions('watch', options), typed: true }), typedOf);
  }

  /** @type {Api['unixMs']} */
  unixMs() {
    return this.#cluster.time.unixMs();
  }

  /** @type {Api['ping']} */
  async ping(options) {
    return this.#request(null, protocolOptions('ping', options)).ping();
  }

  /** @param {Data} name @param {Options} [options] @returns {import('../index.js').Bucket<any>} */
  bucket(name, options) {
    return new Bucket(this, name, options);
  }

  /** @type {Api['commit']} */
  commit(ops, options) {
    return this.#transactions.commit(ops, options);
  }

  /** @type {Api['snapshot']} */
  snapshot(names, options) {
    return /** @type {Promise<any>} */ (this.#transactions.snapshot(names, options));
  }

  /** @type {Api['transact']} */
  transact(names, plan, options) {
    return this.#transactions.transact(names, plan, options);
  }

  /** @type {Api['lock']} */
  lock(bucket, key, options) {
    return Lock.acquire(this.#registers, this.#locks, [bucket, key], options, this.#timeoutMs);
  }

  async close() {
    if (this.#locks.unsettled.size > 0) await this.#locks.settle();
    this.#cluster.close();
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /** @param {[Data, Data]?} names @param {Options} options */
  #request(names, options) {
    return new Request(this.#cluster, names, options, this.#timeoutMs, this.#onRequest);
  }
}

refuseSurplus(Client, ['list', 'scan', 'follow', 'watch', 'watchTyped', 'unixMs', 'bucket', 'close']);
