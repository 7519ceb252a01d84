# SPDX-License-Identifier: Apache-2.0
"""The part `writes` of compare.py: each kind of synced write, over the fastest other store's."""
import argparse
import contextlib
import functools
import os
import statistics
from collections.abc import Callable
from typing import NamedTuple

from cpu_time import cpu_s, cpu_s_when_idle
from etcd_peer import start_etcd
from generator import CLIENTS, Generator
from harness.cluster import Cluster, Node
from manual_page import markdown
from mongo_peer import start_mongo
from redis_peer import repeat_if_kvrocks_fails, start_kvrocks, start_valkey
from report import Column, Results, ratio
from rounds import Figures
from servers import servers_of_its_own, start_shoal, tell_step

DISKS = {'volumes': 'On cloud volumes', 'here': 'On the local disk'}
OURS, BEFORE, UNSYNCED_VALKEY = 'Shoal', 'Shoal before', 'Valkey, everysec'
COLUMNS = [Column('rate', 'Writes a second', ''), Column('p50', 'p50 in ms', ''),
           Column('p99', 'p99 in ms', ''), Column('cpu', 'CPU in µs per write', '')]
RECORDS_MAX = 100 * CLIENTS
# A commit does not keep the total of its accounts, so it has another bank than the transfers.
TRANSFER_ACCOUNTS, COMMIT_ACCOUNTS, ACCOUNTS_AT_ONCE = 1000, 1001, 50
# For each other store: its driver, and how to start it.
PEERS: dict[str, tuple[str, Callable[[Cluster], list[Node]]]] = {
    'Valkey': ('redis', lambda cluster: start_valkey(cluster, 'always')),
    'Kvrocks': ('redis', start_kvrocks), 'etcd': ('etcd', start_etcd), 'MongoDB': ('mongo', start_mongo),
    UNSYNCED_VALKEY: ('redis', lambda cluster: start_valkey(cluster, 'everysec'))}
SYNCED_PEERS = tuple(name for name in PEERS if name != UNSYNCED_VALKEY)


class Work(NamedTuple):
    title: str
    driver: str  # for Shoal; this and the line are words of load.c
    line: str
    peers: tuple[str, ...]
    clients: tuple[int, ...] = (1, 16, CLIENTS)


# Each list gets new stores. One that grows has no old files to use again, which sync faster.
GROWING = [Work('Puts of new keys', 'shoal-lww', 'inserts 1 {ms}', SYNCED_PEERS)]
KNOWN = [Work('Puts of known keys', 'shoal-lww', 'updates 1 {ms}', SYNCED_PEERS),
         Work('Overwrites', 'shoal-overwrite', 'updates 1 {ms}', SYNCED_PEERS),
         Work('Transfers', 'shoal-registers', f'transfers 2 {TRANSFER_ACCOUNTS} {{ms}} {{pauses}}', ('etcd',),
              (16,)),
         Work('Commits', 'shoal-registers', f'commits 2 {COMMIT_ACCOUNTS} {{ms}}', ('etcd',), (1,)),
         Work('Puts with `dw = 0`', 'shoal-lww-dw0', 'updates 1 {ms}', (UNSYNCED_VALKEY,), (CLIENTS,))]


class Turn(NamedTuple):
    generator: Generator
    line: str
    clients: int

    def take(self, seconds: float) -> Figures:
        """The CPU time includes the work that follows the last write. So the next store also finds the
        machine quiet. After a conflict, Shoal's clients pause as `transact` does. etcd's do not."""
        generator = self.generator
        generator.ask(f'clients {self.clients}')
        before = cpu_s(generator.pids)
        figures = generator.run(self.line.format(ms=round(1000 * seconds), pauses=int(generator.is_shoal)))
        cpu = (cpu_s_when_idle(generator.pids) - before) / figures['requests'] * 1e6
        os.sync()
        return figures | {'cpu': cpu, 'p50': figures['p50'] / 1000, 'p99': figures['p99'] / 1000}


def open_accounts(node: Node) -> None:
    """The first write of a register takes a round more."""
    for bank in TRANSFER_ACCOUNTS, COMMIT_ACCOUNTS:
        items = [{'bucket': 'bank', 'key': f'acct{bank:06}{number:06}', 'put': '0'} for number in range(bank)]
        for first in range(0, bank, ACCOUNTS_AT_ONCE):
            node.call('register_commit', items[first:first + ACCOUNTS_AT_ONCE])


def plan(cluster: Cluster, works: list[Work], size: int, arguments: argparse.Namespace,
         stack: contextlib.ExitStack) -> dict[str, dict[str, Turn]]:
    """Starts and fills the stores. Returns their turns for each row. The other stores have no overwrite,
    so two rows share the turns of their puts."""
    before, records = arguments.before, min(arguments.records, RECORDS_MAX)
    servers = {OURS: start_shoal(cluster), **({BEFORE: start_shoal(cluster, before)} if before else {})}
    builds, rows = list(servers), {}
    generators: dict[tuple[str, str], Generator] = {}
    for work in works:
        drivers = dict.fromkeys(builds, work.driver) | {name: PEERS[name][0] for name in work.peers}
        for name, driver in (pair for pair in drivers.items() if pair not in generators):
            servers[name] = servers.get(name) or PEERS[name][1](cluster)
            generator = generators[name, driver] = Generator(driver, servers[name], records, size)
            stack.enter_context(generator.process)
            if work.line.startswith('updates'):
                generator.run('fill 8')
            elif driver == 'shoal-registers':
                open_accounts(servers[name][0])
        for clients in work.clients:
            rows[f'{work.title}, {clients} client{"s" * (clients > 1)}'] = {
                name: Turn(generators[name, driver], work.line, clients) for name, driver in drivers.items()}
    return rows


def take_rounds(rows: dict[str, dict[str, Turn]], arguments: argparse.Namespace) -> Results:
    """Turns with as many clients follow each other, because they are compared. The first round does not
    count."""
    figures: dict[Turn, list[Figures]] = {turn: [] for stores in rows.values() for turn in stores.values()}
    turns = sorted(figures, key=lambda turn: (turn.line, turn.clients))
    for number in range(1 + arguments.rounds):
        tell_step(f'round {number} of {arguments.rounds}' if number else 'warming up')
        for turn in turns:
            figures[turn].append(turn.take(arguments.seconds))
            if turn.line.startswith('transfers'):
                turn.generator.ask(f'audit {TRANSFER_ACCOUNTS}')
        turns.reverse()
    return {row: {name: figures[turn][1:] for name, turn in stores.items()} for row, stores in rows.items()}


def measure(disk: str, size: int, arguments: argparse.Namespace) -> Results:
    def measure_list(works: list[Work]) -> Results:
        tell_step(f'{DISKS[disk].lower()}: starting the stores for {works[0].title.lower()}')
        with contextlib.ExitStack() as stack, servers_of_its_own(disk == 'volumes') as cluster:
            return take_rounds(plan(cluster, works, size, arguments, stack), arguments)

    results: Results = {}
    for works in GROWING, KNOWN:
        results |= repeat_if_kvrocks_fails(functools.partial(measure_list, works))
    return results


def summary(by_disk: dict[str, Results], build: str = OURS) -> str:
    """The fastest store of a row is that with the highest median."""
    def cell(stores: dict[str, list[Figures]]) -> str:
        fastest = max((name for name in stores if name in PEERS),
                      key=lambda name: statistics.median(each['rate'] for each in stores[name]))
        return f'{ratio(stores[build], stores[fastest], "rate")} over {fastest}'

    rows = [[f'Rate of {build}, over the fastest other store', *(DISKS[disk] for disk in by_disk)]]
    rows += [[row, *(cell(results[row]) for results in by_disk.values())]
             for row in next(iter(by_disk.values()))]
    return markdown(rows)
