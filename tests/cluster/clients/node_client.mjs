// SPDX-License-Identifier: Apache-2.0
// Lets harness/node_client.py call the Node.js client, by lines of JSON. Bytes are written {"hex": ...}.
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Client } from '../../../proto/client/node/lib/client.js';

// Names come from the file that test_client_faults.py writes.
dns.lookup = (name, _, done) => {
  const published = () => JSON.parse(readFileSync(process.env.TEST_NAMES))[name];
  setTimeout(() => {
    const { addresses } = published(); // anew, so that a slow lookup does not bring an outdated address
    const error = addresses.length > 0 ? null : Object.assign(new Error(), { code: 'ENOTFOUND' });
    done(error, addresses.map((address) => ({ address, family: 4 })));
  }, published().seconds * 1000).unref();
};

let db = new Client(...JSON.parse(process.argv[2]));
const merges = new Map();
let listing;

// The usual toJSON makes an array with a number for each byte, which takes seconds for large values.
Buffer.prototype.toJSON = function toJSON() { return { hex: this.toString('hex') }; };

function say(...message) {
  console.log(JSON.stringify(message));
}

createInterface(process.stdin).on('line', async (line) => {
  const [id, method, ...args] = JSON.parse(line, (_, value) =>
    value?.hex === undefined ? value : Buffer.from(value.hex, 'hex'));
  if (method === 'merged') return merges.get(id)(args[0]);
  if (method === 'replace') { // by a new client, which is faster than a new process
    db.close();
    db = new Client(...args);
    return say(id, 'done', {});
  }
  if (method === 'skip') { // lets time pass
    const before = performance.now.bind(performance);
    performance.now = () => before() + args[0];
    return say(id, 'done', {});
  }
  if (method === 'gets') { // enough for each of four nodes to have its turn
    for (let i = 0; i < 16; i++) await Promise.all(Array.from({ length: 256 }, () => db.get(...args)));
    return say(id, 'done', {});
  }
  if (method === 'update') {
    args[2] = (values) => new Promise((resolve) => {
      merges.set(id, resolve);
      say(id, 'merge', values);
    });
  }
  try {
    if (['list', 'scan'].includes(method)) listing = db[method](...args);
    const [target, name] = method.startsWith('registers.') ? [db.registers, method.split('.')[1]] : [db, method];
    const result = ['list', 'scan', 'next'].includes(method) ? listing.next() : target[name](...args);
    say(id, 'done', method === 'ping' ? { answered: await result } : await result ?? {});
  } catch ({ name, message, code, mayApply, results, region }) {
    say(id, 'failed', { name, message, code, may_apply: mayApply, results, region });
  }
});
