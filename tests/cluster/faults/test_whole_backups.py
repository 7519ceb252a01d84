# SPDX-License-Identifier: Apache-2.0
"""A backup has all its registers as they were at one moment, or else it says so."""
import itertools
import json
import os
import signal
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.backups import Backups, call_all, exported
from harness.bank import ACCOUNTS, take_whole, transfer, transferring
from harness.changes import command, newcomers
from harness.cluster import SHOAL, SHOALD, environment, shoal, wait_delivered, wait_until, wait_voting
from harness.last_release import TOOL, V0_14, built
from harness.old_programs import old_shoald, old_tool, switch
from harness.proxy import Proxy
from harness.regions import delaying
from harness.tokens import start_with_tokens

ASK, BEGIN, FETCH, FINISH, END = range(5)
COMPLETE, KEPT, UNREACHED, LOST, MISSED = range(5)
CUTS_MAX = 8


def through_proxy(cluster, node):
    proxy = Proxy(node)
    return proxy, Backups(cluster, proxy, '--no-route')


def is_page(result):
    return 'records' in result or 'differs' in result


def steps(proxy):
    return [params[0][1] for params in proxy.heard('cut')]


def answers(proxy, result, step):
    """Apart from END, the tool has at most one request of the method `cut` under way."""
    return 'formers' in result and steps(proxy)[-1] == step


def at_page(number, event):
    """An edit for a proxy."""
    pages = itertools.count()
    return lambda result: is_page(result) and next(pages) == number and event()


@pytest.fixture
def start():
    """A node dies with the thread that has started it, so a proxy's threads let this one start nodes."""
    with ThreadPoolExecutor(1) as pool:
        yield lambda node: pool.submit(node.start).result()


def open_accounts(cluster, names='abc', **settings):
    nodes = cluster.start(names, partitions=16, **settings)
    nodes[0].call('register_commit', transfer(keys=ACCOUNTS))
    return nodes


def backup_advice(node):
    return [each['text'] for each in node.status()['advice'] if each['about'] == 'backup']


def registers(keys):
    """Without those that are deleted, which an export may have lost."""
    return {name: saved for name, saved in keys.items() if name[2] and saved[3]}


# --- one moment ---


def test_the_total_holds_while_a_node_is_killed_down_and_starting(start, cluster):
    nodes, tokens = start_with_tokens(cluster, partitions=16, loops=2)
    a, b, c = nodes
    proxy = Proxy(a)
    backups = Backups(cluster, proxy, '--no-route', '--token-file', tokens.file('reader'))
    with transferring(a, a, b):
        assert take_whole(backups)['holds'] > 0
        take_whole(backups, 'bank')
        for event in c.kill, lambda: None, lambda: start(c):
            proxy.edit = at_page(8, event)
            take_whole(backups)
        wait_voting(nodes)
        take_whole(backups)
    assert backups.run('backups', '--verify').returncode == 0


@pytest.mark.parametrize('asks_by_name', [False, True])
def test_a_backup_has_no_write_of_any_kind_that_follows_its_cut(cluster, asks_by_name):
    def write(result):
        if asks_by_name and answers(proxy, result, BEGIN):
            result['enough'] = 4
        if not is_page(result) or (at := next(pages)) % 1000 >= 16:
            return
        a.call('register_commit', transfer())
        a.call('register_commit', [{'bucket': 'bank', 'key': f'absent{at}', 'if_absent': True},
                                   {'bucket': 'bank', 'key': f'committed{at}', 'put': '1'}])
        a.call('register_add', 'bank', 'count', 1)
        a.call('register_put', 'bank', f'new{at}', '1')
        a.call('register_put', 'bank', f'leased{at % 1000}', str(at), {'ttl_ms': 3_600_000 + at})
        a.call('register_delete', 'bank', ACCOUNTS[at % 1000])

    a, _, _ = open_accounts(cluster, purge_delay='1 h')
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = write
    for first in 0, 1000:
        pages, before = itertools.count(first), registers(exported(a))
        taken = backups.take()
        saved = backups.keys(taken['number'])
        assert taken['one_moment'] and registers(saved) == before and taken['keys'] == len(saved)
        assert not [key for _, key, _ in saved if key.startswith((b'absent', f'new{first}'.encode()))]
    assert not asks_by_name or any(params[0][3] for params in proxy.heard('cut'))
    assert steps(proxy).count(BEGIN) >= steps(proxy).count(END) == 2
    proxy.edit = None
    backups.take_exact()
    assert backups.run('backups', '--verify').returncode == 0


def test_large_former_states_wait_on_the_disk(cluster):
    def put_all(value):
        for key in range(48):
            a.call('register_put', 'files', str(key), value + os.urandom(256 << 10))

    def note_files(result):
        if 'formers' in result:
            waiting.append(sum(path.stat().st_size for path in backups.path.glob('unfinished/*.data')))
        overwrite(result)

    a, _, _ = cluster.start('abc', partitions=16)
    put_all(b'former')
    before, waiting, overwrite = registers(exported(a)), [], at_page(0, lambda: put_all(b'later'))
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = note_files
    assert backups.take('--timeout-ms', '60000')['one_moment'] and registers(backups.keys(1)) == before
    assert 24 < max(waiting) / (256 << 10) < 72 and not list(backups.path.glob('unfinished/*'))


def test_the_owners_are_asked_for_a_register_that_the_pass_finds_unsettled(cluster):
    def unsettle(result):
        """The newest replica seems to have another value, but its hash stays."""
        if b'true' in (records := result.get('records', b'')):
            position, hashed, _, size = struct.unpack_from('<QQBI', records)
            result['records'] = struct.pack('<QQBI', position, hashed, 2, size) + records[21:].replace(
                b'true', b'fake')
        elif loses and answers(proxy, result, FINISH):
            result['state'] = loses.pop()

    a, _, _ = cluster.start('abc', partitions=16)
    a.call('register_put', 'bank', 'ann', 'true')
    wait_delivered([a])
    for name, loses in ('asked', []), ('asked again', [LOST]):
        proxy = Proxy(a)
        proxy.edit, backups = unsettle, Backups(cluster, proxy, '--no-route', name=name)
        taken = backups.take()
        assert taken['one_moment'] and taken['register_gets'] == 0 and backups.keys(1) == exported(a)


def test_two_backups_at_once_each_have_their_own_moment(cluster):
    def take_other():
        a.call('register_commit', transfer(keys=ACCOUNTS))
        wanted.append(registers(exported(a)))
        other_proxy.edit = at_page(0, lambda: a.call('register_commit', transfer(keys=ACCOUNTS)))
        take_whole(other, 'bank')

    a, b, _ = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    other_proxy = Proxy(b)
    other, wanted = Backups(cluster, other_proxy, '--no-route', name='other'), [registers(exported(a))]
    proxy.edit = at_page(0, take_other)
    take_whole(backups, '--timeout-ms', '60000')
    assert [registers(each.keys(1)) for each in (backups, other)] == wanted


def test_the_first_registers_of_a_cluster_may_come_during_the_pass(cluster):
    a, _, _ = cluster.start('abc', partitions=16)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = at_page(4, lambda: a.call('register_commit', transfer(keys=ACCOUNTS)))
    take_whole(backups)


def test_a_pass_is_repeated_if_most_owners_restart_during_it(start, cluster):
    def restart_two():
        a.call('register_commit', transfer(keys=ACCOUNTS))
        for node in b, c:
            node.stop()
            start(node)
            wait_voting(nodes)

    nodes = a, b, c = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = at_page(8, restart_two)
    take_whole(backups, '--timeout-ms', '60000')
    assert registers(backups.keys(1)) == registers(exported(a))


@pytest.mark.parametrize('cause', ['layout', 'names'])
def test_a_pass_is_repeated_if_it_reads_other_owners_or_they_fail_to_report(cluster, cause):
    def disturb(result):
        if answers(proxy, result, BEGIN):
            result['enough'] = 2
        elif END in steps(proxy):
            return
        elif is_page(result) and next(pages) == 0:
            a.call('register_commit', transfer(keys=ACCOUNTS))
            result['layout'] ^= cause == 'layout'
        elif answers(proxy, result, FINISH) and proxy.heard('cut')[-1][0][3]:
            result['state'] = LOST if cause == 'names' else result['state']

    a, = open_accounts(cluster, 'a')
    proxy, backups = through_proxy(cluster, a)
    pages, proxy.edit = itertools.count(), disturb
    take_whole(backups)
    assert steps(proxy).count(END) == 2 and registers(backups.keys(1)) == registers(exported(a))


def test_an_interrupted_backup_ends_its_cut_and_the_next_is_whole(cluster):
    a, b, _ = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = at_page(12, lambda: tool.send_signal(signal.SIGINT))
    with transferring(a, b):
        with subprocess.Popen([SHOAL, 'backup', backups.path, '--node', proxy.address, '--no-route'],
                              stderr=subprocess.PIPE, env=environment(),
                              preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as tool:
            assert b'the next one goes on' in tool.stderr.read()
        assert steps(proxy)[-1] == END and take_whole(backups)['number'] == 1


def test_backups_during_a_move_are_whole(cluster):
    a, b, _ = open_accounts(cluster)
    newcomers(cluster, a, 'd')
    backups = Backups(cluster, a)
    with transferring(a, b):
        command(a, 'add d')
        wait_until('the move ends', lambda: take_whole(backups) and not a.epoch()['changing'], 120)
        command(a, 'status --wait')
        take_whole(backups)


# --- regions ---


@pytest.mark.nightly
def test_backups_are_whole_in_three_regions_and_marked_in_one_that_is_cut_off(cluster):
    with delaying(cluster, 5) as wan:
        (eu, *_), (us, *_), _ = wan.form('eu', 'us', 'ap', partitions=16)
        proxy, backups = through_proxy(cluster, eu)
        with transferring(eu, us):
            take_whole(backups)
            levels = [params[-1].get('consistency') for params in proxy.heard('changes')]
            assert levels[-1] == 'quorum' and levels.count('quorum') >= 16
            wan.cut('ap')
            take_whole(backups)
        wan.heal()
        wan.cut('eu')
        assert backups.take('--retry-seconds', '1', code=3)['may_be_torn']


def test_a_region_that_is_cut_off_marks_registers_without_transactions_but_no_plain_keys(cluster):
    with delaying(cluster, 1) as wan:
        (eu, *_), _ = wan.form('eu', 'us', partitions=16)
        eu.call('put', 'carts', 'ann', 'tea')
        eu.call('register_put', 'locks', 'leader', 'me')
        proxy, backups = through_proxy(cluster, eu)
        assert backups.take('carts')['one_moment'] and BEGIN not in steps(proxy)
        assert not any(params[-1].get('consistency') for params in proxy.heard('changes')
                       if isinstance(params[-1], dict))
        wan.cut('eu')
        backups.take('carts')
        for flags in ('--retry-seconds', '1'), ('--r', '1'):
            taken = backups.take('locks', *flags, code=3)
            assert taken['may_lack_registers'] and not taken['may_be_torn'] and taken['keys'] == 1


def test_other_regions_get_few_requests_if_little_differs(cluster):
    def count_far_requests():
        far = [params for params in proxy.heard('changes') if params[-1].get('consistency') == 'quorum']
        proxy.requests.clear()
        return len(far)

    def change(keys):
        call_all(eu, [('put', 'carts', str(key), os.urandom(8), {'consistency': 'all'}) for key in keys])

    def change_at_the_cut(result):
        if answers(proxy, result, BEGIN):
            proxy.edit = None
            change(range(990, 1010))
            call_all(eu, [('delete', 'carts', str(key), {'consistency': 'all'}) for key in range(20)])

    with delaying(cluster, 1) as wan:
        (eu, *_), _ = wan.form('eu', 'us', partitions=512)
        change(range(1000))
        eu.call('register_commit', transfer(keys=['ann', 'bob']))
        proxy, backups = through_proxy(cluster, eu)
        for _ in 'full', 'incremental':
            assert backups.take()['one_moment'] and 16 <= count_far_requests() <= 64
        assert shoal('export', 'bank', '--node', proxy.address, '--no-route').returncode == 0
        assert 16 <= count_far_requests() <= 64
        proxy.edit = change_at_the_cut
        taken = backups.take()
        assert taken['keys'] == 992 and backups.keys(taken['number']) == exported(eu)


def test_a_node_that_refuses_to_compare_many_partitions_is_asked_about_one(cluster):
    class AsBefore(dict):
        def get(self, method):
            if method == 'changes':
                ranges = proxy.requests[-1][1][0][1]
                if ranges[7] >> 2 != ranges[-1] >> 2:
                    refusals.append(ranges)
                    return ['bad_request', 'as in 0.15', {}]
            return None

    with delaying(cluster, 1) as wan:
        (eu, *_), _ = wan.form('eu', 'us', partitions=64)
        call_all(eu, [('register_put', 'locks', str(key), 'me') for key in range(20)])
        proxy, backups = through_proxy(cluster, eu)
        proxy.faults, refusals = AsBefore(), []
        taken = backups.take()
        assert taken['one_moment'] and taken['keys'] == 20 and 1 <= len(refusals) <= 4


def test_a_backup_takes_the_values_from_its_own_region(cluster):
    with delaying(cluster, 1) as wan:
        regions = (eu, *_), _ = wan.form('eu', 'us', partitions=16)
        eu.call('register_commit', transfer(keys=ACCOUNTS))
        for first in range(0, 500, 20):  # More at once could fill the link on a busy machine.
            call_all(eu, [('put', 'files', str(key), os.urandom(10000), {'consistency': 'all'})
                          for key in range(first, first + 20)])
        wait_delivered(sum(regions, []))
        before = wan.bytes_between('us', 'eu')
        assert take_whole(Backups(cluster, eu))['keys'] == 600
        assert wan.bytes_between('us', 'eu') - before < 500 * 10000


# --- when the cut fails ---


@pytest.mark.parametrize('step, state, cause', [
    (BEGIN, MISSED, 'the nodes were too busy, or had reached their limit of eight backups and exports'),
    (BEGIN, UNREACHED, 'too few owners'),
    (FINISH, LOST, 'nodes have restarted')])
def test_a_failed_cut_is_reported_and_with_transactions_marked(cluster, step, state, cause):
    def fail(result):
        if answers(proxy, result, step):
            if result['state'] <= KEPT:
                a.call('cut', [[], END, result['cursor'], b''])
            result.update(state=state, rest_ms=500)

    a, = cluster.start('a', partitions=16)
    a.call('register_put', 'locks', 'leader', 'me')
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = fail
    done = backups.run('backup', '--retry-seconds', '0')
    assert done.returncode == 0 and f'different moments, because {cause}' in done.stderr.replace(
        'too many ', ''), done
    assert steps(proxy).count(FINISH) == (CUTS_MAX if step == FINISH else 0)
    a.call('register_commit', transfer())
    done = backups.run('backup', '--retry-seconds', '0')
    assert done.returncode == 3 and 'part of a transaction' in done.stderr and cause in done.stderr, done


def test_a_backup_is_no_success_if_the_last_reports_do_not_arrive(cluster):
    a, = open_accounts(cluster, 'a')
    proxy, backups = through_proxy(cluster, a)
    limit = ['overloaded', 'no', {'reason': 'rate_limit'}]
    proxy.edit = at_page(15, lambda: proxy.faults.update(cut=limit))
    done = backups.run('backup', '--retry-seconds', '0')
    assert done.returncode != 0 and 'the rate limit of its token' in done.stderr, done


def test_the_first_transaction_may_come_during_a_pass_without_a_cut(cluster):
    a, _, _ = cluster.start('abc', partitions=16)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = at_page(4, lambda: a.call('register_commit', transfer(keys=ACCOUNTS)))
    assert backups.take('--r', '1', code=3)['may_be_torn']


def test_a_backup_that_may_lack_registers_has_both_marks(cluster):
    a, = open_accounts(cluster, 'a')
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = lambda result: is_page(result) and result.update(incomplete='too few owners vote')
    taken = backups.take('--retry-seconds', '0', code=3)
    listed, = backups.json('backups')['backups']
    assert all(each['may_be_torn'] and each['may_lack_registers'] for each in (taken, listed))


def test_a_marked_backup_is_a_failed_run_and_is_restored_only_by_its_number(cluster):
    a, _, _ = open_accounts(cluster)
    backups = Backups(cluster, a)
    take_whole(backups, '--r', '2')
    for flags in ('--consistency', 'one'), ('--r', '1'):
        taken = backups.take(*flags, code=3)
        assert taken['may_be_torn'] and not taken['may_lack_registers'] and taken['holds'] == 0
    wait_until('the status says so', lambda: 'incomplete' in str(backup_advice(a)))
    listed = backups.json('backups', '--keep', '1')['backups']
    assert [(each['number'], each['may_be_torn']) for each in listed] == [(1, False), (3, True)]
    rows = backups.run('backups').stdout
    assert rows.count('(may have a part of a transaction)') == 1 and 'lack' not in rows

    for flags in (), ('--at', '0s'), ('--bucket', 'bank'):
        backups.refuses('the last one without a mark with --at 1', 'restore', *flags)
    assert backups.json('restore', '--at', '3', code=3)['may_be_torn']
    looked = shoal('export', '--backup', backups.path)
    assert looked.returncode == 3 and 'part of a transaction' in looked.stderr
    assert take_whole(backups, '--consistency', 'two')['damaged'] == 0
    assert not backups.json('restore')['may_be_torn']
    take_whole(backups, '--consistency', 'sloppy_quorum')


def test_a_backup_without_registers_is_neither_paused_nor_marked_for_the_commits_of_others(cluster):
    a, b, c = open_accounts(cluster, purge_delay='1 h')
    for key in range(100):
        a.call('put', 'mine', str(key), 'v', {'w': 3})
    backups = Backups(cluster, a)
    with transferring(a, b):
        for flags in (), ('--r', '1'):
            done = backups.run('backup', 'mine', '--json', *flags)
            assert (done.returncode, done.stderr, json.loads(done.stdout)['holds']) == (0, '', 0), done
    assert backups.json('restore', '--bucket', 'mine')['unchanged'] == 100
    a.call('register_commit', [{'bucket': 'other', 'key': 'k', 'put': 'v'}])
    a.call('register_delete', 'other', 'k')
    wait_delivered([a, b, c])
    for _ in 'full', 'incremental':
        assert backups.take('other', '--r', '1', code=3)['may_be_torn']
    b.kill()
    c.kill()
    backups.take('mine', '--r', '1')


def test_the_manifest_records_the_moment_also_after_a_thinning(cluster):
    a, b, c = cluster.start('abc', partitions=16)
    backups = Backups(cluster, a)
    for first, flags in (0, ()), (20, ()), (90, ('--r', '1')):
        call_all(a, [('register_put', 'bank', key, os.urandom(100)) for key in ACCOUNTS[first:]])
        done = backups.run('backup', *flags)
        assert done.returncode == 0 and ('different moments' in done.stderr) == bool(flags), done
    before = backups.manifest(2)
    listed = backups.json('backups', '--keep', '2')['backups']
    assert [(each['one_moment'], each['may_be_torn']) for each in listed] == [(True, False), (False, False)]
    assert backups.manifest(2) != before
    assert backups.run('backups').stdout.count('(registers may be from different moments)') == 1
    assert 'transaction' not in backups.run('restore', '--bucket', 'bank').stderr
    b.kill()
    c.kill()
    done = backups.run('backup', '--consistency', 'one', '--retry-seconds', '0')
    assert 'transaction' not in done.stderr and not backups.json('backups')['backups'][-1]['may_be_torn']


# --- other releases ---


def test_the_status_advises_upgrading_a_tool_that_reads_without_a_cut(cluster):
    def read_as_an_older_tool():
        a.call('changes', [[], bytes(16), b'', False])

    a, = cluster.start('a', partitions=16, loops=1)
    read_as_an_older_tool()
    a.call('register_commit', transfer(keys=ACCOUNTS))
    assert not backup_advice(a)
    read_as_an_older_tool()
    wait_until('the advice', lambda: 'Upgrade the `shoal`' in str(backup_advice(a)))
    take_whole(Backups(cluster, a))
    wait_until('its end', lambda: not backup_advice(a))


@pytest.mark.upgrade
def test_the_tool_of_0_15_is_marked_only_with_transactions_and_reads_new_backups(cluster):
    def old(command, *arguments):
        return subprocess.run([old_tool(), command, backups.path, *arguments, '--json', '--node', a.address],
                              capture_output=True, text=True, env=environment(), check=False)

    a, _, _ = cluster.start('abc', partitions=16)
    a.call('register_put', 'locks', 'leader', 'me')
    backups = Backups(cluster, a)
    assert old('backup').returncode == 0
    a.call('register_commit', transfer(keys=ACCOUNTS))
    done = old('backup', '--retry-seconds', '0')
    assert done.returncode == 3 and json.loads(done.stdout)['may_be_torn'], done
    take_whole(backups)
    assert [each['one_moment'] for each in backups.json('backups')['backups']] == [False, False, True]
    done = old('restore', '--exact')
    assert done.returncode == 0 and json.loads(done.stdout)['unchanged'] == 101, done


@pytest.mark.upgrade
def test_nodes_of_0_15_make_no_cut_until_most_are_upgraded(cluster):
    nodes = a, b, _ = cluster.add_group('abc', partitions=16)
    for node in nodes:
        switch(node, old_shoald())
    wait_voting(nodes)
    a.call('register_put', 'locks', 'leader', 'me')
    backups = Backups(cluster, a)
    assert not backups.take()['one_moment']
    a.call('register_commit', transfer(keys=ACCOUNTS))
    done = backups.run('backup')
    assert done.returncode == 3 and 'a release before 1.0' in done.stderr, done
    for node in a, b:
        switch(node, SHOALD)
        wait_voting(nodes)
    with transferring(*nodes):
        take_whole(backups)


@pytest.mark.upgrade
@pytest.mark.old_releases
def test_the_tool_of_0_14_takes_backups_and_heeds_the_mark(cluster):
    def old(*arguments):
        return subprocess.run([tree / 'build' / TOOL, *arguments, '--node', a.address], capture_output=True,
                              text=True, env=environment(), check=False)

    tree = built(os.environ['BUILD'], V0_14) or pytest.skip('it needs the history of git')
    a, _, _ = open_accounts(cluster)
    backups = Backups(cluster, a)
    assert old('backup', backups.path).returncode == 0
    assert 'Upgrade the `shoal`' in shoal('status', '--node', a.address).stdout
    for _ in range(2):
        backups.take('--consistency', 'one', code=3)
    assert old('restore', backups.path).returncode == 3
    assert old('backups', backups.path, '--keep', '1').stdout.count('may lack') == 1
    assert backups.numbers() == [1, 3]
