# SPDX-License-Identifier: Apache-2.0
"""Registers can be deleted on full disks, and listings, drops and backups say when they may miss some."""
import contextlib
import errno
import importlib
import itertools
import json
import random
import shutil
import subprocess

import pytest

from harness import redis_port
from harness.admin import metrics, with_admin
from harness.backups import Backups, without_cuts
from harness.client_rules import CLIENTS, execute
from harness.cluster import (REQUEST_TIMEOUT_MS, SHOAL, TOOL_S, Refused, mounted, refused, wait_until,
                             wait_voting, wait_whole)
from harness.exports import tool
from harness.loops import wait_current
from harness.proxy import Proxy
from harness.python_client import shoal

NODE_JS_DROP = """
import assert from 'node:assert/strict';
import { Client } from './lib/client.js';
const db = new Client(process.argv[1], { timeoutMs: 30000 });
await assert.rejects(db.registers.drop('js'),
  { code: 'unavailable', mayApply: true, message: /may have missed registers, because too few/ });
await db.close();
"""
NODE_JS_CLEAR = """
import { throwaway } from './lib/testing.js';
process.env.SHOALD = process.argv[1];
const cluster = await throwaway();
try {
  await cluster.clear();
} finally {
  await cluster.stop();
}
"""


def fill(path):
    with open(path, 'wb', buffering=0) as filler, pytest.raises(OSError) as error:
        while True:
            filler.write(bytes(1 << 16))
    assert error.value.errno == errno.ENOSPC


def start_on_small_disks(cluster, stack):
    nodes = with_admin(cluster, 'abc', partitions=16, segment_bytes='1 MiB', loops=1)
    disks = [stack.enter_context(mounted(node.directory / 'small', '-t', 'tmpfs', '-o', 'size=48m', 'none'))
             for node in nodes]
    for node, disk in zip(nodes, disks):
        node.settings['data_dir'] = disk / 'data'
        node.start()
    wait_voting(nodes)
    return nodes, disks


def test_registers_are_deleted_on_full_disks_after_a_restart(cluster):
    """The large values are several times the room that is left, so compaction must keep up."""
    with contextlib.ExitStack() as stack:
        nodes, disks = start_on_small_disks(cluster, stack)
        a = nodes[0]
        redis = redis_port.add_gateway(cluster, nodes).start().connect()
        assert redis.pipeline(*[('SET', f'k{i}', 'v') for i in range(20)]) == ['OK'] * 20
        for i in range(120):
            a.call('register_put', 'large', f'k{i}', random.randbytes(100000))
        for node in nodes:
            node.stop()
            node.start()
            wait_voting(nodes)
        for disk in disks:
            fill(disk / 'filler')
        wait_until('they notice', lambda: all('all writes except deletes' in node.log() for node in nodes))
        refused('disk_full', '', a.call, 'register_put', 'large', 'k0', 'v')

        assert (redis('DEL', 'k0'), redis('DEL', 'k1', 'k2')) == (1, 2)
        assert (redis('FLUSHDB'), redis('DBSIZE')) == ('OK', 0)
        tool(a, 'drop', 'large', '--registers')
        assert tool(a, 'list', 'large', '--registers').stdout == ''
        assert not any('write-failed' in node.log() for node in nodes)
        wait_until('there is room', lambda: a.call('register_put', 'large', 'k0', 'v'))


def proposed_by(node, bucket):
    def first_owner(name):
        return node.call('locate', *name, {'registers': True})['owners'][0]['name']

    names = ((bucket, f'k{i}') for i in itertools.count())
    return list(itertools.islice((name for name in names if first_owner(name) == node.name), 3))


def leave_undecided(nodes, disks, names):
    """Only their proposer stores these puts. The others have no room for a get to complete them."""
    def rounds():
        wait_current([a])
        shown = metrics(a)
        return shown['shoal_register_prepares_total'], shown['shoal_register_accepts_total']

    def holds_ballots():
        """Just after a start, another owner may propose a put. Without the ballot, a would store nothing."""
        prepares, accepts = rounds()
        for name in names:
            a.call('register_put', *name, 'old')
        return rounds() == (prepares, accepts + len(names))

    a, *others = nodes
    wait_until('a proposes each put without a prepare', holds_ballots)
    for disk in disks[1:]:
        fill(disk / 'filler')
    wait_until('they notice', lambda: all('all writes except deletes' in node.log() for node in others))
    for name in names:
        with pytest.raises(Refused, match='unavailable|timeout'):
            a.call('register_put', *name, 'new', {'timeout_ms': 200})


def clear(language, program):
    if language == 'node':
        execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS_CLEAR, str(program))
    else:
        with importlib.import_module('shoal.testing').Throwaway() as throwaway:
            throwaway.clear()


@pytest.mark.parametrize('language', ['python', 'node'])
def test_only_listings_stop_at_registers_that_full_disks_leave_undecided(cluster, monkeypatch, language):
    with contextlib.ExitStack() as stack:
        nodes, disks = start_on_small_disks(cluster, stack)
        a = nodes[0]
        a.call('put', 'other', 'plain', 'v')
        backups = Backups(cluster, a)
        backups.take()
        names = proposed_by(a, 'redis') + proposed_by(a, 'b')
        leave_undecided(nodes, disks, names)
        at_a = '--no-route', '--retry-seconds', '0'

        listed = tool(a, 'list', 'b', '--registers', '--timeout-ms', '600', *at_a, code=2)
        assert 'the page needs a get of a register' in listed.stderr, listed
        assert len(tool(a, 'list', 'b', '--registers', '--r', '1', *at_a).stdout.split()) == 3
        exported = tool(a, 'export', *at_a, code=2)
        assert ': unsettled' in exported.stderr and exported.stdout.count('register_version') == len(names)
        planned = backups.run('restore', '--exact', '--plan', '--timeout-ms', '1000', *at_a)
        assert 'plan for backup' in planned.stdout and 'the page needs a get' not in planned.stderr, planned
        assert redis_port.add_gateway(cluster, [a], '--no-route').start().connect()('FLUSHDB') == 'OK'

        program = cluster.directory / 'pretend'  # Like `shoald --throwaway`, it prints an address and waits.
        program.write_text(f'#!/bin/sh\necho {a.address}\nexec cat >/dev/null\n')
        program.chmod(0o700)
        monkeypatch.setenv('SHOALD', str(program))
        clear(language, program)
        assert tool(a, 'list', 'b', '--registers', *at_a).stdout == ''


def test_a_backup_without_a_cut_waits_long_only_for_its_first_undecided_register(cluster):
    with contextlib.ExitStack() as stack:
        nodes, disks = start_on_small_disks(cluster, stack)
        names = proposed_by(nodes[0], 'b') + proposed_by(nodes[0], 'c')
        leave_undecided(nodes, disks, names)
        done = subprocess.run(  # The harness would give it a --timeout-ms.
            [SHOAL, 'backup', cluster.directory / 'backups', '--r', 'all', '--retry-seconds', '0',
             '--node', without_cuts(nodes[0]).address, '--no-route'],
            capture_output=True, text=True, timeout=TOOL_S, check=False)
        assert done.returncode == 3 and done.stderr.count('timeout_ms was 5000') == 1, done
        assert 'timeout_ms was 1000' in done.stderr, done


def test_an_export_rescues_undecided_registers_in_a_cluster_with_transactions(cluster):
    with contextlib.ExitStack() as stack:
        nodes, disks = start_on_small_disks(cluster, stack)
        a = nodes[0]
        a.call('register_commit', [{'bucket': 'bank', 'key': key, 'add': 1} for key in ('ann', 'bob')])
        names = proposed_by(a, 'b')
        leave_undecided(nodes, disks, names)
        assert tool(a, 'export').stdout.count('register_version') == 2 + len(names), 'a cut needs no room'
        proxy = Proxy(a, splits=True)
        proxy.faults['cut'] = without_cuts(a).faults['cut']
        done = tool(proxy, 'export', '--no-route', '--r', 'all', '--retry-seconds', '0',
                    '--timeout-ms', '600', code=2)
        assert 'cannot be read now' in done.stderr and ': unsettled' in done.stderr, done
        assert done.stdout.count('register_version') == 2 + len(names)
        assert sum(params[0] == b'b' for params in proxy.heard('register_get')) == 1, 'it gives up at once'


def test_exports_and_backups_say_that_they_may_lack_registers(cluster):
    nodes = a, b, c = cluster.start('abc', partitions=16)
    wait_voting(nodes)
    a.call('put', 'b', 'plain', 'v', {'w': 3})
    backups = Backups(cluster, c)
    backups.take()
    c.stop()
    b.stop()
    copy = shutil.copytree(b.data, b.data.with_name('copy'))
    b.start()
    wait_until('the puts', lambda: [a.call('register_put', 'b', f'k{i}', 'v') for i in range(5)])
    assert tool(a, 'export').stdout.count('register_version') == 5  # one absent owner does no harm
    a.kill()
    b.kill()
    shutil.rmtree(b.data)
    copy.rename(b.data)
    b.start()
    c.start()
    wait_until('b answers', lambda: 'incomplete' in c.call('list', 'b', {'registers': True, 'deleted': True}))

    done = tool(c, 'export', '--retry-seconds', '0', code=2)
    assert '"plain"' in done.stdout and 'may lack registers' in done.stderr, done
    assert 'b must first compare' in done.stderr and 'a is down' in done.stderr, done
    assert 'may be left' in tool(c, 'drop', 'b', '--registers', code=2).stderr
    exact = backups.run('restore', '--exact', '--retry-seconds', '0', '--json')
    assert exact.returncode == 3 and 'new registers may be left' in exact.stderr, exact
    assert json.loads(exact.stdout)['may_lack_registers']
    for _ in range(2):
        taken = backups.take('--retry-seconds', '0', code=3)
        assert (taken['keys'], taken['damaged'], taken['may_lack_registers']) == (1, 0, True)
    assert backups.numbers('--keep', '1') == [1, 3]
    listed = backups.run('backups', '--verify')
    assert listed.returncode == 0 and listed.stdout.count('(may lack registers)') == 1, listed
    assert 'may lack registers' in tool(c, 'export', '--backup', backups.path, code=3).stderr
    counted = tool(c, 'list', 'b', '--registers', '--count', '--json', '--backup', backups.path, code=3)
    assert json.loads(counted.stdout) == {'count': 0, 'may_lack_registers': True}
    assert json.loads(tool(c, 'drop', 'other', '--json').stdout)['registers_left'] is None

    a.start()
    wait_voting(nodes)
    assert backups.json('restore', '--exact', code=3)['deleted'] == 0
    assert backups.take_exact()['keys'] == 6


def take_votes_away(absent, restored, asked):
    absent.kill()
    restored.stop()
    shutil.copytree(restored.data.rename(restored.data.with_name('original')), restored.data)
    restored.start()
    wait_until('all partitions answer', lambda: asked.call('list', 'none')['cursor'] is None)


def test_an_empty_backup_that_may_lack_registers_displaces_no_good_one(cluster):
    def listed():
        return [(each['keys'], each['shrunk'], each['may_lack_registers'])
                for each in backups.json('backups')['backups']]

    nodes = a, b, c = cluster.start('abc', partitions=16)
    wait_voting(nodes)
    a.call('put', 'b', 'plain', 'v', {'w': 3})
    backups, new_disk = Backups(cluster, c), Backups(cluster, c, name='new disk')
    backups.take()
    tool(c, 'drop', 'b', '--w', '3')
    take_votes_away(a, b, c)
    done = backups.run('backup', '--retry-seconds', '0')
    assert done.returncode == 3 and 'as incomplete' in done.stderr and 'as shrunk' in done.stderr, done
    backups.refuses('has only 0 keys', 'restore', '--plan')

    new_disk.take('--retry-seconds', '0', code=3)
    a.start()
    wait_voting(nodes)
    backups.take('--keep', '1')
    assert listed() == [(1, False, False), (0, True, False)]
    shutil.copytree(new_disk.path, backups.path, dirs_exist_ok=True)
    assert (0, True, True) in listed()


def test_drops_delete_what_they_can_and_then_fail_if_too_few_owners_vote(cluster):
    def is_healthy(bucket, key):
        owners = c.call('locate', bucket, key, {'registers': True})['owners']
        return not {'a', 'b'} <= {owner['name'] for owner in owners}

    nodes = a, b, c, d = cluster.start('abcd', partitions=16)
    wait_voting(nodes)
    names = [(bucket, f'k{i}') for bucket in ('python', 'js', 'redis') for i in range(30)
             if is_healthy(bucket, f'k{i}')]
    for name in names:
        c.call('register_put', *name, 'v')
    take_votes_away(a, b, c)
    wait_whole([b, c, d])  # The libraries may ask any of them.
    with shoal.Client(c.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        with pytest.raises(shoal.Unavailable, match='may have missed registers, because too few') as raised:
            db.registers.drop('python')
    assert raised.value.may_apply
    execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS_DROP, c.address)
    gateway = redis_port.add_gateway(cluster, [c]).start()
    commands = {'FLUSHDB': 'UNKNOWN', 'FLUSHALL': 'UNKNOWN',
                **dict.fromkeys(['DBSIZE', 'KEYS *', 'SCAN 0 COUNT 5000'], 'UNAVAILABLE')}
    connections = {command: gateway.connect() for command in commands}
    for command, redis in connections.items():  # side by side, because the listings wait for votes
        redis.send(command.split())
    for command, redis in connections.items():
        answer = str(redis.receive())
        assert answer.startswith(commands[command]) and 'too few owners vote' in answer, (command, answer)
    assert {c.call('register_get', *name)['value'] for name in names} == {None}

    a.start()
    wait_voting(nodes)
    assert redis.pipeline('FLUSHDB', 'DBSIZE') == ['OK', 0]
