// SPDX-License-Identifier: Apache-2.0
// The locks, limiters and caches of Node.js. test_redis_libraries.py has the rules.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import fastifyLimit from '@fastify/rate-limit';
import { createKeyv } from '@keyv/redis';
import { createCache } from 'cache-manager';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import Fastify from 'fastify';
import Redis from 'ioredis';
import { RedisStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { Mutex } from 'redis-semaphore';
import Redlock from 'redlock';

const { REDIS_URL: url, NAME: name } = process.env;
const db = new Redis(url);
const HOUR_MS = 3600000;

const flexible = new RateLimiterRedis({ storeClient: db, points: 4, duration: 3600 });
const redlock = new Redlock([db], { retryCount: -1, retryDelay: 10, retryJitter: 10 });
const server = express().use(rateLimit({
  windowMs: HOUR_MS, limit: 4, keyGenerator: (request) => request.query.user,
  store: new RedisStore({ sendCommand: (...words) => db.call(...words) }),
})).get('/', (request, response) => response.end()).listen(0, '127.0.0.1');
await once(server, 'listening');
const fastify = Fastify();
await fastify.register(fastifyLimit, {
  timeWindow: HOUR_MS, max: 4, redis: db, keyGenerator: (request) => request.query.user });
fastify.get('/', async () => '');
const fastifyUrl = await fastify.listen({ host: '127.0.0.1', port: 0 });
const keyv = createKeyv(url, { namespace: name });
const cache = createCache({ stores: [keyv] });

const addOne = async (library) => db.set(library, Number(await db.get(library)) + 1);

async function countStatus(library, status) {
  assert.ok(status === 200 || status === 429, `${library}: ${status}`);
  await db.incrby(library, Number(status === 200));
}

const libraries = {
  'limiter:rate-limiter-flexible': (library, window) => flexible.consume(window).then(
    () => db.incr(library), (refusal) => assert.ok(refusal.consumedPoints > 4, refusal)),
  'limiter:rate-limit-redis': async (library, window) => countStatus(library,
    (await fetch(`http://127.0.0.1:${server.address().port}/?user=${window}`)).status),
  'limiter:fastify-rate-limit': async (library, window) => countStatus(library,
    (await fetch(`${fastifyUrl}/?user=${window}`)).status),
  'lock:redlock': async (library) => {
    const lock = await (await redlock.acquire(['redlock'], 100000)).extend(100000);
    await addOne(library);
    await lock.release();
  },
  'lock:redis-semaphore': async (library) => {
    const mutex = new Mutex(db, 'mutex', { lockTimeout: 100000, acquireTimeout: 100000 });
    await mutex.acquire();
    await addOne(library);
    await mutex.release();
  },
};
for (let rounds = 1; !await db.exists('stop'); rounds++) {
  await Promise.all(Object.entries(libraries).map(async ([library, work]) =>
    work(library, `window${Math.floor((await db.incr(`tickets:${library}`) - 1) / 10)}`)));
  await cache.mset([{ key: 'a', value: rounds }, { key: 'b', value: 'b' }]);
  assert.deepEqual(await keyv.getMany(['a', 'b']), [rounds, 'b']);
  assert.ok(await keyv.deleteMany(['a', 'b']));
  await db.incr(name);
}
process.exit(0);
