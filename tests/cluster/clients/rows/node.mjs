// SPDX-License-Identifier: Apache-2.0
// Makes the rows of harness/rows.py with the Node.js client. The argument names the nodes.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../../../proto/client/node/lib/client.js';

const OPTIONS = { none: {}, all: { consistency: 'all' }, dw: { dw: 1 }, ttl: { ttlMs: 3600000 }, body: { returnBody: true } };
const db = new Client(process.argv[2], { logger: { warn() {}, info() {} } });

function call([, method, batch, key, value, timeoutMs, option]) {
  const options = {
    consistency: 'quorum', timeoutMs: Number(timeoutMs), ...OPTIONS[option] ?? { requestId: Buffer.from(option, 'hex') },
  };
  const keys = Array.from({ length: batch }, (_, index) => index + 1 < batch ? `${key}.${index + 1}` : key);
  if (method === 'delete') return keys.length > 0 ? db.deleteMany('b', keys, options) : db.delete('b', key, options);
  options.overwrite = true;
  return keys.length > 0 ? db.putMany('b', keys.map((each) => [each, value]), options) : db.put('b', key, value, options);
}

function wordFor(result) {
  const last = [result.results ?? result].flat().at(-1);
  if (last instanceof Error) return last.code + (last.mayApply ? '?' : '');
  return last.context.length > 0 ? 'own' : 'ok';
}

const row = [];
for await (const line of createInterface(process.stdin)) {
  if (line) {
    row.push(line.split(' '));
    continue;
  }
  const [began, calls] = [performance.now(), []];
  for (const words of row.splice(0)) {
    const earlyMs = began + Number(words[0]) - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    calls.push(call(words).then(wordFor, wordFor));
  }
  console.log('made');
  console.log((await Promise.all(calls)).join(' '));
}
await db.close();
