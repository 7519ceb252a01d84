#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time of a get and of a register write, over Valkey's for the same work.

Each store has three copies and 51 connections. The depth is the number of requests under way on each
connection. A get asks one node (`r: 1`), and Valkey's GET asks its primary. A register write is
conditional, and is synced by two nodes. Valkey's SET is followed by WAIT 1, with `appendfsync always`.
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
from speed import CONNECTIONS  # noqa: E402
from tails import start, temporary_cluster, with_aftermath  # noqa: E402


class Row(NamedTuple):
    title: str
    writes: bool
    keys: int
    size: int
    depths: tuple[int, ...]


ROWS = {'get': Row('get with r=1, 100 B', False, 100_000, 100, (1, 16)),
        'large': Row('get with r=1, 4 KiB', False, 20_000, 4096, (1,)),
        'register': Row('register write, 100 B', True, 20_000, 100, (16,))}


def print_row(title: str, rounds: list[dict[str, float]]) -> None:
    cells = [f'Shoal {statistics.median(each["Shoal"] for each in rounds):5.2f} us']
    for other in list(rounds[0])[1:]:
        ratios = [each['Shoal'] / each[other] for each in rounds]
        cells.append(f'{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) times '
                     f'{other} ({statistics.median(each[other] for each in rounds):5.2f} us)')
    print(f'{title:<33}', '   '.join(cells), flush=True)


def measure(row: Row, programs: dict[str, str], rounds: int, seconds: int) -> None:
    def take_turns(depth: int) -> dict[str, float]:
        flags = f'--mode {"register-put" if row.writes else "get --r 1"} --depth {depth} --seconds {seconds}'
        words = [] if row.writes else ['get']
        figures = {name: with_aftermath(lambda: shoal.run(flags), shoal.system.pids, seconds)
                   for name, shoal in shoals.items()}
        figures[peer.name] = with_aftermath(lambda: peer.run(3 * CONNECTIONS, depth, seconds, *words),
                                            peer.pids, seconds)
        return {name: each['cpu'] for name, each in figures.items()}

    with temporary_cluster() as cluster:
        shoals = {name: start(cluster, program, row.keys, row.size) for name, program in programs.items()}
        for shoal in shoals.values():
            shoal.run(f'--mode register-put --depth 16 --requests {6 * row.keys}' if row.writes else
                      f'--mode insert --depth 4 --requests {row.keys}')
        peer = Peer(start_valkey(cluster, 'always' if row.writes else 'everysec'), row.keys, row.size)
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
