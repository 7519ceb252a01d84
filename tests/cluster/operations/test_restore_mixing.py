# SPDX-License-Identifier: Apache-2.0
"""A restore that exits with 0 leaves no half of a transaction."""
import itertools
import os
import pty
import subprocess

import pytest

from harness.backups import Backups
from harness.cluster import SHOAL, TOOL_S, Cluster, Node, environment
from harness.proxy import Proxy
from harness.raw_transactions import item, wait_transactions
from harness.restoring import KINDS, content, each_kind, restored, send, started, tool
from harness.tokens import start_with_tokens

MIXES = 'the restore would mix old and present registers'
SAVED = {'a1': '1', 'a2': '1', 'z1': '1'}


def commit(node: Node, bucket: str = 'b', **values: str | None) -> None:
    node.call('register_commit', [item(key, bucket, put=value) if value else item(key, bucket, delete=True)
                                  for key, value in values.items()])


def registers(node: Node, bucket: str = 'b') -> dict[str, str]:
    return {key: entry[0].decode() for (_, key, is_register), entry in content(node, bucket).items()
            if is_register}


def saved(cluster: Cluster, *buckets: str) -> tuple[Node, Backups]:
    node, = started(cluster, 'a')
    wait_transactions([node])
    commit(node, **SAVED)
    backups = Backups(cluster, node)
    backups.take(*buckets)
    return node, backups


def test_a_restore_is_refused_just_if_it_would_end_between_the_backup_and_the_present(cluster):
    """Each case also runs with --mix-registers, which shows what the restore would have left."""
    def become(state: dict[str, str]) -> None:
        commit(node, **{key: state.get(key) for key in ('a1', 'a2', 'a3', 'z1', 'z2')})

    node, backups = saved(cluster)
    changes = [{'a1': None}, {'a2': '2'}, {'a3': '2'}, {'z1': None}, {'z2': '2'}]
    refusals = 0
    for first, second in itertools.combinations_with_replacement(changes, 2):
        present = {key: value for key, value in {**SAVED, **first, **second}.items() if value}
        for mode, prefix in itertools.product(([], ['--overwrite'], ['--exact']),
                                              ([], ['--bucket', 'b', '--prefix', 'a'])):
            become(present)
            done, after = backups.run('restore', *mode, *prefix), registers(node)
            if done.returncode == 0:
                assert after in (SAVED, present), (present, done)
                continue
            assert done.returncode == 2 and MIXES in done.stderr and after == present, (present, done)
            backups.json('restore', *mode, *prefix, '--mix-registers')
            assert registers(node) not in (SAVED, present), (present, done)
            refusals += 1
    assert refusals > 20


def test_a_refusal_names_registers_and_changes_no_key(cluster):
    node, backups = saved(cluster)
    send(node, each_kind('plain', ''))
    backups.take()
    node.call('drop', 'plain')
    commit(node, a1=None)
    commit(node, 'archive', a1='1')
    before = content(node)
    for flags, code in ([], 2), (['--yes', '--force'], 2), (['--plan'], 0):
        done = backups.run('restore', *flags)
        assert done.returncode == code and '"b" "a1": old' in done.stderr, done
        assert '"archive" "a1": present' in done.stderr and content(node) == before
    assert MIXES not in backups.run('restore', '--diff').stderr
    assert restored(node, backups.path, '--bucket', 'plain') == {'added': KINDS - 2, 'unchanged': 2}


def test_an_interrupted_restore_and_a_new_copy_need_no_flag(cluster):
    old, backups = saved(cluster)
    new, = started(cluster, 'x')
    wait_transactions([new])
    commit(new, 'other', gone='1')
    commit(new, 'other', gone=None)
    for node in old, new:
        restored(node, backups.path)
        commit(node, a2=None, z1=None)  # That leaves what an interrupted restore has stored.
        assert restored(node, backups.path) == {'added': 2, 'unchanged': 1}
    commit(old, a1='2', a2=None)
    assert restored(old, backups.path, '--bucket', 'b', '--as', 'copy') == {'added': 3}
    as_copy = '--bucket', 'b', '--as', 'copy'
    assert restored(old, backups.path, *as_copy) == {'unchanged': 3}
    commit(old, 'copy', a1='2', a2=None)
    backups.refuses('"copy" "a1": present', 'restore', *as_copy)
    commit(old, 'copy', new='1')
    backups.refuses('"copy" "new": present', 'restore', *as_copy, '--overwrite')
    backups.refuses('"copy" "new": present', 'restore', *as_copy, '--prefix', 'a', '--exact', '--yes')
    assert backups.run('restore', *as_copy, '--exact', '--yes').returncode == 0
    commit(old, 'copy', a2=None)
    assert restored(old, backups.path, *as_copy, '--prefix', 'a') == {'added': 1, 'unchanged': 1}
    assert restored(old, backups.path, '--bucket', 'b', '--as', 'part', '--prefix', 'a') == {'added': 2}
    backups.refuses(MIXES, 'restore', '--bucket', 'b', '--as', 'b')


def test_a_cluster_without_transactions_may_mix_its_registers(cluster):
    node, = started(cluster, 'a')
    send(node, [('register_put', 'b', key, '1') for key in 'xy'])
    backups = Backups(cluster, node)
    backups.take()
    send(node, [('register_delete', 'b', 'x'), ('register_put', 'b', 'y', '2')])
    assert restored(node, backups.path) == {'added': 1, 'kept': 1}


def accounts(node: Node) -> dict[str, str]:
    return {bucket: value for bucket in ('checking', 'savings') for value in registers(node, bucket).values()}


def set_accounts(node: Node, state: dict[str, str]) -> None:
    node.call('register_commit', [item('ann', bucket, put=state[bucket]) if bucket in state else
                                  item('ann', bucket, delete=True) for bucket in ('checking', 'savings')])


def test_a_restore_of_one_bucket_tears_no_transfer_and_its_advice_is_right(cluster):
    node, backups = saved(cluster)
    states = [{'checking': '100'}, {'checking': '40', 'savings': '60'}, {'checking': '30', 'savings': '70'},
              {'savings': '100'}, {}]
    refusals = 0
    for old in states[:2]:
        set_accounts(node, old)
        at = '--at', backups.take()['number']
        for present, mode in itertools.product(states, ([], ['--overwrite'], ['--exact'])):
            set_accounts(node, present)
            done = backups.run('restore', *at, '--bucket', 'checking', *mode)
            if done.returncode == 0:
                assert accounts(node) in (old, present) and 'transaction' not in done.stderr, (present, done)
                continue
            assert done.returncode == 2 and MIXES in done.stderr and accounts(node) == present, done
            assert '"savings" "ann": present' in done.stderr, done
            assert 'with --exact and without --bucket\n' in done.stderr, done
            done = backups.run('restore', *at, '--exact')
            if done.returncode:
                assert done.stderr.endswith('give --yes to empty that bucket\n'), done
                backups.json('restore', *at, '--exact', '--yes')
            assert accounts(node) == old
            refusals += 1
    assert refusals == 17
    set_accounts(node, {**states[1], 'checking': '41'})
    assert restored(node, backups.path, '--bucket', 'checking', '--overwrite') == {'replaced': 1}


def test_a_restore_that_sets_no_register_back_asks_for_no_others(cluster):
    node, backups = saved(cluster)
    send(node, [('put', bucket, 'k', 'v') for bucket in ('plain', 'b')])
    commit(node, 'other', k='1')
    backups.take()
    commit(node, 'other', k='2')
    for bucket, mode in itertools.product(('plain', 'b'), ([], ['--exact'])):
        node.call('drop', bucket)
        proxy = Proxy(node)
        done = Backups(cluster, proxy, '--no-route').run('restore', '--bucket', bucket, *mode)
        assert done.returncode == 0 and ' 1 added' in done.stdout and 'transaction' not in done.stderr, done
        # The restore asks for the layout, and so does each comparison, which reads the backup again.
        assert len(proxy.heard('layout')) == (2 if bucket == 'b' else 1)


def test_a_new_cluster_is_filled_bucket_by_bucket_but_not_from_two_backups(cluster):
    old, backups = saved(cluster)
    first = {'checking': '40', 'savings': '60'}
    for state in first, {'savings': '100'}:
        set_accounts(old, state)
        backups.take()
    commit(old, a1=None)
    backups.take()
    new, = started(cluster, 'x')
    backups.node = new

    def refused(*flags: object) -> None:
        before = content(new)
        backups.refuses("the backup's cluster may have used transactions, and " + MIXES, 'restore', *flags)
        assert content(new) == before

    def begin_with(*flags: object) -> None:
        for bucket in 'b', *first:
            tool(new, 'drop', bucket, '--registers')
        backups.json('restore', *flags)

    begin_with('--at', 3)
    refused('--at', 2)
    refused('--at', 2, '--bucket', 'checking')
    refused('--at', 2, '--bucket', 'savings', '--exact')  # It would leave `checking` empty.
    backups.json('restore', '--at', 2, '--exact')
    assert accounts(new) == first
    begin_with('--at', 4, '--bucket', 'b')
    refused('--at', 2, '--bucket', 'savings')  # `b` is not empty, and lacks a register.
    begin_with('--at', 2, '--bucket', 'checking')
    for bucket in 'savings', 'b':
        backups.json('restore', '--at', 2, '--bucket', bucket, '--r', 'each_quorum')
    assert accounts(new) == first and registers(new) == SAVED


def test_a_new_cluster_without_transactions_may_have_buckets_of_its_own(cluster):
    _, backups = saved(cluster)
    backups.node, = started(cluster, 'x')
    new = backups.node
    new.call('register_put', 'locks', 'leader', 'me')
    backups.json('restore', '--bucket', 'b')
    assert registers(new) == SAVED and registers(new, 'locks') == {'leader': 'me'}

    new.call('register_delete', 'b', 'a1')
    new.call('register_put', 'b', 'z2', 'own')  # The backup has this bucket, so the register counts.
    backups.refuses(MIXES, 'restore', '--bucket', 'b', '--prefix', 'a')
    tool(new, 'drop', 'b', '--registers')
    wait_transactions([new])
    commit(new, 'locks', leader='you', deputy='me')
    backups.refuses(MIXES, 'restore', '--bucket', 'b')


def test_a_bucket_from_another_backup_is_not_the_new_clusters_own(cluster):
    old, backups = saved(cluster)
    set_accounts(old, {'checking': '100'})
    backups.take()
    set_accounts(old, {'checking': '40', 'savings': '60'})
    backups.take('savings')
    new, = started(cluster, 'x')
    backups.node = new
    checking, savings = ('--bucket', 'checking'), ('--bucket', 'savings')
    for bucket in checking, savings:
        backups.refuses('other buckets would come from another backup', 'restore', *bucket)
    assert not accounts(new)

    backups.json('restore', '--at', 3, *savings)
    backups.refuses('"savings" "ann": present', 'restore', '--at', 2, *checking)
    tool(new, 'drop', 'savings', '--registers')
    backups.json('restore', '--at', 2, *checking)
    for flags in (), savings:
        backups.refuses('the backup has only some buckets', 'restore', '--at', 3, *flags)
    backups.refuses('if you use no transactions', 'restore', *savings)
    assert accounts(new) == {'checking': '100'}
    assert backups.json('restore', *savings, '--mix-registers')['added'] == 1

    backups.node = old
    backups.take()  # Now each bucket comes from this one.
    backups.node = new
    tool(new, 'drop', 'checking', '--registers')
    backups.json('restore', *checking)
    assert accounts(new) == {'checking': '40', 'savings': '60'}


def test_a_backup_of_some_buckets_cannot_rule_out_a_mix(cluster):
    node, backups = saved(cluster, 'b', 'outbox')
    commit(node, 'other', k='1')
    assert restored(node, backups.path, '--exact') == {'unchanged': 3, 'foreign': 1}
    commit(node, a3='1')
    backups.refuses('the backup has only some buckets', 'restore', '--exact', '--yes')
    commit(node, 'outbox', event='1')
    backups.refuses('from a backup of everything', 'restore', '--exact', '--yes')
    assert restored(node, backups.path, '--exact', '--yes', '--mix-registers') == {
        'deleted': 1, 'unchanged': 3, 'foreign': 2}

    backups.node, = started(cluster, 'x')
    backups.node.call('register_put', 'other', 'k', '1')
    assert backups.json('restore')['added'] == 3
    commit(backups.node, a1=None, a2=None)
    backups.refuses('the backup has only some buckets', 'restore')


def test_a_token_for_some_buckets_cannot_rule_out_a_mix(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    wait_transactions([node])
    commit(node, 'carts.a', **SAVED)
    Backups(cluster, node, '--token-file', tokens.file('chief')).take()
    backups = Backups(cluster, node, '--token-file', tokens.file('app'))
    commit(node, 'carts.a', a2='2')
    commit(node, 'unseen', k='1')
    assert backups.json('restore')['kept'] == 1
    for flags in [], ['--bucket', 'carts.a']:
        backups.refuses('the token is only for some buckets', 'restore', '--exact', '--yes', *flags)
    assert backups.json('restore', '--exact', '--mix-registers')['replaced'] == 1


def test_a_token_for_some_buckets_cannot_see_what_a_new_cluster_has_got(cluster):
    old, = started(cluster, 'x')
    old.call('register_put', 'carts.a', 'k', '1')
    Backups(cluster, old).take()
    (new,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    backups = Backups(cluster, new, '--token-file', tokens.file('app'))
    backups.refuses('the token is only for some buckets', 'restore', '--bucket', 'carts.a')
    assert backups.json('restore', '--bucket', 'carts.a', '--mix-registers')['added'] == 1


def test_damaged_files_are_not_taken_for_changed_registers(cluster):
    node, backups = saved(cluster)
    names = [f'k{i}' for i in range(40)]
    commit(node, 'lost', **dict.fromkeys(names, '1'))
    commit(node, 'kept', **dict.fromkeys(names, '1'))
    backups.take()
    path = max(backups.path.rglob('*.data'), key=lambda each: each.stat().st_size)
    path.write_bytes(path.read_bytes()[:-3] + b'bad')
    commit(node, 'lost', **dict.fromkeys(names))
    for flags in [], ['--bucket', 'lost']:
        done = backups.run('restore', *flags)
        assert done.returncode == 2 and 'the backup is damaged and cannot be compared' in done.stderr, done
        assert ': present' not in done.stderr and not registers(node, 'lost'), done
    assert backups.json('restore', '--mix-registers', code=2)['added'] > 0


def test_a_backup_without_keys_erases_nothing(cluster):
    node, = started(cluster, 'a')
    backups = Backups(cluster, node)
    backups.take()
    send(node, [('register_put', 'b', 'gone', '1'), ('register_delete', 'b', 'gone')])
    backups.take()
    assert restored(node, backups.path, '--exact') == {'expired': 1}
    for method, undo in ('register_put', 'register_delete'), ('put', 'get'):
        node.call(method, 'b', 'k', 'v')
        for at, flags in itertools.product((1, 2), ([], ['--yes'], ['--plan'])):
            backups.refuses(f'backup {at} has no keys', 'restore', '--exact', '--at', at, *flags)
        assert len(content(node)) == 1 and '"b" "k"' in backups.run('restore', '--diff').stdout
        node.call(undo, 'b', 'k')


@pytest.mark.parametrize('method, words', [('touched', 'this cluster uses'), ('list', 'cannot tell')])
def test_a_failed_question_lets_no_mix_through(cluster, method, words):
    node, _ = saved(cluster)
    commit(node, a1=None, a3='1')
    proxy = Proxy(node)
    proxy.faults[method] = ['refused', 'it has failed', {}]
    Backups(cluster, proxy, '--no-route').refuses(words, 'restore')
    assert 'a1' not in registers(node)


def at_terminal(backups: Backups, meanwhile, answer: bytes) -> tuple[int, str]:
    """Returns the exit code of `restore --exact`, and what it has shown before its question."""
    ours, theirs = pty.openpty()
    with subprocess.Popen([SHOAL, 'restore', backups.path, '--exact', '--node', backups.node.address],
                          stdin=theirs, stderr=theirs, env=environment()) as process:
        os.close(theirs)
        shown = b''
        while b'[y/N]' not in shown:
            shown += os.read(ours, 4096)
        meanwhile()
        os.write(ours, answer)
        code = process.wait(TOOL_S)
    os.close(ours)
    return code, shown.decode()


def test_exact_empties_a_bucket_only_with_consent(cluster):
    node, backups = saved(cluster)
    commit(node, 'emptied', gone='1')
    commit(node, 'emptied', gone=None)
    assert restored(node, backups.path, '--exact') == {'unchanged': 3}
    commit(node, a3='1')
    commit(node, 'outbox', event='1')
    node.call('put', 'new\x1b', 'k', 'v')
    before = content(node)
    for flags, code in ([], 2), (['--plan'], 0), (['--diff'], 0):
        done = backups.run('restore', '--exact', *flags)
        assert done.returncode == code and done.stderr.count('EMPTIES') == 2, done
        assert '"outbox"' in done.stderr and r'"new\x1b"' in done.stderr and content(node) == before
    code, shown = at_terminal(backups, lambda: None, b'n\n')
    assert code == 2 and '"outbox"' in shown and content(node) == before

    code, _ = at_terminal(backups, lambda: commit(node, 'unnamed', k='1'), b'y\n')
    assert code == 3 and {bucket for bucket, _, _ in content(node)} == {'b', 'unnamed'}
    assert restored(node, backups.path, '--exact', '--bucket', 'b', '--yes') == {'unchanged': 3}
    assert restored(node, backups.path, '--exact', '--yes') == {'deleted': 1, 'unchanged': 3}
    assert registers(node) == SAVED and len(content(node)) == 3
