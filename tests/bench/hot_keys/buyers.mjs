// SPDX-License-Identifier: Apache-2.0
// Makes the orders of hot_keys.py through the Node.js client. `Orders` there describes the arguments.
import { Client, Conflict, op } from '../../../proto/client/node/lib/client.js';

const [nodes, callers, seconds, bucket, product, events] = process.argv.slice(2);
const db = new Client(nodes.split(','));
let [serial, done, failed] = [0, 0, 0];

await db.ping();
const begun = performance.now();
const elapsed = () => (performance.now() - begun) / 1000;

async function buy() {
  while (elapsed() < Number(seconds)) {
    const key = `${product} ${serial++}`;
    const ops = [op.put('orders', key, 'x', { ifAbsent: true }), op.add(bucket, product, -1, { min: 0 })];
    try {
      await db.commit(events === '1' ? [...ops, op.put('outbox', key, 'x')] : ops);
      done++;
    } catch (error) {
      if (error instanceof Conflict) return;
      failed++;
    }
  }
}

await Promise.all(Array.from({ length: Number(callers) }, buy));
console.log(JSON.stringify([done, failed, elapsed()]));
await db.close();
