#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Whether a store of sessions stays flat, and what purging costs: run by `tests/bench/run sessions`.

Prints each figure beside its bounds. Exits with 1 if one misses the required bound."""
import argparse
import itertools
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cluster import Cluster, Refused, wait_until  # noqa: E402
from repair import PATIENCE_S, figure, insert  # noqa: E402
from speed import cpu_s  # noqa: E402

TTL_S = 10
PERIODS = 10


def start(cluster, delay_s):
    return cluster.start('abc', segment_bytes=None, purge_delay=f'{delay_s} s', epoch_ms=delay_s * 1000)


def purged(nodes):
    return min(node.status()['purge']['purged'] for node in nodes)


def row_cost(cluster, arguments):
    """All CPU time from the last put until the log has shrunk, less that of idle nodes."""
    nodes = start(cluster, 20)
    pids = [node.pid for node in nodes]
    insert(nodes, arguments.keys, '--w all --ttl-ms 2000')
    begun, before = time.monotonic(), cpu_s(pids)
    wait_until('all is purged', lambda: time.sleep(1) or (purged(nodes) >= arguments.keys and all(
        node.status()['log_bytes'] < 1 << 20 for node in nodes)), PATIENCE_S)
    seconds, after = time.monotonic() - begun, cpu_s(pids)
    time.sleep(seconds)
    idle = cpu_s(pids) - after
    yield figure('CPU per purged key, with compaction',
                 (after - before - idle) / arguments.keys * 1e6, 'us', 5, 3)


def sample(node):
    status = node.status()
    return {'resident bytes': node.rss(), 'live keys': status['keys'],
            'waiting keys': status['purge']['waiting'], 'log bytes': status['log_bytes']}


def watch(nodes):
    """Each second, writes 100 more sessions, reads those of the last three seconds, and yields a sample."""
    written = []
    with nodes[1].connect() as client:
        for second in itertools.count():
            expiry, keys = time.monotonic() + TTL_S, [f'{second}-{number}' for number in range(100)]
            puts = client.pipeline([('put', 'sessions', key, bytes(1000), {'ttl_ms': TTL_S * 1000})
                                    for key in keys])
            del written[:-200]
            written += [(key, expiry) for key, put in zip(keys, puts) if isinstance(put, dict)]
            time.sleep(1)
            gets = client.pipeline([('get', 'sessions', key) for key, _ in written])
            for (key, expiry), get in zip(written, gets):
                assert isinstance(get, Refused) or get['values'] or time.monotonic() > expiry, key
            yield sample(nodes[0])


def row_steady(cluster, arguments):
    nodes = start(cluster, arguments.delay)
    flags = (f'--node={nodes[0].address} --bucket sessions --mode insert --keys 1000000000 --seconds 3600 '
             f'--rate {arguments.rate} --value-size 1000 --ttl-ms {TTL_S * 1000}')
    with subprocess.Popen([os.environ['SHOAL'], 'bench', *flags.split()],
                          stdout=subprocess.DEVNULL) as writer:
        try:
            begun, samples = time.monotonic(), watch(nodes)
            wait_until('sessions are purged', lambda: next(samples) and purged(nodes), PATIENCE_S)
            seconds = round(time.monotonic() - begun)
            yield figure('from a put to its purge', seconds, 's', 300, 90)
            peaks = []
            for period in range(PERIODS):
                taken = list(itertools.islice(samples, seconds))
                peaks.append({name: max(each[name] for each in taken) for name in taken[0]})
                print(f'  peaks of period {period + 1:2}:',
                      ', '.join(f'{value:,} {name}' for name, value in peaks[-1].items()), flush=True)
        finally:
            writer.kill()
    for name in peaks[0]:
        early, late = (statistics.mean(each[name] for each in part) for part in (peaks[2:6], peaks[6:]))
        yield figure(f'{name}, periods 7-10 over 3-6', late / early, 'times', 1.15, 1.05)


def main():
    rows = {'cost': row_cost, 'steady': row_steady}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--only', choices=rows)
    parser.add_argument('--keys', type=int, default=500000, help='for the cost (500000)')
    parser.add_argument('--rate', type=int, default=1000, help='new sessions a second (1000)')
    parser.add_argument('--delay', type=int, default=60, help='seconds of purge_delay and of an epoch (60)')
    arguments, met = parser.parse_args(), []
    for name in [arguments.only] if arguments.only else rows:
        with tempfile.TemporaryDirectory() as directory:
            cluster = Cluster(pathlib.Path(directory))
            try:
                met += rows[name](cluster, arguments)
            finally:
                cluster.end()
    return 0 if all(met) else 1


if __name__ == '__main__':
    sys.exit(main())
