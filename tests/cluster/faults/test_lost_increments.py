# SPDX-License-Identifier: Apache-2.0
"""A client has seen increments that only one node had, and that node loses its disk."""
from harness.admin import metrics, start_with_admin
from harness.cluster import patiently, refused, wait_until, wait_voting


def test_a_delete_with_their_context_hides_no_later_increment(cluster):
    a, b, c = nodes = start_with_admin(cluster, partitions=16, epoch_ms=100, purge_delay='200 ms')

    def add(node, amount, level):
        node.call('change', 'b', 'k', 'counter', {'add': amount}, {'consistency': level})

    def get(node, level):
        # A restarted node may not have all its links yet.
        return patiently(node.call, 'get', 'b', 'k', {'consistency': level}, despite='unavailable incomplete')

    def epoch_after_a_delete():  # Epochs only advance while a tombstone waits for its purge.
        b.call('put', 'b', 'other', 'v', {'overwrite': True})
        b.call('delete', 'b', 'other')
        return b.status()['epoch']['number']

    def folded():
        epoch_after_a_delete()
        add(b, 0, 'all')
        return metrics(b)['shoal_share_folds_total'] > 0

    add(a, 1, 'all')
    b.kill()
    c.kill()
    for _ in range(10):
        add(a, 1, 'any')
    context = get(a, 'any')['context']
    a.kill()
    a.wipe()
    for node in nodes:
        node.start()
    wait_voting(nodes)
    get(b, 'all')
    first = epoch_after_a_delete()
    wait_until('the epoch of the lost increments is long past', lambda: epoch_after_a_delete() > first + 8)
    add(b, 100, 'all')
    wait_until('the counter is folded', folded)

    # The answer is `stale` as long as the lost increments might still arrive.
    refused('context_expired', 'lost or removed node',
            lambda: patiently(b.call, 'delete', 'b', 'k', {'context': context}, despite='stale'))
    now = get(b, 'all')
    assert now['values'] == [b'101']
    b.call('delete', 'b', 'k', {'context': now['context']})
    add(b, 5, 'all')
    assert get(b, 'all')['values'] == [b'5']
