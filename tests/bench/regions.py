#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What regions cost that are 150 ms apart, behind the packet relay: run by `tests/bench/run regions`.

The first rows have three regions, and links without a limit. The others (links.py) have one narrow link,
and run once for each share of lost packets. The rows `local` and `copy` need an idle machine.
Prints each figure beside its bounds. Exits with 1 if one misses the required bound."""
import argparse
import contextlib
import itertools
import pathlib
import signal
import statistics
import sys
import time
from collections.abc import Iterator

from steady_load import Load  # first, because it adds the folder of the harness to the path
from harness.changes import repeating
from harness.cluster import Node, Skipped, temporary_cluster, wait_until, wait_whole
from harness.regions import Wan, delaying, lag_ms, routed_around
from links import Links
from repair import PATIENCE_S, figure

ROUND_TRIP_S = 0.15
KEY_SIZE, VALUE_SIZE = 16, 1000  # `shoal bench` makes keys of that size


class Bench:
    """Each row starts and ends with all regions connected, and none lagging."""

    def __init__(self, wan: Wan, regions: list[list[Node]], arguments: argparse.Namespace) -> None:
        self.wan, self.arguments, self.nodes = wan, arguments, wan.cluster.nodes
        self.eu, self.us, self.ap = (region[0] for region in regions)
        self.buckets = (f'b{number}' for number in itertools.count(100))

    def wait_lag_below(self, ms: int) -> None:
        def caught_up() -> bool:
            time.sleep(0.1)  # a status costs the nodes some time
            return all(max(lag_ms(node).values()) < ms for node in self.nodes)
        wait_until(f'every lag is below {ms} ms', caught_up, PATIENCE_S)

    def settle(self) -> None:
        wait_whole(self.nodes)
        self.wait_lag_below(1)

    def insert(self, load: Load, count: int) -> None:
        result = load.run(f'--mode insert --bucket {next(self.buckets)} --keys {count} --requests {count}')
        assert not result['errors'], result

    def light_load(self, node: Node) -> contextlib.closing[Load]:
        return contextlib.closing(Load(node, f'--bucket light --keys 1000 --rate {self.arguments.light}'))

    def writer(self, node: Node) -> contextlib.closing[Load]:
        return contextlib.closing(Load(node, f'--value-size {VALUE_SIZE} --rate {self.arguments.rate}'))

    def row_local(self) -> Iterator[bool]:
        def compare(name: str) -> bool:
            pairs = [[load.run('--seconds 1')['p50_us'] for load in (many, one)]
                     for _ in range(self.arguments.pairs)]
            assert not many.errors.keys() - {'not_found'}, many.errors
            return figure(name, statistics.median(a / b for a, b in pairs), 'times', 1.3, 1.1,
                          f'{statistics.median(b for _, b in pairs):.0f} us alone')

        with temporary_cluster() as alone, self.light_load(alone.start()[0]) as one, \
                self.light_load(self.eu) as many:
            for load in one, many:
                load.run('--mode insert --requests 1000')
            yield compare('p50 of local_quorum over one region alone')
            self.wan.cut('eu')
            yield compare('the same during a cut')
            self.wan.heal()

    def row_each(self) -> Iterator[bool]:
        def put_s(number: int) -> float:
            begun = time.monotonic()
            self.eu.call('put', 'each', str(number), bytes(VALUE_SIZE), {'w': 'each_quorum'})
            return time.monotonic() - begun

        yield figure('p50 of an each_quorum put, in round trips',
                     statistics.median(map(put_s, range(30))) / ROUND_TRIP_S, '', 1.2, 1.05)

    def row_visible(self) -> Iterator[bool]:
        def visible_s(number: int) -> float:
            begun = time.monotonic()
            self.eu.call('put', 'visible', str(number), bytes(VALUE_SIZE))
            for node in self.us, self.ap:
                while not node.call('get', 'visible', str(number))['values']:
                    assert time.monotonic() - begun < PATIENCE_S
                    time.sleep(0.002)
            return time.monotonic() - begun

        with self.light_load(self.eu) as load, load.running('--seconds 1'):
            times = [visible_s(number) for number in range(200)]
        yield figure('p99 until a write is readable everywhere',
                     statistics.quantiles(times, n=100, method='inclusive')[-1], 's', 1, 0.15)

    def row_bytes(self) -> Iterator[bool]:
        """In both directions, with headers, gossip and at least one comparison of all partitions."""
        def crossed() -> int:
            return self.wan.bytes_between('eu', 'us') + self.wan.bytes_between('us', 'eu')

        before, count = crossed(), self.arguments.rate * self.arguments.write_seconds
        with self.writer(self.eu) as load:
            self.insert(load, count)
        self.settle()
        yield figure('bytes between two regions over bytes written',
                     (crossed() - before) / (count * (KEY_SIZE + VALUE_SIZE)), 'times', 1.4, 1.15)

    def row_converge(self) -> Iterator[bool]:
        """Both sides write all the time. The data has arrived when every node has all finished bursts,
        and the nodes know it when no lag is above a second."""
        before, burst = max(node.status()['keys'] for node in self.nodes), self.arguments.rate // 2
        with self.writer(self.eu) as one, self.writer(self.ap) as other:
            with repeating(lambda: self.insert(one, burst), lambda: self.insert(other, burst), pace_s=0):
                self.wan.cut('ap')
                time.sleep(self.arguments.cut_seconds)
                assert len(routed_around(self.ap)) == 6
                self.wan.heal()
                healed = time.monotonic()
                data_s = lag_s = 0.0
                while not (data_s and lag_s):
                    time.sleep(0.1)  # a status costs the nodes some time
                    keys, passed_s = before + one.requests + other.requests, time.monotonic() - healed
                    assert passed_s < PATIENCE_S
                    if not data_s and all(node.status()['keys'] >= keys for node in self.nodes):
                        data_s = passed_s
                    if not lag_s and all(max(lag_ms(node).values()) < 1000 for node in self.nodes):
                        lag_s = passed_s
        wait_until('every node has every key, as the lag said', lambda: all(
            node.status()['keys'] == before + one.requests + other.requests for node in self.nodes), 5)
        yield figure('time to converge over the length of the cut', data_s / self.arguments.cut_seconds,
                     'times', 1.0, 0.3, f'{data_s:.1f} s')
        yield figure('time by which the lag follows the data', lag_s - data_s, 's', 3, 1)

    def row_quiet(self) -> Iterator[bool]:
        def alarms() -> int:
            return sum(node.log().count(word) for node in self.nodes
                       for word in ('state=suspect', 'peer-silent'))

        before, seconds = alarms(), self.arguments.quiet_seconds
        with contextlib.ExitStack() as stack:
            loads = [stack.enter_context(self.light_load(node)) for node in (self.eu, self.us, self.ap)]
            for load in loads:
                stack.enter_context(load.running('--seconds 1'))
            end = time.monotonic() + seconds
            while time.monotonic() < end:  # an error of these ends the benchmark
                self.us.call('put', 'quiet', str(time.monotonic()), 'v', {'w': 'each_quorum'})
        failed = sum(load.errors.total() - load.errors['not_found'] for load in loads)
        yield figure(f'requests that fail in {seconds} s', failed, '', 0, 0)
        yield figure(f'members suspected or silent in {seconds} s', alarms() - before, '', 0, 0)


def rows_of(bench: type) -> list[str]:
    return [name.removeprefix('row_') for name in vars(bench) if name.startswith('row_')]


ROWS = rows_of(Bench) + rows_of(Links)


def measure(rows: list[str], arguments: argparse.Namespace) -> Iterator[bool]:
    if wide := [name for name in rows if name in rows_of(Bench)]:
        with temporary_cluster() as cluster, delaying(cluster, ROUND_TRIP_S * 500) as wan:
            bench = Bench(wan, wan.form('eu', 'us', 'ap'), arguments)
            for name in wide:
                bench.settle()
                yield from getattr(bench, f'row_{name}')()
    control = pathlib.Path('/proc/sys/net/ipv4/tcp_congestion_control').read_text().strip()
    for percent, name in itertools.product(arguments.loss or [0, 1], rows):
        if name in rows_of(Links):
            print(f'# {name}, with {percent:g} % loss and {control}', flush=True)
            with temporary_cluster() as cluster, delaying(cluster, ROUND_TRIP_S * 500) as wan:
                wan.lose(percent / 100)
                yield from getattr(Links(wan, arguments), f'row_{name}')()


def main() -> None:
    parser = argparse.ArgumentParser(prog='tests/bench/run regions', description=__doc__)
    parser.add_argument('rows', nargs='*', metavar='ROW', help=f'of {", ".join(ROWS)} (all)')
    parser.add_argument('--pairs', type=int, default=7, help='local: pairs of runs (%(default)s)')
    parser.add_argument('--light', type=int, default=300,
                        help='local, visible, quiet: requests a second in a region (%(default)s)')
    parser.add_argument('--rate', type=int, default=1000,
                        help='bytes, converge: puts a second in a region (%(default)s)')
    parser.add_argument('--write-seconds', type=int, default=25, help='bytes (%(default)s)')
    parser.add_argument('--cut-seconds', type=int, default=30, help='converge (%(default)s)')
    parser.add_argument('--quiet-seconds', type=int, default=40,
                        help='quiet (%(default)s); the published figure takes 600')
    parser.add_argument('--loss', type=float, action='append', metavar='PERCENT',
                        help='of the packets on the narrow link; may be repeated (0 and 1)')
    parser.add_argument('--mbit', type=float, default=10, help='the rate of the narrow link (%(default)s)')
    parser.add_argument('--copy-mbit', type=float, default=200, help='that for copy, remove (%(default)s)')
    parser.add_argument('--wan-rate', help="the nodes' setting, behind the narrow link (their default)")
    parser.add_argument('--gap-seconds', type=int, default=30,
                        help='gap: how long it is watched at most (%(default)s)')
    arguments = parser.parse_args()
    for name in set(arguments.rows) - set(ROWS):
        parser.error(f'there is no row "{name}"; choose from {", ".join(ROWS)}')
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    try:
        met = list(measure(arguments.rows or ROWS, arguments))
    except Skipped as reason:
        sys.exit(str(reason))
    sys.exit(0 if all(met) else 1)


if __name__ == '__main__':
    main()
