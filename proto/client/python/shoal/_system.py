# SPDX-License-Identifier: Apache-2.0
"""What both drivers need from the operating system: clock, chance, names and sockets."""
import _thread
import contextlib
import errno
import inspect
import os
import select
import socket
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Protocol

from ._cluster import Cluster, Host
from ._engine import Engine
from ._layout import split_address
from ._link import BULK_BYTES, UNSENT_BYTES_MAX, Link, Stream
from ._tls import Tls

_READ_BYTES = 1 << 16
_NO_SIGPIPE = getattr(socket, 'MSG_NOSIGNAL', 0)
_CONNECTING = 0, errno.EINPROGRESS, errno.EWOULDBLOCK, errno.EINTR
READABLE, WRITABLE = getattr(select, 'POLLIN', 1), getattr(select, 'POLLOUT', 4)

# Seconds on a clock that goes on while the machine is suspended.
now: Callable[[], float]
if hasattr(time, 'CLOCK_BOOTTIME'):
    now = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == 'darwin':
    now = partial(time.clock_gettime, time.CLOCK_MONOTONIC)
else:
    now = time.monotonic

'name'.encode('idna')  # getaddrinfo needs this codec, and cannot import it at interpreter shutdown


def new_request_id() -> bytes:
    return (time.time_ns() // 1_000_000).to_bytes(6, 'big') + os.urandom(10)


def greenlets_share_thread_id() -> bool:
    """Whether gevent or eventlet has patched the waits for sockets, but not the threads."""
    return inspect.isbuiltin(_thread.get_ident) and not inspect.isbuiltin(select.select)


def _look_up(cluster: Cluster, host: Host) -> None:
    found: list[str] | str = 'the lookup was interrupted'
    try:
        found = [_ip(each[4]) for each in socket.getaddrinfo(host.name, host.port, 0, socket.SOCK_STREAM)]
    except (OSError, UnicodeError) as error:
        found = getattr(error, 'strerror', None) or str(error)
    finally:
        cluster.looked_up(host, found, now())


def _ip(address: tuple[str, int] | tuple[str, int, int, int]) -> str:
    scope = address[-1] if len(address) == 4 and '%' not in address[0] else 0
    return f'{address[0]}%{scope}' if scope else address[0]


def _begin_lookup(cluster: Cluster, host: Host) -> None:
    """getaddrinfo has no timeout, so it gets a thread, which ends with it and delays no exit."""
    try:
        host.lookup_begun = now()
        if sys.is_finalizing():
            raise RuntimeError('a new thread would never run')
        _thread.start_new_thread(_look_up, (cluster, host))
    except RuntimeError:
        # Known addresses are better than a wait without limit, unless the program goes on and they fail.
        if any(sys.is_finalizing() or not node.failures for node in host.nodes):
            host.looked_up_at, host.lookup_begun = now(), None
        else:
            _look_up(cluster, host)
    except BaseException:
        host.lookup_begun = None
        raise


class Watcher(Protocol):
    def register(self, fd: int, events: int, /) -> None: ...
    def unregister(self, fd: int, /) -> None: ...


class Poller(Watcher, Protocol):
    def poll(self, timeout_ms: float, /) -> list[tuple[int, int]]: ...


class _Select:
    """Stands in for select.poll, which Windows and eventlet lack."""

    def __init__(self) -> None:
        self._events: dict[int, int] = {}

    def register(self, fd: int, events: int) -> None:
        self._events[fd] = events

    def unregister(self, fd: int) -> None:
        del self._events[fd]

    def poll(self, timeout_ms: float) -> list[tuple[int, int]]:
        if not self._events:
            time.sleep(timeout_ms / 1000)
            return []
        writers = [fd for fd, events in self._events.items() if events & WRITABLE]
        readable, writable, failed = select.select(list(self._events), writers, writers, timeout_ms / 1000)
        return [*((fd, READABLE) for fd in readable + failed), *((fd, WRITABLE) for fd in writable)]


def new_poller() -> Poller:
    """Returns a poller. It is not epoll, whose state a forked process would share."""
    if hasattr(select, 'poll'):
        return select.poll()
    return _Select()


class _Socket:
    def __init__(self, link: Link, tls: Tls | None) -> None:
        host, port = split_address(link.node.address)
        self.link = link
        self.tls = Stream(tls, link.node.name) if tls else None
        self.socket = socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET)
        self.fd = self.socket.fileno()
        self.blocked = True  # the socket is still connecting, or its send buffer is full
        try:
            self.socket.setblocking(False)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if hasattr(socket, 'TCP_NOTSENT_LOWAT'):  # what the kernel has taken cannot be dropped any more
                with contextlib.suppress(OSError):
                    self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX)
            address = (host, port) if '%' not in host else socket.getaddrinfo(host, port)[0][4]
            if (error := self.socket.connect_ex(address)) not in _CONNECTING:
                raise OSError(error, os.strerror(error))
        except BaseException:
            self.socket.close()
            raise


class Sockets:
    """Connects an engine's links to non-blocking sockets. The watcher says when they are ready."""

    def __init__(self, cluster: Cluster, engine: Engine, watcher: Watcher) -> None:
        self._cluster, self._engine, self._watcher = cluster, engine, watcher
        self._pid = os.getpid()
        self._by_link: dict[Link, _Socket] = {}
        self._by_fd: dict[int, _Socket] = {}

    def carry_out(self) -> None:
        router = self._engine.router
        while router.changed:
            link, _ = router.changed.popitem()
            known = self._by_link.get(link)
            if link.lost:
                if known:
                    self._watcher.unregister(known.fd)
                    del self._by_link[link], self._by_fd[known.fd]
                    known.socket.close()
            elif not known:
                self._connect(link)
            elif not known.blocked:
                self._send(known)
        while router.lookups:
            _begin_lookup(self._cluster, router.lookups.pop())

    def ready(self, fd: int, events: int) -> None:
        known = self._by_fd.get(fd)
        if known and events & ~WRITABLE and not known.link.lost:
            try:
                data = known.socket.recv(_READ_BYTES)
            except BlockingIOError:
                pass
            except OSError as error:
                self._fail(known.link, error)
            else:
                if known.tls:
                    self._receive_records(known, known.tls, data)
                elif data:
                    self._engine.received(known.link, data, now())
                else:
                    self._engine.lost(known.link, 'closed the connection', now())
        if known and events & WRITABLE and not known.link.lost:
            self._send(known)

    def exchange(self, link: Link, message: bytes, poller: Poller, wait_ms: float) -> bytes:
        """Sends a message, and returns what the link receives next. It returns nothing if anything
        else happens first, and leaves that to `carry_out` and `ready`."""
        known, sent = self._by_link[link], 0
        if known.tls:
            return self._exchange_records(known, known.tls, message, poller, wait_ms)
        try:
            sent = known.socket.send(message, _NO_SIGPIPE)
            if sent == len(message) and poller.poll(wait_ms) == [(known.fd, READABLE)]:
                return known.socket.recv(_READ_BYTES) if self._pid == os.getpid() else b''
        except OSError as error:
            if error.errno is None:
                raise
        if sent < len(message):
            link.output += message[sent:]
            self._engine.router.changed[link] = None
        return b''

    def close(self, unregister: bool) -> None:
        """It does not shut the connections down: a forked process shares them with its parent."""
        sockets, self._by_link, self._by_fd = self._by_link, {}, {}
        for known in sockets.values():
            if unregister:
                self._watcher.unregister(known.fd)
            known.socket.close()

    def _connect(self, link: Link) -> None:
        try:
            known = _Socket(link, self._cluster.tls)
        except OSError as error:
            self._fail(link, error)
            return
        self._by_link[link] = self._by_fd[known.fd] = known
        self._watcher.register(known.fd, READABLE | WRITABLE)

    def _send(self, known: _Socket) -> None:
        link, tls = known.link, known.tls
        if len(link.output) >= BULK_BYTES:
            link.moved(len(link.output), now())
        if tls:
            self._send_records(known, tls)
            return
        try:
            del link.output[:known.socket.send(link.output, _NO_SIGPIPE)]
            if known.blocked:  # a large request that makes progress must not count as silence
                link.silent_ticks = 0
        except BlockingIOError:
            pass
        except OSError as error:
            self._fail(link, error)
            return
        if known.blocked != bool(link.output):
            self._watch(known, not known.blocked)
        if link.crowded:
            self._engine.drained(now())

    def _receive_records(self, known: _Socket, tls: Stream, data: bytes) -> None:
        if data:
            self._engine.received(known.link, tls.open(data), now())
        elif tls.shaking:
            tls.failure = 'broke off the TLS handshake: is TLS on there, and is it not overloaded?'
        else:
            tls.failure = 'closed the connection'
        if not known.link.lost:
            self._send_records(known, tls)

    def _send_records(self, known: _Socket, tls: Stream) -> None:
        """Also ends a link whose TLS has failed, after it has sent the alert."""
        link = known.link
        try:
            del link.output[:tls.seal(link.output)]
            while tls.wire:
                del tls.wire[:known.socket.send(tls.wire, _NO_SIGPIPE)]
                del link.output[:tls.seal(link.output)]
                if known.blocked:
                    link.silent_ticks, link.has_begun_tls = 0, True
        except OSError as error:  # the next read finds it again, or the node's alert before it
            if error.errno is None:
                raise
        if tls.failure:
            self._engine.lost(link, tls.failure, now(), tls.cause)
        elif known.blocked != bool(tls.wire):
            self._watch(known, not known.blocked)
        if link.crowded:
            self._engine.drained(now())

    def _exchange_records(self, known: _Socket, tls: Stream, message: bytes, poller: Poller,
                          wait_ms: float) -> bytes:
        link, content = known.link, b''
        link.output += message
        del link.output[:tls.seal(link.output)]
        try:
            del tls.wire[:known.socket.send(tls.wire, _NO_SIGPIPE)]
            sent = not tls.wire and not link.output
            if sent and poller.poll(wait_ms) == [(known.fd, READABLE)] and self._pid == os.getpid():
                content = tls.open(known.socket.recv(_READ_BYTES))
        except OSError as error:
            if error.errno is None:
                raise
        if tls.wire or link.output or tls.failure:
            self._engine.router.changed[link] = None
        return content

    def _watch(self, known: _Socket, blocked: bool) -> None:
        known.blocked = blocked
        self._watcher.register(known.fd, READABLE | WRITABLE if known.blocked else READABLE)

    def _fail(self, link: Link, error: OSError) -> None:
        if error.errno is None:  # a signal handler has raised it, such as TimeoutError
            raise error
        self._engine.lost(link, f'failed: {error.strerror}', now())
