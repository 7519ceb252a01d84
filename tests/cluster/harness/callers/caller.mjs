// SPDX-License-Identifier: Apache-2.0
// Makes the requests of ../mixed_load.py through the Node.js client. That file describes the lines.
//
//     node caller.mjs CLIENTS NODE...
import { createInterface } from 'node:readline';
import { Client } from '../../../../proto/client/node/lib/client.js';

const [count, ...nodes] = process.argv.slice(2);
const clients = Array.from({ length: Number(count) }, () => new Client(nodes));

async function outcomeOf(client, call, level, bucket, key) {
  const db = clients[Number(client)];
  const options = level === 'default' ? {} : { consistency: level };
  if (call === 'get') {
    const { values } = await db.get(bucket, key, options);
    return values.some((value) => value.toString() === 'new') ? 'ok' : 'stale';
  }
  if (call === 'put') await db.put(bucket, key, 'new', options);
  else if (call === 'add') await db.add(bucket, key, 1);
  else if (call === 'register') await db.registers.put(bucket, key, 'new');
  else await db.scan(bucket, { limit: 5 }).next();
  return 'ok';
}

for await (const line of createInterface({ input: process.stdin })) {
  const [number, ...words] = line.split(' ');
  outcomeOf(...words).catch((error) => error.code).then((outcome) => console.log(number, outcome));
}
