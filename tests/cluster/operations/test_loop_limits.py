# SPDX-License-Identifier: Apache-2.0
"""Several loops serve what one loop serves, and the status says when connections run short."""
import contextlib
import itertools
import re
import resource
import socket

import pytest

from harness.cluster import Client, Refused, Skipped, patiently, refused, wait_until, wait_voting
from harness.faults import Faults
from harness.loops import LOOPS_MAX, add_with_loops
from harness.python_client import shoal as package
from harness.reloading import reload
from harness.tokens import start_with_tokens


def start(cluster, count, **settings):
    nodes = add_with_loops(cluster, [LOOPS_MAX] * count)
    for node in nodes:
        node.settings.update(settings)
        node.start()
    wait_voting(nodes)
    return nodes


def keys_of_loop(node, loop, size=8):
    """Yields keys of the bucket `b` without end."""
    layout = package._layout.Layout(node.call('layout'))
    addresses = {member[loop] for member in layout._members}
    for number in itertools.count():
        key = (b'%d' % number).ljust(size, b'.')
        if layout.owners(b'b', key)[0] in addresses:
            yield key


def advice(node):
    return ' '.join(each['text'] for each in node.status()['advice'] if each['about'] == 'connections')


def connect(stack, port, count, **hello):
    for _ in range(count):
        client = stack.enter_context(Client(port))
        client.call('hello', hello)
        client.unpacker = None


def test_the_default_of_connections_is_not_divided_unless_it_is_written_out(cluster):
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard < 16000:
        raise Skipped('too few descriptors')
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    node, = start(cluster, 1)
    with contextlib.ExitStack() as stack:
        connect(stack, node.client_port + 1, 2510)
        assert reload(node, connections_max=10000)['applied'] == ['connections_max']
        wait_until('the port is full', lambda: 'is not ready' in advice(node))
        refused('overloaded', 'connections_max of 2500', connect, stack, node.client_port + 1, 1)


def test_the_status_warns_of_one_crowded_port_and_names_its_refusals(cluster):
    node, = start(cluster, 1, connections_max=80)
    port, remedy = node.client_port + 2, 'connections_max above 80'
    assert not advice(node)
    with contextlib.ExitStack() as stack:
        connect(stack, port, 15)
        wait_until('it warns', lambda: re.search(f'15 of the 20 .*{remedy}', advice(node)))
        refused('overloaded', remedy, connect, stack, port, 6)
    wait_until('it remembers', lambda: re.search(f'has refused connections.*{remedy}', advice(node)))


def test_the_status_warns_before_a_token_is_refused_and_then_names_it(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', connections_max=40, loops=1)
    with contextlib.ExitStack() as stack:
        connect(stack, node.client_port, 30, token=tokens.tokens['app'])
        assert 'seven eighths' in advice(node)
        with pytest.raises(Refused, match='has its share'):
            connect(stack, node.client_port, 10, token=tokens.tokens['app'])
        assert re.search('has refused connections.*above 40.*The token is "app"', advice(node))
        with tokens.connect(node, 'reader') as other:
            assert '"app"' not in str(other.call('status'))
        reload(node, connections_max=80)
        connect(stack, node.client_port, 10, token=tokens.tokens['app'])


def test_one_loop_holds_more_than_its_part_of_the_default_memory_for_requests(cluster):
    node, other = nodes = add_with_loops(cluster, [LOOPS_MAX] * 2)
    faults = Faults(other)
    for each in nodes:
        each.settings['memory_max'] = '8 GiB'
        each.start()
    wait_voting(nodes)
    keys = list(itertools.islice(keys_of_loop(node, 0), 80))
    faults.sync_ms = 60000  # a paused node would count as down after a second, and the puts would fail
    with contextlib.ExitStack() as stack:
        for key in keys:
            stack.enter_context(node.connect()).send('put', 'b', key, bytes(1000000), {'dw': 'all'})
        wait_until('they are under way', lambda: node.status()['inflight_bytes'] > 70 << 20)
    other.kill()


def test_one_loop_holds_more_than_its_part_of_the_default_memory_for_unread_answers(cluster):
    node, = start(cluster, 1, memory_max='8 GiB', value_bytes_max='8 MiB', object_bytes_max='12 MiB')
    key, value = next(keys_of_loop(node, 0)), bytes(8000000)
    node.call('put', 'b', key, value)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(node.connect()) for _ in range(14)]
        for client in clients:
            client.send('get', 'b', key)
            client.socket.recv(1, socket.MSG_PEEK)
        assert all(client.receive()[1]['values'] == [value] for client in clients)


def test_one_loop_keeps_a_sorted_index_beyond_its_equal_share_across_a_restart(cluster):
    node, = start(cluster, 1, memory_max='8 MiB')  # 0.8 MiB for the keys of each loop
    keys = keys_of_loop(node, 1, 200)
    for _ in range(30):
        answers = node.client.pipeline([('put', 'b', next(keys), '') for _ in range(100)])
        assert not any(isinstance(answer, Refused) for answer in answers)
    for restarts in False, True:
        if restarts:
            node.stop()
            wait_voting([node.start()])
        node.call('put', 'b', next(keys), '')
        # The first scan may have to wait for the index.
        assert patiently(node.call, 'scan', 'b', {'limit': 1}, despite='unavailable')['entries']
    assert 'sorted-index-dropped' not in node.log()


def test_one_loop_may_take_the_room_for_hints_of_all_but_no_more(cluster):
    *nodes, absent = start(cluster, 3, n_max=2, hint_bytes_max='1 MiB', default_consistency='sloppy_quorum')
    absent.stop()

    def fill(loop):
        """Puts keys, and yields after each refusal."""
        for key in itertools.islice(keys_of_loop(nodes[0], loop), 1000):
            with contextlib.suppress(Refused):
                nodes[0].call('put', 'b', key, bytes(100000), {'w': 2, 'timeout_ms': 10000})
                continue
            yield

    def hints():
        """As the second loop of each node knows them."""
        with Client(nodes[0].client_port + 1) as one, Client(nodes[1].client_port + 1) as two:
            return [client.call('status')['hints_pending'] for client in (one, two)]
    assert any(hints() == [10, 10] for _ in fill(0))
    assert len(list(itertools.islice(fill(1), 10))) == 10 and hints() == [10, 10]
