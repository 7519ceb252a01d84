# SPDX-License-Identifier: Apache-2.0
"""Regions behind the packet relay (packet_relay.c), which is taken from the directory BUILD.

The test moves into a network namespace of its own. There each site, usually a region, has an address on
loopback for its node ports. Packets from one site to another are routed to a TUN device, which the relay
reads. Clients, and the nodes of one site, reach each other directly."""
import contextlib
import ctypes
import fcntl
import itertools
import mmap
import os
import pathlib
import shutil
import signal
import struct
import subprocess
from collections.abc import Iterator
from typing import Any

from harness.cluster import (PR_SET_PDEATHSIG, SLOW_S, Cluster, Node, Skipped, _prctl, environment, free_port,
                             wait_until, wait_whole)

SITES = 8
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454ca, 0x1, 0x1000
ROUTES = '\n'.join([
    'link set lo up',
    'link set wan mtu 1500 txqueuelen 20000 up',
    'route add default dev wan table 1',
    *(f'rule add pref 1 from 127.1.{site}.1 to 127.1.{site}.1 lookup local' for site in range(SITES)),
    'rule add pref 2 iif lo from 127.1.0.0/16 to 127.1.0.0/16 lookup 1',
    'rule add pref 3 lookup local',
    'rule delete pref 0'])
CLIENT_ROUTES = (f'route add default dev wan src 127.1.{SITES - 1}.1 table 2\n'
                 'rule add pref 2 iif lo to 127.1.0.0/16 lookup 2')

_libc = ctypes.CDLL(None, use_errno=True)


class Line(ctypes.Structure):
    """As in packet_relay.c."""
    _fields_ = [(name, ctypes.c_uint64) for name in 'delay_ns rate queue_ns loss_ppm cut bytes'.split()]


Lines = Line * SITES * SITES  # from, to


class Wan:
    def __init__(self, cluster: Cluster, memory: int) -> None:
        self.cluster = cluster
        self.sites: list[str] = []
        self._lines = Lines.from_buffer(mmap.mmap(memory, 0))

    def _number(self, site: str) -> int:
        if site not in self.sites:
            self.sites.append(site)
        return self.sites.index(site)

    def _set(self, site: str | None = None, **fields: float) -> None:
        """Changes the lines from and to that site, or all."""
        for source, target in itertools.permutations(range(SITES), 2):
            if site is None or self.sites.index(site) in (source, target):
                for name, value in fields.items():
                    setattr(self._lines[source][target], name, round(value))

    def delay(self, one_way_ms: float) -> None:
        self._set(delay_ns=one_way_ms * 1e6)

    def delay_between(self, one: str, other: str, one_way_ms: float) -> None:
        for source, target in itertools.permutations(map(self._number, (one, other))):
            self._lines[source][target].delay_ns = round(one_way_ms * 1e6)

    def relay_clients(self) -> None:
        """Clients that connect to the address of a site now go through the relay, from the last site."""
        subprocess.run([str(ip()), '-batch', '-'], input=CLIENT_ROUTES, text=True, timeout=SLOW_S,
                       check=True)

    def delay_clients(self, one_way_ms: float) -> None:
        for site in range(SITES - 1):
            for line in self._lines[site][SITES - 1], self._lines[SITES - 1][site]:
                line.delay_ns = round(one_way_ms * 1e6)

    def limit(self, bytes_per_s: float, queue_ms: float = 100) -> None:
        """For each direction between two sites; 0 is no limit."""
        self._set(rate=bytes_per_s, queue_ns=queue_ms * 1e6)

    def lose(self, share: float) -> None:
        self._set(loss_ppm=share * 1e6)

    def cut(self, site: str) -> None:
        self._set(site, cut=1)

    def cut_between(self, one: str, other: str) -> None:
        for source, target in itertools.permutations(map(self._number, (one, other))):
            self._lines[source][target].cut = 1

    def heal(self) -> None:
        self._set(cut=0)

    def bytes_between(self, source: str, target: str) -> int:
        """Those that have arrived, with the headers of IP, TCP and UDP."""
        return self._lines[self._number(source)][self._number(target)].bytes

    def host(self, site: str) -> str:
        return f'127.1.{self._number(site)}.1'

    def host_for(self, caller: str, site: str) -> str:
        """A second address of the site. A program that connects to it counts as one at the site `caller`."""
        host = f'127.1.{self._number(site)}.2'
        subprocess.run([ip(), *f'route add local {host} dev lo src {self.host(caller)}'.split()], check=True)
        return host

    def line(self, source: str, target: str) -> Line:
        return self._lines[self._number(source)][self._number(target)]

    def add(self, region: str, name: str, site: str | None = None, **settings: Any) -> Node:
        """A node that is not started yet."""
        address = f'{self.host(site or region)}:{free_port()}'
        return self.cluster.add(name, region=region, listen_node=address, advertise_node=address, **settings)

    def form(self, *names: str, **settings: Any) -> list[list[Node]]:
        """Starts regions of three nodes, called eu1 and so on."""
        regions = [[self.add(name, f'{name}{number}', **settings) for number in (1, 2, 3)] for name in names]
        found(regions)
        return regions


def found(regions: list[list[Node]]) -> None:
    """Starts the nodes of a new cluster, and waits until all vote."""
    nodes = [node for region in regions for node in region]
    peers = {'expect': [node.name for node in nodes],
             'seed': [region[0].settings['listen_node'] for region in regions]}
    for node in nodes:
        node.settings = {**peers, **node.settings, **peers}  # before any section for a bucket
        node.start()
    wait_voting(nodes)


def wait_voting(nodes: list[Node]) -> None:
    wait_whole(nodes)
    wait_until('all vote', lambda: not any(status['catching_up'] or status['register_partitions_waiting']
                                           for status in map(Node.status, nodes)))


def ip() -> str | None:
    return shutil.which('ip', path=f'{os.environ["PATH"]}:/usr/sbin:/sbin')


@contextlib.contextmanager
def own_network() -> Iterator[int]:
    """It holds for this thread, and for the threads and processes that it starts. Yields the TUN device."""
    if not ip() or not os.access('/dev/net/tun', os.R_OK | os.W_OK):
        raise Skipped('the packet relay needs root, /dev/net/tun and iproute2')
    with open('/proc/thread-self/ns/net', 'rb') as home:
        if _libc.unshare(CLONE_NEWNET):
            raise Skipped(f'the packet relay needs root, for a network namespace: '
                          f'{os.strerror(ctypes.get_errno())}')
        try:
            with open('/dev/net/tun', 'r+b', buffering=0) as device:
                os.set_blocking(device.fileno(), False)
                fcntl.ioctl(device, TUNSETIFF, struct.pack('16sH22x', b'wan', IFF_TUN | IFF_NO_PI))
                for name, value in ('wan/route_localnet', 1), ('wan/accept_local', 1), \
                        ('wan/rp_filter', 0), ('all/rp_filter', 0):
                    pathlib.Path('/proc/sys/net/ipv4/conf', name).write_text(str(value))
                subprocess.run([ip(), '-batch', '-'], input=ROUTES, text=True, timeout=SLOW_S, check=True)
                yield device.fileno()
        finally:
            if _libc.setns(home.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), 'cannot return to the first network namespace')


@contextlib.contextmanager
def delaying(cluster: Cluster, delay_ms: float) -> Iterator[Wan]:
    """The delay is for one way. Nodes that were started in this block cannot be reached after it."""
    with own_network() as device, open(os.memfd_create('lines'), 'r+b') as memory:
        memory.truncate(ctypes.sizeof(Lines))
        wan, descriptors = Wan(cluster, memory.fileno()), (device, memory.fileno())
        wan.delay(delay_ms)
        program = f'{os.environ["BUILD"]}/tests/cluster/packet_relay'
        relay = subprocess.Popen([program, *map(str, descriptors)], pass_fds=descriptors, env=environment(),
                                 preexec_fn=lambda: _prctl(PR_SET_PDEATHSIG, signal.SIGKILL))
        try:
            # The relay's one thread carries all links. With an equal share beside many busy loops, it would
            # delay packets for seconds.
            with contextlib.suppress(PermissionError):
                os.setpriority(os.PRIO_PROCESS, relay.pid, -20)
            yield wan
            assert relay.poll() is None, 'the packet relay ended by itself'
        finally:
            relay.kill()
            relay.wait()


def routed_around(node: Node) -> set[str]:
    return {member['name'] for member in node.status()['members'] if member['routed_around']}


def lag_ms(node: Node) -> dict[str, int]:
    return {region['name']: region['lag_ms'] for region in node.status()['regions']}
