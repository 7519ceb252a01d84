#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares Shoal at its defaults with stores that also sync three copies: Valkey, Kvrocks, etcd and MongoDB.

The part `writes` measures puts, overwrites and transactions with 1, 16 and 51 clients, on modelled cloud
volumes and on the disk of TMPDIR. The volumes need root, and about 6 GB of memory. The part `ycsb` measures
YCSB's workloads A, B and C, and conditional writes, on that disk.

It needs valkey-server, kvrocks, mongod and etcd on the PATH. If you have micromamba, tests/bench/run installs
the first three from conda-forge into build/. On Debian, it unpacks the etcd of Debian 13 into build/etcd.

Prints all figures and the ratios between the stores, and draws a chart of `ycsb`. With --publish, the chart
and the summaries replace those of the manual.
deploy/manual/reference/benchmarks.md has the settings of each store, and tests/bench/README.md the method."""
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
from collections.abc import Sequence

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[1:1] = [str(ROOT / 'tests/bench'), str(ROOT / 'tests/cluster')]
import writes  # noqa: E402
from etcd_peer import start_etcd  # noqa: E402
from generator import CLIENTS, KEY_SIZE, Generator  # noqa: E402
from harness.cluster import Node, Skipped  # noqa: E402
from manual_page import PAGE, publish  # noqa: E402
from redis_peer import repeat_if_kvrocks_fails, start_kvrocks, start_valkey, wait_replicated  # noqa: E402
from report import Results, chart, ratios, summary, table  # noqa: E402
from rounds import Figures  # noqa: E402
from servers import servers_of_its_own, start_shoal, tell_step  # noqa: E402

VALUE_SIZE = 1000
WARM_UP_TURNS = 3  # A turn of the warm-up is as long as so many that count.
# Each workload, and its line for the load generator.
YCSB = {'YCSB A: 50 % reads, 50 % updates': 'mix 1 {ms} 50',
        'YCSB B: 95 % reads, 5 % updates': 'mix 1 {ms} 95', 'YCSB C: only reads': 'mix 1 {ms} 100'}
CONDITIONAL = {'Conditional writes: each synced to disk by two of three copies': 'conditional 1 {ms}'}
PARTS = ('writes', 'ycsb')
# The defaults of the flags, and those with --short.
FULL = {'seconds': 1, 'rounds': 9, 'records': 200_000}
SHORT = {'seconds': 0.3, 'rounds': 3, 'records': 1020}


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
    with contextlib.ExitStack() as stack, servers_of_its_own() as cluster:
        nodes, peers = start_shoal(cluster), [start_valkey(cluster, 'always'), start_kvrocks(cluster)]
        sizes = arguments.records, VALUE_SIZE
        generators = {'Shoal': Generator('shoal-lww', nodes, *sizes),
                      'Shoal, r=1': Generator('shoal-lww-r1', nodes, *sizes),
                      **{each[0].name: Generator('redis', each, *sizes) for each in peers}}
        for generator in generators.values():
            stack.enter_context(generator.process)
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
                'etcd': 'etcd', 'MongoDB': 'mongod'}
    found = []
    for name, program in ((name, programs[name]) for name in ('Shoal', *others)):
        try:
            said = subprocess.check_output([program, '--version'], text=True)
        except FileNotFoundError:
            sys.exit(f'compare: {program} is not on the PATH. If micromamba is, tests/bench/run installs '
                     'Valkey, Kvrocks and MongoDB from conda-forge.')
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
    parser.add_argument('--only', choices=PARTS, help='run one part')
    parser.add_argument('--disk', choices=writes.DISKS, help='run `writes` on one kind of disk')
    parser.add_argument('--short', action='store_true', help=f'rough figures, by the defaults {SHORT}')
    parser.add_argument('--seconds', type=float, help=f"of each store's turn (default: {FULL['seconds']})")
    parser.add_argument('--rounds', type=int, help=f'default: {FULL["rounds"]}')
    parser.add_argument('--records', type=int, help=f'of `ycsb` (default: {FULL["records"]})')
    parser.add_argument('--before', type=os.path.abspath, metavar='SHOALD',
                        help='another build of Shoal, which takes its turns in `writes` too')
    parser.add_argument('--publish', action='store_true', help="replace the manual's chart and tables")
    parser.set_defaults(**(SHORT if parser.parse_args().short else FULL))
    arguments = parser.parse_args()
    if not 0 < arguments.seconds < 1e6 or arguments.rounds < 1 or arguments.records < CLIENTS:
        parser.error(f'--seconds and --rounds must be positive, and --records at least {CLIENTS}')
    return arguments


def caption(versions: str, load: str, arguments: argparse.Namespace) -> str:
    return (f'{versions}. Shoal has its default settings. {load}, {arguments.rounds} rounds of '
            f'{arguments.seconds:g} s. {describe_machine()}')


def compare_writes(arguments: argparse.Namespace) -> None:
    versions = find_versions(('Valkey', 'Kvrocks', 'etcd', 'MongoDB'))
    conditions = textwrap.fill(caption(versions, f'Values of {VALUE_SIZE:,} B', arguments), 100) + '\n'
    by_disk = {disk: writes.measure(disk, VALUE_SIZE, arguments)
               for disk in ([arguments.disk] if arguments.disk else writes.DISKS)}
    for disk, results in by_disk.items():
        print(f'{writes.DISKS[disk]}:\n', table(results, writes.COLUMNS), sep='\n')
    if arguments.before:
        print(writes.summary(by_disk, writes.BEFORE))
    print(writes.summary(by_disk), conditions, sep='\n', flush=True)
    if arguments.publish:
        publish('writes', f'{writes.summary(by_disk)}\n{conditions}')


def compare_ycsb(arguments: argparse.Namespace) -> None:
    load = f'{arguments.records:,} records of {VALUE_SIZE:,} B, {CLIENTS} clients'
    conditions = caption(find_versions(), load, arguments)
    results = repeat_if_kvrocks_fails(lambda: measure_ycsb(arguments)) | measure_conditional(arguments)
    filled = textwrap.fill(conditions, 100) + '\n'
    rates = ratios(results, 'rate', 'Ratio of the rates')
    print(table(results), ratios(results, 'cpu', 'Ratio of the CPU times'), rates, filled, sep='\n')
    picture = PAGE.with_suffix('.svg') if arguments.publish else ROOT / 'build/benchmarks.svg'
    picture.write_text(chart(results, conditions), encoding='utf-8')
    print(f'The chart is {picture}.')
    if arguments.publish:
        publish('compare', f'{rates}\n{summary(results)}\n{filled}')


def main() -> None:
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    try:
        if arguments.only != 'ycsb':
            compare_writes(arguments)
        if arguments.only != 'writes':
            compare_ycsb(arguments)
    except Skipped as reason:
        sys.exit(f'compare: {reason}')
    tell_step('done')


if __name__ == '__main__':
    main()
