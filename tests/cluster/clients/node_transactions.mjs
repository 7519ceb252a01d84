// SPDX-License-Identifier: Apache-2.0
// The scenarios of test_transaction_clients.py.
import { deepStrictEqual as equal, ok, rejects } from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { inspect } from 'node:util';
import { BadRequest, Client, Conflict, Timeout, TooLarge, op } from '../../../proto/client/node/lib/client.js';

const [scenario, nodes] = process.argv.slice(2);
const db = new Client(nodes, { timeoutMs: 30000 });
const users = db.bucket('users', { codec: JSON, ttlMs: 3_600_000, timeoutMs: 20000 }).registers;
const texts = async (...keys) => (await db.snapshot(keys.map((key) => ['b', key]))).map(({ value }) => value && String(value));
const failure = (call) => call.then(() => ok(false, 'the call has succeeded'), (error) => error);

async function ops() {
  const ann = { n: 1 };
  const first = [op.put(users, 'ann', ann), op.add(users, 'count', 2n ** 40n), op.put('b', 'k', 'v', { ifAbsent: false }),
    op.add('b', 'n'), op.check(users, 'none', { ifAbsent: true })];
  ann.n = 2;
  equal(await db.commit(first.values()), undefined);
  const seen = await db.snapshot([[users, 'ann'], [users, 'count'], ['b', 'k'], [users, 'none']]);
  equal(seen, [await users.get('ann'), await users.get('count'), await db.registers.get('b', 'k'), { value: null, version: 0 }]);
  equal(seen.map(({ value, expiresMs }) => [value, expiresMs > 0]),
    [[{ n: 1 }, true], [2 ** 40, true], [Buffer.from('v'), false], [null, false]]);
  await db.commit([op.put(users, 'ann', 5, { ifMatch: seen[0].version, keepTtl: true }), op.delete('b', 'k', { ifExists: true }),
    op.put(users, 'count', 0, { ttlMs: 0 })]);
  equal((await db.snapshot([[users, 'ann'], [users, 'count'], ['b', 'k']])).map(({ value, expiresMs }) => [value, expiresMs]),
    [[5, seen[0].expiresMs], [0, undefined], [null, undefined]]);
  const requestId = Buffer.alloc(16, 7);
  requestId.writeUIntBE(db.unixMs(), 0, 6);
  const once = [op.add('b', 'm', 1, { max: 1 }), op.add('b', 'n')];
  for (const retry of [false, false, true]) await db.commit(once, { requestId, retry });
  equal(await texts('n', 'm'), ['2', '1']);
}

async function conflicts() {
  const { version } = await db.registers.put('b', 'secret', 'text');
  const list = [op.put('b', 'z', 'v'), op.put('b', 'secret', 'v', { ifAbsent: true }), op.add('b', 'a', -1, { min: 0 })];
  const read = [['b', 'x'], ['b', 'y'], ['b', 'z']];
  for (const error of [await failure(db.commit(list)), await failure(db.transact(read, () => list))]) {
    ok(error instanceof Conflict && error.op === list[1] && error.message.startsWith('item 1:'), error);
    equal([error.index, error.details.index, error.version, error.mayApply], [1, 1, version, false]);
    ok(!inspect(error).includes(inspect(list[1].key)) && JSON.stringify(error));
  }
  const bound = await failure(db.transact([['b', 'a']], () => [list[0], list[2]]));
  ok(bound instanceof Conflict && bound.index === 1 && bound.op === list[2], bound);
  const noNumber = await failure(db.transact(read, () => [op.add('b', 'secret')]));
  ok(noNumber instanceof BadRequest && noNumber.details.index === 0 && noNumber.message.startsWith('item 0:'), noNumber);
  equal(await texts('z', 'a'), [null, null]);
}

async function rounds() {
  const other = new Client(nodes, { timeoutMs: 30000 });
  for (const changed of ['read', 'written']) {
    const got = [];
    await db.transact([['b', 'read'], ['b', 'written']], async (...values) => {
      if (got.push(values) === 1) await other.registers.put('b', changed, changed);
      return [op.put('b', 'once', changed, { ifAbsent: true }), op.put('b', 'written', `round ${got.length}`)];
    });
    equal([got.length, ...await texts('written', 'once')], [2, 'round 2', changed]);
    await db.registers.delete('b', 'once');
  }
  await db.transact([['b', 'booked']], async (booked) => {
    if (booked) return [];
    await other.commit([op.put('b', 'booked', 'other'), op.put('b', 'a seat', 'other')]);
    return [op.put('b', 'a seat', 'mine', { ifAbsent: true })];
  });
  const own = new Conflict('conflict', 'of the plan');
  equal(await failure(db.transact([['b', 'k']], () => { throw own; })), own);
  await rejects(db.transact([['b', 'k']], () => new Promise(() => {}), { timeoutMs: 100 }), Timeout);
  await rejects(db.transact([['b', 'busy']], async () => {
    await other.registers.add('b', 'busy');
    return [op.put('b', 'never', 'v')];
  }, { timeoutMs: 200 }), Timeout);
  equal(await texts('a seat', 'never'), ['other', null]);
  await other.close();
}

async function fence() {
  const lock = await db.lock('b', 'lock', { ttlMs: 60000 });
  const write = (text) => db.transact([['b', 'lock']], (holder) => String(holder) === lock.holder ? [op.put('b', 'fenced', text)] : []);
  await write('held');
  await lock.release();
  await write('freed');
  equal(await texts('fenced'), ['held']);
}

async function limits() {
  const puts = (count, size) => Array.from({ length: count }, (_, i) => op.put('many', `${i}`, Buffer.alloc(size)));
  await db.commit(puts(100, 1));
  for (const [count, size] of [[101, 1], [50000, 0], [12, 1 << 20]]) {
    await rejects(db.commit(puts(count, size)), (error) => error instanceof TooLarge && !error.mayApply);
  }
}

/** The same as `transfer` in the test. */
async function transfer(how, padding) {
  const [names, note] = [[['b', 'ann'], ['b', 'bob']], op.put('b', 'a note', Buffer.alloc(padding))];
  const notes = padding ? [note, op.put('b', 'another note', Buffer.alloc(padding))] : [];
  let plans = 0;
  try {
    if (how === 'commit') await db.commit([op.add('b', 'ann', -1), op.add('b', 'bob', 1), ...notes]);
    else {
      await db.transact(names, (ann, bob) => {
        plans++;
        equal(Number(ann) + Number(bob), 0);
        return [op.put('b', 'ann', `${Number(ann) - 1}`), op.put('b', 'bob', `${Number(bob) + 1}`)];
      });
    }
    return { code: 'ok', message: '', may_apply: false, plans };
  } catch ({ code, message, mayApply }) {
    return { code, message, may_apply: mayApply, plans };
  }
}

const scenarios = {
  async calls() {
    for (const check of [ops, conflicts, rounds, fence, limits]) await check();
  },

  /** Each line asks for transfers that run at once, and is answered with their outcomes. */
  async transfers() {
    for await (const line of createInterface({ input: process.stdin })) {
      const [ways, padding] = JSON.parse(line);
      console.log(JSON.stringify(await Promise.all(ways.map((how) => transfer(how, padding)))));
    }
  },

  /** test_hot_items.py describes these lines. */
  async commits() {
    const opOf = ({ bucket, key, put, add, max, hot, if_absent: ifAbsent = false, if_match: ifMatch }) => {
      const options = ifMatch === undefined ? { hot, ifAbsent } : { hot, ifMatch };
      if (put) return op.put(bucket, key, put, options);
      return add ? op.add(bucket, key, add, { ...options, ...max && { max } }) : op.check(bucket, key, options);
    };
    for await (const line of createInterface({ input: process.stdin })) {
      const { items, id, read } = JSON.parse(line);
      const call = read ? db.transact([['orders', read]], () => items.map(opOf))
        : db.commit(items.map(opOf), { requestId: id && Buffer.from(id, 'hex') });
      console.log(JSON.stringify(await call.then(() => ['ok', '', false], (error) => [error.code, error.message, error.mayApply])));
    }
  },
};

await scenarios[scenario]();
