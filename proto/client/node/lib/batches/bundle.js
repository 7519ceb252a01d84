// SPDX-License-Identifier: Apache-2.0
// While the cluster is busy, the keys of a call stay together in bundles (LOAD.md). The first key of a bundle
// chooses the node and waits for room. The others follow it, so that the node gets them as one batch.
import { BATCH_BYTES_MAX, KEYS_MAX } from './gatherer.js';

/** @import { Connection } from '../connection.js' */

const BULK_KEYS = 100;

export class Bundle {
  /** Where its reads and its writes go. @type {{read?: Connection, write?: Connection}} */
  connections = {};
  #keys = 0;
  #bytes = 0;

  /** Returns false if the bundle is full. @param {number} bytes of a key and its value */
  add(bytes) {
    if (this.#keys === KEYS_MAX || this.#bytes >= BATCH_BYTES_MAX) return false;
    this.#keys++;
    this.#bytes += bytes;
    return true;
  }
}

/** Returns a function that marks the requests of one call as batched. @param {number} count of its keys */
export function batcher(count) {
  /** @type {Bundle | undefined} */
  let bundle;
  return (/** @type {import('../request.js').Request} */ request, /** @type {number} */ bytes) => {
    request.batched = true;
    request.isBulk = count >= BULK_KEYS;
    if (!request.findsClusterBusy) return;
    if (!bundle?.add(bytes)) (bundle = new Bundle()).add(bytes);
    request.bundle = bundle;
  };
}
