#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Whether a store of sessions stays flat, and what purging costs: run by `tests/bench/run sessions`.

Prints each figure beside its bounds. Exits with 1 if one misses the required bound."""
import argparse
import itertools
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Cluster, Refused, wait_until  # noqa: E402
from repair import PATIENCE_S, bench, figure, insert  # noqa: E402

TTL_S = 10
PERIODS = 10


def start(cluster, delay_s):
    return cluster.start('abc', segment_bytes=None, purge_delay=f'{delay_s} s', epoch_ms=delay_s * 1000)


def purged(nodes):
    return min(node.status()['purge']['purged'] for node in nodes)


def each_second():
    """Counts seconds at a steady pace. Faster polling would add to the CPU time that is measured."""
    begun = time.monotonic()
    for second in itertools.count(1):
        time.sleep(max(0, begun + second - time.monotonic()))
        yield second


def cpu_until(nodes, done):
    """CPU seconds until each status is `done` and compaction rests, less those of idle nodes as long."""
    sizes = [None]

    def finished(_, statuses):
        sizes.append([status['log_bytes'] for status in statuses])
        return all(map(done, statuses)) and sizes[-1] == sizes[-2]

    def poll(ended):
        pids = [node.pid for node in nodes]
        before = cpu_s(pids)
        for second in itertools.islice(each_second(), PATIENCE_S):
            if ended(second, [node.status() for node in nodes]):
                return second, cpu_s(pids) - before
        raise AssertionError('purging does not end')

    seconds, busy = poll(finished)
    return busy - poll(lambda second, _: second == seconds)[1]


def row_cost(cluster, arguments):
    nodes = start(cluster, 20)
    insert(nodes, arguments.keys, '--w all --ttl-ms 2000')
    cpu = cpu_until(nodes, lambda status: status['purge']['purged'] >= arguments.keys
                    and status['log_bytes'] < 1 << 20)
    yield figure('CPU per purged key, with compaction', cpu / arguments.keys * 1e6, 'us', 5, 3)


def row_strip(cluster, arguments):
    nodes = start(cluster, 20)
    bench(nodes, f'--gets 0 --keys {arguments.keys // 2} --requests {arguments.keys} --depth 128 --w all')
    keys = nodes[0].status()['purge']['waiting_strip']
    cpu = cpu_until(nodes, lambda status: status['purge']['waiting_strip'] == 0)
    yield figure('CPU per stripped key', cpu / keys * 1e6, 'us', 5, 3, f'{keys:,} keys')


def own_memory(node):
    """Resident bytes without mapped files. Those are the kernel's cache of the log."""
    status = pathlib.Path(f'/proc/{node.pid}/status').read_text()
    return int(re.search(r'RssAnon:\s+(\d+) kB', status)[1]) << 10


def row_memory(cluster, arguments):
    node, = cluster.start('a', segment_bytes=None)
    empty, keys = own_memory(node), 10 * arguments.keys
    insert([node], keys, '--value-size 8 --ttl-ms 3600000')
    node.stop()  # the ids of recent puts grow with the rate, not with the keys
    wait_until('it serves', node.start().serves)
    yield figure('memory per key with a TTL', (own_memory(node) - empty) / keys, 'B', 60, 55)


def sample(nodes):
    statuses = [node.status() for node in nodes]
    return {'resident bytes': sum(map(own_memory, nodes)),
            'live keys': sum(status['keys'] for status in statuses),
            'waiting keys': sum(status['purge']['waiting'] for status in statuses),
            'log bytes': sum(status['log_bytes'] for status in statuses)}


def level(name, samples):
    """The peak of a period. For memory the median, since a sample meets a compaction only by chance."""
    return (statistics.median_high if name == 'resident bytes' else max)(each[name] for each in samples)


def watch(nodes):
    """Each second, writes 100 more sessions, reads those of the last three seconds, and yields a sample."""
    written = []
    with nodes[1].connect() as client:
        for second in each_second():
            expiry, keys = time.monotonic() + TTL_S, [f'{second}-{number}' for number in range(100)]
            puts = client.pipeline([('put', 'sessions', key, bytes(1000), {'ttl_ms': TTL_S * 1000})
                                    for key in keys])
            del written[:-200]
            written += [(key, expiry) for key, put in zip(keys, puts) if isinstance(put, dict)]
            gets = client.pipeline([('get', 'sessions', key) for key, _ in written])
            for (key, expiry), get in zip(written, gets):
                assert isinstance(get, Refused) or get['values'] or time.monotonic() > expiry, key
            yield sample(nodes)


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
            levels = []
            for period in range(PERIODS):
                taken = list(itertools.islice(samples, seconds))
                levels.append({name: level(name, taken) for name in taken[0]})
                print(f'  period {period + 1:2}:',
                      ', '.join(f'{value:,} {name}' for name, value in levels[-1].items()), flush=True)
        finally:
            writer.kill()
    for name in levels[0]:
        values = [each[name] for each in levels[2:]]  # the ids of recent puts fill up for three minutes
        growth = max(values[3:]) / max(values[:3])
        yield figure(f'{name}, top of 6-10 over 3-5', growth, 'times', 1.05, 1.02)


def main():
    rows = {'cost': row_cost, 'strip': row_strip, 'memory': row_memory, 'steady': row_steady}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--only', choices=rows)
    parser.add_argument('--keys', type=int, default=500000, help='for CPU; for memory ten times (500000)')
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
