# SPDX-License-Identifier: Apache-2.0
"""The Python client of this tree, as `shoal`, and what its tests share."""
import contextlib
import importlib
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness.client_rules import CLIENTS, execute
from harness.cluster import REQUEST_TIMEOUT_MS, SLOW_S, wait_until, wait_whole

sys.path.insert(0, str(CLIENTS / 'python'))
shoal = importlib.import_module('shoal')
# Clients get the long timeout unless they name one, here and in the programs of says().
shoal.Client.__init__.__kwdefaults__['timeout_ms'] = REQUEST_TIMEOUT_MS  # AsyncClient shares it
GEVENT = 'import gevent, gevent.monkey; gevent.monkey.patch_all()'
HOUR_MS = 3600 * 1000

HEAD = f"""
import asyncio, atexit, gc, os, pickle, select, signal, socket, sys, threading, time
import shoal
signal.alarm({int(4 * SLOW_S)})
shoal.Client.__init__.__kwdefaults__['timeout_ms'] = {REQUEST_TIMEOUT_MS}
db = shoal.Client(sys.argv[1])

def work(key, db=db):
    db.put('b', key, key, overwrite=True)
    assert db.get('b', key).values == [key.encode()]

def descriptors():
    return len(os.listdir('/proc/self/fd'))
"""


def says(node, expected, program, first=''):
    """Any warning, such as for a socket that was not closed, is part of what the program says. The
    exception is that of Python 3.12 and later for a fork beside threads, which some tests do on purpose."""
    text = first + HEAD + textwrap.dedent(program)
    said = execute(node.directory, sys.executable, '-B', '-W', 'always::ResourceWarning',
                   '-W', 'ignore:This process (pid=:DeprecationWarning', '-c', text,
                   f'localhost:{node.client_port}', PYTHONPATH=str(CLIENTS / 'python'))
    assert said == expected, said


class Awaiting:
    """Gives an object of the asyncio client the methods of the blocking one."""

    def __init__(self, runner, target):
        self.runner, self.target = runner, target

    def __getattr__(self, name):
        async def call(*arguments, **options):
            result = getattr(self.target, name)(*arguments, **options)
            return [each async for each in result] if name == 'list' else await result
        return lambda *arguments, **options: self.runner.run(call(*arguments, **options))


def expires_in(register, ms):
    return abs(register.expires_ms - time.time() * 1000 - ms) < 1000 * SLOW_S


@contextlib.contextmanager
def working(jobs, stop=None):
    """Calls each job with 0, 1, 2 ... in a thread of its own; a job may be named several times.
    Yields a function that waits until each job has had so many more rounds. Sets `stop` at the end."""
    stop, rounds = stop or threading.Event(), [0] * len(jobs)

    def work(index):
        while not stop.is_set():
            jobs[index](rounds[index])
            rounds[index] += 1

    def total(job):
        return sum(done for done, each in zip(rounds, jobs) if each == job)

    def go_on(more=8):
        goals = {job: total(job) + more for job in jobs}
        wait_until('all jobs go on', lambda: any(each.done() for each in workers)
                   or all(total(job) >= goal for job, goal in goals.items()))

    with ThreadPoolExecutor(len(jobs)) as pool:
        workers = [pool.submit(work, index) for index in range(len(jobs))]
        try:
            yield go_on
        finally:
            stop.set()
    for worker in workers:
        worker.result()


def kill_and_restart(node, nodes, go_on):
    go_on()
    node.kill()
    go_on()
    node.start()
    wait_whole(nodes)
    go_on()


def first_owner(nodes, bucket, key):
    name = nodes[0].call('locate', bucket, key, {'registers': True})['owners'][0]['name']
    return next(node for node in nodes if node.name == name)
