# SPDX-License-Identifier: Apache-2.0
"""`shoal region` on real processes, and what nodes say about regions."""
import struct

import pytest

from harness.admin import ask, metrics
from harness.changes import (LEAST_MEMORY, command, filled, newcomers, overfill, paste_advice, plain_load,
                             wait_away)
from harness.cluster import Refused, free_port, refused, wait_until, wait_whole
from harness.corpus import FIRST_WITH_EXPORT, check_values, start_unpacked, unpacked
from harness.soak_faults import BUCKET, Key, in_bursts


def check_keys(node, keys):
    answers = in_bursts(node, [('get', BUCKET, key.name, {'r': 'all'}) for key in keys])
    for key, answer in zip(keys, answers):
        assert not isinstance(answer, Refused), f'{key.name}: {answer}'
        key.check(answer)


def regions(node):
    return {each.pop('name'): each for each in node.status()['regions']}


def check_clients_see_one_region(near, far):
    """The owners in `layout` are those of `locate`, though other regions' members are left out."""
    layout = far[0].call('layout')
    assert (layout['region'], far[0].call('hello')['region'], layout['owner_count']) == ('us', 'us', 2)
    assert {each['name'] for each in layout['members']} == {node.name for node in far}
    assert layout['digest'] == near[0].call('layout')['digest']
    others = far[0].call('layout', {'regions': True})['regions']
    assert {name: set(addresses) for name, addresses in others.items()} == {
        'default': {node.address for node in near}}
    for key in 'abcdefgh':
        told = far[0].call('locate', BUCKET, key)
        owners = struct.unpack_from('>2H', layout['owners'], 4 * told['partition'])
        assert [layout['members'][at]['name'] for at in owners] == [each['name'] for each in told['owners']]
        assert {each['name'] for each in told['regions']['default']} == {node.name for node in near}
    assert 'region default\n  owner     node' in command(far[0], 'locate b k')


def check_mistakes(first):
    for words, message in (
            ('region add us u1 u2', 'the region us has too few nodes for 3 copies'),
            ('region add uss u1 u2 u3', 'u1 is in the region us, not in uss'),
            ('add u1', 'u1 is in the region us, but the cluster has only default'),
            ('region remove us', "no region is called 'us': the cluster has default"),
            ('region add us,eu u1', 'must not contain spaces, commas'),
            (f'region add {"r" * 32} u1', 'up to 31 bytes'),
            ('region add us', 'usage: shoal region add REGION NAME...'),
            ('region copies default 8', 'from 1 to 7'),
            ('region rename default eu', 'usage: shoal region add|copies|remove')):
        assert message in command(first, words, code=2), words
    for parameter in (7, {}, {'action': 'copies', 'name': 'default'}, {'action': 'add', 'name': 'us'},
                      {'action': 'copies', 'name': 'default', 'copies': 0},
                      {'action': 'remove', 'nme': 'us'}):
        refused('bad_request', '', first.call, 'region', parameter)


@pytest.mark.nightly
def test_a_released_cluster_gets_a_region_under_load_and_moves_there(cluster):
    near = unpacked(cluster, FIRST_WITH_EXPORT)
    start_unpacked(near)
    first, keys = near[0], filled(near[0], 60)
    far = newcomers(cluster, first, ['u1', 'u2', 'u3'], region='us',
                    cluster_key_file=first.settings['cluster_key_file'])
    wait_until('u1 knows its trouble',
               lambda: 'in the region us, but the cluster has only default' in far[0].status()['waiting_for'])
    check_mistakes(first)
    assert 'nothing was changed' in command(first, 'region add us u1 u2 u3 --plan')
    assert list(regions(first)) == ['default']

    with plain_load(near, keys):
        assert command(first, 'region add us --copies 2 u1 u2 u3 --wait --json')['done']
    check_values(far[0], {'r': 'all'}, FIRST_WITH_EXPORT)
    check_clients_see_one_region(near, far)
    with plain_load(near, keys):
        assert 'complete' in command(far[1], 'region copies us 3 --wait')
    command(first, 'repair --wait')
    with plain_load(far, keys):
        assert 'complete' in command(far[0], 'region remove default --wait')
    assert {name: each['owner_count'] for name, each in regions(far[0]).items()} == {'us': 3}
    check_keys(far[2], keys)
    assert [first.call('hello')[key] for key in ('region', 'regions')] == ['default', ['us']]
    check_values(far[2], {'r': 'all'}, FIRST_WITH_EXPORT)


def formed(cluster, **settings):
    """Two nodes in eu and one in us, with one copy in each region."""
    nodes = cluster.add_group(['e1', 'e2', 'u1'], n_max=1, partitions=16, **settings)
    for node in nodes:
        node.admin_port = free_port()
        node.settings.update(region={'e': 'eu', 'u': 'us'}[node.name[0]],
                             listen_admin=f'127.0.0.1:{node.admin_port}')
        node.start()
    wait_whole(nodes)
    return nodes


def test_replicas_shows_and_changes_the_number_and_says_what_fewer_lose(cluster):
    first, *_ = cluster.start('abc', partitions=16, loops=1)
    keys = filled(first, 20)
    assert command(first, 'replicas') == '3 replicas of each key\n'
    for words, message in (('replicas 4', 'the cluster has too few nodes for 4 replicas'),
                           ('replicas 0', 'from 1 to 7'), ('replicas two', 'from 1 to 7'),
                           ('replicas --plan', 'need the new number'),
                           ('replicas 2 --region us', 'name one of these with --region: default')):
        assert message in command(first, words, code=2), words
    plan = command(first, 'replicas 2 --plan')
    assert plan.startswith('WARNING: each key will have 2 replicas instead of 3')
    for words in 'survives: 1 instead of 2', 'still met: 0 instead of 1', 'nothing was changed':
        assert words in plan, plan
    assert '1 replica instead of 3' in command(first, 'region copies default 1 --plan --json')['warning']
    assert command(first, 'replicas --json') == {'replicas': 3, 'regions': {'default': 3}, 'changing': False}
    for number in 2, 3:
        said = command(first, f'replicas {number} --wait')
        assert 'complete' in said and ('WARNING' in said) == (number == 2), said
        assert len(first.call('locate', BUCKET, 'k')['owners']) == number
        check_keys(first, keys)


def test_a_majority_of_fewer_replicas_sees_what_a_majority_of_more_has_written(cluster):
    first, _, third, lost = cluster.start('abcd', n_max=4, partitions=16, loops=1)
    lost.kill()
    assert first.call('put', 'b', 'k', 'v', {'consistency': 'quorum'})['acks']['owners'] == 3
    command(first, 'remove d --lost --force --wait')
    third.kill()
    answer = first.call('get', 'b', 'k', {'consistency': 'quorum'})
    assert (answer['values'], answer['answers']['owners']) == ([b'v'], 2)
    assert first.call('put', 'b', 'other', 'v', {'consistency': 'quorum'})['acks']['owners'] == 2


def test_replicas_needs_the_name_of_one_of_several_regions(cluster):
    *_, far = formed(cluster)
    assert 'with --region: eu, us' in command(far, 'replicas 2', code=2)
    assert 'complete' in command(far, 'replicas 2 --region eu --wait')
    assert command(far, 'replicas') == 'eu: 2 replicas of each key\nus: 1 replica of each key\n'
    assert command(far, 'replicas --region eu --json')['replicas'] == 2


def test_a_region_that_is_away_is_shown_and_can_be_given_up(cluster):
    first, _, lost = formed(cluster, memory_max='64 MiB')
    astray, = newcomers(cluster, first, ['x'], n_max=1, region='uss', join='true')
    newcomers(cluster, first, ['e3'], n_max=1, region='eu', join='true')
    wait_until('e3 has joined', lambda: regions(first)['eu']['members'] == 3)
    command(first, 'status --wait')
    assert 'the cluster has only eu, us' in astray.status()['waiting_for'].replace('us, eu', 'eu, us')
    assert any('region uss has no owners; the cluster has eu, us' in node.log() for node in cluster.nodes)

    lost.stop()
    owned = (key for key in map(str, range(100000))
             if first.call('locate', 'b', key)['owners'][0]['name'] == first.name)

    def churn():
        key = next(owned)
        first.call('put', 'b', key, 'v')
        first.call('delete', 'b', key)
        return first.status()['purge']['memory_left_ms']
    assert wait_until('an estimate of the memory', churn, steady=True) > 60000
    shown = metrics(first)
    assert shown['shoal_purge_memory_left_seconds'] > 60
    assert shown['shoal_region_members_up{region="us"}'] == 0
    assert shown['shoal_region_lag_seconds{region="eu"}'] == 0 < shown['shoal_relays_dropped_total']
    assert shown['shoal_region_lag_seconds{region="us"}'] > 1 and regions(first)['us']['lag_ms'] > 1000
    text = command(first, 'status')
    for words in ('us: away, 1 copies, 0 of 1 members answer; lag', 'memory lasts',
                  'shoal region remove us --lost --force --plan'):
        assert words in text, text

    assert 'u1 is away' in command(first, 'region remove us', code=2)
    assert 'RISK: writes that only the region us has' in paste_advice(first, 'region remove')
    assert '--force accepts this' in command(first, 'region remove us --lost', code=2)
    assert 'complete' in command(first, 'region remove us --lost --force --wait')
    assert list(regions(first)) == ['eu']
    wait_until('purging goes on', lambda: first.status()['purge']['memory_left_ms'] == 0)
    lost.settings['region'] = 'eu'
    assert lost.start().wait_ended() != 0
    assert 'member of the region us, but the configuration says region=eu' in lost.log()
    lost.settings['region'] = 'us'
    lost.start()
    wait_until('it knows that it was removed', lambda: lost.status()['state'] == 'removed')


def test_a_lost_machine_is_replaced_while_a_region_is_away(cluster):
    nodes = first, second, lost, *far = cluster.add_group(['e1', 'e2', 'e3', 'u1', 'u2'], n_max=2)
    for node in nodes:
        node.settings['region'] = {'e': 'eu', 'u': 'us'}[node.name[0]]
        node.start()
    wait_whole(nodes)
    keys = filled(first, 100)
    wait_until('all copies are counted', lambda: sum(node.status()['keys'] for node in nodes[:3]) == 200)
    before = lost.status()
    assert 'e3 is running' in command(first, 'identity e3', code=2)
    assert 'no member is called' in command(first, 'identity e4', code=2)
    for node in *far, lost:
        node.stop()
        wait_away(first, node.name)
    assert 'u1 may only be cut off' in command(first, 'identity u1', code=2)
    assert 'name, zone and region of u1' in command(first, 'identity u1 --force')

    new = cluster.add('e3', region='eu', n_max=2, seed=first.settings['seed'])
    new.data.mkdir(mode=0o700, parents=True)
    (new.data / 'identity').write_text(paste_advice(first, 'identity e3'))
    new.start()
    wait_until('it has the old copies', lambda: new.status()['keys'] == before['keys'])
    assert new.status()['id'] == before['id']
    keys += [Key('later', {b'v'})]
    new.call('put', BUCKET, 'later', b'v', {'w': 'all'})
    for node in far:
        node.start()
    wait_whole([first, second, new, *far])
    wait_until('it has caught up', lambda: not new.status()['catching_up'])
    command(first, 'repair --wait')
    for node in new, far[0]:
        check_keys(node, keys)


def test_a_copying_region_is_not_ready_and_a_member_keeps_its_region(cluster):
    first, second, _ = formed(cluster)
    port = free_port()
    new, = newcomers(cluster, first, ['a1'], n_max=1, region='ap', listen_admin=f'127.0.0.1:{port}',
                     wan_rate='1 KiB', repair_bytes_per_second='1 KiB')
    new.admin_port = port
    for key in range(64):
        first.call('put', 'b', str(key), bytes(100000))
    command(second, 'region add ap a1')
    wait_until('it copies', new.serves)
    assert ask(new, '/readyz')[0] == 503 and 'region is being added' in new.status()['waiting_for']
    assert regions(new)['ap']['state'] == 'joining'
    refused('not_ready', 'being added', new.call, 'layout')
    assert set(new.call('layout', {'regions': True})['regions']) == {'eu', 'us'}
    assert set(first.call('layout', {'regions': True})['regions']) == {'us'}
    assert 'cancelled' in command(first, 'cancel --wait')
    assert list(regions(first)) == ['eu', 'us']

    second.stop()
    second.wipe()
    (second.data / 'cluster').unlink()
    second.settings['region'] = 'us'
    second.start()
    wait_until('it names its region',
               lambda: 'region-differs reason="this node is a member of the region eu' in second.log())


def test_a_region_that_is_being_added_is_named_when_it_stops_registers(cluster):
    first, _ = cluster.start('ab', n_max=1, partitions=16)
    new, = newcomers(cluster, first, ['u1'], n_max=1, region='us', memory_max=LEAST_MEMORY)
    overfill(first)
    assert 'If it cannot be reached, all registers stop' in command(first, 'region add us u1 --force')
    wait_until('it copies', new.serves)
    new.stop()
    wait_until('the alarm', lambda: 'u1 of the region us, which is being added, does not answer'
               in command(first, 'status'))
    refused('unavailable', 'region us, which is being added,', first.call, 'register_get', 'b', 'k')
    wait_until('the advice', lambda: 'cancel' in [each['command'] for each in first.status()['advice']])
    command(first, 'cancel --wait')
    assert first.call('register_get', 'b', 'k')['value'] is None
