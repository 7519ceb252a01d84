// SPDX-License-Identifier: Apache-2.0
// A cache of the bucket `prices`, from which a follower evicts what has changed. The manual explains it in
// deploy/manual/use/following.md#a-cache-that-stays-right. It needs the package shoal-client.
import { Client } from 'shoal-client';

const db = new Client();
const cache = new Map();
let following = false;

const nameOf = (key) => Buffer.from(key).toString('latin1');    // A Map cannot compare Buffers.

async function price(key) {
  if (cache.size >= 100_000) cache.clear();
  const slot = (following && cache.get(nameOf(key))) || {};
  if (following) cache.set(nameOf(key), slot);
  return slot.values ??= (await db.get('prices', key, { consistency: 'local_quorum' })).values;
}

async function evict(signal) {
  const onOutage = () => { following = false; };
  try {
    for await (const batch of db.follow('prices', { fromNow: true, values: false, onOutage, signal })) {
      if (batch.reset) cache.clear();
      for (const { key } of batch.changes) cache.delete(nameOf(key));
      following ||= batch.caughtUp;
    }
  } catch (error) {
    if (!signal.aborted) console.error(error);
  } finally {
    following = false;
  }
}

const stop = new AbortController();
evict(stop.signal);
console.log(`${await price('tea')}`);
stop.abort();
await db.close();
