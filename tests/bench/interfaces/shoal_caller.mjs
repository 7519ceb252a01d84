// SPDX-License-Identifier: Apache-2.0
// The calls of interfaces.py through the Node.js library.
import { ADDRESS, CA_FILE, VALUE, serve } from './turns.mjs';

/** @import { Call } from './turns.mjs' */

const { Client, op } = await import(`${process.env.SHOAL_TREE}/proto/client/node/lib/client.js`);
const db = new Client(ADDRESS, { timeoutMs: 30000, caFile: CA_FILE });
const { registers } = db.bucket('registers');

/** @param {Call} call */
function puts(call) {
  return call.registers.map((key) => op.put(registers, key, VALUE));
}

/** @param {Call} call @param {object} [query] */
async function scan(call, query) {
  call.expect((await Array.fromAsync(db.scan('documents', { limit: call.size, values: true, ...query }))).length);
}

await serve({
  get: async (call) => call.expect((await db.get('keys', `value:${call.size}`)).values[0].length),
  put: (call) => db.put('written', call.new, call.value),
  overwrite: (call) => db.put('written', call.own, call.value, { overwrite: true }),
  delete: (call) => db.delete('written', call.new),
  get_many: async (call) => call.expect((await db.getMany('keys', call.keys)).filter(({ values }) => values[0]).length),
  put_many: (call) => db.putMany('keys', call.keys.map((key) => [key, VALUE]), { overwrite: true }),
  add: (call) => db.add('counters', call.own),
  change_set: (call) => db.changeSet('sets', `${call.size}`, { add: [call.item] }),
  read_set: async (call) => call.expect((await db.read('sets', `${call.size}`)).value.size),
  change_map: (call) => db.changeMap('maps', `${call.size}`, { set: { [call.item]: 'field' } }),
  read_map: async (call) => call.expect((await db.read('maps', `${call.size}`)).value.size),
  register_put: (call) => registers.put(call.own, call.value),
  register_get: async (call) => call.expect((await registers.get(call.own)).value.length),
  modify: (call) => registers.modify(call.own, () => call.new),
  lock: async (call) => (await db.lock('locks', call.own)).release(),
  commit: (call) => db.commit(puts(call)),
  transact: (call) => db.transact(call.registers.map((key) => [registers, key]), () => puts(call)),
  scan: (call) => scan(call),
  query: (call) => scan(call, { where: { half: 1 } }),
  follow: async (call) => call.expect(
    (await Array.fromAsync(db.follow('documents', { waitMs: 0 }))).reduce((sum, { changes }) => sum + changes.length, 0)),
});
