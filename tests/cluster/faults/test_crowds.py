# SPDX-License-Identifier: Apache-2.0
"""Crowds of clients that misbehave: they read nothing, send a byte now and then, come and go, or
are too many. A node bounds what it spends on them, says so, and serves the others."""
import random
import resource
import socket
import struct
import time

import msgpack
import pytest

from harness.cluster import QUICK, Refused, wait_until
from harness.crowds import MIB, Watch, deaf, dialled, send_all
from harness.loops import LOOPS_MAX, add_with_loops

BUCKET = 'clients'
CROWD = 40
CHURN_S = 1. if QUICK else 3.
CHURN_PER_S = 1000


def test_a_crowd_that_reads_nothing_gets_no_more_than_the_node_can_spare(cluster):
    node = cluster.start('a', inflight_bytes_max='64 MiB')[0]
    node.call('put', BUCKET, 'k', b'v' * 256 * 1024)
    flood = msgpack.packb([0, 7, 'get', [BUCKET, 'k']]) * 100
    before = node.rss()
    with Watch([node]):
        crowd = [deaf(node.client_port) for _ in range(CROWD)]
        for _ in range(2):
            for other in crowd:
                send_all(other, flood)
            assert node.call('get', BUCKET, 'k')['answers']['owners'] == 1
        wait_until('only the watch has a request under way', lambda: node.status()['requests'] <= 1)
        grown = node.rss() - before
    # 64 MiB under way, half as much unsent, and what buffers that double have to spare.
    assert grown < 192 * MIB, f'grew by {grown >> 20} MiB'
    print(f'# {CROWD} that read nothing: grew by {grown / MIB:.0f} MiB')
    for other in crowd:
        other.close()


def test_large_values_arrive_whole_however_much_the_socket_takes(cluster):
    """A large answer goes straight to the socket. Only the part that does not fit there is queued."""
    node = cluster.start('a', value_bytes_max='8 MiB')[0]
    values = [random.Random(size).randbytes(size) for size in (100, 40_000, 70_000, 6 * MIB)]
    for key, value in enumerate(values):
        node.call('put', BUCKET, str(key), value, {'dw': 1})
    with dialled(node.client_port) as client:
        client.settimeout(60)
        answers = msgpack.Unpacker(client.makefile('rb', 0))
        for keys in [0], [1], [2], [3], [2, 1, 0, 3, 1, 2]:  # no socket takes the largest at once
            client.sendall(b''.join(msgpack.packb([0, key, 'get', [BUCKET, str(key), {'timeout_ms': 60000}]])
                                    for key in keys))
            for _ in keys:
                _, key, error, result = next(answers)
                whole = error is None and result['values'] == [values[key]]
                assert whole, (key, error)


@pytest.mark.timed
def test_a_slow_reader_of_large_values_is_served_by_owners_and_by_other_nodes(cluster):
    """A node that does not own the key cannot look up its size. It fails all gets if the only owner is
    silent for a second."""
    gets = 200
    nodes = cluster.start('ab', n_max=1)
    nodes[0].call('put', BUCKET, 'k', b'v' * MIB)
    owner = nodes[0].call('locate', BUCKET, 'k')['owners'][0]['name']
    for node in sorted(nodes, key=lambda node: node.name != owner):
        before, answered = node.rss(), 0
        with dialled(node.client_port) as client:
            client.sendall(msgpack.packb([0, 7, 'get', [BUCKET, 'k', {'timeout_ms': 60000}]]) * gets)
            wait_until('it has begun', lambda: node.status()['counters']['gets'] > 0)
            wait_until('it waits for the client', lambda: node.status()['requests'] == 0)
            grown = node.rss() - before
            for _, answer in zip(range(gets), msgpack.Unpacker(client.makefile('rb', 0))):
                answered += answer[2] is None
        print(f'# {"owner" if node.name == owner else "other node"}: {answered} of {gets} gets of 1 MiB '
              f'answered, grew by {grown / MIB:.0f} MiB')
        assert answered == gets


@pytest.mark.timed
def test_a_crowd_that_sends_a_byte_now_and_then_holds_nobody_up(cluster):
    node = cluster.start('a')[0]
    request = msgpack.packb([0, 1, 'put', [BUCKET, 'slow', b'v' * 100]])
    with Watch([node], timed=True):
        crowd = [dialled(node.client_port) for _ in range(CROWD)]
        for at in range(len(request)):
            for other in crowd:
                other.sendall(request[at:at + 1])
        answers = [other.recv(10)[:2] for other in crowd]
        for other in crowd:
            other.close()
    assert answers == [b'\x94\x01'] * CROWD


@pytest.mark.timed
def test_a_thousand_connections_a_second_leave_nothing_behind(cluster):
    nodes = cluster.start('abc')
    node = nodes[0]
    node.call('ping')
    before, size = node.descriptors(), node.rss()
    begun, count = time.monotonic(), 0
    with Watch(nodes, timed=True):
        while time.monotonic() < begun + CHURN_S:
            other = dialled(node.client_port)
            if count % 3 == 1:
                other.sendall(b'\x94\x00')
            if count % 3 == 2:
                other.sendall(msgpack.packb([0, 1, 'get', [BUCKET, 'k']]))
            if count % 2:  # a reset, not an orderly end
                other.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            other.close()
            count += 1
            ahead = begun + count / CHURN_PER_S - time.monotonic()
            if ahead > 0.005:
                time.sleep(ahead)
    took = time.monotonic() - begun
    wait_until('their descriptors are closed', lambda: node.descriptors() <= before + 5)
    grown = node.rss() - size
    assert grown < 32 * MIB, f'grew by {grown >> 20} MiB'
    print(f'# {count / took:.0f} connections a second for {took:.1f} s, grew by {grown / MIB:.1f} MiB')


def test_who_takes_all_connections_leaves_the_store_its_files(cluster):
    [node] = add_with_loops(cluster, [LOOPS_MAX])
    node.settings.update(segment_bytes='1 MiB')
    node.files_max = 600
    node.start()
    wait_until('it serves', node.serves)
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # the usual 1,024 are too few for this crowd
    crowd = [dialled(port + loop) for _ in range(150) for loop in range(LOOPS_MAX)
             for port in (node.client_port, node.node_port)]
    for number in range(30):  # more segments than there are descriptors left
        node.call('put', BUCKET, f'file{number}', b'v' * MIB)
    for number in range(30):
        assert len(node.call('get', BUCKET, f'file{number}')['values']) == 1
    for other in crowd:
        other.close()


@pytest.mark.one_loop('its connections_max is too small for seven loops')
def test_connections_beyond_the_limit_are_told_so(cluster):
    node = cluster.start('abc', connections_max=20)[0]
    held = [node.connect() for _ in range(19)]  # and one that asked for the status
    assert [client.call('ping') for client in held] == [{}] * 19
    late = [node.connect() for _ in range(5)]
    for client in late[:4]:
        client.send('put', BUCKET, 'k', b'v')
        refusal = client.receive()[1]
        assert isinstance(refusal, Refused) and refusal.code == 'overloaded', refusal
        assert 'connections_max' in refusal.message and not refusal.details['may_apply'], refusal
        assert client.socket.recv(1) == b''
    assert 'connections_max' in node.log()
    assert node.call('put', BUCKET, 'k', b'v', {'w': 'all'})['acks']['owners'] == 3
    before = node.descriptors()
    for client in held[:10] + late[:4]:
        client.close()
    wait_until('they are gone', lambda: node.descriptors() <= before - 10)
    assert late[4].call('ping') == {}


@pytest.mark.one_loop('its connections_max is too small for seven loops')
def test_beyond_those_that_can_be_told_the_others_wait_their_turn(cluster):
    node = cluster.start('a', connections_max=5)[0]
    held = [node.connect() for _ in range(4)]
    assert [client.call('ping') for client in held] == [{}] * 4
    crowd = [node.connect() for _ in range(100)]
    assert node.call('ping') == {}
    assert node.descriptors() < 100
    for client in crowd[:95]:
        client.close()
    for client in held + crowd[95:]:
        client.close()

    def served():
        with node.connect() as client:
            return client.call('ping') == {}
    wait_until('there is room again', served)


def test_a_client_that_sends_no_more_gets_its_answers(cluster):
    nodes = cluster.start('abc')
    with nodes[0].connect() as client:
        sent = [client.send('put', BUCKET, f'half{i}', b'v', {'w': 'all'}) for i in range(50)]
        sent.append(client.send('ping'))
        client.socket.shutdown(socket.SHUT_WR)
        answers = dict(client.receive() for _ in sent)
        assert set(answers) == set(sent), set(sent) - set(answers)
        assert not [each for each in answers.values() if isinstance(each, Refused)], answers
        assert client.socket.recv(1) == b''
    with nodes[0].connect() as client:  # nothing asked, nothing to wait for
        client.socket.shutdown(socket.SHUT_WR)
        assert client.socket.recv(1) == b''
