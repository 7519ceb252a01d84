# SPDX-License-Identifier: Apache-2.0
"""No client sends a request to a node before 0.15. A proxy makes a node's `hello` look like that of 0.14.

The tool and the gateway stand for libshoal. The last tests are about two errors of which 0.15 tells less."""
import asyncio
import contextlib
import re
import types
from collections.abc import Callable, Iterator

import pytest

from harness.client_rules import behind_proxies, fails
from harness.cluster import environment, shoal as tool, wait_until
from harness.gateway import Gateway
from harness.node_client import NodeClient
from harness.proxy import Proxy
from harness.python_client import shoal
from harness.tokens import start_with_tokens
from harness.ways import Go, NodeJs, Outcome, Python

pytestmark = pytest.mark.quick
each_library = pytest.mark.parametrize('library', [
    'Python', *(pytest.param(name, marks=pytest.mark.slow) for name in ('Node.js', 'Go'))])


def make_old(proxy: Proxy) -> str:
    """Returns what a client must say about it."""
    proxy.unlisted = 'register_commit', 'register_snapshot'
    return f'{proxy.address} runs a release before 0.15: upgrade it, or use a client of 0.15'


def heard(proxy: Proxy) -> set[str]:
    return {method for method, _ in proxy.requests}


@contextlib.contextmanager
def connected(library: str, address: str) -> Iterator[Callable[..., Outcome]]:
    if library == 'Python':
        with shoal.Client(address) as db, contextlib.closing(asyncio.new_event_loop()) as loop:
            yield Python(db, loop)
    else:
        program = {'Node.js': NodeJs, 'Go': Go}[library]
        with contextlib.closing(program(types.SimpleNamespace(address=address))) as way:
            yield way


@each_library
@pytest.mark.parametrize('has_token', [False, True])
def test_an_old_node_is_named_and_used_once_it_is_upgraded(cluster, monkeypatch, library, has_token):
    if has_token:  # The first `hello` then fails, and only the second one lists the methods.
        (node,), tokens = start_with_tokens(cluster, 'a')
        file = cluster.directory / 'token'
        file.write_text(tokens.tokens['app'])
        monkeypatch.setenv('SHOAL_TOKEN_FILE', str(file))
        monkeypatch.setattr('harness.ways.environment', lambda: {**environment(), 'SHOAL_TOKEN_FILE': file})
    else:
        node, = cluster.start('a')
    proxy = Proxy(node)
    advice = make_old(proxy)
    with connected(library, proxy.address) as way:
        outcome = way('put', 'carts.eu', 'k', {})
        assert outcome.code == 'unreachable' and outcome.message.endswith(advice), outcome
        assert heard(proxy) == {'hello'}
        proxy.unlisted = ()
        wait_until('the client uses it', lambda: way('put', 'carts.eu', 'k', {}).code == 'ok')


@each_library
def test_an_old_node_among_good_ones_is_avoided(cluster, library):
    old, good, _ = behind_proxies(cluster)
    make_old(old)
    with connected(library, f'{old.address},{good.address}') as way:
        for call in 'put', 'get', 'put_many', 'delete':
            assert way(call, 'b', 'k', {}).code == 'ok'
        wait_until('it has tried the old one', lambda: way('put', 'b', 'k', {}) and old.requests)
    assert heard(old) == {'hello'}


def test_the_tool_names_an_old_node_and_gives_no_other_advice(cluster):
    old, good, _ = behind_proxies(cluster)
    advice = make_old(old)
    for command in 'get b k', 'status':
        done = tool(*command.split(), '--node', old.address)
        assert done.returncode == 2 and done.stderr.strip().endswith(advice), done
    assert tool('put', 'b', 'k', 'v', '--node', old.address, '--node', good.address).returncode == 0
    assert heard(old) == {'hello'}


def test_the_tool_names_an_old_node_that_asks_for_a_token(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    proxy = Proxy(node)
    advice = make_old(proxy)
    done = tool('get', 'carts.eu', 'k', '--node', proxy.address, '--token-file', tokens.file('app'))
    assert done.returncode == 2 and advice in done.stderr, done


def test_the_gateway_names_an_old_node(cluster):
    proxy, = behind_proxies(cluster, 'a')
    http = Gateway(cluster, [proxy]).start().http()
    advice = make_old(proxy)
    proxy.node.stop()  # so that the gateway connects anew
    proxy.node.start()
    wait_until('it names the node', lambda: advice in http(None, 'GET', '/v1/keys/b/k').body.decode())


@pytest.mark.parametrize('connect', [shoal.Client, pytest.param(NodeClient, marks=pytest.mark.slow)])
def test_only_the_reason_rules_out_that_a_begun_declaration_applies(cluster, connect):
    class BeginsAndRefuses:
        def get(self, method: str) -> object:
            return answers.pop(0) if method == 'group' else None

    proxy, = behind_proxies(cluster, 'a')
    proxy.faults = BeginsAndRefuses()
    with connect(proxy.address) as db:
        for words, details in ('only an empty bucket', {}), ('other words', {'reason': 'not_empty'}):
            answers = [{'grouped': False}, ['refused', words, details]]
            assert fails('Unavailable', words, db.declare_groups, 'b', '/').may_apply == (not details)


def test_only_the_detail_leads_to_the_command_for_a_missing_index(cluster):
    proxy, = behind_proxies(cluster, 'a')
    words = "it needs declare_index('b', 'n')"
    for details, commands in ({}, []), ({'fields': ['m', 'n']}, ['b m n']):
        proxy.faults['scan'] = ['bad_request', words, {'reason': 'no_index', **details}]
        done = tool('scan', 'b', '--order-by', 'n', '--node', proxy.address)
        assert done.returncode == 2 and words in done.stderr, done
        assert re.findall(r'shoal index.* (b .*)', done.stderr) == commands, done
