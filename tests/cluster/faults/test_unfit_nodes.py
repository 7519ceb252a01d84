# SPDX-License-Identifier: Apache-2.0
"""An unfit node says so to its clients, its peers and its operators. The simulator's scenarios in
tests/sim/scenarios/fitness.c check the verdicts about the network."""
import signal
import time

import pytest

from harness.admin import ask, metrics, start_with_admin
from harness.changes import LEAST_MEMORY, overfill
from harness.cluster import refused, shoal, wait_until, wait_whole


def reasons(observer, node):
    member, = [each for each in observer.status()['members'] if each['name'] == node.name]
    return member['unfit']


def set_memory(node, size):
    node.settings['memory_max'] = size
    node.write_config()
    node.call('reload')


@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_everybody_hears_of_a_full_memory_until_it_is_cured(cluster):
    a, b, c = nodes = start_with_admin(cluster)
    assert 'unfit' not in c.call('ping')
    set_memory(c, LEAST_MEMORY)
    overfill(a, w=2)
    wait_until('all know', lambda: all(reasons(node, c) == ['memory_full'] for node in nodes))

    for method, *params in ['ping'], ['hello'], ['layout'], ['get', 'b', 'k'], ['get_many', 'b', ['k']]:
        assert c.call(method, *params)['unfit'] == 'memory_full'
        assert 'unfit' not in a.call(method, *params)
    assert refused('bad_request', 'r', c.call, 'get', 'b', 'k', {'r': 9}).details['unfit'] == 'memory_full'
    with c.connect() as client:
        client.call('hello', {'string_errors': True})
        client.send('get', 'b', 'k', {'r': 9})
        assert b'unfit=memory_full]' in client.socket.recv(4096)

    for number in range(50):  # The node lacks these keys, and reads them from the others.
        a.call('put', 'new', str(number), 'v', {'pw': 2})
        assert c.call('get', 'new', str(number), {'consistency': 'one'})['values'] == [b'v']

    for node in nodes:
        said = shoal('status', '--node', node.address).stdout
        assert said.startswith('Alarm') and 'the memory of c is full' in said and 'memory_max' in said
        assert 'member-unfit name=c reason=memory_full' in node.log()
        assert ask(node, '/caught-up')[0] == 503
        assert metrics(node)['shoal_node_unfit{reason="memory_full"}'] == (node is c)
    assert 'the memory of c is full' in ask(a, '/caught-up')[1]
    assert [ask(node, '/readyz')[0] for node in nodes] == [200, 200, 503]
    health = shoal('health', '--node', c.address)
    assert health.returncode == 0 and 'unfit: memory_full' in health.stdout

    set_memory(c, '1 GiB')
    wait_until('all have caught up', lambda: all(ask(node, '/caught-up')[0] == 200 for node in nodes))
    assert {*reasons(a, c)} <= {'slow', 'disk_slow'}  # A busy machine can cause these two for a while.
    assert c.status()['keys'] == a.status()['keys']
    wait_until('it is fit', lambda: 'unfit' not in c.call('ping') and reasons(a, c) == [] and
               'member-fit name=c' in b.log())


def test_a_node_that_keeps_pausing_is_slow_in_the_log_and_the_metrics(cluster):
    a, b, c = nodes = start_with_admin(cluster)

    def pause_until_slow():
        c.process.send_signal(signal.SIGSTOP)
        for node in a, b:  # Their late copies make them measure it.
            node.call('put', 'b', 'k', 'v', {'lww': True})
        time.sleep(0.4)
        c.resume()
        return 'member-unfit name=c reason=slow' in a.log() and is_only_slow()

    def is_only_slow():
        """A busy machine can add other reasons for a while, and the slowness ends soon after the pauses."""
        return (reasons(a, c) == ['slow'] and client.call('ping').get('unfit') == 'slow'
                and ask(c, '/readyz')[0] == 200
                and [metrics(node)['shoal_node_unfit{reason="slow"}'] for node in nodes] == [0, 0, 1])

    with c.connect() as client:
        client.shows_slowness = True
        wait_until('only c is slow, and its clients are told', pause_until_slow, steady=True)


@pytest.mark.nightly
def test_a_rolling_restart_can_cure_nodes_that_are_all_full(cluster):
    nodes = start_with_admin(cluster)
    overfill(nodes[0])
    for node in nodes:
        set_memory(node, LEAST_MEMORY)
    wait_until('all are full', lambda: all(
        'memory_full' in reasons(one, other) for one in nodes for other in nodes))
    assert [ask(node, '/warmed-up')[0] for node in nodes] == [200] * 3
    for node in nodes:
        assert ask(node, '/caught-up')[0] == 503
        node.stop()
        node.settings['memory_max'] = '1 GiB'
        node.start()
        wait_whole(nodes)
        wait_until(f'{node.name} has its data', lambda: ask(node, '/warmed-up')[0] == 200)
    wait_until('all have caught up', lambda: all(ask(node, '/caught-up')[0] == 200 for node in nodes))
