# SPDX-License-Identifier: Apache-2.0
"""Large simulated clusters form, serve, heal, grow, shrink and purge (tests/bench/many.py).

No call may fail, and no write may be lost. The traffic is bounded, but not the processor time.
"""
import contextlib
import os
import pathlib
import runpy

import pytest

bench = runpy.run_path(pathlib.Path(__file__).resolve().parents[2] / 'bench/many.py')
PROGRAM = os.environ['BUILD'] + '/tests/bench/bench_many'

# The most messages and kilobytes of each stage. They are up to 1.5 times what many.py prints.
CALLS = {'put': (7, 1.1), 'get': (5, 0.5)}
BOUNDS = {
    18: {'form': (1000, 135), 'idle second': (27, 0.8), 'scan of 100': (75, 70), 'heal': (1500, 200),
         'grow': (1200, 120), 'shrink': (1300, 145), 'purge': (950, 120)},
    60: {'form': (7600, 1350), 'idle second': (180, 6), 'scan of 100': (2150, 720), 'heal': (5400, 640),
         'grow': (6600, 470), 'shrink': (5000, 460), 'purge': (3500, 360)},
    256: {'form': (9200, 4700), 'idle second': (95, 3.3), 'scan of 100': (1400, 520), 'heal': (10700, 2100),
          'grow': (9600, 1400), 'shrink': (8100, 1550), 'purge': (7600, 1300)},
}
AT_NIGHT = pytest.mark.long_use, pytest.mark.timeout(3600)


@pytest.mark.parametrize('nodes, loops', [
    (18, [1, 2]), pytest.param(60, [7], marks=AT_NIGHT), pytest.param(256, [1], marks=AT_NIGHT)])
def test_a_large_cluster_keeps_its_data_and_bounds_its_traffic(nodes, loops):
    costs = dict(bench['live'](PROGRAM, nodes, loops))
    bounds = CALLS | BOUNDS[nodes]
    assert costs.keys() == bounds.keys()
    assert not {stage: costs[stage] for stage, (messages, kilobytes) in bounds.items()
                if costs[stage].messages > messages or costs[stage].kilobytes > kilobytes}


@pytest.mark.long_use
def test_a_page_of_fifty_large_values_costs_sixty_nodes_at_most_25_mb_on_average():
    """Each round moves about 4 MB. How many rounds a page needs depends on where its keys lie."""
    keys = [b'key%07d' % number for number in range(3000)]
    pages = [keys[at:at + 50] for at in range(0, len(keys), 50)]
    scanned = pages[:20]  # Near the end of the bucket, the owners would have less to send.
    with contextlib.closing(bench['Many'](PROGRAM, 60, [7])) as many:
        client = bench['Client'](many)
        many.run(5)  # The nodes make their last links.
        for page in pages:
            client.calls([('put', 'b', key, b'v' * 10000) for key in page])
        client.calls([('scan', 'b', {'limit': 1, 'r': 3})])  # All owners build their sorted indexes.
        many.do('counts')
        cursor = None
        for page in scanned:
            answer, = client.calls([('scan', 'b', {'limit': 50, 'return_body': True, 'cursor': cursor})])
            assert [entry['key'] for entry in answer['entries']] == page
            cursor = answer['cursor']
        assert many.cost(len(scanned)).kilobytes <= 25000
