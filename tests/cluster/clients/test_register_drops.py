# SPDX-License-Identifier: Apache-2.0
"""A library's drop of registers does not report success after a page that may have missed some. Go has this
test in its own package."""
import pytest

from harness.client_rules import behind_proxies, fails
from harness.cluster import REQUEST_TIMEOUT_MS, wait_voting
from harness.node_client import NodeClient
from harness.python_client import shoal


@pytest.mark.parametrize('client', [shoal.Client, NodeClient])
def test_a_drop_waits_for_votes_and_fails_without_them(cluster, client):
    def mark_first_page(result):
        if 'dropped' in result and not proxy.heard('drop')[-1][-1]['cursor'] and marks:
            result['incomplete'] = marks.pop()

    def fill():
        for key in 'abcdefghij':
            proxy.node.call('register_put', 'b', key, 'v')

    proxy, = behind_proxies(cluster, 'a')
    wait_voting([proxy.node])
    proxy.edit = mark_first_page
    with client(proxy.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        fill()
        marks = ['passing']
        assert db.registers.drop('b') == 10 and not marks
        fill()
        marks = ['lasting'] * 1000
        assert fails('Unavailable', 'lasting', db.registers.drop, 'b').may_apply
        marks = []
        assert db.registers.drop('b') == 0
