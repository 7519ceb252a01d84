# SPDX-License-Identifier: Apache-2.0
"""An export that exits with 0 has each transaction wholly or not at all, and all buckets."""
import itertools
import json
import os
import signal
import subprocess

import pytest

from harness.backups import call_all
from harness.bank import ACCOUNTS, transfer, transferring
from harness.cluster import TOOL, TOOL_S, environment, shoal, wait_until, wait_voting
from harness.exports import imported, tool
from harness.proxy import Proxy
from harness.regions import delaying
from harness.tokens import start_with_tokens

TORN = 'may have a part of a transaction'
NOWHERE = {'TMPDIR': '/proc/nowhere'}
ROOT_ONLY = pytest.mark.skipif(os.geteuid() != 0, reason='it mounts file systems')


def open_bank(cluster, names='a'):
    nodes = cluster.start(names, partitions=16)
    wait_voting(nodes)
    nodes[0].call('register_commit', transfer(keys=ACCOUNTS))
    return nodes[0]


def add_large_registers(node):
    """They take 3 MB, however they are compressed."""
    call_all(node, [('register_put', 'large', str(key), os.urandom(100000)) for key in range(30)])


def lines_of(text):
    header, *lines, end = map(json.loads, text.splitlines())
    assert 'shoal_export' in header and end['keys'] == len(lines)
    return lines


def total(text):
    accounts = [line for line in lines_of(text) if line['bucket'] == 'bank' and line['key'] in ACCOUNTS]
    assert len(accounts) == len(ACCOUNTS)
    return sum(int(line['values'][0]['value']) for line in accounts)


def is_page(result):
    return 'records' in result or 'entries' in result


@pytest.fixture
def temporary(cluster):
    (cluster.directory / 'temporary').mkdir()
    return cluster.directory / 'temporary'


def started(node, temporary):
    return subprocess.Popen([*TOOL, 'export', '--node', node.address], stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE, env={**environment(), 'TMPDIR': str(temporary)})


def export_after_mounts(node, mounts, **variables):
    """Runs the tool in a mount namespace of its own."""
    inherited = {name: value for name, value in environment().items() if name != 'TMPDIR'}
    return subprocess.run(
        ['unshare', '--mount', 'sh', '-ec', f'{mounts}; exec "$@"', 'sh', *TOOL, 'export', '--node',
         node.address],
        capture_output=True, text=True, timeout=TOOL_S, env=inherited | variables, check=False)


def test_commits_between_any_two_pages_leave_the_total(cluster, temporary):
    node = open_bank(cluster, 'abc')
    node.call('put', 'bank', 'plain', 'v')
    proxy = Proxy(node)
    proxy.edit = lambda result: is_page(result) and node.call('register_commit', transfer(keys=ACCOUNTS))
    for selection, count in ([], 101), (['bank'], 101), (['bank', '--prefix', '0'], 100):
        text = tool(proxy, 'export', *selection, '--no-route', variables={'TMPDIR': str(temporary)}).stdout
        assert total(text) == 0 and len(lines_of(text)) == count
    assert not list(temporary.iterdir())


def test_it_is_whole_in_three_regions_and_says_if_its_own_is_cut_off(cluster):
    with delaying(cluster, 1) as wan:
        (eu, *_), (us, *_), _ = wan.form('eu', 'us', 'ap', partitions=16)
        with transferring(us):
            assert total(tool(eu, 'export').stdout) == 0
        wan.cut('eu')
        done = shoal('export', '--node', eu.address, '--consistency', 'local_quorum', '--retry-seconds', '0',
                     '--timeout-ms', '2000')
        assert done.returncode in (2, 3) and TORN in done.stderr, done


def test_the_temporary_backup_changes_no_line(cluster):
    node, = nodes = cluster.start('a', partitions=16)
    wait_voting(nodes)
    for bucket, key in itertools.product(['b', 'b2'], ['k', 'key', 'other', b'k\xff']):
        node.call('register_put', bucket, key, b'\xff', {'ttl_ms': 10 ** 7})
        node.call('put', bucket, key, 'plain')
    node.call('register_delete', 'b', 'key')
    selections = ['b'], ['b', '--prefix', 'k'], ['b2', '--prefix', 'o']
    streamed = [tool(node, 'export', *each, variables=NOWHERE).stdout for each in selections]
    node.call('register_commit', transfer(keys=ACCOUNTS))
    assert [tool(node, 'export', *each).stdout for each in selections] == streamed


def test_the_backup_reads_only_the_selected_registers(cluster):
    def note(result):
        records.append(result.get('records', b''))
        if 'records' in result:
            node.call('register_commit', transfer(keys=['pear', 'plum']))

    node = open_bank(cluster)
    # A backup gets the former state of each register that changes beside it, so these need one.
    node.call('register_commit', transfer(keys=['pear', 'plum']))
    for bucket, key in itertools.product(['bank', 'other'], ['apple', 'berry']):
        node.call('register_put', bucket, key, f'register {bucket} {key}')
        node.call('put', bucket, key, f'plain {bucket} {key}')
    proxy, records = Proxy(node), []
    proxy.edit = note
    lines = lines_of(tool(proxy, 'export', 'bank', '--prefix', 'a', '--no-route').stdout)
    assert [line['values'][0]['value'] for line in lines] == ['register bank apple', 'plain bank apple']
    assert b''.join(records).count(b'register ') == 1
    tool(proxy, 'export', '--no-route')
    assert b'register other berry' in b''.join(records) and b'plain' not in b''.join(records)


def test_without_registers_it_streams_and_needs_no_room(cluster):
    node = open_bank(cluster)
    node.call('put', 'bank', 'plain', 'v')
    node.call('put', 'notes', 'k', 'v')
    proxy = Proxy(node)
    for selection in ['notes'], ['bank', '--prefix', 'p']:
        assert len(lines_of(tool(proxy, 'export', *selection, '--no-route', variables=NOWHERE).stdout)) == 1
    assert not proxy.heard('changes')
    done = tool(node, 'export', 'bank', variables=NOWHERE, code=3)
    assert '/proc/nowhere takes no temporary files' in done.stderr and TORN in done.stderr, done


def test_the_first_transactions_of_a_cluster_may_come_during_the_export(cluster):
    node, = nodes = cluster.start('a', partitions=16)
    wait_voting(nodes)
    node.call('register_put', 'bank', 'lock', 'ann')
    proxy, pages = Proxy(node), itertools.count()
    proxy.edit = lambda result: is_page(result) and next(pages) == 1 and node.call(
        'register_commit', transfer(keys=ACCOUNTS))
    assert TORN in tool(proxy, 'export', '--no-route', code=3).stderr


def test_a_failed_question_does_not_count_as_a_cluster_without_transactions(cluster):
    proxy = Proxy(open_bank(cluster))
    proxy.faults['touched'] = ['refused', 'no', {}]
    assert TORN in tool(proxy, 'export', '--no-route', variables=NOWHERE, code=3).stderr


def test_a_marked_backup_gives_a_complete_file_and_the_code_3(cluster):
    node = open_bank(cluster, 'abc')
    done = tool(node, 'export', '--r', '1', code=3)
    assert 'less than a quorum' in done.stderr and TORN in done.stderr, done
    assert imported(node, done.stdout, '--overwrite').keys() <= {'stored', 'present'}


@pytest.mark.parametrize('ending', ['SIGTERM', 'SIGKILL', 'SIGPIPE'])
def test_an_export_that_is_ended_leaves_nothing_readable(cluster, temporary, ending):
    node = open_bank(cluster)
    add_large_registers(node)
    secret = os.urandom(200)  # It does not compress, so without encryption it would show.
    node.call('register_put', 'large', 'secret', secret + os.urandom(100000))
    with started(node, temporary) as process:
        process.stdout.read(10000)  # The backup is done, and the tool waits for its reader.
        saved = b''.join(path.read_bytes() for path in temporary.rglob('*') if path.is_file())
        assert len(saved) > 3000000 and secret[:32] not in saved
        if ending == 'SIGPIPE':
            process.stdout.close()
        else:
            process.send_signal(signal.Signals[ending])
        wait_until('it has ended', lambda: process.poll() is not None)
    assert process.returncode == -signal.Signals[ending]
    assert bool(list(temporary.iterdir())) == (ending == 'SIGKILL')


@ROOT_ONLY
def test_it_leaves_half_of_the_room_and_says_so(cluster, temporary):
    node = open_bank(cluster)
    add_large_registers(node)
    tight, roomy = (export_after_mounts(node, f'mount -t tmpfs -o size={mib}m none "$TMPDIR"',
                                        TMPDIR=str(temporary)) for mib in (5, 8))
    assert tight.returncode == 3 and 'half of the 5' in tight.stderr, tight.stderr
    assert roomy.returncode == 0 and tight.stdout == roomy.stdout, roomy.stderr


@ROOT_ONLY
def test_it_works_in_a_read_only_container(cluster):
    done = export_after_mounts(open_bank(cluster), 'mount --rbind /tmp /tmp; mount -o remount,bind,ro /tmp; '
                               'mount -t tmpfs -o size=64m shm /dev/shm')
    assert done.returncode == 0 and total(done.stdout) == 0, done.stderr


def test_an_export_of_everything_needs_a_token_for_everything(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    for bucket in 'carts.a', 'invoices':
        node.call('put', bucket, 'k', 'v')
        node.call('register_commit', transfer(bucket, ACCOUNTS))
    limited = '--token-file', tokens.file('app')
    done = tool(node, 'export', *limited, code=3)
    assert 'NOT an export of everything' in done.stderr and TORN not in done.stderr, done
    assert done.stdout == tool(node, 'export', 'carts.a', *limited).stdout
    assert len(lines_of(tool(node, 'export', '--token-file', tokens.file('reader')).stdout)) == 202
