# SPDX-License-Identifier: Apache-2.0
"""A client has seen increments that only one node had, and that node loses its disk."""
import base64

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import patiently, refused, shoal as tool, wait_until, wait_voting
from harness.gateway import Gateway
from harness.python_client import shoal

CHANGES = {'counter': {'add': 1}, 'map': {'add': {'n': 1}}}  # by type, which is also the key
REASON = 'has lost its data'


def test_their_context_is_refused_and_takes_nothing(cluster):
    a, b, c = nodes = start_with_admin(cluster, partitions=16, loops=1, epoch_ms=100, purge_delay='200 ms')

    def add(node, level):
        for kind, change in CHANGES.items():
            node.call('change', 'b', kind, kind, change, {'consistency': level})

    def get(node, key, level='all'):  # A restarted node may not have all its links yet.
        return patiently(node.call, 'get', 'b', key, {'consistency': level}, despite='unavailable incomplete')

    def probe_is_folded():
        b.call('put', 'b', 'other', 'v', {'overwrite': True})
        b.call('delete', 'b', 'other')  # Epochs advance while a tombstone waits for its purge.
        b.call('change', 'b', 'probe', 'counter', {'add': 1})
        return metrics(b)['shoal_share_folds_total'] > 0

    add(a, 'all')
    b.kill()
    c.kill()
    add(a, 'any')
    contexts = {key: get(a, key, 'any')['context'] for key in CHANGES}
    a.kill()
    a.wipe()
    for node in nodes:
        node.start()
    wait_voting(nodes)
    get(b, 'counter')
    wait_until('the epoch of the lost increments can be folded', probe_is_folded)
    add(b, 'all')

    texts = {key: base64.b64encode(context).decode() for key, context in contexts.items()}
    refused('context_expired', REASON, b.call, 'delete', 'b', 'counter', {'context': contexts['counter']})
    with shoal.Client(b.address) as db, pytest.raises(shoal.ContextExpired, match=REASON):
        db.change_map('b', 'map', remove='n', context=contexts['map'])
    done = tool('del', 'b', 'counter', '--context', texts['counter'], '--node', b.address)
    assert done.returncode == 2 and REASON in done.stderr
    http = Gateway(cluster, [b]).start().http()
    batch = {'delete': [{'key': 'map', 'context': texts['map']}]}
    for error in (http(409, 'DELETE', '/v1/keys/b/counter', Shoal_Context=texts['counter']).json,
                  http(409, 'POST', '/v1/maps/b/map', {'remove': ['n'], 'context': texts['map']}).json,
                  http(424, 'POST', '/v1/batch/b', batch).json['results'][0]['error']):
        assert error['code'] == 'context_expired' and not error.get('may_apply')

    assert get(b, 'counter')['values'] == [b'2']
    for key in CHANGES:
        b.call('delete', 'b', key, {'context': get(b, key)['context']})
    add(b, 'all')
    assert get(b, 'counter')['values'] == [b'1']
