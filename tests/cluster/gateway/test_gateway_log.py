# SPDX-License-Identifier: Apache-2.0
"""The gateway serves, and stops in good order, whatever becomes of the reader of its log."""
import contextlib
import fcntl
import itertools
import os
import re
import socket
import subprocess

import pytest

from harness.cluster import SHOAL, environment, wait_until
from harness.redis_port import add_gateway

pytestmark = pytest.mark.quick


def small_pipe():
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 8192)
    return reader, writer


def small_socket():
    reader, writer = socket.socketpair()
    writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 8192)
    return reader.detach(), writer.detach()


def small_terminal():
    """A terminal's size is fixed, so most of it is filled with empty lines."""
    reader, writer = os.openpty()
    os.set_blocking(writer, False)
    with contextlib.suppress(BlockingIOError):
        for _ in range(60):
            os.write(writer, b' ' * 200 + b'\n')
    os.set_blocking(writer, True)
    return reader, writer


each_log = pytest.mark.parametrize('make', [small_pipe, small_socket, small_terminal])
LINES = 50


def start(cluster, writer):
    gateway = add_gateway(cluster, cluster.start('a'))
    gateway.log_path.touch()
    gateway.process = subprocess.Popen(gateway.words, executable=SHOAL, stderr=writer, env=environment())
    os.close(writer)
    return gateway, wait_until('the gateway listens', gateway.connect)


def log_and_serve(redis):
    """Each unknown command is logged once."""
    for letters in itertools.islice(itertools.permutations('vwxyz'), LINES):
        assert redis(''.join(letters)).code == 'UNSUPPORTED'
    redis('SET', 'cart', 'tea')
    assert redis('GET', 'cart') == b'tea'
    redis.close()


def read_all(reader):
    text = b''
    os.set_blocking(reader, False)
    with contextlib.suppress(OSError):
        while part := os.read(reader, 1 << 16):
            text += part
    return text.decode()


@each_log
@pytest.mark.parametrize('reader_returns', [False, True])
def test_lines_that_nobody_reads_are_dropped_and_counted(cluster, make, reader_returns):
    reader, writer = make()
    gateway, redis = start(cluster, writer)
    log_and_serve(redis)
    text = read_all(reader) if reader_returns else ''
    gateway.stop()
    text += read_all(reader)
    os.close(reader)
    whole = text.count('only counted in the metrics')
    lost = sum(map(int, re.findall(r'^shoal: warning: lost lines of the log: (\d+)', text, re.M)))
    assert 0 < whole < LINES
    assert not reader_returns or whole + lost >= LINES


@each_log
def test_a_closed_log_does_no_harm(cluster, make):
    reader, writer = make()
    os.close(reader)
    gateway, redis = start(cluster, writer)
    log_and_serve(redis)
    gateway.stop()
