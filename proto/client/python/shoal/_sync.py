# SPDX-License-Identifier: Apache-2.0
"""The blocking client: an AsyncClient on a thread of its own."""
import asyncio
import functools
import os
import threading
import time
import weakref
from collections.abc import Callable, Coroutine, Iterable, Iterator
from typing import Any, Self, TypeVar, Unpack

from ._async import AsyncClient, parse_nodes
from ._errors import error_of
from ._types import (Data, DeleteOptions, Entry, GetOptions, ListOptions, PutOptions, Read,
                     UpdateOptions, Written)
from ._update import Update

T = TypeVar('T')
Call = Callable[[AsyncClient], Coroutine[Any, Any, T]]


class _Runner:
    """The thread and the event loop of a client in one process. They start with the first call."""

    def __init__(self, client: AsyncClient) -> None:
        self.client = client
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread = threading.Thread(target=self._serve, name='shoal', daemon=True)
        self._stopped = False

    def run(self, call: Call[T]) -> T:
        with self._lock:
            if self._stopped:
                raise error_of('closed', 'the client is closed')
            if not self._loop:
                self._loop = asyncio.new_event_loop()
                self._thread.start()
            future = asyncio.run_coroutine_threadsafe(call(self.client), self._loop)
        try:
            return future.result()
        finally:
            future.cancel()  # after KeyboardInterrupt, no further attempt is made

    def stop(self) -> None:
        with self._lock:
            if self._loop and not self._stopped:
                self._loop.call_soon_threadsafe(self._loop.stop)
            self._stopped = True

    def join(self) -> None:
        if self._loop:
            self._thread.join()

    def _serve(self) -> None:
        assert self._loop
        self._loop.run_forever()
        self._loop.run_until_complete(self.client.close())
        if requests := asyncio.all_tasks(self._loop):
            self._loop.run_until_complete(asyncio.wait(requests))
        self._loop.close()


def _stop(runners: dict[int, _Runner]) -> None:
    if runner := runners.get(os.getpid()):
        runner.stop()


class Client:
    """A client that any number of threads may share. It connects when it is first used, and again
    in a forked process. The arguments are those of AsyncClient."""

    def __init__(self, nodes: str | Iterable[str], *, token: str | None = None,
                 cluster_id: str | None = None, timeout_ms: int = 5000) -> None:
        self._nodes = parse_nodes(nodes)
        self._token = token
        self._cluster_id = cluster_id
        self._timeout_ms = timeout_ms
        # By process id: a forked process must leave its parent's lock and sockets alone.
        self._runners: dict[int, _Runner] = {}
        weakref.finalize(self, _stop, self._runners).atexit = False

    @property
    def cluster_id(self) -> str | None:
        """None until a node has told it."""
        told = (runner.client.cluster_id for runner in list(self._runners.values()))
        return next(filter(None, told), self._cluster_id)

    def get(self, bucket: Data, key: Data, **options: Unpack[GetOptions]) -> Read:
        """Reads all values of a key."""
        return self._runner().run(lambda client: client.get(bucket, key, **options))

    def put(self, bucket: Data, key: Data, value: Data, **options: Unpack[PutOptions]) -> Written:
        """Stores a value. It replaces what `context` covers, with `overwrite` what is there now,
        and otherwise nothing."""
        return self._runner().run(lambda client: client.put(bucket, key, value, **options))

    def delete(self, bucket: Data, key: Data, **options: Unpack[DeleteOptions]) -> Written:
        """Removes what `context` covers, or without one what is there now."""
        return self._runner().run(lambda client: client.delete(bucket, key, **options))

    def update(self, bucket: Data, key: Data, merge: Callable[[list[bytes]], Data],
               **options: Unpack[UpdateOptions]) -> Written:
        """Replaces the key's values with merge(values). If another client wrote meanwhile, `merge`
        is called again and sees its own earlier result among the values."""
        with Update(options) as update:
            for pause in update.pauses():
                time.sleep(pause)
                seen = self.get(bucket, key, **update.read)
                value = merge(seen.values)
                update.done = self.put(bucket, key, value, context=seen.context, **update.write)
        return update.done

    def list(self, bucket: Data | None = None, *, prefix: Data = b'', values: bool = False,
             **options: Unpack[ListOptions]) -> Iterator[Entry]:
        """Yields the keys of a bucket, or of all buckets, unsorted. It fetches a page at a time."""
        cursor: bytes | None = b''
        while cursor is not None:
            entries, cursor = self._runner().run(functools.partial(
                AsyncClient._page, bucket=bucket, prefix=prefix, values=values, options=options,
                cursor=cursor))
            yield from entries

    def close(self) -> None:
        """Requests that are under way fail with the code 'closed'."""
        runner = self._runner()
        runner.stop()
        runner.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _runner(self) -> _Runner:
        if runner := self._runners.get(os.getpid()):
            return runner
        client = AsyncClient(self._nodes, token=self._token, cluster_id=self.cluster_id,
                             timeout_ms=self._timeout_ms)
        return self._runners.setdefault(os.getpid(), _Runner(client))
