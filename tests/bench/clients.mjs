// SPDX-License-Identifier: Apache-2.0
// The Node.js row of clients.py. Prints the microseconds a get of each round: Shoal's, then ioredis's.
import { ok } from 'node:assert/strict';
import { json } from 'node:stream/consumers';
import Redis from 'ioredis';
import { Client } from 'shoal-client';

const [address, port, rounds, atOnce, keys, text] = await json(process.stdin);
const [db, peer, value] = [new Client(address), new Redis(port, '127.0.0.1'), Buffer.from(text)];
const PASSES = 4; // over the keys, in a round

async function ours(first) {
  for (let i = first; i < PASSES * keys.length; i += atOnce) {
    ok((await db.get('b', keys[i % keys.length])).values[0].equals(value));
  }
}

async function theirs(first) {
  for (let i = first; i < PASSES * keys.length; i += atOnce) {
    ok((await peer.getBuffer(keys[i % keys.length])).equals(value));
  }
}

async function measure(task) {
  const begun = process.cpuUsage();
  await Promise.all(Array.from({ length: atOnce }, (_, first) => task(first)));
  const { user, system } = process.cpuUsage(begun);
  return (user + system) / PASSES / keys.length;
}

const times = [[], []];
for (let round = 0; round <= rounds; round++) {
  times[0].push(await measure(ours));
  times[1].push(await measure(theirs));
}
console.log(JSON.stringify(times.map((each) => each.slice(1))));
peer.disconnect();
