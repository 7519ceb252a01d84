# SPDX-License-Identifier: Apache-2.0
"""What the Python and the Node.js client must both do. Each test gets a class with the interface
of the Python client."""
import contextlib
import itertools
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.changes import move_twice
from harness.client_rules import adding, behind_proxies, fails
from harness.cluster import REQUEST_TIMEOUT_MS, free_port, wait_until, wait_whole
from harness.loops import start_with_loops
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD, Proxy
from harness.python_client import shoal
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick


@pytest.fixture(params=['python', pytest.param('node', marks=pytest.mark.slow)])
def connect(request):
    return {'python': shoal.Client, 'node': NodeClient}[request.param]


@contextlib.contextmanager
def connected_to_all(connect, proxies):
    """A client that has a connection to each proxy, none of which has a fault or has heard a request yet.
    A client that still dials the others would repeat a write at the same node, or give up after a second."""
    def reaches_all():
        db.put('other', str(next(keys)), 'v', lww=True)
        return all(proxy.heard('put') for proxy in proxies)

    def reset():
        for proxy in proxies:
            proxy.faults, proxy.requests = {}, []

    keys = itertools.count()
    reset()
    with connect(proxies[0].address) as db:
        wait_until('each node has got a put', reaches_all, steady=True)
        reset()
        yield db


def test_values_contexts_and_mistakes(cluster, connect):
    node, = cluster.start('a')
    with connect(f' 127.0.0.1:{free_port()}, {node.address},') as db:
        nothing = db.get('b', 'é')
        assert nothing.values == [] and db.delete('b', 'é').siblings == 0
        large = random.randbytes(1 << 20)
        first = db.put('b', 'é', b'', context=nothing.context, ttl_ms=90 * 86400 * 1000)
        assert db.put('b', 'é'.encode(), large, w='all').siblings == 2
        db.delete('b', 'é', context=nothing.context)
        assert sorted(db.get('b', 'é').values) == [b'', large]
        db.delete('b', 'é', context=first.context)
        assert db.get('b', 'é').values == [large]

        assert not fails('TooLarge', 'value', db.put, 'b', 'k', large + b'.').may_apply
        assert fails('BadRequest', '`w`', db.put, 'b', 'k', 'v', w=2).code == 'bad_request'
        fails('BadRequest', 'bucket has 256', db.get, 'b' * 256, 'k')
        fails('BadRequest', 'exclude', db.put, 'b', 'é', 'v', overwrite=True, context=first.context)
        fails('TypeError', 'contxt', db.delete, 'b', 'é', contxt=first.context)
        fails('TypeError', 'context', db.delete, 'b', 'é', context=None)
        fails('TypeError', 'value', db.update, 'b', 'é', lambda values: None)
        node.pause()
        assert fails('Timeout', '100 ms', db.get, 'b', 'k', timeout_ms=100).code == 'timeout'
        node.kill()
        fails('Unavailable', '127.0.0.1', db.get, 'b', 'k', timeout_ms=300)
        db.close()
        assert not fails('ShoalError', 'closed', db.put, 'b', 'k', 'v').may_apply


def test_answers_are_true_and_options_work(cluster, connect):
    node, = cluster.start('a')
    with connect(node.address, token=None, cluster_id=None) as db:
        nothing = db.get('b', 'k', r=None, context=None, head=None, timeout_ms=None)
        assert db.delete('b', 'k', return_body=True).values == []
        db.put('b', 'k', 'holder', ttl_ms=None, overwrite=None, context=None)
        mine = db.put('b', 'k', 'loser')
        for context in mine.context, nothing.context:  # neither covers a value
            assert db.delete('b', 'k', context=context, w=1).siblings == 2
            done = db.delete('b', 'k', context=context, return_body=True)
            assert sorted(done.values) == [b'holder', b'loser']
        head = db.get('b', 'k', head=True, explain=True)
        assert (head.values, head.siblings, sorted(head.sizes)) == ([], 2, [5, 6])
        assert [each['node'] for each in head.explain] == ['a']
        done = db.put('b', 'k', 'one', context=head.context, return_body=True, explain=True)
        assert done.values == [b'one'] and done.explain[0]['verdict'] == 'synced'
        assert db.update('b', 'k', adding(b'two'), return_body=True).values == [b'one two']
        assert db.delete('b', 'k', return_body=True, explain=True).explain

        request_id = (time.time_ns() // 1_000_000).to_bytes(6, 'big') + random.randbytes(10)
        db.put('b', 'k', 'once', request_id=request_id, overwrite=True)
        db.put('b', 'k', 'newer', overwrite=True)
        db.put('b', 'k', 'once', request_id=request_id, overwrite=True, retry=True)
        assert db.get('b', 'k').values == [b'newer']
        fails('BadRequest', 'request', db.put, 'b', 'k', 'v', request_id=b'short')
        assert db.ping()
        node.kill()
        fails('Unavailable', node.address, db.ping)


def test_updates_go_on_while_nodes_die_and_freeze(cluster, connect):
    nodes = start_with_loops(cluster, [2, 2, 2])
    added, stop = [], threading.Event()

    def write(writer):
        for number in itertools.takewhile(lambda _: not stop.is_set(), range(100000)):
            key, word = f'k{number % 20}', b'%d.%d' % (writer, number)
            db.update('b', key, adding(word))
            added.append((key, word))

    with connect([nodes[0].address]) as db, ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(write, writer) for writer in range(4)]
        try:
            for trouble in (nodes[0].kill, lambda: nodes[0].start() and wait_whole(nodes),
                            nodes[1].pause, nodes[1].resume, stop.set):
                goal = len(added) + 50
                wait_until('updates go on',
                           lambda: len(added) >= goal or any(each.done() for each in writers))
                trouble()
        finally:
            stop.set()
        for writer in writers:
            writer.result()
        stored = {(key, word) for key in dict(added)
                  for value in db.get('b', key).values for word in value.split()}
        assert stored == set(added)


def test_writes_go_to_the_best_owner_at_its_current_address(cluster, connect):
    proxies = behind_proxies(cluster)
    node = proxies[1].node

    def reaches(proxy, key):
        db.put('b', key, 'v', lww=True)
        return any(params[1] == key for params in proxy.heard('put'))

    with connect(proxies[1].address) as db:
        for key in b'k', b'sixsix', b'\xff' * 13, b'long' * 256, *(b'%d' % i for i in range(20)):
            best = node.call('locate', 'b', key)['owners'][0]['address']
            proxy, = (each for each in proxies if each.address == best)
            wait_until('the best owner gets the put', lambda: reaches(proxy, key))
        moved = Proxy(proxies[0].node)
        proxies[0].faults['hello'] = WITHHOLD
        moved.node.stop()
        moved.node.settings['advertise_client'] = moved.address
        moved.node.start()
        wait_whole([proxy.node for proxy in proxies])  # Until then, it may refuse puts.
        wait_until('the new address is used', lambda: reaches(moved, b'k'))


def test_a_late_attempt_removes_nothing_newer(cluster, connect, patient_clients):
    proxies = behind_proxies(cluster)
    best = proxies[0]
    for method, value, options in ('delete', [], {}), ('put', ['second'], {'overwrite': True}):
        with connected_to_all(connect, proxies) as db:
            best.node.call('put', 'b', 'k', 'first', {'w': 3})
            best.faults = {method: WITHHOLD}
            getattr(db, method)('b', 'k', *value, w=3, **options)
            late, repeated = (params for proxy in proxies for params in proxy.heard(method))
            assert repeated[-1]['retry'] and repeated[-1]['request_id'] == late[-1]['request_id']
            assert 0 < late[-1]['deadline_ms'] - best.node.call('hello')['clock_ms'] <= REQUEST_TIMEOUT_MS
            best.node.call('put', 'b', 'k', 'newer', {'overwrite': True, 'w': 3})
            best.node.call(method, *late)
            assert db.get('b', 'k', r=3).values == [b'newer']


def test_a_listing_goes_on_past_a_node_that_refuses_and_a_dead_one(cluster, connect):
    first, refusing, _ = behind_proxies(cluster)
    keys = sorted(b'\xff%d' % i for i in range(40))
    for bucket, key in ('other', keys[0]), ('b', 'k'), ('b', 'k'), *(('b', key) for key in keys):
        first.node.call('put', bucket, key, key, {'w': 3})
    refusing.faults = {'list': ['unavailable', 'planted', {}]}
    with connect(first.address) as db:
        assert [(each.bucket, each.key, each.values)
                for each in db.list(None, prefix='k', values=True)] == [(b'b', b'k', [b'k', b'k'])]
        listing = db.list('b', prefix=b'\xff', limit=2)
        begun = next(listing)
        first.node.kill()
        assert sorted(each.key for each in [begun, *listing]) == keys and begun.values == []
        fails('BadRequest', 'bucket has 0', next, db.list(''))
        fails('TypeError', 'prefx', next, db.list('b', prefx='k'))


def test_silent_addresses_do_not_hide_a_node_that_answers(cluster, connect):
    node, = cluster.start('a')
    with contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_server(('127.0.0.1', 0))) for _ in range(9)]
        addresses = [f'127.0.0.1:{server.getsockname()[1]}' for server in silent]
        with connect(','.join([*addresses, node.address])) as db:
            assert db.put('b', 'k', 'v').siblings == 1


def test_troubled_nodes_are_avoided_and_errors_are_honest(cluster, connect, patient_clients):
    proxies = behind_proxies(cluster)
    best = proxies[0]
    full = ['disk_full', 'no room', {'may_apply': False}]
    cut_off = ['unavailable', 'cut off', {'may_apply': True}]
    for fault in full, cut_off, b'HTTP/1.1 400', b'\xdd\xff\xff\xff\xff':
        with connected_to_all(connect, proxies) as db:
            best.faults = {'put': fault}
            for _ in range(2):
                assert db.put('b', 'k', 'v', overwrite=True).siblings == 1
        assert len(best.heard('put')) == 1
    for fault, kind in (full, 'Full'), (cut_off, 'Full'), (['overloaded', *full[1:]], 'Overloaded'):
        with connected_to_all(connect, proxies) as db:
            best.faults = {'put': fault}
            proxies[1].faults = proxies[2].faults = {'put': full}
            assert fails(kind, 'no room', db.put, 'b', 'k', 'v').may_apply == (fault is cut_off)
    best.faults = {}
    best.node.call('put', 'b', 'k', 'v', {'overwrite': True})
    proxies[1].node.kill()
    proxies[2].node.kill()
    with connect(best.address) as db:
        assert not fails('Unavailable', 'local_quorum', db.delete, 'b', 'k', w=1).may_apply
        assert not fails('Unavailable', 'local_quorum', db.put, 'b', 'k', 'v', overwrite=True, w=1).may_apply
        assert db.put('b', 'k', 'alone', overwrite=True, consistency='one').siblings == 1


def test_timestamps_are_passed_on(cluster, connect):
    proxies = behind_proxies(cluster)
    with connect(proxies[0].address) as db:
        db.put('latest', 'k', 'v', overwrite=True)
        db.delete('latest', 'k')
    assert not any(proxy.heard('get') for proxy in proxies)
    options, = (params[-1] for proxy in proxies for params in proxy.heard('delete'))
    assert all(options[name] > 0 for name in ('after_us', 'sent_ms', 'deadline_ms')), options
    with connect(proxies[0].address, cluster_id='0' * 16) as db:
        fails('Unavailable', 'another cluster', db.get, 'b', 'k')


def test_another_cluster_gets_neither_the_token_nor_a_request(cluster, connect):
    (other,), tokens = start_with_tokens(cluster, 'x')
    stranger = Proxy(other)
    nodes = cluster.add_group('ab', client_auth_file=tokens.path, loops=1)
    nodes[1].settings['advertise_client'] = stranger.address
    for node in nodes:
        node.token = other.token
        node.start()
    wait_whole(nodes)
    with connect(nodes[0].address, token=f'\ufeff{tokens.tokens["app"]}\r\n') as db:
        wait_until('it has tried the address twice',
                   lambda: db.put('carts.x', random.randbytes(8), 'v') and len(stranger.requests) > 1,
                   steady=True)
        fails('Unauthorized', 'bucket', db.get, 'b', 'k')
    assert all(request == ('hello', [{}]) for request in stranger.requests), stranger.requests
    with connect(nodes[0].address) as db:
        fails('Unauthorized', 'token', db.get, 'b', 'k')


def test_it_outlives_all_its_seeds(cluster, connect):
    node, = cluster.start('a', n_max=1, partitions=64)
    values = (b'%d' % number for number in itertools.count())

    def step():
        value = next(values)
        db.put('b', 'k', value, overwrite=True)
        assert db.get('b', 'k').values == [value]

    with connect(node.address) as db:
        move_twice(cluster, node, step)
