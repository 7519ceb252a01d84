// SPDX-License-Identifier: Apache-2.0
// Changes of counters, sets and maps, and their values as JavaScript's own types. It does no I/O.
import { isMap, isUint8Array } from 'node:util/types';
import { hiddenNames } from './arguments.js';
import { counted } from './counts.js';
import { errorOf } from './errors.js';
import { Output } from './msgpack.js';
import { exact, toBytes, toInt64 } from './options.js';

/** @import { Name, Typed } from '../index.js' */
/** @import { Answer } from './connection.js' */
/** @typedef {{add?: bigint | Buffer[] | Map<Buffer, bigint>, set?: Map<Buffer, Buffer>, remove?: Buffer[]}} Parts */

const ITEMS_MAX = 8192;
const BYTES_MAX = 8 << 20; // of any request; the nodes check the limits of the key itself
const output = new Output();

/** @template T, U @param {Iterable<T>} items @param {(item: T) => U} convert */
function limited(items, convert) {
  const converted = [];
  for (const item of items) {
    if (converted.length === ITEMS_MAX) {
      throw errorOf('too_large', `a set or map may have 4096 items, and a change may name ${ITEMS_MAX}`);
    }
    converted.push(convert(item));
  }
  return converted;
}

/** @param {string} part @param {unknown} name */
function toName(part, name) {
  return toBytes(`a name in '${part}'`, name, 0, 1024, 'too_large');
}

/** A single string or Uint8Array is one name. @param {string} part @param {any} names */
function toNames(part, names) {
  const all = typeof names === 'string' || isUint8Array(names) ? [names] : names ?? [];
  if (!all[Symbol.iterator]) throw new TypeError(`'${part}' must be an array, a Set or a single name`);
  return limited(all, (name) => toName(part, name));
}

/** @template T @param {string} part @param {any} fields @param {(content: any) => T} convert */
export function toFields(part, fields, convert) {
  fields ??= {};
  if (!isMap(fields) && Object.prototype.toString.call(fields) !== '[object Object]') {
    throw new TypeError(`'${part}' must be an object or a Map`);
  }
  if (!isMap(fields) && hiddenNames(fields).length > 0) {
    throw new TypeError(`'${part}' has getters or inherited properties, which would be lost; give a plain object or a Map`);
  }
  return new Map(limited(isMap(fields) ? fields : Object.entries(fields), ([name, content]) =>
    /** @type {const} */ ([toName(part, name), convert(content)])));
}

export class Change {
  #parts;

  /** @param {'counter' | 'set' | 'map'} type @param {Parts} parts @param {boolean} increments */
  constructor(type, parts, increments) {
    this.type = type;
    this.increments = increments;
    this.removes = Boolean(parts.remove?.length);
    this.#parts = parts;
  }

  /** @param {unknown} amount */
  static ofCounter(amount) {
    return new Change('counter', { add: toInt64('amount', amount) }, true);
  }

  /** @param {unknown} add @param {unknown} remove */
  static ofSet(add, remove) {
    return new Change('set', { add: toNames('add', add), remove: toNames('remove', remove) }, false);
  }

  /** @param {unknown} set @param {unknown} add @param {unknown} remove */
  static ofMap(set, add, remove) {
    const parts = {
      set: toFields('set', set, (value) => toBytes('value', value, 0, Infinity)),
      add: toFields('add', add, (amount) => toInt64('amount', amount)),
      remove: toNames('remove', remove),
    };
    return new Change('map', parts, parts.add.size > 0);
  }

  /**
   * Encodes the change as bytes, because a request may have only 256 MessagePack values.
   * @param {boolean} withRemoves
   */
  pack(withRemoves) {
    output.write(this.removes && !withRemoves ? { ...this.#parts, remove: [] } : this.#parts);
    const bytes = output.take();
    if (bytes.length > BYTES_MAX) {
      throw errorOf('too_large', `the change has ${bytes.length} bytes, but a set or map may have 256 KiB`);
    }
    return bytes;
  }
}

/** A Set or Map compares only strings by their content. Other bytes must not be garbled. @param {Buffer} bytes */
export function nameOf(bytes) {
  const text = bytes.toString();
  return text.includes('\ufffd') && !bytes.equals(Buffer.from(text)) ? bytes : text;
}

/** @param {[Buffer, any][]} pairs @returns {Map<Name, any>} */
export function mapOf(pairs) {
  return new Map(pairs.map(([name, content]) =>
    [nameOf(name), typeof content === 'bigint' ? exact(content) : content]));
}

/** @param {Answer} answer */
function valueOf(answer) {
  switch (answer.type) {
  case 'counter': return exact(BigInt(answer.value));
  case 'set': return new Set(answer.elements.map(nameOf));
  case 'map': return mapOf([...answer.fields, ...answer.counters]);
  case 'plain': return answer.values;
  default: return null;
  }
}

/** @param {Answer} answer @returns {Typed} */
export function typedOf(answer) {
  return counted({
    type: answer.type,
    value: valueOf(answer),
    // A key that is far beyond the limits has no context, so a single byte stands in. Nodes refuse it, which is
    // better than an empty context that silently removes nothing.
    context: answer.context ?? Buffer.alloc(answer.type ? 1 : 0),
    others: [...answer.others],
    expiry: mapOf(answer.expiry ?? []),
    ...answer.expires_ms && { expiresMs: Number(answer.expires_ms) },
    ...answer.key_expires_ms && { keyExpiresMs: Number(answer.key_expires_ms) },
    ...answer.explain && { explain: answer.explain },
    ...answer.regions && { regions: answer.regions },
  }, answer);
}

/** The value of a listed key. A counter has one item for each window. @param {string} type @param {Answer[]} items */
export function valueOfItems(type, items) {
  /** By the field's name in hex, or undefined for the key's own counter. @type {Map<string | undefined, any>} */
  const counters = new Map();
  for (const { field, count } of items.filter((item) => 'count' in item)) {
    const id = field?.toString('hex');
    counters.set(id, [field, BigInt.asIntN(64, (counters.get(id)?.[1] ?? 0n) + BigInt(count))]);
  }
  return valueOf({
    type,
    value: counters.get(undefined)?.[1],
    elements: items.flatMap(({ element }) => element ? [element] : []),
    fields: items.flatMap(({ field, value }) => value ? [[field, value]] : []),
    counters: [...counters.values()].filter(([field]) => field),
  });
}
