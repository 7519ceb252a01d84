# SPDX-License-Identifier: Apache-2.0
"""Runs client_mistakes.txt through every library, the gateway and the tool."""
import functools
import json
import time

import pytest

from harness import mistakes
from harness.client_tables import paragraphs
from harness.cluster import wait_voting
from harness.exports import export_of, imported, tool
from harness.redis_port import start

pytestmark = pytest.mark.quick
KEYS = {'a': 'a/1', 'b': 'b/1'}
WAYS = {
    'python': mistakes.run_python,
    'python-handle': functools.partial(mistakes.run_python, handle=True),
    'python-asyncio': functools.partial(mistakes.run_python, awaited=True),
    'python-asyncio-handle': functools.partial(mistakes.run_python, awaited=True, handle=True),
    'node': mistakes.run_node_js,
    'node-handle': functools.partial(mistakes.run_node_js, kind='handle'),
    'go': mistakes.run_go, 'c': mistakes.run_c, 'http': mistakes.run_http, 'tool': mistakes.run_tool,
}


def lines():
    for head, *rest in paragraphs('client_mistakes.txt'):
        title, word, meant, harm = map(str.strip, head.split('|'))
        for way, outcome, code in (line.split(maxsplit=2) for line in rest):
            assert way in WAYS, code
            lost = {'refused': '', 'conflict': '', 'obeyed': meant, 'warns': harm}[outcome]
            yield way, title, word, outcome, lost, code


def prepare(node, bucket):
    """Returns the values of the names that the lines use."""
    stale = node.call('put', bucket, 'a/1', 'old')['context']
    old = node.call('register_put', bucket, 'a/1', 'old')['version']
    node.call('put', bucket, 'a/1', 'new', {'context': stale})
    fresh = node.call('put', bucket, 'b/1', 'new')['context']
    for key in KEYS.values():
        node.call('register_put', bucket, key, 'new')
    return {'B': bucket, 'STALE': list(stale), 'FRESH': list(fresh), 'OLD': old,
            'NOW': int(time.time() * 1000)}


def lost_in(node, bucket):
    plain = [name for name, key in KEYS.items() if b'new' not in node.call('get', bucket, key)['values']]
    registers = [name.upper() for name, key in KEYS.items()
                 if node.call('register_get', bucket, key).get('value') != b'new']
    return ' '.join(plain + registers)


def outcome_of(code, warnings):
    if code == 'ok':
        return {0: 'ok', 1: 'warns'}.get(len(warnings), 'warns again')
    return 'refused' if code == 'bad_request' else code


@pytest.mark.parametrize('way', [pytest.param(way, marks=pytest.mark.slow) if way in ('go', 'http') else way
                                 for way in WAYS])
def test_a_mistake_is_obeyed_refused_or_warned_of(cluster, way):
    node, = cluster.start('a', n_max=1)
    wait_voting([node])
    own = [line[1:] for line in lines() if line[0] == way.split('-')[0]]
    cases = [{'code': line[-1], **prepare(node, f'b{number}')} for number, line in enumerate(own)]
    wrong = []
    for (title, word, outcome, lost, _), case, (code, message, warnings) in zip(
            own, cases, WAYS[way](cluster, node, cases), strict=True):
        got = outcome_of(code, warnings), lost_in(node, case['B'])
        said = {'refused': message, 'warns': ''.join(warnings)}.get(outcome)
        if got != ('ok' if outcome == 'obeyed' else outcome, lost) or (
                said is not None and word.lower() not in said.lower()):
            wrong.append(f'{title}: {outcome} {case["code"]}: got {got} {message} {warnings}')
    assert own and not wrong, '\n'.join(wrong)


def test_redis_commands_and_imports_may_have_a_ttl_that_looks_like_a_unix_time(cluster):
    (node,), gateway = start(cluster, names='a')
    now = int(time.time() * 1000)
    redis = gateway.connect()
    assert redis('set', 'k', 'v', 'px', now) == 'OK' and abs(redis('pttl', 'k') - now) < 600_000
    assert sum(imported(node, export_of(('k', {'value': 'v', 'expires_ms': 2 * now}))).values()) > 0
    assert node.call('get', 'b', 'k')['values'] == [b'v']


def test_a_restore_may_have_a_ttl_that_looks_like_a_unix_time(cluster):
    node, = cluster.start('a', n_max=1)
    wait_voting([node])
    now, backups = int(time.time() * 1000), cluster.directory / 'backups'
    node.call('put', 'b', 'k', 'v', {'ttl_ms': now})
    node.call('register_put', 'b', 'r', 'v', {'ttl_ms': now})
    tool(node, 'backup', backups)
    tool(node, 'restore', backups, '--bucket', 'b', '--as', 'c')
    rows = [json.loads(line) for line in tool(node, 'export', 'c').stdout.splitlines()]
    expiries = [value['expires_ms'] for row in rows for value in row.get('values', [])]
    assert expiries == [pytest.approx(2 * now, abs=600_000)] * 2, rows
