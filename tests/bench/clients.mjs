// SPDX-License-Identifier: Apache-2.0
// The Node.js rows of clients.py. Prints the microseconds a call of each round: those of ioredis, and then those of
// each of Shoal's packages. For `memory`, it prints the bytes that each package holds for a key of a large batch.
import { ok } from 'node:assert/strict';
import { json } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import Redis from 'ioredis';

const [kind, packages, address, port, rounds, atOnce, keys, text, batchKeys] = await json(process.stdin);
const modules = await Promise.all(packages.map((folder) => import(`${folder}/lib/client.js`)));
const clients = modules.map(({ Client }) => new Client(address));
const [peer, value] = [new Redis(port, '127.0.0.1'), Buffer.from(text)];
const PASSES = kind === 'get' ? 4 : 2; // over the keys, in a round
let newKeys = 0; // a put to an old key would add a sibling

function callOf(db) {
  if (kind === 'get') return async (key) => ok((await db.get('b', key)).values[0].equals(value));
  return kind === 'put' ? (key) => db.put('b', key, value) : (key) => db.put('b', key, value, { overwrite: true });
}

async function measure(call) {
  const names = Array.from({ length: PASSES * keys.length },
    (_, i) => kind === 'put' ? `js${String(newKeys++).padStart(14, '0')}` : keys[i % keys.length]);
  const begun = process.cpuUsage();
  await Promise.all(Array.from({ length: atOnce }, async (_, first) => {
    for (let i = first; i < names.length; i += atOnce) await call(names[i]);
  }));
  const { user, system } = process.cpuUsage(begun);
  return (user + system) / names.length;
}

async function times() {
  const calls = [kind === 'get' ? async (key) => ok((await peer.getBuffer(key)).equals(value)) : (key) => peer.set(key, value),
    ...clients.map(callOf)];
  const all = calls.map(() => []);
  for (let round = 0; round <= rounds; round++) {
    for (const [index, call] of calls.entries()) all[index].push(await measure(call));
  }
  return all.map((each) => each.slice(1));
}

function heldBytes() {
  globalThis.gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function batchBytes() {
  const [rows, all] = [Array.from({ length: batchKeys }, (_, i) => [`row${i}`, value]), []];
  for (const db of clients) {
    await db.ping();
    const before = heldBytes();
    const batch = db.putMany('batch', rows, { overwrite: true });
    await nextTurn();
    all.push((heldBytes() - before) / rows.length);
    await batch;
  }
  return all;
}

console.log(JSON.stringify(await (kind === 'memory' ? batchBytes() : times())));
peer.disconnect();
await Promise.all(clients.map((db) => db.close()));
