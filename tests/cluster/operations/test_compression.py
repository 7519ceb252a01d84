# SPDX-License-Identifier: Apache-2.0
"""Real nodes compress their stores while they serve, survive the loss of dictionaries, and plan moves
by what the receiver will store."""
import contextlib
import re

import pytest

from harness.changes import command, newcomers, wait_away
from harness.cluster import shoald, wait_until, wait_whole
from harness.compression import document, put_documents, ratio, wait_compressed
from harness.damage import flip_bits
from harness.full_disks import SETTINGS, assert_too_large, disk
from harness.reloading import reload
from harness.soak_faults import in_bursts


def check_documents(node, count, quorum):
    gets = [('get', 'orders', str(number), {'r': quorum}) for number in range(count)]
    for number, answer in enumerate(in_bursts(node, gets)):
        assert isinstance(answer, dict) and answer['values'] == [document(number)], (number, answer)


def dictionaries(node):
    return sorted(node.data.rglob('*.dict'))


@pytest.mark.nightly
def test_it_is_switched_on_and_off_and_lost_dictionaries_are_made_good(cluster):
    count = 1500
    nodes = one, both, plain = cluster.start('abc', segment_bytes='1 MiB', loops=1)
    put_documents(one, count)
    for node in one, both:
        assert 'compression' not in (node.data / 'store/FORMAT').read_text()
        assert reload(node, compression='true')['applied'] == ['compression']
    wait_compressed([one, both])
    assert re.search(r'compressed +to 0\.[0-3]\d of [\d.]+ [KM]iB', command(one, 'status'))
    assert (one.data / 'store/FORMAT').read_text().endswith('features compression\n')
    assert ratio(plain) == 1 and not dictionaries(plain) and 'compressed' not in command(plain, 'status')
    check_documents(one, count, 'all')

    for node in nodes:
        node.stop()
    flip_bits(dictionaries(one)[0], 200)
    for path in dictionaries(both):
        flip_bits(path, 200)
    checked = shoald('--check', one.data)
    assert checked.returncode == 0 and '1 files of dictionaries are damaged' in checked.stdout, checked
    checked = shoald('--check', both.data)
    assert checked.returncode == 1 and 'will be repaired from peers' in checked.stdout, checked

    one.start()
    wait_whole([one])
    check_documents(one, count, 1)  # with no peer to help
    both.start()
    plain.start()
    wait_until('the damage is found', lambda: 'store-damaged' in both.log())
    wait_until('and repaired', lambda: both.status()['unreadable_keys'] == 0 and 'store-mended' in both.log())
    reload(one, compression='false')
    wait_until('the store is plain again', lambda: ratio(one) == 1)
    wait_whole(nodes)
    one.stop()
    plain.stop()
    check_documents(both, count, 1)
    assert shoald('--check', one.data).returncode == 0


@pytest.mark.nightly
def test_a_disk_that_is_too_small_for_plain_data_takes_it_compressed(cluster):
    count = 12000  # 26 MiB
    with contextlib.ExitStack() as stack:
        place = disk(stack, cluster, 'd', 20)
        *nodes, lost = cluster.start('abc', compression='true', loops=1, **SETTINGS)
        first = nodes[0]
        put_documents(first, count)
        wait_compressed(nodes, 0.3)
        lost.stop()
        wait_away(first, 'c')
        new, = newcomers(cluster, first, 'd', data_dir=place, loops=1, **SETTINGS)
        assert_too_large(command(first, 'replace c d', code=2), 'd')
        new.stop()
        new.settings['compression'] = 'true'
        new.start()
        wait_until('the plan fits', lambda: not first.call(
            'replace', ['c', 'd'], {'plan': True, 'force': True})['risk'])
        command(first, 'replace c d --wait')
        assert new.status()['keys'] == count and new.status()['uncompressed_bytes'] > 20 << 20
        assert 'write-failed' not in new.log()
        for node in nodes:
            node.stop()
        check_documents(new, count, 1)
