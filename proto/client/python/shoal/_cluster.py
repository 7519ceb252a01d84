# SPDX-License-Identifier: Apache-2.0
"""The nodes of one cluster: connects to them, verifies them, and picks one for each attempt."""
import asyncio
import contextlib
import os
import random
from collections.abc import Collection, Coroutine
from time import monotonic
from typing import Any

from ._connection import Answer, Connection
from ._errors import MALFORMED, ShoalError, Unauthorized, error_of
from ._layout import Layout, split_address

_CONNECT_S = 3
_DIALS_MAX = 3  # while no node is ready; as many more every half second, as some may be silent
_BACKOFF_S = (0.1, 0.2, 0.4, 0.8, 1.6)
_SHUN_S = 5
_REFRESH_S, _REFRESH_SOON_S = 30, 0.25
_REQUESTS_MAX = 512  # under way; a node stops reading from a connection at 1,024


class Node:
    def __init__(self, address: str) -> None:
        self.address = address
        self.connection: Connection | None = None
        self.dialling = False
        self.failures = 0  # since it last answered
        self.failed_at = self.retry_at = 0.0
        self.shunned_until = [0.0, 0.0]  # for reads, for writes


class Cluster:
    def __init__(self, seeds: list[str], token: str | None, cluster_id: str | None) -> None:
        self.id = cluster_id
        self.timestamp_us = 0  # that the next lww write must exceed
        self.slots = asyncio.Semaphore(_REQUESTS_MAX)
        self._seeds = set(seeds)
        self._token = token
        self._nodes = {address: Node(address) for address in seeds}
        self._layout: Layout | None = None
        self._refreshed_at = 0.0
        self._layout_doubted = False
        self._failure = error_of('unreachable', 'none has answered')
        self._changed = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed = False

    async def close(self) -> None:
        self._closed = True
        self._notify()
        for node in self._nodes.values():
            if node.connection:
                node.connection.close('was disconnected: the client is closed')
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(asyncio.sleep(0), *self._tasks, return_exceptions=True)

    async def pick(self, bucket: bytes, key: bytes, writes: bool, refused_by: Collection[str],
                   until: float) -> Connection:
        """Raises if all nodes outside `refused_by` fail, or none is ready by `until`."""
        begun = monotonic()
        while not self._closed:
            self._refresh_if_due()
            if connection := self._ready(bucket, key, writes, refused_by):
                return connection
            nodes = [node for node in self._nodes.values() if node.address not in refused_by]
            if refused_by:
                hopeless = all(node.failures for node in nodes)
            else:
                hopeless = all(node.failures > 1 and node.failed_at > begun for node in nodes)
            if hopeless or monotonic() >= until:
                raise error_of(
                    'unauthorized' if self._failure.code == 'unauthorized' else 'unreachable',
                    f'no node can be used: {self._failure.message}')
            nodes.sort(key=lambda node: (not node.dialling, bool(node.connection), node.retry_at))
            for node in nodes[:_DIALS_MAX * int(1 + 2 * (monotonic() - begun))]:
                self._dial(node)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(_BACKOFF_S[0], until - monotonic())):
                    await self._changed.wait()
        raise error_of('closed', 'the client is closed')

    def shun(self, address: str, reads_too: bool) -> None:
        """For a while, requests prefer other nodes."""
        self._layout_doubted = True  # the node may have been removed
        if node := self._nodes.get(address):
            node.shunned_until[True] = monotonic() + _SHUN_S
            if reads_too:
                node.shunned_until[False] = node.shunned_until[True]

    def saw_layout(self, digest: object) -> None:
        if self._layout and digest != self._layout.digest:
            self._layout_doubted = True

    def _ready(self, bucket: bytes, key: bytes, writes: bool,
               refused_by: Collection[str]) -> Connection | None:
        now = monotonic()
        owners = self._layout.owners(bucket, key) if self._layout else []
        if not writes:
            random.shuffle(owners)
        for addresses in owners, self._nodes.keys():
            nodes = [self._nodes[each] for each in addresses if each and each not in refused_by]
            for node in sorted(nodes, key=lambda node: max(node.shunned_until[writes], now)):
                if node.connection and node.connection.responsive:
                    return node.connection
                if addresses is owners:
                    self._dial(node)
        return None

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _notify(self) -> None:
        self._changed.set()
        self._changed.clear()

    def _dial(self, node: Node) -> None:
        if not node.connection and not node.dialling and monotonic() >= node.retry_at:
            node.dialling = True
            self._spawn(self._connect(node))

    async def _connect(self, node: Node) -> None:
        connection = None
        try:
            async with asyncio.timeout(_CONNECT_S):
                _, connection = await asyncio.get_running_loop().create_connection(
                    lambda: Connection(node.address), *split_address(node.address),
                    happy_eyeballs_delay=0.25)
                await self._greet(connection)
            if connection.responsive:
                connection.on_lost = lambda error: self._failed(node, error)
                node.connection, node.failures = connection, 0
        except ShoalError as error:
            self._failed(node, error)
        except OSError as error:
            reason = os.strerror(error.errno) if (error.errno or 0) > 0 else str(error)
            self._failed(node, error_of('unreachable', f'{node.address}: {reason or "timed out"}'))
        except MALFORMED:
            self._failed(node, error_of('unreachable', f'{node.address} is no node of Shoal'))
        finally:
            if connection and not node.connection:
                connection.close('was not accepted')
            node.dialling = False
            self._notify()

    def _failed(self, node: Node, error: ShoalError) -> None:
        node.connection = None
        node.failed_at = monotonic()
        node.retry_at = node.failed_at + _BACKOFF_S[min(node.failures, len(_BACKOFF_S) - 1)]
        node.failures += 1
        self._failure = error
        self._layout_doubted = True  # the node may have a new address

    async def _greet(self, connection: Connection) -> None:
        """Verifies the cluster before it shows the token (PROTOCOL.md, "One cluster")."""
        try:
            hello = await connection.hello()
        except Unauthorized as error:
            if not self._token:
                raise
            hello = error.details
        if 'cluster_id' in hello:
            self._verify(connection, hello['cluster_id'])
        if self._token:
            await connection.hello(token=self._token)
        if 'cluster_id' not in hello or not self._layout:
            layout = await connection.call('layout')
            self._verify(connection, hello.get('cluster_id', f'{layout["digest"]:016x}'))
            self._adopt(layout)

    def _verify(self, connection: Connection, cluster_id: str | None) -> None:
        if not cluster_id:
            raise error_of('unreachable', f'{connection.address} has not joined a cluster yet')
        self.id = self.id or cluster_id
        if cluster_id != self.id:
            raise error_of('unreachable', f'{connection.address} belongs to another cluster: '
                                          f'{cluster_id}, not {self.id}')

    def _refresh_if_due(self) -> None:
        age = monotonic() - self._refreshed_at
        if age < (_REFRESH_SOON_S if self._layout_doubted else _REFRESH_S):
            return
        if connections := [node.connection for node in self._nodes.values() if node.connection]:
            self._refreshed_at = monotonic()
            self._spawn(self._refresh(random.choice(connections)))

    async def _refresh(self, connection: Connection) -> None:
        try:
            self._adopt(await connection.call('layout'))
        except (ShoalError, *MALFORMED):
            self._layout_doubted = True

    def _adopt(self, answer: Answer) -> None:
        layout = Layout(answer)
        if self._layout and layout.version < self._layout.version:
            return
        complete = '' not in layout.addresses
        for address in self._nodes.keys() - layout.addresses - self._seeds:
            node = self._nodes[address]
            # A node that has just started knows few addresses: keep the others until they fail.
            if (complete or node.failures) and not node.dialling:
                del self._nodes[address]
                if node.connection:
                    node.connection.close('left the cluster')
        for address in layout.addresses - self._nodes.keys() - {''}:
            self._nodes[address] = Node(address)
        self._layout, self._layout_doubted, self._refreshed_at = layout, not complete, monotonic()
