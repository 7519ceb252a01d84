# SPDX-License-Identifier: Apache-2.0
"""A backup has each transaction wholly or not at all, or else it is marked."""
import itertools
import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.backups import Backups, call_all
from harness.bank import ACCOUNTS, BUSY, HOLD, LOST, balances, take_whole, transfer, transferring
from harness.changes import command, newcomers
from harness.cluster import SHOAL, environment, shoal, wait_delivered, wait_until, wait_voting
from harness.last_release import TOOL, V0_14, built
from harness.proxy import Proxy
from harness.regions import delaying
from harness.tokens import start_with_tokens


def through_proxy(cluster, node):
    proxy = Proxy(node)
    return proxy, Backups(cluster, proxy, '--no-route')


def is_page(result):
    return 'records' in result or 'differs' in result


@pytest.fixture
def start():
    """A node dies with the thread that has started it, so a proxy's threads let this one start nodes."""
    with ThreadPoolExecutor(1) as pool:
        yield lambda node: pool.submit(node.start).result()


def open_accounts(cluster, names='abc', **settings):
    nodes = cluster.start(names, partitions=16, **settings)
    nodes[0].call('register_commit', transfer(keys=ACCOUNTS))
    return nodes


def wait_counting(node):
    """A node that has just started takes part in no watch, which would mark a backup too."""
    wait_until('its loops count', lambda: node.call('touched', [[], b'', 0])['state'] <= BUSY)


def backup_advice(node):
    return [each['text'] for each in node.status()['advice'] if each['about'] == 'backup']


def test_the_total_holds_while_a_node_is_killed_down_and_starting(start, cluster):
    nodes, tokens = start_with_tokens(cluster, partitions=16, loops=2)
    a, b, c = nodes
    proxy = Proxy(a)
    backups = Backups(cluster, proxy, '--no-route', '--token-file', tokens.file('reader'))

    def in_the_pass(event):
        pages = itertools.count()
        proxy.edit = lambda result: is_page(result) and next(pages) == 8 and event()

    with transferring(a, a, b):
        assert take_whole(backups)['register_gets'] > 0
        take_whole(backups, 'bank')
        for event in c.kill, lambda: None, lambda: start(c):
            in_the_pass(event)
            take_whole(backups)
        wait_voting(nodes)
        take_whole(backups)
    assert backups.run('backups', '--verify').returncode == 0


def test_commits_between_any_two_reads_of_a_backup_leave_it_whole(cluster):
    def commit(result):
        if is_page(result) or ('value' in result and next(gets) < 150):
            a.call('register_commit', transfer())
            count = a.call('register_add', 'bank', 'count', 1)
            a.call('register_commit', [{'bucket': 'bank', 'key': 'count', 'if_match': count['version']},
                                       {'bucket': 'bank', 'key': f'seen{count["value"]}', 'put': '1'}])

    a, _, _ = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = commit
    for _ in range(2):
        gets = itertools.count()
        taken = take_whole(backups)
        saved = balances(backups, taken['number'])
        assert taken['keys'] == len(saved)
        assert max(int(key[4:]) for key in saved if key.startswith('seen')) <= saved['count']
    proxy.edit = None
    backups.take_exact()
    assert backups.run('backups', '--verify').returncode == 0


def test_a_backup_has_the_deletes_of_transactions_and_none_of_their_absent_checks(cluster):
    def move_coin(result):
        if is_page(result):
            at = next(places)
            a.call('register_commit', [{'bucket': 'bank', 'key': f'coin{at}', 'delete': True},
                                       {'bucket': 'bank', 'key': 'absent', 'if_absent': True},
                                       {'bucket': 'bank', 'key': f'coin{at + 1}', 'put': '1'}])

    a, _, _ = open_accounts(cluster)
    a.call('register_put', 'bank', 'coin0', '1')
    proxy, backups = through_proxy(cluster, a)
    places, proxy.edit = itertools.count(), move_coin
    take_whole(backups)
    assert [key for key in balances(backups, 1) if key.startswith('coin')] == [f'coin{next(places)}']
    assert (b'bank', b'coin0', True) in backups.keys(1) and (b'bank', b'absent', True) not in backups.keys(1)


def test_the_first_transactions_of_a_cluster_may_come_during_the_pass(cluster):
    a, _, _ = cluster.start('abc', partitions=16)
    proxy, backups = through_proxy(cluster, a)
    pages = itertools.count()
    proxy.edit = lambda result: is_page(result) and next(pages) == 8 and a.call(
        'register_commit', transfer(keys=ACCOUNTS))
    take_whole(backups)


def test_a_pass_is_repeated_if_most_owners_restart_during_it(start, cluster):
    def restart_two(result):
        if is_page(result) and next(pages) == 8:
            a.call('register_commit', transfer(keys=ACCOUNTS))
            for node in b, c:
                node.stop()
                start(node)
                wait_voting(nodes)

    nodes = a, b, c = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    pages, proxy.edit = itertools.count(), restart_two
    take_whole(backups, '--timeout-ms', '60000')
    assert sum(params[0][1] == b'' for params in proxy.heard('touched')) >= 2


def test_a_backup_is_whole_after_an_interrupted_run(cluster):
    def interrupt(result):
        if is_page(result) and next(pages) == 12:
            tool.send_signal(signal.SIGINT)

    a, b, _ = open_accounts(cluster)
    proxy, backups = through_proxy(cluster, a)
    pages, proxy.edit = itertools.count(), interrupt
    with transferring(a, b):
        with subprocess.Popen([SHOAL, 'backup', backups.path, '--node', proxy.address, '--no-route'],
                              stderr=subprocess.PIPE, env=environment(),
                              preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as tool:
            assert b'the next one goes on' in tool.stderr.read()
        assert take_whole(backups)['number'] == 1


def test_backups_during_a_move_are_whole_or_marked(cluster):
    a, b, _ = open_accounts(cluster)
    newcomers(cluster, a, 'd')
    backups = Backups(cluster, a)

    def take_one():
        done = backups.run('backup')
        assert done.returncode == 0 or (done.returncode == 3 and 'part of a transaction' in done.stderr), done
        if done.returncode == 0:
            assert sum(balances(backups, backups.numbers()[-1]).values()) == 0
        return not a.epoch()['changing']

    with transferring(a, b):
        command(a, 'add d')
        wait_until('the move ends', take_one, 120)
        command(a, 'status --wait')
        take_whole(backups)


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


@pytest.mark.parametrize('edit, cause', [
    ({'state': BUSY, 'rest_ms': 0}, 'kept changing its registers'),
    ({'state': LOST}, 'nodes have restarted')])
def test_a_backup_that_never_gets_a_quiet_answer_is_marked(cluster, edit, cause):
    a, = open_accounts(cluster, 'a')
    wait_counting(a)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = lambda result: 'hold_ms' in result and proxy.heard('touched')[-1][0][1] and result.update(
        edit, hold_ms=1)
    done = backups.run('backup')
    assert done.returncode == 3 and cause in done.stderr, done
    asked = [params[0] for params in proxy.heard('touched')]
    passes, holds = sum(not cursor for _, cursor, _ in asked), sum(hold == HOLD for *_, hold in asked)
    assert (passes, holds) == ((3, 0) if edit['state'] == LOST else (1, 5))


@pytest.mark.parametrize('error, cause', [
    (['timeout', 'no', {}], 'could not be reached'),
    (['overloaded', 'no', {'reason': 'rate_limit'}], 'the rate limit of its token')])
def test_a_backup_is_marked_if_a_touched_register_cannot_be_read(cluster, error, cause):
    def fail_gets(result):
        if is_page(result) and next(pages) == 15:
            a.call('register_commit', transfer())
            proxy.faults['register_get'] = proxy.faults['register_get_many'] = error

    a, = open_accounts(cluster, 'a')
    proxy, backups = through_proxy(cluster, a)
    pages, proxy.edit = itertools.count(), fail_gets
    done = backups.run('backup', '--retry-seconds', '1')
    assert done.returncode == 3 and cause in done.stderr, done


@pytest.mark.nightly
def test_a_round_of_more_than_a_minute_is_no_reason_for_a_mark(cluster):
    def slow_gets(result):
        if is_page(result) and next(pages) == 15:
            for bucket in range(20):
                a.call('register_commit', transfer(f'more{bucket}', ACCOUNTS))
        elif 'value' in result and (number := next(gets)) < 1990:
            if number == 1900:
                a.call('register_commit', transfer())
            time.sleep(0.032)

    a, = open_accounts(cluster, 'a')
    proxy = Proxy(a, splits=True)
    pages, gets, proxy.edit = itertools.count(), itertools.count(), slow_gets
    assert take_whole(Backups(cluster, proxy, '--no-route'), '--timeout-ms', '60000')['seconds'] > 60


def test_a_backup_that_may_lack_registers_has_both_marks(cluster):
    a, = open_accounts(cluster, 'a')
    wait_counting(a)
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


def test_a_backup_without_registers_is_not_marked_for_the_commits_of_others(cluster):
    a, _, _ = open_accounts(cluster, purge_delay='1 h')
    wait_counting(a)
    for key in range(100):
        a.call('put', 'mine', str(key), 'v', {'w': 3})
    backups = Backups(cluster, a)
    for _ in 'full', 'incremental':
        assert not backups.take('mine', '--r', '1')['may_be_torn']
    assert backups.json('restore', '--bucket', 'mine')['unchanged'] == 100
    a.call('register_commit', [{'bucket': 'mine', 'key': 'k', 'put': 'v'}])
    a.call('register_delete', 'mine', 'k')
    assert backups.take('mine', '--r', '1', code=3)['may_be_torn']


def test_a_register_that_the_pass_has_missed_still_gets_its_backup_marked(cluster):
    def commit_late(result):
        if is_page(result) and next(pages) == 15:
            a.call('register_commit', transfer('mine'))
            a.call('register_snapshot', [{'bucket': 'mine', 'key': key} for key in ACCOUNTS])  # waits for it
        elif 'hold_ms' in result:
            result['more'] = True  # The tool asks again at once, so its last question finds nothing new.

    a, _, _ = open_accounts(cluster)
    wait_counting(a)
    proxy, backups = through_proxy(cluster, a)
    pages, proxy.edit = itertools.count(), commit_late
    taken = backups.take('mine', '--r', '1', code=3)
    assert taken['may_be_torn'] and taken['keys'] == 0


@pytest.mark.parametrize('state', [BUSY, LOST])
def test_only_a_quiet_watch_can_rule_out_registers(cluster, state):
    a, = open_accounts(cluster, 'a')
    wait_counting(a)
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = lambda result: 'hold_ms' in result and proxy.heard('touched')[-1][0][1] and result.update(
        state=state)
    assert backups.take('mine', '--r', '1', code=3)['may_be_torn']


def test_a_cluster_without_transactions_is_never_held_or_marked_and_gets_no_warnings(cluster):
    a, b, c = cluster.start('abc', partitions=16)
    a.call('register_put', 'bank', 'ann', '1')
    proxy, backups = through_proxy(cluster, a)
    proxy.edit = lambda result: is_page(result) and a.call('register_add', 'bank', 'ann', 1)
    taken = backups.take()
    assert (taken['may_be_torn'], taken['holds'], taken['register_gets']) == (False, 0, 0)
    assert len(proxy.heard('touched')) <= 2 + taken['seconds'] // 5
    assert 'transaction' not in backups.run('restore', '--bucket', 'bank').stderr
    proxy.edit = None
    b.kill()
    c.kill()
    done = backups.run('backup', '--consistency', 'one', '--retry-seconds', '0')
    assert 'transaction' not in done.stderr and not backups.json('backups')['backups'][-1]['may_be_torn']
    assert {params[0][2] for params in proxy.heard('touched')} == {0}


def test_the_status_advises_upgrading_a_tool_that_reads_without_a_watch(cluster):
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
