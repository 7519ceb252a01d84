// SPDX-License-Identifier: Apache-2.0
// The callers of redis_order.py. Prints how many calls a second have succeeded, and how many have failed.
import Redis from 'ioredis';

const { ports, connections, callers, calls, keys, seconds } = JSON.parse(process.argv[2]);
const LIMITER = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('expire', KEYS[1], 600) end return n";
const VALUE = 'v'.repeat(100);

/** @type {(count: number) => number} */
const draw = (count) => Math.floor(Math.random() * count);
/** @type {(kind: string) => string} */
const key = (kind) => `${kind}:${draw(keys)}`;
/** @type {() => string[]} */
const some = () => Array.from({ length: 5 }, () => key('page'));
/** @type {Record<string, (db: Redis) => Promise<unknown>>} */
const CALLS = {
  get: (db) => db.get(key('page')),
  set: (db) => db.set(key('page'), VALUE),
  incr: (db) => db.incr(key('count')),
  eval: (db) => db.eval(LIMITER, 1, key('limit')),
  mget: (db) => db.mget(some()),
  mset: (db) => db.mset(some().flatMap((name) => [name, VALUE])),
  del: (db) => db.del(some()),
  pipeline: async (db) => {
    const answers = await db.pipeline(Array.from({ length: 1000 }, (_, i) => ['set', `row:${i}`, VALUE])).exec();
    if (answers.some(([error]) => error)) throw new Error('a SET has failed');
  },
};

const clients = Array.from({ length: connections }, (_, i) => new Redis(ports[i % ports.length]));
await Promise.all(clients.map((db) => db.ping()));
const began = performance.now();
let done = 0, failed = 0;
await Promise.all(Array.from({ length: callers }, async (_, i) => {
  while (performance.now() < began + 1000 * seconds) {
    await CALLS[calls[draw(calls.length)]](clients[i % connections]).then(() => done++, () => failed++);
  }
}));
console.log(JSON.stringify({ rate: 1000 * done / (performance.now() - began), done, failed }));
process.exit(0);
