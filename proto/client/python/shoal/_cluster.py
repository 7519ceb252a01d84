# SPDX-License-Identifier: Apache-2.0
"""What a client knows about its cluster: the layout, the nodes' addresses, and which nodes fail.

All threads of a client share this. It has no lock, because a signal handler or a destructor may use
the client in the middle of a call. So its containers are replaced, never changed; a lost update
costs at most one more attempt, lookup or layout."""
import ipaddress
import logging
import math
import weakref
from collections.abc import Iterable
from typing import TYPE_CHECKING

from ._callers import Callers
from ._errors import ShoalError, error_of
from ._layout import Layout, split_address

if TYPE_CHECKING:
    from ._settings import Tls

log = logging.getLogger('shoal')
log.addHandler(logging.NullHandler())

_BACKOFF_S = (0.1, 0.2, 0.4, 0.8, 1.6)
_SHUN_S = 5
_REFRESH_S, _REFRESH_SOON_S = 30, 0.25


class Node:
    """One numeric address."""

    def __init__(self, address: str, label: str, name: str) -> None:
        self.address = address
        self.name = name  # of the host that led here; its certificate must have it
        self.label = label  # for messages: with the name that led here
        self.failures = 0  # since it last answered
        self.failed_at = self.retry_at = -math.inf
        self.shunned_until = [0.0, 0.0]  # for reads, for writes


class Host:
    """An address as the user or the layout gives it. A name stands for any number of nodes."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.name, self.port = split_address(address)
        self.nodes: tuple[Node, ...] = ()
        self.lookup_begun: float | None = None  # while one is under way
        try:
            ipaddress.ip_address(self.name)
            self.looked_up_at = math.inf
        except ValueError:
            self.looked_up_at = -math.inf


class Cluster:
    def __init__(self, seeds: list[str], token: str | None, cluster_id: str | None,
                 tls: 'Tls | None' = None) -> None:
        self.seeds, self.token, self.tls = seeds, token, tls
        self._ids = {'id': cluster_id} if cluster_id else {}  # so that setdefault picks one winner
        self.layout: Layout | None = None
        self.lww_buckets: set[bytes] = set()
        self.timestamp_us = 0  # that the next lww write must exceed
        self.callers = Callers()
        self.failure = error_of('unreachable', 'none has answered')
        self.silent_since = -math.inf  # when a connection last fell silent
        self.refresh_at = math.inf
        self.links: weakref.WeakSet[object] = weakref.WeakSet()  # of all threads, to count them
        self.version = object()  # replaced whenever the nodes may have changed
        self._refreshed_at = -math.inf
        self._nodes: weakref.WeakValueDictionary[str, Node] = weakref.WeakValueDictionary()
        self.hosts = {address: self._new_host(address) for address in seeds}

    def __reduce__(self) -> tuple[object, ...]:
        return Cluster, (self.seeds, self.token, self.id, self.tls)

    @property
    def id(self) -> str | None:
        return self._ids.get('id')

    def for_child(self) -> 'Cluster':
        """For a forked process, in which the parent's lookups never end."""
        cluster = Cluster(self.seeds, self.token, self.id, self.tls)
        cluster.timestamp_us = self.timestamp_us
        for address, host in self.hosts.items():
            cluster.hosts[address] = cluster._new_host(address)
            cluster.hosts[address].nodes = tuple(cluster._node(n.address, host) for n in host.nodes)
        return cluster

    def nodes(self) -> list[Node]:
        return list({node: None for host in self.hosts.values() for node in host.nodes})

    def verify(self, node: Node, cluster_id: str | None) -> None:
        if not cluster_id:
            raise error_of('unreachable', f'{node.label} has not joined a cluster yet')
        if cluster_id != self._ids.setdefault('id', cluster_id):
            raise error_of('unreachable', f'{node.label} belongs to another cluster: '
                                          f'{cluster_id}, not {self.id}')

    def connected(self, node: Node) -> None:
        failures, node.failures, node.retry_at = node.failures, 0, -math.inf
        log.log(logging.INFO if failures else logging.DEBUG, 'connected to %s', node.label)

    def failed(self, node: Node, error: ShoalError, now: float) -> None:
        node.failed_at = now
        node.retry_at = now + _BACKOFF_S[min(node.failures, len(_BACKOFF_S) - 1)]
        node.failures += 1
        self.failure = error
        self.doubt_layout()  # the node may have a new address
        log.log(logging.WARNING if node.failures == 1 else logging.DEBUG, '%s', error.message)

    def failing_since(self) -> float:
        """Every node has failed twice and every name was looked up, the last time not before this."""
        return min([*(node.failed_at if node.failures > 1 else -math.inf for node in self.nodes()),
                    *(host.looked_up_at if host.lookup_begun is None else -math.inf
                      for host in self.hosts.values())])

    def no_node(self) -> ShoalError:
        """The error of a request that found no node."""
        code = 'unauthorized' if self.failure.code == 'unauthorized' else 'unreachable'
        slow = [host.name for host in self.hosts.values()
                if host.lookup_begun is not None and not host.nodes]
        reason = f'the lookup of {slow[0]} has not ended' if slow else self.failure.message
        return error_of(code, f'no node can be used: {reason}')

    def shun(self, node: Node, reads_too: bool, now: float) -> None:
        """For a while, requests prefer other nodes."""
        self.doubt_layout()  # the node may have been removed
        node.shunned_until[True] = now + _SHUN_S
        if reads_too:
            node.shunned_until[False] = now + _SHUN_S

    def looked_up(self, host: Host, found: Iterable[str] | str, now: float) -> None:
        """`found` are IP addresses, or the reason for a failure; then the old ones stay in use."""
        if isinstance(found, str):
            self.failure = error_of('unreachable', f'{host.name} cannot be looked up: {found}')
            first = host.looked_up_at == -math.inf
            log.log(logging.WARNING if first else logging.DEBUG, '%s', self.failure.message)
        else:
            host.nodes = tuple(self._node(f'[{ip}]:{host.port}' if ':' in ip else f'{ip}:{host.port}',
                                          host) for ip in dict.fromkeys(found))
            self.version = object()
        host.looked_up_at, host.lookup_begun = now, None

    def doubt_layout(self) -> None:
        self.refresh_at = self._refreshed_at + _REFRESH_SOON_S

    def asks_for_layout(self, now: float) -> None:
        self._refreshed_at = now
        self.doubt_layout()  # until the answer has come

    def adopt(self, layout: Layout, now: float) -> None:
        if self.layout and layout.version < self.layout.version:
            return
        complete = '' not in layout.addresses
        # A node that has just started knows few addresses: keep the others until they fail.
        hosts = {address: host for address, host in self.hosts.items()
                 if address in layout.addresses or address in self.seeds
                 or not (complete or all(node.failures for node in host.nodes))}
        for address in layout.addresses - hosts.keys() - {''}:
            try:
                hosts[address] = self._new_host(address)
            except ValueError as error:
                log.debug('the layout has an unusable address: %s', error)
        self.hosts, self.layout, self.version = hosts, layout, object()
        self._refreshed_at = now
        self.refresh_at = now + (_REFRESH_S if complete else _REFRESH_SOON_S)

    def _new_host(self, address: str) -> Host:
        host = Host(address)
        if host.looked_up_at == math.inf:
            host.nodes = (self._node(address, host),)
        return host

    def _node(self, address: str, host: Host) -> Node:
        label = address if address == host.address else f'{host.address} ({address})'
        # An address may pass from one name to another, and with it the certificate.
        key = f'{host.name} {address}' if self.tls and not self.tls.server_name else address
        return self._nodes.setdefault(key, Node(address, label, host.name))
