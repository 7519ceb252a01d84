# SPDX-License-Identifier: Apache-2.0
"""A library that finds no node names the likely mistakes in a program's first lines."""
import asyncio
import contextlib
import re
import socket
import types

import pytest

from harness import ways
from harness.cluster import free_port, shoal as tool
from harness.python_client import shoal


@pytest.fixture(params=[ways.Python, ways.NodeJs, ways.Go, ways.C])
def client_of(request, monkeypatch):
    """Makes a new client for a port. Returns a function that makes a get with it."""
    def make(port, timeout_ms=ways.REQUEST_TIMEOUT_MS):
        monkeypatch.setattr(ways, 'REQUEST_TIMEOUT_MS', timeout_ms)
        address = f'127.0.0.1:{port}'
        if request.param is ways.Python:
            way = ways.Python(stack.enter_context(shoal.Client(address, timeout_ms=timeout_ms)),
                              stack.enter_context(contextlib.closing(asyncio.new_event_loop())))
        else:
            way = request.param(types.SimpleNamespace(address=address))
            stack.callback(way.close)
        return lambda: way('get', 'b', 'k', {})

    with contextlib.ExitStack() as stack:
        yield make


def test_a_timeout_that_ends_during_the_greeting_is_named(client_of):
    with socket.create_server(('127.0.0.1', 0)) as silent:
        failure = client_of(silent.getsockname()[1], timeout_ms=50)()
    assert failure.code in ('unreachable', 'timeout') and re.search(r'\b50 ?ms', failure.message), failure
    assert 'client port' not in failure.message


def test_the_port_is_doubted_until_a_node_has_answered(cluster, client_of):
    admin_port = free_port()
    node, = cluster.start('a', loops=1, listen_admin=f'127.0.0.1:{admin_port}')
    for port in node.node_port, admin_port, free_port():
        failure = client_of(port)()
        assert failure.code == 'unreachable' and 'client port (listen_client)' in failure.message, failure
        assert 'timeout' not in failure.message
    get = client_of(node.client_port)
    assert get().code == 'ok'
    node.kill()
    failure = get()
    assert failure.code == 'unreachable' and 'client port' not in failure.message, failure


def test_the_tool_asks_about_the_port_only_once():
    said = tool('get', 'b', 'k', '--node', f'127.0.0.1:{free_port()}').stderr
    assert said.count('client port') == 1 and '--node' in said, said
