// SPDX-License-Identifier: Apache-2.0
// The scenario of test_node_registers.py for Express. A second process of this program is another
// server of the same application.
import { deepStrictEqual as equal, ok } from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { Client, sessionStore } from '../../../proto/client/node/lib/client.js';

const require = createRequire(`${process.cwd()}/`);
const [express, session] = [require('express'), require('express-session')];
const { nodes, victim } = JSON.parse(process.argv[3]);
const db = new Client(nodes, { timeoutMs: 30000 });
const store = sessionStore(session, db, { bucket: 'b' });
const MODES = ['plain', 'resave', 'rolling', 'resave-rolling'];
const HOUR_MS = 3_600_000;

const call = (request, method) => promisify(request.session[method]).call(request.session);
/** Is called when a request has come to the step `wait`, with a function that lets it go on. */
let onWait;
const STEPS = {
  login: (request) => { request.session.user = 'ann'; },
  change: (request) => { request.session.count = (request.session.count ?? 0) + 1; },
  save: (request) => call(request, 'save'),
  hurry: (request) => { request.session.save(); },
  reload: (request) => call(request, 'reload').catch((error) => equal(error.message, 'failed to load session')),
  regenerate: (request) => call(request, 'regenerate'),
  destroy: (request) => call(request, 'destroy'),
  wait: (request) => new Promise((resume) => onWait({ id: request.sessionID, resume })),
};

async function serve() {
  const app = express();
  for (const mode of MODES) {
    app.use(`/${mode}`, session({ store, secret: 'test', saveUninitialized: false, cookie: { maxAge: HOUR_MS },
      resave: mode.includes('resave'), rolling: mode.includes('rolling') }));
  }
  app.get('/:mode/:steps', async (request, response) => {
    for (const step of request.params.steps.split(',')) await STEPS[step]?.(request);
    response.json({ id: request.sessionID, user: request.session?.user, count: request.session?.count });
  });
  app.use((error, _request, _response, _next) => process.nextTick(() => { throw error; }));
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server.address().port;
}

async function visit(port, mode, steps, cookie = '') {
  const response = await fetch(`http://127.0.0.1:${port}/${mode}/${steps}`, { headers: { cookie } });
  return { ...await response.json(), cookie: response.headers.get('set-cookie')?.split(';')[0] };
}

/** Runs `meanwhile` while the request is at its step `wait`. */
async function around(request, meanwhile) {
  const waiting = new Promise((resolve) => { onWait = resolve; });
  const answer = request();
  const { id, resume } = await waiting;
  await meanwhile(id);
  resume();
  await answer;
  return id;
}

async function logouts(here, there, mode) {
  const slowSteps = ['wait', 'wait,change', 'wait,save,change,save', 'change,save,wait,change',
    'reload,wait,change', 'wait,reload,change', 'reload,save,reload,wait,change,save'];
  for (const [i, steps] of slowSteps.entries()) {
    for (const port of [here, there]) {
      const { cookie } = await visit(port, mode, 'login');
      const id = await around(() => visit(here, mode, steps, cookie),
        () => visit(port, mode, i % 2 ? 'destroy' : 'regenerate,change', cookie));
      equal([await store.get(id), (await visit(port, mode, 'look', cookie)).user], [null, undefined],
        `${mode}/${steps}`);
    }
  }
  for (const steps of ['login,save,wait,change', 'regenerate,login,save,wait,change,save']) {
    equal(await store.get(await around(() => visit(here, mode, steps), (id) => store.destroy(id))), null, steps);
  }
}

async function saves(here, there, mode) {
  for (const steps of ['login,change,change', 'login,hurry,change,hurry,change', 'login,change,hurry,reload,change',
    'change,save,regenerate,login,change,save,change']) {
    const { cookie, id } = await visit(here, mode, steps);
    const seen = await visit(there, mode, 'look', cookie);
    equal([seen.id, seen.user, seen.count], [id, 'ann', 2], `${mode}/${steps}`);
  }
}

async function methods() {
  const lifeOf = async (id) => Math.round(((await db.registers.get('b', id)).expiresMs - Date.now()) / HOUR_MS);
  const lasting = (hours) => ({ cookie: { expires: new Date(Date.now() + hours * HOUR_MS) }, user: 'ann' });
  await store.set('one', lasting(2));
  await promisify(store.set)('two', { cookie: { expires: null } });
  equal([await lifeOf('one'), await lifeOf('two')], [2, 24]);
  await store.touch('one', lasting(5));
  await store.set('one', await store.get('one'));
  equal(await lifeOf('one'), 5);
  const decades = Math.ceil(Date.now() / HOUR_MS); // the client itself would take this for a Unix time
  const lasts = lasting(decades);
  await store.set('far', lasts);
  await store.set('far', lasts);
  await store.touch('far', lasts);
  await store.touch('far', lasting(decades + 1));
  equal(await lifeOf('far'), decades + 1);
  await store.destroy('far');
  equal(await promisify(store.length)(), 2);
  equal((await promisify(store.all)()).map(({ id, user }) => `${id} ${user}`).sort(), ['one ann', 'two undefined']);
  await store.set('two', lasting(-1));
  equal(await store.get('two'), null);
  const loaded = await store.get('one');
  await promisify(store.clear)();
  await store.set('one', { ...loaded });
  await store.touch('one', loaded);
  equal(await store.length(), 0);

  // The first save is slow, as in a failover, and the logout does not overtake it.
  const { put } = db.registers;
  db.registers.put = (...parameters) => db.ping().then(() => put.apply(db.registers, parameters));
  await Promise.all([store.set('new', lasting(1)), store.destroy('new')]);
  db.registers.put = put;
  equal(await store.get('new'), null);
}

async function touchesSoonAfterASave() {
  const dateOf = async () => Date.parse((await store.get('soon')).cookie.expires);
  const date = Date.now() + HOUR_MS;
  await store.set('soon', { cookie: { expires: new Date(date) }, user: 'ann' });
  equal(await dateOf(), date);
  for (const [later, session] of [[200, { user: 'not saved' }], [400, await store.get('soon')]]) {
    await store.touch('soon', Object.assign(session, { cookie: { expires: new Date(date + later) } }));
    equal([await dateOf(), (await store.get('soon')).user], [date + later, 'ann']);
  }
  const { expiresMs } = await db.registers.get('b', 'soon');
  await db.registers.touch('b', 'soon', { ttlMs: expiresMs + 900 - db.unixMs() });
  await store.set('soon', await store.get('soon'));
  ok((await db.registers.get('b', 'soon')).expiresMs > expiresMs + 450);
  await store.touch('soon', Object.assign(await store.get('soon'), { cookie: { expires: new Date(date + HOUR_MS) } }));
  equal(Math.round((await dateOf() - date) / HOUR_MS), 1);
}

async function copies() {
  const [other, twin] = ['other', 'b'].map((bucket) => sessionStore(session, new Client(nodes), { bucket }));
  const [loaded] = await store.all();
  await other.set('soon', loaded);
  equal(await promisify(other.ids)(), ['soon']);
  for (const each of [store, other]) await each.destroy('soon');
  for (const each of [twin, store, other]) await each.set('soon', loaded);
  equal([await store.ids(), await other.ids()], [[], []]);
}

const here = await serve();
if (process.send) {
  process.on('disconnect', () => process.exit()).send(here);
} else {
  const [there] = await once(fork(process.argv[1], process.argv.slice(2)), 'message');
  await methods();
  await touchesSoonAfterASave();
  await copies();
  const { cookie } = await visit(here, 'resave', 'login');
  for (const mode of MODES) {
    await saves(here, there, mode);
    await logouts(here, there, mode);
    if (mode !== 'resave') continue;
    const visits = Array.from({ length: 40 }, (_, i) => visit(i % 2 ? here : there, mode, 'change', cookie));
    await visits[0];
    process.kill(victim, 'SIGKILL');
    ok((await Promise.all(visits)).every(({ user }) => user === 'ann'));
  }
  process.exit();
}
