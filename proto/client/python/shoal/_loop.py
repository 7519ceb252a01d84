# SPDX-License-Identifier: Apache-2.0
"""The asyncio driver: runs one engine on one event loop, without a task of its own."""
import asyncio
import math
import os

from ._cluster import Cluster
from ._engine import Engine
from ._request import Request
from ._router import TICK_S
from ._system import READABLE, WRITABLE, Poller, Sockets, new_poller, now

_POLL_S = 0.001


class Driver:
    def __init__(self, cluster: Cluster, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self._pid = os.getpid()
        self._engine = Engine(cluster)
        self._sockets = Sockets(cluster, self._engine, self)
        self._poller: Poller | None = None  # for a loop that cannot watch sockets, as on Windows
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = math.inf
        self._flushing = False

    def __del__(self) -> None:
        self._sockets.close(unregister=False)

    def submit(self, request: Request) -> asyncio.Future[None]:
        """The future is resolved when the request is done."""
        future = request.waiter = self.loop.create_future()
        if self._poller:
            self._poll()
        self._engine.submit(request, request.submitted)
        self._flush_soon()
        return future

    def cancel(self, request: Request) -> None:
        if not self.loop.is_closed():
            self._engine.cancel(request, now())
            self._flush_soon()

    def close(self) -> None:
        """May be called from any thread. A forked process must leave its parent's loop alone."""
        if self.loop.is_closed() or self._pid != os.getpid():
            self._sockets.close(unregister=False)
        elif self.loop.is_running():
            self.loop.call_soon_threadsafe(self.close_now)
        else:
            self.close_now()

    def close_now(self) -> None:
        self._engine.close()
        self._flush()
        if self._timer:
            self._timer.cancel()
        self._timer_at = math.inf

    def register(self, fd: int, events: int) -> None:
        if not self._poller:
            try:
                self.loop.add_reader(fd, self._ready, fd, READABLE)
                if events & WRITABLE:
                    self.loop.add_writer(fd, self._ready, fd, WRITABLE)
                else:
                    self.loop.remove_writer(fd)
                return
            except NotImplementedError:
                self._poller = new_poller()
        self._poller.register(fd, events)

    def unregister(self, fd: int) -> None:
        if self._poller:
            self._poller.unregister(fd)
        else:
            self.loop.remove_reader(fd)
            self.loop.remove_writer(fd)

    def _ready(self, fd: int, events: int) -> None:
        self._sockets.ready(fd, events)
        self._flush()

    def _poll(self) -> None:
        for fd, events in self._poller.poll(0) if self._poller else ():
            self._sockets.ready(fd, events)

    def _wake(self) -> None:
        self._timer_at = math.inf
        self._poll()
        self._engine.wake(now())
        self._flush()

    def _flush_soon(self) -> None:
        """The requests of all tasks that run before then are sent together."""
        if not self._flushing:
            self._flushing = True
            self.loop.call_soon(self._flush)

    def _flush(self) -> None:
        engine, self._flushing = self._engine, False
        self._sockets.carry_out()
        for request in engine.finished:
            if not request.waiter.done():
                request.waiter.set_result(None)
        engine.finished.clear()
        if (wake_at := engine.wake_at) < self._timer_at:
            if self._timer:
                self._timer.cancel()
            # No longer than a tick, because the loop's clock stops while the machine is suspended.
            time = now()
            delay = min(wake_at - time, _POLL_S if self._poller else TICK_S)
            self._timer, self._timer_at = self.loop.call_later(delay, self._wake), time + delay
