# SPDX-License-Identifier: Apache-2.0
"""The Node.js client, against real nodes. It is copied to the directory BUILD, where npm installs
its dependencies."""
import shutil

import pytest

from harness.client_rules import CLIENTS, LICENCE, behind_proxies, examples, execute, publish
from harness.cluster import wait_until
from harness.manual import snippet
from harness.node_client import NPM, PACKAGE, NodeClient, install_tools
from harness.tokens import start_with_tokens


@pytest.fixture(scope='module', autouse=True)
def copied_package():
    install_tools()
    shutil.rmtree(PACKAGE / 'lib', ignore_errors=True)
    shutil.copytree(CLIENTS / 'node', PACKAGE, dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns('node_modules'))


REQUIRE = """
const { Client, sessionStore } = require('shoal-client');
sessionStore({ Store: class {} }, new Client());
"""


@pytest.mark.nightly
def test_it_installs_and_its_manual_runs_and_type_checks(cluster):
    node, = cluster.start('a')
    programs = examples(PACKAGE, node)
    from_file, push, from_git = publish(CLIENTS / 'node', cluster.directory / 'repository')
    execute(cluster.directory / 'repository', 'sh', '-c', push)
    for name, command in ('file', from_file), ('git', from_git):
        project = cluster.directory / name
        project.mkdir()
        (project / 'package.json').write_text('{}')
        execute(project, 'sh', '-c', command, npm_config_prefer_offline='true', npm_config_audit='false')
        execute(project, *NPM, 'ci')  # the lock file must lead to the package, too
        for text, output in programs:
            said = execute(project, 'node', '--input-type=module', '-e', text)
            assert said == output, said
        execute(project, 'node', '--input-type=commonjs', '-e', REQUIRE)
        assert (project / 'node_modules/shoal-client/LICENSE').read_text() == LICENCE
    for number, (text, _) in enumerate(programs):
        (PACKAGE / f'lib/example{number}.ts').write_text(text)
    express = snippet('deploy/manual/use/frameworks.md', 'js', '## Express')
    execute(PACKAGE, 'node', '--input-type=module', '-e', express, SESSION_SECRET='test')
    (PACKAGE / 'lib/express.ts').write_text(express)
    execute(PACKAGE, *NPM, 'run', 'check')


TYPED = """
import { Client, Conflict, type FollowOptions, type Read, type ScanOptions } from 'shoal-client';
import { throwaway } from 'shoal-client/testing';

export const read: Promise<Read> = new Client().get('b', 'k');
export const same: Promise<Client> = throwaway().then(({ client }) => client);
export const isConflict = (error: unknown) => error instanceof Conflict;
export async function briefly() { await using db = new Client(); return await db.ping(); }
// @ts-expect-error: the types are real, and not `any`
new Client().get('b');

// Programs for 0.13 may give the same options to a scan and to a follower.
export const follow = (options: ScanOptions) => new Client().follow('b', options);
export const scan = (options: FollowOptions) => new Client().scan('b', options);
export interface Both extends ScanOptions, FollowOptions {}
"""


@pytest.mark.nightly
def test_typescript_finds_its_types_in_commonjs_and_in_modules(tmp_path):
    shutil.copytree(CLIENTS / 'node', tmp_path / 'node_modules/shoal-client',
                    ignore=shutil.ignore_patterns('node_modules'))
    for name in 'app.cts', 'app.mts':
        (tmp_path / name).write_text(TYPED)
    execute(tmp_path, PACKAGE / 'node_modules/.bin/tsc', '--noEmit', '--strict', '--module', 'node16',
            '--lib', 'es2022', '--typeRoots', PACKAGE / 'node_modules/@types', '--types', 'node',
            '--skipDefaultLibCheck', 'app.cts', 'app.mts')


PIPELINE = """
import { deepEqual } from 'node:assert/strict';
import { Client } from 'shoal-client';

const db = new Client(process.argv[1], { timeoutMs: 30000 });
const keys = Array.from({ length: 1500 }, (_, i) => `${i}`);
await Promise.all(keys.map((key) => db.put('b', key, key)));
deepEqual(await Promise.all(keys.map(async (key) => `${(await db.get('b', key)).values}`)), keys);
"""

FRAMES = """
import { deepEqual, throws } from 'node:assert/strict';
import { encode } from '@msgpack/msgpack';
import { Framer } from './lib/framer.js';

const sized = (size) => [Buffer.alloc(size), 'x'.repeat(size), Array(size).fill(size), -size];
const messages = [null, true, 0.5, 2 ** 40, -(2 ** 40), { a: {} }, { ...Array(20).fill(1) },
  ...[0, 15, 200, 300, 66000].flatMap(sized)].map((value) => Buffer.from(encode(value)));
const stream = Buffer.concat(messages);
for (const size of [1, 7, 1000, stream.length]) {
  const [framer, found] = [new Framer(), []];
  for (let at = 0; at < stream.length; at += size) found.push(...framer.feed(stream.subarray(at, at + size)));
  deepEqual(found, messages);
}
for (const hex of ['c1', 'c67fffffff', 'df00ffffff']) {
  throws(() => [...new Framer().feed(Buffer.from(hex, 'hex'))], RangeError);
}
"""

CODEC = """
import { deepEqual } from 'node:assert/strict';
import * as library from '@msgpack/msgpack';
import { Output, decode } from './lib/msgpack.js';

const sized = (size) => [size, Buffer.alloc(size, size), 'x'.repeat(size), 'é'.repeat(size),
  Array(size).fill(size), { ...Array(size).fill(1) }, { ['k'.repeat(size)]: 1 }];
const values = [null, true, false, 0.5, -1, -200, -70000, { aba: 1, aca: 2, é: 3 },
  ...[0, 15, 16, 24, 25, 31, 32, 127, 128, 255, 256, 65535, 65536].flatMap(sized)];
const output = new Output();
for (const value of [...values, 2 ** 32, 2 ** 53 - 1]) output.write(value);
deepEqual([...library.decodeMulti(output.take())], [...values, 2 ** 32, 2 ** 53 - 1]);
deepEqual(values.map((value) => decode(Buffer.from(library.encode(value)))), values);
for (const value of [-(2n ** 63n), -1n, 0n, 2n ** 63n - 1n]) {
  output.write(value);
  deepEqual(library.decode(output.take(), { useBigInt64: true }), value);
}
deepEqual(decode(Buffer.from('cfffffffffffffffff', 'hex')), 2n ** 64n - 1n);
"""

CONVENIENCES = """
import { deepEqual, rejects, throws } from 'node:assert/strict';
import { Client } from 'shoal-client';

const [address, token] = process.argv.slice(1);
const [reports, warnings] = [[], []];
const db = Client.fromUrl(`shoal://${token}@${address}/?timeout_ms=30000`, {
  onRequest: (report) => { reports.push(report); throw new Error('of the hook'); },
  logger: { warn: (message) => warnings.push(message), info() {} },
  token: undefined,
});
deepEqual(await db.ping(), true);
await rejects(db.get('other', 'k'), { code: 'unauthorized' });
deepEqual(reports.map(({ method, node, outcome, durationMs }) => [method, node, outcome, durationMs > 0]),
  [['ping', address, 'ok', true], ['get', address, 'unauthorized', true]]);
deepEqual(warnings[0], 'shoal: onRequest failed: Error: of the hook');

const carts = db.bucket('carts.x', { codec: JSON, r: 1, w: 1, overwrite: true, ttlMs: 600000 });
await carts.put('k', ['milk']);
await carts.put('k', ['tea'], { overwrite: undefined });
deepEqual((await carts.put('k', ['jam'], { overwrite: false, returnBody: true })).values.sort(),
  [['jam'], ['tea']]);
await carts.update('k', (values) => values.flat().sort());
const { values, context } = await carts.get('k');
deepEqual(values, [['jam', 'tea']]);
const done = await carts.put('k', {}, { context });
for await (const entry of carts.list({ values: true })) deepEqual(entry.values, [{}]);
await rejects(carts.delete('k', { context: undefined }), TypeError);
deepEqual((await carts.delete('k', { context: done.context })).siblings, 0);
await rejects(db.bucket('carts.x', { w: 2 }).put('k', 'v'), { code: 'bad_request' });
throws(() => db.bucket('carts.x', { tll: 1 }), /tll/);
"""

OVERLOAD = """
import { ok } from 'node:assert/strict';
import { Schedule } from './lib/schedule.js';

const [schedule, started, time] = [new Schedule(), [], performance.now()];
const add = (name, submitted) => {
  const request = { submitted, deadline: submitted + 60000, slot: -1, start: () => started.push(name) };
  schedule.add(request);
  return request;
};
const active = Array.from({ length: 512 }, () => add('', time));
for (const [name, age] of [['late', 40000], ['older', 1], ['newest', 0]]) add(name, time - age);
schedule.remove(active[0]);
ok(started.at(-1) === 'newest', started.at(-1));
schedule.add({ submitted: time, deadline: time + 100, expire: () => process.exit() });
"""


@pytest.mark.nightly
def test_values_are_encoded_as_a_library_does_it():
    execute(PACKAGE, 'node', '--input-type=module', '-e', CODEC)


def test_hooks_and_buckets(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    execute(PACKAGE, 'node', '--input-type=module', '-e', CONVENIENCES, node.address, tokens.tokens['app'])


def test_under_overload_the_newest_request_goes_first_and_queued_ones_expire():
    execute(PACKAGE, 'node', '--input-type=module', '-e', OVERLOAD)


def test_requests_are_pipelined(cluster):
    execute(PACKAGE, 'node', '--input-type=module', '-e', PIPELINE, cluster.start('a')[0].address)


@pytest.mark.nightly
def test_only_a_series_of_small_gets_may_go_to_any_node(cluster):
    proxies = behind_proxies(cluster, 'abcd')

    def asks_the_other_node(**options):
        proxies[3].requests.clear()
        db.gets('b', 'k', **options)
        return bool(proxies[3].heard('get'))

    with NodeClient(proxies[0].address) as db:
        db.put('b', 'k', 'small', w='all')
        wait_until('any node is asked', asks_the_other_node)
        wait_until('r=1 goes to owners', lambda: not asks_the_other_node(r=1))
        db.put('b', 'k', bytes(5000), overwrite=True)
        wait_until('large values come from owners', lambda: not asks_the_other_node())


def test_messages_are_found_wherever_the_stream_is_cut():
    execute(PACKAGE, 'node', '--input-type=module', '-e', FRAMES)


LONGEST_TIMEOUT = """
import { Client } from 'shoal-client';

const db = new Client(process.argv[1], { timeoutMs: 60000 });
await db.ping();
for (let i = 0; i < 20; i++) {
  // Often, adding 60000 and subtracting this time leaves a little more.
  Object.defineProperty(performance, 'now', { value: () => 60000 + i / 7, configurable: true });
  await db.get('b', 'k');
  await db.put('b', 'k', 'v', { overwrite: true });
}
"""


def test_the_longest_timeout_is_not_rounded_past_the_limit(cluster):
    node, = cluster.start('a')
    execute(PACKAGE, 'node', '--input-type=module', '-e', LONGEST_TIMEOUT, node.address)
