# SPDX-License-Identifier: Apache-2.0
"""Regions behind the packet relay: one is cut off and returns, and regions come and go under load."""
import itertools

import pytest

from harness.changes import check_members, command, filled, plain_load
from harness.cluster import LOOPS, SLOW_S, Refused, refused, wait_until, wait_whole
from harness.regions import delaying, lag_ms, routed_around
from harness.soak_faults import BUCKET, in_bursts

DELAY_MS = 15
KEYS = [f'k{number}' for number in range(60)]
EACH = {'w': 'each_quorum'}


def all_done(node, requests):
    answers = list(in_bursts(node, requests))
    for request, answer in zip(requests, answers):
        assert not isinstance(answer, Refused), (node.name, request, answer)
    return answers


def values(node, bucket, keys):
    """As a majority of the region's owners has them."""
    answers = all_done(node, [('get', bucket, key, {'pr': 2}) for key in keys])
    return [sorted(answer['values']) for answer in answers]


def wait_no_lag(nodes):
    wait_until('no region lags', lambda: not any(any(lag_ms(node).values()) for node in nodes), 2 * SLOW_S)


def refused_as_unreachable(node, request):
    """The status routes around a member as soon as one loop does. The key's loop may notice the cut later."""
    if LOOPS:
        wait_until('its loop notices', lambda: (
            'cannot be reached' in refused('unavailable', '', node.call, *request).message))
    return refused('unavailable', 'cannot be reached', node.call, *request)


def check_words_without_a_cut(eu, ap):
    for word in 'local_one', 'local_quorum':
        assert 'regions' not in eu('put', 'words', word, 'v', {'w': word})
    assert eu('put', 'words', 'global', 'v', {'w': 'global_quorum'})['regions']
    assert ap('get', 'words', 'global', {'r': 'global_quorum'})['values'] == [b'v']
    answer = eu('put', 'words', 'each', 'v', EACH)
    assert answer['regions'].keys() == {'us', 'ap'}, answer
    assert all(counts['owners'] + counts['fallbacks'] >= 2 for counts in answer['regions'].values())
    assert ap('get', 'words', 'each', {'r': 'local_quorum'})['values'] == [b'v']
    eu('put', 'words', 'local', 'v')
    answer = ap('get', 'words', 'local', {'r': 'each_quorum'})
    assert answer['values'] == [b'v'] and answer['regions'].keys() == {'eu', 'us'}, answer


def check_words_during_the_cut(firsts):
    eu, us, ap = (node.call for node in firsts)
    for call, word in itertools.product((eu, ap), ('local_one', 'local_quorum')):
        call('put', 'words', 'cut', 'v', {'w': word})
        assert call('get', 'words', 'each', {'r': word})['values'] == [b'v']
    answer = eu('put', 'words', 'most', 'v', {'w': 'global_quorum'})
    assert answer['regions'].keys() == {'us'}, answer
    assert us('get', 'words', 'most', {'r': 'global_quorum'})['values'] == [b'v']
    for node, word, missing in (firsts[0], 'each_quorum', {'ap'}), (firsts[2], 'global_quorum', {'eu', 'us'}):
        for request in ('put', 'words', 'refused', 'v', {'w': word}), ('get', 'words', 'each', {'r': word}):
            error = refused_as_unreachable(node, request)
            assert error.details['region'] in missing and error.details['region'] in error.message, error
    error = refused('stale', 'were not searched', firsts[2].call, 'get', 'words', 'most',
                    {'context': eu('get', 'words', 'most')['context']})
    assert error.details['region'] in ('eu', 'us'), error
    assert 'regions eu, us' in error.message.replace('us, eu', 'eu, us'), error


def check_advice_during_the_cut(eu, ap):
    most, least = command(eu, 'status'), command(ap, 'status')
    assert 'ap: away' in most and 'region remove ap --lost' in most and 'no majority' not in most, most
    assert 'This side has no majority' in least and '--lost' not in least, least
    assert 'start it' not in most + least, most + least
    assert 'a majority of the regions' in command(ap, 'register get shared leader --timeout-ms 3000', code=2)


def write_on_both_sides(eu, ap):
    """Each side adds keys, deletes half of the old ones, and changes the same counter, set and key."""
    for side, (name, node) in enumerate((('eu', eu), ('ap', ap))):
        all_done(node, [('put', name, key, name) for key in KEYS])
        all_done(node, [('delete', 'old', key) for key in KEYS[side::2]])
        all_done(node, [('change', 'shared', 'hits', 'counter', {'add': 10 ** side})] * 7)
        all_done(node, [('change', 'shared', 'tags', 'set', {'add': [name], 'remove': [f'before {name}']}),
                        ('put', 'shared', 'cart', name)])


def check_all_writes(node):
    for bucket, expected in ('eu', [b'eu']), ('ap', [b'ap']), ('old', []):
        assert values(node, bucket, KEYS) == [expected] * len(KEYS), (node.name, bucket)
    assert values(node, 'shared', ['hits', 'cart']) == [[b'177'], [b'ap', b'eu']], node.name
    assert node.call('get', 'shared', 'tags', {'typed': True})['elements'] == [b'ap', b'eu', b'kept']


def test_both_sides_of_a_cut_serve_and_every_write_ends_up_everywhere(cluster):
    with delaying(cluster, DELAY_MS) as wan:
        regions = wan.form('eu', 'us', 'ap', partitions=64)
        nodes, firsts = cluster.nodes, [region[0] for region in regions]
        eu, us, ap = (node.call for node in firsts)
        check_words_without_a_cut(eu, ap)
        all_done(firsts[1], [('put', 'old', key, 'old', EACH) for key in KEYS])
        us('change', 'shared', 'hits', 'counter', {'add': 100}, EACH)
        us('change', 'shared', 'tags', 'set', {'add': ['before eu', 'before ap', 'kept']}, EACH)
        version = ap('register_put', 'shared', 'leader', 'ap', {'if_absent': True})['version']

        wan.cut('ap')
        write_on_both_sides(regions[0][1], regions[2][1])  # before the nodes have noticed the cut
        wait_until('both sides notice', lambda: [len(routed_around(node)) for node in nodes] == [
            3] * 6 + [6] * 3)
        check_words_during_the_cut(firsts)
        eu('register_put', 'shared', 'leader', 'eu', {'if_match': version})
        assert us('register_get', 'shared', 'leader')['value'] == b'eu'
        for request in ('register_get', 'shared', 'leader'), ('register_add', 'shared', 'refused', 1):
            refused_as_unreachable(firsts[2], request)
        check_advice_during_the_cut(firsts[0], firsts[2])
        assert lag_ms(regions[0][1])['ap'] > 1000 < lag_ms(regions[2][1])['us']

        wan.heal()
        wait_no_lag(nodes)
        for node in firsts:
            check_all_writes(node)
        wait_until('every node has every key', lambda: len({node.status()['keys'] for node in nodes}) == 1)
        assert ap('register_get', 'shared', 'leader')['value'] == b'eu'
        assert ap('put', 'words', 'healed', 'v', EACH)['regions'].keys() == {'eu', 'us'}


@pytest.mark.nightly
def test_a_cluster_moves_to_a_new_region_under_load(cluster):
    with delaying(cluster, DELAY_MS) as wan:
        eu, = wan.form('eu', partitions=64)
        keys = filled(eu[0], 300)
        version = eu[0].call('register_put', 'shared', 'leader', 'eu')['version']
        us = [wan.add('us', f'us{number}', partitions=64, seed=eu[0].settings['advertise_node']).start()
              for number in (1, 2, 3)]
        wait_until('eu knows them', lambda: sum(
            member['state'] == 'alive' and member['region'] == 'us'
            for member in eu[0].status()['members']) == 3)
        with plain_load(eu, keys[:150]) as counts:
            command(eu[0], 'region add us --copies 2 us1 us2 us3 --wait')
            wait_whole(cluster.nodes)
            assert len(us[0].call('locate', BUCKET, 'k')['owners']) == 2
            with plain_load(us, keys[150:]):
                command(us[0], 'region copies us 3 --wait')
        assert all(counts)
        wait_no_lag(eu)  # from here on, clients in us must see what those in eu wrote
        with plain_load(us, keys):
            command(us[0], 'region remove eu --wait')
        assert [region['name'] for region in us[0].status()['regions']] == ['us']
        check_members(us, keys, other_keys=1)
        us[0].call('register_put', 'shared', 'leader', 'us', {'if_match': version})
        wait_until('eu has no keys', lambda: not any(node.status()['keys'] for node in eu))
