# SPDX-License-Identifier: Apache-2.0
"""A Python or Node.js program that is stopped while it takes or frees a lock leaves no lock behind."""
import signal
import subprocess
import sys
import threading
import types

import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute
from harness.cluster import SLOW_S, environment, wait_until

pytestmark = pytest.mark.quick

# Each takes and frees a lock. On SIGINT it gives that up, says so, and closes its client.
THREADS = """
import signal, sys, shoal
signal.signal(signal.SIGINT, signal.default_int_handler)
with shoal.Client(sys.argv[1], timeout_ms=30000) as db:
    try:
        db.lock('b', 'k', ttl_ms=600000).acquire().release()
    except KeyboardInterrupt:
        print('stopping', flush=True)
"""
TASKS = """
import asyncio, signal, sys, shoal
async def hold(db):
    async with db.lock('b', 'k', ttl_ms=600000):
        pass
async def main():
    async with shoal.AsyncClient(sys.argv[1], timeout_ms=30000) as db:
        task = asyncio.create_task(hold(db))
        asyncio.get_running_loop().add_signal_handler(signal.SIGINT, task.cancel)
        await asyncio.wait([task])
        print('stopping', flush=True)
asyncio.run(main())
"""
NODE_JS = """
import { Client } from './node/lib/client.js';
const [db, stop] = [new Client(process.argv[1], { timeoutMs: 30000 }), new AbortController()];
process.on('SIGINT', async () => {
  stop.abort();
  console.log('stopping');
  await db.close();
  process.exit();
});
db.lock('b', 'k', { ttlMs: 600000, signal: stop.signal }).then((lock) => lock.release()).catch(() => {});
"""
BLOCK = """
import { equal, rejects } from 'node:assert/strict';
import { Client } from './node/lib/client.js';
let closed;
await rejects(async () => {
  await using db = closed = new Client(process.argv[1], { timeoutMs: 30000 });
  await using lock = await db.lock('b', 'k', { ttlMs: 600000 });
  equal(lock.lost, false);
  throw new RangeError();
}, RangeError);
await rejects(closed.ping(), { code: 'closed' });
"""
PROGRAMS = ([sys.executable, '-B', '-c', THREADS], [sys.executable, '-B', '-c', TASKS],
            ['node', '--input-type=module', '-e', NODE_JS])


def stop_during(proxy, command, held):
    """The node gets the program's first call of the method `held` only when the program is stopping.
    A put is then stored. A delete is refused, so that only a further one can free the lock."""
    def fault(method):
        if method != held or arrived.is_set():
            return None
        arrived.set()
        stopping.wait(SLOW_S)
        return held == 'register_delete' and ['not_ready', 'as planned', {'may_apply': False}]

    arrived, stopping = threading.Event(), threading.Event()
    proxy.requests, proxy.faults = [], types.SimpleNamespace(get=fault)
    with subprocess.Popen([*command, proxy.address], cwd=CLIENTS, stdout=subprocess.PIPE, text=True,
                          env={**environment(), 'PYTHONPATH': str(CLIENTS / 'python')}) as program:
        try:
            assert arrived.wait(SLOW_S)
            program.send_signal(signal.SIGINT)
            assert program.stdout.readline() == 'stopping\n'
            stopping.set()
            assert program.wait(SLOW_S) == 0
        finally:
            program.kill()


def test_a_program_that_is_stopped_leaves_no_lock(cluster):
    proxy, = behind_proxies(cluster, 'a')
    for command in PROGRAMS:
        for held in 'register_put', 'register_delete':
            stop_during(proxy, command, held)
            assert proxy.heard('register_delete'), (command, held)
            wait_until('the lock is free', lambda: not proxy.node.call('register_get', 'b', 'k')['version'])


def test_await_using_frees_a_lock_and_then_closes_its_client(cluster, patient_clients):
    node, = cluster.start('a')
    execute(CLIENTS, 'node', '--input-type=module', '-e', BLOCK, node.address)
    assert not node.call('register_get', 'b', 'k')['version']
