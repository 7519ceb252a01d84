# SPDX-License-Identifier: Apache-2.0
"""The locks of both clients. A thread or a task renews each one while it is held."""
import _thread
import asyncio
import contextlib
import sys
import weakref
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from .._base import BaseClient
from .._cluster import log
from .._errors import ShoalError, error_of
from .._options import check_options, to_bytes
from .._request import Request
from .._steps import Steps, follow, follow_async
from .._types import Data
from .calls import Given, RegisterCalls
from .lease import Lease

if TYPE_CHECKING:
    from .._async import AsyncClient
    from .._sync import Client

_TTL_MS, _TTL_MIN_MS = 10_000, 100
_freeing: set[asyncio.Task[None]] = set()  # an event loop does not keep its tasks alive


def _spawn_thread(run: Callable[[Request], Any], steps: Steps[None]) -> None:
    try:
        if sys.is_finalizing():
            raise RuntimeError('a new thread would never run')
        _thread.start_new_thread(follow, (steps, run))
    except RuntimeError:
        follow(steps, run)


def _spawn_task(run: Callable[[Request], Awaitable[Any]], steps: Steps[None]) -> None:
    _freeing.add(task := asyncio.create_task(follow_async(steps, run), name='shoal lock'))
    task.add_done_callback(_freeing.discard)


class _BaseLock:
    _latest: Lease | None = None

    def __init__(self, client: BaseClient, bucket: Data, key: Data, on_lost: Callable[[Any], object] | None,
                 options: Given) -> None:
        self._name = to_bytes('bucket', bucket, 1, 255), to_bytes('key', key, 1, 1024)
        self._options = {'ttl_ms': _TTL_MS, 'timeout_ms': client._timeout_ms} | check_options('lock', options)
        if self._options['ttl_ms'] < _TTL_MIN_MS:
            raise error_of('bad_request', f'the ttl of a lock must be at least {_TTL_MIN_MS} ms')
        if self._options.get('wait_ms', 0) < 0:
            raise error_of('bad_request', 'wait_ms must not be negative')
        if not 1 <= self._options['timeout_ms'] <= 60000:
            raise error_of('bad_request', 'timeout_ms must be 1 to 60000')
        self._client, self._calls, self._on_lost = client, RegisterCalls(client), on_lost
        self._in_use: dict[str, Lease] = {}  # a dict, so that `setdefault` picks one winner among threads

    def __del__(self) -> None:
        if self._latest:
            self._latest.forget(self)

    @property
    def token(self) -> int:
        """The fencing token, which is higher than that of every earlier holder. Send it with each change, so
        that the protected resource can refuse a holder whose lock has expired."""
        return self._lease().token

    @property
    def holder(self) -> str:
        """The value of the lock's register: the option `holder`, followed by random characters."""
        return self._lease().holder

    @property
    def lost(self) -> bool:
        """Whether another holder may have the lock, although this one has not released it."""
        return self._lease().lost()

    def _lease(self) -> Lease:
        if not self._latest:
            raise RuntimeError('this lock has not been acquired')
        return self._latest

    def _acquire(self, spawn: Callable[[Steps[None]], object]) -> Steps[Lease]:
        self._client._notice_fork()
        lease = Lease(self._calls, self._name, self._options, self._client._unsettled, spawn)
        if self._in_use.setdefault('lease', lease) is not lease:
            raise RuntimeError('this lock object is in use; call lock() for each holder')
        try:
            yield from lease.acquire()
        except BaseException:
            self._in_use.clear()
            raise
        self._latest = lease
        return lease

    def _renew(self, lease: Lease) -> Steps[None]:
        """The renewal does not keep this object alive."""
        def on_lost() -> object:
            lock: Any = reference() or lease.forgotten
            return lock and lock._on_lost and lock._on_lost(lock)

        reference = weakref.ref(self)
        return lease.renew(on_lost)

    def _release(self, stop_renewal: Callable[[], object], failed: bool = False) -> Steps[None]:
        """After a block that has `failed`, its own exception matters more than that of the release."""
        lease = self._lease()
        if lease.ended:
            return
        try:
            lease.end()
            stop_renewal()
            yield from lease.release()
        except ShoalError as error:
            if not failed:
                raise
            log.warning('the release of a lock failed: %s', error)
        finally:
            self._in_use.clear()


class Lock(_BaseLock):
    """A distributed lock, which `Client.lock` makes. A thread renews it while it is held.

    It is not reentrant, and each thread needs an object of its own. Keep a reference to it until you release
    it, or it counts as lost. `token`, `holder` and `lost` raise `RuntimeError` until it has been acquired.
    """

    def __init__(self, client: 'Client', *arguments: Any) -> None:
        super().__init__(client, *arguments)
        self._run = client._run

    def acquire(self) -> Self:
        """Waits until it holds the lock, and returns this object. A `with` statement calls it for you.

        Raises:
            Conflict: Another holder still has the lock after `wait_ms`.
            ShoalError: The first attempt has failed for another reason. Later ones outlast an outage, until
                `wait_ms` is over.
            RuntimeError: This object is in use already.
        """
        self._start_renewal(follow(self._acquire(partial(_spawn_thread, self._run)), self._run))
        return self

    def release(self) -> None:
        """Frees the lock, but never that of another holder. A second call does nothing.

        Raises:
            LockLost: The lock was lost before, so another holder may have worked at the same time.
            ShoalError: The request has failed. The lock is no longer renewed, and expires by itself.
        """
        follow(self._release(self._stop_renewal), self._run)

    def __enter__(self) -> Self:
        return self.acquire()

    def __exit__(self, kind: object, *_: object) -> None:
        follow(self._release(self._stop_renewal, failed=kind is not None), self._run)

    def _start_renewal(self, lease: Lease) -> None:
        """Starts a thread for the renewal, which does not delay the exit of the process. If no thread can
        start, the lock lasts for one ttl."""
        self._wake = wake = _thread.allocate_lock()  # looked up now, as gevent may have replaced it
        wake.acquire()
        with contextlib.suppress(RuntimeError):
            if not sys.is_finalizing():
                _thread.start_new_thread(
                    follow, (self._renew(lease), self._run, lambda seconds: wake.acquire(True, seconds)))

    def _stop_renewal(self) -> None:
        with contextlib.suppress(RuntimeError):  # on_lost and the holder may release at the same time
            self._wake.release()


class AsyncLock(_BaseLock):
    """A distributed lock for `async with`, which `AsyncClient.lock` makes. A task renews it while it is held.
    The rules of `Lock` apply."""

    def __init__(self, client: 'AsyncClient', *arguments: Any) -> None:
        super().__init__(client, *arguments)
        self._run = client._run

    async def acquire(self) -> Self:
        """Waits for the lock and returns it, or raises `Conflict` after `wait_ms`. See `Lock.acquire`."""
        lease = await follow_async(self._acquire(partial(_spawn_task, self._run)), self._run)
        self._renewal = asyncio.create_task(follow_async(self._renew(lease), self._run), name='shoal lock')
        return self

    async def release(self) -> None:
        """Frees the lock, or raises `LockLost` if it was lost before. See `Lock.release`."""
        await follow_async(self._release(self._stop_renewal), self._run)

    async def __aenter__(self) -> Self:
        return await self.acquire()

    async def __aexit__(self, kind: object, *_: object) -> None:
        await follow_async(self._release(self._stop_renewal, failed=kind is not None), self._run)

    def _stop_renewal(self) -> None:
        if not self.lost:  # otherwise it ends by itself, and may be in on_lost
            self._renewal.cancel()
