# SPDX-License-Identifier: Apache-2.0
"""/caught-up on the admin port, which a rolling update waits for. `repair_bytes_per_second` makes
catching up slow enough to be seen."""
from harness.admin import ask, metrics, start_with_admin
from harness.cluster import SLOW_S, free_port, shoal, wait_until, wait_whole

KEYS = 200
VALUE = b'v' * 2000
SLOW = {'repair_bytes_per_second': '64 KiB'}


def fill(node):
    for number in range(KEYS):
        node.call('put', 'caught-up', f'k{number}', VALUE)


def wait_caught_up(node):
    wait_until(f'{node.name} has caught up', lambda: ask(node, '/caught-up') == (200, 'caught up\n'))


def watch_catching_up(node, words):
    """The node must be ready, and give this reason, before it says that it has caught up."""
    reasons = set()

    def caught_up():
        status, text = ask(node, '/caught-up')
        if status == 503 and ask(node, '/readyz')[0] == 200:
            reasons.add(text)
        return status == 200
    wait_until(f'{node.name} has caught up', caught_up)
    assert any(words in reason for reason in reasons), reasons


def test_a_restarted_node_has_caught_up_when_it_has_the_writes_that_it_missed(cluster):
    a, b, c = start_with_admin(cluster, **SLOW)
    for node in a, b, c:
        wait_caught_up(node)
    c.stop()
    fill(a)
    c.start()
    watch_catching_up(c, 'behind the other owners')
    assert metrics(c)['shoal_store_keys'] == KEYS


def test_a_new_member_has_caught_up_when_it_has_its_data(cluster):
    """The new node has the same `expect` as the others, as in a StatefulSet."""
    a, b = start_with_admin(cluster, 'ab', **SLOW)
    fill(a)
    port = free_port()
    c = cluster.add('c', expect=['a', 'b'], seed=a.settings['seed'], join='true',
                    listen_admin=f'127.0.0.1:{port}', **SLOW)
    c.admin_port = port
    c.start()
    watch_catching_up(c, 'still copies its data')
    assert metrics(c)['shoal_store_keys'] == KEYS


def test_a_node_that_is_not_ready_has_not_caught_up(cluster):
    a, b = start_with_admin(cluster, 'ab')
    a.stop()
    b.stop()
    a.start()
    wait_until('it says why', lambda: 'none was reached' in ask(a, '/caught-up')[1])
    assert ask(a, '/caught-up')[0] == 503
    b.start()
    wait_caught_up(a)


def test_a_node_with_the_only_copies_has_nothing_to_wait_for(cluster):
    a, = start_with_admin(cluster, 'a')
    fill(a)
    a.stop()
    a.wipe()
    wait_whole([a.start()])
    wait_caught_up(a)
    assert a.status()['catching_up']


def test_a_node_has_caught_up_when_it_has_the_sorted_indexes_in_use(cluster):
    a, b, c = start_with_admin(cluster)
    for bucket in 'scanned', 'declared':
        for at in range(0, 10_000, 500):
            a.call('put_many', bucket, [[f'{at + i:0100}', 'v'] for i in range(500)], {'w': 3})
    a.call('scan', 'scanned', {'limit': 1, 'r': 3})

    def assert_has(buckets, *command):
        done = shoal('--node', c.address, *command)
        assert done.returncode == 0, done.stdout + done.stderr
        assert metrics(c)['shoal_sorted_index_bytes'] >= buckets * 1_000_000

    c.stop()
    c.settings['[bucket declared]\nsorted'] = 'true'
    c.start()
    assert_has(2, 'health', '--seconds', int(SLOW_S))
    del c.settings['[bucket declared]\nsorted']
    c.kill()
    c.wipe()
    c.start()
    wait_whole([a, b, c])
    assert_has(1, 'repair', '--wait')
