# SPDX-License-Identifier: Apache-2.0
"""What the Python and Node.js clients tell their hooks, and what they show when they are printed."""
import asyncio
import contextvars
import dataclasses
import json

import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.node_client import camel
from harness.python_client import shoal

pytestmark = pytest.mark.quick

SECRET = '5a' * 32
NOT_READY, TOO_LARGE = ['not_ready', 'as planned', {'may_apply': False}], ['too_large', 'as planned', {}]
# The caller's context, the method, the bucket, the attempts and the code of the error.
EXPECTED = [['first', 'put', 'b', 3, None], ['second', 'put', 'c', 1, 'too_large'],
            ['third', 'list', 'd', 1, None], ['fourth', 'ping', None, 1, None]]
NODE_JS = f"""
import {{ AsyncLocalStorage }} from 'node:async_hooks';
import {{ inspect }} from 'node:util';
import {{ Client }} from './lib/client.js';

const [span, reports] = [new AsyncLocalStorage(), []];
const onRequest = ({{ method, bucket, attempts, error }}) =>
  reports.push([span.getStore(), method, bucket, attempts, error?.code]);
const db = new Client(process.argv[1], {{ timeoutMs: 30000, onRequest }});
await span.run('first', () => db.put('b', 'k', 'v'));
await span.run('second', () => db.put('c', 'k', 'v').catch(() => {{}}));
await span.run('third', () => db.list('d').next());
await span.run('fourth', () => db.ping());
const secret = Client.fromUrl('shoal://app.{SECRET}@127.0.0.1:1');
const printed = [secret, secret.bucket('b')].map(
  (each) => inspect(each, {{ depth: 9, showHidden: true }}) + JSON.stringify(each));
console.log(JSON.stringify([reports, printed.join()]));
"""


class PlannedPuts:
    def __init__(self):
        self.answers = [NOT_READY, NOT_READY, None, TOO_LARGE]

    def get(self, method):
        return self.answers.pop(0) if method == 'put' else None


def test_a_hook_gets_each_call_in_the_context_of_its_caller(cluster, patient_clients):
    def hook(report):
        assert report.node == proxy.address and report.duration_ms > 0
        reports.append([span.get(), report.method, report.bucket and report.bucket.decode(), report.attempts,
                        report.error and report.error.code])

    async def listed(db):
        return [each async for each in db.list('d')]

    async def within(name, call):
        span.set(name)
        await call

    async def with_tasks():
        async with shoal.AsyncClient(proxy.address, timeout_ms=30000, on_request=hook) as db:
            calls = db.put('b', 'k', 'v'), db.put('c', 'k', 'v'), listed(db), db.ping()
            for (name, *_), call in zip(EXPECTED, calls):
                await asyncio.gather(within(name, call), return_exceptions=True)

    proxy, = behind_proxies(cluster, 'a')
    span, reports, proxy.faults = contextvars.ContextVar('span'), [], PlannedPuts()
    with shoal.Client(proxy.address, timeout_ms=30000, on_request=hook) as db:
        for (name, *_), call in zip(EXPECTED, (lambda: db.put('b', 'k', 'v'),
                                               lambda: fails('TooLarge', '', db.put, 'c', 'k', 'v'),
                                               lambda: list(db.list('d')), db.ping)):
            span.set(name)
            call()
    proxy.faults = PlannedPuts()
    asyncio.run(with_tasks())
    assert reports == 2 * EXPECTED

    proxy.faults = PlannedPuts()
    said = execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS, proxy.address)
    reports, printed = json.loads(said)
    assert reports == EXPECTED and 'Client' in printed and SECRET not in printed


# Each call is made on a client at 'all', and `handle` is at 'one'. The text is valid in both languages, apart
# from `{...}`, which stands for keyword arguments in Python.
LEVELS = [
    ("db.get('b', 'k')", 'all'), ("db.get('b', 'k', {'consistency': 'QUORUM'})", 'quorum'),
    ("handle.get('k')", 'one'), ("handle.put('k', 'v', {'consistency': 'any'})", 'any'),
    ("db.put('b', 'k', 'v', {'overwrite': TRUE})", 'all'), ("handle.delete('k')", 'one'),
    ("db.put('b', 'k', 'v', {'dw': 1})", 'all'), ("db.add('b', 'n', 1)", 'all'), ("handle.read('n')", 'one'),
    ("db.get_many('b', ['k', 'l'])", 'all'), ("handle.delete_many(['k', 'l'])", 'one'),
    ("first(db.list('b'))", 'all'), ("first(handle.scan())", 'one'), ("first(handle.watch('k'))", 'one'),
    ("first(handle.follow())", 'one'), ("db.drop('c')", 'all'),
    ("db.get('b', 'k', {'consistency': SLOPPY})", 'sloppy_quorum'),
    ("handle.put('k', 'v', {'consistency': SLOPPY})", 'sloppy_quorum'),
    ("db.get('b', 'k', {'r': 1})", None), ("handle.put('k', 'v', {'w': 1})", None),
    ("handle.delete('k', {'r': 1})", None), ("plain.get('b', 'k')", None), ('db.ping()', None),
    ("handle.registers.put('r', 'v')", None), ("db.registers.get_many('b', ['r'])", None),
    ("first(db.registers.list('b'))", None)]
LEVELS_IN_NODE_JS = """
import { deepStrictEqual } from 'node:assert';
import { Client } from './lib/client.js';

const [reports, levels, TRUE, SLOPPY] = [[], [], true, 'sloppy_quorum'];
const options = { timeoutMs: 30000, onRequest: (report) => reports.push(report) };
const db = new Client(process.argv[1], { ...options, consistency: 'all' });
const [plain, handle] = [new Client(process.argv[1], options), db.bucket('b', { consistency: 'one' })];
const first = async (iterable) => { for await (const _ of iterable) break; };
for (const call of JSON.parse(process.argv[2])) {
  await eval(call);
  levels.push([...new Set(reports.splice(0).map((report) => report.consistency))]);
}
await Promise.all(['u', 'v', 'w'].map((value) => db.put('b', 'k', value, { overwrite: true })));
deepStrictEqual(reports.map((report) => report.consistency), ['all', 'all', 'all']);
const unsent = reports.find((report) => report.attempts === 0);  // a later overwrite has taken its place
deepStrictEqual(unsent,
  { method: 'put', node: undefined, durationMs: unsent.durationMs, outcome: 'ok', bucket: 'b', attempts: 0 });
console.log(JSON.stringify(levels));
"""


def test_a_report_names_the_level_of_its_call(cluster, patient_clients):
    node, = cluster.start('a')
    reports, expected = [], [[level] for _, level in LEVELS]
    with shoal.Client(node.address, timeout_ms=30000, on_request=reports.append, consistency='all') as db, \
            shoal.Client(node.address, timeout_ms=30000, on_request=reports.append) as plain:
        names = {'db': db, 'plain': plain, 'handle': db.bucket('b', consistency='one'), 'TRUE': True,
                 'SLOPPY': 'sloppy_quorum', 'first': lambda iterable: next(iter(iterable))}
        for call, level in LEVELS:
            reports.clear()
            eval(call.replace('{', '**{'), names)
            assert {(each.consistency, type(each.consistency)) for each in reports} == {
                (level, type(level))}, call
    calls = json.dumps([camel(call) for call, _ in LEVELS])
    said = execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', LEVELS_IN_NODE_JS, node.address,
                   calls)
    assert json.loads(said) == expected


def test_programs_still_construct_unpack_and_compare_a_report_of_eight_fields(cluster):
    node, = cluster.start('a')
    reports = []
    with shoal.Client(node.address, timeout_ms=30000, on_request=reports.append) as db:
        db.get('b', 'k', consistency='one')
    report, = reports
    method, address, duration_ms, outcome, unfit, bucket, attempts, error = dataclasses.astuple(report)
    made = shoal.Report('get', node.address, duration_ms, 'ok', None, b'b', 1, None)
    assert made == report == shoal.Report(**dataclasses.asdict(report)) and hash(made) == hash(report)
    assert (report.consistency, made.consistency) == ('one', None)


def test_printing_a_python_client_shows_no_token():
    for kind in shoal.Client, shoal.AsyncClient:
        db = kind.from_url(f'shoal://app.{SECRET}@127.0.0.1:1')
        for each in db, db.bucket('b'), db.registers, db.lock('b', 'k'):
            assert SECRET not in f'{each} {each!r} {vars(each)}'
