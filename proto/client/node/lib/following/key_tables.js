// SPDX-License-Identifier: Apache-2.0
// Tables for more keys than one Map takes, which is 2^24. Keys are Latin-1 text.

const MAP_SIZE = 1 << 22; // Deleted entries count toward V8's limit until it rebuilds the Map, so this stays well below it.
const GONE = 0x8000; // a flag that is stored with the size of a key
const LOG_SIZE_MIN = 256;

/** @template V */
export class LargeMap {
  /** @type {Map<string, V>[]} */
  #maps = [];
  #mapSize;

  constructor(mapSize = MAP_SIZE) {
    this.#mapSize = mapSize;
  }

  get size() {
    return this.#maps.reduce((sum, map) => sum + map.size, 0);
  }

  /** @param {string} key */
  has(key) {
    return this.#maps.some((map) => map.has(key));
  }

  /** @param {string} key */
  get(key) {
    return this.#maps.find((map) => map.has(key))?.get(key);
  }

  /** @param {string} key @param {V} value */
  set(key, value) {
    const map = this.#maps.find((each) => each.has(key)) ?? this.#maps.find(({ size }) => size < this.#mapSize);
    if (map) map.set(key, value);
    else this.#maps.push(new Map([[key, value]]));
  }

  /** @param {string} key */
  delete(key) {
    this.#maps.some((map) => map.delete(key));
  }

  * keys() {
    for (const map of this.#maps) yield* map.keys();
  }
}

/**
 * A set of keys that can only be listed. It lies outside the JavaScript heap, whose size is limited too. Each key
 * that comes or goes is appended to a Buffer, and a full Buffer is rewritten with only the keys that are left.
 */
export class KeyLog {
  #bytes = Buffer.alloc(0);
  #size = 0;

  /** @param {string} key @param {boolean} isGone */
  note(key, isGone) {
    if (this.#size + 2 + key.length > this.#bytes.length) {
      const keys = [...this.keys()];
      const size = keys.reduce((sum, each) => sum + 2 + each.length, 2 + key.length);
      [this.#bytes, this.#size] = [Buffer.allocUnsafeSlow(Math.max(2 * size, LOG_SIZE_MIN)), 0];
      for (const each of keys) this.#append(each, false);
    }
    this.#append(key, isGone);
  }

  keys() {
    const keys = new LargeMap();
    for (let at = 0, end; at < this.#size; at = end) {
      const head = this.#bytes.readUInt16BE(at);
      end = at + 2 + (head & ~GONE);
      const key = this.#bytes.toString('latin1', at + 2, end);
      if (head & GONE) keys.delete(key);
      else keys.set(key, true);
    }
    return keys.keys();
  }

  /** @param {string} key @param {boolean} isGone */
  #append(key, isGone) {
    this.#size = this.#bytes.writeUInt16BE(key.length | (isGone ? GONE : 0), this.#size);
    this.#size += this.#bytes.write(key, this.#size, 'latin1');
  }
}
