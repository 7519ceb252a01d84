# SPDX-License-Identifier: Apache-2.0
"""Followers in ordinary programs: the manual's caches, pipelines, and waits that must not be silent."""
import base64
import json
import select
import shutil
import signal
import subprocess
import sys
import threading
import types

import pytest

from harness.admin import metrics, start_with_admin
from harness.certificates import Authority
from harness.changes import command
from harness.client_rules import CLIENTS, execute
from harness.cluster import SHOAL, SLOW_S, environment, free_port, not_installed, wait_until
from harness.go_client import driver
from harness.manual import snippet
from harness.python_client import shoal

PAGE, CACHE = 'deploy/manual/use/following.md', '## A cache that stays right'
NODE_JS = CLIENTS / 'node/lib/client.js'


@pytest.fixture
def node(cluster):
    return cluster.start('a', partitions=16, purge_delay='2 s')[0]  # A wait then ends after a second.


def test_the_python_cache_survives_a_write_during_its_fill_an_expiry_and_an_outage(node, monkeypatch):
    monkeypatch.setenv('SHOAL_NODES', node.address)
    monkeypatch.setattr(threading, 'excepthook', lambda _: None)  # The follower ends with its client.
    recipe = {}
    exec(snippet(PAGE, 'python', CACHE), recipe)
    price, cache, following = recipe['price'], recipe['cache'], recipe['following']

    def overtaken_get(*arguments, **options):
        old = db.get(*arguments, **options)
        db.put('prices', 'tea', 'new', ttl_ms=3000)
        wait_until('the slot is evicted', lambda: not cache)
        return old

    with recipe['db'] as db:
        assert following.wait(SLOW_S)
        cache.clear()  # The page's own call has filled it, if the follower was quick.
        recipe['db'] = types.SimpleNamespace(get=overtaken_get)
        assert price('tea') == []
        recipe['db'] = db
        assert price('tea') == [b'new'] and price(b'tea') is price('tea')
        wait_until('the price expires', lambda: price('tea') == [])
        node.stop()
        wait_until('reads go past the cache', lambda: not following.is_set())
        node.start()
        assert following.wait(SLOW_S)
    wait_until('the follower ends', lambda: not following.is_set())


TRIAL_OF_THE_CACHE = """
const assert = await import('node:assert/strict');
const until = async (condition) => {
  while (!await condition()) await new Promise((done) => setTimeout(done, 20));
};
await until(() => following);
db.get = async (...args) => {
  delete db.get;
  const old = await db.get(...args);
  await db.put('prices', 'thé', 'new', { ttlMs: 3000 });
  await until(() => cache.size === 0);
  return old;
};
assert.deepEqual(await price('thé'), []);
assert.equal(`${await price('thé')}`, 'new');
assert.equal(await price('thé'), await price(Buffer.from('thé')));
await until(async () => (await price('thé')).length === 0);
stop.abort();
"""


def test_the_node_js_cache_survives_a_write_during_its_fill_and_an_expiry(cluster, node):
    recipe = (CLIENTS / 'examples/cache.mjs').read_text().replace('shoal-client', str(NODE_JS))
    (cluster.directory / 'cache.mjs').write_text(recipe.replace('stop.abort();', TRIAL_OF_THE_CACHE))
    execute(cluster.directory, 'node', 'cache.mjs', SHOAL_NODES=node.address)


KEY_TABLES = """
import assert from 'node:assert/strict';
const { KeyLog, LargeMap } = await import(process.argv[2]);
const [map, log, model] = [new LargeMap(7), new KeyLog(), new Map()];
for (let step = 0, state = 1; step < 5000; step++) {
  state = state * 48271 % 0x7fffffff;
  const [key, isGone] = ['\\xff'.repeat(state % 40 * 26) + '\\0', state % 3 === 0];
  for (const each of [map, model]) isGone ? each.delete(key) : each.set(key, step);
  log.note(key, isGone);
  assert.deepEqual([map.size, map.has(key), map.get(key)], [model.size, !isGone, model.get(key)]);
}
for (const each of [map, log]) assert.deepEqual([...each.keys()].sort(), [...model.keys()].sort());
const before = process.memoryUsage().arrayBuffers;
for (let step = 0; step < 100_000; step++) for (const isGone of [false, true]) log.note(`${step}`, isGone);
global.gc();
global.gc();
assert.ok(process.memoryUsage().arrayBuffers < before + 200_000);
"""


def test_the_key_tables_of_node_js_hold_what_a_map_does_and_forget_what_is_gone(tmp_path):
    (tmp_path / 'tables.mjs').write_text(KEY_TABLES)
    execute(tmp_path, 'node', '--expose-gc', 'tables.mjs', CLIENTS / 'node/lib/following/key_tables.js')


def started(address, *words):
    return subprocess.Popen([SHOAL, '--node', address, *map(str, words)], env=environment(), bufsize=0,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def test_the_tool_saves_no_cursor_past_unread_lines_and_ends_with_its_reader(cluster, node):
    node.call('put_many', 'b', [[str(number), ''] for number in range(50)])
    file = cluster.directory / 'cursor'
    for last_line in b'changed', b'caught-up':
        with started(node.address, 'follow', 'b', '--cursor-file', file) as tool:
            next(line for line in tool.stdout if line.startswith(last_line))
            tool.stdout.close()
            assert tool.wait(SLOW_S) == -signal.SIGPIPE
        if last_line == b'changed':
            copy = cluster.directory / 'copy'
            copy.write_bytes(file.read_bytes())
            assert command(node, f'follow b --wait-ms 0 --cursor-file {copy}').count('changed') == 50


def test_a_reader_saves_the_printed_cursor(cluster, node):
    file = cluster.directory / 'cursor'
    words = f'follow b --wait-ms 0 --print-cursor --cursor-file {file}'
    node.call('put', 'b', 'old', '')
    event, cursor = command(node, words).splitlines()[-1].split('\t')
    assert event == 'cursor' and not file.exists()
    file.write_text(cursor + '\r\n')
    node.call('change', 'b', 'new', 'set', {'add': ['tea']})
    with started(node.address, *words.split(), '--json', '--values') as tool:
        change, caught_up, saved = map(json.loads, tool.stdout)
    assert change['items'] == [{'element': base64.b64encode(b'tea').decode()}]
    assert caught_up == {'event': 'caught-up'} and saved['cursor'] != cursor
    file.write_text(saved['cursor'])
    said = command(node, words).splitlines()  # A cursor may move on although no key has changed.
    assert [line for line in said if not line.startswith('cursor\t')] == ['caught-up']
    file.write_text(saved['cursor'][:-4])
    assert 'delete that file' in command(node, words, code=2)


def test_the_tool_names_the_registers_that_it_does_not_follow(node):
    node.call('register_put', 'b', 'k', 'v')
    commands = 'follow b --wait-ms 0', 'follow b --wait-ms 0 --from-now'
    for words in commands:
        assert 'there are registers; --registers follows them' in command(node, words)
    node.call('put', 'b', 'k', 'v')
    for words in commands:
        assert 'registers' not in command(node, words)


def test_a_follower_from_now_does_not_list_a_whole_bucket_of_tombstones(cluster):
    node, = start_with_admin(cluster, 'a', loops=1)
    with node.connect() as client:
        for first in range(0, 20000, 200):
            keys = [str(number) for number in range(first, first + 200)]
            client.pipeline([('put', 'jobs', key, '') for key in keys])
    command(node, 'drop jobs')

    def count_pages(words):
        name = 'shoal_requests_total{method="list",code="ok"}'
        before = metrics(node).get(name, 0)
        assert 'registers' not in command(node, words)
        return metrics(node).get(name, 0) - before

    assert count_pages('list jobs') > 3
    assert count_pages('follow jobs --from-now --wait-ms 0') == 1
    node.call('register_put', 'jobs', 'lock', '')
    assert count_pages('follow jobs --from-now --wait-ms 0') == 2


def test_the_tool_follows_registers_with_their_versions(cluster, node):
    words = f'follow b --wait-ms 0 --cursor-file {cluster.directory / "cursor"} --registers'
    node.call('put', 'b', 'plain', 'v')
    first = node.call('register_put', 'b', 'k', 'v')['version']
    assert command(node, f'{words} --values') == f'reset\nchanged\tk\t{first}\tv\ncaught-up\n'
    assert f'changed\tk\t{first}\n' in command(node, 'follow b --wait-ms 0 --registers')
    second = node.call('register_put', 'b', 'k', 'w', {'ttl_ms': 3600000})['version']
    with started(node.address, *words.split(), '--json', '--values') as tool:
        change, _ = map(json.loads, tool.stdout)
    assert (change['version'], change['values']) == (second, ['dw==']) and change['expires_ms'] > 0
    node.call('register_delete', 'b', 'k')
    assert command(node, words) == 'deleted\tk\ncaught-up\n'
    assert 'consistency' in command(node, f'{words} --consistency quorum', code=2)
    assert 'delete that file' in command(node, words.removesuffix(' --registers'), code=2)


def simplest_followers(address):
    programs = ([sys.executable, '-c', 'import shoal; list(shoal.Client().follow("b"))'],
                ['node', '--input-type=module', '-e',
                 f'import {{ Client }} from "{NODE_JS}"; for await (const _ of new Client().follow("b"));'],
                [driver(), 'follow-simply'], [SHOAL, 'follow', 'b'])
    variables = {**environment(), 'SHOAL_NODES': address, 'PYTHONPATH': CLIENTS / 'python'}
    return [subprocess.Popen(words, env=variables, stderr=subprocess.PIPE, text=True) for words in programs]


def test_a_long_wait_shows_without_logging():
    followers = simplest_followers(f'127.0.0.1:{free_port()}')
    try:
        for each in followers:
            assert select.select([each.stderr], [], [], SLOW_S)[0], each.args
            assert 'unreachable' in each.stderr.readline() and each.poll() is None
    finally:
        for each in followers:
            each.kill()
            each.communicate()


def test_forgotten_tls_ends_the_loop(cluster):
    node = cluster.add('a', **Authority(cluster.directory).issue().settings).start()
    wait_until('it serves', lambda: 'info serving' in node.log())
    followers = simplest_followers(node.address)
    try:
        for each in followers:
            assert 'requires TLS' in each.communicate(timeout=SLOW_S)[1] and each.returncode > 0
    finally:
        for each in followers:
            each.kill()
    for address, reason in (node.address, 'tls'), (f'shoals://{node.address}', 'certificate'):
        with shoal.Client(address) as db, pytest.raises(shoal.Unavailable) as caught:
            next(db.follow('b'))
        assert caught.value.details == {'reason': reason}


IN_OTHER_RUNTIMES = """
import assert from 'node:assert/strict';
import module from 'node:module';
import tls from 'node:tls';
const [library, plain, secure, caFile, certificateFile, keyFile] = process.argv.slice(2);
if (!process.versions.bun) { // Node.js plays a runtime that skips the check of the name.
  const { connect } = tls;
  tls.connect = (options) => connect({ ...options, checkServerIdentity: () => undefined });
  module.syncBuiltinESMExports();
}
const { Client } = await import(library);
async function first(node, options) {
  const db = new Client(node, options);
  return db.follow('b', { waitMs: 20000 }).next()
    .then(() => 'works', (error) => error.details.reason).finally(() => db.close());
}
const own = { caFile, certificateFile, keyFile };
assert.equal(await first(plain), 'works');
assert.equal(await first(secure, { ...own, serverName: 'db.test' }), 'works');
assert.equal(await first(secure, own), 'certificate');
assert.equal(await first(secure, { ...own, serverName: 'other.test' }), 'certificate');
assert.equal(await first(secure, { ...own, caFile: certificateFile, serverName: 'db.test' }), 'certificate');
assert.equal(await first(secure, { caFile, serverName: 'db.test' }), 'certificate');
if (!process.versions.bun) assert.equal(await first(plain, own), 'tls');
"""


@pytest.mark.parametrize('runtime', ['node', 'bun'])
def test_the_node_js_client_checks_the_name_itself(cluster, node, runtime):
    if not shutil.which(runtime):
        raise not_installed(f'{runtime} is not installed')
    root = Authority(cluster.directory)
    own = root.issue()
    secure = cluster.add('s', tls_client_ca_file=root.file, **root.issue('DNS:db.test').settings).start()
    wait_until('it serves', lambda: 'info serving' in secure.log())
    (cluster.directory / 'app.mjs').write_text(IN_OTHER_RUNTIMES)
    execute(cluster.directory, runtime, 'app.mjs', NODE_JS, node.address, secure.address, root.file, own.file,
            own.key)
