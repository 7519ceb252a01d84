// SPDX-License-Identifier: Apache-2.0
// A handle for one bucket, with default options and decoded values; index.d.ts describes it.
import { KNOWN, given, protocolOptions, toBytes } from './options.js';

/** @import { Bucket as Api, BucketOptions, Client, Codec, Data } from '../index.js' */
/** @import { Options } from './options.js' */

/** @param {Codec<any> | JSON | undefined} codec @returns {Codec<any>} */
function asCodec(codec) {
  if (!codec) return { encode: (value) => value, decode: (bytes) => bytes };
  const { encode, decode, stringify, parse } = /** @type {any} */ (codec);
  if (encode && decode) return /** @type {Codec<any>} */ (codec);
  if (!stringify || !parse) throw new TypeError('a codec needs encode and decode, or stringify and parse');
  return {
    encode: (value) => stringify.call(codec, value),
    decode: (bytes) => parse.call(codec, bytes.toString()),
  };
}

/** @implements {Api<any>} */
export class Bucket {
  #client;
  #name;
  #codec;
  #defaults;

  /** @param {Client} client @param {Data} name @param {BucketOptions & {codec?: any}} [options] */
  constructor(client, name, options) {
    const { codec, ...defaults } = given(options);
    protocolOptions('bucket', defaults);
    this.#client = client;
    this.#name = toBytes('bucket', name, 1, 255);
    this.#codec = asCodec(codec);
    this.#defaults = defaults;
  }

  /** @type {Api<any>['get']} */
  async get(key, options) {
    return this.#decoded(await this.#client.get(this.#name, key, this.#options('get', options)));
  }

  /** @type {Api<any>['put']} */
  async put(key, value, options) {
    const bytes = this.#codec.encode(value);
    return this.#decoded(await this.#client.put(this.#name, key, bytes, this.#options('put', options)));
  }

  /** @type {Api<any>['delete']} */
  async delete(key, options) {
    return this.#decoded(await this.#client.delete(this.#name, key, this.#options('delete', options)));
  }

  /** @type {Api<any>['update']} */
  async update(key, merge, options) {
    const encoded = async (/** @type {Buffer[]} */ values) =>
      this.#codec.encode(await merge(this.#decoded({ values }).values));
    return this.#decoded(
      await this.#client.update(this.#name, key, encoded, this.#options('update', options)));
  }

  /** @type {Api<any>['list']} */
  async* list(options) {
    for await (const entry of this.#client.list(this.#name, this.#options('list', options))) {
      yield this.#decoded(entry);
    }
  }

  /** Adds the defaults that make sense for this call. @param {keyof KNOWN} method @param {Options} [own] */
  #options(method, own) {
    const defaults = Object.fromEntries(
      Object.entries(this.#defaults).filter(([name]) => KNOWN[method].includes(name)));
    const { context, overwrite = defaults.overwrite && !context } = given(own);
    if (context) delete defaults.overwrite;
    if (method === 'list') delete defaults.returnBody;
    if ((method === 'put' && !overwrite) || (method === 'delete' && context)) {
      delete defaults.r; // a node refuses them where nothing is read
      delete defaults.pr;
    }
    return { ...own, ...defaults, ...given(own) };
  }

  /** @template {{values?: Buffer[]}} T @param {T} result @returns {T} */
  #decoded(result) {
    result.values &&= result.values.map((bytes) => this.#codec.decode(bytes));
    return result;
  }
}
