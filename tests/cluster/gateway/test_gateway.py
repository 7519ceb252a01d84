# SPDX-License-Identifier: Apache-2.0
"""The gateway's guards: tokens, TLS, web pages, limits and the stop."""
import base64
import os
import pathlib
import random
import re
import select
import shutil
import signal
import socket
import ssl
import struct

from harness.certificates import Authority
from harness.cluster import SLOW_S, shoal, wait_until
from harness.gateway import Gateway
from harness.tokens import Tokens

KEY = '/v1/keys/b/k'


def statuses(data):
    return [int(status) for status in re.findall(rb'HTTP/1.1 (\d+) ', data)]


def put(more=b'Content-Length: 1\r\n\r\nx'):
    return b'PUT /v1/keys/b/k HTTP/1.1\r\nHost: localhost\r\n' + more


def test_each_request_has_only_the_rights_of_its_own_token(cluster):
    tokens = Tokens(cluster)
    for name, *rights in ('ops', 'admin'), ('app', 'write', 'b'), ('reader', 'read'):
        tokens.make(name, *rights)
    node, = cluster.add_group('a', client_auth_file=tokens.path)
    node.token = tokens.tokens['ops']
    wait_until('it serves', node.start().serves)
    away = cluster.add('away')
    gateway = Gateway(cluster, [node, away], '--accept', 'tls', host='0.0.0.0')
    gateway.variables['SHOAL_TOKEN_FILE'] = str(tokens.file('ops'))
    http = gateway.start().http()

    def bearer(name):
        return {'Authorization': f'Bearer {tokens.tokens.get(name, name)}'}
    http(204, 'PUT', KEY, 'secret', **bearer('app'))
    assert http(401, 'GET', KEY).headers['WWW-Authenticate'] == 'Bearer'
    assert http(200, 'GET', KEY, **bearer('reader')).body == b'secret'

    def basic(text):
        return {'Authorization': 'basic ' + base64.b64encode(text.format(**tokens.tokens).encode()).decode()}
    for user in '', 'ann':
        assert http(200, 'GET', KEY, **basic(user + ':{reader}')).body == b'secret'
    http(403, 'PUT', KEY, 'x', **basic('{app}:{reader}'))
    assert 'as the password' in http(401, 'GET', KEY, **basic('{app}:')).json['message']
    for wrong in [*map(basic, ['', ':', '{app}', '{app}:', 'app:wrong', ':{app}\0']),
                  {'Authorization': 'Basic'}, {'Authorization': 'Basic !'}]:
        assert http(401, 'GET', KEY, **wrong).headers.get_all('WWW-Authenticate') == ['Bearer'], wrong
    http(403, 'PUT', KEY, 'x', **bearer('reader'))
    http(403, 'GET', '/v1/keys/other/k', **bearer('app'))
    http(403, 'POST', '/v1/batch/other', {'get': [{'key': 'k'}]}, **bearer('app'))
    for wrong in tokens.tokens['app'][:-1], 'x' * 300:
        assert 'the token is missing or unknown' in http(401, 'GET', KEY, **bearer(wrong)).json['message']
    http(401, 'GET', KEY, Authorization='Basic ' + tokens.tokens['app'])

    strangers = [gateway.http(f'guess.{i}').send('GET', KEY) for i in range(60)]
    http(200, 'GET', KEY, **bearer('app'))
    assert {each.receive().status for each in strangers} <= {401, 503}
    del tokens.lines['app']
    tokens.write()
    node.call('reload')
    http(401, 'GET', KEY, **bearer('app'))
    wait_until('names need no flag with tokens', lambda: http(
        None, 'GET', KEY, Host='shoal.example', **bearer('reader')).status == 200)
    assert not any(token in gateway.log() for token in tokens.tokens.values())
    assert 'no --token-file' in shoal('gateway', '--token-file', tokens.file('ops')).stderr


def test_beyond_loopback_it_needs_tokens_or_a_flag(cluster):
    node, = cluster.add_group('a')
    gateway = Gateway(cluster, [node], '--accept', 'tls', host='0.0.0.0').start(ready=False)
    wait_until('it listens', lambda: gateway.http()(200, 'GET', '/healthz'))
    gateway.http()(503, 'GET', '/readyz')
    assert gateway.http('any.token')(503, 'PUT', KEY, 'x').json['code'] == 'not_ready'
    node.start()
    assert gateway.wait_ended() == 2 and '--insecure' in gateway.log(), gateway.log()
    wait_until('it serves', node.serves)
    Gateway(cluster, [node], '--insecure', host='0.0.0.0').start().http()(404, 'GET', KEY)


def test_a_cluster_that_is_formed_anew_is_refused_and_named(cluster):
    node, = cluster.start('a')
    gateway = Gateway(cluster, [node]).start()
    node.kill()
    shutil.rmtree(node.data)
    node.start()
    wait_until('it says why', lambda: b'another cluster' in gateway.http()(None, 'GET', '/readyz').body)
    assert 'restart the gateway' in gateway.log()
    assert b'another cluster' in gateway.http()(503, 'PUT', KEY, 'x').body


def test_web_pages_can_neither_read_nor_write(cluster):
    http = Gateway(cluster, cluster.start('a'), '--hosts', 'db.example, other').start().http()
    http(204, 'PUT', KEY, '<script>alert(1)</script>', Content_Type='text/html')
    headers = http(200, 'GET', KEY, Accept='text/html', Sec_Fetch_Site='none').headers
    assert headers['Content-Type'] == 'application/octet-stream'
    assert headers['X-Content-Type-Options'] == 'nosniff'
    for page in {'Origin': 'null'}, {'Origin': 'http://localhost'}, {'Sec_Fetch_Site': 'cross-site'}:
        for method, path in ('GET', KEY), ('DELETE', KEY), ('OPTIONS', KEY), ('POST', '/v1/locks/b/l'):
            assert http(403, method, path, **page).json['code'] == 'browser'
    for kind in 'text/plain', 'application/x-www-form-urlencoded', 'text/plain; application/json':
        http(415, 'POST', '/v1/counters/b/c', '{"add":1}', Content_Type=kind)
    for host in 'rebound.example:7480', 'localhost.example', '127.0.0.1.example', 'example':
        http(421, 'GET', KEY, Host=host, Authorization='Bearer any.token')
    for host in 'LOCALHOST:1', '[::1]:7480', '10.0.0.1', 'db.example:7480', 'other':
        http(200, 'GET', KEY, Host=host)
    assert http(200, 'GET', '/v1/counters/b/c').json['count'] == '0'


def test_it_serves_tls_and_takes_a_renewed_certificate(cluster):
    authority, nodes = Authority(cluster.directory), cluster.start('a')
    own, client = authority.issue(days=10), authority.context(authority.issue())
    gateway = Gateway(cluster, nodes, '--serve-certificate-file', own.file, '--serve-key-file', own.key,
                      '--serve-client-ca-file', authority.file).start(client)
    http, value = gateway.http(None, client), random.randbytes(1 << 20)
    http(204, 'PUT', KEY, value)
    assert b'https://' in gateway.exchange(put())
    try:
        assert not gateway.http(None, authority.context())(None, 'GET', KEY)
    except (ssl.SSLError, ConnectionError):
        pass
    before, renewed = http.metric('certificate_expiry_seconds'), authority.issue(days=20)
    os.replace(renewed.file, own.file)
    wait_until('the key does not fit', lambda: http.metric('certificate_unusable'))
    os.replace(renewed.key, own.key)
    gateway.process.send_signal(signal.SIGHUP)
    wait_until('it is in use', lambda: http.metric('certificate_expiry_seconds') > before)
    assert http(200, 'GET', KEY).body == value
    with client.wrap_socket(gateway.dial(), server_hostname='localhost') as fresh:
        assert ssl.cert_time_to_seconds(fresh.getpeercert()['notAfter']) > before


def test_messages_are_framed_strictly(cluster):
    gateway = Gateway(cluster, cluster.start('a')).start()
    get = b'GET /v1/keys/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n'
    chunks = put(b'Transfer-Encoding: chunked\r\n\r\n2;a=b\r\nab\r\n1\r\nc\r\n0\r\nOrigin: x\r\n\r\n')
    answers = gateway.exchange((put() + get + b'\r\n' + chunks + get) * 50)
    assert statuses(answers) == [204, 200] * 100 and answers.endswith(b'\r\n\r\nabc'), answers[-500:]
    with gateway.dial() as slow:
        slow.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in put(b'Expect: 100-continue\r\nContent-Length: 1\r\n\r\n'):
            slow.sendall(bytes([byte]))
        assert statuses(slow.recv(1000)) == [100]
        slow.sendall(b'y')
        assert statuses(slow.recv(1000)) == [204]
    for odd in b'GET /v1/keys/b/k HTTP/1.0\r\n\r\n', get.replace(b'/v1', b'http://localhost/v1'), get.replace(
            b'\r\n\r\n', b'\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n'):
        assert gateway.exchange(odd).endswith(b'\r\n\r\ny'), odd
    for status, wrong in (
            (400, put(b'Content-Length: 1\r\nContent-Length: 2\r\n\r\nxx')),
            (400, put(b'Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n')),
            (400, put(b'Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n')),
            (400, put(b'Transfer-Encoding: chunked\r\n\r\nzz\r\n')),
            (400, put(b'A: b\rContent-Length: 1\r\n\r\nx')), (400, put(b'A: b\nContent-Length: 1\r\n\r\nx')),
            (400, put(b'A: b\r\n c\r\n\r\n')), (400, put(b'Content-Length : 1\r\n\r\nx')),
            (400, put(b'Host: other\r\n\r\n')), (400, b'*1\r\n$4\r\nPING\r\n'), (400, b'\x16\x03\x01'),
            (413, put(b'Content-Length: 17000000\r\n\r\n')), (431, put(b'A: ' + b'a' * 200000))):
        answers = gateway.exchange(wrong + get)
        assert statuses(answers) == [status] and b'Connection: close' in answers, (wrong[:200], answers)
    assert gateway.exchange(put(b'Content-Length: 9\r\n\r\ncut')) == b''
    assert gateway.http()(200, 'GET', KEY).body == b'y'


def test_connections_and_unread_answers_are_bounded(cluster):
    gateway = Gateway(cluster, cluster.start('a'), '--max-connections', 4).start()
    http = gateway.http()
    http(204, 'PUT', KEY, bytes(1 << 20))
    with gateway.dial() as deaf:
        deaf.sendall(b'GET /v1/keys/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n' * 60)
        wait_until('it holds back', lambda: http.metric('buffer_bytes') >= 1 << 20)
        assert http.metric('buffer_bytes') < 3 << 20
        deaf.shutdown(socket.SHUT_WR)
        assert statuses(deaf.makefile('rb').read()) == [200] * 60
    wait_until('only one is left', lambda: http.metric('connections') == 1)
    silent, served = gateway.dial(), [gateway.http() for _ in range(3)]
    for each in served:  # the last takes the place of the silent one
        wait_until('there is room', lambda: each(None, 'HEAD', KEY).status == 200)
    assert silent.recv(1) == b''
    assert gateway.http()(503, 'GET', KEY).json['code'] == 'overloaded'
    for path in '/healthz', '/readyz', '/metrics':  # monitoring gets a spare place for one request
        assert gateway.http()(200, 'GET', path).headers['Connection'] == 'close'
    assert http.metric('refused_total') >= 1 and http.metric('evicted_total') == 1


def test_a_client_that_leaves_its_wait_frees_its_place(cluster):
    gateway = Gateway(cluster, cluster.start('a'), '--max-connections', 3).start()
    http, lock = gateway.http(), '/v1/locks/b/l?ttl_ms=600000&wait_ms=60000'
    lease = wait_until('registers work', lambda: http(None, 'POST', lock).json.get('lease'))
    wait_until('only one is open', lambda: http.metric('connections') == 1)
    stays = gateway.http().send('GET', '/v1/wait/b/k?wait_ms=60000')
    for target in 'GET /v1/wait/b/k?wait_ms=60000', f'POST {lock}':
        for reset, count in (False, 1), (True, 1), (False, 2):
            with gateway.dial() as leaves:
                leaves.sendall(b'HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n')
                assert statuses(leaves.recv(1000)) == [200], (target, reset, count)
                leaves.sendall(f'{target} HTTP/1.1\r\nHost: localhost\r\n\r\n'.encode() * count)
                wait_until('it has read them', lambda: gateway.unread() == 0)
                leaves.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', reset, 0))
            wait_until('it is closed', lambda: http.metric('connections') == 2)
            http(404, 'GET', KEY)
    http(204, 'PUT', KEY, 'v')
    assert stays.receive(200).json['values'] == ['v']
    http(204, 'DELETE', f'/v1/locks/b/l?lease={lease}')
    http(200, 'POST', '/v1/locks/b/l')


def test_a_stop_finishes_the_requests_in_progress(cluster):
    node, = cluster.start('a')
    gateway = Gateway(cluster, [node]).start()
    idle, half = gateway.http(), gateway.dial()
    idle(204, 'PUT', KEY, 'v')
    waiter = gateway.http().send('GET', '/v1/wait/b/none?wait_ms=60000')
    half.sendall(put(b'Content-Length: 2\r\n\r\nx'))
    node.pause()
    slow = gateway.http().send('PUT', '/v1/keys/b/slow', 'v')
    wait_until('it has read them', lambda: gateway.unread() == 0)
    gateway.process.terminate()
    assert waiter.receive(503).json['code'] == 'not_ready'
    node.resume()
    assert slow.receive(204).headers['Connection'] == 'close'
    assert select.select([idle.connection.sock], [], [], SLOW_S)[0]
    half.sendall(b'y')
    assert statuses(half.makefile('rb').read()) == [204]
    half.close()
    assert gateway.wait_ended() == 0, gateway.log()
    assert node.call('get', 'b', 'k')['values'] == [b'xy']


def test_no_core_dump_holds_the_tokens_of_its_clients(cluster):
    gateway = Gateway(cluster, cluster.start('a', partitions=16)).start()
    assert int(pathlib.Path(f'/proc/{gateway.pid}/coredump_filter').read_text(), 16) == 0
