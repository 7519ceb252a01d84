// SPDX-License-Identifier: Apache-2.0
// The scenarios of test_node_registers.py in which an ordinary mistake or a crowd must do no harm.
import { deepStrictEqual as equal, ok, rejects, throws } from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Client, Conflict, Unavailable } from '../../../proto/client/node/lib/client.js';
import { Connection } from '../../../proto/client/node/lib/connection.js';

const { nodes } = JSON.parse(process.argv[3]);
const connect = (options) => new Client(nodes, { timeoutMs: 60000, ...options });
const db = connect();
const { registers } = db;
const times = (count, work) => Promise.all(Array.from({ length: count }, (_, i) => work(i)));
const texts = async (key) => (await db.get('b', key)).values.map(String).sort();
const warnings = [];
process.removeAllListeners('warning').on('warning', ({ message }) => warnings.push(message));

async function until(condition) {
  for (const end = performance.now() + 60000; !await condition(); await sleep(5)) {
    ok(performance.now() < end, `still not: ${condition}`);
  }
}

/** During `work`, a request is not sent if `intercept` returns true. */
async function intercepting(intercept, work) {
  const { send } = Connection.prototype;
  Connection.prototype.send = function (method, params, caller, batched) {
    if (!intercept(method, params, caller, this)) send.call(this, method, params, caller, batched);
  };
  await work();
  Connection.prototype.send = send;
}

async function surplusArguments() {
  const [handle, ttl] = [db.bucket('b'), { ttlMs: 60000 }];
  await db.changeSet('b', 's', { add: 'a' }, ttl);
  await handle.changeSet('s', { add: 'b' }, ttl);
  await db.changeMap('b', 'm', { set: { a: '' } }, ttl);
  await handle.changeMap('m', { set: { b: '' } }, ttl);
  for (const key of 'sm') equal((await db.read('b', key)).expiry.size, 2);
  for (const call of [
    () => db.changeSet('b', 's', { add: 'a', ...ttl }, ttl), () => registers.put('b', 'no', 'v', 60000),
    () => handle.registers.put('no', 'v', {}, ttl), () => registers.add('b', 'no', 1, {}, ttl),
    () => db.put('b', 'no', 'v', {}, ttl), () => handle.put('no', 'v', 60000), () => db.get('b', 'no', () => {}),
    () => db.delete('b', 's', new Map()), () => db.lock('b', 'no', () => {}), () => db.lock('b', 'no', {}, () => {}),
    () => db.deleteMany('b', [['s', Buffer.alloc(0), ttl]]), () => handle.watch('k', () => {}).next(),
  ]) await rejects(call, TypeError, `${call}`);
  for (const call of [() => db.list('b', {}, {}), () => db.close(() => {}), () => db.bucket('b', JSON),
    () => new Client(nodes, 500), () => new Client(nodes, {}, {}), () => Client.fromUrl('shoal://127.0.0.1', 500)]) {
    throws(call, TypeError, `${call}`);
  }
  equal([await texts('no'), (await registers.get('b', 'no')).version], [[], 0]);
  await db.put('b', 'yes', 'v', false, undefined);
}

async function listedVersions() {
  const { version } = await registers.put('listed', 'k', 'old');
  const { value: entry } = await registers.list('listed').next();
  equal(entry, { bucket: Buffer.from('listed'), key: Buffer.from('k'), version });
  await registers.put('listed', 'k', 'newer');
  await rejects(registers.delete('listed', 'k', { ifMatch: entry.version }), Conflict);
}

async function repeatedKeys() {
  const rows = Array.from({ length: 300 }, (_, i) => [`row${i % 2}`, i]);
  const results = await db.bucket('b', { codec: JSON }).putMany(rows, { overwrite: true, returnBody: true });
  equal(results.map(({ values }) => values), rows.map((_, i) => [298 + i % 2]));
  equal([await texts('row0'), await texts('row1')], [['298'], ['299']]);
  await db.putMany('b', [['both', 'a'], ['both', 'b']]);
  equal(await texts('both'), ['a', 'b']);
  const latest = await db.bucket('latest', { codec: JSON }).putMany(rows, { returnBody: true }); // lww by default
  equal(latest.map(({ values }) => values), rows.map((_, i) => [298 + i % 2]));
}

async function endingAWatch() {
  for (const watch of [db.watch('b', 'k'), db.bucket('b').watchTyped('k'), db.bucket('b').registers.watch('k')]) {
    await watch.next();
    const pending = watch.next();
    await db.ping();
    equal([(await watch.return()).done, (await pending).done], [true, true]);
  }
}

async function turns() {
  let [requests, holders] = [0, 0];
  const client = connect({ onRequest: () => requests++ });
  for (const task of [
    async () => {
      const lock = await client.lock('b', 'crowd');
      equal(++holders, 1);
      await null;
      holders--;
      await lock.release();
    },
    () => client.registers.modify('b', 'sum', (old) => `${Number(old) + 1}`),
    () => client.update('b', 'sum', ([old = 0]) => `${Number(old) + 1}`),
  ]) {
    requests = 0;
    await times(200, task);
    ok(requests <= 3.5 * 200, `${requests} requests for ${task}`);
  }
  equal([`${(await registers.get('b', 'sum')).value}`, await texts('sum')], ['200', ['200']]);
}

async function anotherClientGetsItsTurn() {
  let [served, count] = [false, 0];
  const crowd = times(20, async () => {
    for (; !served; count++) await (await db.lock('b', 'fair')).release();
  });
  await until(() => count > 20);
  await (await connect().lock('b', 'fair', { waitMs: 60000 })).release();
  served = true;
  await crowd;
}

async function leavingTheLine() {
  const held = await db.lock('b', 'line');
  const [first, second] = [new AbortController(), new AbortController()];
  const aborted = [first, second].map(({ signal }) => rejects(db.lock('b', 'line', { signal }), { name: 'AbortError' }));
  const last = db.lock('b', 'line');
  for (const waitMs of [0, 20]) await rejects(db.lock('b', 'line', { waitMs }), Conflict);
  second.abort();
  await aborted[1];
  first.abort();
  await held.release();
  await (await last).release();

  const outer = registers.modify('b', 'nest', async (old) => `${await inner && old} out`);
  const inner = registers.modify('b', 'nest', () => 'in');
  equal(`${(await outer).value}`, 'in out');
}

/** The puts never end, and more of them wait than may be under way. */
async function renewalsGoFirst() {
  const [client, used] = [connect(), { put: new Set(), register_touch: new Set() }];
  const lock = await client.lock('b', 'busy', { ttlMs: 3000 });
  const watch = client.watch('b', 'quiet');
  await watch.next();
  watch.next();
  await intercepting((method, params, _, connection) => used[method]?.add(connection) && method === 'put', async () => {
    times(600, () => client.put('b', 'k', 'v', { timeoutMs: 60000 })).catch(() => {});
    await until(async () => (await registers.get('b', 'busy')).version !== lock.token);
  });
  equal([lock.lost, used.register_touch.size, used.put.has(...used.register_touch)], [false, 1, false]);
}

async function forgottenLocks() {
  setFlagsFromString('--expose-gc');
  const [gc, names] = [runInNewContext('gc'), ['signal', 'listener', 'forgotten']];
  const take = (i) => db.lock('b', names[i], { ttlMs: i === 2 ? 1000 : 60000 });
  const signal = await take(0).then((lock) => lock.signal);
  await take(1).then((lock) => lock.signal.addEventListener('abort', () => {}));
  await take(2).then(() => {});
  await until(async () => {
    gc();
    await sleep(100);
    return warnings.length > 0 && !(await registers.get('b', 'forgotten')).value;
  });
  equal([warnings.map((text) => text.split(' ')[2]), signal.aborted], [['b/forgotten'], false]);
}

async function refusalsThatPassSoon() {
  let left = 10;
  await intercepting((method, params, caller) => {
    if (!method.startsWith('register_') || left-- <= 0) return false;
    caller.reject(new Unavailable('unavailable', '', { retry_after_ms: 100, may_apply: false }));
    return true;
  }, async () => {
    equal((await registers.add('b', 'soon')).value, 1);
    left = Infinity;
    await rejects(registers.add('b', 'soon', 1, { timeoutMs: 400 }), { mayApply: false });
  });
}

async function errorsNameTheirCaller() {
  await db.put('b', 'session-id', 'v');
  await registers.put('b', 'session-id', 'v');
  async function count() { await db.add('b', 'session-id'); }
  async function claim() { await registers.put('b', 'session-id', 'w', { ifAbsent: true }); }
  async function read() { await db.bucket('b').get('session-id', { r: 9 }); }
  async function expire() {
    await intercepting((method) => method === 'get', async () => { await db.get('b', 'session-id', { timeoutMs: 20 }); });
  }
  const { send } = Connection.prototype;
  for (const caller of [count, claim, read, expire]) {
    await rejects(caller(), (error) => {
      ok(error.stack.includes(caller.name), error.stack);
      equal([error.bucket, String(error.key)], ['b', 'session-id']);
      return !inspect(error).includes('session-id');
    });
  }
  Connection.prototype.send = send;
}

const scenarios = {
  silence: [surplusArguments, listedVersions, repeatedKeys, endingAWatch, errorsNameTheirCaller],
  contention: [turns, anotherClientGetsItsTurn, leavingTheLine, refusalsThatPassSoon, forgottenLocks, renewalsGoFirst],

  /** Prints what a watch tells, while the test kills and wipes the node. */
  outage: [async () => {
    const onOutage = (error) => console.log(error?.code ?? 'back');
    const watch = db.bucket('b').registers.watch('k', { onOutage });
    console.log((await watch.next()).value.version);
    await rejects(watch.next(), /another cluster.*restart the program/);
  }],
};

for (const check of scenarios[process.argv[2]]) await check();
process.exit();
