#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time and the rate of gets, puts and register writes, over Valkey's for the same work.

Each store has three copies and 51 connections. The depth is the number of requests under way on each
connection. A get asks one node (`r: 1`), and Valkey's GET asks its primary. A register write is
conditional, and is synced by two nodes. Valkey's SET is followed by WAIT 1, with `appendfsync always`.
Beside a plain put, Valkey syncs every second. The line `generator` is the CPU time of the client.
The stores take turns, and each ratio is the median of the ratios within a round."""
import argparse
import os
import pathlib
import signal
import statistics
import sys
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parent / 'tails'))
from redis_peer import Peer, start_valkey  # noqa: E402
from harness.cluster import SHOALD  # noqa: E402
from rounds import Figures  # noqa: E402
from speed import CONNECTIONS  # noqa: E402
from tails import start, temporary_cluster, with_aftermath  # noqa: E402


class Row(NamedTuple):
    title: str
    mode: str  # of `shoal bench`
    keys: int
    size: int
    depths: tuple[int, ...]


GET, PUT, REGISTER = 'get --r 1', 'update', 'register-put'
ROWS = {'get': Row('get with r=1, 100 B', GET, 500_000, 100, (1, 16)),
        'few': Row('the same with few keys', GET, 100_000, 100, (16,)),
        'large': Row('get with r=1, 4 KiB', GET, 20_000, 4096, (1,)),
        'put': Row('put, 100 B', PUT, 100_000, 100, (1, 16)),
        'large-put': Row('put, 4 KiB', PUT, 20_000, 4096, (1,)),
        'register': Row('register write, 100 B', REGISTER, 20_000, 100, (16,))}


def print_row(title: str, rounds: list[dict[str, Figures]]) -> None:
    print(title)
    for figure, form in ('cpu', '{:.2f} us'), ('rate', '{:,.0f}/s'), ('generator', '{:.2f} us'):
        shown = {name: form.format(statistics.median(each[name][figure] for each in rounds))
                 for name in rounds[0]}
        cells = [f'Shoal {shown.pop("Shoal"):>11}']
        for other in shown:
            ratios = [each['Shoal'][figure] / each[other][figure] for each in rounds]
            cells.append(f'{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) times '
                         f'{other} ({shown[other]})')
        print(f'  {figure:<10}', '   '.join(cells), flush=True)


def measure(row: Row, programs: dict[str, str], rounds: int, seconds: int) -> None:
    def take_turns(depth: int) -> dict[str, Figures]:
        flags = f'--mode {row.mode} --depth {depth} --seconds {seconds}'
        words = ['get'] if row.mode == GET else []
        figures = {name: with_aftermath(lambda: shoal.run(flags), shoal.system.pids, seconds)
                   for name, shoal in shoals.items()}
        figures[peer.name] = with_aftermath(lambda: peer.run(3 * CONNECTIONS, depth, seconds, *words),
                                            peer.pids, seconds)
        return figures

    syncs = row.mode == REGISTER
    with temporary_cluster() as cluster:
        shoals = {name: start(cluster, program, row.keys, row.size) for name, program in programs.items()}
        for shoal in shoals.values():
            shoal.run(f'--mode {REGISTER} --depth 16 --requests {6 * row.keys}' if syncs else
                      f'--mode insert --depth 4 --requests {row.keys}')
        peer = Peer(start_valkey(cluster, 'always' if syncs else 'everysec'), row.keys, row.size)
        for depth in row.depths:
            take_turns(depth)  # opens the connections, and maps the logs
            print_row(f'{row.title}, depth {depth}', [take_turns(depth) for _ in range(rounds)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('rows', nargs='*', default=list(ROWS), metavar='ROW', help=', '.join(ROWS))
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--seconds', type=int, default=1, help="of each store's turn")
    parser.add_argument('--before', type=os.path.abspath, metavar='SHOALD', help='another build to compare')
    arguments = parser.parse_args()
    if not set(arguments.rows) <= set(ROWS):
        parser.error(f'the rows are {", ".join(ROWS)}')
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    programs = {'Shoal': SHOALD, **({'before': arguments.before} if arguments.before else {})}
    for row in arguments.rows:
        measure(ROWS[row], programs, arguments.rounds, arguments.seconds)


if __name__ == '__main__':
    main()
