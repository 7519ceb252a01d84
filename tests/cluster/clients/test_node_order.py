# SPDX-License-Identifier: Apache-2.0
"""The order of one key's writes in the Node.js client (proto/client/ORDER.md). test_write_order.py has what
all libraries share, and Go has these tests in its own package."""
import pytest

from harness import reloading
from harness.client_rules import CLIENTS, execute
from harness.client_tables import HERE
from harness.cluster import SHOAL

pytestmark = pytest.mark.quick

START = """
import { deepEqual, ok } from 'node:assert/strict';
import { Client } from './lib/client.js';

const db = new Client(process.argv[1], { timeoutMs: 30000 });
const b = db.bucket('b', { overwrite: true });
await db.ping();
"""

CONTEXTS = """
const [, { context }, cover] = await Promise.all(['1', '2', '3'].map((value) => b.put('k', value)));
deepEqual(context, Buffer.concat([Buffer.of(0x80), cover.context]));
await b.delete('k', { context });
await b.deleteMany([['k', context]]);
await b.put('k', '4', { context });
await b.putMany([['k', '5', context]]);
deepEqual((await b.get('k', { context })).values.map(String).sort(), ['3', '4', '5']);
deepEqual((await b.read('k', { context })).value.length, 3);

// A get sends the rest of the context, so the node refuses that of another key.
for (const call of ['get', 'read']) {
  deepEqual(await b[call]('other', { context }).catch(({ code }) => code), 'bad_request');
}
await b.changeSet('set', { add: 'item' });
const ofSet = Buffer.concat([Buffer.of(0x80), (await b.read('set')).context]);
deepEqual(await b.changeSet('set', { remove: 'item' }, { context: ofSet }), 1);
"""

WRONG_OPTIONS = """
for (const options of [{ ttlMs: -1 }, { ttlMs: 0.5 }, { ttlMs: 4e12 }, { ttlMs: '9' }, { ttlMs: NaN },
  { lww: 0 }, { returnBody: 0 }, { sloppy: '' }, { w: 9 }]) {
  const calls = [b.put('k', '1'), b.put('k', '2', options), b.putMany([['k', '3']], options),
    b.put('k', '4')];
  const codes = (await Promise.allSettled(calls)).map(({ reason }) => reason?.code);
  deepEqual([options, ...codes], [options, undefined, 'bad_request', 'bad_request', undefined]);
}
"""

REPLACED_ROW = """
for (const options of [{}, { overwrite: false, lww: true }]) {
  const { results } = await b.putMany([['k', Buffer.alloc(2 << 20)], ['k', 'longer'], ['k', 'last']], options)
    .catch((error) => error);
  deepEqual(results?.map(({ code }) => code), ['too_large', undefined, undefined]);
  deepEqual((await b.get('k')).values.map(String), ['last']);
}
"""

# It makes the node reload a file in which the test has raised the limit.
RAISED_LIMIT = """
const { execFileSync } = await import('node:child_process');
execFileSync(process.env.TOOL, ['--node', process.argv[1], 'reload']);
await b.putMany([['k', Buffer.alloc(2048)], ['k', 'last']]);
"""

# Writes with `lww` take no turn, so the order in which they are sent decides. The values are large, because
# a node finishes an overwrite after a delete that it has read at the same time.
LWW = """
const keys = Array.from({ length: 100 }, (_, index) => `k${index}`);
await Promise.all(keys.flatMap((key) => [
  b.delete(key, { lww: true }), b.put(key, Buffer.alloc(4000), { lww: true })]));
deepEqual((await b.getMany(keys)).filter(({ values }) => values.length === 0).length, 0);
const rows = keys.map((key) => [key, Buffer.alloc(4000)]);
await Promise.all([...keys.map((key) => b.delete(key, { lww: true })), b.putMany(rows, { lww: true })]);
deepEqual((await b.getMany(keys)).filter(({ values }) => values.length === 0).length, 0);
"""

MEMORY = """
const rows = Array.from({ length: 30000 }, (_, index) => [`k${index}`, 'value']);
const heap = () => (gc(), process.memoryUsage().heapUsed);
const sizes = [false, true].map((overwrite) => {
  const before = heap();
  db.putMany('b', rows, { overwrite }).catch(() => {});
  return (heap() - before) / rows.length;
});
ok(sizes[1] - sizes[0] < 300, `bytes for each key, without and with overwrite: ${sizes}`);
console.log(sizes.join());
process.exit();
"""


def test_it_follows_the_vectors():
    assert int(execute(HERE, 'node', 'node_order_vectors.mjs')) > 0


@pytest.mark.parametrize('program', [CONTEXTS, WRONG_OPTIONS, REPLACED_ROW, LWW, MEMORY],
                         ids=['only_reads_use_a_read_only_context', 'wrong_options_never_succeed',
                              'a_replaced_row_that_is_too_large_fails',
                              'an_overwrite_with_lww_does_not_overtake_a_delete',
                              'an_unsent_key_of_a_batch_needs_little_memory'])
def test_with_a_node(cluster, program):
    node, = cluster.start('a', loops=1)
    print(execute(CLIENTS / 'node', 'node', '--expose-gc', '--input-type=module', '-e', START + program,
                  node.address))


def test_a_replaced_row_may_be_as_large_as_a_reload_has_allowed(cluster):
    node, = cluster.start('a', loops=1, value_bytes_max='1 KiB')
    reloading.write(node, value_bytes_max='2 KiB')
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', START + RAISED_LIMIT, node.address,
            TOOL=SHOAL)
