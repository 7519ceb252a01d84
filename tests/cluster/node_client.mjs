// SPDX-License-Identifier: Apache-2.0
// Lets node_client.py call the Node.js client, by lines of JSON. Bytes are written {"hex": ...}.
import { createInterface } from 'node:readline';
import { Client } from 'shoal-client';

const db = new Client(...JSON.parse(process.argv[2]));
const merges = new Map();
let listing;

function say(...message) {
  console.log(JSON.stringify(message, (_, value) =>
    value?.type === 'Buffer' ? { hex: Buffer.from(value).toString('hex') } : value));
}

createInterface(process.stdin).on('line', async (line) => {
  const [id, method, ...args] = JSON.parse(line, (_, value) =>
    value?.hex === undefined ? value : Buffer.from(value.hex, 'hex'));
  if (method === 'merged') return merges.get(id)(args[0]);
  if (method === 'update') {
    args[2] = (values) => new Promise((resolve) => {
      merges.set(id, resolve);
      say(id, 'merge', values);
    });
  }
  try {
    if (method === 'list') listing = db.list(...args);
    const result = ['list', 'next'].includes(method) ? listing.next() : db[method](...args);
    say(id, 'done', await result ?? {});
  } catch ({ name, message, code, mayApply }) {
    say(id, 'failed', { name, message, code, may_apply: mayApply });
  }
});
