// SPDX-License-Identifier: Apache-2.0
// The nearest calls to those of interfaces.py through ioredis.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { ADDRESS, CA_FILE, VALUE, serve } from './turns.mjs';

/** @import { Call } from './turns.mjs' */

const UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";
const Redis = createRequire(import.meta.url)('ioredis'); // `import` ignores NODE_PATH
const db = new Redis(`redis://${ADDRESS}`, { tls: CA_FILE && { ca: readFileSync(CA_FILE) } });
const watchers = []; // WATCH needs a connection for each caller

/** @param {Call} call */
function commit(call, connection = db) {
  return connection.multi(call.registers.map((key) => ['set', key, VALUE])).exec();
}

/** @param {Call} call */
async function transact(call) {
  const connection = watchers[call.caller] ??= db.duplicate();
  await connection.watch(call.registers);
  await connection.mgetBuffer(call.registers);
  await commit(call, connection);
}

/** @param {Call} call */
async function page(call) {
  call.expect((await db.mgetBuffer(await db.zrangebylex('documents', '-', '+', 'LIMIT', 0, call.size))).length);
}

await serve({
  get: async (call) => call.expect((await db.getBuffer(`value:${call.size}`)).length),
  put: (call) => db.set(call.new, call.value),
  overwrite: (call) => db.set(call.own, call.value),
  delete: (call) => db.del(call.new),
  get_many: async (call) => call.expect((await db.mgetBuffer(call.keys)).filter(Boolean).length),
  put_many: (call) => db.mset(call.keys.flatMap((key) => [key, VALUE])),
  add: (call) => db.incr(`counter:${call.own}`),
  change_set: (call) => db.sadd(`set:${call.size}`, call.item),
  read_set: async (call) => call.expect(new Set(await db.smembers(`set:${call.size}`)).size),
  change_map: (call) => db.hset(`map:${call.size}`, call.item, 'field'),
  read_map: async (call) => call.expect(Object.keys(await db.hgetallBuffer(`map:${call.size}`)).length),
  register_put: (call) => db.set(call.own, call.value),
  register_get: async (call) => call.expect((await db.getBuffer(call.own)).length),
  modify: transact,
  async lock(call) {
    await db.set(`lock:${call.own}`, call.new, 'PX', 10000, 'NX');
    await db.eval(UNLOCK, 1, `lock:${call.own}`, call.new);
  },
  commit: (call) => commit(call),
  transact,
  scan: page,
  query: page,
  follow: async (call) => call.expect((await db.xrangeBuffer('changes', '-', '+')).length),
});
