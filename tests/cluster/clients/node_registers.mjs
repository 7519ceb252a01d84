// SPDX-License-Identifier: Apache-2.0
// The scenarios of test_node_registers.py for registers and locks.
import { deepStrictEqual as equal, ok, rejects } from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, Conflict, LockLost, Timeout } from '../../../proto/client/node/lib/client.js';

const { nodes, pid, victim, others, keys } = JSON.parse(process.argv[3]);
const connect = (options) => new Client(nodes, { timeoutMs: 30000, ...options });
const db = connect();
const { registers } = db;
const times = (count, work) => Promise.all(Array.from({ length: count }, (_, i) => work(i)));
const text = async (key) => (await registers.get('b', key)).value?.toString();
const conflict = (version) => (error) =>
  error instanceof Conflict && error.version === version && !error.mayApply && Boolean(JSON.stringify(error));

async function until(condition) {
  for (const end = performance.now() + 30000; !await condition(); await sleep(5)) {
    ok(performance.now() < end, `still not: ${condition}`);
  }
}

async function conditions() {
  equal(await registers.get('b', 'k'), { value: null, version: 0 });
  await rejects(registers.put('b', 'k', 'v', { ifExists: true }), conflict(0));
  await rejects(registers.touch('b', 'k', { ttlMs: 1 }), conflict(0));
  const { version } = await registers.put('b', 'k', '', { ifAbsent: true, ifMatch: undefined });
  equal(await registers.get('b', 'k'), { value: Buffer.alloc(0), version });
  equal((await db.get('b', 'k')).values, []);
  await rejects(registers.put('b', 'k', 'v', { ifMatch: 0 }), conflict(version));
  const touched = await registers.touch('b', 'k', { ifMatch: version, ttlMs: 60000, ifExists: false });
  ok(Math.abs((await registers.get('b', 'k')).expiresMs - Date.now() - 45000) <= 15000);
  await rejects(registers.delete('b', 'k', { ifMatch: version }), conflict(touched.version));
  ok((await registers.delete('b', 'k', { ifMatch: touched.version })).version > touched.version);
  const high = await registers.put('b', 'k', 'v', { afterVersion: 2 ** 40 });
  await rejects(registers.delete('b', 'k', { ifMatch: 1 }), conflict(high.version));
  await rejects(registers.put('b', 'k', 'v', { w: 1 }), /unknown option 'w'/);
  await rejects(db.put('b', 'k', 'v', { ifAbsent: true }), /only registers/);
  await rejects(db.add('b', 'k', 1, { min: 0 }), /only registers/);
  await rejects(registers.touch('b', 'k'), /ttlMs/);
}

async function sums() {
  equal((await registers.add('b', 'n')).value, 1);
  equal((await registers.add('b', 'n', -(2 ** 40))).value, 1 - 2 ** 40);
  equal((await registers.add('b', 'n', 2n ** 40n)).value, 1n);
  await rejects(registers.add('b', 'n', -5, { min: -3 }), Conflict);
  equal((await registers.add('b', 'n', 2 ** 53 - 2)).value, 2 ** 53 - 1);
  equal((await registers.add('b', 'n', 2)).value, 2n ** 53n + 1n);
  await rejects(registers.add('b', 'n', 1, { max: 2n ** 53n + 1n }), Conflict);
  for (const amount of [2 ** 53, 0.5, NaN, 2n ** 63n, 2n ** 63n - 1n]) {
    await rejects(registers.add('b', 'n', amount), { code: 'bad_request', mayApply: false });
  }
  await rejects(registers.add('b', 'n', '1'), TypeError);
  const requestId = Buffer.alloc(16, 7);
  requestId.writeUIntBE(Date.now(), 0, 6);
  for (const retry of [false, true]) equal((await registers.add('b', 'once', 1, { requestId, retry })).value, 1);
}

async function handles() {
  const users = db.bucket('users', { codec: JSON, w: 1, ttlMs: 60000 }).registers;
  await times(5, (i) => users.put(`u${i}`, { i }));
  equal((await users.modify('new', (old) => [old])).value, [null]);
  equal((await users.modify('new', () => null)).value, null);
  await rejects(users.modify('u0', () => {}), /must return/);
  await rejects(users.modify('u0', () => new Promise(() => {}), { timeoutMs: 100 }), Timeout);
  const { value, version, expiresMs } = await users.get('u3');
  equal([value, expiresMs > Date.now()], [{ i: 3 }, true]);
  await db.put('users', 'plain', 'v');
  const listed = [];
  for await (const entry of users.list({ values: true, limit: 2 })) listed.push(entry);
  equal(listed.length, 5);
  equal(listed.find(({ key }) => `${key}` === 'u3'),
    { bucket: Buffer.from('users'), key: Buffer.from('u3'), value, version, expiresMs });
  equal([await users.drop({ prefix: 'u3' }), await users.drop()], [1, 4]);
  equal([(await users.list().next()).done, (await db.get('users', 'plain')).values.length], [true, 1]);
}

async function waitingForALock() {
  // An outage ends only a first attempt. The put that times out is stored.
  const faults = ['unavailable', 'conflict', 'unavailable', 'timeout'];
  const realPut = db.registers.put;
  db.registers.put = async (...parameters) => {
    const code = String(parameters[1]) === 'waited' && faults.shift();
    const done = (!code || code === 'timeout') && await realPut.apply(db.registers, parameters);
    if (code) throw code === 'conflict' ? new Conflict(code, '') : Object.assign(new Error(code), { code });
    return done;
  };
  await rejects(db.lock('b', 'waited'), { code: 'unavailable' });
  await (await db.lock('b', 'waited', { ttlMs: 3_600_000, waitMs: 20000 })).release();
  db.registers.put = realPut;

  const first = await db.lock('b', 'lock', { ttlMs: 1000, holder: 'ann' });
  ok(await text('lock') === first.holder && first.holder.startsWith('ann '));
  await rejects(db.lock('b', 'lock', { waitMs: 0 }), { name: 'Conflict', message: /is held/ });
  await rejects(db.lock('b', 'lock', { signal: AbortSignal.timeout(20) }), { name: 'TimeoutError' });
  const { token } = first;
  const next = db.lock('b', 'lock');
  await rejects(db.lock('b', 'lock', { waitMs: 1200 }), Conflict); // it has outlived its ttl
  equal([first.lost, first.token], [false, token]);
  await times(2, () => first.release());
  ok((await next).token > token && !first.lost);
  {
    await using second = await next;
    equal(second.lost, false);
  }
  equal(await text('lock'), undefined);
}

async function losingALock() {
  const lock = await db.lock('b', 'taken', { ttlMs: 1000 });
  await registers.put('b', 'taken', 'other');
  await until(() => lock.lost);
  ok(/has changed/.test(lock.signal.reason.message));
}

/** The first renewal is applied, but the lock is told that it timed out. */
async function renewalInDoubt(taken) {
  const client = connect(), touch = client.registers.touch.bind(client.registers);
  let touches = 0;
  client.registers.touch = async (...parameters) => {
    const done = await touch(...parameters);
    if (++touches === 1) throw Object.assign(new Timeout('timeout', ''), { mayApply: true });
    return done;
  };
  const lock = await client.lock('b', `doubt${taken}`, { ttlMs: 1500, holder: 'ann' });
  await until(() => touches === (taken ? 1 : 2) || lock.lost);
  if (!taken) return lock.release();
  await registers.delete('b', 'doubttrue');
  const other = await db.lock('b', 'doubttrue', { holder: 'ann' });
  await rejects(lock.release(), LockLost);
  await other.release();
}

/** The answer to the put comes when the ttl is over. */
async function slowAcquisition() {
  const client = connect(), put = client.registers.put.bind(client.registers);
  client.registers.put = async (...parameters) => {
    delete client.registers.put;
    const done = await put(...parameters);
    await until(async () => !await text('slow'));
    return done;
  };
  await (await client.lock('b', 'slow', { ttlMs: 1000 })).release();
}

async function frozenNode() {
  const blocked = await db.lock('b', 'blocked', { ttlMs: 200 });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  ok(blocked.lost, 'the loss shows before any timer has run');
  const { signal } = await db.lock('b', 'frozen', { ttlMs: 500 });
  process.kill(pid, 'SIGSTOP');
  try {
    const slow = times(64, () => registers.add('b', 'queue'));
    const waiting = rejects(registers.add('b', 'queue', 1, { timeoutMs: 50 }), { code: 'timeout', mayApply: false });
    const first = await Promise.race([Promise.all([once(signal, 'abort'), waiting]),
      sleep(1200, 'late', { ref: false })]);
    ok(first !== 'late' && signal.reason instanceof LockLost);
    process.kill(pid, 'SIGCONT');
    await slow;
    equal(await text('queue'), '64');
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

/** The other owners accept writes whose answers are never sent. */
async function killInARound() {
  others.forEach((other) => process.kill(other, 'SIGSTOP'));
  await until(() => registers.get('b', 'k', { timeoutMs: 100 }).then(() => false, () => true));
  process.kill(victim, 'SIGKILL');
  others.forEach((other) => process.kill(other, 'SIGCONT'));
}

const scenarios = {
  async calls() {
    await conditions();
    await sums();
    await handles();
    const { now } = Date;
    Date.now = () => now() + 3_600_000;
    equal((await registers.add('b', 'early')).value, 1);
    Date.now = now;
    equal((await registers.add('b', 'corrected')).value, 1);
  },

  async crowds() {
    const clients = [db, connect(), connect(), connect()];
    const added = await times(4000, (i) => clients[i % 4].registers.add('b', 'crowd'));
    equal([new Set(added.map(({ value }) => value)).size, await text('crowd')], [4000, '4000']);
    await times(100, (i) => clients[i % 2].registers.modify('b', 'text', (old) => `${old ?? ''}.`));
    equal(await text('text'), '.'.repeat(100));
  },

  async locks() {
    await Promise.all([waitingForALock(), losingALock(), renewalInDoubt(false), renewalInDoubt(true),
      slowAcquisition()]);
    await frozenNode();
    await db.lock('b', 'kept');
    setTimeout(() => { throw new Error('a lock keeps the process alive'); }, 2000).unref();
  },

  async routes() {
    const asked = new Set(), client = connect({ onRequest: ({ node }) => asked.add(node) });
    let count = 0;
    await until(() => client.put('b', `spread${count++}`, 'v').then(() => asked.size === nodes.length));
    for (const key of keys) await client.registers.put('b', key, 'v').then(() => client.registers.get('b', key));
    await times(300, () => client.registers.add('b', 'sum'));
    const { now } = Date;
    Date.now = () => now() - 3_600_000;
    for (const key of ['x', 'y', 'z']) await client.registers.delete('b', key);
    Date.now = () => now() + 3_600_000;
    await rejects(client.registers.touch('b', 'x', { ttlMs: 1 }), /ahead/);
    Date.now = now;
    await rejects(client.registers.touch('b', 'x', { ttlMs: 1 }), Conflict);
    const begun = performance.now();
    await rejects(client.registers.drop('b', { timeoutMs: 300 }), { mayApply: true });
    ok(performance.now() - begun > 290);
  },

  async kill() {
    const [seen, tokens] = [[], []];
    let [goal, holders] = [Infinity, 0];
    const busy = () => seen.length < goal || tokens.length < 8;
    const writers = times(64, async () => {
      while (busy()) seen.push((await registers.add('b', 'k')).value);
    });
    // The lock is held while the node dies, and its register has that node as its first owner too.
    const asked = [], probe = connect({ onRequest: ({ node }) => asked.push(node) });
    let name = 0;
    await until(async () => {
      for (const key of ['k', `lock${++name}`, 'k']) await probe.registers.get('b', key);
      return name > 8 && new Set(asked.slice(-3)).size === 1;
    });
    await until(() => seen.length > 300);
    const contenders = times(2, async () => {
      for (const client = connect(); busy();) {
        const lock = await client.lock('b', `lock${name}`);
        equal(++holders, 1);
        if (tokens.push(lock.token) === 3) {
          await killInARound();
          goal = seen.length + 600;
        }
        await client.registers.add('b', 'guarded');
        holders--;
        await lock.release();
      }
    });
    await Promise.all([writers, contenders]);
    equal(seen.sort((a, b) => a - b), seen.map((_, i) => i + 1));
    equal([await text('k'), await text('guarded')], [`${seen.length}`, `${tokens.length}`]);
    ok(tokens.every((token, i) => i === 0 || token > tokens[i - 1]));
  },
};

await scenarios[process.argv[2]]();
