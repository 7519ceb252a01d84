# SPDX-License-Identifier: Apache-2.0
"""An import or a restore counts a key as done only once it is synced, also if it has found the key as it
should be. An interrupted run leaves such keys. Here, writes with `dw: 0` beside hanging syncs leave them."""
import contextlib
import json
import re

import pytest

from harness.admin import metrics, with_admin
from harness.cluster import refused, shoal, wait_until, wait_voting
from harness.exports import export_of, fill, imported, tool
from harness.faults import Faults
from harness.restoring import each_kind, restored, send

SYNCED, UNSYNCED = {'dw': 3}, {'dw': 0, 'w': 3}
KEYS = 6  # the plain keys and data types of each_kind()
DONE = {'stored', 'present', 'kept', 'added', 'replaced', 'deleted', 'unchanged'}

ways_to_ask_for_syncs = pytest.mark.parametrize('settings, flags', [
    ({}, ''), ({}, '--r 1'), ({}, '--consistency one'), ({}, '--consistency sloppy_quorum'),
    ({'default_consistency': 'sloppy_quorum'}, ''), ({'default_dw': 0}, '--dw 2'),
], ids=['default', 'r', 'one', 'sloppy', 'sloppy_cluster', 'dw'])


def start(cluster, names='abc', **settings):
    nodes = with_admin(cluster, names, partitions=16, **settings)
    for node in nodes:
        node.faults = Faults(node)
        node.start()
    wait_voting(nodes)
    wait_until('key_ttl_ms works', lambda: all('key_ttl' in node.call('hello')['features'] for node in nodes))
    return nodes


@contextlib.contextmanager
def hanging_syncs(nodes):
    for node in nodes:
        node.faults.sync_ms = 600000
    try:
        yield
    finally:
        for node in nodes:
            node.kill()


def check_waits(node, flags, *words, stdin='', seconds=0):
    """Returns the keys that it has counted as done before it gave up."""
    done = shoal('--node', node.address, *words, *flags.split(), '--json', '--timeout-ms', 300,
                 '--retry-seconds', seconds, stdin=stdin)
    assert done.returncode == 2 and re.search('timeout|incomplete|overloaded', done.stderr), done
    return {name: count for name, count in json.loads(done.stdout).items() if count and name in DONE}


@ways_to_ask_for_syncs
def test_a_key_is_already_there_only_once_it_is_synced(cluster, settings, flags):
    node, *_ = nodes = start(cluster, **settings)
    send(node, [request for request in each_kind('b', '') if not request[0].startswith('register')])
    backups, text = cluster.directory / 'backups', tool(node, 'export', 'b').stdout
    tool(node, 'backup', backups)
    tool(node, 'drop', 'b', '--w', 3)
    with hanging_syncs(nodes):
        assert imported(node, text, '--dw', 0, '--w', 3) == {'stored': KEYS}
        node.call('put', 'b', 'siblings', 'one more', UNSYNCED)
        assert check_waits(node, flags, 'import', '-', stdin=text) == {}
        assert check_waits(node, flags, 'import', '-', '--overwrite', stdin=text) == {}
        assert check_waits(node, flags, 'restore', backups) == {}
        assert check_waits(node, flags, 'restore', backups, '--exact') == {}


@ways_to_ask_for_syncs
def test_an_exact_restore_waits_for_keys_that_are_deleted_already(cluster, settings, flags):
    node, *_ = nodes = start(cluster, **settings)
    backups, kinds = cluster.directory / 'backups', ('plain', 'set', 'register')
    send(node, [('put', bucket, 'old', 'v', SYNCED) for bucket in kinds])
    tool(node, 'backup', backups)
    # A node's loop syncs the file FORMAT for its first register. The later writes wait for that.
    node.call('register_put', 'register', 'new', 'v')
    send(node, [('put', 'plain', 'new', 'v', SYNCED),
                ('change', 'set', 'new', 'set', {'add': ['e']}, SYNCED)])
    with hanging_syncs(nodes):
        node.call('delete', 'plain', 'new', UNSYNCED)
        node.call('delete', 'set', 'new', UNSYNCED)
        refused('timeout', '', node.call, 'register_delete', 'register', 'new', {'timeout_ms': 300})
        for bucket in kinds:
            counts = check_waits(node, flags, 'restore', backups, '--exact', '--bucket', bucket)
            assert 'deleted' not in counts


@ways_to_ask_for_syncs
def test_a_merge_does_not_take_its_own_failed_write_for_done(cluster, settings, flags):
    node, *_ = nodes = start(cluster, **settings)
    fields = {'value': {'set': {'new': 'v'}}, 'counter': {'add': {'new': 1}}}
    texts = []
    for bucket, edit in fields.items():
        node.call('change', bucket, 'k', 'map', edit)
        texts.append(tool(node, 'export', bucket).stdout)
        node.call('delete', bucket, 'k', {'w': 3})
        node.call('change', bucket, 'k', 'map', {'set': {'old': 'v'}}, SYNCED)
    with hanging_syncs(nodes):
        for text in texts:
            assert check_waits(node, flags, 'import', '-', stdin=text, seconds=1) == {}


def test_one_synced_copy_is_not_enough(cluster):
    node, *others = start(cluster)
    text = export_of(*((f'k{i}', {'value': 'v'}) for i in range(20)))
    with hanging_syncs(others):
        assert imported(node, text, '--w', 1, '--retry-seconds', 0) == {'stored': 20}
        assert check_waits(node, '', 'import', '-', stdin=text) == {}


def test_nothing_waits_for_keys_that_are_synced_nor_without_dw(cluster):
    node, *_ = nodes = start(cluster)
    backups, text = cluster.directory / 'backups', export_of(('k', {'value': 'v'}))
    assert imported(node, text, '--dw', 3) == {'stored': 1}
    tool(node, 'backup', backups, 'b')
    node.call('register_put', 'other', 'freed', 'v')
    node.call('register_delete', 'other', 'freed')
    with hanging_syncs(nodes):
        node.call('put', 'other', 'k', 'v', UNSYNCED)
        assert imported(node, text) == {'present': 1}
        assert restored(node, backups, '--exact') == {'unchanged': 1, 'foreign': 1}
        node.call('delete', 'other', 'k', UNSYNCED)
        node.call('put', 'b', 'k', 'v', {'overwrite': True, **UNSYNCED})
        assert imported(node, text, '--dw', 0) == {'present': 1}
        assert restored(node, backups, '--exact', '--plan') == {'unchanged': 1}
        assert restored(node, backups, '--exact', '--dw', 0) == {'unchanged': 1}


def test_a_repeated_import_has_the_keys_synced_and_then_only_reads(cluster):
    *nodes, away = start(cluster, default_dw=0)
    text = export_of(*((key, {'value': 'v'}) for key in fill(nodes[0], 200)))
    away.kill()

    def copies():
        return sum(metrics(node).get('shoal_peer_operations_total{operation="apply",outcome="done"}', 0)
                   for node in nodes)
    assert imported(nodes[0], text, '--dw', 2) == {'present': 200}
    before = copies()
    with hanging_syncs(nodes):
        assert imported(nodes[0], text, '--dw', 2) == {'present': 200}
        assert 0 < before == copies()
