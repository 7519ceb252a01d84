# SPDX-License-Identifier: Apache-2.0
"""Nodes with several loops: whichever loop a client asks, and however many the others have, the
answer is the same; what was acknowledged survives the death of the process."""
import random

import pytest

from harness.cluster import (Client, Refused, patiently, refused, shoald, wait_delivered, wait_until,
                             wait_whole)
from harness.loops import BUCKET, KEYS, add_with_loops, put_all, start_with_loops, wait_current


def loop_ports(node):
    return range(node.client_port, node.client_port + int(node.settings['loops']))


def check_all(node, value, options):
    """Through each loop: whose keys they are makes no difference."""
    for port in loop_ports(node):
        with Client(port) as client:
            answers = client.pipeline([('get', BUCKET, key, options) for key in KEYS])
        for key, answer in zip(KEYS, answers):
            assert isinstance(answer, dict), (node.name, port, key, answer)
            assert answer['values'] == [value + key.encode()], (node.name, port, key, answer)


def test_every_loop_answers_for_all(cluster):
    nodes = start_with_loops(cluster, [2, 2, 2])
    put_all(nodes[0], b'first ', {'w': 'all'})
    for node in nodes:
        check_all(node, b'first ', {'r': 'all'})
    put_all(nodes[1], b'second ', {'dw': 'all'})
    for node in nodes:
        check_all(node, b'second ', {'r': 'quorum'})
    with Client(loop_ports(nodes[2])[1]) as client:
        for key in KEYS[::2]:
            client.call('delete', BUCKET, key, {'w': 'all'})
        assert client.call('get', BUCKET, KEYS[0])['values'] == []
        refused('bad_request', 'r', client.call, 'get', BUCKET, KEYS[1], {'r': 9})
    wait_current(nodes)
    for node in nodes:
        statuses = []
        for port in loop_ports(node):
            with Client(port) as client:
                statuses.append(client.call('status'))
        assert {status['id'] for status in statuses} == {statuses[0]['id']}
        assert {(status['loops'], status['keys']) for status in statuses} == {(2, len(KEYS[1::2]))}


def test_each_loop_counts_the_keys_of_all_once_its_figures_are_current(cluster):
    node, = start_with_loops(cluster, [4])
    for count, key in enumerate(KEYS[:8], 1):
        node.call('put', BUCKET, key, b'v', {'dw': 0})
        wait_current([node])
        for port in loop_ports(node):
            with Client(port) as client:
                assert client.call('status')['keys'] == count


@pytest.mark.nightly
def test_an_answer_that_no_frame_holds_is_refused_and_head_helps(cluster):
    nodes = add_with_loops(cluster, [2, 2])
    for node in nodes:
        node.settings.update(value_bytes_max='8 MiB', object_bytes_max='16 MiB')
        node.start()
    wait_whole(nodes)
    for node in nodes:
        node.kill()
    for node in nodes:  # each has two values that the other never saw
        node.start()
        wait_until('it serves', node.serves)
        for _ in range(2):
            node.call('put', BUCKET, 'k', bytes(8 << 20), {'w': 1})
        node.kill()
    for node in nodes:
        node.start()
    wait_whole(nodes)
    for port in loop_ports(nodes[0]):
        with Client(port) as client:
            refused('too_large', 'head', client.call, 'get', BUCKET, 'k', {'r': 'all'})
            seen = patiently(client.call, 'get', BUCKET, 'k', {'r': 'all', 'head': True})
            assert seen['sizes'] == [8 << 20] * 4, seen
    with Client(loop_ports(nodes[1])[1]) as client:
        answer = client.call('put', BUCKET, 'k', b'one', {'context': seen['context'], 'w': 'all'})
        assert answer['siblings'] == 1, answer
        assert client.call('get', BUCKET, 'k', {'r': 'all'})['values'] == [b'one']


def test_a_client_finds_the_loop_of_a_key(cluster):
    nodes = start_with_loops(cluster, [2, 2, 2])
    put_all(nodes[0], b'', {'w': 'all'})
    layout = nodes[0].call('layout')
    by_id = {node.status()['id']: node for node in nodes}
    for member in layout['members']:
        assert member['ports'] == list(loop_ports(by_id[member['id']])), member

    def forwarded():
        wait_current(nodes)
        return sum(node.status()['counters']['forwarded'] for node in nodes)
    before = forwarded()
    for key in KEYS[:50]:
        found = nodes[1].call('locate', BUCKET, key)
        owner = found['owners'][0]
        assert int(owner['address'].rpartition(':')[2]) == by_id[owner['id']].client_port + \
            found['partition'] % 2, (key, found)
        with Client(int(owner['address'].rpartition(':')[2])) as client:
            client.call('put', BUCKET, key, b'routed', {'overwrite': True})
    assert forwarded() == before


def test_nodes_of_different_numbers_understand_each_other(cluster):
    nodes = start_with_loops(cluster, [1, 2, 4])
    put_all(nodes[0], b'first ', {'w': 'all'})
    for node in nodes:
        check_all(node, b'first ', {'r': 'all'})
    nodes[2].kill()
    put_all(nodes[1], b'second ')
    nodes[2].start()
    wait_whole(nodes)
    wait_delivered(nodes)
    check_all(nodes[2], b'second ', {'r': 'all'})
    nodes[1].stop()
    put_all(nodes[2], b'third ')
    nodes[1].start()
    wait_whole(nodes)
    wait_delivered(nodes)
    for node in nodes:
        check_all(node, b'third ', {'r': 'all'})


@pytest.mark.nightly
def test_kill_loses_nothing_acknowledged(cluster):
    nodes = start_with_loops(cluster, [2, 4, 2])
    acked = {}
    for number in range(600):
        if number % 100 == 50:
            for node in random.sample(nodes, random.choice([1, 3])):
                node.kill()
                node.start()
            wait_until('all serve', lambda: all(node.serves() for node in nodes))
        key, port = f'n{number}', random.choice(loop_ports(random.choice(nodes)))
        try:
            with Client(port) as client:
                client.call('put', BUCKET, key, b'%d' % number, {'dw': 0})  # A kill needs no sync.
                acked[key] = b'%d' % number
        except (OSError, Refused):
            pass
    assert len(acked) > 300, len(acked)
    wait_whole(nodes)
    for node in nodes:
        for port in loop_ports(node):
            with Client(port) as client:
                answers = client.pipeline([('get', BUCKET, key, {'r': 'all'}) for key in acked])
            for key, answer in zip(acked, answers):
                assert isinstance(answer, dict), (key, answer)
                assert answer['values'] == [acked[key]], (key, answer)


def restart_with(node, loops):
    node.settings['loops'] = loops
    node.start()


@pytest.mark.nightly
def test_a_store_is_dealt_out_to_any_number_of_loops(cluster):
    nodes = start_with_loops(cluster, [1, 1, 1])
    put_all(nodes[0], b'first ', {'w': 'all'})
    for key in KEYS[::4]:
        nodes[0].call('delete', BUCKET, key)
    kept = [key for key in KEYS if key not in KEYS[::4]]
    nodes[2].kill()  # what it misses is kept for it by the others
    with nodes[0].connect() as client:
        for key in kept[:40]:
            client.call('put', BUCKET, key, b'second ' + key.encode(), {'overwrite': True})
    for loops in (4, 2, 1):
        for index, node in enumerate(nodes[:2]):
            if index == loops % 2:
                node.stop()
            else:
                node.kill()
            restart_with(node, loops)
            wait_whole(nodes[:2])
            assert 'loops-changed records=' in node.log(), node.log_end()
            assert not list(node.data.glob('store/copy.*'))
        for node in nodes[:2]:
            assert node.status()['catching_up'] is None, node.status()
            for port in loop_ports(node):
                with Client(port) as client:
                    for number, key in enumerate(kept):
                        value = (b'second ' if number < 40 else b'first ') + key.encode()
                        values = client.call('get', BUCKET, key)['values']
                        assert values == [value], (node.name, port, key, values)
                    for key in KEYS[::4]:
                        assert client.call('get', BUCKET, key)['values'] == [], key
    restart_with(nodes[2], 2)
    wait_whole(nodes)
    wait_delivered(nodes)
    for number, key in enumerate(kept):
        value = (b'second ' if number < 40 else b'first ') + key.encode()
        assert nodes[2].call('get', BUCKET, key, {'r': 'all'})['values'] == [value], key


def test_a_change_of_loops_that_an_older_version_began_is_undone_or_ended(cluster):
    nodes = start_with_loops(cluster, [2, 2, 2])
    put_all(nodes[0], b'first ', {'w': 'all'})
    node = nodes[1]
    node.stop()
    checked = shoald('--check', node.data)
    assert checked.returncode == 0 and 'loop 1 of 2' in checked.stdout, checked
    # Cut off while it was copied: what is there is no store yet.
    (node.data / 'store.new').mkdir()
    (node.data / 'store.new' / 'FORMAT').write_text('shoal store 1\n')
    node.start()
    wait_whole(nodes)
    assert not (node.data / 'store.new').exists()
    node.stop()
    # Cut off in the middle of the switch, and after it.
    (node.data / 'store' / 'COMPLETE').touch()
    (node.data / 'store').rename(node.data / 'store.new')
    node.start()
    wait_whole(nodes)
    node.stop()
    (node.data / 'store.old').mkdir()
    (node.data / 'store' / 'COMPLETE').touch()
    node.start()
    wait_whole(nodes)
    assert not (node.data / 'store.old').exists()
    assert node.status()['catching_up'] is None
    check_all(node, b'first ', {'r': 'all'})


def test_the_part_that_is_left_is_found_under_its_layout(cluster):
    node = add_with_loops(cluster, [2])[0]
    wait_until('it serves', node.start().serves)
    put_all(node, b'kept ')
    kept = [key for key in KEYS if node.call('locate', BUCKET, key)['partition'] % 2 == 1]
    node.stop()
    (node.data / 'cluster').unlink()
    for path in (node.data / 'store/loop0').iterdir():
        path.unlink()
    cluster.key_file.unlink()
    cluster.key()  # a new layout would have other places on the ring
    wait_until('it serves', node.start().serves)
    for key in kept:
        assert node.call('get', BUCKET, key, {'r': 1})['values'] == [b'kept ' + key.encode()], key
