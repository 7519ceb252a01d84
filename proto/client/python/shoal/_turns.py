# SPDX-License-Identifier: Apache-2.0
"""Lets the threads or tasks of one client take turns at a key, so that they do not undo each other's
attempts. For overwrites, the turns keep the order of the calls. For all else they only save requests: the
nodes still decide every conflict.

Threads share a line without a lock. Each change is one operation, and a race can at worst make two lines."""
import _thread
import asyncio
import contextlib
import math
import weakref
from collections.abc import Hashable
from typing import Any

from ._errors import Timeout, Unavailable
from ._steps import Returned, Steps
from ._system import now
from ._typing import Self

STALL_S = 1.0  # a turn that runs a user's function passes to the next in line after this time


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
    """A place in a line, for `with`. The subclasses know how to sleep."""
    terms: object = None  # the options of an overwrite, whose line never breaks up
    result: Any = None  # the result of that overwrite, or of the later one that was sent in its place

    def __init__(self, line: _Line, owner: Hashable) -> None:
        self.line, self._owner = line, owner
        self._joined = False
        self._until = math.inf
        self._passed: list[Turn] = []  # the turns that have stepped aside for this one
        self._aside = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        # In an outage all waiters go on at once, because each would otherwise wait for the failures of all
        # before it. A timeout does not indicate an outage if the wait for the turn has used part of it.
        if self.terms is None and (
                isinstance(error, Unavailable) or isinstance(error, Timeout) and self._until == math.inf):
            for turn in self.line.turns[::-1]:
                turn._leave()
        self._leave()
        for turn in self._passed:
            turn.result, turn._aside = self.result, False
            turn._wake()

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
                yield Returned(self._sleep(min(until - time, stalls_at - time, 3600)))
        return True

    def step_aside(self) -> bool:
        """Leaves the turn to the next overwrite, which would replace this one at once, if that has the
        same options. Otherwise each overwrite of a busy key would begin too late to succeed."""
        front = self.line.turns[:2]
        if len(front) < 2 or front[0] is not self or front[1].terms != self.terms:
            return False
        self._aside = True
        self._passed.append(self)
        front[1]._passed, self._passed = self._passed, []
        self._leave()
        return True

    def await_successor(self, until: float) -> Steps[Any]:
        """The result of the overwrite that has taken this one's place. None if none has succeeded."""
        while self._aside and (time := now()) < until:
            yield Returned(self._sleep(until - time))
        return self.result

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
            turn._wake()

    def _sleep(self, seconds: float) -> object:
        raise NotImplementedError

    def _wake(self) -> None:
        raise NotImplementedError


class ThreadTurn(Turn):
    def __init__(self, lines: Lines, name: Hashable) -> None:
        super().__init__(lines.of(name), _thread.get_ident())
        self._bell = _thread.allocate_lock()  # looked up now, as gevent may have replaced it
        self._bell.acquire()

    def _sleep(self, seconds: float) -> object:
        return self._bell.acquire(True, seconds)

    def _wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # it was woken already
            self._bell.release()


class TaskTurn(Turn):
    """Each event loop has lines of its own, because another loop may stand still."""

    def __init__(self, lines: Lines, name: Hashable) -> None:
        self._loop = asyncio.get_running_loop()
        super().__init__(lines.of((id(self._loop), name)), id(asyncio.current_task()))
        self._bell: asyncio.Future[None] | None = None

    async def _sleep(self, seconds: float) -> None:
        self._bell = self._loop.create_future()
        timer = self._loop.call_later(seconds, self._wake)
        try:
            await self._bell
        finally:
            timer.cancel()

    def _wake(self) -> None:
        if self._bell and not self._bell.done() and not self._loop.is_closed():
            self._bell.set_result(None)
