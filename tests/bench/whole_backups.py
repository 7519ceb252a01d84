#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What a backup's cut costs the writes beside it, and what they cost the backup.

    waits     the longest write during each backup and after it, beside transfers
    loads     a backup's time and memory beside each kind of load, and the same with release 0.15
    long      a pass that a proxy slows down, beside writes to distinct registers
    regions   the pause and a backup's time in three distant regions; needs root

Beside each backup, one client renews a lock with a timeout of 200 ms, or between regions with the default.
It exits with 1 if a backup of this release is marked or lacks its cut, or if a renewal fails during one."""
import argparse
import contextlib
import dataclasses
import functools
import json
import multiprocessing
import os
import pathlib
import random
import re
import select
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from typing import Any

import msgpack

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.bank import transfer  # noqa: E402
from harness.cluster import (SHOAL, SHOALD, Cluster, Node, patiently, temporary_cluster,  # noqa: E402
                             wait_voting)
from harness.last_release import SHOALD as NODE_IN_BUILD, TOOL as TOOL_IN_BUILD  # noqa: E402
from harness.old_programs import old_tree  # noqa: E402
from harness.proxy import Proxy  # noqa: E402
from harness.regions import delaying  # noqa: E402

PARTITIONS, WORKERS = 256, 4  # the tool's pass has one request for each partition, and makes four at once
BATCH = 50
Request = tuple[str, list[Any]]
Call = tuple[float, float, bool]  # when it was sent and answered, and whether it has succeeded


@dataclasses.dataclass
class Load:
    request: Callable[[int], Request]  # by its number
    rate: float                        # requests a second
    window: int = 1000                 # at most so many are under way
    writes: int = 1                    # in each request


def transfers(_: int) -> Request:
    return 'register_commit', [transfer('bank', [f'{key:08}' for key in random.sample(range(5000), 2)])]


def distinct(number: int) -> Request:
    return 'register_put_many', ['new', [[f'{number}/{key}', 'v' * 100] for key in range(BATCH)]]


def large(number: int) -> Request:
    return 'register_put', ['large', str(number % 400), os.urandom(256 << 10)]


def renewal(options: dict[str, int], _: int) -> Request:
    return 'register_put', ['locks', 'leader', 'me', options]


def has_succeeded(error: Any, result: Any) -> bool:
    return not error and not any('error' in each for each in result.get('results', ()))


def send(ports: list[int], load: Load, pipe: Connection) -> None:
    """Within its window it does not wait for answers, so a pause does not lower the rate."""
    unpackers = {socket.create_connection(('127.0.0.1', port)): msgpack.Unpacker() for port in ports}
    links, begun = list(unpackers), time.monotonic()
    sent: list[float] = []
    calls: list[Call] = []
    for link in links:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    while not pipe.poll() or len(calls) < len(sent):
        while len(sent) < min((time.monotonic() - begun) * load.rate, len(calls) + load.window) \
                and not pipe.poll():
            packed = msgpack.packb([0, len(sent), *load.request(len(sent))])
            sent.append(time.monotonic())
            links[len(sent) % len(links)].sendall(packed)
        for link in select.select(links, [], [], 0.002)[0]:
            unpackers[link].feed(link.recv(1 << 16))
            now = time.monotonic()
            calls += [(sent[number], now, has_succeeded(*answer)) for _, number, *answer in unpackers[link]]
    pipe.send(calls)


@contextlib.contextmanager
def sending(nodes: list[Node], load: Load) -> Iterator[list[Call]]:
    """The list is filled at the end."""
    calls: list[Call] = []
    ours, theirs = multiprocessing.Pipe()
    sender = multiprocessing.Process(target=send, args=([node.client_port for node in nodes], load, theirs))
    sender.start()
    try:
        time.sleep(2)
        yield calls
    finally:
        ours.send(None)
        calls += ours.recv()
        sender.join()


def renewing(node: Node, **options: int) -> contextlib.AbstractContextManager[list[Call]]:
    return sending([node], Load(functools.partial(renewal, options), 200, window=1))


@dataclasses.dataclass
class Taken:
    report: dict[str, Any]
    begun: float
    ended: float
    peak_mib: float

    def during(self, calls: list[Call], after_s: float = 0) -> list[Call]:
        """With `after_s`, those in so many seconds after the backup."""
        first, last = (self.ended, self.ended + after_s) if after_s else (self.begun, self.ended)
        return [call for call in calls if call[1] >= first and call[0] <= last]

    def tell(self, title: str, renewals: list[Call], more: str = '') -> bool:
        report, during = self.report, self.during(renewals)
        failed = sum(not good for *_, good in during)
        state = 'MARKED' if report['may_be_torn'] or report['may_lack_registers'] else \
            'one moment' if report.get('one_moment') else 'no cut'
        print(f'  {title}: {report["keys"]:,} keys in {report["seconds"]:.1f} s and {self.peak_mib:.0f} MiB, '
              f'{state}; {report["holds"]} pauses of at most {report["held_ms"]} ms; longest renewal '
              f'{longest_ms(during):.0f} ms, {failed} failed{more}', flush=True)
        return state == 'one moment' and not failed


def take(tool: str, directory: pathlib.Path, *flags: str) -> Taken:
    peak_kib, begun = 0, time.monotonic()
    with subprocess.Popen([tool, 'backup', directory, '--json', *flags], stdout=subprocess.PIPE) as process:
        while process.poll() is None:
            found = re.search(r'VmHWM:\s*(\d+)', pathlib.Path(f'/proc/{process.pid}/status').read_text())
            peak_kib = int(found[1]) if found else peak_kib
            time.sleep(0.02)
        return Taken(json.loads(process.communicate()[0]), begun, time.monotonic(), peak_kib / 1024)


def longest_ms(calls: list[Call]) -> float:
    return 1000 * max((end - start for start, end, _ in calls), default=0)


def rate_text(taken: Taken, calls: list[Call], load: Load) -> str:
    good = sum(good for *_, good in taken.during(calls))
    return f'; beside {good * load.writes / (taken.ended - taken.begun):,.0f} writes a second'


def fill(node: Node, count: int) -> None:
    def put_missing(keys: list[str]) -> bool:
        results = node.call('register_put_many', 'other', [[key, 'v' * 100] for key in keys])['results']
        keys[:] = [key for key, result in zip(keys, results) if 'version' not in result]
        return not keys

    for at in range(0, count, 500):
        patiently(put_missing, [f'{number:08}' for number in range(at, min(at + 500, count))], wanted=bool)


def start(cluster: Cluster, registers: int, program: str = SHOALD) -> list[Node]:
    """Both releases get the same defaults, and have had a transaction."""
    nodes = cluster.add_group('abc', loops=1, partitions=PARTITIONS, default_dw=1,
                              default_consistency='local_quorum')
    for node in nodes:
        node.program = program
        node.start()
    wait_voting(nodes)
    fill(nodes[0], registers)
    nodes[0].call('register_commit', transfer())
    return nodes


def measure_waits(flags: argparse.Namespace) -> Iterator[bool]:
    with temporary_cluster() as cluster:
        nodes, backups = start(cluster, flags.registers), []
        with sending(nodes, Load(transfers, flags.transfers)) as commits, \
                renewing(nodes[1], timeout_ms=200) as renewals:
            for _ in range(flags.backups):
                backups.append(take(SHOAL, cluster.directory / 'backups', '--node', nodes[0].address))
                time.sleep(5)
    print(f'{sum(not good for *_, good in commits)} of {len(commits):,} transfers failed')
    for number, taken in enumerate(backups, 1):
        yield taken.tell(f'backup {number}', renewals,
                         f'; longest transfer {longest_ms(taken.during(commits)):.0f} ms, '
                         f'and {longest_ms(taken.during(commits, after_s=5)):.0f} ms afterwards')


def beside(kind: str, load: Load, programs: tuple[str, str],
           registers: int) -> tuple[list[Taken], list[Call], list[Call]]:
    """Takes a full backup and an incremental one. Also returns the calls of the load, and the renewals.
    Beside new keys it takes only the full one, because the next would not have the same work in both
    releases: 0.15 has already saved half of the keys that came during the first."""
    with temporary_cluster() as cluster, ThreadPoolExecutor(1) as other:
        nodes, backups = start(cluster, registers, programs[0]), []
        if kind == 'absent':
            nodes.pop().kill()
        with sending(nodes, load) as calls, renewing(nodes[1], timeout_ms=200) as renewals:
            for _ in range(1 if load.request is distinct else 2):
                second = other.submit(take, programs[1], cluster.directory / 'second', '--node',
                                      nodes[1].address) if kind == 'backup' else None
                backups.append(take(programs[1], cluster.directory / 'first', '--node', nodes[0].address))
                backups += [second.result()] if second else []
    return backups, calls, renewals


def measure_loads(flags: argparse.Namespace) -> Iterator[bool]:
    usual = Load(transfers, flags.transfers)
    loads = {'transfers': usual, 'absent': usual, 'backup': usual,
             'distinct': Load(distinct, flags.writes / BATCH, writes=BATCH),
             'import': Load(distinct, float('inf'), window=20, writes=BATCH),
             'large': Load(large, float('inf'), window=4)}
    old = flags.old or old_tree() / 'build'
    releases = {'0.15': (str(old / NODE_IN_BUILD), str(old / TOOL_IN_BUILD)), 'now': (SHOALD, SHOAL)}
    for kind in flags.loads:
        print(f'beside the load "{kind}"')
        seconds = {}
        for release, programs in releases.items():
            backups, calls, renewals = beside(kind, loads[kind], programs, flags.registers)
            seconds[release] = sum(taken.report['seconds'] for taken in backups)
            for taken in backups:
                yield taken.tell(f'{release}, backup {taken.report["number"]}', renewals,
                                 rate_text(taken, calls, loads[kind])) or release == '0.15'
        print(f'  {seconds["now"] / seconds["0.15"]:.2f} times as long as in 0.15')


def measure_long(flags: argparse.Namespace) -> Iterator[bool]:
    def slow_down(result: dict[str, object]) -> None:
        if 'pause_ms' in result and time.monotonic() < until:
            result['pause_ms'] = 1000 * flags.pass_seconds * WORKERS // (PARTITIONS - WORKERS)

    load = Load(distinct, flags.writes / BATCH, writes=BATCH)
    with temporary_cluster() as cluster:
        nodes = start(cluster, 0)
        proxy = Proxy(nodes[0])
        with sending(nodes, load) as calls, renewing(nodes[1], timeout_ms=200) as renewals:
            until, proxy.edit = time.monotonic() + flags.pass_seconds, slow_down
            taken = take(SHOAL, cluster.directory / 'backups', '--node', proxy.address, '--no-route')
    yield taken.tell(f'a pass of {flags.pass_seconds} s', renewals, rate_text(taken, calls, load))


def measure_regions(flags: argparse.Namespace) -> Iterator[bool]:
    for round_trip_ms in flags.round_trips:
        with temporary_cluster() as cluster, delaying(cluster, round_trip_ms / 2) as wan:
            (eu, *_), (us, *_), _ = wan.form('eu', 'us', 'ap', loops=1, partitions=PARTITIONS)
            load = Load(transfers, flags.transfers / 20)
            with sending([eu, us], load) as commits, renewing(us) as renewals:
                taken = take(SHOAL, cluster.directory / 'backups', '--node', eu.address)
                time.sleep(5)
            cluster.end()
        yield taken.tell(f'{round_trip_ms} ms between regions', renewals,
                         f'; longest transfer {longest_ms(taken.during(commits)):.0f} ms, '
                         f'and {longest_ms(taken.during(commits, after_s=5)):.0f} ms afterwards')


def main() -> None:
    parts = {'waits': measure_waits, 'loads': measure_loads, 'long': measure_long, 'regions': measure_regions}
    kinds = ['transfers', 'absent', 'backup', 'distinct', 'import', 'large']
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('parts', nargs='*', metavar='PART', default=['waits'])
    parser.add_argument('--registers', type=int, default=1_000_000, help='that nobody writes')
    parser.add_argument('--backups', type=int, default=6, help='for the part waits')
    parser.add_argument('--transfers', type=int, default=1000, help='a second; in regions, a twentieth')
    parser.add_argument('--writes', type=int, default=10_000, help='to distinct registers, a second')
    parser.add_argument('--pass-seconds', type=int, default=600, help='at most 600')
    parser.add_argument('--loads', nargs='+', choices=kinds, default=kinds)
    parser.add_argument('--round-trips', type=int, nargs='+', default=[40, 150], metavar='MS')
    parser.add_argument('--old', type=pathlib.Path, metavar='BUILD',
                        help='a build directory of 0.15; the default is an unoptimised one')
    flags = parser.parse_args()
    if unknown := set(flags.parts) - set(parts):
        parser.error(f'there is no part {unknown.pop()}')
    sys.exit(not all([good for part in flags.parts for good in parts[part](flags)]))


if __name__ == '__main__':
    main()
