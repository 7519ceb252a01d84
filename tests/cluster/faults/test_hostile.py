# SPDX-License-Identifier: Apache-2.0
"""Clients and strangers that send what no client sends: a node hangs up on them, and nothing else
happens. During each attack the cluster serves others, and it keeps about its usual size."""
import random
import resource
import socket
import struct
import threading
import time

import msgpack
import pytest

from harness import node_port
from harness.cluster import QUICK, SLOW_S, Refused, located, refused, wait_until, with_timeout
from harness.crowds import BUCKET, MIB, Watch, dialled, hello_of

CONNECTIONS = 500 if QUICK else 2000
NODE_CONNECTIONS_MAX = 2048


def hangs_up(port, data):
    """Whether the node closes the connection after these bytes, and says nothing."""
    with dialled(port) as other:
        try:
            other.sendall(data)
            return other.recv(1) == b''
        except TimeoutError:
            return False
        except OSError:
            return True


BOMBS = {
    'http': b'GET / HTTP/1.1\r\nHost: shoal\r\n\r\n',
    'the byte c1': b'\xc1',
    'an array of 2^28': b'\xdd\x10\x00\x00\x00',
    'a map of 2^32': b'\xdf\xff\xff\xff\xff',
    'nested arrays': b'\x91' * 1000,
    'nested maps': b'\x81\xa1k' * 1000,
    'arrays of arrays': b'\xdc\xff\xff' * 100,
    'bytes of 4 GiB': b'\xc6\xff\xff\xff\xff',
    'text of 4 GiB': b'\xdb\xff\xff\xff\xff',
    'an extension of 4 GiB': b'\xc9\xff\xff\xff\xff\x01',
    'a value of 4 GiB': b'\x94\x00\x01\xa3put\x93\xa1b\xa1k\xc6\xff\xff\xff\xff',
    'options of 2^32': b'\x94\x00\x01\xa3get\x93\xa1b\xa1k\xdf\xff\xff\xff\xff',
    'no array': msgpack.packb({'method': 'get'}),
    'a number': b'\x01',
    'an answer': msgpack.packb([1, 1, None, {}]),
    'four, not for us': msgpack.packb([3, 1, 'get', []]),
    'no id': msgpack.packb([0, 'one', 'get', ['b', 'k']]),
    'an id of 2^32': msgpack.packb([0, 1 << 32, 'get', ['b', 'k']]),
}


def test_garbage_ends_its_connection_and_nothing_else(cluster):
    nodes = cluster.start('abc')
    port = nodes[0].client_port
    noise = random.Random(1)
    with Watch(nodes):
        for name, bomb in BOMBS.items():
            assert hangs_up(port, bomb), name
            assert hangs_up(port, bomb * 3), name
        for _ in range(100 if QUICK else 500):
            with dialled(port) as other:
                other.sendall(noise.randbytes(noise.randrange(1, 5000)))
        halves = [msgpack.packb([0, 1, 'put', [BUCKET, f'half{i}', b'v' * 10000]])
                  for i in range(200)]
        others = [dialled(port) for _ in halves]
        for i, other in enumerate(others):
            other.sendall(halves[i][:1 + i * 50])
        for other in others[::2]:
            other.close()
        assert nodes[0].call('get', BUCKET, 'half1')['values'] == []
        for i in range(1, len(others), 2):
            others[i].sendall(halves[i][1 + i * 50:])
            assert others[i].recv(10)[:2] == b'\x94\x01'
            others[i].close()
        assert len(nodes[0].call('get', BUCKET, 'half1')['values']) == 1


def test_requests_that_are_begun_and_not_ended_take_what_they_may_together(cluster):
    node = cluster.start('a', inflight_bytes_max='32 MiB')[0]
    begun = msgpack.packb([0, 1, 'put', [BUCKET, 'begun', b'v' * MIB]])[:-1]
    before, others = node.rss(), []
    with Watch([node]):
        for _ in range(100):
            other = dialled(node.client_port)
            other.sendall(begun)
            others.append(other)
        wait_until('all that was begun is read', lambda: node.unread() == 0)
        assert 'input-overflow' in node.log()
        node.call('put', BUCKET, 'whole', b'v' * MIB)  # who goes on is not one of them
    grown = node.rss() - before
    assert grown < 60 * MIB, f'it keeps {grown >> 20} MiB'
    for other in others:
        other.close()


def test_a_request_may_come_a_byte_at_a_time(cluster):
    node = cluster.start('a')[0]
    with node.connect() as client:
        for byte in msgpack.packb([0, 1, 'put', [BUCKET, 'slow', b'v' * 1000]]):
            client.socket.sendall(bytes([byte]))
        assert client.receive()[1]['siblings'] == 1
    assert node.call('get', BUCKET, 'slow')['values'] == [b'v' * 1000]


def raw_request(options):
    return b'\x94\x00\x01\xa3get\x93\xa1b\xa1k' + options


def test_wrong_requests_are_refused_by_name_and_the_connection_stays(cluster):
    node = cluster.start('a')[0]
    call = node.call
    refused('unknown_method', 'steal', call, 'steal', 'b')
    refused('bad_request', 'method', call, 7)
    refused('unknown_method', 'reserved', call, 'if_absent', 'b', 'k')
    refused('bad_request', 'colour', call, 'get', 'b', 'k', {'colour': 1})
    refused('bad_request', 'auth', call, 'get', 'b', 'k', {'auth': 1})
    refused('bad_request', 'overwrite', call, 'get', 'b', 'k', {'overwrite': True})
    refused('bad_request', 'ttl_ms', call, 'delete', 'b', 'k', {'ttl_ms': 1})
    refused('bad_request', 'ttl_ms', call, 'put', 'b', 'k', b'', {'ttl_ms': -1})
    refused('bad_request', 'timeout_ms', call, 'get', 'b', 'k', {'timeout_ms': 60001})
    refused('bad_request', 'timeout_ms', call, 'get', 'b', 'k', {'timeout_ms': 1.5})
    refused('bad_request', 'request_id', call, 'put', 'b', 'k', b'', {'request_id': b'short'})
    refused('bad_request', 'zeros', call, 'put', 'b', 'k', b'', {'request_id': bytes(16)})
    refused('bad_request', 'retry', call, 'put', 'b', 'k', b'', {'retry': True})
    refused('bad_request', 'sloppy', call, 'get', 'b', 'k', {'sloppy': 1})
    refused('bad_request', '`r`', call, 'get', 'b', 'k', {'r': 2})  # there is one owner
    refused('bad_request', "'pr'", call, 'get', 'b', 'k', {'pr': 300})
    refused('bad_request', '', call, 'get', 'b')
    refused('bad_request', '', call, 'put', 'b', 'k', b'v', {}, 'more')
    refused('bad_request', 'value', call, 'put', 'b', 'k', 7)
    refused('bad_request', 'bucket', call, 'get', 'b' * 256, 'k')
    refused('bad_request', 'key', call, 'get', 'b', '')
    refused('bad_request', 'option', call, 'get', 'b', 'k', [1])
    with node.connect() as client:
        for options in (b'\x82\xa1r\x01\xa1r\x01', b'\x81\x01\x01'):  # twice; named by a number
            client.socket.sendall(raw_request(options))
            refused('bad_request', '', lambda client=client: throw(client.receive()[1]))
        client.socket.sendall(msgpack.packb([2, 'put', ['b', 'k', b'v']]))  # ignored, as promised
        assert client.call('get', 'b', 'k', None)['values'] == []
        assert client.call('ping') == {}


EDGES = {
    'n': [0, 1, 2, 3, 4, 255, 256], 'r': [0, 1, 2, 3, 'one', 'quorum', 'all'],
    'w': [0, 1, 2, 3, 'one', 'quorum', 'all'], 'pr': [0, 1, 3, 'all'], 'pw': [0, 1, 3, 'all'],
    'dw': [0, 1, 3, 'all'], 'sloppy': [True, False], 'lww': [True, False],
    'notfound_ok': [True, False], 'overwrite': [True, False], 'return_body': [True, False],
    'head': [True, False], 'ttl_ms': [0, 1, 1000, 3155760000000], 'retry': [True, False],
    'explain': [True, False], 'timeout_ms': [1, 2, 50, 60000],
    'request_id': [b'0123456789abcdef', bytes(15) + b'1', b'\xff' * 16], 'context': [None, b'x'],
}
FOR = {'get': {'n', 'r', 'pr', 'sloppy', 'lww', 'notfound_ok', 'context', 'head', 'explain'},
       'put': set(EDGES) - {'notfound_ok', 'head'},
       'delete': set(EDGES) - {'notfound_ok', 'head', 'overwrite', 'ttl_ms'}}


def draw(noise, contexts):
    """A request that may be right: known options, values at the edges, contexts seen before."""
    method = noise.choice(['get', 'put', 'put', 'delete'])
    key = f'any{noise.randrange(20)}'
    params = [BUCKET, key] + [noise.randbytes(noise.choice([0, 1, 3000]))] * (method == 'put')
    names = noise.sample(sorted(FOR[method] | {'timeout_ms'}), noise.choice([0, 1, 2, 3, 6]))
    options = {name: noise.choice(EDGES[name]) for name in names}
    if 'context' in options and key in contexts and noise.random() < 0.7:
        options['context'] = contexts[key]
    options.setdefault('timeout_ms', 200)
    if options.get('retry'):
        options.setdefault('request_id', b'0123456789abcdef')
    return method, *params, options


def answers_of(node, requests):
    """A busy machine may hold up a write for longer than the shortest timeouts. The node then concludes
    that its disk hangs, and closes the connection. It must say so in its log."""
    with node.connect() as client:
        closed = f'client-closed client=127.0.0.1:{client.socket.getsockname()[1]} '
        try:
            return client.pipeline(requests)
        except ConnectionError:
            wait_until('the node says why it has closed the connection', lambda: closed in node.log())
            return []


def test_requests_with_any_options_are_answered(cluster):
    """And no node ends: on three, with one that comes and goes."""
    nodes = cluster.start('abcd', siblings_max=20)
    noise = random.Random(4)
    contexts, kinds = {}, {}
    for burst in range(10 if QUICK else 30):
        if burst % 5 == 1:
            nodes[3].pause()
        if burst % 5 == 3:
            nodes[3].resume()
        requests = [draw(noise, contexts) for _ in range(100)]
        for request, answer in zip(requests, answers_of(nodes[burst % 3], requests)):
            kind = answer.code if isinstance(answer, Refused) else 'done'
            kinds[kind] = kinds.get(kind, 0) + 1
            if kind == 'done' and answer['context']:
                contexts[request[2]] = answer['context']
    nodes[3].resume()
    # How many of the valid requests time out depends on the machine.
    assert kinds['done'] > 0 and kinds['bad_request'] < sum(kinds.values()) / 2, kinds
    print(f'# {kinds}')


def throw(result):
    if isinstance(result, Refused):
        raise result
    return result


def flood(node, request, bytes_max):
    """Sends one request again and again, reads nothing; until the node takes no more."""
    other = dialled(node.client_port)
    other.setblocking(False)
    data = msgpack.packb([0, 7, *request])
    data *= max(1, MIB // len(data))
    sent, at = 0, time.monotonic()
    while sent < bytes_max and time.monotonic() - at < 0.5:
        try:
            sent, at = sent + other.send(data[sent % len(data):]), time.monotonic()
        except BlockingIOError:
            time.sleep(0.005)
    return other, sent


@pytest.mark.nightly
def test_who_does_not_read_is_not_read_from(cluster):
    nodes = cluster.start('abcde', unsynced_bytes_max='32 MiB', default_dw=0)
    keys = [f'big{i}' for i in range(20)]
    for key in keys:
        nodes[0].call('put', BUCKET, key, b'v' * MIB)
    mine = located(nodes[0], BUCKET, keys, ['a'])
    remote = located(nodes[0], BUCKET, keys, [], ['a'])
    requests = [('hello', []), ('status', []), ('get', [BUCKET, mine]),
                ('get', [BUCKET, remote, {'r': 'all'}]),
                ('put', [BUCKET, 'small', b'v', {'lww': True}]),
                ('put', [BUCKET, 'large', b'v' * 20000, {'return_body': True, 'lww': True}]),
                ('get', [BUCKET, mine, {'colour': 1}])]
    with Watch(nodes):
        others = []
        for request in requests:
            other, sent = flood(nodes[0], request, 100 * MIB)
            assert sent < 50 * MIB, f'{request[0]}: the node took {sent >> 20} MiB'
            others.append(other)
            if request[0] == 'put':  # while it is held, the others compete with its writes
                other.close()
        for other in others:
            other.close()


def test_ten_thousand_pipelined_requests_are_each_answered_once(cluster):
    nodes = cluster.start('abc')
    count = 2000 if QUICK else 10000
    kinds = [lambda i: ('put', [BUCKET, f'p{i % 500}', b'%d' % i, {'overwrite': True, 'w': 1}]),
             lambda i: ('get', [BUCKET, f'p{i % 500}']), lambda i: ('ping', []),
             lambda i: ('get', [BUCKET, f'p{i}', {'r': 1, 'head': True}])]
    requests = [kinds[i % 4](i) for i in range(count)]
    data = b''.join(msgpack.packb([0, i, method, with_timeout(method, params)])
                    for i, (method, params) in enumerate(requests))
    with Watch(nodes), nodes[1].connect() as client:
        sender = threading.Thread(target=client.socket.sendall, args=(data,))
        sender.start()
        answers = [client.receive() for _ in range(count)]
        sender.join()
    assert sorted(msgid for msgid, _ in answers) == list(range(count))
    assert not [result for _, result in answers if isinstance(result, Refused)]


def test_thousands_of_connections_come_and_go(cluster):
    nodes = cluster.start('abc')
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, max(soft, 2 * CONNECTIONS + 100)), hard))
    node = nodes[0]
    before = node.descriptors()
    with Watch(nodes):
        others = []
        for i in range(CONNECTIONS):
            other = dialled(node.client_port)
            if i % 3 == 1:
                other.sendall(b'\x94\x00')
            if i % 3 == 2:
                other.sendall(msgpack.packb([0, i, 'get', [BUCKET, 'k']]) * 3)
            others.append(other)
        assert node.call('ping') == {}
        for i, other in enumerate(others):
            if i % 2:  # a reset, not an orderly end
                other.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            other.close()
    wait_until('their descriptors are closed', lambda: node.descriptors() <= before + 10)


def frame(size, content=b''):
    return struct.pack('>I', size) + content


def packed_frame(fields):
    content = msgpack.packb(fields)
    return frame(len(content), content)


STRANGE_FRAMES = {
    'no length': frame(0), '4 GiB': frame(0xffffffff), 'above the limit': frame((32 * MIB) + 1),
    'a bomb': frame(5, b'\xdd\x10\x00\x00\x00'), 'ping before hello': packed_frame({0: 3, 1: 1}),
    'no kind': packed_frame({1: 1}), 'twice a field': frame(5, b'\x82\x00\x01\x00\x01'),
    'hello without fields': packed_frame({0: 1}),
}


def check_alive(nodes):
    for each in nodes:
        status = each.status()
        assert {member['name'] for member in status['members']} == {'a', 'b', 'c'}, status
        assert all(member['state'] == 'alive' for member in status['members']), status


def test_strangers_without_the_key_disturb_nobody(cluster):
    nodes = cluster.start('abc')
    noise = random.Random(2)
    key = node_port.keys_of(cluster.key_file)[0]
    strange = {
        'http': b'GET / HTTP/1.1\r\n\r\n', 'noise': frame(100, noise.randbytes(100)),
        'an empty record': bytes(3), 'a long record': b'\xff\xff' + bytes(65535),
        'a record of zeroes': b'\x00\x37' + bytes(55),
        'a handshake without a key': b'\x00\x33' + noise.randbytes(32) + bytes(1) + bytes(18),
        **STRANGE_FRAMES,
    }
    with Watch(nodes):
        for name, data in strange.items():
            assert ended(nodes[0].node_port, data), name
        held = [dialled(nodes[0].node_port) for _ in range(50)]
        for other in held:  # announces a record, sends some of it, and waits
            other.sendall(b'\x00\xff' + bytes(100))
        for claimed in (key, node_port.Key(bytes(range(32)))):  # who knows the id knows no key
            thief = node_port.Key(bytes(range(32)))
            thief.id = claimed.id
            try:
                with node_port.Link(nodes[0].node_port, [thief]) as link:
                    link.send_message(hello_of(link))
                    raise AssertionError(f'let in: {link.receive_message()}')
            except (node_port.Closed, OSError):
                pass
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            for _ in range(500 if QUICK else 5000):
                data = noise.randbytes(noise.randrange(1500))
                if data and noise.random() < 0.7:
                    data = bytes([noise.choice([0x01, 0x81, 0x82])]) + key.id + data[5:]
                udp.sendto(data, ('127.0.0.1', noise.choice(nodes).node_port))
        for other in held:
            other.close()
    check_alive(nodes)


@pytest.mark.nightly
def test_strangers_with_the_key_disturb_nobody(cluster):
    nodes = cluster.start('abc')
    node = nodes[0]
    noise = random.Random(2)
    keys = node_port.keys_of(cluster.key_file)
    with Watch(nodes):
        for name, data in STRANGE_FRAMES.items():
            with node_port.Link(node.node_port, keys) as link:
                assert is_ended(link, data), name
        held = [node_port.Link(node.node_port, keys) for _ in range(50)]
        for link in held:  # announces 32 MiB, sends 1,000 bytes of them, and waits
            link.send(frame(32 * MIB, b'\xdf' + bytes(999)))
        for field, value in ((22, 'other'), (23, 512), (24, 5), (18, node.status()['id']), (18, 77),
                             (21, node.name), (15, 9)):
            with node_port.Link(node.node_port, keys) as link:
                changes = {field: value, **({16: 9} if field == 15 else {})}
                link.send_message(hello_of(link, changes))
                text = link.receive_message()
                assert text[0] == 2 and text[14], (field, text)
        for _ in range(100 if QUICK else 500):  # let in, and then noise
            with node_port.Link(node.node_port, keys) as link:
                link.send_message(hello_of(link))
                link.send_message({0: noise.randrange(1, 14), 1: 1, 4: 1, 8: b'b', 9: b'k',
                                   10: noise.randbytes(50), 11: noise.randbytes(50),
                                   noise.randrange(26): noise.randrange(1 << 32)})
        datagrams = node_port.Datagrams(keys[0])
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            for _ in range(500 if QUICK else 5000):
                data = noise.randbytes(noise.randrange(1400))
                if data and noise.random() < 0.5:
                    data = b'\x01' + bytes([noise.randrange(10)]) + data[2:]
                udp.sendto(datagrams.seal(data), ('127.0.0.1', noise.choice(nodes).node_port))
        for link in held:
            link.close()
    check_alive(nodes)


def ended(port, data):
    """Whether a node closes a link after these bytes, whatever it says before."""
    with dialled(port) as other:
        try:
            other.sendall(data)
            while other.recv(4096):
                pass
            return True
        except TimeoutError:
            return False
        except OSError:
            return True


def is_ended(link, data):
    """The same, of a link that is open."""
    try:
        link.send(data)
        while True:
            link.receive(1)
    except TimeoutError:
        return False
    except (node_port.Closed, OSError):
        return True


def check_room(cluster, node, words):
    """Nodes get in while strangers who say this have all places."""
    held = [dialled(node.node_port) for _ in range(NODE_CONNECTIONS_MAX + 100)]
    for other in held:
        try:
            other.sendall(words)
        except OSError:
            pass  # it made room already
    for _ in range(20):
        with node_port.Link(node.node_port, node_port.keys_of(cluster.key_file)) as link:
            link.send_message(hello_of(link))
            assert link.receive_message()[0] == 1
    assert 'code=crowded' in node.log()  # else they waited until strangers were timed out
    assert 'accept-paused' not in node.log(), words
    for other in held:
        other.close()


def test_strangers_who_fill_the_node_port_keep_no_node_out(cluster):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        node = cluster.start('a')[0]
        for words in b'', b'\x00\x37', b'GET / HTTP/1.1':
            check_room(cluster, node, words)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_a_silent_stranger_is_shown_out_of_the_node_port(cluster):
    node = cluster.start('a')[0]
    with dialled(node.node_port) as other:
        assert other.recv(1) == b''


def test_no_datagram_that_was_cut_or_bent_ends_a_node(cluster):
    """A stranger whom a node takes for a seed gets real datagrams, opens them, for it has the key,
    and sends them back changed, in their seal or in a new one."""
    noise = random.Random(3)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(('127.0.0.1', 0))
        udp.settimeout(SLOW_S)
        node = cluster.add('a', seed=[f'127.0.0.1:{udp.getsockname()[1]}']).start()
        datagrams = node_port.Datagrams(node_port.keys_of(cluster.key_file)[0])
        outside = [udp.recvfrom(2000)[0] for _ in range(2)]
        inside = [datagrams.open(datagram) for datagram in outside]
        for i in range(1000 if QUICK else 10000):
            real = inside if i % 5 else outside
            data = bytearray(noise.choice(real))
            if i % 2:
                del data[noise.randrange(len(data)):]
            for _ in range(noise.randrange(4)):
                if len(data) > 24:
                    data[noise.randrange(24, len(data))] = noise.randrange(256)
            if i % 3 == 0:
                data[1:2] = bytes([noise.randrange(1, 9)])
            data += noise.randbytes(noise.choice([0, 0, 1, 50]))
            data = datagrams.seal(bytes(data)) if i % 5 else data
            udp.sendto(data, ('127.0.0.1', node.node_port))
        assert node.call('ping') == {}
