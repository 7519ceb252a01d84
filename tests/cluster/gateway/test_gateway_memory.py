# SPDX-License-Identifier: Apache-2.0
"""Clients of both protocols ask for several times the gateway's memory budget at once. All get their
answers, small requests go on meanwhile, and the process stays within 1.25 times the budget."""
import concurrent.futures
import os
import pathlib
import random
import re
import socket
import struct

import pytest

from harness.certificates import Authority
from harness.cluster import free_port, wait_until
from harness.gateway import Gateway
from harness.redis_port import Connection
from harness.tokens import Tokens

pytestmark = pytest.mark.memory

BUDGET_MIB = 128
SANITIZED = os.environ.get('SANITIZE', 'none') != 'none'
PAGE = random.Random(1).randbytes(1_000_000)


def start(cluster, *flags, context=None):
    nodes, port = cluster.start('a'), free_port()
    gateway = Gateway(cluster, nodes, '--redis', f'127.0.0.1:{port}', '--max-memory-mib', BUDGET_MIB, *flags)
    return gateway.start(context), lambda: Connection(port, context)


def check_end(gateway, context=None):
    http = gateway.http(None, context)
    wait_until('all memory is given back', lambda: http.metric('buffer_bytes') < 1 << 16)
    assert not re.search(r'evicted_total\S* [1-9]', http(200, 'GET', '/metrics').body.decode())
    status = pathlib.Path(f'/proc/{gateway.pid}/status').read_text()
    peak_mib = int(re.search(r'VmHWM:\s*(\d+)', status)[1]) >> 10
    if not SANITIZED:  # a sanitizer keeps freed memory
        assert peak_mib <= 1.25 * BUDGET_MIB, peak_mib


def waits(http, protocol):
    text = http(200, 'GET', '/metrics').body.decode()
    return int(re.search(rf'memory_waits_total{{protocol="{protocol}"}} (\d+)', text)[1])


@pytest.mark.parametrize('flags', [[], ['--redis-non-atomic']])
def test_a_pipeline_waits_for_its_reader_and_keeps_its_order(cluster, flags):
    gateway, connect = start(cluster, *flags)
    redis, leaves, small, http = connect(), connect(), connect(), gateway.http()
    for i in range(4):
        assert redis('set', f'page{i}', PAGE) == 'OK'
    for client in redis, leaves:  # after small answers, the gateway begins many commands at once
        assert client.pipeline(*['get none'] * 200) == [None] * 200
    absent = [] if flags else ['none']  # with the flag, commands for single keys run side by side
    rounds = [[('get', f'page{i % 4}'), ('append', f'page{i % 4}', 'x')] if i % 10 < 2 else
              [('multi',), ('get', f'page{i % 4}'), ('exec',)] if i % 10 == 2 else
              [('mget', f'page{i % 4}', *absent)] for i in range(200)]
    redis.send(*(command for each in rounds for command in each))
    leaves.send(*[('get', 'page0')] * 300)
    wait_until('both wait for memory', lambda: waits(http, 'redis') >= 2)
    assert small.pipeline('set a 1', 'incr a') == ['OK', 2]
    http(204, 'PUT', '/v1/keys/b/small', bytes(20000))
    leaves.close()
    values = [PAGE] * 4
    for i, commands in enumerate(rounds):
        answers, value = [redis.receive() for _ in commands], values[i % 4]
        right = {2: [value, len(value) + 1], 3: ['OK', 'QUEUED', [value]],
                 1: [[value] + [None] * len(absent)]}
        assert answers == right[len(commands)], f'round {i}'
        values[i % 4] += b'x' * (len(commands) == 2)
    check_end(gateway)


def test_the_commands_of_a_client_that_has_left_keep_to_the_budget(cluster):
    gateway, connect = start(cluster, '--redis-non-atomic')  # so that they all begin at once
    redis, leaves, names = connect(), connect(), [f'page{i}' for i in range(60)]
    for name in names:
        assert redis('set', name, PAGE) == 'OK'
    assert leaves.pipeline(*['get none'] * 200) == [None] * 200
    leaves.send(*(('append', name, 'x') for name in names))
    wait_until('it waits for memory', lambda: waits(gateway.http(), 'redis'))
    leaves.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
    leaves.close()
    check_end(gateway)
    assert [redis('strlen', name) for name in names] == [len(PAGE) + 1] * len(names)


def test_a_crowd_of_large_requests_stays_within_the_budget(cluster):
    authority = Authority(cluster.directory)
    own, context = authority.issue(), authority.context()
    gateway, connect = start(cluster, '--serve-certificate-file', own.file, '--serve-key-file', own.key,
                             context=context)
    names, text = [f'k{i}' for i in range(10)], '\1' * 300_000  # JSON needs six bytes for each of these
    assert connect().pipeline(*(('set', name, PAGE) for name in names)) == ['OK'] * len(names)
    for name in names[:4]:
        gateway.http(None, context)(204, 'PUT', f'/v1/keys/b/{name}', text)
    document = '{"n": 1, "text": "' + '\\\\' * 400_000 + '"}'  # it is twice as long inside an answer
    gateway.http(None, context)(204, 'PUT', '/v1/keys/documents/k', document)
    gateway.http(None, context)(204, 'PUT', '/v1/indexes/documents?field=n')

    def get_many():
        values = connect()('mget', *names)
        assert values == [PAGE] * len(names), values if isinstance(values, str) else 'wrong values'

    def set_many():
        assert connect()('mset', *(word for name in names[:4] for word in (name, PAGE))) == 'OK'

    def get_batch():
        batch = {'get': [{'key': name} for name in names[:4]]}
        results = gateway.http(None, context)(200, 'POST', '/v1/batch/b', batch).json['results']
        assert [each['values'] for each in results] == [[text]] * 4

    def query():
        page = gateway.http(None, context)(200, 'GET', '/v1/scan/documents?where={"n":1}&return_body=true')
        assert [each['values'] for each in page.json['entries']] == [[document]]

    def put_batch():
        batch = {'put': [{'key': name, 'value': 'v' * 900_000} for name in names[:4]]}
        gateway.http(None, context)(200, 'POST', '/v1/batch/other?lww=true&timeout_ms=60000', batch)

    # A sanitizer makes the gateway too slow for the whole crowd, which the suite `memory` sends.
    work = [get_many, get_many, set_many, get_batch, query, put_batch] * (1 if SANITIZED else 5)
    with concurrent.futures.ThreadPoolExecutor(len(work)) as pool:
        for each in [pool.submit(job) for job in work]:
            each.result()
    check_end(gateway, context)


def test_an_upload_is_not_read_before_its_token_is_known(cluster):
    tokens = Tokens(cluster)
    tokens.make('app', 'admin')
    node, = cluster.add_group('a', client_auth_file=tokens.path)
    node.token = tokens.tokens['app']
    wait_until('it serves', node.start().serves)
    gateway = Gateway(cluster, [node]).start()
    wait_until('a token is needed', lambda: gateway.http()(None, 'GET', '/v1/keys/b/k').status == 401)
    for framing in 'Content-Length: 15000000', 'Transfer-Encoding: chunked':
        for token, status in ('', 401), ('app.wrong', 401), (node.token, 100):
            with gateway.dial() as upload:
                upload.sendall((f'PUT /v1/keys/b/k HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n'
                                f'{f"Authorization: Bearer {token}" if token else "A: b"}\r\n'
                                f'{framing}\r\n\r\n').encode())
                assert upload.recv(1000).startswith(b'HTTP/1.1 %d' % status), (framing, status)
