# SPDX-License-Identifier: Apache-2.0
"""A healthy cluster leaves its fallbacks alone, whatever its clients write."""
import concurrent.futures
import time

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import REQUEST_TIMEOUT_MS, Refused, wait_until, wait_whole

KEYS, ROUNDS = 20, 3
NEEDLESS = 'shoal_fallback_writes_total', 'shoal_hints_stored_total'


def write_all_kinds(node, bucket):
    """A key changes its type only after a delete at `all`: an owner that lacks the delete would refuse it."""
    def each(method, *params, reads=None, at=bucket):
        requests = [(method, at, key, *params, *([{'context': reads[i]['context']}] if reads else []))
                    for i, key in enumerate(keys)]
        # A busy machine may refuse a part of the pipeline.
        return [node.call(*request) if isinstance(answer, Refused) and answer.code == 'overloaded' else answer
                for request, answer in zip(requests, client.pipeline(requests))]

    keys = [f'{node.name}{i}' for i in range(KEYS)]
    sets, retyped = f'{bucket}-sets', f'{bucket}-retyped'
    with node.connect() as client:
        answers = [
            *each('put', 'new'),
            *each('put', 'replaced', reads=each('get')),
            *each('put', 'overwritten', {'overwrite': True}),
            *each('put', 'durable', {'overwrite': True, 'consistency': 'quorum', 'dw': 2}),
            *each('delete'),
            *each('change', 'set', {'add': ['a', 'b', 'c']}, at=sets),
            *each('change', 'set', {'remove': ['a']}, at=sets),
            *each('change', 'set', {'remove': ['b']}, reads=each('get', at=sets), at=sets),
            *each('delete', reads=each('get', at=sets), at=sets),
            *each('change', 'map', {'set': {'city': 'Oslo'}, 'add': {'visits': 1}}, at=retyped),
            *each('change', 'map', {'remove': ['city']}, at=retyped),
            *each('delete', {'consistency': 'all'}, at=retyped),
            *each('change', 'counter', {'add': 1}, at=retyped),
            *each('delete', {'consistency': 'all'}, at=retyped),
            *each('put', 'last', {'lww': True}, at=retyped),
            *each('delete', {'lww': True}, at=retyped),
            *each('register_put', 'locked'),
            *node.call('put_many', bucket, [[key, 'batch'] for key in keys], {'overwrite': True})['results'],
            *node.call('delete_many', bucket, keys, {'consistency': 'all'})['results']]
    return [answer for answer in answers if isinstance(answer, Refused) or 'error' in answer]


@pytest.mark.parametrize('level', ['local_quorum', 'sloppy_quorum'])
def test_six_healthy_nodes_make_no_hints(cluster, level):
    def count_needless():
        return sum(found[name] for found in map(metrics, nodes) for name in NEEDLESS)

    def count_outages():
        return sum(node.log().count(event) for node in nodes for event in ('peer-silent', 'link-lost'))

    def has_enough_rounds():
        """Runs a round, which counts unless an owner was taken for down or a write may have been late."""
        outages = count_outages()
        wait_whole(nodes)
        before, begun = count_needless(), time.monotonic()
        errors = sum(pool.map(write_all_kinds, nodes, [f'round-{begun}'] * len(nodes)), [])
        needless = count_needless() - before
        if count_outages() == outages and time.monotonic() - begun < REQUEST_TIMEOUT_MS / 2000:
            judged.append((needless, errors))
        return len(judged) == ROUNDS

    nodes, judged = start_with_admin(cluster, 'abcdef', default_consistency=level), []
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        wait_until(f'{ROUNDS} rounds had no outage', has_enough_rounds, seconds=120)
    assert judged == [(0, [])] * ROUNDS
