// SPDX-License-Identifier: Apache-2.0
// Makes the rows of harness/rows.py with the Node.js client. The argument names the nodes.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from '../../../../proto/client/node/lib/client.js';

const OPTIONS = { none: {}, all: { consistency: 'all' }, dw: { dw: 1 }, ttl: { ttlMs: 3600000 }, body: { returnBody: true } };
const db = new Client(process.argv[2], { logger: { warn() {}, info() {} } });

async function callWithContext(method, batch, key, value, context, options) {
  if (method === 'get') return `values:${(await db.get('b', key, { ...options, context })).values.join()}`;
  if (method === 'put') return batch ? db.putMany('b', [[key, value, context]], options) : db.put('b', key, value, { ...options, context });
  return batch ? db.deleteMany('b', [[key, context]], options) : db.delete('b', key, { ...options, context });
}

function call([, method, batch, key, value, timeoutMs, option]) {
  const options = { consistency: 'quorum', timeoutMs: Number(timeoutMs) };
  if (option.startsWith('context=')) {
    return callWithContext(method, Number(batch), key, value, Buffer.from(option.split('=')[1], 'hex'), options);
  }
  Object.assign(options, OPTIONS[option] ?? { requestId: Buffer.from(option, 'hex') });
  const keys = Array.from({ length: batch }, (_, index) => index + 1 < batch ? `${key}.${index + 1}` : key);
  if (method === 'delete') return keys.length > 0 ? db.deleteMany('b', keys, options) : db.delete('b', key, options);
  options.overwrite = true;
  return keys.length > 0 ? db.putMany('b', keys.map((each) => [each, value]), options) : db.put('b', key, value, options);
}

function wordFor(result) {
  if (typeof result === 'string') return result;
  const last = [result.results ?? result].flat().at(-1);
  if (last instanceof Error) return last.code + (last.mayApply ? '?' : '');
  return `done:${last.context.toString('hex')}`;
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
