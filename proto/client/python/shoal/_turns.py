# SPDX-License-Identifier: Apache-2.0
"""Lets the threads or tasks of one client take turns at a key, so that they do not undo each other's
attempts. The turns only save requests: the nodes still decide every conflict. Overwrites and deletes must
keep their order, so they have lines of their own (_order.py).

Threads share a line without a lock. Each change is one operation, and a race can at worst make two lines."""
import _thread
import asyncio
import contextlib
import math
import weakref
from collections.abc import Hashable
from typing import Protocol, Self

from ._errors import Timeout, Unavailable
from ._steps import Returned, Steps
from ._system import now

STALL_S = 1.0  # a turn that runs a user's function passes to the next in line after this time


class Bell(Protocol):
    """Lets one thread or task sleep until another wakes it."""

    def sleep(self, seconds: float) -> object: ...
    def wake(self) -> None: ...


class ThreadBell:
    def __init__(self) -> None:
        self._lock = _thread.allocate_lock()  # looked up now, as gevent may have replaced it
        self._lock.acquire()

    def sleep(self, seconds: float) -> object:
        return self._lock.acquire(True, seconds)

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # it was woken already
            self._lock.release()


class TaskBell:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._woken: asyncio.Future[None] | None = None

    async def sleep(self, seconds: float) -> None:
        self._woken = self._loop.create_future()
        timer = self._loop.call_later(seconds, self.wake)
        try:
            await self._woken
        finally:
            timer.cancel()

    def wake(self) -> None:
        if self._woken and not self._woken.done() and not self._loop.is_closed():
            self._woken.set_result(None)


class _Line:
    def __init__(self) -> None:
        self.turns: list[Turn] = []  # the first may go on
        self.owners: set[Hashable] = set()  # their threads or tasks
        self.moved_at = now()
        self.held_version = 0  # of a lock, when it was last known to be held


class Lines:
    """The lines of one client. A line is removed when its last turn ends."""

    def __init__(self) -> None:
        self._lines: weakref.WeakValueDictionary[Hashable, _Line] = weakref.WeakValueDictionary()

    def __reduce__(self) -> tuple[object, ...]:
        return Lines, ()

    def of(self, name: Hashable) -> _Line:
        return self._lines.get(name) or self._lines.setdefault(name, _Line())


class Turn:
    """A place in a line, for `with`."""

    def __init__(self, line: _Line, owner: Hashable, bell: Bell) -> None:
        self.line, self._owner, self._bell = line, owner, bell
        self._joined = False
        self._until = math.inf

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        # In an outage all waiters go on at once, because each would otherwise wait for the failures of all
        # before it. A timeout does not indicate an outage if the wait for the turn has used part of it.
        if isinstance(error, Unavailable) or isinstance(error, Timeout) and self._until == math.inf:
            for turn in self.line.turns[::-1]:
                turn._leave()
        self._leave()

    def wait(self, until: float = math.inf, stall_s: float = math.inf) -> Steps[bool]:
        """Returns False if `until` comes first. A turn that has lasted for `stall_s` is taken away."""
        line, self._until = self.line, until
        if not self._joined:
            if self._owner in line.owners:  # a nested call, or a signal handler, must not wait for itself
                return True
            self._joined = True
            if not line.turns:
                line.moved_at = now()
            line.owners.add(self._owner)
            line.turns.append(self)
        while self._joined and (front := line.turns[:2]) and front[0] is not self:
            stalls_at = line.moved_at + stall_s if front[-1] is self else math.inf
            if (time := now()) >= until:
                return False
            if time >= stalls_at:
                front[0]._leave()
            else:
                yield Returned(self._bell.sleep(min(until - time, stalls_at - time, 3600)))
        return True

    def _leave(self) -> None:
        line, joined, self._joined = self.line, self._joined, False
        if not joined:
            return
        if line.turns[:1] == [self]:
            line.moved_at = now()
        with contextlib.suppress(ValueError):
            line.turns.remove(self)
        line.owners.discard(self._owner)
        for turn in self, *line.turns[:2]:  # the second watches the first for a stall
            turn._bell.wake()


class ThreadTurn(Turn):
    def __init__(self, lines: Lines, name: Hashable) -> None:
        super().__init__(lines.of(name), _thread.get_ident(), ThreadBell())


class TaskTurn(Turn):
    """Each event loop has lines of its own, because another loop may stand still."""

    def __init__(self, lines: Lines, name: Hashable) -> None:
        line = lines.of((id(asyncio.get_running_loop()), name))
        super().__init__(line, id(asyncio.current_task()), TaskBell())
