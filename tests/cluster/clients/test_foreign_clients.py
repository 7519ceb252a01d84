# SPDX-License-Identifier: Apache-2.0
"""Generic MessagePack-RPC libraries, used as the examples show."""
import pathlib
import re
import shlex
import subprocess

import msgpack
import pytest

from harness.client_rules import CACHE
from harness.cluster import SLOW_S, environment, not_installed, refused, shoald, wait_until

ROOT = pathlib.Path(__file__).parents[3]


def follow(cluster, name, variables=''):
    """Runs an example with the last command of its comment, and returns what it prints."""
    text = (ROOT / 'proto/client/examples' / name).read_text()
    assert text.count('127.0.0.1') == text.count('7401') == 1, text
    (cluster.directory / name).write_text(text.replace('7401', str(cluster.nodes[0].client_port)))
    command = re.search(rf'^(?://|--)[ \t]+(?:.* && )?(.* {name}.*)', text, re.M)[1]
    result = subprocess.run(f'{variables} {command}', shell=True, text=True, stdin=subprocess.DEVNULL,
                            capture_output=True, timeout=8 * SLOW_S, cwd=cluster.directory,
                            env={**environment(), 'HOME': str(cluster.directory)})
    assert result.returncode == 0, result
    return (result.stdout + result.stderr).strip()


def test_the_lua_client_merges_siblings(cluster):
    node = cluster.start('abc')[0]
    for item in 'milk', 'bread':
        node.call('put', 'carts', 'ann', item)
    said = follow(cluster, 'client.lua')
    assert said == 'bread milk tea', said


@pytest.mark.nightly
def test_the_go_client_keeps_its_connection_after_an_error(cluster):
    cluster.start('a')
    compile_less = (f'GOCACHE={shlex.quote(str(CACHE))}/go '
                    'GOFLAGS="-tags=codec.notfastpath -gcflags=github.com/...=-l -ldflags=-w"')
    said = follow(cluster, 'client.go', compile_less)
    assert re.fullmatch(r'bad_request: the key must .* \[may_apply=false]\n\[blue]', said), said


def test_the_node_js_client_sets_a_ttl_of_90_days(cluster):
    modules = ROOT / 'build/npm/node_modules'
    if not (modules / 'msgpackr').exists():
        raise not_installed('msgpackr is missing; tests/run installs it from the npm registry')
    cluster.start('a')
    (cluster.directory / 'node_modules').symlink_to(modules)
    said = follow(cluster, 'client.mjs')
    assert said == 'green\nbad_request', said


def test_whole_floats_are_integers_and_empty_arrays_are_options(cluster):
    node, = cluster.start('a')
    node.call('put', 'b', 'k', 'v', {'ttl_ms': 90 * 86400e3, 'w': 1.})
    assert node.call('get', 'b', 'k', [])['values'] == [b'v']
    refused('bad_request', 'must be a map', node.call, 'get', 'b', 'k', ['r'])
    for number in 1.5, -1., 1e300, float('inf'), float('nan'):
        refused('bad_request', 'got a float', node.call, 'put', 'b', 'k', 'v', {'ttl_ms': number})
    with node.connect() as client:
        request = [0., 7., 'ping', [{'timeout_ms': 60001.}]]
        client.socket.sendall(msgpack.packb(request, use_single_float=True))
        msgid, error = client.receive()
        assert msgid == 7 and 'got 60001' in error.message, error


def error_of(client, *request):
    client.send(*request)
    return next(msgpack.Unpacker(client.socket.makefile('rb', buffering=0)))[2]


@pytest.mark.one_loop('its connections_max is too small for seven loops')
def test_string_errors_apply_to_one_connection_from_its_hello_on(cluster):
    made = shoald('--make-token', 'app', '--allow', 'write')
    tokens = cluster.directory / 'clients'
    tokens.touch(0o600)
    tokens.write_text(made.stdout)
    node = cluster.add('a', client_auth_file=tokens).start()
    with wait_until('the node listens', node.connect) as client:
        error = error_of(client, 'hello', {'token': 'wrong', 'string_errors': True})
        assert re.fullmatch(r'unauthorized: .* \[needs=token.*]', error), error
        refused('unauthorized', 'token', node.call, 'ping')
        assert error_of(client, 'hello', {'token': made.stderr.split()[-1]}) is None
        assert error_of(client, 'nothing').startswith('unknown_method: ')
        client.call('hello', {'string_errors': False})
        assert error_of(client, 'nothing')[0] == 'unknown_method'
    full, = cluster.start('b', connections_max=4)
    held = [full.connect() for _ in range(3)]  # and one that asked for the status
    assert [client.call('ping') for client in held] == [{}] * 3
    with full.connect() as surplus:
        error = error_of(surplus, 'hello', {'string_errors': True})
        assert re.fullmatch(r'overloaded: .* \[may_apply=false retry_after_ms=\d+]', error), error
