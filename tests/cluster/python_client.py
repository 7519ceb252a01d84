#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The Python client, against real nodes."""
import asyncio
import importlib
import multiprocessing
import os
import shlex
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from client_rules import CLIENTS, adding, examples, execute, fails, publish, rules_for
from cluster import SLOW_S, run, slow, wait_until

PACKAGE = CLIENTS / 'python'
sys.path.insert(0, str(PACKAGE))
shoal = importlib.import_module('shoal')


@slow
def test_it_installs_from_git_and_its_manual_runs_and_type_checks(cluster):
    node, = cluster.start('a')
    here = cluster.directory
    _, from_git = publish(PACKAGE, here / 'repository')
    execute(here, sys.executable, '-m', *shlex.split(from_git, comments=True), '--no-index', '--no-deps',
            '--target=site', '--no-build-isolation')
    assert (here / 'site/shoal/py.typed').exists()
    for number, (text, output) in enumerate(examples(PACKAGE, node)):
        (here / f'site/example{number}.py').write_text(text)
        said = execute(here, sys.executable, '-W', 'always', f'site/example{number}.py')
        assert said == output, said
    execute(here / 'site', 'mypy', '--config-file', PACKAGE / 'pyproject.toml', '--cache-dir',
            f'{os.environ["BUILD"]}/mypy', '.')


def test_tasks_are_pipelined_and_may_be_cancelled(cluster):
    node, = cluster.start('a')

    async def merge(values):
        if not values:
            await db.put('b', 'k', 'meanwhile')
        return adding(b'own')(values)

    async def main():
        async with db:
            await db.update('b', 'k', merge)
            cancelled = asyncio.create_task(db.get('b', 'k'))
            await asyncio.sleep(0)
            cancelled.cancel()
            await asyncio.gather(*(db.put('b', key, key) for key in keys))
            assert {entry.key async for entry in db.list('b')} == {*keys, b'k'}
            return await asyncio.gather(*(db.get('b', key) for key in [*keys, 'k']))

    db = shoal.AsyncClient(node.address, timeout_ms=30000)
    keys = [b'%d' % i for i in range(1500)]
    assert [read.values for read in asyncio.run(main())] == [[v] for v in [*keys, b'meanwhile own']]
    fails('RuntimeError', 'another event loop', asyncio.run, db.get('b', 'k'))


def test_a_forked_process_connects_by_itself(cluster):
    node, = cluster.start('a')
    with shoal.Client(node.address) as db:
        db.put('b', 'k', 'parent')
        child = multiprocessing.get_context('fork').Process(
            target=lambda: (db.put('b', 'k', 'child'), db.close()), daemon=True)
        child.start()
        child.join(SLOW_S)
        assert child.exitcode == 0 and sorted(db.get('b', 'k').values) == [b'child', b'parent']


def test_a_closed_or_dropped_client_leaves_no_thread_waiting(cluster):
    node, = cluster.start('a')
    shoal.Client(node.address).get('b', 'k')
    with ThreadPoolExecutor(1) as pool, shoal.Client(node.address, timeout_ms=30000) as db:
        db.get('b', 'k')
        node.pause()
        waiting = pool.submit(db.get, 'b', 'k')
        wait_until('the request is sent', node.unread)
    assert waiting.exception().code == 'closed'
    wait_until('the threads end', lambda: all(t.name != 'shoal' for t in threading.enumerate()))


if __name__ == '__main__':
    run({**globals(), **rules_for(shoal.Client)})
