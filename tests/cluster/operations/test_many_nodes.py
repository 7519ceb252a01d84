# SPDX-License-Identifier: Apache-2.0
"""Large simulated clusters form, serve, heal, grow, shrink and purge (tests/bench/many.py).

No call may fail, and no write may be lost. The traffic is bounded, but not the processor time.
"""
import os
import pathlib
import runpy

import pytest

live = runpy.run_path(pathlib.Path(__file__).resolve().parents[2] / 'bench/many.py')['live']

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
    costs = dict(live(os.environ['BUILD'] + '/tests/bench/bench_many', nodes, loops))
    bounds = CALLS | BOUNDS[nodes]
    assert costs.keys() == bounds.keys()
    assert not {stage: costs[stage] for stage, (messages, kilobytes) in bounds.items()
                if costs[stage].messages > messages or costs[stage].kilobytes > kilobytes}
