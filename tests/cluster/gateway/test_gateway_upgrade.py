# SPDX-License-Identifier: Apache-2.0
"""A key whose context has outgrown its header under release 0.7 becomes writable by the upgrade."""
import os

import pytest

from harness import gateway, last_release
from harness.cluster import SHOALD, Skipped, wait_voting, wait_whole

pytestmark = pytest.mark.upgrade

KEY = '/v1/keys/carts/ann?consistency=quorum'


def update(http, value):
    """Returns False if the context is too large."""
    context = http(None, 'GET', KEY).headers['Shoal-Context']
    if context != 'too-large':
        http(204, 'PUT', KEY, value, Shoal_Context=context, Idempotency_Key=gateway.uuid7())
    return context != 'too-large'


@pytest.mark.old_releases
def test_an_unwritable_key_becomes_writable_through_old_and_new_gateways(cluster, monkeypatch):
    tree = last_release.built(os.environ['BUILD'], last_release.V0_7)
    if not tree:
        raise Skipped("git's history is missing")
    nodes = cluster.add_group('abc', purge_delay='1 h')
    for node in nodes:
        node.program = tree / 'build' / last_release.SHOALD
        node.start()
    wait_voting(nodes)
    new = gateway.Gateway(cluster, nodes).start().http()
    monkeypatch.setattr(gateway, 'SHOAL', tree / 'build' / last_release.TOOL)
    old = gateway.Gateway(cluster, nodes).start().http()
    assert not all(update(old, 'before') for _ in range(200))
    for node in nodes:
        node.stop()
        node.program = SHOALD
        node.start()
        wait_whole(nodes)
        context = node.call('get', 'carts', 'ann')['context']
        assert len(context) < 400
        nodes[-1].call('put', 'carts', 'ann', node.name, {'context': context, 'consistency': 'all'})
        assert nodes[-1].call('get', 'carts', 'ann', {'r': 'all'})['values'] == [node.name.encode()]
    assert update(old, 'through the old one') and update(new, 'through the new one')
    assert old(200, 'GET', KEY).body == b'through the new one'
