# SPDX-License-Identifier: Apache-2.0
"""Measures traffic through a relay."""
import contextlib
import socket
import threading
import time


@contextlib.contextmanager
def taking_at_least(seconds):
    begun = time.monotonic()
    yield
    assert time.monotonic() - begun >= seconds


def carry(sender, receiver, data):
    """Sends it, and closes that direction."""
    thread = threading.Thread(target=lambda: (sender.sendall(data), sender.shutdown(socket.SHUT_WR)))
    thread.start()
    assert receiver.makefile('rb').read() == data
    thread.join()
