# SPDX-License-Identifier: Apache-2.0
"""Data that a released version stored opens whole.

Each folder in corpus/ is named after a commit and is never changed. It has the data directories of
three nodes, their throwaway cluster key, and what clients must find (expected.json). node2 has no
checkpoint. node3 was down during the last puts and deletes. export.jsonl, where there is one, is that
version's export from before node3 went down.

Each release has all plain keys of the one before, so corpus/keys.jsonl lists them once, in base64. To add
a release, append its commit to RELEASES, and its new keys to that file, with the commit as `since`.

From 7520a05 on, there are also registers and data types, and node4 with the only copy in the region `far`.
8311efd adds keys that expire as a whole, saved sorted indexes, and a directory of backups.
3a33c82 adds a second cluster with a member that was given up, which faults/test_old_stores.py opens.
2efc47d adds a bucket with groups, and a follower's saved cursor.
4287676 adds the spare slots of the small files, and the cursor of a follower that began at the present.
e7dbcc7 adds no format.
4fc1306 adds the tags of buckets to the checkpoints.
00e2aa6 adds a key whose version vector has marks of trimming.
b14a0dd, a885da3 and d1f9b6f add no format.
a83c775 adds secondary indexes, the cursors of their queries, and the cursor of a follower of registers. Its
unwritten-registers.tar.xz has two more backups. Between them, 100 of 400 keys were overwritten, and 50
registers that did not exist refused a retried put.
ba50398 adds transactions. Transfers between the accounts of a bank were under way when its nodes stopped."""
import base64
import json
import operator
import tarfile

import pytest

from harness import python_client
from harness.backups import Backups, exported
from harness.cluster import free_block, patiently, refused, shoal, shoald, wait_until, wait_voting, wait_whole
from harness.compression import put_documents, wait_compressed
from harness.corpus import (CORPUS, FIRST_WITH_EXPORT, RELEASES, WITH_REGIONS, check_values, expected,
                            start_unpacked, unpacked)
from harness.raw_transactions import item, wait_transactions

pytestmark = pytest.mark.quick


def check_types(node, options, release):
    for each in expected(release)['data_types']:
        answer = node.call('get', each['bucket'], each['key'], {'typed': True, **options})
        shown = json.loads(json.dumps({name: answer[name] for name in each['entries']}, default=bytes.decode))
        assert shown == each['entries'], (node.name, each, answer)


def check_registers(node, fits, release):
    """`fits` compares a register's version with the one that it had in the release."""
    for each in expected(release)['registers']:
        answer = node.call('register_get', each['bucket'], each['key'])
        assert answer['value'] == each['value'].encode(), (node.name, each, answer)
        assert fits(answer['version'], each['version']), (node.name, each, answer)
        assert bool(answer.get('expires_ms')) == ('expires' in each['note']), (node.name, each, answer)


def check_bank(node, release):
    """No transfer is torn, and no unfinished one keeps an account locked."""
    def balances():
        return [int(node.call('register_get', bank['bucket'], key)['value']) for key in bank['keys']]

    if bank := expected(release).get('bank'):
        before = balances()
        assert sum(before) == bank['total'], (node.name, before)
        wait_transactions([node])
        node.call('register_commit', [item(key, bank['bucket'], put=str(balance))
                                      for key, balance in zip(bank['keys'], reversed(before))])
        assert balances() == before[::-1]


def check_groups(node, release):
    if group := expected(release).get('group'):
        assert {'bucket': group['bucket'].encode(), 'separator': b'/'} in node.call('layout')['groups']
        page = node.call('scan', group['bucket'], {'prefix': group['prefix']})
        assert len(page['entries']) == group['keys']


def check_cursor(node, release):
    """The followers go on without a reset, and get the put that the test has just made."""
    kinds = {'cursor_of_plain': {'known': list}, 'cursor_from_now_of_plain': {'from_now': True}}
    for name, options in kinds.items():
        if cursor := expected(release).get(name):
            with python_client.shoal.Client(node.address) as db:
                batches = list(db.follow('plain', cursor=base64.b64decode(cursor), wait_ms=0, **options))
            assert not any(batch.reset for batch in batches)
            assert {each.key: each.values for batch in batches for each in batch.changes}[b'k0'] == [b'new']


def check_queries(node, release):
    """The indexes need no new declaration, and a query goes on from the release's cursor."""
    def found(query, cursor):
        page = patiently(node.call, 'scan', query['bucket'], {**query['options'], 'cursor': cursor},
                         despite='unavailable')  # while the node builds an index that it has not saved
        return [entry['key'].decode() for entry in page['entries']]

    for query in expected(release).get('queries', []):
        assert found(query, None) == query['keys']
        assert found(query, query['cursor_after_five'].encode()) == query['keys'][5:]


def check_follower_of_registers(node, release):
    if cursor := expected(release).get('cursor_of_tickets_before_t00_was_deleted'):
        with python_client.shoal.Client(node.address) as db:
            batches = list(db.registers.follow('tickets', cursor=base64.b64decode(cursor), known=list,
                                               wait_ms=0))
        assert not any(batch.reset for batch in batches)
        assert {each.key for batch in batches for each in batch.changes if each.deleted} == {b't00'}


@pytest.mark.one_loop('a change of loops copies the store, so its checkpoint is not used')
@pytest.mark.slow
def test_clients_find_every_value_and_an_old_context_still_works(cluster):
    for release in RELEASES:
        nodes = unpacked(cluster, release)
        for node in nodes:
            checked = shoald('--check', node.data)
            assert checked.returncode == 0, checked
        start_unpacked(nodes)
        # An upgrade need not read the whole log. Only the checkpoints of 0.1 lack facts that a start needs.
        assert ('checkpoint=yes' in nodes[0].log()) == (release != RELEASES[0]), release
        assert 'checkpoint=no' in nodes[1].log(), release
        for node in reversed(nodes):
            check_values(node, {'r': 'all'}, release)
        nodes[0].call('put', 'plain', 'k0', b'new',
                      {'context': base64.b64decode(expected(release)['context_of_plain_k0'])})
        assert nodes[1].call('get', 'plain', 'k0', {'r': 'all'})['values'] == [b'new']
        check_groups(nodes[0], release)
        check_cursor(nodes[0], release)
        for node in nodes:
            check_queries(node, release)
        check_follower_of_registers(nodes[0], release)
        check_bank(nodes[2], release)
        for node in nodes:
            node.kill()


@pytest.mark.nightly
def test_every_release_opens_with_compression_on_and_then_off(cluster):
    """The released stores are too small to be worth compressing, so documents are added to them."""
    def check(node, release):
        check_values(node, {'r': 'all'}, release)
        if release in WITH_REGIONS:
            check_registers(node, operator.eq, release)
            check_types(node, {'r': 'all'}, release)

    clusters = {release: unpacked(cluster, release) for release in RELEASES}
    for release, nodes in clusters.items():
        for node in nodes:
            node.settings['compression'] = 'true'
        start_unpacked(nodes)
        wait_voting(nodes)
        check(nodes[0], release)
        put_documents(nodes[0], 600)
    for nodes in clusters.values():
        wait_compressed(nodes[:3], 0.9)
    for release, nodes in clusters.items():
        check(nodes[1], release)
        for node in nodes:
            node.stop()
            node.settings['compression'] = 'false'
        checked = shoald('--check', nodes[0].data)
        assert checked.returncode == 0 and 'compressed' in checked.stdout, checked
        start_unpacked(nodes)
        wait_voting(nodes)
        check(nodes[2], release)
        for node in nodes:
            node.kill()


@pytest.mark.slow
def test_registers_and_data_types_of_two_regions_are_found_and_changed(cluster):
    for release in WITH_REGIONS:
        find_and_change_registers_and_data_types(cluster, release)


def find_and_change_registers_and_data_types(cluster, release):
    nodes = first, *_, far = unpacked(cluster, release)
    start_unpacked(nodes)
    wait_voting(nodes)
    assert {each['name']: each['copies'] for each in far.status()['regions']} == {'default': 3, 'far': 1}
    for node in nodes:
        check_registers(node, operator.eq, release)
        check_types(node, {'r': 'all'}, release)
    check_bank(far, release)

    name, gone = expected(release)['registers'][0], expected(release)['deleted_register']
    far.call('register_put', name['bucket'], name['key'], 'third', {'if_match': name['version']})
    assert far.call('register_add', 'registers', 'sum', 1)['value'] == 211
    again = first.call('register_put', gone['bucket'], gone['key'], 'back', {'if_absent': True})
    assert again['version'] > gone['next_version_above']

    for key, *change in (('counter', 'counter', {'add': 1}), ('reset', 'counter', {'add': 1}),
                         ('set', 'set', {'add': ['d'], 'remove': ['a']}),
                         ('map', 'map', {'remove': ['city'], 'add': {'visits': 1}})):
        far.call('change', 'types', key, *change, {'w': 'each_quorum'})
    counter, reset, items, fields = (first.call('get', 'types', key, {'typed': True, 'r': 'all'})
                                     for key in ('counter', 'reset', 'set', 'map'))
    assert (counter['value'], reset['value'], items['elements']) == (151, 4, [b'c', b'd'])
    assert (fields['fields'], fields['counters']) == ([], [[b'visits', 9]])
    for node in nodes:
        node.kill()


@pytest.mark.nightly
def test_a_store_is_whole_without_its_peers_and_with_more_loops(cluster):
    releases = {node: release for release in RELEASES for node in unpacked(cluster, release)
                if node.name != 'node3'}
    for node in releases:  # at new addresses, so they do not find each other
        node.client_port = free_block(2)
        node.settings.update(listen_client=node.address, loop_port_step=1,
                             listen_node=f'127.0.0.1:{free_block(2)}')
    for loops in 1, 2:
        for node in releases:
            node.settings['loops'] = loops
            node.start()
        for node, release in releases.items():
            wait_whole([node])
            check_values(node, {'r': 1}, release)
            if release in WITH_REGIONS:
                check_types(node, {'r': 1}, release)
            assert sum(not each['routed_around'] for each in node.status()['members']) == 1
            node.kill()


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_registers_and_data_types_work_once_the_last_member_was_upgraded(cluster):
    def features(node):
        return node.call('hello')['features']

    nodes = first, second, last = unpacked(cluster, FIRST_WITH_EXPORT)
    for node in first, second:
        node.start()
    wait_until('two nodes serve', lambda: first.serves() and second.serves())
    wait_until('they have met', lambda: 'node2' not in str(
        refused('refused', '', first.call, 'register_commit', [{'bucket': 'jobs', 'key': 'k', 'put': 'v'}])))
    # These stores have never had registers, so their owners vote only after a comparison with all others.
    refused('unavailable', 'node3', first.call, 'register_get', 'jobs', 'lock')
    assert features(first) == []

    start_unpacked([last])
    known = ['registers', 'types', 'regions', 'cancel_removal', 'key_ttl', 'receipts', 'give_up', 'groups',
             'follow', 'indexes', 'transactions']
    wait_until('all have the feature', lambda: all(features(n) == known for n in nodes))
    assert 'features' not in (first.data / 'store/FORMAT').read_text()
    wait_voting(nodes)
    first.call('register_put', 'jobs', 'lock', b'ann')
    assert second.call('register_get', 'jobs', 'lock')['value'] == b'ann'
    wait_until('FORMAT names registers',
               lambda: (first.data / 'store/FORMAT').read_text().endswith('features registers\n'))
    assert second.call('change', 'hits', 'home', 'counter', {'add': 1})['value'] == 1
    wait_until('FORMAT names data types', lambda: all(
        (node.data / 'store/FORMAT').read_text().endswith(' types\n') for node in nodes))

    for node in nodes:
        node.stop()
    checked = shoald('--check', first.data)
    assert checked.returncode == 0, checked
    first.start()
    wait_until('it serves', first.serves)
    assert features(first) == known


def exported_keys(text):
    """With the expiry in hours: an import moves it by the time that its put takes. It also raises the
    versions of registers."""
    lines = [json.loads(line) for line in text.split('\n')[1:-2]]
    for line in lines:
        del line['check']
        if 'register_version' in line:
            line['register_version'] = 0
        for value in line.get('values', []):
            value['expires_ms'] = value.get('expires_ms', 0) // 3600000
        line.get('values', []).sort(key=repr)
    return sorted(lines, key=repr)


def import_whole(cluster, release):
    nodes = cluster.start('abc')
    wait_until('it has all features', lambda: 'types' in nodes[0].call('hello')['features'])
    imported = shoal('import', release / 'export.jsonl', '--json', '--node', nodes[0].address)
    assert imported.returncode == 0, imported
    in_file = exported_keys((release / 'export.jsonl').read_text())
    assert json.loads(imported.stdout)['stored'] == len(in_file), imported
    check_values(nodes[1], {'r': 'all'}, release, [
        each for each in expected(release)['keys'] if 'while node3 was down' not in each['note']])
    assert exported_keys(shoal('export', '--node', nodes[2].address).stdout) == in_file
    return nodes[1]


def test_an_export_file_imports_whole(cluster):
    import_whole(cluster, FIRST_WITH_EXPORT)


@pytest.mark.nightly
def test_an_export_file_with_registers_and_data_types_imports_whole(cluster):
    for release in WITH_REGIONS:
        node = import_whole(cluster, release)
        check_registers(node, operator.gt, release)
        check_groups(node, release)
        check_types(node, {'r': 'all'}, release)
        check_bank(node, release)


@pytest.mark.parametrize('release', [
    RELEASES[3], *(pytest.param(release, marks=pytest.mark.nightly) for release in RELEASES[4:-1]),
    RELEASES[-1]], ids=lambda release: release.name)
def test_backups_restore_and_their_directories_take_new_ones(cluster, release):
    with tarfile.open(release / 'backups.tar.xz') as archive:
        archive.extractall(cluster.directory)
    key = cluster.directory / 'backup.key'
    key.touch(0o600)
    key.write_bytes((release / 'backup.key').read_bytes())
    saved = [each for each in expected(release)['keys'] if 'while node3 was down' not in each['note']]
    old = unpacked(cluster, release)
    start_unpacked(old)
    for name, key_file in ('backups', None), ('encrypted-backups', key):
        new, = cluster.start([f'new-{name}'], partitions=16)
        wait_until('it has all features', lambda new=new: 'key_ttl' in new.call('hello')['features'])
        backups = Backups(cluster, new, name=name, key=key_file)
        assert backups.numbers('--verify') == [1, 2] and backups.json('restore')['backup'] == 2
        check_values(new, {}, release, saved)
        check_registers(new, operator.gt, release)
        check_types(new, {}, release)
        check_groups(new, release)
        check_bank(new, release)
        backups.node, second = old[0], backups.keys(2)
        added = backups.take()
        assert added['number'] == 3 and added['changed'] < added['keys'] / 2, added
        assert backups.numbers('--verify', '--keep', 2) == [2, 3] and backups.keys(2) == second
        backups.node = new
        assert backups.json('restore', '--exact')['backup'] == 3
        check_values(new, {}, release)
        check_bank(new, release)


def test_backups_with_registers_that_were_never_written_restore(cluster):
    """Releases before 0.15 saved such a register with the version 0."""
    def restored(bucket, code):
        backups.json('restore', '--bucket', 'b', '--as', bucket, code=code)
        return {key: [value for value, _, _ in values]
                for (name, key, _), (_, _, _, values, _) in exported(node).items() if name == bucket.encode()}

    with tarfile.open(CORPUS / 'a83c775/unwritten-registers.tar.xz') as archive:
        archive.extractall(cluster.directory)
    node, = cluster.start('a', partitions=16)
    wait_voting([node])
    backups = Backups(cluster, node)
    saved = {b'written': [b'v'], **{b'k%d' % i: [b'new' if i < 100 else b'old'] for i in range(400)}}
    assert backups.numbers('--verify') == [1, 2]
    assert restored('whole', code=0) == saved
    for index in backups.path.glob('data/*.index'):  # The restore must then place each entry by its names.
        index.unlink()
    assert restored('salvaged', code=2) == saved
