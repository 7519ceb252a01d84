// SPDX-License-Identifier: Apache-2.0
// The scenarios of test_functions.py.
import { deepStrictEqual as equal, rejects } from 'node:assert/strict';
import { Client, op } from '../../../proto/client/node/lib/client.js';

const HOUR_MS = 3_600_000;
const [scenario, nodes] = process.argv.slice(2);
const db = new Client(nodes, { timeoutMs: 30000 });
const hours = (expiresMs) => expiresMs ? Math.round((expiresMs - db.unixMs()) / HOUR_MS) : 0;

async function all(iterator) {
  const found = [];
  for await (const each of iterator) found.push(each);
  return found;
}

async function expiryOfRegisters() {
  const [plain, lasting] = [{}, { ttlMs: 2 * HOUR_MS }].map((options) => db.bucket('b', options).registers);
  const left = async (key) => hours((await plain.get(key)).expiresMs);
  const transact = (handle, key, options, own) => db.transact([['b', key]], () => [op.put(handle, key, 'new', own)], options);
  const [keep, never] = [{ keepTtl: true }, { ttlMs: 0 }];
  for (const [handle, options, ...expected] of [[plain, keep, 1, 0], [plain, never, 0, 0], [lasting, {}, 2, 2],
    [lasting, keep, 1, 2], [lasting, never, 0, 0]]) {
    for (const change of [(key) => handle.modify(key, () => 'new', options), (key) => transact(handle, key, options)]) {
      await Promise.all([plain.put('present', 'old', { ttlMs: HOUR_MS }), plain.delete('absent')]);
      await Promise.all([change('present'), change('absent')]);
      equal([await left('present'), await left('absent')], expected);
    }
  }
  await plain.put('k', 'old', { ttlMs: HOUR_MS });
  await transact(lasting, 'k', never, keep);
  equal(await left('k'), 1);
  await transact(lasting, 'new', {}, keep);
  equal(await left('new'), 0);
  for (const [number, options] of [keep, never, { ttlMs: 3 * HOUR_MS }].entries()) {
    const [code, order] = [`code ${number}`, `order ${number}`];
    await db.transact([], () => [op.put(lasting, code, 'new'), op.put(plain, order, 'new')], options);
    equal([await left(code), await left(order)], [2, 0]);
  }
  await rejects(transact(plain, 'code 0'), { message: /tell the op.put of "code 0"/ });
}

async function expiryOfPlainKeys() {
  for (const [bucket, ttls, options, expected] of [['two', [1, 3], { keepTtl: true }, 3], ['one', [1, 0], { keepTtl: true }, 0],
    ['none', [], { keepTtl: true }, 0], ['never', [1], { ttlMs: 0 }, 0], ['cache', [1], {}, 2]]) {
    for (const ttl of ttls) await db.put(bucket, 'k', `${ttl}`, { ttlMs: ttl * HOUR_MS });
    await db.update(bucket, 'k', () => 'new', options);
    const [{ values, expiresMs }] = (await all(db.follow(bucket, { waitMs: 0 }))).flatMap(({ changes }) => changes);
    equal([values.map(String), hours(expiresMs)], [['new'], expected]);
  }
}

async function otherTasks() {
  let [begin, end, later] = [];
  const other = new Promise((resolve) => { begin = resolve; }).then(() => db.registers.put('b', 't', 'task'));
  const { value } = await db.registers.modify('b', 't', async (old) => {
    later ??= new Promise((resolve) => { end = resolve; }).then(() => db.registers.put('b', 't', 'later'));
    begin();
    await Promise.all([other, db.registers.put('b', 'another', 'v')]);
    return old ?? 'lost';
  });
  end();
  await later;
  equal([value, (await db.registers.get('b', 't')).value].map(String), ['task', 'later']);
}

async function undecodable() {
  const handle = db.bucket('texts', { codec: JSON });
  for (const target of [db, db.registers]) await target.putMany('texts', [['good', '1'], ['bad', '{']]);
  const reads = [handle, handle.registers].flatMap((it) => [() => it.get('bad'), () => it.getMany(new Set(['good', 'bad'])),
    () => it.watch('bad').next(), () => all(it.list({ values: true })), () => all(it.scan({ values: true }))]);
  reads.push(() => handle.update('bad', String), () => handle.registers.modify('bad', String),
    () => db.snapshot([[handle.registers, 'bad']]), () => handle.read('bad'));
  for (const read of reads) await rejects(read, { code: 'undecodable', message: /"bad"/, mayApply: false });
  await rejects(handle.putMany([['bad', 1]], { returnBody: true }), { code: 'undecodable', message: /"bad"/, mayApply: true });
}

async function functions() {
  for (const check of [expiryOfRegisters, expiryOfPlainKeys, otherTasks, undecodable]) await check();
}

async function numbers() {
  const posts = db.bucket('posts', { codec: JSON });
  const text = '{"id":1234567890123456789,"long":[-123456789012345678901234567890],"text":"1234567890123456789"}';
  for (const target of [db, db.registers]) await target.put('posts', 'k', text);
  await posts.update('k', ([post]) => post);
  await posts.registers.modify('k', (post) => post);
  equal([(await db.get('posts', 'k')).values[0], (await db.registers.get('posts', 'k')).value].map(String), [text, text]);
  await db.registers.add('posts', 'sum', 2n ** 53n + 1n);
  equal((await posts.registers.modify('sum', (sum) => sum + 2n)).value, 2n ** 53n + 3n);
  const [{ changes }] = await all(posts.follow({ registers: true, prefix: 'sum', waitMs: 0 }));
  equal([changes[0].value, changes[0].values], [2n ** 53n + 3n, [2n ** 53n + 3n]]);
  await db.commit([op.add(posts.registers, 'count', 2n ** 60n)]);
  await db.transact([[posts.registers, 'count']], (count) => [op.put(posts.registers, 'count', count + 1n)]);
  equal((await db.snapshot([[posts.registers, 'count']]))[0].value, 2n ** 60n + 1n);
  await posts.registers.put('count', 2 ** 60);
  equal((await posts.registers.add('count', 1)).value, 1152921504606847001n);
  await queriesForNumbers(posts);

  const deep = `${'['.repeat(10_000)}${0.1 + 0.2}${']'.repeat(10_000)}`; // too deep for a replacer or a reviver
  await db.registers.put('deep', 'k', deep);
  await db.bucket('deep', { codec: JSON }).registers.modify('k', (value) => value);
  equal(String((await db.registers.get('deep', 'k')).value), deep);

  // A toJSON may depend on its place, and so break a cycle.
  const [ann, bob] = [1, 2].map((id) => ({ id, toJSON(key) { return key ? id : { id, friend: this.friend }; } }));
  [ann.friend, bob.friend] = [bob, ann];
  await posts.registers.put('ann', ann);
  equal(String((await db.registers.get('posts', 'ann')).value), '{"id":1,"friend":2}');

  // A replacer would be called for each byte of a Buffer.
  const { stringify } = JSON, replacers = [];
  JSON.stringify = (value, replacer) => (replacers.push(replacer), stringify(value, replacer));
  await posts.registers.put('photo', { bytes: Buffer.alloc(3) });
  JSON.stringify = stringify;
  equal(replacers, [undefined]);

  BigInt.prototype.toJSON = function () { return String(this); };
  await posts.registers.modify('k', (post) => post);
  await posts.registers.put('count', 5n);
  equal((await db.registers.getMany('posts', ['k', 'count'])).map(({ value }) => String(value)), [text, '5']);
}

async function queriesForNumbers(posts) {
  await db.declareIndex('posts', ['n']);
  const same = [2 ** 53 - 1, 2n ** 53n + 1n, 2n ** 64n - 1n, -(2n ** 63n), -1e19, 1e20, -1e300, 0.1].map((n) => [n, n]);
  for (const [n, read] of [...same, [2 ** 53, 2n ** 53n], [1767225600201 * 1e6, 1767225600201000000n]]) {
    await posts.registers.put('n', { n, at: new Date(0), unset: undefined });
    for (const query of [{ where: { n: read } }, { orderBy: 'n', atLeast: n, atMost: n }]) {
      const found = await all(posts.registers.scan({ ...query, values: true }));
      equal(found.map(({ value }) => value), [{ n: read, at: '1970-01-01T00:00:00.000Z' }]);
    }
  }
}

async function oldNode() {
  await rejects(db.update('b', 'k', () => 'new', { keepTtl: true }), { code: 'refused', mayApply: false });
}

await { functions, numbers, oldNode }[scenario]();
await db.close();
