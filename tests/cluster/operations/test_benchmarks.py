# SPDX-License-Identifier: Apache-2.0
"""The load generator and the report of the benchmarks that compare stores. Nothing here measures speed."""
import json
import os
import pathlib
import random
import subprocess
import sys
import time
from xml.etree import ElementTree

from harness.cluster import SHOAL, SLOW_S, wait_voting
from harness.loops import wait_current

BENCH = pathlib.Path(__file__).resolve().parents[2] / 'bench'
sys.path += [str(BENCH), str(BENCH / 'compare')]
import ailment_report  # noqa: E402
import report  # noqa: E402
import writes  # noqa: E402
from redis_peer import start_valkey  # noqa: E402
from servers import LATENCY_US, volume  # noqa: E402

GENERATOR = pathlib.Path(SHOAL).parents[2] / 'tests/bench/compare_load'
RECORDS = 120


def generate(driver, servers, *workloads, size=1000):
    """Returns the requests of each workload that succeeded, and what the generator complained of."""
    done = subprocess.run([GENERATOR, driver, *map(str, (RECORDS, size, *(e.client_port for e in servers)))],
                          input='\n'.join(workloads), capture_output=True, text=True, timeout=2 * SLOW_S)
    assert bool(done.returncode) == bool(done.stderr), done
    return [json.loads(line)['requests'] for line in done.stdout.splitlines()], done.stderr


def test_the_generator_counts_only_what_shoal_has_done(cluster):
    nodes = cluster.start('abc')
    wait_voting(nodes)
    assert 'did not find' in generate('shoal-lww', nodes, 'mix 1 10000 100')[1]
    counts, complaint = generate('shoal-lww', nodes, 'fill 2', 'mix 1 100 50', 'fill-conditional 2',
                                 'conditional 16 100')
    assert not complaint and counts[0] == counts[2] == RECORDS, (counts, complaint)
    values = {nodes[0].call('get', 'ycsb', f'user{number:012}', {'lww': True})['values'][0]
              for number in range(RECORDS)}
    assert len(values) == RECORDS and set(map(len, values)) == {1000}
    assert 'conflict' in generate('shoal-registers', nodes, 'fill-conditional 1')[1]


def test_the_generator_replaces_plain_values_and_leaves_no_siblings(cluster):
    nodes = cluster.start('abc')
    counts, complaint = generate('shoal', nodes, 'fill 2', 'updates 16 0', 'reads 16 0')
    assert not complaint and counts == [RECORDS, RECORDS, 51 * 16], (counts, complaint)
    assert 'did not find' in generate('shoal-r1', nodes, 'reads 1 0', size=999)[1]
    assert 'did not replace' in generate('shoal', nodes, 'fill 1')[1]


def test_the_generator_counts_one_write_for_each_insert_overwrite_and_commit(cluster):
    node, = nodes = cluster.start('a')
    counts, complaint = generate('shoal-lww-dw0', nodes, 'clients 1', 'inserts 1 0', 'clients 16',
                                 'inserts 1 0')
    wait_current([node])
    assert not complaint and counts == [0, 1, 0, 16] and node.status()['keys'] == 17, (counts, complaint)
    counts, complaint = generate('shoal-overwrite', nodes, 'clients 1', 'fill 2', 'fill 2', 'updates 1 0')
    assert not complaint and counts == [0, RECORDS, RECORDS, 1], (counts, complaint)
    assert len(node.call('get', 'users', f'user{0:012}')['values']) == 1
    assert generate('shoal-registers', nodes, 'clients 1', 'commits 2 2 0') == ([0, 1], '')
    assert all(node.call('register_get', 'bank', f'acct000002{number:06}')['value'] for number in range(2))


def test_a_modelled_volume_keeps_its_data_and_makes_each_sync_wait(tmp_path):
    with volume(tmp_path / 'a') as place, open(place / 'file', 'w+b', buffering=0) as file:
        data, begun = random.randbytes(20 * 4096), time.monotonic()
        for at in range(0, len(data), 4096):
            file.write(data[at:at + 4096])
            os.fdatasync(file.fileno())
        assert time.monotonic() - begun > 20 * LATENCY_US / 1e6
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(file.fileno(), len(data), 0) == data
    assert str(tmp_path) not in pathlib.Path('/proc/mounts').read_text()


def test_writes_are_divided_by_those_of_the_fastest_other_store():
    rates = {'Shoal': (60, 90, 10), 'Shoal before': (99, 99, 99), 'etcd': (10, 10, 90),
             'Valkey': (20, 30, 20)}
    stores = {name: [{'rate': rate} for rate in each] for name, each in rates.items()}
    assert '| Puts | 3.00 (0.50–3.00) over Valkey |' in writes.summary({'here': {'Puts': stores}})


def test_the_generator_counts_only_transfers_that_keep_the_total(cluster):
    def balances():
        names = [{'bucket': 'bank', 'key': f'acct000003{number:06}'} for number in range(3)]
        return [int(each['value'] or 0) for each in nodes[0].call('register_snapshot', names)['results']]

    nodes = cluster.start('abc')
    wait_voting(nodes)
    counts, complaint = generate('shoal-registers', nodes, 'transfers 2 3 100 1', 'transfers 3 3 0 0',
                                 'audit 3')
    assert not complaint and counts[0] > 0 and counts[1] > 0 and counts[2] == 0, (counts, complaint)
    assert any(balances()) and sum(balances()) == 0
    nodes[0].call('register_add', 'bank', 'acct000100000099', 7)
    assert 'add up to 7' in generate('shoal-registers', nodes, 'audit 100')[1]


def test_the_generator_counts_only_what_redis_has_done(cluster):
    servers = start_valkey(cluster, 'everysec')
    assert 'a command failed' in generate('redis', servers[:1], 'mix 1 10000 100')[1]
    counts, complaint = generate('redis', servers[:1], 'fill 2', 'mix 4 100 50', 'reads 16 0', size=65536)
    assert not complaint and counts[0] == RECORDS == servers[0].connect()('dbsize'), (counts, complaint)


def test_the_report_shows_the_median_and_the_spread():
    def rounds(*rates):
        return [{'rate': rate, 'p50': 0.512, 'p99': 9.96, 'cpu': 37.4, 'disk': 1.14, 'read': 12.3,
                 'requests': rate} for rate in rates]

    results = {'A: <half> & half': {'Shoal': rounds(10_040, 40_000, 20_010), 'Other': rounds(40_000)}}
    assert '| A | Shoal | 20,000 (10,000–40,000) | 0.51 | 10.0 | 37 | 1.1 | 12 |' in report.table(results)
    assert '| A | 20,000 (10,000) | 40,000 (40,000) |' in report.summary(results)
    chart = ElementTree.fromstring(report.chart(results, 'conditions'))
    assert 'A: <half> & half' in [each.text for each in chart]
    ours, theirs = [float(each.get('width')) for each in chart if each.get('height') == '13'][:2]
    assert round(ours / theirs, 2) == 0.5
    bar, _, label = list(chart)[[each.get('height') for each in chart].index('13'):][:3]
    assert label.text == '20,000' and 0 < float(label.get('x')) - float(bar.get('x')) - ours < 6


def test_the_report_of_ailments_shows_the_median_and_the_worst():
    trouble = ailment_report.Trouble
    found = {'is <full>': trouble(0, 0, 0), 'is late': trouble(0, 0, 0.2), 'stalls': trouble(0.5, 0.1, 4)}
    assert ailment_report.summary(found).splitlines()[2:] == [
        '| The median ailment | 0.0 % | 0.0 % | 0.2 % |', '| The worst ailment | 0.5 % | 0.1 % | 4.0 % |',
        '| Ailments of 3 with any | 1 | 1 | 2 |']
    wide = {'All <disks> are full': (trouble(50, 0, 0), trouble(100, 0, 0))}
    texts = [each.text for each in ElementTree.fromstring(ailment_report.chart(found, wide))]
    assert {'It stalls', '0.6 % failed or stale, 4.0 % slow', 'The other 2 ailments stay below 0.5 %.',
            'All <disks> are full'} <= set(texts)
