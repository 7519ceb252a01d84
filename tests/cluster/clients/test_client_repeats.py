# SPDX-License-Identifier: Apache-2.0
"""Tests the four client libraries against the cases of client_repeats.txt. The tool stands for
libshoal."""
import base64
import contextlib
import json

import pytest

from harness.client_rules import behind_proxies
from harness.client_tables import rows
from harness.cluster import shoal as tool
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD
from harness.python_client import shoal
from harness.ways import Go

pytestmark = pytest.mark.quick

TIMEOUT_MS = 30000
AHEAD_MS = 2000
ASKED_AGAIN = ('ok', 'lost', 'garbage', 'not_ready', 'unknown', 'timeout', 'too_large', 'unknown?', 'stale@',
               'too_many_siblings')
TURNS_MS = {'limited': 2, 'limited_long': TIMEOUT_MS}
TYPES = 'counter', 'set', 'map'
INCREMENTS = 'counter_add', 'counter_add-wide', 'map_add', 'map_reset'


def words(text):
    return [word for each in text.split() for word, _, count in [each.partition('*')]
            for _ in range(int(count or 1))]


def key_for(request):
    kind = request.partition('_')[0]
    return kind if kind in TYPES else 'sum' if request == 'register_add' else 'k'


def cases():
    return [(request, words(answers), words(calls), result)
            for request, answers, calls, result in rows('client_repeats.txt')]


def time_of(options):
    return int.from_bytes(options['request_id'][:6], 'big')


class Script:
    """The faults of one proxy. All proxies share the answers that are left, and the list of calls."""

    def __init__(self, proxy, answers, calls):
        self.proxy, self.answers, self.calls = proxy, answers, calls

    def get(self, method):
        name = method.removeprefix('register_')
        if name not in ('get', 'put', 'delete', 'add', 'change'):
            return None
        answer = self.answers.pop(0) if self.answers else 'ok'
        options = self.proxy.heard(method)[-1][-1]
        self.calls.append((self.proxy, name, options if isinstance(options, dict) else {}, answer))
        details = {} if name == 'get' else {'may_apply': answer.endswith('?')}
        if '@' in answer:
            details['after_ms'] = time_of(options) + AHEAD_MS
        if answer == 'conflict':
            details['version'] = 7
        error = [answer.rstrip('?@'), 'as the case says', details]
        if answer in TURNS_MS:
            error[0] = 'overloaded'
            details.update(reason='rate_limit', retry_after_ms=TURNS_MS[answer])
        return {'ok': None, 'lost': WITHHOLD, 'garbage': b'\xc1'}.get(answer, error)


def word_for(method, options):
    if options.get('head'):
        return 'head'
    return method + '!' * bool(options.get('retry'))


def check_writes(request, calls):
    writes = [(options, answer) for _, method, options, answer in calls if method != 'get']
    assert all(options['deadline_ms'] > 0 for options, _ in writes)
    for (one, answer), (other, _) in zip(writes, writes[1:]):
        if answer == 'stale@':
            assert time_of(other) > time_of(one) + AHEAD_MS
        else:
            assert answer == 'too_many_siblings' or one.get('context') == other.get('context')
            assert request in INCREMENTS or one['request_id'] == other['request_id']


def check(cluster, perform, column):
    proxies = behind_proxies(cluster, 'abcde')
    node, addresses = proxies[0].node, ','.join(proxy.address for proxy in proxies)
    for request, answers, expected, result in cases():
        node.call('put', 'b', 'k', 'before', {'w': 3})
        calls, left = [], list(answers)
        for proxy in proxies:
            proxy.faults = Script(proxy, left, calls)
        code, may_apply = perform(addresses, request, node.call('get', 'b', key_for(request))['context'])
        seen = [word_for(method, options) for _, method, options, _ in calls], code, bool(may_apply)
        assert seen == (expected, result.rstrip('?').split('/')[column], result.endswith('?')), \
            (request, answers, seen)
        check_writes(request, calls)
        for number, (proxy, *_, answer) in enumerate(calls):
            asked_again = proxy in (call[0] for call in calls[number + 1:])
            assert answer in ASKED_AGAIN or answer in TURNS_MS or not asked_again, answers


def with_package(connect):
    def perform(nodes, request, context):
        method, arguments, options = {
            'get': ('get', [], {}), 'put': ('put', ['v'], {}),
            'overwrite': ('put', ['v'], {'overwrite': True}), 'delete': ('delete', [], {}),
            'delete-read': ('delete', [], {'context': context}),
            'register_get': ('get', [], {}), 'register_put': ('put', ['v'], {}),
            'register_add': ('add', [1], {}), 'counter_add': ('add', [1], {}),
            'put-wide': ('put', ['v'], {'w': 'each_quorum'}),
            'counter_add-wide': ('add', [1], {'w': 'each_quorum'}),
            'set_add': ('change_set', [], {'add': ['e']}),
            'set_remove': ('change_set', [], {'remove': ['e']}),
            'set_remove-read': ('change_set', [], {'remove': ['e'], 'context': context}),
            'map_set': ('change_map', [], {'set': {'f': 'v'}}),
            'map_add': ('change_map', [], {'add': {'n': 1}}),
            'map_reset': ('change_map', [], {'remove': ['n'], 'add': {'n': 1}})}[request]
        with connect(nodes, timeout_ms=TIMEOUT_MS) as db:
            try:
                calls = db.registers if request.startswith('register_') else db
                getattr(calls, method)('b', key_for(request), *arguments, **options)
                return 'ok', False
            except Exception as error:
                return error.code, error.may_apply
    return perform


def with_tool(nodes, request, context):
    seen = base64.b64encode(context).decode()
    command, *more = {
        'get': ['get'], 'put': ['put', 'v', '--sibling'], 'overwrite': ['put', 'v'], 'delete': ['del'],
        'delete-read': ['del', '--context', seen],
        'register_get': ['register get'], 'register_put': ['register put', 'v'],
        'register_add': ['register add', '1'], 'counter_add': ['counter add'],
        'put-wide': ['put', 'v', '--sibling', '--w=each_quorum'],
        'counter_add-wide': ['counter add', '--w=each_quorum'],
        'set_add': ['set add', 'e'], 'set_remove': ['set remove', 'e'],
        'set_remove-read': ['set remove', 'e', '--context', seen],
        'map_set': ['map set', 'f', 'v'], 'map_add': ['map add', 'n'],
        'map_reset': ['map add', 'n', '--reset']}[request]
    said = tool(*command.split(), 'b', key_for(request), *more, '--json', '--timeout-ms', TIMEOUT_MS,
                variables={'SHOAL_NODES': nodes})
    error = json.loads(said.stdout).get('error', {'code': 'ok'})
    return error['code'], error.get('may_apply')


def test_libshoal(cluster):
    check(cluster, with_tool, -1)


def test_python(cluster):
    check(cluster, with_package(shoal.Client), 0)


def test_node_js(cluster):
    def connect(nodes, timeout_ms):
        process.replace(nodes, timeout_ms=timeout_ms)
        return contextlib.nullcontext(process)

    with NodeClient('127.0.0.1:1') as process:
        check(cluster, with_package(connect), 0)


@pytest.mark.nightly
def test_go(cluster):
    def perform(nodes, request, context):
        name, _, variant = request.partition('-')
        options = {'': {}, 'read': {'context': list(context)}, 'wide': {'w': 'each_quorum'}}[variant]
        way('open', f'shoal://{nodes}?timeout_ms={TIMEOUT_MS}', '', {})
        return way(name.removeprefix('counter_'), 'b', key_for(request), options).code, way.may_apply

    with contextlib.closing(Go()) as way:
        check(cluster, perform, 0)
