# SPDX-License-Identifier: Apache-2.0
"""What scans and followers cost on simulated nodes with seven loops (tests/bench/many.py)."""
import contextlib
import os
import pathlib
import runpy

import pytest

Many = runpy.run_path(pathlib.Path(__file__).resolve().parents[2] / 'bench/many.py')['Many']


@contextlib.contextmanager
def simulated(nodes, **settings):
    program = os.environ['BUILD'] + '/tests/bench/bench_many'
    with contextlib.closing(Many(program, nodes, [7], **settings)) as many:
        many.until('followers work', lambda _: 'follow' in many.call(0, 'hello')['features'])
        yield many


def test_a_page_of_a_follower_holds_its_cursor_in_one_loop_at_a_time():
    with simulated(3, inflight_bytes_max=16 << 20) as many:
        cursor = b'now'
        for _ in range(3):
            many.run(1)
            cursor = many.call(0, 'follow', 'b', {'cursor': cursor})['cursor']
        assert len(cursor) < 5000
        # Equal requests would share one page.
        pages = many.calls(0, [('follow', 'b', {'cursor': cursor, 'limit': 1 + i}) for i in range(100)])
        assert not any('error' in page for page in pages)


@pytest.mark.nightly
def test_a_scan_of_large_values_needs_few_rounds():
    """The number of rounds depends on chance, so the bound is for the mean."""
    keys, starts = [b'k%05d' % number for number in range(2000)], range(0, 1000, 50)
    with simulated(60) as many:
        puts = many.calls(0, [('put', 'b', key, bytes(10000)) for key in keys])
        assert not any('error' in put for put in puts)
        many.call(0, 'scan', 'b', {'limit': 1, 'r': 3})
        many.cost(1)
        for start in starts:
            page = many.call(0, 'scan', 'b', {'after': keys[start], 'limit': 50, 'return_body': True})
            assert [entry['key'] for entry in page['entries']] == keys[start + 1:start + 51]
        assert many.cost(len(starts)).kilobytes <= 25000
