# SPDX-License-Identifier: Apache-2.0
"""Between nodes nothing is said in the clear; who does not fit is refused in words on both sides;
and keys are replaced under load."""
import os
import re
import select
import signal
import socket
import struct
import threading
import time

import pytest

from harness import node_port
from harness.cluster import (QUICK, SLOW_S, Client, Refused, free_port, refused, shoal, shoald, wait_until,
                             wait_whole)
from harness.crowds import hello_of

BUCKET = 'sealing'
GENTLE = {'overwrite': True, 'w': 2}


def wait_logged(node, words, after=0):
    return wait_until(f'{node.name} says {words!r}', lambda: re.search(words, node.log()[after:]))


# --- keys ---

def make_key(cluster, name):
    """A key of its own, as a line of a key file."""
    path = cluster.directory / f'{name}.key'
    made = shoald('--make-key', path)
    assert made.returncode == 0, made.stderr
    return path.read_text()


def give_keys(node, *lines):
    """Writes the node's own key file, as an operator would: whole, or not at all."""
    path = node.directory / 'cluster.key'
    fresh = node.directory / 'cluster.key.new'
    fresh.touch(0o600)
    fresh.write_text(''.join(lines))
    os.replace(fresh, path)
    node.settings['cluster_key_file'] = path


def told_of_keys(node, *lines):
    """Gives it keys and tells it so; returns what it says to that."""
    mark = len(node.log())
    give_keys(node, *lines)
    node.process.send_signal(signal.SIGHUP)
    return wait_logged(node, r'keys-\w+ .*', mark)[0]


class Load(threading.Thread):
    """Puts and gets through one node, until it is stopped; whatever fails is kept."""

    def __init__(self, node, number):
        super().__init__(daemon=True)
        self.node, self.number = node, number
        self.faults, self.done, self.slowest = [], 0, 0.
        self.stopping = threading.Event()

    def run(self):
        client = Client(self.node.client_port)
        context = None
        while not self.stopping.is_set():
            key, value = f'load{self.number}', str(self.done).encode()
            begun = time.monotonic()
            try:
                put = client.call('put', BUCKET, key, value, {'context': context, 'w': 2})
                got = client.call('get', BUCKET, key, {'r': 2})
                # A forwarded put that loses its link may be stored twice, and then returns no context.
                context = put['context'] or got['context']
                if got['values'] != [value]:
                    self.faults.append((key, value, got['values']))
            except (Refused, OSError) as error:
                self.faults.append((key, value, repr(error)))
                context = None
            self.done += 1
            self.slowest = max(self.slowest, time.monotonic() - begun)
        client.close()

    def end(self):
        self.stopping.set()
        self.join()
        return self


def key_of(line):
    return node_port.Key(bytes.fromhex(line.strip()))


def test_keys_are_replaced_under_load_without_a_failed_request(cluster):
    old, new = make_key(cluster, 'old'), make_key(cluster, 'new')
    nodes = cluster.add_group('abc')
    for node in nodes:
        give_keys(node, old)
        node.start()
    wait_whole(nodes)
    nodes[0].call('put', BUCKET, 'held', b'1', GENTLE)
    held = nodes[0].call('get', BUCKET, 'held')['context']
    loads = [Load(node, i) for i, node in enumerate(nodes)]
    for load in loads:
        load.start()
    for lines in ((old, new), (new, old)):
        wait_until('all have it', lambda first=lines[0]: first == old or all(
            len(keys) == 2 for node in nodes for keys in keys_seen(node).values()))
        for node in nodes:
            said = told_of_keys(node, *lines)
            assert 'keys-changed' in said and key_of(lines[0]).text in said, said
            wait_until('the load goes on', lambda at=[each.done for each in loads]: all(
                load.done > done + 2 for load, done in zip(loads, at)))
    assert not any('link-retired' in node.log() for node in nodes)
    held = nodes[1].call('put', BUCKET, 'held', b'2', {'context': held})['context']
    wait_until('all use it', lambda: all(
        keys[0] == key_of(new).text for node in nodes for keys in keys_seen(node).values()))
    late = nodes[2].call('get', BUCKET, 'held')['context']
    for node in nodes:  # all at once
        give_keys(node, new)
        node.process.send_signal(signal.SIGHUP)
    for node in nodes:
        wait_until(f'{node.name} ended its links', lambda: node.log().count('link-retired') >= 2)
    wait_whole(nodes)
    faults = [fault for load in loads for fault in load.end().faults]
    assert not faults, faults[:5]
    print(f'# {sum(load.done for load in loads)} times put and get, the slowest took '
          f'{max(load.slowest for load in loads):.2f} s')
    # Contexts are of the key that was the primary: the new one since it was used.
    nodes[0].call('put', BUCKET, 'held', b'3', {'context': late})
    nodes[1].stop()
    nodes[1].start()
    wait_whole(nodes)
    check_stranger_is_refused(nodes[0], old)
    with node_port.Link(nodes[0].node_port, [key_of(new)]) as link:
        assert link.peer_ids == [key_of(new).id]


def keys_seen(node):
    return {member['name']: [f'{key:08x}' for key in member['keys']]
            for member in node.status()['members']}


def key_command(node, *words, code=0):
    result = shoal('key', *words, '--node', node.address)
    assert result.returncode == code, result
    return result.stdout + result.stderr


def test_commands_replace_the_key_of_all_nodes_under_load(cluster):
    nodes = cluster.add_group('abcdef', zones='xyzxyz')
    for node in nodes:
        node.start()
    wait_whole(nodes)
    path, old = cluster.key_file, key_of(cluster.key_file.read_text()).text
    loads = [Load(node, i) for i, node in enumerate(nodes[:3])]
    for load in loads:
        load.start()
    assert 'name a key' in key_command(nodes[0], 'use', path, '12345678', code=2)
    assert 'use another first' in key_command(nodes[0], 'remove', path, old, code=2)
    new = key_command(nodes[0], 'add', path).split()[0]
    assert f'{new} is in {path}, as before' in key_command(nodes[1], 'add', path)
    wait_until('all say so', lambda: all(
        keys == [old, new] for node in nodes for keys in keys_seen(node).values()))
    assert path.stat().st_mode & 0o777 == 0o400
    assert f'{old},{new}' in shoal('status', '--node', nodes[3].address).stdout
    key_command(nodes[2], 'use', path, new)
    wait_until('all say so', lambda: all(
        keys == [new, old] for node in nodes for keys in keys_seen(node).values()))
    assert 'as before' in key_command(nodes[2], 'use', path, new)
    key_command(nodes[4], 'remove', path, old)
    wait_until('all say so', lambda: all(
        keys == [new] for node in nodes for keys in keys_seen(node).values()))
    assert 'is not there' in key_command(nodes[4], 'remove', path, old, code=2)
    assert [key_of(line).text for line in path.read_text().splitlines()] == [new]
    assert not list(path.parent.glob('*.new'))
    wait_whole(nodes)
    faults = [fault for load in loads for fault in load.end().faults]
    assert not faults, faults[:5]
    print(f'# {sum(load.done for load in loads)} times put and get')
    nodes[5].stop()
    nodes[5].start()
    wait_whole(nodes)


def test_no_command_leaves_a_member_behind(cluster):
    old = make_key(cluster, 'old')
    nodes = cluster.add_group('abc')
    for node in nodes:
        give_keys(node, old)
        node.start()
    wait_whole(nodes)
    a, b, c = nodes
    files = [node.settings['cluster_key_file'] for node in nodes]
    new = key_command(a, 'add', files[0]).split()[0]
    lines = files[0].read_text().splitlines(keepends=True)
    said = key_command(a, 'use', files[0], new, code=2)
    assert '2 members lack it: b (alive), c (alive)' in said and 'shoal key add' in said, said
    key_command(b, 'add', files[1], files[0])
    c.kill()
    wait_until('c is dead', lambda: any(
        member['name'] == 'c' and member['state'] == 'dead' for member in a.status()['members']))
    assert '1 members lack it: c (dead)' in key_command(a, 'use', files[0], new, code=2)
    # By hand: the node does not let it happen either, and goes on with what it has.
    said = told_of_keys(a, lines[1], lines[0])
    assert 'keys-unusable' in said and 'c; add it there' in said, said
    give_keys(a, *lines)
    give_keys(c, *lines)
    c.start()
    wait_whole(nodes)
    for node, path in zip(nodes[:2], files):
        key_command(node, 'use', path, new)
    said = key_command(b, 'remove', files[1], key_of(old).text, code=2)
    assert '1 members do not use its successor' in said and 'c (alive)' in said, said
    said = told_of_keys(b, lines[1])
    assert 'keys-unusable' in said and 'a key is left out' in said and ': c' in said, said
    give_keys(b, lines[1], lines[0])
    key_command(c, 'use', files[2], new)
    wait_until('all use it', lambda: all(
        keys[0] == new for node in nodes for keys in keys_seen(node).values()))
    for node, path in zip(nodes, files):
        key_command(node, 'remove', path, key_of(old).text)
    wait_until('all say so', lambda: all(
        keys == [new] for node in nodes for keys in keys_seen(node).values()))
    wait_whole(nodes)


def test_who_was_away_while_all_others_started_again_is_not_forgotten(cluster):
    old = make_key(cluster, 'old')
    nodes = cluster.add_group('abc')
    for node in nodes:
        give_keys(node, old)
        node.start()
    wait_whole(nodes)
    for node in nodes:
        node.stop()
    a, b, c = nodes
    for node in (a, b):
        node.start()
    wait_whole([a, b])
    states = {member['name']: member['state'] for member in a.status()['members']}
    assert states == {'a': 'alive', 'b': 'alive', 'c': 'unseen'}, states
    files = [node.settings['cluster_key_file'] for node in nodes]
    assert 'c has not been heard of' in key_command(a, 'add', files[0], code=2)
    key_command(b, 'add', files[1], files[0], code=2)
    lines = files[0].read_text().splitlines(keepends=True)
    said = key_command(a, 'use', files[0], key_of(lines[1]).text, code=2)
    assert '1 members lack it: c (unseen)' in said, said
    said = told_of_keys(a, lines[1], lines[0])
    assert 'keys-unusable' in said and 'not heard of since this node started: c;' in said, said
    c.start()
    wait_whole(nodes)


def test_a_member_that_returns_with_another_key_says_what_is_wrong(cluster):
    old, new = make_key(cluster, 'old'), make_key(cluster, 'new')
    nodes = cluster.add_group('abc')
    for node in nodes:
        give_keys(node, old)
        node.start()
    wait_whole(nodes)
    a, _, c = nodes
    assert shoal('health', '--seconds', '30', '--node', c.address).returncode == 0
    c.stop()
    give_keys(c, new)
    c.start()
    for node in (a, c):
        said = wait_until(f'{node.name} says why', lambda at=node: at.status()['refused'])
        assert 'cluster key' in said['reason'] and said['ago_ms'] < 60000, said
    health = shoal('health', '--node', c.address)
    assert health.returncode != 0 and 'serving: another member' in health.stdout, health
    assert re.search('refused +127.0.0.1:.*cluster key', shoal('status', '--node', c.address).stdout)
    c.call('put', BUCKET, 'key', b'1', {'w': 1})  # what one node can do, it does
    c.stop()
    give_keys(c, old)
    c.start()
    wait_whole(nodes)
    assert shoal('health', '--seconds', '30', '--node', c.address).returncode == 0


def test_keys_in_another_order_are_named_before_the_cluster_forms(cluster):
    one, two = make_key(cluster, 'one'), make_key(cluster, 'two')
    nodes = cluster.add_group('abc')
    for node, lines in zip(nodes, ((one, two), (one, two), (two, one))):
        give_keys(node, *lines)
        node.start()
    for node, here, there in ((nodes[0], one, two), (nodes[2], two, one)):
        words = wait_until('it says what differs', lambda at=node: [
            text for text in [at.status()['waiting_for'] or ''] if 'cluster_key_file' in text])[0]
        assert f'{key_of(there).text} at' in words and f'{key_of(here).text} here' in words, words
    # A node refuses another first key as long as it has heard of a member, but not yet of that one's keys.
    wait_until('c knows the keys of all', lambda: [
        len(member['keys']) for member in nodes[2].status()['members']] == [2, 2, 2])
    assert told_of_keys(nodes[2], one, two).startswith('keys-changed')
    wait_whole(nodes)


def check_stranger_is_refused(node, line):
    try:
        with node_port.Link(node.node_port, [key_of(line)]):
            raise AssertionError('let in')
    except node_port.Closed:
        pass


def test_a_context_made_under_a_removed_key_is_expired(cluster):
    old, new = make_key(cluster, 'old'), make_key(cluster, 'new')
    node = cluster.add('a')
    give_keys(node, old)
    node.start()
    wait_whole([node])
    context = node.call('put', BUCKET, 'key', b'1')['context']
    told_of_keys(node, new, old)
    node.call('get', BUCKET, 'key', {'context': context})
    told_of_keys(node, new)
    refused('context_expired', '', node.call, 'put', BUCKET, 'key', b'2', {'context': context})
    context = node.call('get', BUCKET, 'key')['context']
    node.call('put', BUCKET, 'key', b'2', {'context': context})


def test_keys_that_cannot_be_used_leave_those_in_use(cluster):
    old, new = make_key(cluster, 'old'), make_key(cluster, 'new')
    node = cluster.add('a')
    give_keys(node, old)
    node.start()
    wait_whole([node])
    for lines, words in ((('rubbish\n',), 'holds something that is no key in line 1'),
                         ((old, '\n', old), 'holds one key twice in line 3'),
                         (('# none\n',), 'holds no key'),
                         ((new,), 'no key that is in use is in it')):
        said = told_of_keys(node, *lines)
        assert 'keys-unusable' in said and words in said and key_of(old).text in said, said
    node.settings['cluster_key_file'].unlink()
    node.process.send_signal(signal.SIGHUP)
    wait_logged(node, 'keys-unusable .*No such file')
    assert 'keys-unchanged' in told_of_keys(node, '# the same\n', old)
    assert node.serves()
    check_stranger_is_refused(node, new)


# --- who does not fit ---

def check_apart(nodes, stranger, words, words_there):
    """The stranger has the others as seeds. Both sides say why it stays out."""
    marks = [len(node.log()) for node in nodes]
    stranger.start()
    wait_logged(stranger, words_there)
    wait_until(f'the cluster says {words!r}', lambda: any(
        re.search(words, node.log()[mark:]) for node, mark in zip(nodes, marks)))
    assert stranger.status()['state'] == 'joining'
    for node in nodes:
        assert {member['name'] for member in node.status()['members']} == {'a', 'b', 'c'}
    wait_whole(nodes)


def test_a_wrong_key_is_named_by_both_sides(cluster):
    nodes = cluster.start('abc')
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    here = node_port.keys_of(cluster.key_file)[0].text
    other = make_key(cluster, 'other')
    there = key_of(other).text
    stranger = cluster.add('x', seed=seeds)
    give_keys(stranger, other)
    check_apart(nodes, stranger, f'another cluster key: {there}, here {here}',
                f'other cluster keys: {here}, here {there}')


def test_a_node_without_a_key_is_named_by_both_sides(cluster):
    nodes = cluster.start('abc')
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    here = node_port.keys_of(cluster.key_file)[0].text
    stranger = cluster.add('x', seed=seeds, cluster_key_file=None, insecure='true')
    check_apart(nodes, stranger, f'another cluster key: .*, here {here}.*`insecure`',
                f'other cluster keys: {here}, here')


def test_another_cluster_with_the_same_key_is_named_by_both_sides(cluster):
    nodes = cluster.start('abc')
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    check_apart(nodes, cluster.add('x', seed=seeds, cluster_name='other'), '`cluster_name` differs',
                '`cluster_name` differs')
    try:
        node_port.Link(nodes[0].node_port, node_port.keys_of(cluster.key_file), cluster='other').close()
        raise AssertionError('let in')
    except node_port.Closed as error:
        assert 'refused: 1' in str(error), error
    wait_logged(nodes[0], 'link-refused .*`cluster_name` differs')


def test_who_does_not_seal_is_named(cluster):
    nodes = cluster.start('abc')
    ping = b'\x01\x01\x00\x00' + bytes(28)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.settimeout(SLOW_S)
        udp.sendto(ping, ('127.0.0.1', nodes[0].node_port))
        answer = udp.recvfrom(2000)[0]
        assert answer[:3] == b'\x82\x02\x01' and len(answer) <= len(ping), answer
        udp.sendto(answer, ('127.0.0.1', nodes[1].node_port))  # a refusal is not answered
        udp.settimeout(0.2)
        wait_logged(nodes[1], 'datagram-refused code=by-peer')
        try:
            raise AssertionError(udp.recvfrom(2000))
        except TimeoutError:
            pass
    wait_logged(nodes[0], 'datagram-refused code=unsealed peer=127.0.0.1:.* not sealed')
    with socket.create_connection(('127.0.0.1', nodes[0].node_port), 10) as stream:
        stream.sendall(struct.pack('>I', 1) + b'\x80')
        assert stream.recv(100) == b''
    wait_logged(nodes[0], 'link-refused peer=127.0.0.1:.* does not seal its links')
    wait_whole(nodes)


def test_a_node_cannot_take_the_identity_of_another(cluster):
    nodes = cluster.start('abc')
    with node_port.Link(nodes[0].node_port, node_port.keys_of(cluster.key_file)) as link:
        link.send_message(hello_of(link, {18: nodes[1].status()['id'], 19: 1 << 40, 21: 'b'}))
        answer = link.receive_message()
        assert answer[0] == 2 and b'claims the identity' in answer[14], answer
    wait_logged(nodes[0], 'claims the identity')
    wait_whole(nodes)


def test_an_insecure_cluster_seals_too(cluster):
    nodes = cluster.start('abc', cluster_key_file=None, insecure='true')
    nodes[0].call('put', BUCKET, 'key', b'v', {'w': 'all'})
    assert nodes[1].call('get', BUCKET, 'key')['values'] == [b'v']
    assert nodes[0].status()['insecure']
    check_stranger_is_refused(nodes[0], make_key(cluster, 'some'))


# --- what is on the wire ---

class Wire:
    """Stands between a node and all others: whoever would reach it reaches this port, and what
    passes is kept. `bend` is applied to what passes by TCP."""

    def __init__(self, target):
        self.target = ('127.0.0.1', target)
        self.port = free_port()
        self.streams, self.datagrams = [], []
        self.bend = None
        self.listener = socket.create_server(('127.0.0.1', self.port))
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.udp.bind(('127.0.0.1', self.port))
        for work in (self._accept, self._relay_datagrams):
            threading.Thread(target=work, daemon=True).start()

    def _accept(self):
        while True:
            try:
                near = self.listener.accept()[0]
                far = socket.create_connection(self.target, 10)
            except OSError:
                continue
            for source, sink in ((near, far), (far, near)):
                stream = bytearray()
                self.streams.append(stream)
                threading.Thread(target=self._pump, args=(source, sink, stream),
                                 daemon=True).start()

    def _pump(self, source, sink, stream):
        try:
            while data := source.recv(1 << 16):
                stream += data
                sink.sendall(self.bend(data) if self.bend else data)
        except OSError:
            pass
        for end in (source, sink):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def _relay_datagrams(self):
        behind = {}  # a socket for each who speaks: answers find their way back
        while True:
            for ready in select.select([self.udp, *behind.values()], [], [])[0]:
                try:
                    data, sender = ready.recvfrom(1 << 16)
                except OSError:
                    continue
                self.datagrams.append(data)
                if ready is self.udp:
                    if sender not in behind:
                        behind[sender] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
                    behind[sender].sendto(data, self.target)
                else:
                    back = next(to for to, each in behind.items() if each is ready)
                    self.udp.sendto(data, back)


def start_behind_wires(cluster, **settings):
    nodes = cluster.add_group('abc', **settings)
    wires = [Wire(node.node_port) for node in nodes]
    for node, wire in zip(nodes, wires):
        node.settings['advertise_node'] = f'127.0.0.1:{wire.port}'
        node.settings['seed'] = [f'127.0.0.1:{each.port}' for each in wires]
        node.start()
    wait_whole(nodes)
    return nodes, wires


def check_records(stream):
    """Nothing but whole records, the last one perhaps on its way."""
    at = 0
    while at + 2 <= len(stream):
        size = struct.unpack_from('>H', stream, at)[0]
        assert size >= 16, (at, size)
        at += 2 + size
    assert at >= len(stream) - 1


@pytest.mark.one_loop('the wire leads to one port of each node')
def test_nothing_that_nodes_say_can_be_read_on_the_wire(cluster):
    nodes, wires = start_behind_wires(cluster)
    words = [b'a well known plaintext', b'bucket-of-secrets', b'key-of-secrets', b'zone-', b'shoal',
             b'127.0.0.1:']
    value = words[0] * 200
    client_wire = Wire(nodes[0].client_port)
    with Client(client_wire.port) as client:
        for i in range(50):
            client.call('put', 'bucket-of-secrets', f'key-of-secrets-{i}', value, {'w': 'all'})
    for node in nodes[1:]:
        assert node.call('get', 'bucket-of-secrets', 'key-of-secrets-7',
                         {'r': 'all'})['values'] == [value]
    assert any(words[0] in stream for stream in client_wire.streams)  # it would be found
    for wire in wires[1:]:
        assert sum(map(len, wire.streams)) > 50 * len(value)
    for wire in wires:
        assert wire.streams
        wait_until('they gossiped', lambda heard=wire.datagrams: len(heard) > 10)
        for stream in wire.streams:
            check_records(stream)
        for data in [*wire.streams, *wire.datagrams]:
            assert not any(word in data for word in words)
        assert all(datagram[0] == 0x81 for datagram in wire.datagrams)
    datagrams = node_port.Datagrams(node_port.keys_of(cluster.key_file)[0])
    opened = [datagrams.open(datagram) for datagram in wires[0].datagrams]
    assert all(opened) and any(b'zone-' in plaintext for plaintext in opened)


@pytest.mark.one_loop('the wire leads to one port of each node')
def test_whatever_is_changed_on_the_wire_ends_the_link_and_nothing_else(cluster):
    nodes, wires = start_behind_wires(cluster)
    value = bytes(range(256)) * 16
    bent = threading.Event()

    def bend(data):
        if bent.is_set() or len(data) < 1000:
            return data
        bent.set()
        return data[:700] + bytes([data[700] ^ 1]) + data[701:]

    def put_bent(key):
        try:
            nodes[0].call('put', BUCKET, key, value, GENTLE)
        except Refused as error:
            assert error.code in ('timeout', 'unavailable', 'unknown'), error
        return bent.is_set()

    for i in range(5 if QUICK else 20):
        bent.clear()
        lost = sum(node.log().count('link-lost') for node in nodes)
        wires[1].bend = bend
        wait_until('a bit is changed', lambda key=f'key{i}': put_bent(key), steady=True)
        wait_until('a link ended', lambda before=lost: sum(
            node.log().count('link-lost') for node in nodes) > before)
        wires[1].bend = None
        wait_whole(nodes)
        got = nodes[1].call('get', BUCKET, f'key{i}', {'r': 'all'})['values']
        assert got and all(each == value for each in got), (len(got), got[0][:20])
    wait_logged(nodes[1], 'link-refused .*a record was damaged')
