# SPDX-License-Identifier: Apache-2.0
"""The client for asyncio."""
import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import Self, Unpack

from ._cluster import Cluster
from ._layout import split_address
from ._request import Request, check_options
from ._types import (Data, DeleteOptions, Entry, GetOptions, ListOptions, Page, PutOptions, Read,
                     UpdateOptions, Written)
from ._update import Update


def parse_nodes(nodes: str | Iterable[str]) -> list[str]:
    listed = nodes.split(',') if isinstance(nodes, str) else nodes
    addresses = [address.strip() for address in listed if address.strip()]
    if not addresses:
        raise ValueError('name at least one node, as HOST:PORT')
    for address in addresses:
        split_address(address)
    return addresses


class AsyncClient:
    """A client for the tasks of one event loop. It connects when it is first used.

    `nodes` are some nodes of the cluster, as a list or as 'host:port,host:port'. With `cluster_id`
    it accepts only that cluster, otherwise that of the first node that answers."""

    def __init__(self, nodes: str | Iterable[str], *, token: str | None = None,
                 cluster_id: str | None = None, timeout_ms: int = 5000) -> None:
        token = token and token.removeprefix('\ufeff').strip()  # as it is read from a file
        self._cluster = Cluster(parse_nodes(nodes), token, cluster_id)
        self._timeout_ms = timeout_ms
        self._loop: asyncio.AbstractEventLoop | None = None

    @property
    def cluster_id(self) -> str | None:
        """None until a node has told it."""
        return self._cluster.id

    async def get(self, bucket: Data, key: Data, **options: Unpack[GetOptions]) -> Read:
        """Reads all values of a key."""
        return await self._request((bucket, key), options, GetOptions).get()

    async def put(self, bucket: Data, key: Data, value: Data,
                  **options: Unpack[PutOptions]) -> Written:
        """Stores a value. It replaces what `context` covers, with `overwrite` what is there now,
        and otherwise nothing."""
        return await self._request((bucket, key), options, PutOptions).put(value)

    async def delete(self, bucket: Data, key: Data, **options: Unpack[DeleteOptions]) -> Written:
        """Removes what `context` covers, or without one what is there now."""
        return await self._request((bucket, key), options, DeleteOptions).delete()

    async def update(self, bucket: Data, key: Data,
                     merge: Callable[[list[bytes]], Data | Awaitable[Data]],
                     **options: Unpack[UpdateOptions]) -> Written:
        """Replaces the key's values with merge(values). If another client wrote meanwhile, `merge`
        is called again and sees its own earlier result among the values."""
        with Update(options) as update:
            for pause in update.pauses():
                await asyncio.sleep(pause)
                seen = await self.get(bucket, key, **update.read)
                merged = merge(seen.values)
                value = await merged if isinstance(merged, Awaitable) else merged
                update.done = await self.put(bucket, key, value, context=seen.context,
                                             **update.write)
        return update.done

    async def list(self, bucket: Data | None = None, *, prefix: Data = b'', values: bool = False,
                   **options: Unpack[ListOptions]) -> AsyncIterator[Entry]:
        """Yields the keys of a bucket, or of all buckets, unsorted. It fetches a page at a time."""
        cursor: bytes | None = b''
        while cursor is not None:
            entries, cursor = await self._page(bucket, prefix, values, options, cursor)
            for entry in entries:
                yield entry

    async def close(self) -> None:
        """Requests that are under way fail with the code 'closed'."""
        await self._cluster.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _page(self, bucket: Data | None, prefix: Data, values: bool, options: ListOptions,
                    cursor: bytes) -> Page:
        return await self._request(None, options, ListOptions).page(bucket, prefix, values, cursor)

    def _request(self, names: tuple[Data, Data] | None, options: Mapping[str, object],
                 known: type) -> Request:
        self._loop = self._loop or asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError('this AsyncClient belongs to another event loop')
        check_options(options, known)
        return Request(self._cluster, names, {'timeout_ms': self._timeout_ms, **options})
