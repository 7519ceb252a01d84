// SPDX-License-Identifier: Apache-2.0
// Declares the groups of a bucket.
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from './clock.js';
import { errorOf } from './errors.js';
import { toBytes } from './options.js';

/** @import { Data } from '../index.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */

const POLL_MS = 50;
const TIMEOUT_MS = 60_000;

/**
 * @param {(names: [Data, Data], options: Options) => Request} newRequest
 * @param {Data} bucket @param {Data} separator @param {Options} options
 */
export async function declareGroups(newRequest, bucket, separator, options) {
  const [byte, timeoutMs] = [toBytes('separator', separator, 1, 1), options.timeout_ms ?? TIMEOUT_MS];
  const until = now() + timeoutMs;
  const isGrouped = () => newRequest([bucket, byte], { ...options }).group().catch((error) => {
    if (error.code !== 'overloaded' || now() >= until) throw error; // A node before 0.8 takes one declaration at a time.
  });
  for (; !await isGrouped(); await sleep(POLL_MS)) {
    if (now() >= until) {
      throw errorOf('timeout', `the members have not confirmed within ${timeoutMs} ms that the bucket is empty; ` +
        'look at `shoal status`, and then repeat this call');
    }
  }
}
