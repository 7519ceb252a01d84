# SPDX-License-Identifier: Apache-2.0
"""A client that reaches its cluster only through a forwarded port is told of that address."""
import asyncio
import contextlib
import socket

import pytest

from harness.cluster import REQUEST_TIMEOUT_MS, shoal as tool, wait_until
from harness.python_client import shoal
from harness.ways import C, Go, NodeJs, Python


@pytest.fixture
def forwarded(cluster):
    """A node whose own port stands for the forward. The address that it advertises is silent."""
    with socket.create_server(('127.0.0.1', 0)) as silent:
        yield cluster.start('a', loops=1, partitions=16,
                            advertise_client=f'127.0.0.1:{silent.getsockname()[1]}')[0]


@contextlib.contextmanager
def connected(library, node):
    if library is Python:
        with shoal.Client(node.address, timeout_ms=REQUEST_TIMEOUT_MS) as db, \
                contextlib.closing(asyncio.new_event_loop()) as loop:
            yield Python(db, loop)
    else:
        with contextlib.closing(library(node)) as way:
            yield way


@pytest.mark.parametrize('library', [Python, NodeJs, Go, C])
def test_the_error_begins_with_the_address_that_was_given(forwarded, library):
    def has_failed_at_both():
        message = way('get', 'b', 'k', {}).message
        assert message.partition('127.0.0.1:')[2].startswith(str(forwarded.client_port)), message
        return forwarded.settings['advertise_client'] in message

    with connected(library, forwarded) as way:
        for number in range(20):
            assert way('put', 'b', f'k{number}', {}).code == 'ok'
        forwarded.kill()
        wait_until('the advertised address was tried last', has_failed_at_both)


def test_the_commands_that_ask_each_member_name_the_flag(forwarded):
    for command in 'top', 'buckets':
        done = tool(command, '--timeout-ms', '2000', '--node', forwarded.address)
        assert done.returncode != 0 and '--no-route' in done.stderr, done
