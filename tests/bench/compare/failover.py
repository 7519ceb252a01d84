#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Errors and latency over time while one of three servers is killed, for Shoal, etcd and Valkey with
Sentinel. The victim is the leader or the primary where there is one.

Writes are due at a fixed rate, whatever has become of earlier ones. Each is repeated until it succeeds,
and counts as failed if that takes more than a second from when it was due. With --publish, the table and
the chart replace those of the manual."""
import argparse
import base64
import contextlib
import http.client
import json
import os
import statistics
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from compare import ROOT
from etcd_peer import start_etcd
from harness.cluster import Cluster, Node, wait_until
from harness.python_client import shoal
from harness.redis_port import Connection, Server
from manual_page import PAGE, markdown, publish
from redis_peer import start_valkey
from report import COLOURS, FAINT_INK, INK, MARGIN, WIDTH, number, picture, text, whole
from servers import servers_of_its_own, start_shoal

RATE, SECONDS, KILLED_AT_S = 100, 15, 5
DEADLINE_S, ATTEMPT_S, RETRY_S = 1.0, 0.25, 0.02
SENTINEL_DOWN_AFTER_MS = 1000  # like etcd's election timeout; Sentinel's own default is 30,000
VALUE = 'x' * 100
Attempt = Callable[[str, int], bool]  # It gets a key and a number that grows with each attempt.


class Write(NamedTuple):
    due_s: float
    latency_ms: float | None  # None if it has failed


def shoal_store(cluster: Cluster, registers: bool) -> tuple[Node, Attempt]:
    nodes = start_shoal(cluster)
    db = shoal.Client([node.address for node in nodes], timeout_ms=int(1000 * ATTEMPT_S))
    return nodes[0], lambda key, _: bool((db.registers if registers else db).put('b', key, VALUE))


def etcd_store(cluster: Cluster) -> tuple[Node, Attempt]:
    def attempt(key: str, turn: int) -> bool:
        body = {name: base64.b64encode(each.encode()).decode()
                for name, each in (('key', key), ('value', VALUE))}
        port = servers[turn % len(servers)].port
        with contextlib.closing(http.client.HTTPConnection('127.0.0.1', port, ATTEMPT_S)) as connection:
            connection.request('POST', '/v3/kv/put', json.dumps(body))
            return connection.getresponse().status == 200

    servers = start_etcd(cluster)
    return servers[0], attempt


def start_sentinel(cluster: Cluster, primary: Server) -> Server:
    sentinel = Server(cluster, 'sentinel')
    settings = sentinel.directory / 'sentinel.conf'
    settings.write_text(f'bind 127.0.0.1\nport {sentinel.port}\n'
                        f'sentinel monitor store 127.0.0.1 {primary.port} 2\n'
                        f'sentinel down-after-milliseconds store {SENTINEL_DOWN_AFTER_MS}\n')
    sentinel.program, sentinel.words = primary.program, ['valkey-server', settings, '--sentinel']
    return sentinel.start()


def valkey_store(cluster: Cluster) -> tuple[Node, Attempt]:
    def ask(sentinel: Server, question: str) -> list[bytes]:
        with contextlib.closing(sentinel.connect()) as connection:
            return list(connection('sentinel', question, 'store'))

    def attempt(key: str, turn: int) -> bool:
        port = int(ask(sentinels[turn % len(sentinels)], 'get-master-addr-by-name')[1])
        with contextlib.closing(Connection(port)) as connection:
            stored, replicas = connection.pipeline(['set', key, VALUE], ['wait', 1, int(1000 * ATTEMPT_S)])
            return stored == 'OK' and replicas in (1, 2)

    primary = start_valkey(cluster, 'everysec')[0]
    sentinels = [start_sentinel(cluster, primary) for _ in range(3)]
    wait_until('the sentinels know all servers', lambda: all(
        len(ask(each, question)) == 2 for each in sentinels for question in ('sentinels', 'replicas')))
    return primary, attempt


STORES: dict[str, Callable[[Cluster], tuple[Node, Attempt]]] = {
    'Shoal': lambda cluster: shoal_store(cluster, registers=False),
    'Shoal, registers': lambda cluster: shoal_store(cluster, registers=True),
    'etcd': etcd_store, 'Valkey with Sentinel': valkey_store}


def measure(victim: Node, attempt: Attempt) -> list[Write]:
    def write(index: int) -> Write:
        due, turn = begun + index / RATE, index
        while time.monotonic() < due + DEADLINE_S:
            with contextlib.suppress(OSError, http.client.HTTPException, shoal.ShoalError):
                if attempt(f'key{index}', turn) and time.monotonic() < due + DEADLINE_S:
                    return Write(index / RATE, (time.monotonic() - due) * 1000)
            if turn > index:  # The first repetition goes to another server at once.
                time.sleep(RETRY_S)
            turn += 1
        return Write(index / RATE, None)

    wait_until('the store takes writes', lambda: attempt('first', 0))
    begun, writes = time.monotonic(), []
    threading.Timer(KILLED_AT_S, victim.kill).start()
    with ThreadPoolExecutor(int(2 * RATE * DEADLINE_S)) as pool:
        for index in range(RATE * SECONDS):
            time.sleep(max(0, begun + index / RATE - time.monotonic()))
            writes.append(pool.submit(write, index))
    return [each.result() for each in writes]


def longest_gap_s(writes: list[Write]) -> float:
    done = sorted(each.due_s + each.latency_ms / 1000 for each in writes if each.latency_ms is not None)
    return max(later - earlier for earlier, later in zip(done, [*done[1:], SECONDS]))


def table(results: dict[str, list[list[Write]]]) -> str:
    """Each cell has the median of the rounds, and the worst."""
    def cell(figures: list[float], shown: Callable[[float], str]) -> str:
        return f'{shown(statistics.median(figures))} ({shown(max(figures))})'

    rows = [['Store', f'Failed writes of {RATE * SECONDS:,}', 'Slowest successful write in ms',
             'Longest time without a success in s']]
    for store, rounds in results.items():
        rows.append([store, cell([sum(w.latency_ms is None for w in each) for each in rounds], whole),
                     cell([max(w.latency_ms or 0 for w in each) for each in rounds], whole),
                     cell([longest_gap_s(each) for each in rounds], number)])
    return markdown(rows)


def chart(results: dict[str, list[list[Write]]]) -> str:
    """Shows each store's median round. A bar is the slowest write of a tenth of a second."""
    left, height, step, y = MARGIN + 190, 60, RATE // 10, 30
    scale = (WIDTH - left - 2 * MARGIN) / SECONDS
    parts = [text(left + KILLED_AT_S * scale + 4, 20, 'one of three servers is killed')]
    for store, rounds in results.items():
        writes = sorted(rounds, key=longest_gap_s)[len(rounds) // 2]
        y += height + 16
        parts += [text(MARGIN, y - height / 2, store, 'font-weight="bold"'),
                  *(text(left - 6, y + 4 - share * height, f'{share * DEADLINE_S:g} s',
                         f'text-anchor="end" fill="{FAINT_INK}"') for share in (0, 1))]
        for first in range(0, len(writes), step):
            latencies = [each.latency_ms for each in writes[first:first + step]]
            bar = max(1, max(each or 1000 * DEADLINE_S for each in latencies) / 1000 / DEADLINE_S * height)
            colour = '#cf222e' if None in latencies else COLOURS['Shoal']
            parts.append(f'<rect x="{left + first / RATE * scale:.1f}" y="{y - bar:.1f}" '
                         f'width="{scale / 10:.1f}" height="{bar:.1f}" fill="{colour}"/>')
    parts += [f'<path d="M{left + KILLED_AT_S * scale:.1f} 10V{y}" stroke="{INK}" stroke-dasharray="3"/>',
              *(text(left + second * scale, y + 18, f'{second} s', 'text-anchor="middle"')
                for second in range(0, SECONDS + 1, 5)),
              text(MARGIN, y + 40, 'A bar is the latency of the slowest write in a tenth of a second. '
                   'It is red if writes failed.', f'font-size="11" fill="{FAINT_INK}"')]
    return picture('Latency and failed writes while one server is killed', parts, y + 40)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--rounds', type=int, default=3)
    parser.add_argument('--publish', action='store_true', help="replace the manual's chart and table")
    arguments = parser.parse_args()
    results: dict[str, list[list[Write]]] = {store: [] for store in STORES}
    for store in [*STORES] * arguments.rounds:
        print(store, file=sys.stderr, flush=True)
        with servers_of_its_own() as cluster:
            results[store].append(measure(*STORES[store](cluster)))
    print(table(results))
    path = (PAGE.parent if arguments.publish else ROOT / 'build') / 'failover.svg'
    path.write_text(chart(results), encoding='utf-8')
    print(f'The chart is {os.path.relpath(path)}.')
    if arguments.publish:
        publish('failover', table(results))


if __name__ == '__main__':
    main()
