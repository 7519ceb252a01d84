// SPDX-License-Identifier: Apache-2.0
// A handle for one bucket, with default options and decoded values; index.d.ts describes it.
import { joined, refuseSurplus } from './arguments.js';
import { toFields } from './data_types.js';
import { ShoalError, undecodable } from './errors.js';
import { DECODE } from './following/follower.js';
import { entryOf, several } from './batches/many.js';
import { EXACT_JSON } from './json.js';
import { yieldDefaults } from './levels.js';
import { KNOWN, given, literal, protocolOptions, toBytes } from './options.js';
import { checkCodec } from './query.js';
import { registerEntryOf } from './batches/register_many.js';
import { converted } from './watch.js';

/** @import { Bucket as Api, BucketOptions, BucketRegisters as RegistersApi, Client, Codec, Data } from '../index.js' */
/** @import { Options } from './options.js' */

/** @param {Codec<any> | JSON | undefined} codec @returns {Codec<any>} */
function asCodec(codec) {
  if (!codec) return { encode: (value) => value, decode: (bytes) => bytes };
  if (codec === JSON) return EXACT_JSON;
  const { encode, decode, stringify, parse } = /** @type {any} */ (codec);
  if (encode && decode) return /** @type {Codec<any>} */ (codec);
  if (!stringify || !parse) throw new TypeError('a codec needs encode and decode, or stringify and parse');
  return {
    encode: (value) => stringify.call(codec, value),
    decode: (bytes) => parse.call(codec, bytes.toString()),
  };
}

/**
 * @param {Codec<any>} codec @param {Buffer} bucket @param {Data} key @param {Buffer} bytes
 * @param {boolean} wrote the bytes are from the answer to a write, which has taken effect in any case
 */
function decodeValue(codec, bucket, key, bytes, wrote) {
  try {
    return codec.decode(bytes);
  } catch (cause) {
    throw Object.assign(undecodable(bucket, Buffer.from(key), cause), { mayApply: wrote });
  }
}

/** @param {keyof typeof KNOWN} method @param {Options} defaults */
function defaultsFor(method, defaults) {
  return Object.fromEntries(Object.entries(defaults).filter(([name]) => KNOWN[method].includes(name)));
}

/**
 * Also decodes the results of a call that has failed in part.
 * @template T @param {any[]} items keys, or arrays that begin with one @param {Promise<T[]>} call
 * @param {(key: Data, result: T) => T} decode works in place
 */
async function decodedAll(items, call, decode) {
  const keys = items.map((item) => Array.isArray(item) ? item[0] : item);
  try {
    return (await call).map((result, index) => decode(keys[index], result));
  } catch (error) {
    for (const [index, result] of (/** @type {any} */ (error).results ?? []).entries()) {
      if (!(result instanceof ShoalError)) decode(keys[index], result);
    }
    throw error;
  }
}

/** @implements {RegistersApi<any>} */
export class BucketRegisters {
  #registers;
  #name;
  #codec;
  #defaults;

  /** @param {Client} client @param {Buffer} name @param {Codec<any>} codec @param {Options} defaults */
  constructor(client, name, codec, defaults) {
    this.#registers = client.registers;
    this.#name = name;
    this.#codec = codec;
    this.#defaults = defaults;
  }

  /** What a transaction needs of a handle. Returns nothing for any other value. @param {unknown} handle */
  static inside(handle) {
    if (!(handle instanceof BucketRegisters)) return undefined;
    return {
      registers: handle.#registers, name: handle.#name, codec: handle.#codec,
      options: handle.#options.bind(handle), decoded: handle.#decoded.bind(handle),
    };
  }

  /** @type {RegistersApi<any>['get']} */
  async get(key, options) {
    return this.#decoded(key, await this.#registers.get(this.#name, key, this.#options('register_get', options)));
  }

  /** @type {RegistersApi<any>['watch']} */
  watch(key, options) {
    return converted(() => this.#registers.watch(this.#name, key, this.#options('register_watch', options)),
      (seen) => this.#decoded(key, seen));
  }

  /** @type {RegistersApi<any>['put']} */
  async put(key, value, options) {
    return this.#registers.put(this.#name, key, this.#codec.encode(value), this.#options('register_put', options));
  }

  /** @type {RegistersApi<any>['delete']} */
  async delete(key, options) {
    return this.#registers.delete(this.#name, key, this.#options('register_delete', options));
  }

  /** @type {RegistersApi<any>['getMany']} */
  async getMany(keys, options) {
    const all = several(keys);
    return decodedAll(all, this.#registers.getMany(this.#name, all, this.#options('register_getMany', options)),
      (key, seen) => this.#decoded(key, seen));
  }

  /** @type {RegistersApi<any>['putMany']} */
  async putMany(entries, options) {
    /** @type {any[]} */
    const encoded = several(entries).map(registerEntryOf).map(([key, value, ...version]) =>
      [key, this.#codec.encode(value), ...version]);
    return this.#registers.putMany(this.#name, encoded, this.#options('register_putMany', options));
  }

  /** @type {RegistersApi<any>['deleteMany']} */
  async deleteMany(keys, options) {
    return this.#registers.deleteMany(this.#name, keys, this.#options('register_deleteMany', options));
  }

  /** @type {RegistersApi<any>['touch']} */
  async touch(key, options) {
    return this.#registers.touch(this.#name, key, /** @type {any} */ (this.#options('register_touch', options)));
  }

  /** @param {Data} key @param {any} [amount] @param {Options} [options] @returns {Promise<any>} */
  async add(key, amount, options) {
    return this.#registers.add(this.#name, key, amount, this.#options('register_add', options));
  }

  /** @type {RegistersApi<any>['modify']} */
  async modify(key, change, options) {
    const encoded = async (/** @type {Buffer?} */ value) => {
      const changed = await change(this.#decoded(key, { value }).value);
      return changed === null || changed === undefined ? changed : this.#codec.encode(changed);
    };
    return this.#decoded(key,
      await this.#registers.modify(this.#name, key, encoded, this.#options('register_modify', options)), true);
  }

  /** @type {RegistersApi<any>['list']} */
  async* list(options) {
    for await (const entry of this.#registers.list(this.#name, this.#options('register_list', options))) {
      yield this.#decoded(entry.key, entry);
    }
  }

  /** @type {RegistersApi<any>['scan']} */
  async* scan(options) {
    for await (const entry of this.#registers.scan(this.#name, this.#options('register_scan', options))) {
      yield this.#decoded(entry.key, entry);
    }
  }

  /** @type {RegistersApi<any>['drop']} */
  async drop(options) {
    return this.#registers.drop(this.#name, this.#options('register_drop', options));
  }

  /** @param {keyof typeof KNOWN} method @param {Options} [options] */
  #options(method, options) {
    const [own, defaults] = [literal(KNOWN[method], options), defaultsFor(method, this.#defaults)];
    if (method === 'register_scan') checkCodec(this.#codec, own);
    if (own.keepTtl && method !== 'register_modify') delete defaults.ttlMs;
    // A handle's level and quorums are meant for its plain keys, and must not weaken a read of registers.
    delete defaults.consistency;
    delete defaults.r;
    return { ...own, ...defaults, ...given(own) };
  }

  /** @template {{value?: Buffer | null}} T @param {Data} key @param {T} result @returns {T} */
  #decoded(key, result, wrote = false) {
    result.value &&= decodeValue(this.#codec, this.#name, key, result.value, wrote);
    return result;
  }
}

/** @implements {Api<any>} */
export class Bucket {
  #client;
  #name;
  #codec;
  #defaults;

  /** @param {Client} client @param {Data} name @param {BucketOptions & {codec?: any}} [options] */
  constructor(client, name, options) {
    const { codec, ...defaults } = given(literal([...KNOWN.bucket, 'codec'], options));
    protocolOptions('bucket', defaults);
    this.#client = client;
    this.#name = toBytes('bucket', name, 1, 255);
    this.#codec = asCodec(codec);
    this.#defaults = defaults;
    /** @type {RegistersApi<any>} */
    this.registers = new BucketRegisters(client, this.#name, this.#codec, defaults);
  }

  /** @type {Api<any>['get']} */
  async get(key, options) {
    return this.#decoded(key, await this.#client.get(this.#name, key, this.#options('get', options)));
  }

  /** @type {Api<any>['put']} */
  async put(key, value, options) {
    const bytes = this.#codec.encode(value);
    return this.#decoded(key, await this.#client.put(this.#name, key, bytes, this.#options('put', options)), true);
  }

  /** @type {Api<any>['delete']} */
  async delete(key, options) {
    return this.#decoded(key, await this.#client.delete(this.#name, key, this.#options('delete', options)), true);
  }

  /** @type {Api<any>['getMany']} */
  async getMany(keys, options) {
    const all = several(keys);
    return this.#decodedAll(all, this.#client.getMany(this.#name, all, this.#options('getMany', options)), false);
  }

  /** @type {Api<any>['putMany']} */
  async putMany(entries, options) {
    /** @type {any[]} */
    const encoded = several(entries).map(entryOf).map(([key, value, ...context]) =>
      [key, this.#codec.encode(value), ...context]);
    return this.#decodedAll(encoded, this.#client.putMany(this.#name, encoded, this.#options('putMany', options)), true);
  }

  /** @type {Api<any>['deleteMany']} */
  async deleteMany(keys, options) {
    const all = several(keys);
    return this.#decodedAll(all, this.#client.deleteMany(this.#name, all, this.#options('deleteMany', options)), true);
  }

  /** @type {Api<any>['update']} */
  async update(key, merge, options) {
    const encoded = async (/** @type {Buffer[]} */ values) => {
      const merged = await merge(this.#decoded(key, { values }).values);
      return merged === undefined ? merged : this.#codec.encode(merged);
    };
    return this.#decoded(key,
      await this.#client.update(this.#name, key, encoded, this.#options('update', options)), true);
  }

  /** @type {Api<any>['read']} */
  async read(key, options) {
    return this.#decodedValue(key, await this.#client.read(this.#name, key, this.#options('read', options)));
  }

  /** @param {Data} key @param {any} [amount] @param {Options} [options] @returns {Promise<any>} */
  async add(key, amount, options) {
    return this.#client.add(this.#name, key, amount, this.#options('add', options));
  }

  /** @type {Api<any>['watch']} */
  watch(key, options) {
    return converted(() => this.#client.watch(this.#name, key, this.#options('watch', options)),
      (read) => this.#decoded(key, read));
  }

  /** @type {Api<any>['watchTyped']} */
  watchTyped(key, options) {
    return converted(() => this.#client.watchTyped(this.#name, key, this.#options('watch', options)),
      (seen) => this.#decodedValue(key, seen));
  }

  /** @type {Api<any>['changeSet']} */
  async changeSet(key, change, options) {
    return this.#client.changeSet(this.#name, key, this.#options('changeSet', joined(change, options, KNOWN.changeSet)));
  }

  /** @type {Api<any>['changeMap']} */
  async changeMap(key, change, options) {
    change = joined(change, options, KNOWN.changeMap);
    const set = toFields('set', change.set, (value) => this.#codec.encode(value));
    return this.#client.changeMap(this.#name, key, { ...this.#options('changeMap', change), set });
  }

  /** @type {Api<any>['list']} */
  async* list(options) {
    for await (const entry of this.#client.list(this.#name, this.#options('list', options))) {
      yield this.#decodedValue(entry.key, this.#decoded(entry.key, entry));
    }
  }

  /** @type {Api<any>['follow']} */
  follow(options) {
    return converted(() => {
      /** @type {Options} */
      const all = this.#options('follow', options);
      all[DECODE] = (/** @type {Buffer} */ bytes) => this.#codec.decode(bytes);
      return this.#client.follow(this.#name, all);
    }, (batch) => batch);
  }

  /** @type {Api<any>['declareGroups']} */
  async declareGroups(separator, options) {
    return this.#client.declareGroups(this.#name, separator, options);
  }

  /** @type {Api<any>['scan']} */
  async* scan(options) {
    for await (const entry of this.#client.scan(this.#name, this.#options('scan', options))) {
      yield this.#decodedValue(entry.key, this.#decoded(entry.key, entry));
    }
  }

  /** @type {Api<any>['drop']} */
  async drop(options) {
    return this.#client.drop(this.#name, this.#options('drop', options));
  }

  /** Adds the defaults that make sense for this call. @param {keyof typeof KNOWN} method @param {Options} [options] */
  #options(method, options) {
    const [own, defaults] = [literal(KNOWN[method], options), defaultsFor(method, this.#defaults)];
    const { context, expiresMs, overwrite = defaults.overwrite && !context } = given(own);
    if (expiresMs !== undefined) delete defaults.ttlMs;
    if (context) delete defaults.overwrite;
    if (defaults.overwrite && 'context' in own && !('overwrite' in given(own))) {
      throw new TypeError(`option 'context' is ${own.context}, so the handle's 'overwrite' would replace all values; ` +
        'give a context, or leave it out');
    }
    if (method === 'scan') checkCodec(this.#codec, own);
    if (own.registers) delete defaults.consistency; // It is meant for the handle's plain keys.
    if (method === 'list') delete defaults.returnBody;
    // The `r` of a listing counts only its own region.
    if (KNOWN[method].includes('prefix') && /^(global|each)_quorum$/i.test(defaults.r)) defaults.r = 'quorum';
    if (((method === 'put' || method === 'putMany') && !overwrite) || (method === 'delete' && context)) {
      delete defaults.r; // a node refuses read quorums in a request that reads nothing
      delete defaults.pr;
    }
    yieldDefaults(defaults, given(own));
    return { ...own, ...defaults, ...given(own) };
  }

  /** @template {{values?: Buffer[]}} T @param {Data} key @param {T} result @returns {T} */
  #decoded(key, result, wrote = false) {
    result.values &&= result.values.map((bytes) => decodeValue(this.#codec, this.#name, key, bytes, wrote));
    return result;
  }

  /** @template {{values?: Buffer[]}} T @param {any[]} items @param {Promise<T[]>} call @param {boolean} wrote */
  #decodedAll(items, call, wrote) {
    return decodedAll(items, call, (key, result) => this.#decoded(key, result, wrote));
  }

  /**
   * The codec is for values, not for names or counters.
   * @template {{type?: string?, value?: any}} T @param {Data} key @param {T} result
   */
  #decodedValue(key, result) {
    if (result.type === 'plain') result.value = this.#decoded(key, { values: result.value }).values;
    for (const [name, content] of result.type === 'map' ? result.value ?? [] : []) {
      if (Buffer.isBuffer(content)) result.value.set(name, decodeValue(this.#codec, this.#name, key, content, false));
    }
    return result;
  }
}

refuseSurplus(BucketRegisters, ['list', 'scan', 'watch']);
refuseSurplus(Bucket, ['list', 'scan', 'follow', 'watch', 'watchTyped']);
