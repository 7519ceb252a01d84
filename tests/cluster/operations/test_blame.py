# SPDX-License-Identifier: Apache-2.0
"""The status and the alerts blame the cluster for its own failures, and only for those."""
import os
import socket
import struct
import time

import pytest

from harness.admin import ask, give_admin_port, metrics, start_with_admin, wait_advice
from harness.cluster import Client, Refused, free_port, wait_until, wait_voting
from harness.gateway import Gateway
from harness.proxy import Proxy
from harness.redis_port import Connection
from harness.tokens import Tokens


@pytest.fixture(autouse=True)
def plain_answers(monkeypatch):
    monkeypatch.setattr(Client, 'shows_slowness', True)


def total(nodes, name):
    return sum(value for node in nodes for series, value in metrics(node).items()
               if series.startswith(name))


def blamed(nodes):
    return total(nodes, 'shoal_request_failures_total')


def codes(node, requests):
    with node.connect() as client:
        return {each.code if isinstance(each, Refused) else 'ok' for each in client.pipeline(requests)}


def id_of_age(seconds):
    return int((time.time() - seconds) * 1000).to_bytes(6, 'big') + os.urandom(10)


def test_a_clients_own_mistakes_count_at_no_node_or_loop(cluster):
    nodes = a, b, c, _ = start_with_admin(cluster, 'abcd', loops=2, waiting_requests_max=64)
    keys = [f'k{number}' for number in range(20)]  # most are forwarded to another loop or node
    a.call('register_put', 'r', 'first', 'v')
    before = blamed(nodes)

    for method, more in ('put', ['v']), ('get', []), ('register_put', ['v']):
        assert codes(a, [(method, 'b', key, *more, {'deadline_ms': 1}) for key in keys]) == {'not_ready'}
    assert codes(a, [('drop', 'b', {'deadline_ms': 1})]) == {'not_ready'}
    for options, code in ({}, 'stale'), ({'retry': True}, 'unknown'):
        assert codes(b, [('register_put', 'r', key, 'v', {'request_id': id_of_age(3600), **options})
                         for key in keys]) == {code}

    with c.connect() as greedy:
        for key in range(64):
            greedy.send('get', 'b', str(key), {'wait_ms': 60000, 'version': 0})
        assert greedy.receive()[1].code == 'overloaded'

    with c.connect() as leaver:
        leaver.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
        for key in range(1000):
            leaver.send('register_put', 'r', str(key), 'v')
    wait_until('its writes have ended', lambda: c.status()['requests'] == 0)

    b.pause()
    assert codes(a, [('put', 'b', key, 'v', {'pw': 3, 'timeout_ms': 1}) for key in keys]) - {'ok'}
    assert codes(a, [('get', 'b', key, {'pr': 3, 'wait_ms': 1, 'timeout_ms': 1}) for key in keys]) - {'ok'}
    # A busy node may refuse a scan with so short a timeout, or may still be building its index.
    wait_until('a scan times out',
               lambda: 'timeout' in codes(a, [('scan', 'b', {'r': 3, 'timeout_ms': 1})] * 5), steady=True)
    b.resume()
    assert blamed(nodes) == before


def test_a_client_that_exceeds_its_share_of_pages_is_not_the_clusters_failure(cluster):
    a, b = start_with_admin(cluster, 'ab', loops=1)
    lists = 'shoal_requests_total{method="list",code="%s"}'
    with a.connect() as greedy:
        b.pause()
        for _ in range(300):
            greedy.send('list', 'b', {'r': 2})
        wait_until('some are refused', lambda: metrics(a)[lists % 'overloaded'] > 0)
        found = metrics(a)
    b.resume()
    for_lack_of_b = found[lists % 'unavailable'] + found[lists % 'timeout']
    assert found['shoal_request_failures_total{method="list"}'] == for_lack_of_b


def test_a_deadline_that_passes_while_the_node_stands_still_is_its_failure(cluster):
    node, = start_with_admin(cluster, 'a')
    with node.connect() as client:
        deadline_ms = client.call('ping', {'clock': True})['clock_ms'] + 1000
        node.pause()
        client.send('put', 'b', 'k', 'v', {'deadline_ms': deadline_ms})
        time.sleep(1.2)
        node.resume()
        assert client.receive()[1].code == 'not_ready'
    assert blamed([node]) == 1


def test_the_advice_names_the_bucket_and_the_token_to_those_who_may_see_them(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('shop-app', 'admin', 'orders')
    tokens.make('blog-app', 'admin', 'posts')
    a, _, c = nodes = cluster.add_group('abc', client_auth_file=tokens.path, loops=2)
    for node in nodes:
        node.token = tokens.tokens['chief']
        give_admin_port(node).start()
    wait_voting(nodes)
    c.kill()

    def fail():
        with tokens.connect(a, 'shop-app') as shop:
            shop.pipeline([('put', 'orders', key, 'v', {'pw': 3, 'timeout_ms': 200}) for key in 'abcdefgh'])

    def advice_for(name):
        with tokens.connect(a, name) as client:
            return ' '.join(each['text'] for each in client.call('status')['advice'])

    wait_until('enough have failed', lambda: fail() or 'have failed at a' in advice_for('chief'))
    assert 'The bucket is "orders". The token is "shop-app"' in advice_for('chief')
    assert 'The bucket is "orders"' in advice_for('shop-app') and 'shop-app' not in advice_for('shop-app')
    for text in advice_for('blog-app'), wait_until(
            'the admin port has it', lambda: 'failed at a' in (text := ask(a, '/status')[1]) and text):
        assert 'have failed at a' in text and 'orders' not in text and 'shop-app' not in text


def test_commands_that_expire_in_the_gateway_need_attention(cluster):
    node, = start_with_admin(cluster, 'a')
    proxy, port = Proxy(node), free_port()
    gateway = Gateway(cluster, [proxy], '--no-route', '--redis', f'127.0.0.1:{port}', '--timeout-ms', 200)
    gateway.start()
    proxy.faults = dict.fromkeys(('register_get', 'register_put'), b'')
    clients, answers = [Connection(port) for _ in range(10)], []

    def expired_behind_a_get():
        for client in clients:
            client.send(['get', 'k'] if client is clients[0] else ['append', 'k', 'v'])
            wait_until('the gateway has read it', lambda: not gateway.unread(port))
        answers.extend(client.receive() for client in clients)
        return sum('earlier commands' in answer for answer in answers)

    wait_until('enough have expired', lambda: expired_behind_a_get() >= 5)
    wait_advice(node, 'calls expired')
    assert node.status()['verdict']['title'] == 'Needs attention'
    assert 5 <= total([node], 'shoal_expired_calls_total') <= len(answers) and blamed([node]) == 0
