# SPDX-License-Identifier: Apache-2.0
"""Everything that works on registers also works on those that a dead coordinator has left with an intent
or a decision. The exact races of listings are in tests/unit/node/listing/test_intents.c."""
import contextlib
import json
import shutil

import pytest

from harness import redis_port
from harness.admin import metrics, wait_advice
from harness.backups import Backups
from harness.changes import command
from harness.cluster import REQUEST_TIMEOUT_MS, refused, wait_until
from harness.exports import imported, tool
from harness.full_disks import disk, take_free_space
from harness.old_stores import import_aside
from harness.purging import FAST
from harness.python_client import shoal
from harness.raw_transactions import Abandoning, item, value_at, wait_transactions
from harness.restoring import content

SECRET = b'PRIVATE-TO-ACME'


def asks(nodes):
    return sum(metrics(node)['shoal_transaction_asks_total'] for node in nodes)


def holders(nodes):
    def holds(path):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            return SECRET in path.read_bytes()
    return [path for node in nodes for path in node.data.rglob('*') if holds(path)]


@pytest.mark.parametrize('commits', [True, False])
def test_a_get_asks_the_home_for_the_decision_of_a_dead_coordinator(cluster, commits):
    """The simulator bounds the wait, in the scenarios `transactions_get_outlasts_*`."""
    scene = Abandoning(cluster).start()
    key = scene.guest('k')
    home = scene.lock(item(key, put='new'), commits)
    scene.home.resume()
    wait_until('the home has decided', lambda: not commits or value_at(scene.home, home['key']), steady=True)
    scene.coordinator.kill()
    assert value_at(scene.guests, key) == (b'new' if commits else None)
    assert asks([scene.guests]) == 1


def test_transactions_end_although_nobody_reads_their_registers(cluster):
    """Only a register without an intent or a decision is purged."""
    scene = Abandoning(cluster).start()
    deleted, refused_key = scene.guest('deleted'), scene.guest('refused')
    scene.guests.call('register_put', 'b', deleted, 'old')
    home = scene.abandon(item(deleted, delete=True))
    scene.home.call('register_delete', 'b', home)
    scene.abandon(item(refused_key, put='new'), commits=False)
    for node in scene.nodes:  # Earlier, such short epochs could have fenced the commit that was held up.
        node.stop()
        node.settings.update(FAST)
        node.start()
    wait_until('all are purged', lambda: all(
        node.status()['keys'] == 0 and node.status()['purge']['purged'] >= 2 for node in scene.nodes[:2]))


def test_a_blocked_register_names_the_missing_owner_and_no_key(cluster):
    scene = Abandoning(cluster).start()
    node, key = scene.guests, scene.guest('ann-smith')
    scene.abandon(item(key, put='new'))
    scene.home.kill()
    for call in ('register_get', 'b', key), ('register_put', 'b', key, 'other'), \
            ('register_snapshot', [item(key)]), ('register_commit', [item(key, delete=True)]):
        error = refused('unavailable', 'b cannot be reached', node.call, *call)
        assert 'unfinished transaction' in error.message and 'ann-smith' not in error.message
        assert not error.details.get('may_apply') and 'locked' not in error.details
    wait_advice(scene.coordinator, 'an unfinished transaction blocks a register at a')
    advice, = (each for each in node.status()['advice'] if each['about'] == 'transaction')
    assert 'b cannot be reached' in advice['text'] and 'ann-smith' not in repr(node.status())
    assert metrics(node)['shoal_transaction_blocked'] == 1
    assert metrics(scene.coordinator)['shoal_transaction_blocked'] == 0
    scene.home.start()
    assert wait_until('it is free', lambda: value_at(node, key)) == b'new'


def test_locks_and_redis_commands_see_the_outcome(cluster):
    scene = Abandoning(cluster).start()
    redis = redis_port.add_gateway(cluster, [scene.guests]).start().connect()
    count, text, free = scene.guest('count', 'redis'), scene.guest('text', 'redis'), scene.guest('lock')
    home = scene.abandon(item(count, 'redis', add=5))
    scene.abandon(item(text, 'redis', put='refused'), commits=False)
    assert (redis('DBSIZE'), redis('INCR', count), redis('SETNX', text, 'mine')) == (2, 6, 1)
    assert (redis('APPEND', home, '!'), redis('DEL', home), redis('EXISTS', home)) == (20001, 1, 0)
    with shoal.Client(scene.guests.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        scene.abandon(item(free, put='refused holder'), commits=False)
        with db.lock('b', free, wait_ms=0, holder='me'):
            assert value_at(scene.guests, free).startswith(b'me')
        scene.abandon(item(free, put='committed holder'))
        with pytest.raises(shoal.Conflict), db.lock('b', free, wait_ms=0):
            pass


def test_the_tool_exports_restores_and_drops_locked_registers(cluster):
    def abandon_two():
        """A committed put of a new register, and a refused one of the old register."""
        scene.abandon(item(scene.guest(f'new{next(rounds)}-'), put='committed'))
        scene.abandon(item(old, put='refused'), commits=False)

    scene, rounds = Abandoning(cluster).start(), iter(range(9))
    node, old = scene.guests, scene.guest('old')
    node.call('register_put', 'b', old, 'old')
    abandon_two()
    export = tool(node, 'export').stdout
    assert '"committed"' in export and '"refused"' not in export
    abandon_two()
    backups = Backups(cluster, node)
    assert backups.take_exact()['keys'] == 5
    saved = content(node)

    abandon_two()
    backups.json('restore', '--exact')
    assert content(node) == saved
    scene.abandon(item(old, put='committed'))
    imported(node, export, '--overwrite')
    assert value_at(node, old) == b'old'
    abandon_two()
    assert json.loads(tool(node, 'drop', 'b', '--registers', '--json').stdout)['dropped'] == 8
    assert content(node) == {}


def test_an_old_store_with_an_intent_is_exported_without_its_pending_value(cluster):
    scene = Abandoning(cluster).start()
    keeper, key = scene.guests, scene.guest('k')
    keeper.call('register_put', 'b', key, 'old')
    scene.abandon(item(key, put='refused'), commits=False)
    keeper.stop()
    shutil.copytree(keeper.data / 'store', cluster.directory / 'copy')
    wait_transactions([keeper.start(), *scene.nodes[1:]])
    keeper.call('register_delete', 'b', key)
    (cluster.directory / 'copy').rename(keeper.data / 'store/aside.1')
    import_aside(cluster, keeper, scene.nodes[1:], n_max=1, partitions=16, loops=1)
    assert value_at(keeper, key) == b'old'


def test_compact_leaves_no_value_of_a_deleted_or_refused_transaction(cluster):
    scene = Abandoning(cluster, segment_bytes='1 MiB', purge_delay='1 s').start()
    node, keys = scene.guests, [scene.guest(prefix) for prefix in ('deleted', 'refused', 'left', 'pending')]
    node.call('register_commit', [item(key, put=SECRET) for key in (keys[0], keys[3], 'z')])
    node.call('register_commit', [item(key, delete=True) for key in (keys[0], 'z')])
    refused('conflict', '', node.call, 'register_commit',
            [item(keys[1], put=SECRET), item('z', if_exists=True)])
    scene.abandon(item(keys[2], put=SECRET), commits=False)
    scene.abandon(item(keys[3], delete=True))
    assert holders(scene.nodes)
    command(node, 'compact --wait')
    assert not holders(scene.nodes)


def test_full_disks_refuse_commits_but_finish_begun_ones(cluster):
    with contextlib.ExitStack() as stack:
        scene = Abandoning(cluster, segment_bytes='1 MiB')
        for node in scene.nodes[:2]:
            node.settings['data_dir'] = disk(stack, cluster, node.name, 48)
        node = scene.start().guests
        kept, begun, undone, other = map(scene.guest, ('kept', 'begun', 'undone', 'other'))
        for key in kept, undone, other:
            node.call('register_put', 'b', key, 'old')
        home = scene.abandon(item(begun, put='new'))
        scene.abandon(item(undone, put='new'), commits=False)
        for full in scene.nodes[:2]:
            take_free_space(full)
            wait_until('it notices', lambda full=full: 'all writes except deletes' in full.log())

        for change in {'put': 'new'}, {'delete': True}:
            for keys in [kept], [kept, other], [kept, other, home]:
                error = refused('disk_full', '', node.call, 'register_commit',
                                [item(key, **change) for key in keys])
                assert error.details['may_apply'] is False
        results = node.call('register_snapshot', [item(key) for key in (kept, begun, undone)])['results']
        assert [result['value'] for result in results] == [b'old', b'new', b'old']
        for key in kept, begun, undone, home:
            node.call('register_delete', 'b', key)
        assert list(content(node)) == [('b', other, True)]
