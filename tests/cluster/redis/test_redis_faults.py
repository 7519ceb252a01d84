# SPDX-License-Identifier: Apache-2.0
"""Redis commands take effect once, or say that their outcome is unknown, while nodes fail."""
import concurrent.futures
import socket
import struct
import threading

from harness.cluster import wait_until, wait_voting
from harness.proxy import Proxy
from harness.redis_port import Error, add_gateway, start


def test_counters_stay_exact_through_two_gateways_under_kills(cluster):
    nodes, first = start(cluster)
    gateways, stop = (first, add_gateway(cluster, nodes).start()), threading.Event()
    sums, lengths, unknown = [], [], []

    def count(number):
        redis = gateways[number % 2].connect()
        commands = ['append log x'] if number < 4 else ['incr n'] * (number % 3 + 1)
        results = lengths if number < 4 else sums
        while not stop.is_set():
            for answer in redis.pipeline(*commands):
                assert not isinstance(answer, Error) or answer.code in ('UNKNOWN', 'UNAVAILABLE'), answer
                (unknown if isinstance(answer, Error) else results).append(answer)

    def wait_for_progress():
        goals = len(sums) + 200, len(lengths) + 5
        wait_until('both counters grow', lambda: len(sums) > goals[0] and len(lengths) > goals[1])
    with concurrent.futures.ThreadPoolExecutor(40) as pool:
        workers = [pool.submit(count, number) for number in range(40)]
        try:
            for node in nodes:
                wait_for_progress()
                node.kill()
                wait_for_progress()
                node.start()
                wait_voting(nodes)
        finally:
            stop.set()
    for worker in workers:
        worker.result()
    stored = first.connect().pipeline('get n', 'strlen log')
    doubts = sum(answer.code == 'UNKNOWN' for answer in unknown)
    print(f'{len(sums)} increments, {len(lengths)} appends, {len(unknown)} errors {unknown[:1]}')
    for results, total in (sums, int(stored[0])), (lengths, stored[1]):
        assert len(set(results)) == len(results) and max(results) <= total <= len(results) + doubts


def test_a_write_in_doubt_is_repeated_under_its_id_or_called_unknown(cluster):
    (node,), _ = start(cluster, names='a')
    proxy = Proxy(node)
    redis = add_gateway(cluster, [proxy], '--no-route').start().connect()
    assert redis('incr', 'n') == 1
    proxy.faults['register_add'] = ['unavailable', 'planted', {'may_apply': True}]
    redis.send(['incr', 'n'])
    wait_until('libshoal has given up more than once', lambda: len(proxy.heard('register_add')) > 20)
    attempts = proxy.heard('register_add')[1:]
    node.call('register_add', *attempts[0][:3], {'request_id': attempts[0][3]['request_id']})
    proxy.faults.clear()
    assert redis.receive() == 2 and redis('get', 'n') == b'2'

    proxy.faults['register_put'] = ['unavailable', 'planted', {'may_apply': False}]
    write = redis('set', 'k', 1)
    assert write.code == 'UNAVAILABLE' and 'planted' in write, write
    proxy.faults['register_put'] = ['timeout', 'planted', {'may_apply': True}]
    write, other = redis.pipeline('set k 1', 'get n')
    # The text is that of the last repeat, which may run out of time before the proxy answers.
    assert write.code == 'UNKNOWN' and other == b'2', write


def test_only_unknown_is_said_of_a_write_that_may_have_counted(cluster):
    (node,), _ = start(cluster, names='a')
    proxy = Proxy(node)
    gateway = add_gateway(cluster, [proxy], '--no-route', '--timeout-ms', '1000').start()
    script = "return redis.call('set', KEYS[1], 'v')"
    commands = [['set', 'a', 'v'], ['incr', 'b'], ['del', 'c'], ['append', 'd', 'x'], ['expire', 'e', 99],
                ['mset', 'f', 1, 'g', 2], ['eval', script, 1, 'h'], ['flushdb']]
    methods = 'register_put', 'register_add', 'register_delete', 'register_touch', 'register_commit', 'drop'
    clients = [gateway.connect() for _ in commands]
    assert clients[0]('set', 'c', 1) == clients[0]('set', 'e', 1) == 'OK'
    for code, may_apply, word in (('unavailable', True, 'UNKNOWN'), ('overloaded', True, 'UNKNOWN'),
                                  ('disk_full', True, 'UNKNOWN'), ('unavailable', False, 'UNAVAILABLE'),
                                  ('disk_full', False, 'OOM')):
        proxy.faults = dict.fromkeys(methods, [code, 'planted', {'may_apply': may_apply}])
        for client, command in zip(clients, commands):
            client.send(command)
        for client, command in zip(clients, commands):
            assert client.receive().code == word, (code, command)


def test_a_client_that_vanishes_harms_no_other_client_of_its_key(cluster):
    (node,), gateway = start(cluster, names='a')
    stays = gateway.connect()
    assert stays('incr', 'n') == 1
    node.pause()
    for _ in range(20):
        leaves = gateway.connect()
        leaves.send(['ping'], ['incr', 'n'], ['append', 'log', 'x'], ['mget', 'n', 'log'])
        assert leaves.receive() == 'PONG'
        leaves.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
        leaves.close()
    stays.send(['incr', 'n'])
    node.resume()
    assert stays.receive() == 22
    node.kill()
    assert stays('get', 'n').code == 'UNAVAILABLE' and stays('ping') == 'PONG'
    node.start()
    wait_until('the gateway has found the node again', lambda: stays('get', 'n') == b'22')
