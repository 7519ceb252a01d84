#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares Shoal's transactions with etcd's Txn. 16 clients read some accounts at one moment, and write them
all on the condition that none has changed. After a conflict they read again.

Shoal's clients first pause, as the libraries' `transact` does. etcd's are measured with and without those
pauses. The CPU time of a commit includes its reads and its conflicts. Each store keeps three copies on disk,
so TMPDIR must lie on one.

It needs etcd on the PATH; compare.py says where that comes from. With --publish, the ratios replace those of
the manual. The defaults are those of the published run."""
import argparse
import itertools
import os
import pathlib
import signal
import statistics
import sys
import textwrap
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parent))
from compare import WARM_UP_TURNS, describe_machine, find_versions  # noqa: E402
from etcd_peer import start_etcd  # noqa: E402
from generator import CLIENTS, Generator  # noqa: E402
from harness.cluster import Skipped, wait_voting  # noqa: E402
from harness.faults import Faults  # noqa: E402
from manual_page import publish  # noqa: E402
from report import Column, Results, ratios, table  # noqa: E402
from rounds import Figures  # noqa: E402
from servers import servers_of_its_own, start_shoal, tell_step  # noqa: E402

CASES = [(2, 1000), (2, 10), (10, 20)]  # the accounts of a transfer, and of the bank
PAIRS = [('Shoal', 'etcd'), ('Shoal', 'etcd, pausing')]
COLUMNS = [Column('rate', 'Commits a second', ''), Column('cpu', 'CPU in µs per commit', ''),
           Column('conflicts', 'Conflicts per commit', ''), Column('p50', 'p50 in ms', ''),
           Column('p99', 'p99 in ms', '')]
SLOW_SYNC_MS, SYNCED_CALLS = 100, 5


def take_turn(generator: Generator, pauses: bool, size: int, accounts: int, seconds: float) -> Figures:
    figures = generator.take_turn(f'transfers {size} {accounts} {max(1, round(1000 * seconds))} {pauses:d}')
    generator.ask(f'audit {accounts}')
    return figures | {'p50': figures['p50'] / 1000, 'p99': figures['p99'] / 1000}


def measure_transfers(arguments: argparse.Namespace) -> Results:
    """The rounds are those of compare.py. The warm-up also creates the accounts."""
    results: Results = {}
    with servers_of_its_own() as cluster:
        shoal = Generator('shoal-registers', start_shoal(cluster), CLIENTS, 1)
        etcd = Generator('etcd', start_etcd(cluster), CLIENTS, 1)
        stores = {'Shoal': (shoal, True), 'etcd': (etcd, False), 'etcd, pausing': (etcd, True)}
        tell_step('warming up')
        for case, generator in itertools.product(CASES, (shoal, etcd)):
            take_turn(generator, True, *case, WARM_UP_TURNS * arguments.seconds)
        turns = list(itertools.product(CASES, stores))
        for number in range(arguments.rounds):
            tell_step(f'round {number + 1} of {arguments.rounds}')
            for (size, accounts), store in turns:
                rounds = results.setdefault(f'{size} of {accounts:,} accounts', {}).setdefault(store, [])
                rounds.append(take_turn(*stores[store], size, accounts, arguments.seconds))
            turns.reverse()
        shoal.close()
        etcd.close()
    return results


def count_synced_rounds() -> str:
    """Makes each sync so slow that the time of a call, divided by that of a sync, counts its rounds. The
    locks of a large commit share one round. But a node syncs as soon as the first arrives, so the later ones
    may wait for that sync and then for their own."""
    def rounds_of(method: str, *params: object) -> str:
        seconds = []
        for _ in range(1 + SYNCED_CALLS):
            time.sleep(8 * SLOW_SYNC_MS / 1000)  # The last commit unlocks its registers after its answer.
            begun = time.monotonic()
            nodes[0].call(method, *params)
            seconds.append(time.monotonic() - begun)
        with_known_keys = seconds[1:]
        return f'{statistics.median(with_known_keys) * 1000 / SLOW_SYNC_MS:.1f}'

    os.environ.setdefault('FAULTS', f'{os.environ["BUILD"]}/tests/cluster/faults.so')
    with servers_of_its_own() as cluster:
        nodes = cluster.add_group('abc', segment_bytes=None, loops=1)
        disks = [Faults(node) for node in nodes]
        wait_voting([node.start() for node in nodes])
        for disk in disks:
            disk.sync_ms = SLOW_SYNC_MS
        commits = [rounds_of('register_commit', [{'bucket': f'b{size}', 'key': str(key), 'put': 'v'}
                                                 for key in range(size)]) for size in (2, 10)]
        single = rounds_of('register_put', 'b', 'k', 'v')
    return (f'With known keys and syncs of {SLOW_SYNC_MS} ms, a single put takes as long as {single} syncs, '
            f'a commit of 2 as {commits[0]}, and one of 10 as {commits[1]}.')


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--seconds', type=float, default=2,
                        help="of each store's turn in a round (default: %(default)s)")
    parser.add_argument('--rounds', type=int, default=8, help='default: %(default)s')
    parser.add_argument('--publish', action='store_true', help="replace the manual's tables")
    arguments = parser.parse_args()
    if not 0 < arguments.seconds < 1e6 or arguments.rounds < 1:
        parser.error('--seconds and --rounds must be positive')
    return arguments


def main() -> None:
    arguments = parse_arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    conditions = (f'{find_versions(["etcd"])}. {arguments.rounds} rounds of {arguments.seconds:g} s. '
                  f'{describe_machine()}')
    try:
        results = measure_transfers(arguments)
    except Skipped as reason:
        sys.exit(f'transactions: {reason}')
    tell_step('counting synced rounds')
    summary = '\n'.join([ratios(results, 'rate', 'Ratio of the rates', PAIRS),
                         ratios(results, 'cpu', 'Ratio of the CPU times', PAIRS),
                         textwrap.fill(f'{count_synced_rounds()} {conditions}', 100) + '\n'])
    print(table(results, COLUMNS), summary, sep='\n')
    if arguments.publish:
        publish('transactions', summary)


if __name__ == '__main__':
    main()
