# SPDX-License-Identifier: Apache-2.0
"""Real nodes hold requests back if work queues somewhere, and not if requests are merely slow."""
import contextlib
import itertools
import time

import pytest

from harness.admin import give_admin_port, metrics
from harness.cluster import Refused, wait_until
from harness.control_groups import processor_group
from harness.faults import Faults
from harness.paced import Paced, answered, puts, share
from harness.regions import delaying, found

PATIENT_ALL = {'w': 'all', 'timeout_ms': 60000}


def add_three(wan):
    return [give_admin_port(wan.add('default', name, site=name, loops=1)) for name in 'abc']


def put_until_some_wait(node, value, at_once):
    """Small steps keep the node's own loop idle."""
    numbers = itertools.count()
    with node.connect() as client:
        def some_wait():
            for number in itertools.islice(numbers, at_once):
                client.send('put', 'b', str(number), value, PATIENT_ALL)
            return metrics(node)['shoal_requests_queued'] > 0

        wait_until('the node holds requests back', some_wait)


def test_a_busy_loop_is_a_queue(cluster):
    with delaying(cluster, 100) as wan, processor_group(5) as group, contextlib.ExitStack() as stack:
        nodes = add_three(wan)
        found([nodes])
        stack.callback(nodes[0].kill)
        (group / 'cgroup.procs').write_text(str(nodes[0].pid))
        put_until_some_wait(nodes[0], 'v', at_once=1000)


def test_a_narrow_link_is_a_queue(cluster):
    with delaying(cluster, 0) as wan:
        nodes = add_three(wan)
        found([nodes])
        wan.limit(200000)
        put_until_some_wait(nodes[0], bytes(20000), at_once=2)


def test_a_full_link_keeps_serving_if_the_kernel_hides_unsent_bytes(cluster):
    """The link carries half of the puts. Its socket takes the surplus of five seconds, so the node
    must not wait until that is full."""
    with delaying(cluster, 0) as wan, contextlib.ExitStack() as stack:
        nodes = add_three(wan)
        for node in nodes:
            Faults(node).gvisor = 1
        found([nodes])
        stack.callback(lambda: [node.kill() for node in nodes])
        wan.limit(200000, queue_ms=200)
        with Paced(nodes[:1], 40, puts(10000, timeout_ms=1000)) as load:
            load.send_for(3)
            assert any(share(answered(load.send_for(1)), 'ok') > 0.2 for _ in range(6))
        assert nodes[0].log().count('unsent-bytes-hidden') == 1


@pytest.mark.parametrize('slow', [0, 2], ids=['own', 'of_another_owner'])
def test_a_slow_disk_is_a_queue(cluster, slow):
    """A write ends before the sign of the last one does. Otherwise the window would grow in between, and
    requests would wait only in the first seconds."""
    with delaying(cluster, 0) as wan:
        nodes = add_three(wan)
        faults = Faults(nodes[slow])
        found([nodes])
        faults.write_ms = 120
        put_until_some_wait(nodes[0], 'v', at_once=10)


def test_the_status_names_the_disk_if_puts_fail_behind_its_syncs(cluster):
    node = cluster.add('a', loops=1)
    faults = Faults(node)
    node.start()
    wait_until('it serves', node.serves)
    faults.sync_ms = 3000
    numbers = itertools.count()
    with node.connect() as writer:
        def disk_is_named():
            writer.send('put', 'b', str(next(numbers)), bytes(50000), {'dw': 1, 'timeout_ms': 500})
            return any('syncs of its disk' in advice['text'] for advice in node.call('status')['advice'])

        wait_until('the status names the disk', disk_is_named)
        faults.sync_ms = 0


@pytest.mark.timed
def test_idle_nodes_with_far_peers_refuse_nothing(cluster):
    """The quick gets teach the node that requests take no time, and then each put takes 200 ms."""
    per_s, step = 300, 10
    with delaying(cluster, 100) as wan:
        nodes = add_three(wan)
        found([nodes])
        with nodes[0].connect() as client:
            client.call('put', 'b', 'first', 'v', {'w': 'all'})
            quick_until = time.monotonic() + 1
            wait_until('a second of quick gets has passed',
                       lambda: client.call('get', 'b', 'first', {'r': 1}) and time.monotonic() > quick_until)
            for number in range(3 * per_s):
                if number % step == 0:
                    time.sleep(step / per_s)  # the pace of the load
                client.send('put', 'b', str(number), 'v', {'timeout_ms': 1000})
            refused = [answer for _, answer in (client.receive() for _ in range(3 * per_s))
                       if isinstance(answer, Refused)]
        assert len(refused) <= 3 * per_s // 100, refused[0]
