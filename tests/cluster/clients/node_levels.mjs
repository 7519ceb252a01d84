// SPDX-License-Identifier: Apache-2.0
// Lets harness/ways.py call the Node.js client. Each line of input is JSON with a call, a bucket, a key, the
// call's options, and those of a handle or null. The output is that of libshoal_levels.c.
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { Client, ShoalError } from '../../../proto/client/node/lib/client.js';

const HOUR_MS = 3600000;
const db = new Client(process.argv[2], { timeoutMs: Number(process.argv[3]) });

async function last(states) {
  let state;
  for await (state of states);
  return state;
}

const CALLS = {
  get: (run, key, options) => run('get', key, options),
  put: (run, key, options) => run('put', key, 'v', options),
  overwrite: (run, key, options) => run('put', key, 'v', { ...options, overwrite: true }),
  update: (run, key, options) => run('update', key, () => 'v', options),
  delete: (run, key, options) => run('delete', key, options),
  read: (run, key, options) => run('read', key, options),
  add: (run, key, options) => run('add', key, 1, options),
  set_add: (run, key, options) => run('changeSet', key, { add: 'v' }, options),
  set_remove: (run, key, options) => run('changeSet', key, { remove: 'v' }, options),
  map_set: (run, key, options) => run('changeMap', key, { set: { v: 'v' } }, options),
  get_many: (run, key, options) => run('getMany', [key], options).then(last),
  put_many: (run, key, options) => run('putMany', [[key, 'u'], [key, 'v']], { ...options, overwrite: true }).then(last),
  delete_many: (run, key, options) => run('deleteMany', [key], options).then(last),
  watch: (run, key, options) => last(run('watch', key, { ...options, waitMs: 0 })),
  list: (run, key, options) => last(run('list', { ...options, prefix: key })),
  scan: (run, key, options) => last(run('scan', options)),
  follow: (run, key, options) => last(run('follow', { ...options, waitMs: 0 })),
  drop: (run, key, options) => run('drop', { ...options, prefix: key }),
  lww: (run, key, options) => run('put', key, 'v', { ...options, lww: true }),
  cache: (run, key, options) => run('put', key, 'v', { ...options, overwrite: true, ttlMs: HOUR_MS }),
  rate: (run, key, options) => run('add', key, 1, { ...options, ttlMs: HOUR_MS }),
  map_add: (run, key, options) => run('changeMap', key, { add: { n: 1 } }, options),
  map_remove: (run, key, options) => run('changeMap', key, { remove: 'n' }, options),
};

const REGISTER_CALLS = {
  register: (bucket, key, defaults) => db.bucket(bucket, defaults ?? {}).registers.add(key),
  modify: (bucket, key) => db.registers.modify(bucket, key, (old) => String(old) === 'v' ? 'w' : 'v'),
  lock: async (bucket, key) => (await db.lock(bucket, key)).release(),
};

for await (const line of createInterface(process.stdin)) {
  const [call, bucket, key, options, defaults] = JSON.parse(line);
  const run = (method, ...rest) => defaults ? db.bucket(bucket, defaults)[method](...rest) : db[method](bucket, ...rest);
  try {
    const result = call in REGISTER_CALLS ? await REGISTER_CALLS[call](bucket, key, defaults)
      : await CALLS[call](run, key, options);
    assert(!Object.keys(result ?? {}).includes('owners'), 'the counts must not change what a result equals');
    console.log(`ok ${result?.owners ?? -1} ${result?.fallbacks ?? -1} `);
  } catch (error) {
    if (!(error instanceof ShoalError)) throw error;
    console.log(`${error.code} -1 -1 ${error.message}`);
  }
}
