// SPDX-License-Identifier: Apache-2.0
// Replays proto/vectors/order.txt with the lines of the Node.js client, and prints the number of rows. It skips those
// with cancellations, because no write of this client can be cancelled.
import { equal } from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { WriteOrder } from '../../../proto/client/node/lib/write_order.js';

const [BUCKET, KEY] = [Buffer.from('b'), Buffer.from('k')];
const OPTIONS = [{ return_body: true }, {}, { dw: 1 }]; // for each number of TERMS

let time = 0;
const dateLead = Date.now() - performance.now();
performance.now = () => time;
Date.now = () => dateLead + time;
globalThis.setTimeout = () => {}; // the rows say when a write expires

function begin(order, write) {
  const { claim } = write, times = { submitted: time, deadline: time + write.timeoutMs };
  if (write.begun) return;
  write.begun = true;
  if (!claim || !order.takesFreeTurn(claim, times)) void (write.place ?? order.placeOf(claim)).awaken(times);
}

function end(order, { claim, place }, written, mayApply) {
  if (claim) order.leave(claim, written, mayApply);
  else place.leave(written, mayApply);
}

function call(order, method, terms, size, timeoutMs) {
  const puts = method.startsWith('put');
  const write = { key: KEY, value: puts ? Buffer.alloc(size) : undefined, timeoutMs };
  const shared = order.callOf(puts ? 'put' : 'delete', BUCKET, { ...OPTIONS[terms], overwrite: puts }, (row) => begin(order, row));
  if (method.endsWith('_many')) {
    order.claim(shared, BUCKET, [Object.assign(write, { name: write.key.toString('latin1') })]);
  } else {
    write.place = order.join(shared, BUCKET, write);
    begin(order, write);
  }
  return write;
}

/** Each write has one effect, as soon as it has got its turn or has ended. */
function effectOf(write) {
  const { claim, told, place = claim.times ? { hasTurn: true } : write.begun && claim.place } = write;
  if (told || !place || !(place.hasTurn || place.ended)) return undefined;
  write.told = true;
  if (!place.result) return place.hasTurn ? 'send' : 'timeout';
  const [mark, cover] = place.result.context;
  return mark === undefined ? 'bare' : mark === 0x80 ? `by${cover}` : 'a plain context';
}

function replay(title, lines) {
  const [order, writes] = [Object.assign(new WriteOrder(), { valueBytesMax: 1024 }), []];
  for (const line of lines.filter((each) => /^\d/.test(each))) {
    const [event, effects = ''] = line.split(' -> ');
    const [at, name, id, ...numbers] = event.split(' ');
    time = Number(at);
    const write = writes[id];
    if (numbers.length > 0) writes[id] = call(order, name, ...numbers.map(Number));
    else if (name === 'wake') begin(order, write);
    else if (name === 'ok' || name === 'bare') end(order, write, { siblings: 1, context: Buffer.from(name === 'ok' ? [id] : []) });
    else end(order, write, undefined, name === 'unknown');
    const got = writes.flatMap((each, number) => [effectOf(each) ?? []].flat().map((effect) => `${number}=${effect}`));
    equal(got.join(' '), effects, `row ${title}: after '${event}', got '${got.join(' ')}' instead of '${effects}'`);
  }
  equal(order.lines.size, 0, title);
}

const rows = readFileSync(new URL('../../../proto/vectors/order.txt', import.meta.url), 'utf8').split('\nrow ').slice(1)
  .filter((row) => /^(plain|batch) /.test(row)).map((row) => row.split('\n'));
for (const [title, ...lines] of rows) replay(title, lines);
console.log(String(rows.length));
