# SPDX-License-Identifier: Apache-2.0
"""The ways in which nodes can ail, and what the clients notice of each. faults/test_ailments.py checks
that, and tests/bench/ailments.py publishes it.

All traffic passes the packet relay (regions.py). Each node is a site, and the clients are another."""
import collections
import contextlib
import dataclasses
import errno
import itertools
import os
import pathlib
import resource
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterable
from typing import Any

from harness import last_release, mixed_load
from harness.admin import give_admin_port, metrics
from harness.cluster import (SLOPPY_UNSYNCED, Cluster, Node, Skipped, free_port, shoald, temporary_cluster,
                             wait_until, wait_voting, wait_whole)
from harness.control_groups import processor_group
from harness.faults import Faults
from harness.full_disks import disk, take_free_space
from harness.regions import Wan, delaying, ip

GRACE_S = 5  # after the ailment has begun, requests do not count for so long
COUNTED_S = 6
SETTINGS = {'partitions': 64, 'segment_bytes': '1 MiB', 'client_open': True}
SLOW_REPAIR = {'repair_bytes_per_second': '16 KiB'}
HANG_MS = 60000
CONNECTIONS_MAX = 50
LATE_S = 0.09  # just below the delay of the node that answers late
PEER_READS = 'shoal_peer_operations_total{operation="read",outcome="done"}'
FAR_MS = 12.5  # each way


class Ward:
    """A cluster whose last nodes are about to ail. `victim` is the very last one."""

    def __init__(self, cluster: Cluster, wan: Wan, size: int, count: int,
                 stack: contextlib.ExitStack) -> None:
        self.cluster, self.wan, self.stack = cluster, wan, stack
        self.nodes = [self._add(name) for name in 'abcde'[:size]]
        self.others, self.victims, self.victim = self.nodes[:-count], self.nodes[-count:], self.nodes[-1]
        self.faults = {node: Faults(node) for node in self.victims}
        for node in self.nodes:
            node.settings.update(expect=[each.name for each in self.nodes],
                                 seed=[each.settings['listen_node'] for each in self.nodes])

    def _add(self, name: str) -> Node:
        port, address = free_port(), f'{self.wan.host(name)}:{free_port()}'
        node = self.cluster.add(name, listen_node=address, advertise_node=address, **SETTINGS,
                                listen_client=f'0.0.0.0:{port}',
                                advertise_client=f'{self.wan.host_for("clients", name)}:{port}')
        return give_admin_port(node)

    def kill(self) -> None:
        for node in self.victims:
            if node.running():
                node.kill()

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
        """Changes all lines from and to the victims, also those of the clients."""
        names = {node.name for node in self.victims}
        for sites in itertools.permutations(self.wan.sites, 2):
            for name, value in fields.items() if names & {*sites} else ():
                setattr(self.wan.line(*sites), name, value)

    def drop_tcp(self, selector: str, action: str = 'add') -> None:
        """Like a firewall that sends no refusal. `selector` has words of `ip rule`."""
        pathlib.Path('/proc/sys/net/ipv4/ip_early_demux').write_text('0')  # It would bypass the rule.
        subprocess.run([ip(), *f'rule {action} pref 0 iif wan ipproto tcp {selector} blackhole'.split()],
                       check=True)


Step = tuple[float, Callable[[], object]]  # a pause in seconds, and what follows it


@dataclasses.dataclass(frozen=True)
class Ailment:
    text: str  # in AILMENTS, it completes "The node ..."
    begin: Callable[[Ward], list[Step] | None]  # may return steps, which are repeated until the end
    prepare: Callable[[Ward], object] = lambda ward: None  # before the nodes start
    # The outcomes by which it stays worse than a kill. deploy/manual/operate/unfit-nodes.md says why.
    worse: str = ''
    count: int = 1  # of the nodes that ail
    must_wait: float = 0  # the share of the requests that cannot be answered without a late node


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
    for node in ward.victims:
        node.settings['data_dir'] = disk(ward.stack, ward.cluster, node.name, 32)


def fill_disk(ward: Ward) -> None:
    for node in ward.victims:
        take_free_space(node)


def make_read_only(ward: Ward) -> None:
    ward.victim.stop()
    ward.faults[ward.victim].no_space = errno.ENOSPC
    ward.victim.start()
    wait_until('it is read-only', lambda: ward.victim.status()['read_only'])


def delay_disk(ward: Ward, write_ms: int, sync_ms: int) -> None:
    for faults in ward.faults.values():
        faults.write_ms, faults.sync_ms = write_ms, sync_ms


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
    """The node ends if it must save its state, for example after a comparison with its peers. That is rare,
    and the run then tests only a dead node."""
    def allow_that_end() -> None:
        if 'file-replace-failed file=state error="Too many open files"' in ward.victim.log():
            assert ward.victim.wait_ended() == 1

    ward.stack.callback(allow_that_end)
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


def spread_out(ward: Ward, *zones: str) -> None:
    """Each zone is a string of its nodes' names. The clients are near all of them."""
    for zone in zones:
        for node in ward.nodes:
            if node.name in zone:
                node.settings['zone'] = zone
            else:
                for name in zone:
                    ward.wan.delay_between(name, node.name, FAR_MS)


def weaken(ward: Ward) -> None:
    ward.victim.group = ward.stack.enter_context(processor_group(10))


AILMENTS = {
    'killed': Ailment('is killed', Ward.kill),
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
                          worse='unknown stale unavailable'),
    'long_pauses': Ailment('is paused for 900 ms of each second', lambda ward: stutter(ward, 0.9, 0.1)),
    'pauses': Ailment('is paused for 400 ms in 600', lambda ward: stutter(ward, 0.4, 0.2)),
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

# These have five nodes. Some trouble is unavoidable here, so they are judged by comparison.
WIDE_SIZE = 5
WIDE_AILMENTS = {
    'two_full': Ailment('Two disks are full', fill_disk, use_small_disk, count=2),
    'most_full': Ailment('Four disks are full', fill_disk, use_small_disk, count=4),
    'all_full': Ailment('All disks are full', fill_disk, use_small_disk, count=5),
    # Every scan needs one of the two, and so do the six other requests with a quorum in mixed_load.MIX,
    # for the three keys in ten that both own. After a kill, fallbacks take those writes without waiting.
    'two_late': Ailment('Two nodes answer 100 ms late', AILMENTS['late'].begin, count=2,
                        must_wait=0.1 + 0.6 * 0.3),
    'most_slow_syncs': Ailment('Four disks take 600 ms to sync', lambda ward: delay_disk(ward, 0, 600),
                               count=4),
    'far_zones': Ailment('Three zones are 25 ms apart', lambda ward: None,
                         lambda ward: spread_out(ward, 'ab', 'cd', 'e')),
    'far_node': Ailment('One node is 25 ms from the others', lambda ward: None,
                        lambda ward: spread_out(ward, 'abcd', 'e')),
    'weak_node': Ailment('One node has a tenth of a core', lambda ward: None, weaken),
}


@dataclasses.dataclass
class Observation:
    requests: list[mixed_load.Request]
    served: list[int]  # the clients' requests at each running node, if they were counted
    read: list[int]  # the reads that it has done for other nodes
    reasons: set[str]  # for which some node was unfit at the end

    def bad_share(self) -> float:
        """Of the requests that failed or were stale."""
        return sum(request.outcome != 'ok' for request in self.requests) / len(self.requests)

    def troubled_share(self) -> float:
        """Includes the late requests. It is that of the median second, because a pause of the whole
        machine makes all requests of one second late."""
        seconds = collections.defaultdict(list)
        for request in self.requests:
            seconds[int(request.began - self.requests[0].began)].append(
                request.outcome != 'ok' or request.seconds >= LATE_S)
        return statistics.median_low(statistics.fmean(each) for each in seconds.values())

    def busiest_shares(self) -> list[float]:
        """The largest share that one node has of `served`, and of `read`."""
        return [max(counts, default=0) / max(sum(counts), 1) for counts in (self.served, self.read)]


def repeat(steps: list[Step], end: float) -> None:
    """The last round is hurried but complete, so that it leaves no node paused."""
    while steps and time.monotonic() < end:
        for pause_s, action in steps:
            time.sleep(max(0, min(pause_s, end - time.monotonic())))
            action()


def total(series: dict[str, float], prefix: str) -> int:
    return round(sum(value for name, value in series.items()
                     if name.startswith(prefix) and 'method="ping"' not in name))


def observe(cluster: Cluster, ailment: Ailment, size: int, settings: dict[str, Any],
            program: pathlib.Path | None = None, with_metrics: bool = False) -> Observation:
    """What happens from GRACE_S after the ailment on. `program` replaces today's shoald. Only an ailment
    without steps, whose nodes still answer, can be observed with its metrics."""
    before, after = [], []
    with delaying(cluster, 0) as wan, contextlib.ExitStack() as stack:
        ward = Ward(cluster, wan, size, ailment.count, stack)
        ailment.prepare(ward)
        stack.callback(ward.kill)  # They could not stop in order.
        for node in ward.nodes:
            node.program = program or node.program
            node.settings.update(settings)
            node.start()
        wait_voting(ward.nodes)
        with mixed_load.running(cluster, ward.nodes) as load:
            steps = ailment.begin(ward)
            counts_from = time.monotonic() + GRACE_S
            load.uses_old_keys, load.ends = True, counts_from + COUNTED_S
            repeat(steps or [], load.ends)
            for found, at in ((before, counts_from), (after, load.ends)) if with_metrics else ():
                time.sleep(max(0, at - time.monotonic()))
                found += [metrics(node) for node in ward.nodes if node.running()]
    served, read = ([total(last, prefix) - total(first, prefix) for first, last in zip(before, after)]
                    for prefix in ('shoal_requests_total', PEER_READS))
    reasons = {name.split('"')[1] for series in after for name, value in series.items()
               if name.startswith('shoal_node_unfit') and value}
    return Observation([request for request in load.requests if request.began >= counts_from], served, read,
                       reasons)


def compare(ailment: Ailment, with_last: bool = True) -> dict[str, Observation]:
    """Observes a wide ailment with today's nodes, with those of the last release, and with the same
    nodes killed instead. The clients are always today's. All nodes have sloppy quorums and no syncs."""
    runs: dict[str, tuple[Ailment, pathlib.Path | None]] = {'today': (ailment, None)}
    if with_last:
        tree = last_release.built(os.environ['BUILD'], last_release.LAST)
        if not tree:
            raise Skipped("git's history with the last release is missing")
        runs['last release'] = ailment, tree / 'build' / last_release.SHOALD
    runs['killed'] = dataclasses.replace(ailment, begin=Ward.kill), None
    found = {}
    for name, (each, program) in runs.items():
        with temporary_cluster() as cluster:
            found[name] = observe(cluster, each, WIDE_SIZE, SLOPPY_UNSYNCED, program, with_metrics=True)
    return found
