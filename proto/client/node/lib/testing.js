// SPDX-License-Identifier: Apache-2.0
// A temporary cluster for the tests of an application; testing.d.ts describes it.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { Client } from './client.js';
import { Registers } from './registers.js';

/** @import { AddressInfo } from 'node:net' */

const INDEXES_KEPT = 64; // of the oldest, and of the newest

async function freePort() {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = /** @type {AddressInfo} */ (probe.address());
  await once(probe.close(), 'close');
  return port;
}

async function command() {
  const image = process.env.SHOALD_IMAGE;
  if (!image) return [process.env.SHOALD || 'shoald', '--port=0'];
  const port = await freePort();
  return ['docker', 'run', '--rm', '--interactive', `--publish=127.0.0.1:${port}:${port}`, image,
    'shoald', '--client-open', `--port=${port}`];
}

/** @param {AsyncIterable<{bucket: Buffer}>} entries @returns {Promise<Iterable<Buffer>>} */
async function bucketsOf(entries) {
  const buckets = new Map();
  for await (const { bucket } of entries) buckets.set(bucket.toString('hex'), bucket);
  return buckets.values();
}

/** The variables may name regions of the real cluster, which this one lacks. @param {string} address */
function connect(address) {
  return new Client(address, { region: '', failover: [] });
}

/** @param {string} address */
async function clear(address) {
  const db = connect(address);
  try {
    for (const bucket of await bucketsOf(db.list(null, { r: 'all' }))) await db.drop(bucket, { r: 'all', w: 'all' });
    const registers = Registers.toDrop(/** @type {Registers} */ (db.registers));
    for (const bucket of await bucketsOf(registers)) await db.registers.drop(bucket);
    const indexes = await db.indexes();
    for (const { bucket, fields } of indexes.slice(INDEXES_KEPT, -INDEXES_KEPT)) await db.dropIndex(bucket, fields);
  } finally {
    db.close();
  }
}

/** @type {typeof import('shoal-client/testing').throwaway} */
export async function throwaway(...flags) {
  const [program, ...words] = [...await command(), '--throwaway', '--until-eof', ...flags];
  const child = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'], env: process.env });
  const ended = new Promise((resolve) => child.once('close', resolve));
  /** @type {string} */
  const address = await new Promise((resolve, reject) => {
    createInterface(child.stdout).once('line', resolve);
    child.once('error', (cause) => reject(new Error(`cannot run ${program}; set SHOALD to the path of shoald, ` +
      'or SHOALD_IMAGE to a Docker image of Shoal', { cause })));
    ended.then(() => reject(new Error(`\`${program} ${words.join(' ')}\` has failed; the reason is on standard error`)));
  });
  // A test that forgets `stop` must not keep its process alive.
  child.stdout.destroy();
  child.unref();
  const client = connect(address);
  async function stop() {
    client.close();
    child.ref();
    child.stdin.destroy();
    await ended;
  }
  return { address, client, clear: () => clear(address), stop };
}
