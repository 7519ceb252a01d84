# SPDX-License-Identifier: Apache-2.0
"""Files that were damaged, cut off or lost while a node was down: it never serves what is wrong,
says what it lost, and the others fill in."""
import random
import re
import shutil

import pytest

from harness.cluster import Refused, refused, shoald, wait_delivered, wait_until, wait_whole
from harness.damage import flip_bits

pytestmark = pytest.mark.quick

BUCKET = 'damage'
KEYS = [f'key{i}' for i in range(300)]
VALUE = b'a value that is long enough to be hit now and then ' * 4


def fill(nodes):
    with nodes[0].connect() as client:
        answers = client.pipeline([
            ('put', BUCKET, key, key.encode() + VALUE, {'w': 'all', 'dw': 2}) for key in KEYS])
    assert not [answer for answer in answers if isinstance(answer, Refused)]


def check_reads(nodes, options):
    for node in nodes:
        with node.connect() as client:
            answers = client.pipeline([('get', BUCKET, key, options) for key in KEYS])
        for key, answer in zip(KEYS, answers):
            assert not isinstance(answer, Refused), (node.name, key, answer)
            assert answer['values'] == [key.encode() + VALUE], (node.name, key, answer)


def segments(node):
    return sorted(path for path in (node.data / 'store').iterdir()
                  if path.stem not in ('FORMAT', 'state', 'lock'))


def used_part(path):
    """Bytes up to where zeros begin."""
    return len(path.read_bytes().rstrip(b'\0'))


def flip(path, count, noise, begin=0):
    data = bytearray(path.read_bytes())
    for _ in range(count):
        at = noise.randrange(begin, used_part(path))
        data[at] ^= 1 << noise.randrange(8)
    path.write_bytes(data)


def restart(nodes, node):
    node.start()
    wait_whole(nodes)
    return node.status()


def check_recovered(nodes, node, more_keys=0):
    def recovered():
        status = node.status()
        harm = status['catching_up'] or status['unreadable_keys'] or status['corrupt_bytes']
        return not harm and status['keys'] == len(KEYS) + more_keys

    wait_until('it has recovered', recovered)
    check_reads(nodes, {'r': 'all', 'pr': 'all'})


def check_stays_whole(nodes, node):
    node.stop()
    result = shoald('--check', node.data)
    assert result.returncode == 0 and 'corrupt     0 bytes' in result.stdout, result
    before = len(node.log())
    restart(nodes, node)
    since = node.log()[before:]
    assert 'store-open' in since and 'catching-up' not in since, since


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_flipped_bits_are_never_served(cluster):
    noise = random.Random(5)
    nodes = cluster.start('abc')
    fill(nodes)
    nodes[1].kill()
    flip(segments(nodes[1])[0], 5, noise, 4096)
    restart(nodes, nodes[1])
    check_reads(nodes, {'r': 2})
    check_recovered(nodes, nodes[1])
    assert 'store-damaged' in nodes[1].log(), nodes[1].log_end()
    check_stays_whole(nodes, nodes[1])


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_the_scrub_finds_flipped_bits_that_nobody_reads(cluster):
    nodes = cluster.start('abc', segment_bytes='1 MiB')
    ballast = bytes(400_000)  # keeps compaction away from the segment
    nodes[0].call('put', BUCKET, 'ballast', ballast, {'w': 'all'})
    fill(nodes)
    nodes[1].stop()  # the next start loads a checkpoint and reads none of these records
    flip(segments(nodes[1])[0], 5, random.Random(8), len(ballast))
    restart(nodes, nodes[1])
    wait_until('it is mended', lambda: 'store-mended' in nodes[1].log())
    assert 'the log has damaged bytes' in nodes[1].log(), nodes[1].log_end()
    check_recovered(nodes, nodes[1], more_keys=1)
    check_stays_whole(nodes, nodes[1])


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_an_unfinished_end_is_cut_off_and_forgotten(cluster):
    nodes = cluster.start('abc')
    fill(nodes)
    nodes[1].kill()
    path = segments(nodes[1])[-1]
    used = used_part(path)
    data = bytearray(path.read_bytes())
    data[used:used + 200] = random.Random(6).randbytes(100) + bytes(100)
    path.write_bytes(data)
    status = restart(nodes, nodes[1])
    assert status['catching_up'] is None, status
    check_reads(nodes, {'r': 'all'})


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_node_whose_log_is_gone_does_not_serve_as_if_it_were_new(cluster):
    nodes = cluster.start('abc')
    fill(nodes)
    nodes[1].stop()
    for path in segments(nodes[1]):
        path.unlink()
    restart(nodes, nodes[1])
    assert 'catching-up reason="the store lost part' in nodes[1].log()
    assert 'store-incomplete missing=1 first=0000000000000001.log' in nodes[1].log()
    check_recovered(nodes, nodes[1])
    check_stays_whole(nodes, nodes[1])


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_lost_key_that_no_peer_has_is_reported_until_it_is_deleted(cluster):
    nodes = cluster.start('abc', segment_bytes='1 MiB')
    fill(nodes)
    nodes[0].stop()
    nodes[2].stop()
    nodes[1].call('put', BUCKET, 'only here', VALUE, {'w': 1})
    nodes[1].stop()
    segments(nodes[1])[0].unlink()  # the checkpoint still knows its keys
    for node in nodes:
        node.start()
    wait_whole(nodes)
    wait_until('its segment is given up', lambda: 'store-mended' in nodes[1].log())
    refused('incomplete', 'damaged', nodes[1].call, 'get', BUCKET, 'only here', {'r': 'all'})
    nodes[1].call('delete', BUCKET, 'only here', {'r': 'all', 'w': 'all'})
    check_recovered(nodes, nodes[1])
    check_stays_whole(nodes, nodes[1])


@pytest.mark.slow
@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_check_reads_a_stopped_store(cluster):
    nodes = cluster.start('abc')
    fill(nodes)
    running = shoald('--check', nodes[1].data)
    assert running.returncode != 0 and running.stderr, running
    nodes[1].stop()
    sound = shoald('--check', nodes[1].data)
    assert sound.returncode == 0 and re.search(r'\b300\b', sound.stdout), sound
    before = [path.read_bytes() for path in segments(nodes[1])]
    flip(segments(nodes[1])[0], 3, random.Random(7), 4096)
    damaged = shoald('--check', nodes[1].data)
    assert damaged.returncode != 0 and 'corrupt' in damaged.stdout + damaged.stderr, damaged
    for path, data in zip(segments(nodes[1]), before):
        path.write_bytes(data)
    assert shoald('--check', nodes[1].data).returncode == 0
    restart(nodes, nodes[1])
    check_reads(nodes, {'r': 'all'})


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_files_beside_the_log_are_missed_by_name(cluster):
    nodes = cluster.start('abc')
    fill(nodes)
    wait_delivered(nodes)
    node = nodes[1]
    node.stop()
    path = node.data / 'store/FORMAT'
    kept = path.read_bytes()
    path.write_bytes(kept + b'features dense\n')
    for arguments in (('--config', node.write_config()), ('--check', node.data),
                      ('--config', node.write_config(), '--loops', '2')):
        result = shoald(*arguments)
        assert result.returncode == 1 and 'dense' in result.stderr, result
    path.write_bytes(kept)
    for name, words in (('store/state', 'store/state'), ('store/FORMAT', 'FORMAT'),
                        ('cluster', 'cluster'), ('identity', 'identity')):
        path = node.data / name
        kept, mode = path.read_bytes(), path.stat().st_mode
        path.chmod(0o600)
        flip_bits(path, len(kept) // 2, 0xff)
        path.chmod(mode)
        result = shoald('--config', node.write_config())
        assert result.returncode == 1 and words in result.stderr, (name, result)
        path.unlink()
        if name.startswith('store/'):
            result = shoald('--config', node.write_config())
            assert result.returncode == 1 and words in result.stderr, (name, result)
            result = shoald('--config', node.write_config(), '--loops', '2')
            assert result.returncode == 1 and 'loops back to 1' in result.stderr, (name, result)
        path.write_bytes(kept)
        path.chmod(mode)
    restart(nodes, node)
    check_reads(nodes, {'r': 'all'})


def test_a_cluster_whose_layout_files_are_gone_finds_its_data(cluster):
    nodes = cluster.start('abc')
    fill(nodes)
    for node in nodes:
        node.stop()
        (node.data / 'cluster').unlink()
        node.settings['zone'] = 'another'  # and so another first layout
    cluster.key_file.unlink()
    cluster.key()  # and other places on the ring
    for node in nodes:
        node.start()
    wait_whole(nodes)
    check_reads(nodes, {'r': 'all'})


def test_a_node_on_an_older_copy_of_its_data_is_noticed_by_others(cluster):
    nodes = cluster.start('abc')
    node, old = nodes[1], nodes[1].directory / 'old'
    node.stop()
    shutil.copytree(node.data, old)
    restart(nodes, node)
    node.stop()
    assert not any('peer-older' in each.log() for each in nodes)
    shutil.rmtree(node.data)
    old.rename(node.data)
    restart(nodes, node)
    for other in nodes[0], nodes[2]:
        wait_until('it says so', lambda at=other: re.search('peer-older .*name=b', at.log()))
