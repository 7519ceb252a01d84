#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares Shoal with Valkey and Kvrocks under YCSB's workloads A, B and C, and with etcd under
conditional writes. Each store keeps three copies on disk, so TMPDIR must lie on one.

It needs valkey-server, kvrocks and etcd on the PATH. If you have micromamba, tests/bench/run installs the
first two from conda-forge into build/peers. On Debian, it unpacks the etcd of Debian 13 into build/etcd.

Prints all figures and the ratios between the stores, and draws a chart. With --publish, the chart, the rates
and their ratios replace those of the manual. The defaults are those of the published run.
deploy/manual/reference/benchmarks.md explains the method and the settings of each store."""
import argparse
import contextlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Iterator, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[1:1] = [str(ROOT / 'tests/bench'), str(ROOT / 'tests/cluster')]
from etcd_peer import start_etcd  # noqa: E402
from generator import CLIENTS, KEY_SIZE, Generator  # noqa: E402
from harness.cluster import SHOALD, SLOPPY_UNSYNCED, Cluster, Node, Skipped, wait_voting  # noqa: E402
from manual_page import PAGE, publish  # noqa: E402
from redis_peer import start_kvrocks, start_valkey, wait_replicated  # noqa: E402
from report import Results, chart, ratios, summary, table  # noqa: E402
from rounds import Figures  # noqa: E402

VALUE_SIZE = 1000
WARM_UP_TURNS = 3  # A turn of the warm-up is as long as so many that count.
# Each workload, and its line for the load generator.
YCSB = {'YCSB A: 50 % reads, 50 % updates': 'mix 1 {ms} 50',
        'YCSB B: 95 % reads, 5 % updates': 'mix 1 {ms} 95', 'YCSB C: only reads': 'mix 1 {ms} 100'}
CONDITIONAL = {'Conditional writes: each synced to disk by two of three copies': 'conditional 1 {ms}'}
BEGUN = time.monotonic()


def tell_step(step: str) -> None:
    minutes, seconds = divmod(round(time.monotonic() - BEGUN), 60)
    print(f'{minutes:2}:{seconds:02} {step}', file=sys.stderr, flush=True)


@contextlib.contextmanager
def servers_of_its_own() -> Iterator[Cluster]:
    """The servers are killed, because their data is of no further use."""
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            yield cluster
        finally:
            for server in cluster.nodes:
                if server.running():
                    server.kill()


def start_shoal(cluster: Cluster, program: str = SHOALD) -> list[Node]:
    nodes: list[Node] = cluster.add_group('abc', segment_bytes=None, loops=1, **SLOPPY_UNSYNCED)
    for node in nodes:
        node.program = program
        node.start()
    wait_voting(nodes)
    return nodes


def disk_bytes(servers: list[Node]) -> float:
    """The mean of the servers. Space that a store has reserved for later writes counts too."""
    total = 0
    for path in (path for server in servers for path in server.directory.rglob('*')):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total / len(servers)


def fill(generators: dict[str, Generator], conditional: bool) -> None:
    for store, generator in generators.items():
        tell_step(f'loading {store}')
        generator.fill(conditional)


def take_turn(generator: Generator, line: str, seconds: float) -> Figures:
    figures = generator.take_turn(line.format(ms=max(1, round(1000 * seconds))))
    figures['p50'], figures['p99'] = figures['p50'] / 1000, figures['p99'] / 1000
    figures['disk'] = disk_bytes(generator.servers) / generator.records / (KEY_SIZE + VALUE_SIZE)
    return figures


def take_turns(generators: dict[str, Generator], workloads: dict[str, str],
               arguments: argparse.Namespace) -> Results:
    """Each round measures every workload on every store, so that a slow minute of the machine hits them all.
    The first round does not count: after loading, the kernel still writes pages back, and the servers
    compact their files and touch their mappings for the first time."""
    results: Results = {workload: {store: [] for store in generators} for workload in workloads}
    turns = list(itertools.product(workloads, generators))
    tell_step('warming up')
    for workload, store in turns:
        take_turn(generators[store], workloads[workload], WARM_UP_TURNS * arguments.seconds)
    for number in range(arguments.rounds):
        tell_step(f'round {number + 1} of {arguments.rounds}')
        turns.reverse()  # so that no store always follows the same other one
        for workload, store in turns:
            results[workload][store].append(
                take_turn(generators[store], workloads[workload], arguments.seconds))
    for generator in generators.values():
        generator.close()
    return results


def measure_ycsb(arguments: argparse.Namespace) -> Results:
    with servers_of_its_own() as cluster:
        nodes, peers = start_shoal(cluster), [start_valkey(cluster, 'everysec'), start_kvrocks(cluster)]
        sizes = arguments.records, VALUE_SIZE
        generators = {'Shoal': Generator('shoal-lww', nodes, *sizes),
                      'Shoal, r=1': Generator('shoal-lww-r1', nodes, *sizes),
                      **{each[0].name: Generator('redis', each, *sizes) for each in peers}}
        fill({store: each for store, each in generators.items() if store != 'Shoal, r=1'}, conditional=False)
        for servers in peers:
            wait_replicated(servers)
        return take_turns(generators, YCSB, arguments)


def measure_conditional(arguments: argparse.Namespace) -> Results:
    with servers_of_its_own() as cluster:
        generators = {'Shoal': Generator('shoal-registers', start_shoal(cluster), arguments.records,
                                         VALUE_SIZE),
                      'etcd': Generator('etcd', start_etcd(cluster), arguments.records, VALUE_SIZE)}
        fill(generators, conditional=True)
        return take_turns(generators, CONDITIONAL, arguments)


def find_versions(others: Sequence[str] = ('Valkey', 'Kvrocks', 'etcd')) -> str:
    programs = {'Shoal': os.environ['SHOALD'], 'Valkey': 'valkey-server', 'Kvrocks': 'kvrocks',
                'etcd': 'etcd'}
    found = []
    for name, program in ((name, programs[name]) for name in ('Shoal', *others)):
        try:
            said = subprocess.check_output([program, '--version'], text=True)
        except FileNotFoundError:
            sys.exit(f'compare: {program} is not on the PATH. If micromamba is, tests/bench/run installs '
                     'Valkey and Kvrocks from conda-forge.')
        found.append(' '.join([name, *re.findall(r'\d+\.\d+\.\d+', said)[:1]]))
    return ', '.join(found)


def describe_machine() -> str:
    """Says so if other programs use the cores, because only the CPU times mean something then."""
    def busy_s() -> float:
        user, nice, system = map(int, pathlib.Path('/proc/stat').read_text().split()[1:4])
        return (user + nice + system) / os.sysconf('SC_CLK_TCK')

    before = busy_s()
    time.sleep(2)
    crowded = (busy_s() - before) / 2 > 0.25
    model = re.findall(r'model name\s*: (.*)', pathlib.Path('/proc/cpuinfo').read_text()) or ['unknown']
    files = subprocess.check_output(['df', '--output=fstype', tempfile.gettempdir()], text=True).split()[-1]
    return (f'The servers and the load generator share {os.cpu_count()} cores ({model[0]}) and one {files} '
            f'file system{", and OTHER PROGRAMS KEPT THE MACHINE BUSY" if crowded else ""}.')


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--seconds', type=float, default=1,
                        help="of each store's turn in a round (default: %(default)s)")
    parser.add_argument('--rounds', type=int, default=20, help='default: %(default)s')
    parser.add_argument('--records', type=int, default=200_000, help='default: %(default)s')
    parser.add_argument('--publish', action='store_true', help="replace the manual's chart and table")
    arguments = parser.parse_args()
    if not 0 < arguments.seconds < 1e6 or arguments.rounds < 1 or arguments.records < CLIENTS:
        parser.error(f'--seconds and --rounds must be positive, and --records at least {CLIENTS}')
    return arguments


def main() -> None:
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    conditions = (f'{find_versions()}. {arguments.records:,} records of {VALUE_SIZE:,} B, {CLIENTS} clients, '
                  f'{arguments.rounds} rounds of {arguments.seconds:g} s. '
                  f'{describe_machine()}')
    try:
        results = measure_ycsb(arguments) | measure_conditional(arguments)
    except Skipped as reason:
        sys.exit(f'compare: {reason}')
    tell_step('done')
    caption = textwrap.fill(conditions, 100) + '\n'
    rates = ratios(results, 'rate', 'Ratio of the rates')
    print(table(results), ratios(results, 'cpu', 'Ratio of the CPU times'), rates, caption, sep='\n')
    picture = PAGE.with_suffix('.svg') if arguments.publish else ROOT / 'build/benchmarks.svg'
    picture.write_text(chart(results, conditions), encoding='utf-8')
    print(f'The chart is {picture}.')
    if arguments.publish:
        publish('compare', f'{rates}\n{summary(results)}\n{caption}')


if __name__ == '__main__':
    main()
