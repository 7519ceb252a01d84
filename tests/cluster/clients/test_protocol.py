# SPDX-License-Identifier: Apache-2.0
"""client-protocol.md, the headers that it points to, and a node's answers name the same keys."""
import pathlib
import re
import struct

import pytest

from harness.cluster import refused, wait_until
from harness.siphash import siphash

pytestmark = pytest.mark.quick

DOCUMENT = pathlib.Path(__file__).parents[3] / 'deploy/manual/reference/client-protocol.md'


def specification():
    """The page, and the first comment of each header that it names for other methods."""
    page = DOCUMENT.read_text()
    methods = page.split('\n## Methods')[1].split('\n## ')[0]
    comments = [(DOCUMENT.parent / path).read_text().split('*/')[0]
                for path in re.findall(r'\]\((\S+\.[ch])\)', methods)]
    return '\n\n'.join([page] + [re.sub(r'(?m)^ \* ?', '', comment) for comment in comments])


def rows(heading):
    """{key: description} of the list that follows the paragraph with this name in bold."""
    items = re.search(rf'\*\*{heading}\*\*(?:.+\n)+\n((?:.+\n?)+)', specification())[1]
    found = {}
    for item in re.split(r'(?m)^- ', items)[1:]:
        keys, description = item.split(':', 1)
        found.update(dict.fromkeys(named(keys), description))
    return found


def named(text):
    """The keys that a row says its maps have."""
    return set(re.findall(r'`(\w+)`', text))


def check_keys(heading, answer, optional=()):
    documented = set(rows(heading))
    assert set(answer) <= documented, f'{heading}: not documented: {set(answer) - documented}'
    missing = documented - set(answer) - set(optional)
    assert not missing, f'{heading}: documented, but missing: {missing}'


def test_answers_have_the_keys_that_are_documented(cluster):
    nodes = cluster.start('abc')
    call = nodes[0].call
    hello = call('hello')
    check_keys('hello', hello)
    assert hello['hot_items'] is True
    for each in 'limits', 'defaults':
        assert set(hello[each]) == named(rows('hello')[each]), hello[each]
    check_keys('status', call('status'))
    check_keys('locate', call('locate', 'b', 'k'))
    check_keys('layout', call('layout', {'regions': True}))
    check_keys('epoch', wait_until('an epoch', lambda: call('status')['epoch']))
    check_keys('plan', call('weight', {'a': 50}, {'plan': True}))
    check_keys('top', call('top'))
    check_keys('buckets', call('buckets'))
    check_keys('reload', call('reload'))
    put = call('put', 'b', 'k', b'v', {'return_body': True, 'lww': True, 'explain': True})
    check_keys('put', put)
    check_keys('list', call('list', 'b'), optional={'dropped', 'uncounted'})
    check_keys('list', call('drop', 'other'), optional={'entries'})
    check_keys('get', call('get', 'b', 'k', {'explain': True, 'head': False}),
               optional={'siblings', 'sizes', 'default_ttl_ms'})
    check_keys('get', call('get', 'b', 'k', {'head': True}),
               optional={'values', 'explain', 'ttls_ms', 'default_ttl_ms'})
    check_keys('put', call('delete', 'b', 'k'), optional={'values', 'explain', 'timestamp_us'})


def test_maps_inside_of_answers_have_the_keys_that_are_documented(cluster):
    nodes = cluster.start('abc')
    status = nodes[0].call('status')
    table = rows('status')
    assert set(status['counters']) == named(table['counters']), set(status['counters'])
    assert set(status['versions']) == named(table['versions']), status['versions']
    assert set(status['layout']) == named(table['layout']), set(status['layout'])
    check_keys('check', status['checks'][0])
    check_keys('region', status['regions'][0])
    check_keys('member', status['members'][0])
    check_keys('report', wait_until('a report', lambda: nodes[0].status()['members'][0]['repair']))
    layout = nodes[0].call('layout')
    assert set(layout['members'][0]) == named(rows('layout')['members']), layout['members'][0]
    owner = nodes[0].call('locate', 'b', 'k')['owners'][0]
    assert set(owner) == named(rows('locate')['owners']), owner
    nodes[2].stop()
    check_keys('advice', wait_until('some advice', lambda: nodes[0].status()['advice'])[0])


def test_the_options_that_are_documented_are_taken(cluster):
    node = cluster.start('a')[0]
    text = DOCUMENT.read_text().split('\n## Options')[1].split('\n## ')[0]
    count = 0
    for line in text.splitlines():
        cells = [cell.strip() for cell in line.strip('|').split(' | ')]
        match = re.fullmatch(r'`(\w+)`', cells[0])
        if not match:
            continue
        count += 1
        for method, params in (('get', ['b', 'k']), ('put', ['b', 'k', b'v']),
                               ('delete', ['b', 'k'])):
            takes = method in cells[2] or cells[2] == 'all'
            words = match[1] if takes else f"'{match[1]}'"
            refused('bad_request', words, node.call, method, *params, {match[1]: ['wrong']})
    assert count >= 18, count


def test_the_documented_routing_finds_the_owners_of_a_key(cluster):
    node = cluster.start('abc')[0]
    layout = node.call('layout')
    count = layout['owner_count']
    owners = struct.unpack(f'>{layout["partitions"] * count}H', layout['owners'])
    for i in range(20):
        key = b'route%d' % i
        position = siphash(layout['seed'], b'\x06bucket' + key)
        partition = position >> 64 - (layout['partitions'].bit_length() - 1)
        told = node.call('locate', 'bucket', key)
        assert (told['position'], told['partition']) == (position, partition), told
        mine = [layout['members'][at]['id'] for at in owners[partition * count:][:count]]
        assert sorted(mine) == sorted(owner['id'] for owner in told['owners']), (mine, told)
