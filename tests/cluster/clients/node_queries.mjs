// SPDX-License-Identifier: Apache-2.0
// Runs the queries of test_query_libraries.py through each form of scan.
import assert from 'node:assert/strict';
import { BadRequest, Client, MISSING } from '../../../proto/client/node/lib/client.js';

const { indexes, queries } = JSON.parse(process.argv[2], (_, value) => /^\d{20}$/.test(value) ? BigInt(value) : value);
const OPEN = { where: { status: 'open' }, orderBy: 'created' };
const db = new Client(null, { timeoutMs: 30000 });
const handle = db.bucket('tickets', { codec: JSON, consistency: 'quorum' });

async function all(entries) {
  const found = [];
  for await (const entry of entries) found.push(entry);
  return found;
}

function optionsOf({ where, ...rest }) {
  const named = Object.entries(rest).map(([name, value]) => [name.replace(/_(.)/, (_, letter) => letter.toUpperCase()), value]);
  const marked = where && Object.entries(where).map(([field, value]) => [field, value ?? MISSING]);
  return { ...Object.fromEntries(named), ...where && { where: Object.fromEntries(marked) } };
}

async function checkQueries(scan, letter) {
  for (const [query, numbers] of queries) {
    const found = await all(scan(optionsOf(query)));
    assert.deepEqual([query, found.map(({ key }) => String(key))], [query, [...numbers].map((each) => letter + each)]);
  }
  const [first, ...rest] = await all(scan({ ...OPEN, values: true }));
  assert.deepEqual(await all(scan({ ...OPEN, values: true, cursor: first.cursor })), rest);
  assert.equal(typeof first.cursor, 'string');
  assert.equal((await all(scan({ ...OPEN, cursor: undefined }))).length, 3);
  assert((await all(scan())).every((entry) => !('cursor' in entry)));
  for (const [query, reason] of [[{ orderBy: 'tea' }, 'no_index'], [{ ...OPEN, cursor: 'ä' }, 'bad_cursor'],
    [{ ...OPEN, cursor: 'q'.repeat(3000) }, 'bad_cursor'], [{ where: { status: 'done' }, cursor: first.cursor }, 'bad_cursor']]) {
    await assert.rejects(all(scan(query)), (error) => error instanceof BadRequest && error.details.reason === reason);
  }
  return first;
}

for (const fields of [...indexes, 'id']) assert.equal(await db.declareIndex('tickets', fields), undefined);
await db.declareIndex('orders', 'items[].sku');
const listed = indexes.map((fields) => ({ bucket: Buffer.from('tickets'), fields }));
assert.deepEqual(await db.indexes('tickets'), listed);
assert.deepEqual(await db.indexes(), [...listed, { bucket: Buffer.from('orders'), fields: ['items.sku[]'] }]);

await checkQueries((query) => db.scan('tickets', query), 't');
await checkQueries((query) => db.registers.scan('tickets', query), 'T');
assert.equal((await checkQueries((query) => handle.scan(query), 't')).values[0].created, 1);
assert.equal((await checkQueries((query) => handle.registers.scan(query), 'T')).value.created, 1);

for (const encode of [String, (ticket) => ticket.toText(), (ticket) => `\uFEFF${JSON.stringify(ticket)}`]) {
  assert.equal((await all(db.bucket('tickets', { codec: { encode, decode: String } }).scan(OPEN))).length, 3);
}
assert.equal((await all(db.bucket('tickets').scan(OPEN))).length, 3);

assert.deepEqual([await db.dropIndex('tickets', 'id'), await db.dropIndex('tickets', ['id'])], [true, false]);
await assert.rejects(all(handle.scan({ where: { id: 0 } })), /declareIndex\('tickets', \['id'\]\)/);
await assert.rejects(all(db.scan("a', 'b", { where: { c: 0 }, orderBy: 'd' })), /declareIndex\('a\\', \\'b', \['c', 'd'\]\)/);
const advised = { where: { tags: 'b' }, orderBy: 'created' };
const { message } = await all(handle.scan(advised)).catch((error) => error);
await new Function('db', `return db.${/declareIndex\(.*\)/.exec(message)[0]}`)(db);
assert.deepEqual((await all(handle.scan(advised))).map(({ key }) => String(key)), ['t2', 't1']);
await db.declareIndex('tickets', 'id');
for (const [mistake, words, corrected, keys] of [
  [{ where: { owner: null } }, /MISSING for a null/, { where: { owner: MISSING } }, 't2,t3'],
  [{ where: { id: 2 ** 64 - 2 } }, /give a BigInt/, { where: { id: 2n ** 64n - 2n } }, 't2'],
  [{ cursor: 't4' }, /goes on with 'after'/, { after: 't4' }, 't5']]) {
  await assert.rejects(all(handle.scan(mistake)), words);
  assert.equal((await all(handle.scan(corrected))).map(({ key }) => key).join(), keys);
}
for (const fields of [[], 'a..b', ['a', 'a']]) await assert.rejects(db.declareIndex('tickets', fields), BadRequest);
for (const fields of [undefined, [['a']]]) await assert.rejects(db.declareIndex('tickets', fields), TypeError);
await assert.rejects(db.declareGroups('tickets', '/'), { code: 'refused', bucket: 'tickets', mayApply: false });
await db.close();
