// SPDX-License-Identifier: Apache-2.0
// ioredis, and with the argument `sessions` connect-redis. test_redis_clients.py has the rules.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import Redis from 'ioredis';
import { createClient } from 'redis';

const { REDIS_URL: url, NAME: name } = process.env;
const db = new Redis(url);

async function plain(number) {
  const key = `${name}:n`;
  assert.equal(await db.set(key, number, 'PX', 100000), 'OK');
  assert.deepEqual(await Promise.all([db.incr(key), db.decr(key), db.get(key)]), [number + 1, number, `${number}`]);
  assert.deepEqual(await db.multi().incr(key).expire(key, 50).exec(), [[null, number + 1], [null, 1]]);
  assert.deepEqual((await db.scanStream({ match: `${name}:*` }).toArray()).flat(), [key]);
}

async function serveSessions() {
  const store = new RedisStore({ client: await createClient({ url }).connect() });
  const app = express().use(session({ store, secret: 's', resave: false, saveUninitialized: false }));
  app.get('/add', (request, response) => response.json(request.session.n = (request.session.n ?? 0) + 1));
  app.get('/show', (request, response) => response.json(request.session.n ?? 0));
  app.get('/logout', (request, response) => request.session.destroy((error) => response.json(error ?? 0)));
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return async () => {
    let cookie = '';
    for (const [path, wanted] of [['add', 1], ['add', 2], ['show', 2], ['logout', 0], ['show', 0]]) {
      const response = await fetch(`http://127.0.0.1:${server.address().port}/${path}`, { headers: { cookie } });
      cookie ||= response.headers.get('set-cookie').split(';')[0];
      assert.equal(await response.json(), wanted);
      assert.equal(await promisify(store.length).call(store), Math.min(wanted, 1));
    }
  };
}

const round = process.argv.includes('sessions') ? await serveSessions() : plain;
for (let rounds = 1; !await db.exists('stop'); rounds++) {
  await round(rounds);
  assert.equal(await db.incr(name), rounds);
}
process.exit(0);
