# SPDX-License-Identifier: Apache-2.0
"""The ways in which one node can ail, and what the clients notice of each. faults/test_ailments.py checks
the counts, and tests/bench/ailments.py publishes them together with the times.

All traffic passes the packet relay (regions.py). Each node is a site, and the clients are another."""
import contextlib
import dataclasses
import errno
import itertools
import pathlib
import resource
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import Any

from harness import mixed_load
from harness.cluster import Cluster, Node, free_port, shoald, wait_until, wait_voting, wait_whole
from harness.faults import Faults
from harness.full_disks import disk
from harness.regions import Wan, delaying, ip

GRACE_S = 5  # after the ailment has begun, requests do not count for so long
COUNTED_S = 6
SETTINGS = {'partitions': 64, 'segment_bytes': '1 MiB', 'client_open': True}
SLOW_REPAIR = {'repair_bytes_per_second': '16 KiB'}
HANG_MS = 60000
CONNECTIONS_MAX = 50


class Ward:
    """A cluster whose last node is about to ail."""

    def __init__(self, cluster: Cluster, wan: Wan, size: int, stack: contextlib.ExitStack) -> None:
        self.cluster, self.wan, self.stack = cluster, wan, stack
        self.nodes = [self._add(name) for name in 'abcde'[:size]]
        *self.others, self.victim = self.nodes
        self.faults = Faults(self.victim)
        for node in self.nodes:
            node.settings.update(expect=[each.name for each in self.nodes],
                                 seed=[each.settings['listen_node'] for each in self.nodes])

    def _add(self, name: str) -> Node:
        port, address = free_port(), f'{self.wan.host(name)}:{free_port()}'
        return self.cluster.add(name, listen_node=address, advertise_node=address, **SETTINGS,
                                listen_client=f'0.0.0.0:{port}',
                                advertise_client=f'{self.wan.host_for("clients", name)}:{port}')

    def restart(self, **settings: Any) -> None:
        self.victim.stop()
        self.victim.settings.update(settings)
        self.victim.start()

    def fill(self, count: int, value: bytes, prefix: str = '') -> None:
        with self.others[0].connect() as client:
            for first in range(0, count, 250):
                client.pipeline([('put', 'filler', f'{prefix}{first + i}', value) for i in range(250)])

    def cut(self, sources: Iterable[Node], targets: Iterable[Node]) -> None:
        for source, target in itertools.product(sources, targets):
            self.wan.line(source.name, target.name).cut = 1

    def shape(self, **fields: int) -> None:
        """Changes all lines from and to the victim, also those of the clients."""
        for site in {*self.wan.sites} - {self.victim.name}:
            for line in self.wan.line(site, self.victim.name), self.wan.line(self.victim.name, site):
                for name, value in fields.items():
                    setattr(line, name, value)

    def drop_tcp(self, selector: str, action: str = 'add') -> None:
        """Like a firewall that sends no refusal. `selector` has words of `ip rule`."""
        pathlib.Path('/proc/sys/net/ipv4/ip_early_demux').write_text('0')  # It would bypass the rule.
        subprocess.run([ip(), *f'rule {action} pref 0 iif wan ipproto tcp {selector} blackhole'.split()],
                       check=True)


Step = tuple[float, Callable[[], object]]  # a pause in seconds, and what follows it


@dataclasses.dataclass(frozen=True)
class Ailment:
    text: str  # completes "The node ..."
    begin: Callable[[Ward], list[Step] | None]  # may return steps, which are repeated until the end
    prepare: Callable[[Ward], object] = lambda ward: None  # before the nodes start
    # The outcomes by which it stays worse than a kill. deploy/manual/operate/unfit-nodes.md says why.
    worse: str = ''


def cut_off_from(ward: Ward, others: list[Node]) -> None:
    ward.cut([ward.victim], others)
    ward.cut(others, [ward.victim])


def stop_its_dials(ward: Ward) -> None:
    for node in ward.others:
        ward.drop_tcp(f'from {ward.wan.host(ward.victim.name)} dport {node.node_port}')


def change_key(ward: Ward) -> None:
    path = ward.cluster.directory / 'other.key'
    assert shoald('--make-key', path).returncode == 0
    ward.restart(cluster_key_file=path)


def fill_memory(ward: Ward) -> None:
    for number in itertools.count():
        before = ward.victim.status()['keys']
        ward.fill(1000, b'', f'{number}.')
        if ward.victim.status()['keys'] < before + 10:
            return


def use_small_disk(ward: Ward) -> None:
    ward.victim.settings['data_dir'] = disk(ward.stack, ward.cluster, ward.victim.name, 32)


def fill_disk(ward: Ward) -> None:
    with contextlib.suppress(OSError), open(ward.victim.settings['data_dir'].parent / 'filler', 'wb') as file:
        while file.write(bytes(1 << 16)):
            pass


def make_read_only(ward: Ward) -> None:
    ward.victim.stop()
    ward.faults.no_space = errno.ENOSPC
    ward.victim.start()
    wait_until('it is read-only', lambda: ward.victim.status()['read_only'])


def delay_disk(ward: Ward, write_ms: int, sync_ms: int) -> None:
    ward.faults.write_ms, ward.faults.sync_ms = write_ms, sync_ms


def stall_disk(ward: Ward) -> list[Step]:
    """Each call that begins in the first moment takes the three seconds."""
    return [(GRACE_S + 1, lambda: delay_disk(ward, 3000, 3000)), (0.3, lambda: delay_disk(ward, 0, 0)),
            (16 - GRACE_S - 1.3, lambda: None)]


def stutter(ward: Ward, paused_s: float, running_s: float) -> list[Step]:
    return [(running_s, lambda: ward.victim.process.send_signal(signal.SIGSTOP)),
            (paused_s, ward.victim.resume)]


def shut_clients_out(ward: Ward, exhaust: Callable[[], object], **settings: Any) -> None:
    """The node restarts, and has no room left by the time that its clients connect again."""
    ward.victim.stop()
    ward.drop_tcp(f'dport {ward.victim.client_port}')
    ward.victim.settings.update(settings)
    ward.victim.start()
    wait_whole(ward.nodes)  # Its connection stays open.
    exhaust()
    ward.drop_tcp(f'dport {ward.victim.client_port}', 'delete')


def take_descriptors(ward: Ward) -> None:
    shut_clients_out(ward, lambda: resource.prlimit(ward.victim.pid, resource.RLIMIT_NOFILE, (3, 3)))


def take_connections(ward: Ward) -> None:
    def exhaust() -> None:
        for _ in range(CONNECTIONS_MAX):
            ward.stack.enter_context(ward.victim.connect())
    shut_clients_out(ward, exhaust, connections_max=CONNECTIONS_MAX)


def silence_client_port(ward: Ward) -> None:
    """A socket that nobody reads takes the node's place, like a proxy that hangs."""
    host, _, port = ward.victim.settings['advertise_client'].partition(':')
    ward.restart(listen_client=f'127.0.0.1:{port}')
    ward.stack.enter_context(socket.create_server((host, int(port)), backlog=4096))


def slow_repair_down(ward: Ward) -> None:
    for node in ward.nodes:
        node.settings.update(SLOW_REPAIR)


def come_back(ward: Ward, wiped: bool) -> None:
    ward.victim.stop()
    ward.fill(2000, bytes(1000))
    if wiped:
        ward.victim.wipe()
    ward.victim.start()


AILMENTS = {
    'killed': Ailment('is killed', lambda ward: ward.victim.kill()),
    'memory_full': Ailment('has filled its memory', fill_memory,
                           lambda ward: ward.victim.settings.update(memory_max='4 MiB')),
    'disk_full': Ailment('has a disk that another program has filled', fill_disk, use_small_disk),
    'read_only': Ailment('is read-only', make_read_only),
    'slow_disk': Ailment('has a disk that takes 200 ms for each call',
                         lambda ward: delay_disk(ward, 200, 200)),
    'hung_disk': Ailment('has a disk that hangs', lambda ward: delay_disk(ward, HANG_MS, HANG_MS),
                         worse='unknown'),
    'hung_syncs': Ailment('has a disk that hangs in syncs', lambda ward: delay_disk(ward, 0, HANG_MS)),
    'stalling_disk': Ailment('has a disk that stalls for 3 s in 16', stall_disk, worse='unknown'),
    'cut_off': Ailment('is cut off from the nodes, but not from the clients',
                       lambda ward: cut_off_from(ward, ward.others)),
    'cannot_send': Ailment('cannot send to the nodes', lambda ward: ward.cut([ward.victim], ward.others)),
    'cannot_receive': Ailment('cannot receive from the nodes',
                              lambda ward: ward.cut(ward.others, [ward.victim])),
    'cannot_dial': Ailment('has a firewall that stops its connections to the nodes', stop_its_dials),
    'closed_port': Ailment('has a firewall that closes its node port',
                           lambda ward: ward.drop_tcp(f'dport {ward.victim.node_port}')),
    'broken_link': Ailment('is cut off from one other node',
                           lambda ward: cut_off_from(ward, ward.others[:1])),
    'wrong_key': Ailment('has the wrong cluster key', change_key),
    'late': Ailment('answers 100 ms late', lambda ward: ward.shape(delay_ns=50_000_000)),
    'some_loss': Ailment('loses 10 % of its packets', lambda ward: ward.shape(loss_ppm=100_000),
                         worse='unknown stale'),
    'heavy_loss': Ailment('loses 30 % of its packets', lambda ward: ward.shape(loss_ppm=300_000),
                          worse='unknown stale'),
    'long_pauses': Ailment('is paused for 900 ms of each second', lambda ward: stutter(ward, 0.9, 0.1)),
    'short_pauses': Ailment('is paused for 80 ms in 100', lambda ward: stutter(ward, 0.08, 0.02)),
    'crashes': Ailment('crashes every 3 s', lambda ward: [(0, ward.victim.kill), (0, ward.victim.start),
                                                          (3, lambda: None)], worse='unknown'),
    'no_descriptor': Ailment('has no free descriptor', take_descriptors),
    'no_connection': Ailment('is at `connections_max`', take_connections),
    'silent_port': Ailment('accepts clients, but never answers them', silence_client_port),
    'wiped': Ailment('was wiped, and refills slowly', lambda ward: come_back(ward, True), slow_repair_down),
    'behind': Ailment('has missed many writes, and catches up slowly', lambda ward: come_back(ward, False),
                      slow_repair_down),
}


def repeat(steps: list[Step], end: float) -> None:
    """The last round is hurried but complete, so that it leaves no node paused."""
    while steps and time.monotonic() < end:
        for pause_s, action in steps:
            time.sleep(max(0, min(pause_s, end - time.monotonic())))
            action()


def observe(cluster: Cluster, ailment: Ailment, size: int) -> list[mixed_load.Request]:
    """The requests that began from GRACE_S after the ailment on."""
    with delaying(cluster, 0) as wan, contextlib.ExitStack() as stack:
        ward = Ward(cluster, wan, size, stack)
        ailment.prepare(ward)
        for node in ward.nodes:
            node.start()
        wait_voting(ward.nodes)
        stack.callback(lambda: ward.victim.running() and ward.victim.kill())  # It could not stop in order.
        with mixed_load.running(cluster, ward.nodes) as load:
            steps = ailment.begin(ward)
            counts_from = time.monotonic() + GRACE_S
            load.uses_old_keys, load.ends = True, counts_from + COUNTED_S
            repeat(steps or [], load.ends)
    return [request for request in load.requests if request.began >= counts_from]
