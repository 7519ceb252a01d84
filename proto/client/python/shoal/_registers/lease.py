# SPDX-License-Identifier: Apache-2.0
"""The rules of a lock, from its acquisition to its release, shared by both clients."""
import contextlib
import math
import os
import socket
from collections.abc import Callable

from .._cluster import log
from .._errors import Conflict, ShoalError, error_of, is_temporary, warn
from .._options import Options
from .._request import Name, Request
from .._router import TICK_S
from .._steps import Returned, Steps, pauses
from .._system import now
from .._turns import Turn
from .._types import Register
from .._watch import Watch
from .calls import RegisterCalls
from .unsettled import Unsettled

# Fractions of the ttl, counted from when the last put or touch was sent.
_RENEW_AFTER, _LOST_AFTER = 1 / 3, 0.9
_UNDO_S = 0.25  # how long a caller that has failed waits for its lock to be freed
_EXPIRIES_MAX = 3  # how often a newly taken lock may expire before its first renewal arrives


class Lease:
    """The state of one lock. The renewal and the holder share it without a mutex."""

    def __init__(self, calls: RegisterCalls, name: Name, options: Options, unsettled: Unsettled,
                 spawn: Callable[[Steps[None]], object]) -> None:
        """`spawn` runs steps in a thread or a task of their own."""
        self.pid = os.getpid()
        # Unique, so that a get tells whether the lock is still this lease's.
        self.holder = f'{options.get("holder", f"{socket.gethostname()} {self.pid}")} {os.urandom(8).hex()}'
        self.token = 0
        self.ended = False
        self.forgotten: object = None  # the lock, once nothing else refers to it
        self._calls, self._name, self._options = calls, name, options
        self._unsettled, self._spawn = unsettled, spawn
        self._doubt_until = -math.inf  # a put whose attempt has failed may be stored until then
        self._ttl = options['ttl_ms'] / 1000
        self._version = 0
        self._sent = -math.inf
        self._loss = ''  # why the lock was lost

    def lost(self) -> bool:
        """Once true it stays true, even if a late renewal succeeds."""
        if self.token and not (self._loss or self.ended) and now() >= self._sent + _LOST_AFTER * self._ttl:
            self._loss = 'it was not renewed in time'
        return bool(self._loss)

    def acquire(self) -> Steps[None]:
        """Only the first of a client's waiters asks the nodes, and competes there with other clients."""
        try:
            with self._calls.turn('lock', *self._name) as turn:
                yield from self._compete(turn, now() + self._options.get('wait_ms', math.inf) / 1000)
                turn.line.held_version = self._version
        except BaseException as error:
            if self._doubt_until > -math.inf and not isinstance(error, GeneratorExit):
                yield from self._free_apart()
            else:
                self._unsettled.discard(self)
            raise
        self._unsettled.discard(self)

    def _compete(self, turn: Turn, limit: float) -> Steps[None]:
        waits, in_doubt, expiries = pauses(), False, 0
        yield from turn.wait(limit)
        found_held = bool(held := turn.line.held_version)
        if held:
            yield from self._await_release(held, limit)
        while True:
            held, sent_before = 0, self._sent
            try:
                return (yield from self._try())
            except Conflict as conflict:
                if in_doubt:  # the holder may be an attempt that failed
                    with contextlib.suppress(ShoalError):
                        yield from self._free_if_ours()
                found_held, in_doubt, held = True, False, conflict.version
                turn.line.held_version = held
                expired = self._sent != sent_before and now() >= self._sent + _LOST_AFTER * self._ttl
                expiries += expired
                if expired and (expiries == _EXPIRIES_MAX or now() >= limit):
                    raise error_of('timeout', f'{self._title()} expired before it could be renewed: ttl_ms '
                                              'is too short for the time that a request takes') from None
                if now() >= limit:
                    raise error_of('conflict', f'{self._title()} is held', conflict.details) from None
            except ShoalError as error:
                if not (found_held and is_temporary(error)) or now() >= limit:
                    raise
                in_doubt = True
            self._unsettled.discard(self)
            yield from turn.wait(limit)  # an outage may have broken up the line
            if not (held and (yield from self._await_release(held, limit))):
                yield max(min(next(waits), limit - now()), 0)

    def renew(self, on_lost: Callable[[], object]) -> Steps[None]:
        """Renews the lock until it is released or lost. With gevent, a forked process inherits this loop, so
        it checks the pid."""
        waits = pauses()
        while self.pid == os.getpid() and not self.ended and not self.lost():
            if (wait := self._sent + _RENEW_AFTER * self._ttl - now()) > 0:
                # No longer than a tick, because a sleep stands still while the machine is suspended.
                yield min(wait, TICK_S)
                continue
            try:
                yield from self._touch(self._sent + _LOST_AFTER * self._ttl)
                waits = pauses()
            except ShoalError as error:
                if not self.ended and error.code in ('conflict', 'closed'):
                    self._lose(error)
                else:
                    yield max(min(next(waits), self._sent + _LOST_AFTER * self._ttl - now()), 0)
        if self._loss and self.pid == os.getpid() and not self.ended:
            log.warning('%s', self._lost_error().message)
            try:
                yield Returned(on_lost())
            except Exception:
                log.exception('on_lost failed')
            if self.forgotten:
                warn(self._lost_error().message)

    def forget(self, lock: object) -> None:
        """The lock is left to expire, because the work that it protects may still go on."""
        if not self.ended:
            self.forgotten = lock
            self._loss = self._loss or 'nothing refers to it any more; keep the object until its release'

    def end(self) -> None:
        """The holder's work is over: no more renewals, and from now on no expiry is a loss."""
        self.lost()
        self.ended = True

    def release(self) -> Steps[None]:
        """Frees the lock. It does nothing in a forked process, because the lock belongs to the parent."""
        if self.pid != os.getpid():
            return
        if self._loss:
            yield from self._free_apart()
            raise self._lost_error()
        self._unsettled.add(self)
        try:
            yield from self._write('register_delete', {}, math.inf)
        except BaseException as error:
            if not isinstance(error, (ShoalError, GeneratorExit)):  # it was cancelled or interrupted
                yield from self._free_apart()
                raise
            self._unsettled.discard(self)
            if not isinstance(error, Conflict):
                raise
            self._lose(error)
            raise self._lost_error() from None
        self._unsettled.discard(self)

    def _try(self) -> Steps[None]:
        options = {'if_absent': True, 'ttl_ms': self._options['ttl_ms']}
        put = self._calls.put(*self._name, self.holder, options | self._timeout(math.inf))
        self._unsettled.add(self)
        try:
            self._version = token = (yield put).version
            self._sent = put.submitted
            if now() > self._sent + _RENEW_AFTER * self._ttl:  # a failover has taken much of the ttl
                yield from self._touch(math.inf)
        except Conflict:
            raise
        except BaseException:
            if put.may_apply:
                self._doubt_until = put.deadline
            raise
        self.token = token

    def _await_release(self, version: int, limit: float) -> Steps[bool]:
        """Returns when the lock is free or the time is over. False: it cannot be watched."""
        watch = Watch(lambda _: self._calls.get(*self._name, self._timeout(math.inf)), version)
        try:
            while now() < limit and isinstance(seen := (yield from watch.next(limit)), Register):
                if seen.value is None:
                    break
        except ShoalError:
            return False
        return True

    def _touch(self, until: float) -> Steps[None]:
        self._sent = yield from self._write('register_touch', {'ttl_ms': self._options['ttl_ms']}, until)

    def _write(self, method: str, options: Options, until: float) -> Steps[float]:
        """Returns when the write was sent. Raises Conflict if the lock is no longer this lease's."""
        while True:
            condition = {'if_match': self._version, **self._timeout(until)}
            write = self._calls.write(method, *self._name, options | condition)
            try:
                self._version = (yield self._ending(write, until)).version
                return write.submitted
            except Conflict:
                # A renewal whose answer has not come, or never will, may have raised the version.
                if not (yield from self._is_ours(until)):
                    raise

    def _is_ours(self, until: float) -> Steps[bool]:
        seen = yield self._ending(self._calls.get(*self._name, self._timeout(until)), until)
        if seen.value != self.holder.encode():
            return False
        self._version = seen.version
        return True

    def _free_apart(self) -> Steps[None]:
        """Frees a lock that may be ours in the background, so that this goes on if the caller is cancelled.
        It waits briefly for the result."""
        self._unsettled.add(self)
        self._spawn(self._free())
        yield from self._unsettled.await_one(self, _UNDO_S)

    def _free(self) -> Steps[None]:
        """A put that is still under way may be stored until its deadline, so it keeps looking until then."""
        try:
            for pause in pauses():
                is_last = now() >= self._doubt_until
                try:
                    if (yield from self._free_if_ours()):
                        return
                except ShoalError as error:
                    is_last |= not is_temporary(error)
                if is_last:
                    return
                yield pause
        finally:
            self._unsettled.discard(self)

    def _free_if_ours(self) -> Steps[bool]:
        if not (yield from self._is_ours(math.inf)):
            return False
        yield from self._write('register_delete', {}, math.inf)
        return True

    def _ending(self, request: Request, until: float) -> Request:
        request.ends_at = min(request.ends_at, until)
        request.urgent = self._version > 0  # otherwise it must follow the put, on the same connection
        return request

    def _timeout(self, until: float) -> Options:
        return {'timeout_ms': math.ceil(max(min(self._options['timeout_ms'], (until - now()) * 1000), 1))}

    def _lose(self, error: ShoalError) -> None:
        taken = 'it has expired, or somebody has changed it'
        self._loss = self._loss or (taken if isinstance(error, Conflict) else error.message)

    def _lost_error(self) -> ShoalError:
        return error_of('lock_lost', f'{self._title()} is lost: {self._loss}')

    def _title(self) -> str:
        bucket, key = (part.decode(errors='replace') for part in self._name)
        return f'the lock {key!r} in {bucket!r}'
