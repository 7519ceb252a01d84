# SPDX-License-Identifier: Apache-2.0
"""Nodes and clients that know each other by name, as containers do, but without a Docker engine.

    with named_hosts(cluster) as site:
        n1, n2, n3 = site.start()
        n2.host.disconnect()
        n2.host.connect(number=22)    # its address is now 10.77.2.22
        site.names.upstream_silent = True
        shoal('--node', n2.address, 'status')

Each host is a network namespace, and each network a bridge. Inside the block, the test and all that it
starts run on the host `site.here`, in the network `default`. So Gateway, Caller and shoal() work as usual.
The machine's own network and /etc do not change, and any number of processes can each have a site."""
import collections
import contextlib
import ctypes
import ipaddress
import os
import pathlib
import selectors
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator

from harness.cluster import ANSWER_S, SLOW_S, Client, Cluster, Node, Skipped, wait_voting
from harness.regions import CLONE_NEWNET, ip

CLONE_FS, CLONE_NEWNS, CLONE_NEWPID = 0x200, 0x20000, 0x20000000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
NETWORKS = {'admin': 1, 'default': 2, 'proxy': 3}  # by the alphabet, one on each side of `default`
CLIENT_PORT, NODE_PORT = 7401, 7501
NAME_SERVER = '127.0.0.11'
ETC = {'resolv.conf': f'nameserver {NAME_SERVER}\nsearch .\n', 'hosts': '127.0.0.1 localhost\n',
       'nsswitch.conf': 'hosts: files dns\n'}
RECORD_TYPES = {4: 1, 6: 28}  # A and AAAA, by the version of IP
FOUND, NO_SUCH_NAME = 0x8180, 0x8183  # the flags of an answer

_libc = ctypes.CDLL(None, use_errno=True)


def checked(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextlib.contextmanager
def returning_to_this_network() -> Iterator[None]:
    with open('/proc/thread-self/ns/net', 'rb') as home:
        try:
            yield
        finally:
            checked(_libc.setns(home.fileno(), CLONE_NEWNET))


@contextlib.contextmanager
def first_process() -> Iterator[None]:
    """The one program that is started in this block is process 1, as in a container. The kernel drops the
    signals for which such a process has no handler. LeakSanitizer does not work there."""
    with open('/proc/thread-self/ns/pid', 'rb') as home:
        checked(_libc.unshare(CLONE_NEWPID))
        try:
            yield
        finally:
            checked(_libc.setns(home.fileno(), CLONE_NEWPID))


@contextlib.contextmanager
def own_etc(folder: pathlib.Path) -> Iterator[None]:
    """This thread, and all that it starts, sees the files of ETC in place of the machine's."""
    def go_home() -> None:
        checked(_libc.unshare(CLONE_FS))  # setns refuses a thread that shares its root with another
        checked(_libc.setns(home, CLONE_NEWNS))
        os.chdir(root)  # setns has reset both directories
        os.chroot('.')
        os.chdir(current)

    with contextlib.ExitStack() as stack:
        home, root, current = (os.open(path, os.O_RDONLY) for path in ('/proc/thread-self/ns/mnt', '/', '.'))
        for descriptor in home, root, current:
            stack.callback(os.close, descriptor)
        try:
            checked(_libc.unshare(CLONE_NEWNS))
            stack.callback(go_home)
            checked(_libc.mount(None, b'/', None, MS_REC | MS_PRIVATE, None))
        except OSError as error:
            raise Skipped(f'named hosts need root, for namespaces: {error.strerror}') from error
        folder.mkdir(exist_ok=True)
        for name, text in ETC.items():
            (folder / name).write_text(text)
            checked(_libc.mount(bytes(folder / name), f'/etc/{name}'.encode(), None, MS_BIND, None))
        yield


class Host:
    """A network namespace. `addresses` has its address in each network to which it is connected."""

    def __init__(self, site: 'Site', name: str, number: int) -> None:
        self.site, self.name, self.number = site, name, number
        self.addresses: dict[str, str] = {}
        self.running: Callable[[], bool] = lambda: True
        with returning_to_this_network():
            checked(_libc.unshare(CLONE_NEWNET))
            self.namespace = site.cleanup.enter_context(open('/proc/thread-self/ns/net', 'rb'))
        self.ip('link set lo up')

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Sockets, threads and processes that are made in this block belong to the host for good."""
        with returning_to_this_network():
            checked(_libc.setns(self.namespace.fileno(), CLONE_NEWNET))
            yield

    def ip(self, *commands: str) -> None:
        with self.entered():
            subprocess.run([ip(), '-batch', '-'], input='\n'.join(commands), text=True, timeout=SLOW_S,
                           check=True)

    def connect(self, network: str = 'default', number: int | None = None) -> None:
        """`number` ends the address, and is by default the host's own. As in Docker, the MAC address goes
        with the IP address, so no ARP cache is ever stale."""
        number, index = number or self.number, NETWORKS[network]
        address = self.site.address(network, number)
        self.site.switch.ip(f'link add v{index}-{self.number} up master br{index} type veth '
                            f'peer name eth{index} address 02:42:00:00:{index:02x}:{number:02x} '
                            f'netns /proc/{os.getpid()}/fd/{self.namespace.fileno()}')
        self.ip(f'address add {address}/{"64 nodad" if self.site.ipv6 else 24} dev eth{index}',
                f'link set eth{index} up')
        self.addresses[network] = address

    def disconnect(self, network: str = 'default') -> None:
        del self.addresses[network]
        self.ip(f'link delete eth{NETWORKS[network]}')


class NameServer(threading.Thread):
    """Like Docker's, it listens on each host's loopback, so a disconnected host still reaches it. It gives a
    running host's address in the first network, by the alphabet, that this host shares with the asker."""

    def __init__(self, hosts: dict[str, Host]) -> None:
        super().__init__(daemon=True)
        self.silent = False
        self.upstream_silent = False  # unknown names get no answer, as on a laptop that is offline
        self.delay_s = 0.
        self.answers: dict[str, list[str] | None] = {}  # these win; [] denies a name, and None is silence
        self.queries: collections.Counter[str] = collections.Counter()
        self._hosts, self._selector, self._closing = hosts, selectors.EpollSelector(), False

    def listen(self, host: Host) -> None:
        with host.entered():
            listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        listener.bind((NAME_SERVER, 53))
        self._selector.register(listener, selectors.EVENT_READ, host)

    def look_up(self, name: str, asker: Host) -> list[str] | None:
        host = self._hosts.get(name)
        addresses = sorted(host.addresses.items()) if host and host.running() else []
        found = [address for network, address in addresses if network in asker.addresses][:1]
        unknown = None if self.upstream_silent else []
        return None if self.silent else self.answers.get(name, found or unknown)

    def _answer(self, query: bytes, asker: Host) -> bytes | None:
        labels, end = [], 12
        while size := query[end]:
            labels.append(query[end + 1:][:size].decode())
            end += 1 + size
        name, wanted = '.'.join(labels), query[end + 2]
        self.queries[name] += 1
        if (found := self.look_up(name, asker)) is None:
            return None
        records = [struct.pack('>HHHIH', 0xc00c, wanted, 1, 0, len(each.packed)) + each.packed
                   for each in map(ipaddress.ip_address, found) if RECORD_TYPES[each.version] == wanted]
        header = query[:2] + struct.pack('>5H', FOUND if found else NO_SUCH_NAME, 1, len(records), 0, 0)
        return header + query[12:end + 5] + b''.join(records)

    def run(self) -> None:
        waiting = collections.deque()
        while not self._closing:
            for key, _ in self._selector.select(0.1):
                query, sender = key.fileobj.recvfrom(512)
                if answer := self._answer(query, key.data):
                    waiting.append((time.monotonic(), key.fileobj, answer, sender))
            while waiting and waiting[0][0] + self.delay_s <= time.monotonic():
                _, listener, answer, sender = waiting.popleft()
                listener.sendto(answer, sender)

    def close(self) -> None:
        self._closing = True
        self.join()
        for key in self._selector.get_map().values():
            key.fileobj.close()
        self._selector.close()


class NamedNode(Node):
    """A node on a host of its own. The test's calls use that host's loopback, so they always reach it."""
    host: Host

    @property
    def address(self) -> str:
        return f'{self.host.name}:{self.client_port}'

    def start(self, *flags: str) -> 'NamedNode':
        self.host.running = lambda: True  # It may ask for its name before Popen has returned.
        with self.host.entered():
            super().start(*flags)
        self.host.running = self.running
        return self

    def connect(self, timeout: float = ANSWER_S) -> Client:
        with self.host.entered():
            return super().connect(timeout)

    def starts(self) -> int:
        """How often it has started, as a new process or within one."""
        return self.log().count(' shoald version=')


class Site:
    """The hosts, their networks and their name server. A test may rewrite the files in `etc`."""

    def __init__(self, cluster: Cluster, cleanup: contextlib.ExitStack, ipv6: bool) -> None:
        self.cluster, self.cleanup, self.ipv6, self.etc = cluster, cleanup, ipv6, cluster.directory / 'etc'
        cleanup.enter_context(own_etc(self.etc))
        self.switch = Host(self, 'switch', 0)
        self.switch.ip(*(f'link add name br{index} up type bridge' for index in NETWORKS.values()))
        self.hosts: dict[str, Host] = {}
        self.names = NameServer(self.hosts)
        self.names.start()
        cleanup.callback(self.names.close)
        self.here = self.add_host('here')
        cleanup.enter_context(self.here.entered())

    def address(self, network: str, number: int) -> str:
        return f'fd77:{NETWORKS[network]}::{number}' if self.ipv6 else f'10.77.{NETWORKS[network]}.{number}'

    def add_host(self, name: str) -> Host:
        """It is connected to `default`. `here` has the number 10, and the others follow it."""
        host = self.hosts[name] = Host(self, name, 10 + len(self.hosts))
        self.names.listen(host)
        host.connect()
        return host

    def add_node(self, name: str, **settings: object) -> NamedNode:
        """Like Cluster.add()."""
        anywhere = '[::]' if self.ipv6 else '0.0.0.0'
        plain = self.cluster.add(name, **{
            'listen_client': f'{anywhere}:{CLIENT_PORT}', 'advertise_client': f'{name}:{CLIENT_PORT}',
            'listen_node': f'{anywhere}:{NODE_PORT}', 'advertise_node': f'{name}:{NODE_PORT}',
            'client_open': 'true', 'loops': 1, **settings})
        node = self.cluster.nodes[-1] = NamedNode(plain.directory, name, plain.settings)
        node.forbidden, node.host = plain.forbidden, self.add_host(name)
        node.host.running = node.running
        return node

    def add_group(self, count: int = 3, **settings: object) -> list[NamedNode]:
        """Like Cluster.add_group(). The nodes are called n1, n2 and so on."""
        names = [f'n{i + 1}' for i in range(count)]
        seeds = [f'{name}:{NODE_PORT}' for name in names[:3]]
        return [self.add_node(name, **{'expect': names, 'seed': seeds, **settings}) for name in names]

    def start(self, count: int = 3, **settings: object) -> list[NamedNode]:
        nodes = [node.start() for node in self.add_group(count, **settings)]
        wait_voting(nodes)
        return nodes


@contextlib.contextmanager
def named_hosts(cluster: Cluster, ipv6: bool = False) -> Iterator[Site]:
    """Its nodes end with the cluster, but cannot be reached after this block."""
    if not ip():
        raise Skipped('named hosts need root and iproute2')
    with contextlib.ExitStack() as cleanup:
        yield Site(cluster, cleanup, ipv6)
