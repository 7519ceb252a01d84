# SPDX-License-Identifier: Apache-2.0
"""Gets that wait for a change answer as deploy/manual/use/waiting.md says."""
import socket
import time

import msgpack
import pytest

from harness import changes
from harness.cluster import Refused, free_port, located, refused, wait_whole, with_timeout, without_repeats
from harness.loops import add_with_loops
from harness.tokens import start_with_tokens
from harness.waiting import wait_for_waiters

LONG = 60000
SOON_S = 3  # a node reads the key every 4 to 5 s anyway


def park(node, method, key, **options):
    """A connection whose request waits, and has read the key once."""
    if not options.keys() & {'context', 'version'}:
        options['version'] = node.call(method, 'b', key, {**options, 'wait_ms': 0})['version']
    client = node.connect()
    client.send(method, 'b', key, {'wait_ms': LONG, **options})
    assert not client.call(method, 'b', key, {**options, 'wait_ms': 1})['changed']
    return client


def woken(client):
    with client:
        client.socket.settimeout(SOON_S)
        answer = client.receive()[1]
    assert not isinstance(answer, Refused) and answer['changed'], answer
    return answer


def check_keys(node, writer, key):
    waiting = park(node, 'get', key)
    writer.call('put', 'b', key, 'one', {'w': 'all'})
    answer = woken(waiting)
    assert answer.keys() == {'values', 'context', 'answers', 'layout', 'version', 'changed'}
    assert answer['values'] == [b'one']
    begun = time.monotonic()
    again = node.call('get', 'b', key, {'wait_ms': 100, 'timeout_ms': 3000, 'context': answer['context']})
    assert (again['changed'], again['version'], again['values']) == (False, answer['version'], [b'one'])
    assert time.monotonic() - begun >= 0.09
    waiting = park(node, 'get', key, context=answer['context'])
    writer.call('put', 'b', key, 'two', {'ttl_ms': 700, 'w': 'all'})
    both = woken(waiting)
    assert len(both['values']) == 2
    waiting = node.connect()
    waiting.send('get', 'b', key, {'wait_ms': LONG, 'version': both['version']})
    assert woken(waiting)['values'] == [b'one']
    waiting = park(node, 'get', key, context=both['context'])
    writer.call('delete', 'b', key, {'r': 'all', 'w': 'all'})
    gone = woken(waiting)
    assert (gone['values'], gone['version']) == ([], 0)
    for known in {'context': both['context']}, {'version': both['version']}:
        assert node.call('get', 'b', key, {'wait_ms': LONG, **known})['changed']
    assert not node.call('get', 'b', key, {'wait_ms': 1, 'version': 0, 'context': gone['context']})['changed']


def check_types(node, writer):
    writer.call('change', 'b', 'set', 'set', {'add': ['x', 'y']}, {'w': 'all'})
    read = node.call('get', 'b', 'set', {'typed': True, 'wait_ms': 0})
    waiting = park(node, 'get', 'set', typed=True)
    writer.call('change', 'b', 'set', 'set', {'remove': ['x']}, {'context': read['context'], 'w': 'all'})
    assert woken(waiting)['elements'] == [b'y']
    assert node.call('get', 'b', 'set', {'wait_ms': LONG, 'version': read['version']})['changed']


def check_registers(node, writer):
    waiting = park(node, 'register_get', 'lock')
    version = writer.call('register_put', 'b', 'lock', 'ann')['version']
    answer = woken(waiting)
    assert (answer['value'], answer['version']) == (b'ann', version)
    waiting = node.connect()
    version = writer.call('register_touch', 'b', 'lock', {'ttl_ms': 300})['version']
    waiting.send('register_get', 'b', 'lock', {'wait_ms': LONG, 'version': version})
    assert woken(waiting)['value'] is None


def check_refusals(node):
    refused('bad_request', '60000', node.call, 'get', 'b', 'k', {'wait_ms': LONG + 1})
    refused('bad_request', "needs 'wait_ms'", node.call, 'get', 'b', 'k', {'version': 1})
    refused('bad_request', 'no meaning', node.call, 'put', 'b', 'k', 'v', {'wait_ms': 1})
    refused('bad_request', 'context', node.call, 'get', 'b', 'k', {'wait_ms': LONG, 'context': b'x' * 30})


def check_crowd(node, writer):
    """More requests wait on one connection than it may have unanswered. 1,500 are its share."""
    with node.connect() as client:
        waits = {client.send('get', 'b', f'crowd-{i // 2}', {'wait_ms': LONG}): i // 2 for i in range(1500)}
        client.call('put', 'b', 'other', 'v')
        full = refused('overloaded', 'waiting_requests_max', client.call, 'get', 'b', 'k', {'wait_ms': 1})
        assert full.details['retry_after_ms'] > 0
        writer.call('put', 'b', 'crowd-7', 'v')
        assert [waits[client.receive()[0]] for _ in range(2)] == [7, 7]
        wait_for_waiters(node, 1498)
    wait_for_waiters(node, 0)
    with park(node, 'get', 'half') as client:
        client.socket.shutdown(socket.SHUT_WR)
        assert client.receive()[1]['changed'] is False


@pytest.mark.timed
def test_a_wait_ends_with_the_change(cluster):
    nodes = add_with_loops(cluster, [2, 1, 1, 1])
    for node in nodes:
        node.settings.update(listen_admin=f'127.0.0.1:{free_port()}', waiting_requests_max=1715)
        node.start()
    wait_whole(nodes)
    first, second = nodes[:2]
    keys = (f'key-{i}' for i in range(1000))
    check_keys(first, second, located(first, 'b', keys, not_owners=[first.name]))
    check_keys(second, first, located(first, 'b', keys, owners=[second.name]))
    check_types(first, second)
    check_registers(first, second)
    check_refusals(first)
    check_crowd(first, second)
    wait_for_waiters(first, 0)

    # The owners change while a request waits, and then one of them is lost.
    key = located(first, 'b', keys, owners=[nodes[2].name, nodes[3].name], not_owners=[first.name])
    waiting, stopped = park(first, 'get', key), park(second, 'register_get', 'idle')
    changes.command(first, f'remove {nodes[3].name} --wait')
    nodes[2].kill()
    with without_repeats():
        second.call('put', 'b', key, 'moved')
    assert woken(waiting)['values'] == [b'moved']
    second.stop()
    with stopped:
        assert stopped.receive()[1].code == 'not_ready'


def test_waiters_get_large_values_and_lose_revoked_rights(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    with tokens.connect(node, 'reader') as client:
        for _ in range(100):
            client.send('get', 'b', 'large', {'wait_ms': LONG})
        client.send('get', 'b', 'secret', {'wait_ms': LONG})
        client.call('ping')
        node.call('put', 'b', 'large', bytes(1 << 20))
        assert all(len(client.receive()[1]['values'][0]) == 1 << 20 for _ in range(100))
        del tokens.lines['reader']
        tokens.write()
        node.call('reload')
        node.call('put', 'b', 'secret', 'v')
        assert client.receive()[1].code == 'unauthorized'
        refused('unauthorized', 'token', client.call, 'ping')


@pytest.mark.nightly
def test_a_client_that_reads_gets_more_answers_than_the_node_can_hold(cluster):
    node, = cluster.start('a', memory_max='128 MiB')
    for number in range(60):
        node.call('put', 'b', f'large-{number}', bytes(1 << 20))
    node.call('put', 'b', 'medium', bytes(16000))
    for keys in [f'large-{number}' for number in range(60)], ['medium'] * 4000:
        with node.connect() as client:
            for _ in range(100):  # the node now expects small answers
                client.call('get', 'b', 'absent', {'wait_ms': 0})
            client.socket.sendall(b''.join(
                msgpack.packb([0, 1, 'get', with_timeout('get', ['b', key, {'wait_ms': LONG}])])
                for key in keys))
            for _, answer in (client.receive() for _ in keys):
                assert not isinstance(answer, Refused) and answer['changed'], answer
