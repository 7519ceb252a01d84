# SPDX-License-Identifier: Apache-2.0
"""The libraries and the tool follow a key, and their locks wait without polling."""
import asyncio
import contextlib
import json
import pathlib
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.client_rules import execute, fails
from harness.cluster import SLOW_S, TOOL, environment, free_port, shoal as tool, wait_until
from harness.proxy import Proxy
from harness.python_client import shoal
from harness.waiting import wait_for_waiters

SCENARIO = pathlib.Path(__file__).with_name('node_watch.mjs')


@contextlib.contextmanager
def watching(address, *words):
    """Gives a function that reads the tool's next line."""
    with subprocess.Popen([*TOOL, 'watch', *words, '--node', address], stdout=subprocess.PIPE, text=True,
                          env=environment()) as process:
        limit = threading.Timer(SLOW_S, process.kill)
        limit.start()
        try:
            yield lambda: process.stdout.readline().rstrip('\n')
        finally:
            limit.cancel()
            process.kill()


def check_tool(node, address, name):
    with watching(address, name, 'k') as line, watching(address, name, 'k', '--registers', '--json') as other:
        assert line() == 'not found' and json.loads(other())['version'] == 0
        node.call('put', name, 'k', 'one\n"')
        assert line() == r'"one\x0a\x22"'
        node.call('delete', name, 'k')
        assert line() == 'not found'
        node.call('change', name, 'k', 'counter', {'add': 3})
        assert line() == 'counter: 3'
        version = node.call('register_put', name, 'k', 'ann')['version']
        assert json.loads(other())['version'] == version
    done = tool('watch', name, 'k', '--registers', '--wait-ms', 50, '--node', address)
    assert (done.returncode, done.stdout) == (0, '"ann"\n'), done
    busy = tool('lock', name, 'k', '--wait-ms', 300, '--node', address, '--', 'true')
    assert busy.returncode == 123, busy
    node.call('register_touch', name, 'k', {'ttl_ms': 200})
    assert tool('lock', name, 'k', '--node', address, '--', 'true').returncode == 0


def check_python(address, name):
    with shoal.Client(address) as db:
        docs = db.bucket(name, codec=json)
        watch, counter = docs.watch('k'), docs.watch_typed('n')
        assert next(watch).values == [] and next(counter).type is None
        docs.put('k', {'a': 1}, ttl_ms=1000)
        assert [next(watch).values, next(watch).values] == [[{'a': 1}], []]
        docs.add('n', 5)
        assert next(counter).value == 5
        assert [seen.version for seen in docs.registers.watch('r', wait_ms=50)] == [0]
        with db.lock(name, 'lock', ttl_ms=60000):
            fails('Conflict', 'is held', db.lock(name, 'lock', wait_ms=300).acquire)
        db.registers.put(name, 'lock', 'gone', ttl_ms=200)
        db.lock(name, 'lock').acquire().release()


def check_crowds(node):
    """More requests wait than a client has under way, and others still get through."""
    async def tasks():
        async with shoal.AsyncClient(node.address) as db:
            watches = [db.watch('b', 'crowd') for _ in range(600)]
            await asyncio.gather(*map(anext, watches))
            woken = asyncio.gather(*map(anext, watches))
            await asyncio.to_thread(wait_for_waiters, node, 600)
            await db.put('b', 'crowd', 'v')
            assert all(read.values == [b'v'] for read in await woken)

    wait_for_waiters(node, 0)
    asyncio.run(tasks())
    with shoal.Client(node.address) as db, ThreadPoolExecutor(140) as pool:
        watches = [db.watch('b', 'threads', wait_ms=int(3 * SLOW_S * 1000)) for _ in range(140)]
        assert not any(next(watch).values for watch in watches)
        woken = pool.map(next, watches)
        wait_for_waiters(node, 128)
        db.put('b', 'threads', 'v', timeout_ms=10000)
        assert all(read.values == [b'v'] for read in woken)


def check_interruptions(node, proxy):
    """A Python watch goes on after a cancellation and after an error."""
    async def tasks():
        async with shoal.AsyncClient(node.address) as db:
            docs = db.bucket('interrupted')
            watches = [db.watch('interrupted', 'k'), docs.watch('k'), docs.watch_typed('n'),
                       docs.registers.watch('k')]
            for watch in watches:
                await anext(watch)
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(anext(watch), 0.01)
            await asyncio.gather(docs.put('k', 'v'), docs.add('n', 5), docs.registers.put('k', 'v'))
            plain, decoded, counter, register = [await anext(watch) for watch in watches]
            assert plain.values == decoded.values == [b'v'] and (counter.value, register.value) == (5, b'v')
            assert len([seen async for seen in docs.watch('k', wait_ms=10)]) == 1

    asyncio.run(tasks())
    with shoal.Client(proxy.address) as db:
        watch = db.watch('interrupted', 'k')
        proxy.faults = {'get': ['bad_request', 'planted', {}]}
        fails('BadRequest', 'planted', next, watch)
        proxy.faults = {}
        assert next(watch).values == [b'v']


@pytest.mark.nightly
def test_watches_and_locks_wait_instead_of_polling(cluster, patient_clients):
    port = free_port()
    node, = cluster.start('a', advertise_client=f'127.0.0.1:{port}', listen_admin=f'127.0.0.1:{free_port()}')
    proxy = Proxy(node, port=port)
    check_tool(node, proxy.address, 'tool')
    check_python(proxy.address, 'python')
    execute('.', 'node', SCENARIO, proxy.address, 'js')
    for name in b'tool', b'python', b'js':
        asked = [params for method, params in proxy.requests if method.startswith('register_')
                 and params[0] == name and params[1] in (b'k', b'lock')]
        assert len(asked) < 20, f'{name} polls'
    check_crowds(node)
    check_interruptions(node, proxy)


def test_a_watch_outlasts_its_nodes(cluster):
    nodes = cluster.start('abc')
    addresses = ','.join(node.address for node in nodes)
    with shoal.Client(addresses) as db, ThreadPoolExecutor(1) as pool, \
            watching(nodes[0].address, 'b', 'k', '--node', nodes[1].address) as line:
        watch = db.watch('b', 'k', wait_ms=int(SLOW_S * 1000))
        assert next(watch).values == [] and line() == 'not found'
        woken = pool.submit(next, watch)
        for node in nodes:
            node.kill()
        for node in nodes[:2]:
            node.start()
        wait_until('a put succeeds', lambda: nodes[1].call('put', 'b', 'k', 'v', {'overwrite': True}))
        assert woken.result().values == [b'v'] and line() == '"v"'
        woken = pool.submit(next, watch)
        nodes[2].start()
        wait_until('a get of the key reaches all', lambda: nodes[1].call('get', 'b', 'k', {'pr': 3, 'r': 3}))
        nodes[0].pause()
        nodes[1].call('delete', 'b', 'k')
        assert woken.result().values == [] and line() == 'not found'


def test_a_python_watch_reports_outages_and_ends_with_its_cluster(cluster):
    node, = cluster.start('a')
    told = {'thread': [], 'task': []}

    async def follow():
        async with shoal.AsyncClient(node.address) as db:
            async for seen in db.registers.watch('b', 'k', on_outage=note):
                told['task'].append(seen)

    async def note(error):
        told['task'].append(error)

    def wait_for(count):
        wait_until('both watches tell it', lambda: all(len(each) >= count for each in told.values()))
        return [each[count - 1] for each in told.values()]

    with ThreadPoolExecutor(3) as pool, shoal.Client(node.address) as db:
        with shoal.Client(node.address) as closed:
            next(watch := closed.watch('b', 'k'))
            waiting = pool.submit(next, watch)
        assert waiting.exception(SLOW_S).code == 'closed'
        watch = db.bucket('b').watch('k', on_outage=told['thread'].append)
        ends = [pool.submit(lambda: [told['thread'].append(seen) for seen in watch]),
                pool.submit(asyncio.run, asyncio.wait_for(follow(), 2 * SLOW_S))]
        wait_for(1)
        node.kill()
        assert all(isinstance(error, shoal.Unavailable) for error in wait_for(2))
        node.start()
        assert wait_for(3) == [None, None]
        node.kill()
        shutil.rmtree(node.data)
        node.start()
        assert all('restart the program' in end.exception(SLOW_S).message for end in ends)
