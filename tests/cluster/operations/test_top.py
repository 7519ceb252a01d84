# SPDX-License-Identifier: Apache-2.0
"""shoal top, and who may learn the names of keys and clients."""
import base64
import itertools
import json

from harness.admin import ask, start_with_admin
from harness.cluster import Client, shoal, wait_until, wait_whole
from harness.loops import add_with_loops
from harness.tokens import start_with_tokens


def test_the_tool_adds_up_all_loops_and_names_a_missing_node(cluster):
    nodes = first, second, third = add_with_loops(cluster, [2, 1, 1])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    top = 'top', '--node', second.address
    attempts = itertools.count()

    def counted_once():
        key = b'hot \n\xff%d' % next(attempts)
        for port in first.client_port, first.client_port + 1, second.client_port:
            with Client(port) as client:
                client.pipeline([('get', 'b', key), ('get', 'b', key), ('put', 'b', key, 'v')])
        rows = json.loads(shoal(*top, '--json').stdout)['keys']
        return ((key, 6, 3) in [(base64.b64decode(row['key']), row['gets'], row['writes']) for row in rows]
                and r'  b hot\x20\x0a\xff' in shoal(*top).stdout)
    wait_until('each request is counted once', counted_once)

    first.call('get', 'b', 'k')
    third.kill()
    partial = shoal(*top)
    assert partial.returncode == 0 and 'requests to c are missing' in partial.stderr, partial
    assert f':{first.client.socket.getsockname()[1]} at a\n' in partial.stdout, partial
    assert not shoal(*top, '--no-route').stderr


def test_a_token_sees_only_its_buckets_and_only_an_admin_sees_clients(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    for bucket in 'carts.eu', 'payroll':
        node.call('get', bucket, 'k')
    everything = node.call('top')
    node.call('hello', {'token': tokens.tokens['app']})
    own = node.call('top')
    assert len(everything['keys']) == 2 and everything['clients'][0]['token'] == 'chief', everything
    assert [row['bucket'] for row in own['keys']] == [b'carts.eu'], own
    assert own['requests'] == 1 and own['clients'] is None, own


def test_the_admin_port_names_nothing_by_default(cluster):
    node, = start_with_admin(cluster, 'a')

    def ranked():
        node.call('get', 'sessions', 'secret')
        top = json.loads(ask(node, '/dashboard.json')[1])['top']
        return top['keys'] + top['clients']
    rows = wait_until('the request is counted', ranked)
    assert [set(row) for row in rows] == [{'gets', 'writes', 'mean_us', 'max_us'}] * 2, rows
