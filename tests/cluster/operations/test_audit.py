# SPDX-License-Identifier: Apache-2.0
"""The log says whose token has changed the cluster, or has copied or dropped a bucket."""
import re

import pytest

from harness.cluster import shoal, wait_until
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick

LOG_LINES_MAX = 200  # of one event in ten seconds


def audited(node):
    """The lines so far, without the address. A node writes its log in order, so a last line marks the end."""
    before = node.log().count('method=repair')
    node.call('repair')
    wait_until('the mark is logged', lambda: node.log().count('method=repair') > before)
    lines = re.findall(r' info audit client=127\.0\.0\.1:\d+ (.*)', node.log())
    return [line for line in lines if 'method=repair' not in line]


def test_commands_copies_and_drops_name_the_token(cluster):
    def new_lines(token, *words):
        before = len(audited(node))
        done = shoal(*words, '--node', node.address, '--token-file', tokens.file(token))
        assert done.returncode == 0, done
        return set(audited(node)[before:])

    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    node.call('put_many', 'carts.a', [[f'secret{number}', 'v'] for number in range(900)])
    node.call('put_many', 'carts.a', [[f'other{number}', 'v'] for number in range(900)])
    for words in ['put', 'carts.a', 'k', 'v'], ['get', 'carts.a', 'k'], ['list', 'carts.a'], ['status']:
        assert not new_lines('app', *words)
    assert not new_lines('chief', 'weight', 'a=50', '--plan')
    for words, method, arguments in [('hold 60', 'hold', '60000'), ('hold 0', 'hold', '0'),
                                     ('repair --pace fast', 'pace', 'fast'),
                                     ('reload', 'reload', ''), ('compact', 'compact', ''),
                                     ('weight a=50', 'weight', 'a 50')]:
        line = f'token=chief method={method} bucket="" arguments="{arguments}"'
        assert new_lines('chief', *words.split()) == {line}
    assert 'token=reader method=list bucket="carts.a" prefix=""' in new_lines('reader', 'export', 'carts.a')
    assert 'token=reader method=changes bucket="" prefix=""' in \
        new_lines('reader', 'backup', cluster.directory / 'backups')
    assert new_lines('app', 'drop', 'carts.a', '--prefix', 'secret') == \
        {'token=app method=drop bucket="carts.a" prefix="(hidden)"'}


def test_no_line_is_lost_to_the_rate_limit_and_a_walk_is_logged_once(cluster):
    node, = cluster.start('a', partitions=16, admin_shows_names='true')
    node.call('put_many', 'b', [[f'k{number}', 'v'] for number in range(20)])
    for _ in range(LOG_LINES_MAX + 10):
        node.call('drop', 'a "b"\n', {'prefix': 'ann/'})
    line = r'token=- method=drop bucket="a\x20\x22b\x22\x0a" prefix="ann/"'
    assert audited(node) == [line] * (LOG_LINES_MAX + 10)
    cursor = node.call('list', 'b', {'limit': 1})['cursor']  # The logged walk begins in the middle.
    while cursor:
        cursor = node.call('list', 'b', {'limit': 1, 'return_body': True, 'cursor': cursor})['cursor']
    assert audited(node)[LOG_LINES_MAX + 10:] == ['token=- method=list bucket="b" prefix=""']


def test_a_slow_request_names_no_key_by_default(cluster):
    def logged():
        nodes[0].call('put', 'b', 'secret', 'v', {'dw': 3, 'w': 'all', 'lww': True})
        return 'request-slow method=put bucket="b" key="(hidden)"' in nodes[0].log()

    nodes = cluster.start('abc', slow_request='1 ms')
    wait_until('a put was slow', logged)
    assert not any('secret' in node.log() for node in nodes)
