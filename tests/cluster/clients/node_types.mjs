// SPDX-License-Identifier: Apache-2.0
// The scenarios of test_client_types.py for the Node.js client.
import { deepStrictEqual as equal, ok, rejects } from 'node:assert/strict';
import { BadRequest, Client, TooLarge, WrongType } from '../../../proto/client/node/lib/client.js';

const { nodes, first } = JSON.parse(process.argv[3]);
let asked;
const db = new Client(nodes, { timeoutMs: 30000, onRequest: ({ node }) => { asked = node; } });
const YEAR_MS = 365 * 86_400_000, FAR_MS = 4e12;
const BINARY = Buffer.from([0xff]);
const value = async (key) => (await db.read('b', key)).value;
const harmless = (kind, words) => (error) => error instanceof kind && !error.mayApply && error.message.includes(words);

async function counters() {
  const absent = await db.read('b', 'n');
  equal([absent.type, absent.value, absent.expiresMs, absent.expiry], [null, null, undefined, new Map()]);
  equal([await db.add('b', 'n'), await db.add('b', 'n', -(2 ** 40)), await db.add('b', 'n', 2n ** 40n)],
    [1, 1 - 2 ** 40, 1n]);
  equal([await db.add('b', 'n', 2 ** 53 - 2), await value('n')], [2 ** 53 - 1, 2 ** 53 - 1]);
  equal(await db.add('b', 'n', 2), 2n ** 53n + 1n);
  const seen = await db.read('b', 'n');
  await db.add('b', 'n', 2);
  await db.delete('b', 'n', { context: seen.context });
  equal([seen.type, seen.value, await value('n')], ['counter', 2n ** 53n + 1n, 2]);
  await db.add('b', 'window', 1, { ttlMs: YEAR_MS });
  equal((await db.read('b', 'window')).expiresMs % YEAR_MS, 0);
  for (const amount of [1.5, NaN, 2 ** 53, 2n ** 63n]) await rejects(db.add('b', 'n', amount), BadRequest);
  await rejects(db.add('b', 'n', 1, { retry: true }), TypeError);
}

async function sets() {
  const change = (parts) => db.changeSet('b', 's', parts);
  equal([await change({ remove: 'absent' }), await change({ add: 'milk' }), await change({ add: BINARY })], [0, 1, 2]);
  await change({ add: ['\ufffd'] });
  const seen = await db.read('b', 's');
  equal([seen.type, seen.value], ['set', new Set(['milk', '\ufffd', BINARY])]);
  equal(await change({ add: new Set(['milk', '']), expiresMs: FAR_MS }), 4);
  equal(await change({ remove: seen.value, context: seen.context }), 2);
  equal(await change({ remove: 'milk', context: Buffer.alloc(0) }), 2);
  equal((await db.read('b', 's')).expiry, new Map([['milk', FAR_MS], ['', FAR_MS]]));
  equal(await change({ remove: 'milk', add: Array.from({ length: 1000 }, (_, i) => `${i}`), r: 1, expiresMs: 0 }), 1001);
  await rejects(change({ add: 'e'.repeat(1025) }), harmless(TooLarge, '1024'));
  await rejects(change({ add: (function* endless() { for (;;) yield 'e'; })() }), harmless(TooLarge, '8192'));
  await rejects(change({ add: 5 }), /'add' must be/);
  await rejects(db.add('b', 's'), harmless(WrongType, 'set'));
}

async function maps() {
  const change = (parts) => db.changeMap('b', 'm', parts);
  equal(await change({ set: new Map([['__proto__', 'Oslo'], [BINARY, '']]), add: { visits: -2 } }),
    { size: 3, counters: new Map([['visits', -2]]) });
  equal((await change({ remove: ['visits', BINARY], add: { visits: 2 ** 40 } })).counters.get('visits'), 2 ** 40);
  equal(await value('m'), new Map([['__proto__', Buffer.from('Oslo')], ['visits', 2 ** 40]]));
  await rejects(change({ set: { visits: 'x' } }), WrongType);
  for (const set of ['ab', ['ab'], new Set(['ab'])]) await rejects(change({ set }), /an object or a Map/);
  await rejects(change({ set: { age: 5 } }), TypeError);
  await rejects(change({ add: { visits: 1 }, retry: true, requestId: Buffer.alloc(16, 1) }), /twice/);
  await rejects(change({ set: { a: Buffer.alloc(5 << 20), b: Buffer.alloc(5 << 20) } }), harmless(TooLarge, 'the change has'));
}

async function largeMap() {
  const add = new Map(Array.from({ length: 4096 }, (_, i) => [`${i}`, 1]));
  await db.bucket('b', { keyTtlMs: YEAR_MS }).changeMap('large', { add });
  ok(Math.abs((await db.read('b', 'large')).keyExpiresMs - Date.now() - YEAR_MS) < 60_000);
  equal((await db.changeMap('b', 'large', { remove: '0', keyTtlMs: 0 })).size, 4095);
  await db.delete('b', 'large');
  equal(await value('large'), null);
}

async function handles() {
  const handle = db.bucket('handle', { codec: JSON, ttlMs: YEAR_MS, r: 1, returnBody: true, lww: false });
  await handle.put('plain', [1]);
  equal((await handle.read('plain')).value, [[1]]);
  equal([await handle.add('n', 2), await handle.add('n', 3, { expiresMs: FAR_MS })], [2, 5]);
  equal(await handle.changeSet('s', { add: 'tea' }), 1);
  ok(Math.abs((await handle.read('s')).expiry.get('tea') - Date.now() - YEAR_MS) < 60_000);
  await handle.changeMap('m', { set: { tags: ['a'], age: 7 }, add: { n: 1 } });
  await handle.changeMap('m', { add: { n: 1 }, expiresMs: 0 });
  const map = new Map(Object.entries({ tags: ['a'], age: 7, n: 2 }));
  equal((await handle.read('m')).value, map);
  const listed = {}, types = new Set();
  for await (const { key, type, value, values } of handle.list({ values: true })) listed[key] = [type, value, values];
  equal(listed, {
    plain: [undefined, undefined, [[1]]], n: ['counter', 5, []], s: ['set', new Set(['tea']), []], m: ['map', map, []],
  });
  for await (const { type } of handle.list()) types.add(type);
  equal(types, new Set([undefined, 'counter', 'set', 'map']));
}

const scenarios = {
  async calls() {
    for (const check of [counters, sets, maps, largeMap, handles]) await check();
  },

  async routes() {
    while (asked !== first) await db.add('b', 'k');
    for (let i = 0; i < 150; i++) {
      await db.add('b', 'k');
      equal(asked, first);
    }
  },
};

await scenarios[process.argv[2]]();
