# SPDX-License-Identifier: Apache-2.0
"""Keys of which no owner has a readable copy, as users of the tool see them."""
import json
import urllib.request

from harness.cluster import free_port, refused, shoal, wait_until, wait_whole
from harness.damage import KEYS, ODD, fill_for_damage, harm_value, replace


def keep_only_first(nodes):
    for node in nodes[1:]:
        node.wipe()
    for node in nodes:
        node.start()
    wait_whole(nodes)


def wait_unreadable(nodes, count):
    wait_until(f'all owners know of {count} damaged keys', lambda: all(
        status['unreadable_keys'] == count and not status['catching_up']
        for status in (node.status() for node in nodes)))


def named(node):
    return sorted(each['key'] for each in node.status()['damaged_keys'])


def test_damaged_keys_are_named_and_fail_commands_until_they_are_written(cluster):
    admin = free_port()
    nodes = cluster.start('abc', segment_bytes='1 MiB', partitions=64)
    fill_for_damage(nodes[0])
    exported = shoal('export', 'b', '--prefix', 'key-050', '--node', nodes[0].address).stdout
    for node in nodes:
        node.kill()  # no checkpoint knows the keys
    harm_value(nodes[0], ODD)
    replace(nodes[0], 'key-050', 'key-X50')
    nodes[1].settings.update(loops=2, listen_admin=f'127.0.0.1:{admin}')
    keep_only_first(nodes)
    wait_unreadable(nodes, 2)
    wait_until('all name them', lambda: all(named(node) == [b'key-050', ODD.encode()] for node in nodes))
    with urllib.request.urlopen(f'http://127.0.0.1:{admin}/status') as page:
        assert json.load(page)['damaged_keys'] == []
    at = '--node', nodes[1].address
    shown = shoal('status', *at).stdout
    assert 'damaged key    b odd\\x0akey\\x20\\x1b[2J\n' in shown and ' b key-050\n' in shown, shown
    for command in ('export', 'b'), ('list', 'b'), ('drop', 'b', '--prefix', 'key-05'):
        result = shoal(*command, '--retry-seconds', 0, *at)
        assert result.returncode == 2 and 'damaged' in result.stderr, result
    assert shoal('list', 'other', *at).stdout == 'k\n'
    assert shoal('list', 'b', '--prefix', 'key-049', *at).stdout == 'key-049\n'
    result = shoal('get', 'b', 'key-050', *at)
    assert result.returncode == 2 and 'last copy of this key' in result.stderr, result
    assert 'repair --lost' in result.stderr and 'try again' not in result.stderr, result
    result = shoal('repair', '--wait', *at)
    assert result.returncode == 2 and f'damaged keys on a ({nodes[0].address}): 2' in result.stderr, result

    result = shoal('import', '-', *at, stdin=exported)
    assert result.returncode == 0 and result.stdout.startswith('1 stored, 0 already there'), result
    assert shoal('del', 'b', ODD, *at).returncode == 0
    assert shoal('repair', '--wait', *at).returncode == 0
    assert not any(named(node) for node in nodes)
    assert shoal('get', 'b', 'key-050', *at).stdout == 'value of 050-yek'
    assert shoal('get', 'b', ODD, *at).returncode == 1
    assert shoal('export', *at).returncode == 0


def test_no_key_is_absent_after_names_were_destroyed_until_they_are_given_up(cluster):
    nodes = cluster.start('abc', segment_bytes='1 MiB', partitions=64, loops=2)
    fill_for_damage(nodes[0])
    for node in nodes:
        node.stop()
    for key in KEYS[:30]:
        replace(nodes[0], key, '\0' * len(key))
    keep_only_first(nodes)
    wait_unreadable(nodes, 64)
    at = '--node', nodes[2].address
    refused('incomplete', 'damaged', nodes[2].call, 'get', 'b', KEYS[0], {'r': 1})
    assert shoal('get', 'b', KEYS[30], *at).returncode == 0
    assert shoal('put', 'b', KEYS[1], 'anew', *at).returncode == 0
    assert '64 without a name' in shoal('status', *at).stdout
    assert shoal('export', '--retry-seconds', 0, *at).returncode == 2
    assert shoal('repair', '--wait', *at).returncode == 2
    result = shoal('group', 'feed', '/', *at)  # a lost key may have been in this bucket
    assert result.returncode == 2 and 'damage' in result.stderr, result
    result = shoal('repair', '--lost', '--wait', *at)
    assert result.returncode == 0 and 'given up' in result.stdout, result
    wait_unreadable(nodes, 0)
    assert shoal('list', 'b', '--count', *at).stdout == f'{len(KEYS) - 29}\n'
    wait_until('the bucket gets its groups', lambda: shoal('group', 'feed', '/', *at).returncode == 0)


def test_the_only_copy_of_a_key_moves_with_its_damage(cluster):
    old, = cluster.start('a', segment_bytes='1 MiB', partitions=64, n_max=1)
    fill_for_damage(old)
    old.stop()
    harm_value(old, 'key-007')
    old.start()
    new = cluster.add('b', seed=[f'127.0.0.1:{old.node_port}'], segment_bytes='1 MiB', partitions=64,
                      n_max=1)
    new.start()
    wait_until('a sees b', lambda: old.serves() and len(old.status()['members']) == 2)
    for change in ('add', 'b'), ('weight', 'a=0'):
        result = shoal(*change, '--wait', '--node', old.address)
        assert result.returncode == 0, result
    wait_until('b names the key', lambda: named(new) == [b'key-007'])
    error = refused('incomplete', 'last copy', new.call, 'get', 'b', 'key-007')
    assert error.details['reason'] == 'last_copy_damaged', error
    cursor = new.call('list', 'b')['cursor']  # the first page ends before the damaged key
    error = refused('unavailable', 'damaged', new.call, 'list', 'b', {'cursor': cursor})
    assert error.details['reason'] == 'damaged', error
    new.call('delete', 'b', 'key-007')
    assert shoal('list', 'b', '--count', '--node', new.address).stdout == f'{len(KEYS) - 1}\n'


def test_the_read_before_a_delete_needs_no_quorum_of_a_lost_key(cluster):
    nodes = cluster.start('ab', n_max=2)
    fill_for_damage(nodes[0])
    for node in nodes:
        node.stop()
        harm_value(node, KEYS[0])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    head = nodes[0].call('get', 'b', KEYS[0], {'head': True, 'notfound_ok': False, 'r': 2, 'pr': 2})
    assert head['sizes'] == [0] and head['answers']['owners'] < 2
    nodes[0].call('delete', 'b', KEYS[0], {'context': head['context']})
    wait_unreadable(nodes, 0)
    assert nodes[1].call('get', 'b', KEYS[0])['values'] == []
