// SPDX-License-Identifier: Apache-2.0
// The scenario of test_watch.py for the Node.js client. It must end by itself.
import { deepStrictEqual as equal, ok, rejects } from 'node:assert/strict';
import { Client } from '../../../proto/client/node/lib/client.js';

const [address, name] = process.argv.slice(2);
const db = new Client(address, { timeoutMs: 30000 });
const docs = db.bucket(name, { codec: JSON });

/** The next state, after a change that is made while the watch waits. */
async function after(watch, change) {
  const next = watch.next();
  await db.ping();
  await change();
  return (await next).value;
}

const watch = docs.watch('k');
equal((await watch.next()).value.values, []);
equal((await after(watch, () => docs.put('k', { a: 1 }))).values, [{ a: 1 }]);
equal((await after(watch, () => docs.delete('k'))).values, []);

const counter = docs.watchTyped('n', { waitMs: 30000 });
equal((await counter.next()).value.type, null);
equal((await after(counter, () => docs.add('n', 5))).value, 5);

const brief = docs.registers.watch('r', { waitMs: 50 });
equal((await brief.next()).value, { value: null, version: 0 });
ok((await brief.next()).done);

const stop = new AbortController();
const aborted = docs.registers.watch('r', { signal: stop.signal });
await aborted.next();
await rejects(after(aborted, () => stop.abort(new RangeError())), RangeError);

// More watches wait than a client has requests under way.
const many = Array.from({ length: 600 }, () => docs.watch('crowd'));
await Promise.all(many.map((each) => each.next()));
const woken = many.map((each) => each.next());
await docs.put('crowd', 1);
ok((await Promise.all(woken)).every(({ value }) => value.values[0] === 1));

const held = await db.lock(name, 'lock', { ttlMs: 60000 });
await rejects(db.lock(name, 'lock', { waitMs: 300 }), { code: 'conflict' });
const wanted = db.lock(name, 'lock');
await db.registers.get(name, 'lock');
await held.release();
await (await wanted).release();
