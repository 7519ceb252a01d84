# SPDX-License-Identifier: Apache-2.0
"""What the order of one key's writes (proto/client/ORDER.md) needs of Python in particular: batches,
cancelled tasks and greenlets, forks and `on_request`. test_order_vectors.py has the rule itself."""
import asyncio
import contextvars
import sys
import tracemalloc

import pytest

from harness.cluster import SLOW_S
from harness.python_client import GEVENT, says, shoal
from harness.reloading import reload
from harness.tokens import start_with_tokens


class Gated(shoal.AsyncClient):
    """Holds each request back until the test lets it through."""

    def __init__(self, *arguments, **settings):
        super().__init__(*arguments, **settings)
        self.gates = asyncio.Queue()

    async def _run(self, request):
        self.gates.put_nowait(gate := asyncio.Event())
        await gate.wait()
        return await super()._run(request)

    async def next_gate(self):
        return await asyncio.wait_for(self.gates.get(), SLOW_S)

    def overwrite(self, value, **options):
        return asyncio.create_task(self.put('b', 'k', value, overwrite=True, **options))


@pytest.fixture
def node(cluster):
    return cluster.start('a', loops=1, value_bytes_max='1 KiB')[0]


def test_a_batch_uses_a_turn_while_its_other_keys_are_under_way(node):
    async def main():
        async with Gated(node.address) as db:
            single = db.overwrite('1')
            batch = asyncio.create_task(db.put_many('b', {'k': '2', 'other': '2'}, overwrite=True))
            of_single, of_other = await db.next_gate(), await db.next_gate()
            of_single.set()
            (await db.next_gate()).set()
            of_other.set()
            await asyncio.gather(single, batch)

    asyncio.run(main())
    assert node.call('get', 'b', 'k', {})['values'] == [b'2']


def test_on_request_runs_in_the_task_of_each_caller(node):
    caller, heard = contextvars.ContextVar('caller'), []

    async def main():
        async with Gated(node.address, on_request=lambda _: heard.append(caller.get())) as db:
            calls = [(caller.set(value), db.overwrite(value))[1] for value in '123']
            for _ in range(2):
                (await db.next_gate()).set()
            await asyncio.gather(*calls)

    asyncio.run(main())
    assert sorted(heard) == list('123')


def test_what_nodes_refuse_is_no_success(node):
    async def main():
        async with shoal.AsyncClient(node.address) as db:
            wrong = {'ttl_ms': -1}, {'ttl_ms': 1 << 62}, {'ttl_ms': True}, {'w': True}
            results = await asyncio.gather(*(db.put('b', 'k', 'v', overwrite=True, **{'w': 1, **options})
                                             for options in ({}, *wrong, {})), return_exceptions=True)
            assert [getattr(each, 'code', 'ok') for each in results] == ['ok', *['bad_request'] * 4, 'ok']
            for options in {'overwrite': True}, {'lww': True}:
                with pytest.raises(shoal.ShoalError, match='too_large') as caught:
                    await db.put_many('b', [('k', bytes(1025)), ('k', bytes(1024)), ('k', 'v')], **options)
                succeeded = [isinstance(each, shoal.Written) for each in caught.value.results]
                assert succeeded == [False, True, True]

    asyncio.run(main())


def test_a_replaced_row_may_be_as_large_as_a_reload_has_allowed(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', loops=1, value_bytes_max='1 KiB')
    with shoal.Client(node.address, token=tokens.tokens['app'], consistency='quorum') as db:
        db.ping()
        for size, option in (2048, 'overwrite'), (3072, 'lww'):
            reload(node, value_bytes_max=f'{size} B')
            db.put_many('carts.b', [('k', bytes(size)), ('k', option)], **{option: True})
            assert db.get('carts.b', 'k').values == [option.encode()]


def test_a_replaced_row_that_is_too_large_does_not_delay_its_batch(node):
    async def main():
        async with shoal.AsyncClient(node.address) as db:
            await db.ping()
            rows = [('large', bytes(2048)), ('large', 'small'), ('k', 'earlier')]
            error, _ = await asyncio.gather(db.put_many('b', rows, lww=True),
                                            db.put('b', 'k', 'later', lww=True), return_exceptions=True)
            assert [getattr(each, 'code', 'ok') for each in error.results] == ['too_large', 'ok', 'ok']
            assert (await db.get('b', 'k')).values == [b'later']

    asyncio.run(main())


def test_a_key_that_a_batch_has_not_reached_needs_little_memory(node):
    rows = [(b'%d' % number, b'v') for number in range(20000)]

    async def main():
        async with Gated(node.address) as db:
            tracemalloc.start()
            batch = asyncio.create_task(db.put_many('b', rows, overwrite=True))
            await db.next_gate()
            held = tracemalloc.get_traced_memory()[0]
            tracemalloc.stop()
            batch.cancel()
        return held

    assert asyncio.run(main()) / len(rows) < 300


def test_a_batch_does_not_loop_over_the_earlier_ones_for_each_key(node):
    lines = []  # for each batch, the number of lines of Python that run before its first request

    def count(*_):
        lines[-1] += 1
        return count

    async def main():
        async with Gated(node.address) as db:
            batches = []
            for number in range(20):
                rows = {f'{number}.{index}': 'v' for index in range(1001)}
                batches.append(asyncio.create_task(db.put_many('b', rows, overwrite=True)))
                lines.append(0)
                sys.settrace(count if number in (0, 19) else None)
                await db.next_gate()
                sys.settrace(None)

    asyncio.run(main())
    assert lines[-1] < 1.1 * lines[0]


def test_greenlets_may_be_killed_and_inherited(node):
    says(node, 'done\n', """
        def attempt(call, *arguments, **options):
            try:
                call('b', *arguments, **options)
            except shoal.ShoalError as error:
                return error.code

        work('k')
        writers = [gevent.spawn(attempt, db.put, 'k', value, overwrite=True) for value in '1234']
        writers[0].link(lambda _: writers[3].kill())
        gevent.joinall(writers)
        assert [each.value for each in writers[:3]] == [None] * 3

        shoal._batches.many._SLICE_BYTES = 1
        writers = [gevent.spawn(attempt, db.put, 'k', '5', overwrite=True),
                   gevent.spawn(attempt, db.put_many, {'k': '6'}, overwrite=True),
                   gevent.spawn(attempt, db.delete, 'k'),
                   gevent.spawn(attempt, db.put_many, {'first slice': '7', 'second slice': '7'})]
        gevent.sleep(0)  # they begin, but none can have its answer yet
        if not (child := os.fork()):
            gevent.joinall(writers)
            os._exit([each.value for each in writers] != ['closed'] * 4)
        gevent.joinall(writers)
        assert [each.value for each in writers] == [None] * 4
        assert os.waitpid(child, 0)[1] == 0
        print('done')
    """, first=GEVENT)


@pytest.mark.parametrize('threads, expected', [(True, "[b'4']\n"), (False, 'warned\n')])
def test_greenlets_keep_their_order_or_get_a_warning(node, threads, expected):
    says(node, expected, """
        import warnings
        with warnings.catch_warnings(record=True) as caught:
            work('k')
            gevent.joinall([gevent.spawn(db.put_many, 'b', {key: 'v'}) for key in 'xy'], raise_error=True)
            assert not caught
            gevent.joinall([gevent.spawn(db.put, 'b', 'k', value, overwrite=True) for value in '1234'])
        warned = any('thread=False' in str(each.message) for each in caught)
        print('warned' if warned else db.get('b', 'k').values)
    """, first=GEVENT.replace('()', f'(thread={threads})'))
