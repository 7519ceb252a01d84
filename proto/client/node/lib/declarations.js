// SPDX-License-Identifier: Apache-2.0
// Declares the groups and the secondary indexes of a bucket.
import { setTimeout as sleep } from 'node:timers/promises';
import { now } from './clock.js';
import { asShoalError, errorOf, isTemporary } from './errors.js';
import { protocolOptions, toBytes } from './options.js';

/** @import { Data } from '../index.js' */
/** @import { Options } from './options.js' */
/** @import { Request } from './request.js' */

const POLL_MS = 50;
const TIMEOUT_MS = 60_000;
const FIELDS_BYTES_MAX = 16384; // Nodes name their lower limit, but close the connection at a huge request.
/** For each method: the field of its answer that tells its end, and what the members must confirm. */
const GOALS = {
  group: ['grouped', 'the bucket is empty'],
  declare_index: ['declared', 'they have the index'],
  drop_index: ['dropped', 'the index is dropped'],
};

/** @param {unknown} fields @returns {string[]} */
export function fieldList(fields) {
  const list = Array.isArray(fields) ? [...fields] : [fields];
  if (list.some((field) => typeof field !== 'string')) {
    throw new TypeError('the fields of an index must be a string or an array of strings');
  }
  toBytes('the list of fields', list.join(''), 0, FIELDS_BYTES_MAX);
  return list;
}

/**
 * Repeats the request until it has taken effect. Returns false if it had nothing to change.
 * @param {(options: Options) => Request} newRequest @param {keyof typeof GOALS} method
 * @param {Data} bucket @param {Buffer | string[]} subject the separator, or the fields @param {Options} [given]
 */
export async function declare(newRequest, method, bucket, subject, given) {
  const [name, options, [end, goal]] = [toBytes('bucket', bucket, 1, 255), protocolOptions('ping', given), GOALS[method]];
  const timeoutMs = options.timeout_ms ?? TIMEOUT_MS;
  const until = now() + timeoutMs;
  for (let hasChanged = false, lacksAnswer = false; ; await sleep(POLL_MS)) {
    const request = newRequest({ ...options });
    try {
      if (await request.declaration(method, name, [subject], (answer) => answer[end])) return hasChanged;
      hasChanged = true;
      if (now() >= until) {
        throw errorOf('timeout', `the members have not confirmed within ${timeoutMs} ms that ${goal}; ` +
          'look at `shoal status`, and then repeat this call');
      }
    } catch (cause) {
      const error = asShoalError(cause);
      lacksAnswer ||= request.wasSent && Boolean(request.failedAt);
      if (error.code === 'overloaded' && now() < until) continue;
      // A change that has begun may end later, such as when a member is back.
      lacksAnswer ||= request.wasSent && (error.code === 'closed' || isTemporary(error));
      const isGivenUp = error.details.reason === 'not_empty';
      error.mayApply = (hasChanged || lacksAnswer) && !isGivenUp;
      throw Object.assign(error, { bucket: String(name) });
    }
  }
}
