// SPDX-License-Identifier: Apache-2.0
// Makes calls through the Node.js client of the tree SOURCE. ../calling.py describes the lines.
//
//     node caller.mjs SOURCE CLIENTS NODE...
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';

const [source, count, ...nodes] = process.argv.slice(2);
const { Client } = await import(pathToFileURL(`${source}/proto/client/node/lib/client.js`));
const clients = Array.from({ length: Number(count) }, () => new Client(nodes));
const batchOf = (key, length = 10) => Array.from({ length }, (_, i) => `${key}${i}`);

async function outcomeOf(client, call, level, bucket, key, timeoutMs, dw, size) {
  const db = clients[Number(client)];
  const value = 'new'.padEnd(Number(size), '.');
  const options = {
    ...(level !== 'default' && { consistency: level }),
    ...(timeoutMs !== '0' && { timeoutMs: Number(timeoutMs) }),
    ...(dw !== '0' && { dw: Number(dw) }),
  };
  const result = await {
    get: () => db.get(bucket, key, options),
    put: () => db.put(bucket, key, value, options),
    overwrite: () => db.put(bucket, key, value, { ...options, overwrite: true }),
    lww: () => db.put(bucket, key, value, { ...options, lww: true }),
    delete: () => db.delete(bucket, key, options),
    add: () => db.add(bucket, key, 1, options),
    get_many: () => db.getMany(bucket, batchOf(key), options),
    put_many: () => db.putMany(bucket, batchOf(key).map((each) => [each, value]), { ...options, lww: true }),
    import: () => db.putMany(bucket, batchOf(key, 1000).map((each) => [each, value]), { ...options, lww: true }),
    register: () => db.registers.put(bucket, key, value, options),
    register_get: () => db.registers.get(bucket, key, options),
    register_add: () => db.registers.add(bucket, key, 1, options),
    scan: () => db.scan(bucket, { ...options, limit: 5 }).next(),
  }[call]();
  return call !== 'get' || result.values.some((each) => each.toString() === value) ? 'ok' : 'stale';
}

function codeOf(error) {
  if (error instanceof TypeError) throw error;
  return error.code;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [number, ...words] = line.split(' ');
  outcomeOf(...words).catch(codeOf).then((outcome) => console.log(number, outcome));
}
