# SPDX-License-Identifier: Apache-2.0
"""Where a node has client_auth_file, clients show a token, and do what it allows."""
import os
import signal
import socket
import time

import msgpack
import pytest

from harness.cluster import Client, refused, shoal, shoald, wait_until, wait_whole
from harness.loops import wait_current
from harness.tokens import Tokens, needs, start_with, start_with_tokens

pytestmark = pytest.mark.quick

BUCKET = 'carts.ann'
ERROR = 2
ATTEMPTS = 60
MIB = 1 << 20


def test_a_token_allows_what_its_line_says(cluster):
    nodes, tokens = start_with_tokens(cluster)
    with Client(nodes[0].client_port) as client:
        for method in ('hello', 'ping', 'status', 'layout', 'reload'):
            needs('token', client.call, method)
        needs('token', client.call, 'get', BUCKET, 'key')
        assert needs('token', client.call, 'put', BUCKET, 'key',
                     b'v').details['may_apply'] is False
    with tokens.connect(nodes[0], 'app') as client:
        assert client.call('hello')['client'] == {'name': 'app', 'allow': 'write',
                                                  'buckets': ['carts.', 'sessions.']}
        for number in range(20):  # at any node, whoever owns them
            client.call('put', BUCKET, f'key{number}', b'v', {'overwrite': True})
        client.call('delete', BUCKET, 'key0')
        for method in ('get', 'delete', 'locate'):
            needs('bucket', client.call, method, 'cart', 'key')
        needs('bucket', client.call, 'put', 'other', 'key', b'v')
        needs('admin', client.call, 'reload')
        needs('admin', client.call, 'remove', ['a'])
    with tokens.connect(nodes[1], 'reader') as client:
        assert client.call('get', BUCKET, 'key1')['values'] == [b'v']
        assert client.call('get', 'other', 'key1')['values'] == []
        error = needs('write', client.call, 'put', BUCKET, 'key1', b'v')
        assert 'reader' in error.message, error
        needs('write', client.call, 'delete', BUCKET, 'key1')
    with tokens.connect(nodes[2], 'chief') as client:
        client.call('put', 'other', 'key1', b'v')
        assert len(client.call('reload')['keys']) == 1


def test_a_stock_client_shows_its_token_by_a_plain_hello(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    from pynvim import msgpack_rpc  # pylint: disable=import-outside-toplevel
    stock = msgpack_rpc.tcp_session('127.0.0.1', nodes[0].client_port)
    stock.error_wrapper = lambda error: RuntimeError(*error)
    try:
        stock.request('ping')
        raise AssertionError('no token was asked for')
    except RuntimeError as error:
        assert error.args[0] == 'unauthorized', error
    stock.request('hello', {'token': tokens.file('app').read_text().split()[-1]})
    assert stock.request('ping') == {}


def attempt(node, token):
    """Until the node ends the connection."""
    with Client(node.client_port) as client:
        for _ in range(3):
            refused('unauthorized', '', client.call, 'hello', {'token': token})
        try:
            client.call('hello', {'token': token})
        except ConnectionError:
            return
    raise AssertionError('a fourth token was looked at')


def test_a_node_of_another_cluster_gets_no_request(cluster):
    (other,), tokens = start_with_tokens(cluster, 'x')  # it would accept the token
    nodes = cluster.add_group('ab', client_auth_file=tokens.path)
    nodes[1].settings['advertise_client'] = other.address
    for node in nodes:
        node.token = other.token
        node.start()
    wait_whole(nodes)
    result = shoal('load', 'carts.x', '-', '--node', nodes[0].address, '--token-file',
                   tokens.file('app'), stdin=''.join(f'k{i};v\n' for i in range(200)))
    assert result.returncode == 0, result
    wait_current(nodes)
    assert nodes[0].status()['keys'] == 200
    assert other.status()['keys'] == 0
    assert 'unauthorized' not in nodes[0].log()  # asking for the cluster is no error


def test_wrong_tokens_end_the_connection_and_fill_no_log(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    right = tokens.tokens['app']
    begun = time.monotonic()
    for number in range(ATTEMPTS):
        attempt(nodes[0], right[:-1] + '0123456789abcdef'[number % 16] + 'x')
    said = nodes[0].log().count('code=unauthorized')
    assert 1 <= said <= 2 + (time.monotonic() - begun), said
    assert right not in nodes[0].log() and right[-64:] not in nodes[0].log()
    with tokens.connect(nodes[0], 'app') as client:
        assert client.call('ping') == {}


@pytest.mark.one_loop('its connections_max is too small for seven loops')
def test_strangers_who_take_all_connections_keep_no_client_out(cluster):
    tokens = Tokens(cluster)
    tokens.make('app', 'write')
    node = cluster.add('a', client_auth_file=tokens.path, connections_max=20)
    node.token = tokens.tokens['app']
    node.start()
    wait_until('it serves', node.serves)
    known = [tokens.connect(node, 'app') for _ in range(18)]  # and one that asked for the status
    strangers = []
    for _ in range(10):
        for _ in range(30):
            strangers.append(Client(node.client_port))
            strangers[-1].send('hello')
        with tokens.connect(node, 'app') as client:
            assert client.call('ping') == {}
            # It holds the last place until the node has closed it and has run one more turn.
            client.socket.shutdown(socket.SHUT_WR)
            assert client.socket.recv(1) == b''
        known[0].call('ping')
    assert [client.call('ping') for client in known] == [{}] * 18
    assert 'code=crowded client=127.0.0.1:' in node.log()
    for client in known + strangers:
        client.close()


def test_what_strangers_begin_to_say_ends_no_request_of_a_client(cluster):
    tokens = Tokens(cluster)
    tokens.make('app', 'write')
    node = cluster.add('a', client_auth_file=tokens.path, inflight_bytes_max='16 MiB')
    node.token = tokens.tokens['app']
    node.start()
    wait_until('it serves', node.serves)
    put = msgpack.packb([0, 99, 'put', [BUCKET, 'large', bytes(MIB)]])
    with tokens.connect(node, 'app') as client:
        client.socket.sendall(put[:-1])
        strangers = [Client(node.client_port) for _ in range(20)]
        for stranger in strangers:
            try:
                stranger.socket.sendall(put[:-1])
            except OSError:
                pass  # it was ended already
        wait_until('they are too many', lambda: 'input-overflow' in node.log())
        client.socket.sendall(put[-1:])
        assert client.receive()[0] == 99
    for stranger in strangers:
        stranger.close()


def test_the_tool_shows_its_token(cluster):
    nodes, tokens = start_with_tokens(cluster)
    at = ['--node', nodes[0].address]
    app = tokens.file('app')
    result = shoal('get', BUCKET, 'key', *at)
    assert result.returncode == ERROR and 'unauthorized' in result.stderr, result
    assert '--token-file' in result.stderr, result
    assert shoal('put', BUCKET, 'key', 'v', '--token-file', app, *at).returncode == 0
    got = shoal('get', BUCKET, 'key', *at, variables={'SHOAL_TOKEN_FILE': str(app)})
    assert got.stdout.strip() == 'v', got
    assert shoal('get', BUCKET, 'key', '--token-file=/dev/stdin', *at, stdin=app.read_text()).returncode == 0
    result = shoal('put', 'other', 'key', 'v', '--token-file', app, *at)
    assert result.returncode == ERROR and 'not for this bucket' in result.stderr, result
    assert shoal('health', '--token-file', tokens.file('reader'), *at).returncode == 0
    assert shoal('health', *at).returncode == ERROR
    os.chmod(app, 0o644)
    result = shoal('get', BUCKET, 'key', '--token-file', app, *at)
    assert result.returncode == ERROR and 'chmod 400' in result.stderr, result


def test_a_changed_file_holds_for_open_connections(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    app = tokens.connect(nodes[0], 'app')
    reader = tokens.connect(nodes[0], 'reader')
    line = tokens.lines.pop('app')
    tokens.write('rubbish\n')
    nodes[0].process.send_signal(signal.SIGHUP)
    wait_until('it says why', lambda: 'tokens-unusable' in nodes[0].log())
    assert f'{tokens.path}:4: not a line' in nodes[0].log()
    app.call('get', BUCKET, 'key')
    tokens.write()
    nodes[0].call('reload')
    needs('token', app.call, 'get', BUCKET, 'key')
    reader.call('get', BUCKET, 'key')
    refused('unauthorized', 'client_auth_file', app.call, 'hello',
            {'token': tokens.tokens['app']})
    tokens.lines['app'] = line.replace('write', 'read')
    tokens.write()
    wait_until('it is read again', lambda: nodes[0].call('reload'))
    app.call('hello', {'token': tokens.tokens['app']})
    needs('write', app.call, 'put', BUCKET, 'key', b'v')


def why_not(node):
    result = shoald('--config', node.write_config())
    assert result.returncode == 1 and len(result.stderr.splitlines()) == 1, result
    return result.stderr


def test_a_file_that_protects_nothing_is_refused(cluster):
    tokens = Tokens(cluster)
    node = cluster.add('a', client_auth_file=tokens.path)
    assert 'No such file' in why_not(node)
    tokens.write()
    assert 'holds no token' in why_not(node)
    tokens.make('app', 'read')
    tokens.write('app write x\n')
    assert f'{tokens.path}:3:' in why_not(node)
    for mode in 0o660, 0o606:
        os.chmod(tokens.path, mode)
        assert 'give themselves access: chmod go-w' in why_not(node)


def test_a_token_that_cannot_be_is_not_made(cluster):
    del cluster
    for flags, words in ((['a b'], 'a name has'), (['a.b'], 'a name has'),
                         (['a', '--allow', 'root'], 'read, write or admin'),
                         (['a', '--bucket', ''], 'beginning'),
                         (['a'] + ['--bucket', 'b'] * 9, 'more than 8')):
        result = shoald('--make-token', *flags)
        assert result.returncode == 1 and words in result.stderr and not result.stdout, result
    assert 'make-token' in shoald('--allow', 'read').stderr


def test_only_the_flag_for_prefixes_opens_further_buckets(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    for flag in 'bucket', 'exact_bucket', 'bucket_prefix':
        tokens.make(flag, 'write', **{flag: 'carts'})
    (node,), _ = start_with(cluster, 'a', tokens)
    for flag in 'bucket', 'exact_bucket', 'bucket_prefix':
        with tokens.connect(node, flag) as client:
            client.call('put', 'carts', flag, 'v')
            if flag == 'bucket_prefix':
                client.call('put', 'carts-audit', flag, 'v')
            else:
                needs('bucket', client.call, 'put', 'carts-audit', flag, 'v')


def other_address():
    """One of this machine's that is not its own alone; None: it has none."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(('192.0.2.1', 9))  # nothing is sent
        except OSError:
            return None
        return probe.getsockname()[0]


def test_the_client_port_is_local_unless_it_is_meant_otherwise(cluster):
    tokens = Tokens(cluster)
    tokens.make('app', 'write')
    shown = shoald('--print-config').stdout
    assert 'listen_client = 127.0.0.1:7401' in shown and 'client_open = false' in shown, shown
    node = cluster.add('a')
    port = node.client_port
    address = other_address()
    node.start()
    wait_until('it serves', node.serves)
    if address:
        try:
            socket.create_connection((address, port), 5).close()
            raise AssertionError(f'{address}:{port} answers')
        except ConnectionRefusedError:
            pass
    node.stop()
    node.settings['listen_client'] = f'0.0.0.0:{port}'
    words = why_not(node)
    assert 'client_auth_file' in words and 'client_open = true' in words, words
    node.accepted += ',tls'
    for setting, value in (('client_open', 'true'), ('client_auth_file', tokens.path)):
        node.settings[setting] = value
        served = node.log().count('serving ')
        node.start()
        wait_until('it answers', lambda before=served: node.log().count('serving ') > before and
                   socket.create_connection((address or '127.0.0.1', port), 5).close() is None)
        node.stop()
        del node.settings[setting]
