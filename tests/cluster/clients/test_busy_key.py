# SPDX-License-Identifier: Apache-2.0
"""Many overwrites of one key, through the three libraries. The gateway stands for libshoal."""
import asyncio
import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.gateway import Gateway, uuid7
from harness.node_client import NodeClient
from harness.python_client import shoal

pytestmark = pytest.mark.quick

WRITERS, ROUNDS = 8, 5


def side_by_side(write):
    """Each writer calls `write` with its number, several times."""
    with ThreadPoolExecutor(WRITERS) as pool:
        return [result for results in pool.map(lambda number: [write(number) for _ in range(ROUNDS)],
                                               range(WRITERS)) for result in results]


def test_the_overwrites_of_one_client_leave_no_siblings(cluster):
    async def with_tasks():
        async with shoal.AsyncClient(node.address) as db:
            return await asyncio.gather(*(db.put('b', 'k', 'v', overwrite=True) for _ in range(WRITERS)))

    node, = cluster.start('a')
    assert {done.siblings for done in asyncio.run(with_tasks())} == {1}
    for connect in shoal.Client, NodeClient:
        with connect(node.address) as db:
            assert set(side_by_side(lambda _: db.put('b', 'k', 'v', overwrite=True).siblings)) == {1}
    gateway = Gateway(cluster, [node]).start()
    connections = [gateway.http() for _ in range(WRITERS)]
    answers = side_by_side(lambda number: connections[number](204, 'PUT', '/v1/keys/b/k', 'v'))
    assert {answer.headers['Shoal-Siblings'] for answer in answers} == {'1'}


def test_an_overwrite_reads_again_when_other_clients_have_filled_the_key(cluster):
    def write(number):
        if number == 0:
            return connection(204, 'PUT', '/v1/keys/b/k', 'v', Idempotency_Key=uuid7())
        return clients[number].put_many('b', {'k': 'v'}, overwrite=True)

    node, = cluster.start('a', siblings_max=1)
    connection = Gateway(cluster, [node]).start().http()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(shoal.Client(node.address)) for _ in range(WRITERS)]
        side_by_side(write)
    assert node.call('get', 'b', 'k')['values'] == [b'v']
