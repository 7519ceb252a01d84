// SPDX-License-Identifier: Apache-2.0
// What a transaction consists of: the names of registers, and the ops for them; transaction_types.d.ts describes `op`.
import { checkCount } from './arguments.js';
import { Bucket, BucketRegisters } from './bucket.js';
import { errorOf } from './errors.js';
import { chooseExpiry } from './functions.js';
import { KNOWN, literal, protocolOptions, toBytes, toInt64 } from './options.js';

/** @import { Data, Register } from '../index.js' */
/** @import { Options } from './options.js' */
/** @typedef {ReturnType<typeof BucketRegisters.inside>} Handle */

const FLAGS = ['ifAbsent', 'ifExists', 'keepTtl', 'hot'];

/** Its fields are private, so that a logged op shows no value. */
export class Op {
  #fields;
  #handle;
  #namesExpiry;

  /**
   * @param {Buffer} bucket @param {Buffer} key @param {Options} fields of the protocol's item @param {Handle} handle
   * @param {boolean} namesExpiry its expiry does not come from the handle
   */
  constructor(bucket, key, fields, handle, namesExpiry = false) {
    this.bucket = bucket;
    this.key = key;
    this.#fields = fields;
    this.#handle = handle;
    this.#namesExpiry = namesExpiry;
    Object.freeze(this);
  }

  get handle() {
    return this.#handle;
  }

  /** Equal for the ops of one register. */
  get name() {
    return `${this.bucket.length} ${this.bucket.toString('latin1')}${this.key.toString('latin1')}`;
  }

  get hasCondition() {
    return ['if_match', 'if_absent', 'if_exists'].some((name) => name in this.#fields);
  }

  get writes() {
    return ['put', 'add', 'delete'].some((name) => name in this.#fields);
  }

  /** @returns {import('./transactions.js').Item} */
  get item() {
    return { bucket: this.bucket, key: this.key, ...this.#fields };
  }

  /** @param {Options} fields */
  with(fields, namesExpiry = this.#namesExpiry) {
    return new Op(this.bucket, this.key, { ...this.#fields, ...fields }, this.#handle, namesExpiry);
  }

  /**
   * The expiry that a put names itself wins over that of `transact`, and that wins over the handle's. The error
   * advises the op's option, because that of the call also holds for its other registers.
   * @param {Options} options of `transact` @param {Register<unknown>} seen
   */
  withExpiry(options, seen) {
    if (!('put' in this.#fields) || this.#namesExpiry) return this;
    const { ttl_ms, ...fields } = this.#fields;
    const call = `the op.put of ${JSON.stringify(String(this.key))}`;
    const expiry = chooseExpiry(call, { ttl_ms, ...options }, seen.version !== 0, Boolean(seen.expiresMs));
    return new Op(this.bucket, this.key, { ...fields, ...expiry }, this.#handle);
  }
}

/** Returns an op without a change or a condition, which is what a snapshot sends. @param {unknown} bucket @param {unknown} key */
function named(bucket, key) {
  if (bucket instanceof Bucket) {
    throw new TypeError('only registers have transactions; give the .registers of a bucket handle');
  }
  const handle = BucketRegisters.inside(bucket);
  return new Op(toBytes('bucket', handle?.name ?? bucket, 1, 255), toBytes('key', key, 1, 1024), {}, handle);
}

/**
 * Checks the options of an op, and adds the handle's expiry.
 * @param {'op_put' | 'op_add' | 'op_delete' | 'op_check'} kind @param {Handle} handle @param {Options} [options]
 */
function fieldsOf(kind, handle, options) {
  const own = literal(KNOWN[kind], options);
  for (const [name, value] of Object.entries(own)) {
    if (value !== undefined && value !== null && FLAGS.includes(name) && typeof value !== 'boolean') {
      throw new TypeError(`option '${name}' must be true or false, not a ${typeof value}`);
    }
  }
  const fields = protocolOptions(kind, handle ? handle.options(kind, own) : own);
  for (const flag of ['if_absent', 'if_exists', 'keep_ttl', 'hot']) {
    if (!fields[flag]) delete fields[flag]; // nodes take these only if they are true
  }
  return fields;
}

export const op = Object.freeze({
  /** @param {unknown} bucket @param {Data} key @param {unknown} value @param {Options} [options] */
  put(bucket, key, value, options) {
    checkCount('op.put', [...arguments], 4);
    const name = named(bucket, key);
    const put = toBytes('value', name.handle ? name.handle.codec.encode(value) : value, 0, 8 << 20);
    const fields = fieldsOf('op_put', name.handle, options);
    return name.with({ put, ...fields }, 'keep_ttl' in fields || typeof options?.ttlMs === 'number');
  },

  /** @param {unknown} bucket @param {Data} key @param {number | bigint} [amount] @param {Options} [options] */
  add(bucket, key, amount, options) {
    checkCount('op.add', [...arguments], 4);
    const name = named(bucket, key);
    // An amount that is given, but undefined, is probably a misspelt property, and must not count as 1.
    const add = toInt64('amount', arguments.length < 3 ? 1 : amount);
    return name.with({ add, ...fieldsOf('op_add', name.handle, options) });
  },

  /** @param {unknown} bucket @param {Data} key @param {Options} [options] */
  delete(bucket, key, options) {
    checkCount('op.delete', [...arguments], 3);
    return named(bucket, key).with({ delete: true, ...fieldsOf('op_delete', undefined, options) });
  },

  /** @param {unknown} bucket @param {Data} key @param {Options} options */
  check(bucket, key, options) {
    checkCount('op.check', [...arguments], 3);
    const made = named(bucket, key).with(fieldsOf('op_check', undefined, options));
    if (!made.hasCondition) throw new TypeError('a check needs a condition: ifMatch, ifAbsent: true or ifExists: true');
    return made;
  },
});

/** @param {any} given @returns {unknown[] | undefined} */
function listOf(given) {
  return typeof given === 'object' && given?.[Symbol.iterator] ? Array.from(given) : undefined;
}

/** @param {unknown} names */
export function toReads(names) {
  const pairs = listOf(names);
  if (!pairs?.every((pair) => Array.isArray(pair) && pair.length === 2)) {
    throw new TypeError('give an array of pairs [bucket, key]');
  }
  return /** @type {unknown[][]} */ (pairs).map(([bucket, key]) => named(bucket, key));
}

/** @param {unknown} given @param {string} demand begins the message */
export function toOps(given, demand) {
  const ops = listOf(given);
  if (ops?.every((each) => each instanceof Op)) return ops;
  throw new TypeError(`${demand} an array of ops, such as [op.put(...)], or [] to change nothing`);
}

/**
 * Returns the place of each register in the list. None may have two, or a transfer from an account to itself could
 * create money.
 * @param {Op[]} ops
 */
export function placesOf(ops) {
  /** @type {Map<string, number>} */
  const places = new Map();
  ops.forEach(({ name }, index) => {
    if (places.has(name)) {
      throw errorOf('bad_request', `items ${places.get(name)} and ${index} name the same register`, { index });
    }
    places.set(name, index);
  });
  return places;
}
