# SPDX-License-Identifier: Apache-2.0
"""Names, networks and clocks that misbehave, for both Python clients and the Node.js client. The
three run side by side, because most of these tests wait for the clients' timers."""
import asyncio
import contextlib
import json
import os
import random
import socket
import sys
import threading
import time
import types
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest

from harness.calling import THIS_TREE, Caller, library_command
from harness.client_rules import CLIENTS, behind_proxies, execute, fails
from harness.cluster import SHOAL, SLOW_S, free_port, shoal as tool, wait_until
from harness.faults import Faults
from harness.node_client import NodeClient
from harness.proxy import Proxy
from harness.python_client import shoal


class AsyncClient:
    """The asyncio client on a thread of its own, with the interface of the blocking one."""

    def __init__(self, nodes, **options):
        self.client, self.loop = shoal.AsyncClient(nodes, **options), asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.close()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()

    def __getattr__(self, method):
        return lambda *arguments, **options: asyncio.run_coroutine_threadsafe(
            getattr(self.client, method)(*arguments, **options), self.loop).result(2 * SLOW_S)


@contextlib.contextmanager
def all_clients(nodes, **options):
    """Gives a function that runs a step with each client, at the same time."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(nodes, **options))
                   for connect in (shoal.Client, AsyncClient, NodeClient)]
        pool = stack.enter_context(ThreadPoolExecutor(len(clients)))
        yield lambda step: list(pool.map(step, clients))


@contextlib.contextmanager
def name_server(cluster):
    """Replaces the lookups of all clients. Gives a function that sets the addresses of store.test."""
    path = cluster.directory / 'names.json'

    def publish(*addresses, seconds=0):
        draft = path.with_suffix('.new')
        draft.write_text(json.dumps({'store.test': {'addresses': addresses, 'seconds': seconds}}))
        draft.replace(path)

    def published(name):
        return json.loads(path.read_text()).get(name, {'addresses': [name], 'seconds': 0})

    def look_up(name, port, *_):
        time.sleep(published(name)['seconds'])
        entry = published(name)  # anew, so that a slow lookup does not bring an outdated address
        if not entry['addresses']:
            raise socket.gaierror(socket.EAI_NONAME, 'ENOTFOUND')
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, '', (ip, port)) for ip in entry['addresses']]

    publish()
    with mock.patch('socket.getaddrinfo', look_up), mock.patch.dict(os.environ, TEST_NAMES=str(path)):
        yield publish


@contextlib.contextmanager
def black_hole(host, port):
    """Its backlog is full, so it answers no new connection."""
    with socket.create_server((host, port), backlog=0), socket.create_connection((host, port)):
        yield


def reaches(db):
    try:
        return db.get('b', 'k')
    except Exception as error:
        assert type(error).__name__ == 'Unavailable', error


def test_a_name_leads_past_addresses_that_refuse_are_silent_or_are_no_members(cluster):
    node, = cluster.start('a', loops=1)
    port = node.client_port
    joining = cluster.add('b', listen_client=f'127.0.0.5:{port}', expect=['b', 'c'], loops=1,
                          seed=f'127.0.0.1:{free_port()}').start()
    wait_until('it listens', lambda: socket.create_connection(('127.0.0.5', port)).close() or True)
    with name_server(cluster) as publish, socket.create_server(('127.0.0.3', port)), \
            black_hole('127.0.0.4', port), all_clients(f'store.test:{port}') as each:
        each(lambda db: fails('Unavailable', 'store.test cannot be looked up: ENOTFOUND', db.get, 'b', 'k'))
        publish('127.0.0.2', '127.0.0.3', '127.0.0.4', '127.0.0.5', '127.0.0.1')
        each(lambda db: db.put('b', 'k', 'v'))
    assert len(node.call('get', 'b', 'k')['values']) == 3 and joining.running()


def test_a_name_may_move_be_slow_or_fail(cluster):
    port = free_port()
    node, = cluster.start('a', loops=1, advertise_client=f'store.test:{port}')
    old, new = Proxy(node, '127.0.0.2', port), Proxy(node, '127.0.0.3', port)
    with name_server(cluster) as publish, all_clients(f'store.test:{port}') as each:
        publish('127.0.0.2', seconds=2)
        each(lambda db: fails('Unavailable', 'lookup of store.test has not ended', db.ping, timeout_ms=100))
        each(lambda db: db.put('b', 'k', 'v'))

        publish('127.0.0.3')
        old.faults = {'hello': ['not_ready', 'moved', {}], 'get': b'\xc1'}
        each(lambda db: db.get('b', 'k'))
        assert len(new.heard('get')) == 3

        for trouble in {}, {'seconds': 2 * SLOW_S}:  # the last addresses stay in use
            publish(**trouble)
            node.kill()
            each(lambda db: fails('Unavailable', '', db.ping, timeout_ms=400))
            node.start()
            each(lambda db: wait_until('it is back', lambda: reaches(db)))


def starting_and_serving_seeds(cluster):
    """Returns both seeds and their port. The layout does not lead to the serving one at 127.0.0.1, as when
    it comes from a node that has just started."""
    port = free_port()
    node, = cluster.start('a', loops=1, advertise_client=f'127.0.0.2:{port}')
    starting, serving = Proxy(node, '127.0.0.2', port), Proxy(node, '127.0.0.1', port)
    starting.faults = {'put': ['not_ready', 'this node does not serve yet', {}]}
    return starting, serving, port


def test_a_repeat_reaches_a_seed_whose_lookup_ended_after_the_first_connection(cluster):
    starting, serving, port = starting_and_serving_seeds(cluster)
    with name_server(cluster) as publish:
        publish('127.0.0.1', seconds=0.2)
        with all_clients(f'{starting.address},store.test:{port}') as each:
            each(lambda db: db.put('b', 'k', 'v'))
    assert len(serving.heard('put')) == 3


@pytest.mark.parametrize('way', ['Go', 'libshoal'])
def test_a_repeat_of_a_compiled_client_reaches_a_seed_with_a_slow_lookup(cluster, way):
    starting, serving, port = starting_and_serving_seeds(cluster)
    process = types.SimpleNamespace(directory=cluster.directory)
    Faults(process).lookup_ms = 100
    variables = {**process.variables, 'GODEBUG': 'netdns=cgo'}  # Go's own resolver would not be slowed.
    command = library_command(way, THIS_TREE, 1, [starting.address, f'pod.test:{port}'])
    with contextlib.closing(Caller(['env', *map('='.join, variables.items()), *command])) as caller:
        caller.send(1, 0, 'put', 'default', 'b', 'k')
        assert caller.receive() == [(1, 'ok')]
    assert len(serving.heard('put')) == 1


def test_libshoal_does_not_repeat_a_slow_lookup_for_each_dial(cluster):
    process = types.SimpleNamespace(directory=cluster.directory)
    faults = Faults(process)
    faults.lookup_ms = 1000
    said = tool('get', 'b', 'k', '--node', f'pod.test:{free_port()}', variables=process.variables)
    assert 'refused the connection' in said.stderr, said
    assert faults.lookups_fail == -1  # each lookup counts it down


def test_silently_dropped_connections_cost_one_failover(cluster):
    """Each dropped connection that got the request would cost 1.5 s."""
    proxies = behind_proxies(cluster)

    def warm_up(db):
        name = random.randbytes(8)
        wait_until('it uses all nodes', lambda: db.put(name, random.randbytes(8), 'v') and all(
            any(params[0] == name for params in proxy.heard('put')) for proxy in proxies))

    with all_clients(proxies[0].address) as each:
        each(warm_up)
        for proxy in proxies:
            proxy.drops += 1
        each(lambda db: db.put('b', 'k', 'v'))
        # A client whose knowledge of the node's clock is old or vague loses a ping instead of its put.
        lost = [method for proxy in proxies for method in proxy.swallowed]
        assert lost.count('put') <= 3 <= len(lost), lost


def test_a_write_that_the_node_reads_too_late_ends_with_timeout(cluster):
    """With a timeout of 1 ms, the rounded deadline has often passed when the node reads the write, so it
    answers `not_ready`."""
    def code_of_put(db):
        try:
            db.put('b', random.randbytes(8), 'v', timeout_ms=1)
        except Exception as error:
            return error.code
        return 'ok'

    node, = cluster.start('a', loops=1)
    for connect in shoal.Client, AsyncClient, NodeClient:
        with connect(node.address) as db:
            db.put('b', 'k', 'v')
            codes = {code_of_put(db) for _ in range(200)}
        assert 'timeout' in codes and 'not_ready' not in codes, (connect, codes)


NODE_EXITS = """
import { Client } from '%s/node/lib/client.js';
const db = new Client(process.argv[1]);
await db.put('b', 'k', 'v');
await db.get('b', 'k');
setTimeout(() => console.log(process.getActiveResourcesInfo()), 2000).unref();
"""


def test_an_unanswered_connection_does_not_keep_node_js_alive(cluster):
    node, = cluster.start('a', loops=1)
    with black_hole('127.0.0.2', node.client_port):
        said = execute(cluster.directory, 'node', '--input-type=module', '-e', NODE_EXITS % CLIENTS,
                       f'127.0.0.2:{node.client_port},{node.address}')
    assert 'ConnectWrap' not in said, said


# Both scripts suspend the machine for an hour again and again, so also while their request waits.
PYTHON_SLEEPS = """
import sys, threading, time
real, slept = time.clock_gettime, []
time.clock_gettime = lambda clock: real(clock) + sum(slept) * (clock == time.CLOCK_BOOTTIME)
import shoal
def suspend():
    while True:
        time.sleep(0.3)
        slept.append(3600)
threading.Thread(target=suspend, daemon=True).start()
try:
    shoal.Client(sys.argv[1], timeout_ms=20000).get('b', 'k')
except shoal.ShoalError as error:
    print(error.code)
"""

NODE_SLEEPS = """
import os from 'node:os';
import { syncBuiltinESMExports } from 'node:module';
const [uptime, date] = [os.uptime, Date.now];
let slept = 0;
os.uptime = () => uptime() + slept;
Date.now = () => date() + slept * 1000;
syncBuiltinESMExports();
const { Client } = await import('%s/node/lib/client.js');
setInterval(() => { slept += 3600; }, 300).unref();
await new Client(process.argv[1], { timeoutMs: 20000 }).get('b', 'k').catch(({ code }) => console.log(code));
"""


def test_a_timeout_counts_the_time_in_which_the_machine_was_suspended(cluster):
    node, = cluster.start('a', loops=1)
    proxy = Proxy(node)
    proxy.faults = {'get': b''}  # it never answers a get, but answers pings
    node.stop()
    node.settings['advertise_client'] = proxy.address
    node.start()
    wait_until('it serves', node.serves)
    for command in ([sys.executable, '-c', PYTHON_SLEEPS],
                    ['node', '--input-type=module', '-e', NODE_SLEEPS % CLIENTS]):
        begun = time.monotonic()
        said = execute(CLIENTS / 'python', *command, proxy.address, PYTHONDONTWRITEBYTECODE='1')
        assert said in ('timeout\n', 'unreachable\n') and time.monotonic() - begun < 20, said


# Each write is the first request of its client. Both programs print what they take for the time.
PYTHON_WRITES = """
import sys, shoal
db = shoal.Client(sys.argv[1])
db.put('b', 'k', 'v')
shoal.Client(sys.argv[1]).put_many('b', {'k': 'v'})
shoal.Client(sys.argv[1]).registers.put('b', 'k', 'v')
print(db.unix_ms())
"""

NODE_WRITES = """
import { Client } from '%s/node/lib/client.js';
const db = new Client(process.argv[1]);
await db.put('b', 'k', 'v');
await new Client(process.argv[1]).registers.put('b', 'k', 'v');
console.log(db.unixMs());
"""


def test_a_client_with_a_wrong_clock_takes_the_time_of_the_nodes(cluster):
    def is_now(unix_ms):
        return abs(unix_ms / 1000 - time.time()) < 600

    node, = cluster.start('a', loops=1)
    proxy = Proxy(node)
    node.stop()
    node.settings['advertise_client'] = proxy.address
    node.start()
    wait_until('it serves', node.serves)
    machine = types.SimpleNamespace(directory=cluster.directory)
    clock = Faults(machine)
    variables = {**machine.variables, 'SHOAL_NODES': proxy.address, 'PYTHONDONTWRITEBYTECODE': '1',
                 'ASAN_OPTIONS': 'verify_asan_link_order=0'}

    def expiry():
        return node.call('list', 'brief', {'return_body': True})['entries'][0]['values'][0]['expires_ms']
    node.call('put', 'brief', 'k', 'v', {'ttl_ms': 1_800_000})
    expires_ms = expiry()
    execute(cluster.directory, 'sh', '-c', '"$0" export brief >export', SHOAL, **variables)
    for clock.clock_s in 3600, -3600:
        proxy.requests.clear()
        for command in ([sys.executable, '-c', PYTHON_WRITES],
                        ['node', '--input-type=module', '-e', NODE_WRITES % CLIENTS]):
            assert is_now(int(execute(CLIENTS / 'python', *command, proxy.address, **variables)))
        execute(cluster.directory, SHOAL, 'lock', 'b', 'lock', '--', 'true', **variables)
        node.call('delete', 'brief', 'k')
        execute(cluster.directory, SHOAL, 'import', 'export', **variables)
        sent = [params[-1] for params in proxy.heard('put') + proxy.heard('register_put')]
        sent += [element[-1] for params in proxy.heard('put_many') for element in params[1]]
        assert abs(expiry() - expires_ms) < 60_000, 'the import keeps the expiry'
        assert len(sent) == 7, sent
        assert all(is_now(int.from_bytes(each['request_id'][:6], 'big')) for each in sent), sent
