# SPDX-License-Identifier: Apache-2.0
"""A backup has what an export has, and misses no change."""
import contextlib
import errno
import random
import struct
import time

import pytest

from harness.backups import ALL, Backups, call_all, exported, without_cuts
from harness.changes import repeating
from harness.cluster import Refused, refused, shoal, wait_until, wait_voting, wait_whole
from harness.damage import fill_for_damage, harm_value
from harness.faults import Faults
from harness.gateway import uuid7
from harness.purging import FAST, wait_purged
from harness.python_client import first_owner
from harness.tokens import start_with_tokens

HOUR = {'ttl_ms': 3600_000, **ALL}


def write_every_kind(node, names, value):
    call_all(node, [request for name in names for request in [
        ('put', 'plain', name, value, {'overwrite': True, **ALL}),
        ('put', 'siblings', name, value, ALL), ('put', 'siblings', name, b'\xff\0', HOUR),
        ('put', 'lww', name, value, {'lww': True, **ALL}),
        ('change', 'counters', name, 'counter', {'add': -3}, HOUR),
        ('change', 'sets', name, 'set', {'add': [value, '']}, {'key_ttl_ms': 3600_000, **ALL}),
        ('change', 'maps', name, 'map', {'set': {value: name}, 'add': {'n': 1}}, ALL),
        ('register_put', 'plain', name, value, {'ttl_ms': 3600_000})]])


def test_every_kind_of_key_is_saved_and_later_only_changes(cluster):
    a, b, _ = cluster.start(partitions=16, loops=2)
    backups, names = Backups(cluster, b), [f'k{i}' for i in range(300)]
    assert backups.take_exact()['keys'] == 0
    write_every_kind(a, names, 'one')
    full, before = backups.take_exact(), exported(a)
    assert full['keys'] == full['changed'] == 7 * 300 and full['damaged'] == 0
    written = backups.files()
    write_every_kind(a, names[:3] + ['new'], 'two')
    a.call('delete', 'plain', 'k5', ALL)
    a.call('register_delete', 'plain', 'k6')
    assert shoal('repair', '--wait', '--node', a.address).returncode == 0
    later = backups.take_exact()
    assert later['changed'] >= 7 * 4 + 2 and later['bytes_added'] < full['bytes_added'] / 2, (full, later)
    still = backups.take_exact()
    assert still['changed'] == 0 and still['bytes_added'] < 4000, still
    assert backups.keys(full['number']) == before and written.items() <= backups.files().items()
    assert backups.numbers('--verify') == [1, 2, 3, 4]

    some = backups.take('sets', 'plain', 'sets')
    assert backups.keys(5) == {**exported(a, 'sets'), **exported(a, 'plain')}
    assert some['buckets'] == ['cGxhaW4=', 'c2V0cw=='] and backups.take('plain', 'sets')['changed'] == 0
    assert backups.take()['changed'] == 0
    assert backups.run('backups').stdout.splitlines()[5].endswith(' plain sets')
    backups.refuses('1 to 255 bytes', 'backup', '')


def test_deletes_are_found_after_their_purge_and_with_a_node_away(cluster):
    nodes = a, b, c = cluster.start(partitions=16, **FAST)
    backups = Backups(cluster, a)
    call_all(a, [('put', 'b', f'k{i}', 'old', ALL) for i in range(2000)])
    backups.take_exact()
    call_all(a, [('delete', 'b', f'k{i}', ALL) for i in range(0, 2000, 7)])
    wait_purged(nodes, 286)
    assert backups.take_exact()['changed'] == 286
    c.stop()
    call_all(a, [('put', 'b', f'k{i}', 'new', {'overwrite': True}) for i in range(0, 2000, 11)])
    assert backups.take_exact()['changed'] == 182
    b.stop()
    backups.refuses('r=2 is not met', 'backup', '--retry-seconds', 0)
    assert backups.numbers() == [1, 2, 3]


def test_what_time_or_a_setting_shows_later_is_saved(cluster):
    a, = cluster.start('a', partitions=16, n_max=1, **{'[bucket hidden]\nlww': 'true'})
    backups = Backups(cluster, a)
    for value in 'one', 'two':
        a.call('put', 'hidden', 'k', value, {'lww': False})
    lasts = time.time() + 1.4
    a.call('change', 'b', 'ends', 'set', {'add': ['x']}, {'key_ttl_ms': 1500})
    ends = time.time() + 1.5
    backups.take()
    assert len(backups.keys(1)[b'hidden', b'k', False][3]) == 1
    assert backups.take()['changed'] == 0 or time.time() > lasts
    a.stop()
    del a.settings['[bucket hidden]\nlww']
    wait_whole([a.start()])
    wait_until('the set has expired', lambda: time.time() > ends)
    backups.take_exact()
    assert len(backups.keys(3)[b'hidden', b'k', False][3]) == 2
    assert (b'b', b'ends', False) not in backups.keys(1)


def test_registers_that_are_written_meanwhile_have_a_true_value_without_a_cut(cluster):
    def add():
        with a.connect() as client:
            for key, answer in zip(keys, client.pipeline([('register_add', 'b', key, 1) for key in keys])):
                if isinstance(answer, dict):
                    sums[key, answer['version']] = latest[key] = answer['value']

    def has_needed_a_get():
        before, taken = dict(latest), backups.take()
        saved.append((before, backups.keys(taken['number'])))
        return taken['register_gets'] > 0

    a, b, _ = cluster.start(partitions=16)
    backups, keys = Backups(cluster, without_cuts(b), '--no-route'), [b'k%d' % i for i in range(50)]
    sums, latest, saved = {}, {}, []
    add()
    with repeating(add, pace_s=0):
        wait_until('a backup has met owners that differ', has_needed_a_get)
    for before, found in saved:
        for key in keys:
            version, _, _, ((value, _, _),), _ = found[b'b', key, True]
            assert before[key] <= int(value) == sums.get((key, version), int(value)), (key, version, value)


def refuse_retry(node, method, key, *value, **options):
    """The register keeps a receipt of the refusal, even if it has never had a value."""
    refused('conflict', '', node.call, method, 'b', key, *value,
            {'request_id': bytes.fromhex(uuid7()), 'retry': True, **options})


@pytest.mark.parametrize('owners_differ', [False, True])
def test_registers_without_a_value_are_saved_only_if_they_were_written(cluster, owners_differ):
    nodes = a, b, c = cluster.add_group('abc', partitions=16)
    disk = Faults(c)
    wait_voting([node.start() for node in nodes])
    if owners_differ:  # The backup must then settle each register, by name or with a get.
        disk.no_space = errno.ENOSPC
        call_all(a, [('put', 'other', f'k{i}', 'v') for i in range(200)])  # some for each of c's loops
        wait_until('c notices', lambda: 'disk-space-low' in c.log())
    a.call('register_put', 'b', 'empty', '')
    a.call('register_put', 'b', 'expired', 'v', {'ttl_ms': 1})
    for key in 'deleted', 'deleted and refused':
        a.call('register_put', 'b', key, 'v')
        a.call('register_delete', 'b', key)
    refuse_retry(a, 'register_put', 'deleted and refused', 'v', if_exists=True)
    a.call('register_get', 'b', 'only read')
    a.call('register_delete', 'b', 'only deleted', {'request_id': bytes.fromhex(uuid7()), 'retry': True})
    refuse_retry(a, 'register_touch', 'touched', if_match=7, ttl_ms=1000)
    refuse_retry(a, 'register_add', 'out of bounds', 2, max=1)
    for i in range(50):
        refuse_retry(a, 'register_put', f'refused {i}', 'v', if_exists=True)

    backups = Backups(cluster, b)
    written = {b'empty', b'expired', b'deleted', b'deleted and refused', b'only deleted'}
    assert backups.take('b', '--r', 'all')['keys'] == len(written)
    with_gets = Backups(cluster, without_cuts(b), '--no-route', name='with gets')
    assert with_gets.take('b', '--r', 'all')['keys'] == len(written)
    assert {key for _, key, _ in backups.keys(1)} == written
    assert backups.keys(1) == exported(b, 'b')
    assert backups.numbers('--verify') == [1]
    backups.json('restore', '--bucket', 'b', '--as', 'copy')
    assert [entry['key'] for entry in a.call('scan', 'copy', {'registers': True})['entries']] == [b'empty']
    a.call('register_put', 'b', 'refused 0', 'v')
    assert (b'b', b'refused 0', True) in backups.keys(backups.take('b')['number'])


def test_a_limited_token_learns_nothing_of_other_buckets(cluster):
    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    twin = 'other28rxlo'  # It has the CRC32C of carts.a, so the index cannot tell the two apart.
    a.call('put', twin, 'secret', 'v', {'w': 1})
    partitions = a.call('layout')['partitions']
    home = a.call('locate', twin, 'secret')['partition']
    wholes = [struct.pack('<QQ', i * 2**64 // partitions, (i + 1) * 2**64 // partitions - 1)
              for i in (home, home ^ 1)]
    for name, seen in ('app', 0), ('reader', 1):
        with tokens.connect(a, name) as client:
            for buckets in ['carts.a'], []:
                answers = [client.call('changes', [buckets, whole, bytes(8), False]) for whole in wholes]
                assert sum(answer['differs'][0] for answer in answers) == seen
                answers = [client.call('changes', [buckets, whole, b'', False]) for whole in wholes]
                assert any(answer['records'] for answer in answers) == (name == 'reader' and not buckets)
    call_all(a, [('put', bucket, f'k{i}', 'v') for i in range(500)
                 for bucket in ('carts.a', 'sessions.b', twin)])
    backups = Backups(cluster, a, '--token-file', tokens.file('app'))
    assert backups.take_exact()['keys'] == 1000 and backups.take_exact()['changed'] == 0
    a.call('delete', 'carts.a', 'k1')
    a.call('delete', twin, 'k1')
    assert backups.take_exact()['changed'] == 1
    assert backups.run('backups').stdout.splitlines()[1].endswith(' carts.* sessions.*')
    assert ('NOT a backup of everything, because the token is only for the buckets that begin with '
            '"carts.", "sessions."\n') in backups.run('backup').stderr
    assert 'some buckets only' in backups.run('restore', '--plan').stderr
    backups.refuses('is not for this bucket', 'backup', 'carts.a', twin)
    with tokens.connect(a, 'app') as client:
        refused('unauthorized', 'is not for this bucket', client.call, 'changes',
                [['carts.a', twin], wholes[0], b'', False])
    assert backups.take('carts.a')['keys'] == 499
    assert Backups(cluster, a, '--token-file', tokens.file('reader')).take_exact()['keys'] == 1499
    for ranges, sums in (b'', b''), (wholes[0] + wholes[1], b''), (wholes[0], b'x'), (7, b''):
        refused('bad_request', 'ascending ranges', a.call, 'changes', [[], ranges, sums, False])
    for prefix in 7, bytes(1025):
        refused('bad_request', 'changes takes', a.call, 'changes', [[], wholes[0], b'', False, 0, prefix])


def test_a_comparison_may_span_partitions(cluster):
    def differs(client, ranges):
        return client.call('changes', [[], b''.join(ranges), bytes(8 * len(ranges)), False])['differs']

    (a,), tokens = start_with_tokens(cluster, 'a', partitions=64, loops=2)
    halves = [struct.pack('<QQ', i << 57, (i + 1 << 57) - 1) for i in range(128)]
    call_all(a, [('put', 'carts.a', f'k{i}', 'v') for i in range(100)])
    alone = b''.join(differs(a, [half]) for half in halves)
    assert set(alone[:64]) == {0, 1}
    assert differs(a, halves) == alone[:64] and differs(a, halves[1::3]) == alone[1::3][:32]
    with tokens.connect(a, 'app') as client:
        assert differs(client, halves) == alone[:8]
    crossing = struct.pack('<QQ', 1 << 57, 1 << 58)
    refused('bad_request', 'each within a partition', differs, a, [halves[0], crossing])


def test_a_comparison_ends_where_the_owners_of_one_partition_end(cluster):
    (a,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    keys = (key for key in map(str, range(1000)) if a.call('locate', 'carts.a', key)['partition'] == 0)
    for _ in range(8):  # For a limited token, the owner reads these, and stops after a portion.
        a.call('put', 'carts.a', next(keys), bytes(1 << 19))
    ranges = b''.join(struct.pack('<QQ', i << 54, (i + 1 << 54) - 1) for i in range(128))
    with tokens.connect(a, 'app') as client:
        for count in 64, 128:  # one partition, and two
            answer = client.call('changes', [[], ranges[:16 * count], bytes(8 * count), False])
            assert len(answer['differs']) < 64


def test_a_damaged_key_is_named_and_the_rest_is_saved(cluster):
    nodes = a, b, c = cluster.start(segment_bytes='1 MiB', partitions=16)
    fill_for_damage(a)
    whole = exported(a)
    for node in nodes:
        node.stop()
    harm_value(a, 'key-003')
    for node in nodes:
        harm_value(node, 'key-007')
        node.start()
    wait_whole(nodes)
    backups = Backups(cluster, b)
    done = backups.run('backup')
    assert done.returncode == 3 and done.stderr.count('not saved') == 1 and 'key-007' in done.stderr, done
    assert backups.keys(1) == {**whole, (b'b', b'key-007', False): [0, 0, True, [], []]}
    assert backups.take(code=3)['damaged_keys'] == [{'bucket': 'Yg==', 'key': 'a2V5LTAwNw=='}]
    assert backups.take('other')['damaged'] == 0
    assert shoal('put', 'b', 'key-007', 'anew', '--node', c.address).returncode == 0
    assert shoal('repair', '--wait', '--node', a.address).returncode == 0
    assert backups.take_exact()['damaged'] == 0


@pytest.mark.one_loop('one put must tell the whole node that its disk is full')
def test_a_register_that_full_disks_cannot_settle_is_named_and_the_rest_is_saved(cluster):
    nodes = cluster.add_group('abc', partitions=16)
    disks = {node: Faults(node) for node in nodes}
    for node in nodes:
        node.start()
    wait_voting(nodes)
    a = first_owner(nodes, 'b', 'lock')
    # A proposer loses its ballots when its anti-entropy starts, and would then not store the second write.
    assert shoal('repair', '--wait', '--node', a.address).returncode == 0
    a.call('register_put', 'b', 'lock', 'ann')
    # These follow the register on each link, so all owners have written it before their disks are full.
    call_all(a, [('put', 'b', f'k{i}', 'v', ALL) for i in range(20)])

    def fill(node):
        disks[node].no_space = errno.ENOSPC
        with contextlib.suppress(Refused):
            node.call('put', 'other', node.name, 'v', {'timeout_ms': 200})
        wait_until('it notices', lambda: 'disk-space-low' in node.log())
    for node in {*nodes} - {a}:
        fill(node)
    with pytest.raises(Refused):  # only one owner can store it
        a.call('register_put', 'b', 'lock', 'bob', {'timeout_ms': 500})
    fill(a)
    with_cut = Backups(cluster, a, name='with a cut')
    assert with_cut.take('b', '--r', 'all')['one_moment']
    assert with_cut.keys(1)[b'b', b'lock', True][3][0][0] in (b'ann', b'bob')
    backups = Backups(cluster, without_cuts(a), '--no-route', '--timeout-ms', '1000')
    done = backups.run('backup', 'b', '--retry-seconds', '1', '--r', 'all')
    assert done.returncode == 3 and done.stderr.count('not saved: the register') == 1, done
    assert len(backups.keys(1)) == 21 and backups.keys(1)[b'b', b'lock', False] == [0, 0, True, [], []]
    for disk in disks.values():
        disk.no_space = 0
    wait_until('the register can be read', lambda: a.call('register_get', 'b', 'lock'))
    wait_until('all have room', lambda: not any(each['unfit'] for each in a.status()['members']))
    assert shoal('repair', '--wait', '--node', a.address).returncode == 0  # spreads the stalled puts
    assert Backups(cluster, a).take_exact()['damaged'] == 0


@pytest.mark.nightly
def test_large_keys_are_saved(cluster):
    a, _, _ = cluster.start(partitions=16, value_bytes_max='8 MiB')
    for i, size in enumerate([1 << 20, 5 << 20]):
        a.call('put', 'b', f'large{i}', random.randbytes(size), ALL)
    call_all(a, [('put', 'b', f'k{i}', random.randbytes(20_000), ALL) for i in range(50)])
    backups = Backups(cluster, a)
    assert backups.take_exact()['keys'] == 52 and backups.take()['changed'] == 0


@pytest.mark.nightly
def test_a_part_with_more_keys_than_a_window_misses_none(cluster):
    a, = cluster.start('a', partitions=16, n_max=1)
    backups, count = Backups(cluster, a), 280_000
    for mode, requests in ('insert', count), ('mixed', 3000):
        done = shoal('bench', '--node', a.address, f'--keys={count}', f'--requests={requests}', '--batch=100',
                     '--depth=400', '--value-size=1', '--gets=0', f'--mode={mode}')
        assert done.returncode == 0, done
        taken = backups.take()
        assert taken['keys'] == count and requests * 0.95 < taken['changed'] <= requests, taken
