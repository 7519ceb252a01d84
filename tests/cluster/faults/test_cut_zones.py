# SPDX-License-Identifier: Apache-2.0
"""A zone loses its links to the other zones, while the clients still reach all nodes. At `sloppy_quorum`, its
two nodes can make a quorum of an owner and a fallback. Every client must leave them at once, and not only
when their status says `cut_off`."""
import concurrent.futures
import itertools

import pytest

from harness.cluster import wait_until
from harness.regions import delaying, found
from harness.ways import ways_through

WAYS = 'Python', 'Node.js', 'Go', 'C', 'HTTP'
KEYS = 12
SETTINGS = {'partitions': 16, 'segment_bytes': '1 MiB', 'default_consistency': 'sloppy_quorum'}


def add_zones(wan, region, loops):
    return [wan.add(region, f'{zone}{number}', site=zone, zone=zone, loops=loops, **SETTINGS)
            for number in (1, 2) for zone in 'abc']


def use(name, way, is_over):
    """Returns the keys that it has stored. A get that only one owner has answered may be stale."""
    options = {'consistency': 'none'} if name == 'C' else {}
    for count in itertools.count():
        read = way('get', 'old', str(count % KEYS), options)
        assert read.code == 'ok' and read.owners >= 2, (name, read)
        written = way('overwrite' if count % 2 else 'put', 'new', f'{name[:2]}{count}', options)
        assert written.code == 'ok', (name, written)
        if count >= KEYS and is_over():
            return [f'{name[:2]}{number}' for number in range(count + 1)]


@pytest.mark.parametrize('loops, has_far_region', [
    (1, False),
    pytest.param(3, False, marks=pytest.mark.nightly),
    pytest.param(1, True, marks=pytest.mark.nightly)])
def test_no_client_takes_a_result_from_a_zone_that_is_cut_off(cluster, loops, has_far_region):
    with delaying(cluster, 0) as wan:
        nodes = add_zones(wan, 'near', loops)
        far = [wan.add('far', f'far{number}', **SETTINGS) for number in (1, 2, 3) if has_far_region]
        found([nodes, far] if far else [nodes])
        outside = nodes[1]
        outside.call('put_many', 'old', [[str(key), 'v'] for key in range(KEYS)], {'w': 'all'})
        with ways_through(cluster, outside) as ways, concurrent.futures.ThreadPoolExecutor(len(WAYS)) as pool:
            def use_all(is_over):
                return sum(pool.map(lambda name: use(name, ways[name], is_over), WAYS), [])

            use_all(lambda: True)
            wan.cut_between('a', 'b')
            wan.cut_between('a', 'c')
            keys = use_all(lambda: 'cut_off' in nodes[0].log())
        level = {'consistency': 'local_quorum'}
        assert [key for key in keys if not outside.call('get', 'new', key, level)['values']] == []


@pytest.mark.parametrize('is_forwarded', [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_a_loop_passes_its_doubt_on_with_the_answer(cluster, is_forwarded):
    """The client's own loop has sent nothing to the silent nodes, so it could not know. If the client asks
    the fallback, the answer also passes from one node to another."""
    nodes = cluster.start('abcde', loops=2, **SETTINGS)
    key = next(key for key in map(str, range(100)) if nodes[0].call('locate', 'b', key)['partition'] % 2 == 1)
    owners = [each['name'] for each in nodes[0].call('locate', 'b', key)['owners']]
    owner = next(each for each in nodes if each.name == owners[0])
    others = [each for each in nodes if each is not owner]
    fallback = next(each for each in others if each.name not in owners)
    wait_until('its first second has passed', lambda: owner.status()['uptime_ms'] > 2000)
    for other in set(others) - {fallback}:
        other.pause()
    answer = (fallback if is_forwarded else owner).call('put', 'b', key, 'v')
    for other in others:
        other.resume()
    assert (answer['acks']['fallbacks'], answer.get('unfit')) == (1, 'cut_off')
