#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time and the rate of gets, puts and register writes, over Valkey's for the same work.

Each store has three copies, and one load generator drives both. Each of its 51 clients sends a pipeline
of requests for random keys, and waits for all answers. The depth is the length of that pipeline.
Valkey's GET asks its primary, and its SETs are followed by WAIT 1. Shoal has its defaults, with which two
nodes sync each write, so Valkey has `appendfsync always`. A register write is conditional.

The stores take turns, each with a warm cache, and each ratio is the median of the ratios within a round.
The line `generator` is the CPU time of the client. The last line of a row is what each store has read
from disk during its turns. After gets, more than a few MB mean that the machine has evicted its cache."""
import argparse
import os
import pathlib
import signal
import statistics
import sys
from typing import NamedTuple

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parent / 'compare'))
from generator import Generator  # noqa: E402
from harness.cluster import SHOALD  # noqa: E402
from redis_peer import Peer, start_valkey  # noqa: E402
from rounds import Figures  # noqa: E402
from servers import servers_of_its_own, start_shoal  # noqa: E402


class Row(NamedTuple):
    title: str
    driver: str  # this and the workload are words of compare/load.c
    workload: str
    keys: int
    size: int
    depths: tuple[int, ...]


ROWS = {'get': Row('get with r=1, 100 B', 'shoal-r1', 'reads', 500_000, 100, (1, 16)),
        'get-r2': Row('get with r=2, 100 B', 'shoal', 'reads', 500_000, 100, (1, 16)),
        'few': Row('get with r=1, 100 B, few keys', 'shoal-r1', 'reads', 100_000, 100, (16,)),
        'get-4k': Row('get with r=1, 4 KiB', 'shoal-r1', 'reads', 20_000, 4096, (1,)),
        'get-64k': Row('get with r=1, 64 KiB', 'shoal-r1', 'reads', 3000, 65536, (1, 16)),
        'get-64k-r2': Row('get with r=2, 64 KiB', 'shoal', 'reads', 3000, 65536, (1, 16)),
        'put': Row('put, 100 B', 'shoal', 'updates', 100_000, 100, (1, 16)),
        'put-4k': Row('put, 4 KiB', 'shoal', 'updates', 20_000, 4096, (1,)),
        'register': Row('register write, 100 B', 'shoal-registers', 'conditional', 20_000, 100, (16,))}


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
        print(f'  {figure:<10}', '   '.join(cells))
    cells = [f'{name} {sum(each[name]["read"] for each in rounds):,.1f} MB' for name in rounds[0]]
    print(f'  read from disk: {", ".join(cells)}', flush=True)


def measure(row: Row, programs: dict[str, str], arguments: argparse.Namespace) -> None:
    def take_turns(depth: int) -> dict[str, Figures]:
        return {name: generator.take_turn(f'{workload} {depth} {round(1000 * arguments.seconds)}')
                for name, (generator, workload) in stores.items()}

    registers, keys = row.workload == 'conditional', arguments.keys or row.keys
    with servers_of_its_own() as cluster:
        stores = {name: (Generator(row.driver, start_shoal(cluster, program), keys, row.size), row.workload)
                  for name, program in programs.items()}
        for generator, _ in stores.values():
            generator.fill(registers)
        peer = Peer(start_valkey(cluster, 'always'), keys, row.size)
        stores[peer.name] = peer.generator, 'updates' if registers else row.workload
        for depth in [arguments.depth] if arguments.depth else row.depths:
            take_turns(depth)  # maps the logs, and lets the buffers grow
            print_row(f'{row.title}, depth {depth}', [take_turns(depth) for _ in range(arguments.rounds)])
        for generator, _ in stores.values():
            generator.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('rows', nargs='*', default=list(ROWS), metavar='ROW', help=', '.join(ROWS))
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--seconds', type=float, default=1, help="of each store's turn")
    parser.add_argument('--depth', type=int, help="in place of each row's own depths")
    parser.add_argument('--keys', type=int, help="in place of each row's own number")
    parser.add_argument('--before', type=os.path.abspath, metavar='SHOALD', help='another build to compare')
    arguments = parser.parse_args()
    if not set(arguments.rows) <= set(ROWS):
        parser.error(f'the rows are {", ".join(ROWS)}')
    if arguments.rounds < 1 or not 0.01 <= arguments.seconds < 1e6:
        parser.error('--rounds must be positive, and --seconds at least 0.01')
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    programs = {'Shoal': SHOALD, **({'before': arguments.before} if arguments.before else {})}
    for row in arguments.rows:
        measure(ROWS[row], programs, arguments)


if __name__ == '__main__':
    main()
