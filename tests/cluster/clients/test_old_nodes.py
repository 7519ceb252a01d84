# SPDX-License-Identifier: Apache-2.0
"""No client sends a request to a node before 0.15. A proxy makes a node's `hello` look like that of 0.14."""
import asyncio
import contextlib
import types
from collections.abc import Callable, Iterator

import pytest

from harness.client_rules import behind_proxies
from harness.cluster import environment, wait_until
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
