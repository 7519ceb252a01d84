# SPDX-License-Identifier: Apache-2.0
"""The counts that grow with a store's size or age end in advice, and never in a crash."""
import pathlib
import re

import pytest

from harness.admin import metrics, start_with_admin, wait_advice
from harness.c_programs import SANITIZE, run_program
from harness.cluster import Refused, Skipped, shoald, wait_until, wait_voting, wait_whole
from harness.faults import preloading

MIB = 1 << 20
SMALL = {'segment_bytes': '1 MiB', 'partitions': 16}
LOW, SPENT, LAST = 3 << 30, (1 << 32) - (1 << 20), (1 << 32) - 1  # numbers of segments
NUMBERS_ADVICE = "of the numbers for its store's files"
# Takes all but LEFT of the mappings that a process may have, as a store's older segments would.
TAKER = """#include <sys/mman.h>
__attribute__((constructor)) static void take(void)
{
    static void *taken[LEFT];
    unsigned count = 0;
    void *page;

    while ((page = mmap(0, 1, count % 2 ? PROT_READ : PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)) !=
           MAP_FAILED)
        taken[count++ % LEFT] = page;
    for (unsigned i = 0; i < LEFT; i++)
        munmap(taken[i], 1);
}
"""


def put_files(node, numbers):
    """Each takes a segment of its own."""
    for number in numbers:
        node.call('put', 'files', str(number), bytes([number % 256]) * (MIB // 2), {'w': 'all'})


def check_files(node, numbers):
    for number in numbers:
        assert node.call('get', 'files', str(number), {'r': 1})['values'] == [
            bytes([number % 256]) * (MIB // 2)]


def topics(node):
    return {each['about'] for each in node.status()['advice']}


def age(node, number):
    """The log goes on after its newest file, even if that is empty."""
    last_part = max([node.data / 'store', *node.data.glob('store/loop*')])
    (last_part / f'{number:016x}.log').touch()


def newest_segment(node):
    return max(int(path.stem, 16) for path in node.data.glob('store/**/*.log'))


def fill(node):
    put_files(node, range(8))
    node.call('delete', 'files', '0', {'w': 'all'})
    node.call('register_put', 'b', 'register', 'kept')
    node.call('change', 'b', 'counter', 'counter', {'add': 7}, {'w': 'all'})


def check_filled(node):
    wait_voting([node])
    check_files(node, range(1, 8))
    assert node.call('get', 'files', '0', {'r': 1})['values'] == []
    assert node.call('register_get', 'b', 'register')['value'] == b'kept'
    assert node.call('get', 'b', 'counter', {'typed': True, 'r': 1})['value'] == 7


def start_filled(cluster, names, **settings):
    nodes = start_with_admin(cluster, names, **SMALL, **settings)
    wait_voting(nodes)
    fill(nodes[0])
    return nodes


def test_a_planned_restart_renumbers_the_segments_and_a_crash_does_not(cluster):
    nodes = node, other, _ = start_filled(cluster, 'abc', loops=1)
    node.kill()
    age(node, LOW)
    wait_whole([node.start(), *nodes[1:]])
    put_files(node, [8])
    wait_advice(other, f'a has used 75 % {NUMBERS_ADVICE}')
    assert metrics(node)['shoal_store_newest_segment'] > LOW and 'store-renumbering' not in node.log()

    node.stop()
    wait_whole([node.start(), *nodes[1:]])
    assert 'store-renumbered' in node.log() and newest_segment(node) < 100
    assert node.status()['catching_up'] is None
    check_filled(node)
    wait_until('the advice is gone', lambda: 'segment_numbers' not in topics(other))


@pytest.mark.parametrize('loops', [1, 2])
def test_a_store_that_has_used_its_last_number_starts(cluster, loops):
    node, = start_filled(cluster, 'a', loops=loops)
    node.kill()
    age(node, LAST)
    checked = shoald('--check', node.data)
    assert checked.returncode == 0, checked
    wait_whole([node.start()])
    check_filled(node)
    put_files(node, range(8, 16))
    assert newest_segment(node) < 100


def test_a_node_that_nobody_restarts_renumbers_its_segments_at_the_end(cluster):
    node, = start_filled(cluster, 'a', loops=1)
    node.kill()
    age(node, SPENT - 6)
    wait_whole([node.start()])
    stored = []
    for number in range(8, 20):
        try:
            put_files(node, [number])
        except (OSError, Refused):  # the restart
            break
        stored.append(number)
    wait_until('it has copied its store', lambda: 'store-renumbered' in node.log())
    node.drop_client()
    wait_whole([node])
    assert 'segment-numbers-spent' in node.log() and newest_segment(node) < 100 and len(stored) > 2
    check_filled(node)
    check_files(node, stored)


def test_a_copy_that_fails_keeps_a_node_down_only_if_no_numbers_are_left(cluster):
    node, = start_filled(cluster, 'a', loops=2)
    node.stop()
    age(node, LOW)
    part, elsewhere = node.data / 'store/loop0', node.directory / 'elsewhere'
    part.symlink_to(part.rename(elsewhere))  # A copy would move this part to another disk.
    wait_whole([node.start()])
    assert re.search('renumbering-postponed .* symbolic link', node.log())
    check_filled(node)
    wait_advice(node, NUMBERS_ADVICE)

    node.stop()
    age(node, LAST)
    assert node.start().wait_ended() > 0 and 'make it a plain directory' in node.log_end(1)
    part.unlink()
    elsewhere.rename(part)
    wait_whole([node.start()])
    check_filled(node)


def test_a_node_warns_before_and_when_its_store_has_more_files_than_it_may_open(cluster):
    node = cluster.add('a', **SMALL, loops=1)
    node.files_max = 200  # a tenth of them is for segments
    wait_whole([node.start()])
    put_files(node, range(10))
    assert 'open_files' not in topics(node)
    put_files(node, range(10, 17))
    wait_advice(node, 'its reads are slower with more than 20. Raise its limit of open files')
    assert 'open-files-short' not in node.log()
    put_files(node, range(17, 30))
    check_files(node, range(30))
    wait_until('the log says so', lambda: 'open-files-short' in node.log())

    node.stop()
    node.files_max = 1000
    wait_whole([node.start()])
    assert 'open_files' not in topics(node)


@pytest.mark.memory
@pytest.mark.skipif(SANITIZE != 'none', reason='a sanitizer needs more mappings than this test leaves')
def test_the_segments_leave_mappings_for_the_memory(cluster):
    left = 120
    if int(pathlib.Path('/proc/sys/vm/max_map_count').read_text()) > 1 << 20:
        raise Skipped('vm.max_map_count is too high to be reached')
    source, library = cluster.directory / 'taker.c', cluster.directory / 'taker.so'
    source.write_text(TAKER)
    run_program('cc', '-shared', '-fPIC', f'-DLEFT={left}', '-o', library, source)
    node = cluster.add('a', **SMALL, loops=1)
    node.variables.update(preloading(library))
    wait_whole([node.start()])
    put_files(node, range(left + 10))
    check_files(node, range(left + 10))
    assert 0 < pathlib.Path(f'/proc/{node.pid}/maps').read_text().count('.log\n') <= left / 2
