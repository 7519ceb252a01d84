# SPDX-License-Identifier: Apache-2.0
"""Every method of rpc_methods.h reaches the node through the four libraries, HTTP and the tool, unless
client_methods.txt gives a reason. Each line of that table has a bucket of its own."""
import asyncio
import collections
import re
import socket
import types

import pytest

from harness import cluster as processes, gateway, mistakes
from harness.client_rules import CLIENTS, behind_proxies
from harness.client_tables import paragraphs
from harness.python_client import shoal

pytestmark = pytest.mark.quick

# Only nodes send the steps of a transaction.
PARAMETERS = dict(re.findall(r'^ +X\(\w+, +"(\w+)", +\w+, +(\w+),(?! +RPC_STEP,)',
                             (CLIENTS / '../wire/rpc_methods.h').read_text(), re.M))
WAYS = {'python': mistakes.run_python, 'node': mistakes.run_node_js, 'go': mistakes.run_go,
        'c': mistakes.run_c, 'http': mistakes.run_http, 'tool': mistakes.run_tool}
each_way = pytest.mark.parametrize('way', [
    pytest.param(way, marks=pytest.mark.slow) if way in ('go', 'http', 'tool') else way for way in WAYS])
Line = collections.namedtuple('Line', 'method changes way code')
LINES = [Line(head.split()[0], head.endswith(' changes'), way, code)
         for head, *rest in paragraphs('client_methods.txt')
         for ways, code in (line.split(maxsplit=1) for line in rest) for way in ways.split(',')]


def has_code(line):
    return line.code != '(itself)' and not line.code.startswith('- ')


def run(cluster, node, way, lines):
    """Returns the code and the message of each line. The line at position n has the bucket bn."""
    (cluster.directory / 'keys').write_text('k\nl\n')
    cases = [{'code': line.code, 'B': f'b{number}', 'STALE': [], 'FRESH': [], 'OLD': 0, 'NOW': 0,
              'KEYS_FILE': str(cluster.directory / 'keys'), 'BACKUPS': str(cluster.directory / 'backups')}
             for number, line in enumerate(lines)]
    return [(code, message) for code, message, _ in WAYS[way](cluster, node, cases)]


def test_each_method_has_a_line_for_each_way():
    assert {(line.method, line.way) for line in LINES} == {(name, way) for name in PARAMETERS for way in WAYS}


@each_way
def test_each_method_reaches_the_node(cluster, way):
    def arrived(method, bucket):
        return any(PARAMETERS[method] in ('NOTHING', 'PACKED')
                   or (params[0][0]['bucket'] if PARAMETERS[method] == 'ITEMS' else params[0])
                   in (bucket, bucket.encode())
                   for params in proxy.heard(method))

    proxy, = behind_proxies(cluster, 'a')
    lines = [line for line in LINES if line.way == way and has_code(line)]
    for number, line in enumerate(lines):
        if line.method.startswith('delete'):  # A delete that has read nothing is not sent.
            proxy.node.call('put_many', f'b{number}', [['k', 'v'], ['l', 'v']])
    outcomes = run(cluster, proxy, way, lines)
    missing = [(line, outcome) for number, (line, outcome) in enumerate(zip(lines, outcomes, strict=True))
               if not arrived(line.method, f'b{number}')]
    missing += [line for line in LINES
                if (line.way, line.code) == (way, '(itself)') and not proxy.heard(line.method)]
    assert not missing, '\n'.join(map(str, missing))


@each_way
def test_a_call_that_was_never_sent_may_not_apply(cluster, way, monkeypatch):
    """The node takes connections, but answers no greeting."""
    for module in mistakes, gateway:
        monkeypatch.setattr(module, 'REQUEST_TIMEOUT_MS', 20)
    monkeypatch.setattr(processes, 'TOOL', (processes.SHOAL, '--timeout-ms', '20'))
    monkeypatch.setitem(shoal.Client.__init__.__kwdefaults__, 'timeout_ms', 20)
    lines = [line for line in LINES if line.way == way and line.changes and has_code(line)]
    with socket.create_server(('127.0.0.1', 0)) as silent:
        node = types.SimpleNamespace(address=f'127.0.0.1:{silent.getsockname()[1]}', is_silent=True)
        outcomes = run(cluster, node, way, lines)
    wrong = [(line, code, message) for line, (code, message) in zip(lines, outcomes, strict=True)
             if not re.search('timeout|unreachable', message if way == 'tool' else code) or code[-1] == '?']
    assert lines and not wrong, '\n'.join(map(str, wrong))


@pytest.mark.parametrize('withheld', ['get_many', 'put_many', 'register_put_many'])
def test_a_batch_that_python_closes_may_apply_once_its_writes_are_sent(cluster, withheld):
    async def close_during_the_call():
        async with shoal.AsyncClient(proxy.address) as db:
            call = asyncio.ensure_future(db.registers.put_many('b', items) if 'register' in withheld
                                         else db.put_many('b', items, overwrite=True))
            await asyncio.to_thread(processes.wait_until, 'it is sent', lambda: proxy.heard(withheld))
        await call

    proxy, = behind_proxies(cluster, 'a')
    proxy.faults[withheld], items = b'', {'k': 'v', 'l': 'v'}
    with pytest.raises(shoal.ShoalError, match='closed') as failure:
        asyncio.run(close_during_the_call())
    assert failure.value.may_apply == (withheld != 'get_many')
