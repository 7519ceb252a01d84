# SPDX-License-Identifier: Apache-2.0
"""A client is told the addresses that belong to the port through which it has come."""
import pytest

from harness.cluster import Client, free_block, free_port, refused, shoald, wait_whole
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick


def test_each_port_names_its_own_kind_of_address(cluster):
    a, b, c = nodes = cluster.add_group('abc')
    ports = free_port(), free_port()
    a.start(f'--listen-internal=127.0.0.1:{ports[0]}')
    b.start(f'--listen-internal=127.0.0.1:{ports[1]}', '--advertise-internal=b.internal:7401')
    c.start()
    wait_whole(nodes)
    inside = {'a': f'127.0.0.1:{ports[0]}', 'b': 'b.internal:7401', 'c': c.address}
    outside = {node.name: node.address for node in nodes}
    key = next(key for key in map(str, range(1000))  # of the first loop
               if a.call('locate', 'b', key)['owners'][0]['address'] in outside.values())
    for port, expected in (ports[0], inside), (ports[1], inside), (a.client_port, outside):
        with Client(port) as client:
            for members in (client.call('layout')['members'], client.call('status')['members'],
                            client.call('locate', 'b', key)['owners']):
                assert {member['name']: member['address'] for member in members} == expected


def test_each_loop_has_an_internal_port(cluster):
    first = free_block(6)
    node = cluster.add('a', loops=2, loop_port_step=1, listen_internal=f'127.0.0.1:{first}',
                       listen_client=f'127.0.0.1:{first + 2}', listen_node=f'127.0.0.1:{first + 4}')
    node.start()
    wait_whole([node])
    with Client(first + 1) as client:
        assert client.call('layout')['members'][0]['ports'] == [first, first + 1]


def test_it_asks_for_a_token_too(cluster):
    port = free_port()
    start_with_tokens(cluster, 'a', listen_internal=f'127.0.0.1:{port}')
    with Client(port) as client:
        refused('unauthorized', 'token', client.call, 'get', 'b', 'k')


@pytest.mark.parametrize('flags, words', [
    (['--listen-internal=0.0.0.0:7400'], 'listen_internal = 0.0.0.0:7400 can be reached from other'),
    (['--listen-internal=127.0.0.1:7401'], 'take the same port'),
    (['--listen-internal=127.0.0.1:7400', f'--advertise-internal={"n" * 240}:1'], 'together they may')])
def test_unusable_settings_are_refused(tmp_path, flags, words):
    done = shoald('--print-config', '--insecure', '--data-dir', tmp_path, *flags)
    assert done.returncode == 1 and words in done.stderr
