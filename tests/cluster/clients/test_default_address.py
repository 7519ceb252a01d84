# SPDX-License-Identifier: Apache-2.0
"""A library that cannot reach its default address tells how to name other nodes. The clients run in a network
of their own, so they cannot meet a real node at that address. libshoal has no default address."""
import contextlib
import sys

import pytest

from harness.client_rules import CLIENTS, execute
from harness.cluster import environment
from harness.regions import own_network
from harness.ways import Go

ADDRESS = '127.0.0.1:7401'

PYTHON = """
import sys, shoal
try:
    (shoal.Client.from_url(sys.argv[1]) if sys.argv[1] else shoal.Client()).get('b', 'k')
except shoal.ShoalError as error:
    print(error.message)
"""

NODE_JS = """
import { Client } from './lib/client.js';
const url = process.argv[1];
await (url ? Client.fromUrl(url) : new Client()).get('b', 'k').catch((error) => console.log(error.message));
"""


def python(url, variables, _):
    return execute(CLIENTS / 'python', sys.executable, '-B', '-c', PYTHON, url, **variables)


def node_js(url, variables, _):
    return execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS, url, **variables)


def go(url, variables, monkeypatch):
    monkeypatch.setattr('harness.ways.environment', lambda: {**environment(), **variables})
    with contextlib.closing(Go()) as way:
        way('open', url, '', {})
        return way('get', 'b', 'k', {}).message


@pytest.mark.parametrize('error_of', [python, node_js, go])
def test_only_the_error_of_the_default_address_names_the_variable(error_of, monkeypatch):
    with own_network():
        for url, nodes, advised in ('', ' ', True), ('', ADDRESS, False), (f'shoal://{ADDRESS}', '', False):
            said = error_of(url, {'SHOAL_NODES': nodes}, monkeypatch)
            assert 'no node can be used' in said and ADDRESS in said
            assert ('SHOAL_NODES' in said) == advised, said
