# SPDX-License-Identifier: Apache-2.0
"""A restore brings back a working application: its indexes, and advice on its locks."""
import subprocess

import pytest

from harness import python_client
from harness.backups import Backups
from harness.c_programs import run_program
from harness.cluster import SHOAL, TOOL_S, Node, environment, shoal
from harness.old_programs import old_tool
from harness.proxy import Proxy
from harness.restoring import restored, send, started
from harness.tokens import start_with_tokens

Index = tuple[str, ...]  # the bucket, and then the fields
ORDERS, TAGS, EMPTY = ('orders', 'customer', 'created'), ('orders', 'tags[]'), ('empty', 'a.b')


def declare(node: Node, *wanted: Index) -> None:
    with python_client.shoal.Client(node.address) as db:
        for index in wanted:
            db.declare_index(*index)


def indexes(node: Node) -> set[Index]:
    return {(each['bucket'].decode(), *each['fields']) for each in node.call('indexes', None)['indexes']}


def found(node: Node, bucket: str) -> list[bytes]:
    with python_client.shoal.Client(node.address) as db:
        return [entry.key for entry in db.scan(bucket, where={'customer': 'ann'})]


@pytest.fixture
def backups(cluster) -> Backups:
    node, = started(cluster, 'a')
    declare(node, ORDERS, TAGS, EMPTY)
    node.call('put', 'orders', 'o1', '{"customer": "ann", "created": 1}')
    saved = Backups(cluster, node)
    saved.take()
    return saved


def test_a_restore_declares_the_indexes_of_its_buckets(cluster, backups):
    new, = started(cluster, 'x')
    assert restored(new, backups.path, '--plan') == {'added': 1, 'indexes_declared': 3} and not indexes(new)
    assert restored(new, backups.path, '--bucket', 'orders', '--as', 'copy')['indexes_declared'] == 2
    copied = {('copy', *index[1:]) for index in (ORDERS, TAGS)}
    assert indexes(new) == copied
    assert restored(new, backups.path) == {'added': 1, 'indexes_declared': 3}
    assert indexes(new) == copied | {ORDERS, TAGS, EMPTY}
    assert found(new, 'orders') == found(new, 'copy') == [b'o1']
    assert restored(new, backups.path) == {'unchanged': 1}


def test_each_backup_has_the_indexes_of_its_time_and_buckets(backups):
    def saved() -> list[int]:
        return [len(each['indexes']) for each in backups.json('backups', '--verify')['backups']]

    node = backups.node
    assert shoal('index', '--drop', *TAGS, '--node', node.address).returncode == 0
    for count in 200, 100:  # Thinning will merge these layers.
        send(node, [('put', 'orders', f'o{i}', f'{count:200}', {'overwrite': True}) for i in range(count)])
        backups.take()
    assert backups.take('orders')['indexes'] == [{'bucket': 'b3JkZXJz', 'fields': ['customer', 'created']}]
    assert saved() == [3, 2, 2, 1]
    assert restored(node, backups.path, '--at', 1) == {'kept': 1, 'indexes_declared': 1}
    before = backups.manifest(3)
    assert backups.numbers('--keep', 1) == [3, 4] and backups.manifest(3) != before  # It was rewritten.
    assert saved() == [2, 1]
    backups.take('other')
    assert [backups.manifest(number).read_bytes()[8] for number in (3, 5)] == [3, 1]  # the format's version


def test_a_token_that_may_not_declare_them_gets_the_commands(cluster, backups):
    odd = ('list', "it's; $(a)"), ('-x', 'drop')
    declare(backups.node, *odd, ('bell\a', 'f'))
    backups.take()
    (new,), tokens = start_with_tokens(cluster, 'x', partitions=16)
    tokens.make('writer', 'write')
    new.call('reload')
    words = 'restore', backups.path, '--node', new.address, '--token-file', tokens.file('writer')
    done = shoal(*words)
    assert done.returncode == 3 and '1 added' in done.stdout and '\a' not in done.stderr, done
    commands = [line for line in done.stderr.splitlines() if line.startswith('  ')]
    assert len(commands) == 6 and not indexes(new)
    subprocess.run(['sh', '-ec', '\n'.join([f'shoal() {{ "{SHOAL}" "$@"; }}', *commands])], check=True,
                   timeout=TOOL_S, env={**environment(), 'SHOAL_TOKEN_FILE': str(tokens.file('chief'))})
    assert indexes(new) == {ORDERS, TAGS, EMPTY, *odd}
    assert shoal(*words, '--bucket', 'orders').returncode == 0


def test_an_index_that_is_refused_keeps_out_neither_keys_nor_other_indexes(cluster, backups):
    new, = started(cluster, 'x')
    declare(new, ('orders', 'tags'))
    assert restored(new, backups.path, code=3) == {'added': 1, 'indexes_declared': 2, 'indexes_missing': 1}
    assert indexes(new) == {ORDERS, EMPTY, ('orders', 'tags')}


def test_a_member_that_is_down_is_named_once(cluster, backups):
    new, _, away = started(cluster, 'xyz')
    away.kill()
    done = shoal('restore', backups.path, '--node', new.address)
    assert done.returncode == 3 and done.stderr.count('needs every member') == 1, done
    assert done.stderr.count('  shoal index ') == 3 and '1 added' in done.stdout


def test_the_indexes_come_back_from_damaged_files_too(cluster, backups):
    data, = backups.path.glob('data/*.data')
    data.write_bytes(data.read_bytes()[:-3] + b'bad')
    new, = started(cluster, 'x')
    assert restored(new, backups.path, code=2) == {'missing': 1, 'indexes_declared': 3}


def test_a_backup_fails_rather_than_lack_the_indexes(cluster, backups):
    proxy = Proxy(backups.node)
    proxy.faults['indexes'] = {'indexes': [{'bucket': b'orders', 'fields': []}]}
    Backups(cluster, proxy, '--no-route').refuses('malformed list of indexes', 'backup')
    assert backups.numbers() == [1]


def test_only_a_restore_into_a_new_cluster_speaks_of_fencing_tokens(cluster, backups):
    new, = started(cluster, 'x')
    assert 'fencing' not in backups.run('restore').stderr
    for flags in [], ['--json']:
        assert 'reset the highest token' in Backups(cluster, new).run('restore', *flags).stderr


def test_an_import_speaks_of_fencing_tokens(backups):
    at = '--node', backups.node.address
    done = shoal('import', '-', *at, stdin=shoal('export', *at).stdout)
    assert done.returncode == 0 and 'reset the highest token' in done.stderr, done


@pytest.mark.upgrade
def test_a_restore_says_when_a_backup_of_0_15_may_lack_indexes(cluster):
    (node,), (other,) = started(cluster, 'a'), started(cluster, 'b')
    node.call('put', 'b', 'k', 'v')
    path = Backups(cluster, node).path
    for program in old_tool(), SHOAL:
        run_program(program, 'backup', path, '--node', node.address)
        for target, flags, says in [(node, '', False), (node, '--bucket b --as c', True),
                                    (other, '--plan', False), (other, '', True)]:
            done = Backups(cluster, target).run('restore', *flags.split())
            assert done.returncode == 0, done
            assert ('shoal index' in done.stderr) == (says and program != SHOAL), flags
