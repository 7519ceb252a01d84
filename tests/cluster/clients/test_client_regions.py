# SPDX-License-Identifier: Apache-2.0
"""The four libraries in a cluster of two regions, 150 ms apart. The tool stands for libshoal. Each
client has a bucket of its own, and all run side by side."""
import contextlib
import json
import time
import types
from concurrent.futures import ThreadPoolExecutor
from unittest import mock
from urllib.parse import urlencode

import pytest

from harness.cluster import REQUEST_TIMEOUT_MS, shoal as tool, shoald, wait_until, wait_whole
from harness.node_client import NodeClient
from harness.proxy import WITHHOLD, Proxy
from harness.python_client import shoal
from harness.regions import delaying, routed_around
from harness.ways import Go

NOT_READY = ['not_ready', 'the region is being removed', {'may_apply': False}]
TYPO = "region 'ue' is unknown or does not serve; known: eu, us"


class Tool:
    """Has the interface of the Python client."""

    def __init__(self, nodes, timeout_ms=REQUEST_TIMEOUT_MS, **settings):
        if 'region' in settings:
            settings['client_region'] = settings.pop('region')
        self.variables = {f'SHOAL_{name.upper()}': it for name, it in {'nodes': nodes, **settings}.items()}
        self.timeout_ms = timeout_ms
        self.registers = types.SimpleNamespace(add=lambda *words: self.call('register', 'add', *words))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def get(self, *words, **options):
        return self.call('get', *words, **options)

    def put(self, *words, **options):
        return self.call('put', *words, '--sibling', **options)

    def add(self, *words):
        return self.call('counter', 'add', *words)

    def call(self, *words, **options):
        flags = [f'--{name}={value}' for name, value in options.items()]
        said = tool(*words, *flags, '--json', '--timeout-ms', self.timeout_ms, variables=self.variables)
        answer = json.loads(said.stdout)
        if error := answer.get('error'):
            raise type('Failure', (Exception,), error)(error['message'])
        return types.SimpleNamespace(**answer)


class GoClient(Tool):
    def __init__(self, nodes, timeout_ms=REQUEST_TIMEOUT_MS, **settings):
        self.way, self.url = Go(), f'shoal://{nodes}?{urlencode({"timeout_ms": timeout_ms, **settings})}'
        self.call('open', self.url, '')
        self.registers = types.SimpleNamespace(add=lambda *words: self.call('register_add', *words))

    def __exit__(self, *_):
        self.way.close()

    def add(self, *words):
        return self.call('add', *words)

    def call(self, name, bucket, key, *_, **options):
        outcome = self.way(name, bucket, key, options)
        if outcome.code != 'ok':
            raise type('Failure', (Exception,), {'code': outcome.code})(outcome.message)


CLIENTS = {'python': shoal.Client, 'node': NodeClient, 'tool': Tool, 'go': GoClient}


def failure(call, *arguments, **options):
    try:
        call(*arguments, **options)
    except Exception as error:
        return error
    raise AssertionError('the call has succeeded')


def heard(proxies, method, bucket):
    return [params for proxy in proxies for params in proxy.heard(method) if params[0] == bucket.encode()]


def set_faults(proxies, fault, *methods):
    for proxy in proxies:
        proxy.faults = dict.fromkeys(methods, fault)


def form(wan):
    nodes = [wan.add(region, f'{region}{number}', loops=1) for region in ('eu', 'us') for number in (1, 2, 3)]
    proxies = [Proxy(node) for node in nodes]
    for node, proxy in zip(nodes, proxies):
        node.settings.update(expect=[each.name for each in nodes], advertise_client=proxy.address,
                             seed=[each.settings['advertise_node'] for each in nodes[::3]])
        node.start()
    wait_whole(nodes)
    return proxies[:3], proxies[3:]


def check_words(name, db, eu, us):
    """The seeds are in both regions."""
    written, read = db.put(name, 'k', 'v', w='each_quorum'), db.get(name, 'k', r='global_quorum')
    added = db.registers.add(name, 'r', 1)
    if name == 'go':  # it has no replies by region, and no second names for quorums
        assert heard(eu, 'put', name)[0][-1]['w'] == 'each_quorum'
        assert heard(eu, 'get', name)[0][-1]['r'] == 'global_quorum'
    else:
        assert written.regions['us']['owners'] >= 2 and read.regions['us']['owners'] >= 1 and added.value == 1
        db.put(name, 'k', 'v', w='local_one')
        db.get(name, 'k', r='local_quorum')
        assert sorted(params[-1]['w'] for params in heard(eu, 'put', name)) == ['each_quorum', 'one']
        assert sorted(params[-1]['r'] for params in heard(eu, 'get', name)) == ['global_quorum', 'quorum']
    assert len(heard(eu, 'register_add', name)) == 1
    assert not any(heard(us, method, name) for method in ('get', 'put', 'register_add'))


def check_settings(name, eu, us):
    with CLIENTS[name](eu[0].address, region='us') as db:
        db.put(name, 'in us', 'v')
        assert [params[1] for params in heard(us, 'put', name)] == [b'in us']
    with CLIENTS[name](eu[0].address, region='ue') as db:
        assert TYPO in str(failure(db.get, name, 'k'))


def check_short_lock(name, db, eu):
    """The lock expires within one round trip."""
    for wait in {}, {'wait_ms': 0}:
        key = f'lock {len(wait)}'
        if name == 'tool':
            said = tool('lock', name, key, '--node', eu[0].address, '--ttl-ms=100',
                        *['--wait-ms=0'] * len(wait), '--', 'true').stderr
        elif name == 'go':
            said = failure(db.call, 'short_try_lock' if wait else 'short_lock', name, key)
        elif name == 'python':
            said = failure(db.lock(name, key, ttl_ms=100, **wait).acquire)
        else:
            said = failure(db.lock, name, key, ttl_ms=100, **wait)
        assert 'is too short for the time that a request takes' in str(said), said


def check_absent_region(name, us):
    with CLIENTS[name](us[0].address, region='eu', timeout_ms=2000) as db:
        said = str(failure(db.get, name, 'lost'))
        assert 'no node of region eu answers (the setting `failover` allows' in said, said


def check_error(name, db, us):
    error = failure(db.put, name, 'k', 'v', w='each_quorum')
    assert (name == 'go' or error.region == 'us') and len(heard(us, 'put', name)) == 1, error


def check_failover(name, db, us):
    """Of an increment that has not counted anywhere."""
    begun = time.monotonic()
    db.add(name, 'counter', 1)
    assert time.monotonic() - begun >= 2 and len(heard(us, 'change', name)) == 1


def check_return(name, db, eu):
    def is_back():
        if name == 'node':
            db.skip(3000)
        db.get(name, 'back')
        return any(params[1] == b'back' for params in heard(eu, 'get', name))

    if name == 'go':  # its wait of 30 s cannot be shortened, so a new client takes its place
        db.call('open', db.url, '')
    elif name != 'tool':
        wait_until(f'{name} is back', is_back)


def check_loss(name, staying, moving, us):
    assert failure(staying.get, name, 'lost').code in ('unreachable', 'timeout')
    assert not any(params[1] == b'lost' for params in heard(us, 'get', name))
    moving.get(name, 'lost')
    assert any(params[1] == b'lost' for params in heard(us, 'get', name))


def check_other_ways_to_name_regions(eu):
    with shoal.Client.from_url(f'shoal://{eu[0].address}?region=us&failover=eu') as db:
        assert db.ping() and db.region == 'us'
        wide = db.bucket('b', r='each_quorum', w='each_quorum')
        assert 'eu' in wide.put('k', 'v').regions and [entry.key for entry in wide.list()] == [b'k']
    said = tool('put', 'b', 'k', 'v', '--node', eu[0].address, '--region=us', '--failover=ue',
                '--w=each_quorum', '--verbose')
    assert said.returncode == 0 and 'region eu, owners' in said.stderr and TYPO in said.stderr, said
    assert 'or one, quorum, all, not' in tool('put', 'b', 'k', 'v', '--pw=each_quorum').stderr


@pytest.mark.nightly
def test_all_clients(cluster):
    def for_all(check, *more):
        for done in [pool.submit(check, name) for name in CLIENTS] + [pool.submit(*each) for each in more]:
            done.result()

    def connect(**settings):
        return {name: stack.enter_context(client(seeds, **settings))
                for name, client in CLIENTS.items()}

    with delaying(cluster, 0) as wan, ThreadPoolExecutor(5) as pool, contextlib.ExitStack() as stack:
        stack.enter_context(mock.patch.multiple('shoal._cluster', _RETURN_S=0.5, _PROBE_S=0.2))
        eu, us = form(wan)
        wan.delay(75)
        seeds = ','.join(proxy.address for proxy in (eu[0], *us))
        staying, moving = connect(), connect(failover='us')
        for_all(lambda name: check_words(name, staying[name], eu, us))
        for_all(lambda name: check_settings(name, eu, us), (check_other_ways_to_name_regions, eu))
        for_all(lambda name: check_short_lock(name, staying[name], eu))

        wan.cut('us')
        for_all(lambda name: moving[name].get(name, 'k'))
        set_faults(eu, NOT_READY, 'change')
        for_all(lambda name: check_failover(name, moving[name], us))
        set_faults(eu, None)
        for_all(lambda name: check_return(name, moving[name], eu))

        wait_until('the cut is noticed', lambda: all(len(routed_around(it.node)) == 3 for it in eu))
        for_all(lambda name: check_error(name, moving[name], us))

        set_faults(eu, WITHHOLD, 'hello', 'get', 'layout', 'ping')
        for clients in staying, moving:  # it remembers nothing, and its first seed no longer answers
            clients['tool'].variables['SHOAL_CLIENT_REGION'] = 'eu'
        for_all(lambda name: check_loss(name, staying[name], moving[name], us))
        for_all(lambda name: check_absent_region(name, us))


def test_a_node_ignores_the_variable_of_the_clients():
    done = shoald('--print-config', variables={'SHOAL_CLIENT_REGION': 'eu'})
    assert 'region' in done.stdout and 'SHOAL_CLIENT_REGION' not in done.stdout + done.stderr
