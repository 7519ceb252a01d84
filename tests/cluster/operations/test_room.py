# SPDX-License-Identifier: Apache-2.0
"""Changes of members on small disks: what cannot fit is refused, and what adds room completes."""
import contextlib
import itertools
import re

from harness.changes import command, newcomers, wait_away
from harness.cluster import Refused, mounted, run, wait_until, wait_whole
from harness.soak_faults import in_bursts

SETTINGS = {'partitions': 64, 'segment_bytes': '1 MiB'}
VALUE = b'v' * 20000


def disk(stack, cluster, name, mib):
    place = cluster.directory / f'disk-{name}'
    return stack.enter_context(mounted(place, '-t', 'tmpfs', '-o', f'size={mib}m', 'none')) / 'data'


def small_cluster(stack, cluster, names):
    nodes = cluster.add_group(names, **SETTINGS)
    for node in nodes:
        node.settings['data_dir'] = disk(stack, cluster, node.name, 24)
        node.start()
    wait_whole(nodes)
    return nodes


def newcomer(stack, cluster, seed, name, mib):
    return newcomers(cluster, seed, name, data_dir=disk(stack, cluster, name, mib), **SETTINGS)[0]


def failures(node, bucket, count, value, quorum=2):
    options = {'w': quorum, 'timeout_ms': 20000}
    puts = [('put', bucket, str(number), value, options) for number in range(count)]
    return sum(isinstance(answer, Refused) for answer in in_bursts(node, puts))


def assert_too_large(said, name):
    found = re.search(name + r' must fetch ([0-9.]+) MiB but has room for ([0-9.]+) MiB', said)
    assert found and float(found[1]) > float(found[2]), said


def test_a_loss_that_does_not_fit_is_refused_and_a_new_node_completes_it_if_forced(cluster):
    with contextlib.ExitStack() as stack:
        *nodes, lost = small_cluster(stack, cluster, 'abcd')
        first = nodes[0]
        assert failures(first, 'data', 1040, VALUE, 'all') == 0  # 15 MiB a node
        wait_until('the plan is refused', lambda: first.call(
            'remove', ['d'], {'plan': True, 'force': True})['risk'])
        assert_too_large(command(first, 'remove d', code=2), '[abc]')
        lost.stop()
        wait_away(first, 'd')
        assert 'add a node first' in command(first, 'remove d --lost', code=2)
        assert 'the change waits for room' in command(first, 'remove d --lost --force')
        wait_until('copying has stopped', lambda: all('copying-stopped' in node.log() for node in nodes))
        wait_until('status says why', lambda: 'has no room to copy' in command(first, 'status'))
        assert failures(first, 'later', 100, b'small') == 0
        assert not any('disk-space-low' in node.log() for node in nodes)

        small = newcomer(stack, cluster, first, 'e', 12)
        assert_too_large(command(first, 'add e', code=2), 'e')
        small.stop()
        newcomer(stack, cluster, first, 'f', 64)
        command(first, 'add f --wait')
        gets = [('get', 'data', str(number), {'r': 'all', 'timeout_ms': 20000}) for number in range(1040)]
        assert all(answer['values'] == [VALUE] for answer in in_bursts(first, gets))


def test_a_full_cluster_takes_puts_again_after_it_has_grown(cluster):
    with contextlib.ExitStack() as stack:
        nodes = small_cluster(stack, cluster, 'abc')
        buckets = (f'data{number}' for number in itertools.count())
        while failures(nodes[0], next(buckets), 50, VALUE) < 50:
            pass
        newcomer(stack, cluster, nodes[0], 'd', 64)
        command(nodes[0], 'add d --wait')
        wait_until('all have room', lambda: not any(node.status()['disk_full'] for node in nodes))
        assert failures(nodes[0], 'later', 100, b'small', 'all') == 0


if __name__ == '__main__':
    run(globals())
