#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How long commits wait while backups keep them whole, and how much memory the tool needs.

Three nodes get transfers at a fixed rate. Without --pass-seconds, this prints the longest commit during
each backup, and in as long a time before it. With --pass-seconds, each transfer has new keys, and a proxy
slows the backup's pass down to each of those lengths."""
import argparse
import contextlib
import json
import multiprocessing
import pathlib
import random
import re
import select
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from multiprocessing.connection import Connection

import msgpack

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.bank import transfer  # noqa: E402
from harness.cluster import SHOAL, Cluster, Node, patiently, temporary_cluster  # noqa: E402
from harness.proxy import Proxy  # noqa: E402

PARTITIONS, WORKERS = 256, 4  # the tool's pass has one request for each partition, and makes four at once
ACCOUNTS = range(5000)
Commit = tuple[float, float, bool]  # when it was sent and answered, and whether it has succeeded


def send_commits(ports: list[int], rate: int, new_keys: bool, pipe: Connection) -> None:
    """It does not wait for answers, so a hold does not lower the rate."""
    unpackers = {socket.create_connection(('127.0.0.1', port)): msgpack.Unpacker() for port in ports}
    links, begun = list(unpackers), time.monotonic()
    sent: list[float] = []
    commits: list[Commit] = []
    for link in links:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    while not pipe.poll() or len(commits) < len(sent):
        while len(sent) < (time.monotonic() - begun) * rate and not pipe.poll():
            number = len(sent)
            keys = (2 * number, 2 * number + 1) if new_keys else random.sample(ACCOUNTS, 2)
            items = transfer('bank', [f'{key:08}' for key in keys])
            sent.append(time.monotonic())
            links[number % len(links)].sendall(msgpack.packb([0, number, 'register_commit', [items]]))
        for link in select.select(links, [], [], 0.002)[0]:
            unpackers[link].feed(link.recv(1 << 16))
            now = time.monotonic()
            commits += [(sent[number], now, not error) for _, number, error, _ in unpackers[link]]
    pipe.send(commits)


@contextlib.contextmanager
def committing(nodes: list[Node], rate: int, new_keys: bool) -> Iterator[list[Commit]]:
    """The list is filled at the end."""
    commits: list[Commit] = []
    ours, theirs = multiprocessing.Pipe()
    sender = multiprocessing.Process(target=send_commits,
                                     args=([node.client_port for node in nodes], rate, new_keys, theirs))
    sender.start()
    try:
        time.sleep(2)
        yield commits
    finally:
        ours.send(None)
        commits += ours.recv()
        sender.join()


def take_backup(cluster: Cluster, *flags: str) -> tuple[str, float]:
    """What the tool has reported, and its peak memory in MiB."""
    peak_kib = 0
    with subprocess.Popen([SHOAL, 'backup', cluster.directory / 'backups', '--json', *flags],
                          stdout=subprocess.PIPE) as tool:
        while tool.poll() is None:
            found = re.search(r'VmHWM:\s*(\d+)', pathlib.Path(f'/proc/{tool.pid}/status').read_text())
            peak_kib = int(found[1]) if found else peak_kib
            time.sleep(0.02)
        taken = json.loads(tool.communicate()[0])
    return (f'{taken["keys"]:,} keys in {taken["seconds"]:.1f} s, {taken["register_gets"]:,} gets, '
            f'{taken["holds"]} holds of at most {taken["held_ms"]} ms, '
            f'{"MARKED" if taken["may_be_torn"] else "whole"}'), peak_kib / 1024


def longest_ms(commits: list[Commit], first: float, last: float) -> float:
    return 1000 * max((end - start for start, end, _ in commits if end >= first and start <= last), default=0)


def fill(node: Node, count: int) -> None:
    def put_missing(keys: list[str]) -> bool:
        results = node.call('register_put_many', 'other', [[key, 'v'] for key in keys])['results']
        keys[:] = [key for key, result in zip(keys, results) if 'version' not in result]
        return not keys

    for at in range(0, count, 500):
        patiently(put_missing, [f'{number:08}' for number in range(at, min(at + 500, count))], wanted=bool)


def measure_waits(registers: int, rate: int, count: int) -> None:
    with temporary_cluster() as cluster:
        nodes = cluster.start('abc', loops=1)
        fill(nodes[0], registers)
        rows = []
        with committing(nodes, rate, new_keys=False) as commits:
            for _ in range(count):
                begun = time.monotonic()
                text, _ = take_backup(cluster, '--node', nodes[0].address)
                rows.append((text, begun, time.monotonic()))
                time.sleep(5)
    failed = sum(not good for *_, good in commits)
    print(f'{registers:,} other registers; {failed} of {len(commits):,} commits failed')
    for text, begun, ended in rows:
        print(f'  {text}; longest commit {longest_ms(commits, begun, ended):.0f} ms, '
              f'and {longest_ms(commits, ended + 1, ended + 5):.0f} ms afterwards', flush=True)


def measure_memory(seconds: int, rate: int) -> None:
    def slow_down(result: dict[str, object]) -> None:
        if 'pause_ms' in result and time.monotonic() < until:
            result['pause_ms'] = 1000 * seconds * WORKERS // (PARTITIONS - WORKERS)

    with temporary_cluster() as cluster:
        nodes = cluster.start('abc', loops=1, partitions=PARTITIONS)
        proxy = Proxy(nodes[0])
        with committing(nodes, rate, new_keys=True) as commits:
            until, proxy.edit = time.monotonic() + seconds, slow_down
            text, peak_mib = take_backup(cluster, '--node', proxy.address, '--no-route')
    print(f'a pass of {seconds} s beside {sum(good for *_, good in commits):,} commits: {text}; '
          f'the tool took {peak_mib:.1f} MiB', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--registers', type=int, nargs='+', default=[10_000, 1_000_000])
    parser.add_argument('--backups', type=int, default=6, help='for each number of registers')
    parser.add_argument('--rate', type=int, default=1000, help='commits a second')
    parser.add_argument('--pass-seconds', type=int, nargs='+', help='at most 600 each')
    arguments = parser.parse_args()
    for seconds in arguments.pass_seconds or ():
        measure_memory(seconds, arguments.rate)
    for registers in () if arguments.pass_seconds else arguments.registers:
        measure_waits(registers, arguments.rate, arguments.backups)


if __name__ == '__main__':
    main()
