# SPDX-License-Identifier: Apache-2.0
"""The real nodes and clients of earlier releases (harness/last_release.py) work beside today's.

Each release takes a minute to build. So the suite `upgrade` tries only the last one, and the nightly
suite `old-releases` has the tests that are marked `old_releases`."""
import contextlib
import functools
import importlib.util
import itertools
import os
import re
import subprocess
import sys
import time

import msgpack
import pytest

from harness import last_release, register_history, soak_faults
from harness.admin import wait_advice, with_admin
from harness.backups import Backups
from harness.c_programs import CC, FLAGS, WRITES_REACH_ALL, run_program
from harness.changes import command, filled, repeating
from harness.cluster import (SHOALD, Skipped, located, patiently, refused, shoal as tool, wait_until,
                             wait_voting, wait_whole)
from harness.doctor import advice_on, buckets, doctor, marks
from harness.gateway import uuid7
from harness.last_release import (LAST, V0_1, V0_2, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8, V0_9, V0_10, V0_11,
                                  V0_12, V0_13, V0_14, V0_15)
from harness.node_client import NodeClient
from harness.python_client import shoal
from harness.raw_transactions import item, value_at
from harness.regions import found, lag_ms
from harness.reloading import differing, reload
from harness.soak_absences import FAST, given_up, wait_given_up, wait_returned
from harness.verdict import answer_of
from harness.ways import Go, ways_through

pytestmark = pytest.mark.upgrade

TIMEOUT_MS = 30000
HOUR_MS = 3600000
EVERY_OWNER = {'r': 'all', 'pr': 'all', 'sloppy': False}
OLD_DEFAULTS = {'default_consistency': 'none', 'default_dw': 0}  # those of all releases before 1.0
FEATURE_H = last_release.ROOT / 'node/base/feature.h'
FEATURES = set(re.findall(r'\[FEATURE_\w+\] = "(\w+)"', FEATURE_H.read_text()))
EARLY_FEATURES = FEATURES - {'indexes', 'transactions'}  # what a cluster with 0.6 or 0.7 can have


def releases(*older):
    """Runs a test with the last release, and at night also with these."""
    nightly = [pytest.param(commit, marks=pytest.mark.old_releases) for commit in older]
    return pytest.mark.parametrize('release', [LAST, *nightly], ids=lambda commit: commit[:7])


@functools.cache
def old_tree(commit):
    tree = last_release.built(os.environ['BUILD'], commit)
    if not tree:
        raise Skipped(f"git's history with the commit {commit[:7]} is missing")
    return tree


def old_python(release):
    name, source = f'shoal_{release}', old_tree(release) / 'proto/client/python/shoal/__init__.py'
    spec = importlib.util.spec_from_file_location(name, source)
    sys.modules[name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[name])
    return sys.modules[name].Client


def old_node_js(release):
    return type('Client', (NodeClient,),
                {'script': old_tree(release) / 'tests/cluster/clients/node_client.mjs'})


def start_regions(cluster, *names, count=3, new=(), old=LAST, **settings):
    """The nodes are of the release `old`, but for those that `new` names."""
    regions = [[cluster.add(f'{name}{number + 1}', region=name, n_max=count, partitions=16, loops=1,
                            **settings)
                for number in range(count)] for name in names]
    for node in itertools.chain(*regions):
        if node.name not in new:
            node.program = old_tree(old) / 'build' / last_release.SHOALD
    found(regions)
    return regions


def wait_settled(nodes):
    soak_faults.wait_recovered(nodes)
    wait_until('no region lags', lambda: not any(any(lag_ms(node).values()) for node in nodes), 60)


def wait_features(nodes, features=FEATURES):
    wait_until(f'all have {features}',
               lambda: all(features <= set(node.call('hello')['features']) for node in nodes))


class User:
    """A program with a client library. All users change the same keys, each with names of its own.
    Only an increment may fail, because a library cannot repeat it."""

    def __init__(self, number, db):
        self.name, self.unit, self.db = f'user{number}', 1 << 15 * number, db
        self.rounds = self.counted = self.unsure = self.added = 0

    def increment(self, call, *arguments, **options):
        try:
            call(*arguments, **options)
            return 1
        except Exception as error:  # each library has classes of its own
            assert getattr(error, 'may_apply', False), error
            self.unsure += 1
            return 0

    def step(self):
        db, new, old = self.db, f'{self.name}-{self.rounds}', f'{self.name}-{self.rounds - 1}'
        db.put('plain', new, new, ttl_ms=HOUR_MS)
        db.put('plain', self.name, new, lww=True)
        db.registers.add('shared', 'sum', 1)
        db.change_set('shared', 'set', add=[new], remove=[old])
        db.change_map('shared', 'map', set={new: new}, remove=[old, f'count of {old}'])
        self.added += self.increment(db.change_map, 'shared', 'map',
                                     add={self.name: 1, f'count of {new}': 1})
        self.counted += self.increment(db.add, 'shared', 'counter', self.unit)
        self.rounds += 1

    def check(self, db):
        def own(names):
            return [name for name in names if name.startswith(f'{self.name}-'.encode())]

        names = [f'{self.name}-{number}'.encode() for number in range(self.rounds)]
        answers = db.get_many('plain', [*names, self.name], **EVERY_OWNER)
        assert [answer.values for answer in answers] == [[name] for name in names + names[-1:]]
        counter, items, fields = (db.read('shared', key, **EVERY_OWNER).value
                                  for key in ('counter', 'set', 'map'))
        assert own(items) == own(fields) == names[-1:], (names[-1], items, fields)
        assert self.counted <= counter // self.unit % (1 << 15) <= self.counted + self.unsure
        assert self.added <= fields[self.name.encode()] <= self.added + self.unsure
        assert sum(name.startswith(f'count of {self.name}'.encode()) for name in fields) <= 1 + self.unsure
        assert self.unsure < self.rounds / 2


def take_turn(db, tokens):
    """A second holder would add its token between the two."""
    with db.lock('locks', 'turns', ttl_ms=TIMEOUT_MS) as lock:
        tokens.append(lock.token)
        db.registers.add('locks', 'count', 1)
        tokens.append(lock.token)


@contextlib.contextmanager
def writing(writers):
    for writer in writers:
        writer.start()
    try:
        yield
    finally:
        for writer in writers:
            writer.over.set()
        for writer in writers:
            writer.join()
    assert not any(writer.fault for writer in writers), [writer.fault for writer in writers]


def roll(nodes, wait_rounds):
    """The regions take turns, so that both have both versions. One region's nodes leave no checkpoint."""
    for node in itertools.chain(*zip(nodes[:3], nodes[3:])):
        wait_rounds()
        if node in nodes[:3]:
            node.stop()
        else:
            node.kill()
        wait_rounds()
        node.program = SHOALD
        node.start()
        soak_faults.wait_recovered(nodes)
        assert node.name in command(nodes[-1], 'status')  # the last node to be upgraded
    wait_features(nodes)
    wait_rounds()


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6, V0_5)
def test_a_rolling_upgrade_of_two_regions_under_load_loses_nothing(cluster, release):
    def connect(client, region):
        return stack.enter_context(client(','.join(node.address for node in region), timeout_ms=TIMEOUT_MS))

    def wait_rounds():
        before = list(counts)
        wait_until('all users go on', lambda: all(now >= then + 2 for now, then in zip(counts, before)), 60)

    regions = eu, us = start_regions(cluster, 'eu', 'us', old=release)
    keys, registers, tokens = filled(eu[0], 100), register_history.Registers(eu[0]), []
    wait_settled(cluster.nodes)
    assert command(eu[0], 'export').count('"bucket"') == len(keys) + registers.LIVE
    writers = [soak_faults.Writer(eu, keys[:50]), soak_faults.Writer(us, keys[50:]),
               *(register_history.Writer(region, registers.histories) for region in regions)]
    with contextlib.ExitStack() as stack:
        old, new = connect(old_python(release), eu), connect(shoal.Client, us)
        users = [User(number, db) for number, db in enumerate(
            [old, new, connect(old_node_js(release), us), connect(NodeClient, eu)])]
        steps = [user.step for user in users]
        steps += [functools.partial(take_turn, db, tokens) for db in (old, new)]
        with old.lock('locks', 'held', ttl_ms=TIMEOUT_MS // 2) as held, writing(writers), \
                repeating(*steps, pace_s=0.05) as counts:
            roll(cluster.nodes, wait_rounds)
            assert new.registers.get('locks', 'held').version >= held.token and not held.lost

        wait_settled(cluster.nodes)
        for user, db in itertools.product(users, (old, new)):
            user.check(db)
        assert int(old.registers.get('shared', 'sum').value) == sum(user.rounds for user in users)
        assert tokens[::2] == tokens[1::2] == sorted(set(tokens)), tokens
        assert int(new.registers.get('locks', 'count').value) == len(tokens) // 2
    assert all(writer.acked for writer in writers[:2]) and registers.end_round(us[0])
    eu[0].call('hold', HOUR_MS)  # a purge would make replicas differ for a moment
    for region in regions:
        command(region[0], 'repair --wait')  # a killed coordinator may have told only one other owner
        soak_faults.check_replicas(region[0], keys)


class Poster:
    """Uses what `User` leaves out: a bucket with groups, a key with a lifetime, a scan and a follower."""

    def __init__(self, db):
        self.db, self.posts, self.copy, self.cursor = db, 0, {}, None

    def follow(self):
        for batch in self.db.follow('feed', cursor=self.cursor, known=self.copy.keys, wait_ms=0):
            self.copy.update({change.key: change.values for change in batch.changes})
            self.cursor = batch.cursor

    def step(self):
        self.db.put('feed', f'ann/{self.posts:06}', 'post', consistency='quorum')
        self.db.delete('feed', f'ann/{self.posts - 3:06}', consistency='quorum')
        self.db.change_set('shared', 'brief', add=[str(self.posts)], key_ttl_ms=HOUR_MS)
        self.posts += 1

    def check(self, db):
        last = [b'ann/%06d' % number for number in range(self.posts - 3, self.posts)]
        assert [each.key for each in db.scan('feed', prefix='ann/')] == last
        assert len(db.read('shared', 'brief', **EVERY_OWNER).value) == self.posts
        self.follow()
        assert sorted(key for key, values in self.copy.items() if values) == last


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9)
def test_a_trial_upgrade_under_load_can_be_taken_back(cluster, release):
    """All members but one are upgraded and go back: one after a stop, and one after a crash. Epochs pass
    meanwhile, so that the new nodes purge and compact, too."""
    def connect(client):
        return stack.enter_context(client(','.join(node.address for node in nodes), timeout_ms=TIMEOUT_MS))

    def work():
        before, epoch = list(counts), nodes[2].epoch()['number']
        wait_until('all users go on', lambda: all(now >= then + 2 for now, then in zip(counts, before)), 60)
        wait_until('epochs pass', lambda: nodes[2].epoch()['number'] >= epoch + 4, 60)
        poster.follow()  # only while all nodes are up, because a follower that does not wait repeats nothing

    def switch(node, end, program):
        end()
        node.program = program
        node.start()
        soak_faults.wait_recovered(nodes)
        work()

    def on_disk():
        return [(node.data / 'store/FORMAT').read_text() for node in nodes]

    nodes, = start_regions(cluster, 'eu', old=release, epoch_ms=200, purge_delay='1 s', segment_bytes='1 MiB')
    a, b, _ = nodes
    old_shoald = a.program
    wait_until('it has groups', lambda: all('groups' in node.call('hello')['features'] for node in nodes))
    command(a, 'group feed /')
    keys, registers, tokens = filled(a, 100), register_history.Registers(a), []
    writers = [soak_faults.Writer(nodes, keys), register_history.Writer(nodes, registers.histories)]
    with contextlib.ExitStack() as stack:
        old, new = connect(old_python(release)), connect(shoal.Client)
        users, poster = [User(0, old), User(1, new)], Poster(new)
        steps = [each.step for each in (*users, poster)]
        steps += [functools.partial(take_turn, db, tokens) for db in (old, new)]
        steps += [lambda: new.put('plain', 'large', bytes(100000), lww=True)]  # makes work for compaction
        with writing(writers), repeating(*steps, pace_s=0.05) as counts:
            work()
            formats = on_disk()
            switch(a, a.stop, SHOALD)
            switch(b, b.kill, SHOALD)
            switch(a, a.stop, old_shoald)
            switch(b, b.kill, old_shoald)
        assert on_disk() == formats
        soak_faults.wait_recovered(nodes)
        for each, db in itertools.product((*users, poster), (old, new)):
            each.check(db)
        assert int(old.registers.get('shared', 'sum').value) == sum(user.rounds for user in users)
        assert tokens[::2] == tokens[1::2] == sorted(set(tokens)), tokens
    assert writers[0].acked and registers.end_round(a)
    for node in a, b:  # A refill from the peers would hide a store that the old release cannot read.
        assert not re.search(r' (catching-up|store-damaged|store-incomplete|store-set-aside) ', node.log())
    a.call('hold', HOUR_MS)
    command(a, 'repair --wait')
    soak_faults.check_replicas(a, keys)


@pytest.mark.old_releases
def test_doctor_takes_members_before_0_14_for_unseen(cluster):
    a, b, c = nodes = cluster.add_group('abc', partitions=16)
    for node in nodes:
        node.program = old_tree(V0_13) / 'build' / last_release.SHOALD
        node.start()
    wait_voting(nodes)
    done = tool('doctor', '--node', c.address)
    assert done.returncode == 2 and 'release 0.14' in done.stderr, done
    for node in a, b:
        node.stop()
        node.program = SHOALD
        node.start()
    wait_voting(nodes)
    code, checks = doctor('--node', c.address)
    assert code == 3 and not any(check['result'] == 'passed' for check in checks.values())
    assert (checks['copies']['result'], checks['copies']['nodes']) == ('unseen', ['c'])
    assert checks['same']['result'] == 'failed' and '0.13.0 (at c)' in checks['same']['text']
    assert not any(advice_on(node, 'machines') for node in nodes)


@pytest.mark.old_releases
def test_scans_of_registers_name_an_old_owner_and_leave_nothing_that_it_cannot_open(cluster):
    def scanned(node, **options):
        return [entry['key'] for entry in node.call('scan', 'b', options)['entries']]

    nodes, = start_regions(cluster, 'eu', new=['eu1', 'eu2'], old=V0_9)
    a, _, old = nodes
    wait_voting(nodes)
    a.call('register_put', 'b', 'first', 'v')
    a.call('put', 'b', 'plain', 'v', {'w': 'all'})
    assert scanned(a, registers=True) == [b'first'] and scanned(a) == [b'plain']
    refused('unavailable', 'eu3 runs a version that cannot scan registers', a.call, 'scan', 'b',
            {'registers': True, 'r': 'all'})
    assert 'too old for scans of registers' in tool('--node', old.address, '--no-route', 'scan', 'b',
                                                    '--registers').stderr
    for program, key in (old.program, 'second'), (SHOALD, 'third'):
        a.stop()  # This saves its indexes.
        a.program = program
        wait_voting([a.start(), *nodes[1:]])
        a.call('register_put', 'b', key, 'v')
        assert scanned(a, r='all') == [b'plain']
    assert scanned(a, registers=True) == [b'first', b'second', b'third']
    assert not re.search(r' (catching-up|store-damaged|checkpoint-\w+) ', a.log())


def write_all_kinds(node, bucket):
    """Returns the reads that show these writes, each with a part of its answer."""
    keys = [f'k{number}' for number in range(40)]
    writes = [*(('put', bucket, key, bytes(3000), {'ttl_ms': HOUR_MS}) for key in keys),
              ('change', bucket, 'counter', 'counter', {'add': 7}),
              ('change', bucket, 'map', 'map', {'add': {'kept': 1, 'removed': 1}}),
              ('change', bucket, 'map', 'map', {'remove': ['removed']}), ('delete', bucket, 'k0')]
    for write in writes:
        node.call(*write)
    return [*((bucket, key, 'values', [bytes(3000)]) for key in keys[1:]), (bucket, 'k0', 'values', []),
            (bucket, 'counter', 'value', 7), (bucket, 'map', 'counters', [[b'kept', 1]])]


def check_reads(node, reads, **options):
    for bucket, key, name, value in reads:
        answer = node.call('get', bucket, key, {'typed': True, **options})
        assert answer[name] == value, (node.name, bucket, key, answer)


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6, V0_5, V0_4, V0_3)
def test_each_version_repairs_itself_from_the_other(cluster, release):
    """Between regions there are no hints, and each has one node. So only repair can bring the data."""
    (old,), (new,) = start_regions(cluster, 'eu', 'us', count=1, new=['us1'], old=release)
    reads = []
    for away, other in (old, new), (new, old):
        away.stop()
        reads += write_all_kinds(other, f'without {away.name}')
        away.start()
        wait_settled([old, new])
        check_reads(away, reads)
    # Nodes report their repairs from 0.11 on.
    reports = release in (LAST, V0_14, V0_13, V0_12, V0_11)
    left_out = [] if reports else [{'name': old.name, 'reason': 'old_version'}]
    wait_until('the sums of repairs name the nodes that they lack',
               lambda: new.status()['repairs']['left_out'] == left_out)


@pytest.mark.old_releases
def test_a_get_writes_back_through_nodes_before_0_8(cluster):
    """Each get follows a write at `one` at once, so that it often finds copies that differ."""
    eu, us = start_regions(cluster, 'eu', 'us', new=['eu1'], old=V0_7)
    wait_settled(cluster.nodes)
    for number, (writer, level) in enumerate(itertools.product(eu + us, ('quorum', 'all') * 4)):
        key, value = f'k{number}', bytes(3000)
        writer.call('put', 'b', key, value, {'consistency': 'one'})
        shown = eu[0].call('get', 'b', key, {'consistency': level})['values']
        assert shown == [value] or (level == 'quorum' and not shown), (key, shown)
        for node in (eu[1], us[0]) if shown else ():
            assert node.call('get', 'b', key, {'consistency': 'local_quorum'})['values'] == [value], key


@pytest.mark.old_releases
@pytest.mark.parametrize('release', [V0_2, V0_1], ids=lambda commit: commit[:7])
def test_the_first_releases_serve_beside_this_one_during_a_rolling_upgrade(cluster, release):
    """These releases have only plain keys. Each node writes and deletes at each step, also while one is
    away, and each node must then read all of that."""
    def write_through(writers):
        for node in writers:
            kept, deleted = (f'{word} {len(expected)}' for word in ('kept', 'deleted'))
            node.call('put', 'b', kept, node.name)
            context = node.call('put', 'b', deleted, node.name)['context']
            node.call('delete', 'b', deleted, {'context': context})
            expected.update({kept: [node.name.encode()], deleted: []})

    def check_all():
        wait_whole(nodes)
        for node, (key, values) in itertools.product(nodes, expected.items()):
            assert node.call('get', 'b', key, {'r': 'all', 'pr': 'all'})['values'] == values

    nodes, expected = cluster.add_group('abc', partitions=16, loops=1), {}
    for node in nodes:
        node.program = old_tree(release) / 'build' / last_release.SHOALD
        node.start()
    wait_whole(nodes)
    for node in nodes:
        write_through(nodes)
        node.stop()
        write_through(other for other in nodes if other is not node)
        node.program = SHOALD
        node.start()
        wait_whole(nodes)
        wait_until('it has caught up', lambda node=node: not node.status()['catching_up'] or release == V0_1)
        check_all()
    wait_features(nodes)
    command(nodes[0], 'repair --wait')
    for node in nodes[1:]:
        node.stop()
    assert {key: nodes[0].call('get', 'b', key, {'r': 1})['values'] for key in expected} == expected


@pytest.mark.old_releases
def test_a_busy_register_works_beside_a_node_that_takes_no_deltas(cluster):
    """Each node is away in turn, so that each release proposes, and must agree to the other."""
    def sell(node, request_id):
        options = {'request_id': request_id, 'retry': True}
        return patiently(node.call, 'register_add', 'b', 'sold', 1, options, despite='unavailable')['value']

    nodes, = start_regions(cluster, 'eu', new=['eu1', 'eu2'], old=V0_7)
    wait_features(nodes, EARLY_FEATURES)
    ids = []
    for away, count in (None, 150), *((node, 10) for node in nodes):
        wait_voting(nodes)
        if away:
            away.stop()
        asked = next(node for node in nodes if node is not away)
        for _ in range(count):
            ids.append(bytes.fromhex(uuid7()))
            assert sell(asked, ids[-1]) == len(ids)
        assert sell(asked, ids[-count]) == len(ids) - count + 1
        if away:
            away.start()
    wait_voting(nodes)


@pytest.mark.old_releases
def test_a_register_keeps_many_outcomes_only_when_all_members_can_read_them(cluster):
    nodes, = start_regions(cluster, 'eu', new=['eu1', 'eu2'], old=V0_4)
    new, _, old = nodes

    def sell(node, request_id, **options):
        return node.call('register_add', 'b', 'sold', 1, {'request_id': request_id, **options})['value']

    def sell_many():
        """Each id is a caller of its own. Returns the first id, and its outcome."""
        return [(each, sell(new, each)) for each in (bytes.fromhex(uuid7()) for _ in range(200))][0]

    for node in nodes:
        node.call('register_get', 'b', 'sold')
    first, _ = sell_many()
    refused('unknown', '', lambda: sell(old, first, retry=True))
    assert sell(old, bytes.fromhex(uuid7())) == 201
    assert not any('receipts' in (node.data / 'store/FORMAT').read_text() for node in nodes)
    old.stop()
    old.program = SHOALD
    old.start()
    wait_features(nodes)
    old.call('register_get', 'b', 'sold')
    first, outcome = sell_many()
    assert sell(old, first, retry=True) == outcome == 202
    wait_until('FORMAT names the feature', lambda: 'receipts' in (new.data / 'store/FORMAT').read_text())


@pytest.mark.old_releases
def test_a_backup_needs_a_quorum_of_new_nodes_in_its_region(cluster):
    eu, us = start_regions(cluster, 'eu', 'us', new=['eu1', 'eu2', 'us1'], old=V0_3)
    write_all_kinds(us[1], 'b')
    us[1].call('register_put', 'b', 'r', 'v')
    wait_settled(cluster.nodes)
    assert Backups(cluster, eu[0]).take_exact()['keys'] > 1
    for node, words in (us[0], 'cannot serve backups (upgrade it)'), (us[1], 'version 0.4 or later'):
        Backups(cluster, node, '--no-route').refuses(words, 'backup', '--retry-seconds', 0)


@pytest.mark.old_releases
def test_indexes_wait_for_all_members_and_then_keep_0_13_out(cluster):
    def declared():
        return new.call('declare_index', 'b', ['status'])['declared']

    nodes = new, last = cluster.add_group('ab', partitions=16, loops=1)
    last.program = old_shoald = old_tree(V0_13) / 'build' / last_release.SHOALD
    wait_whole([node.start() for node in nodes])
    assert refused('refused', 'upgrade the member b', declared).details['reason'] == 'lacks_feature'
    assert new.epoch()['number'] == 1
    last.stop()
    last.program = SHOALD
    last.start()
    wait_until('the index is declared', declared)

    late = cluster.add('c', **{name: new.settings[name] for name in ('seed', 'partitions', 'loops')})
    late.program = old_shoald
    late.start()
    wait_until('it is refused', lambda: 'too old to join' in tool('add', 'c', '--node', new.address).stderr)
    last.stop()
    last.program = old_shoald
    assert last.start().wait_ended() != 0 and 'written by another version of Shoal' in last.log()
    last.wipe()
    (last.data / 'cluster').unlink()
    last.start()
    wait_advice(new, 'b runs a release before 0.14')


@pytest.mark.old_releases
def test_transactions_wait_for_all_members_and_then_keep_0_14_out(cluster):
    def switch(node, program):
        node.stop()
        node.program = program
        node.start()
        wait_voting(nodes)

    def formats():
        return [(node.data / 'store/FORMAT').read_text() for node in nodes]

    nodes = first, last = cluster.add_group('ab', partitions=16, loops=1)
    last.program = old_shoald = old_tree(V0_14) / 'build' / last_release.SHOALD
    wait_voting([node.start() for node in nodes])
    first.call('register_put', 'b', 'k', 'old')
    before, puts = formats(), [item(key, put='new') for key in 'kz']
    for call in ('register_commit', puts), ('register_snapshot', [item('k')]):
        error = refused('refused', 'upgrade the member b', first.call, *call)
        assert error.details['reason'] == 'lacks_feature'
        refused('unknown_method', '', last.call, *call)
    assert 'transactions' not in first.call('hello')['features']
    switch(first, old_shoald)  # the trial is taken back
    assert formats() == before and value_at(first, 'k') == b'old'

    for node in nodes:
        switch(node, SHOALD)
    wait_features(nodes)
    assert not any('transactions' in each for each in formats())
    first.call('register_commit', puts)
    last.kill()  # Both owners have synced the intent, so FORMAT must have come first.
    assert all('transactions' in each for each in formats())
    last.program = old_shoald
    assert last.start().wait_ended() != 0 and 'does not know: transactions' in last.log()
    last.program = SHOALD
    wait_voting([first, last.start()])
    assert value_at(last, 'k') == b'new'


@pytest.mark.old_releases
def test_groups_wait_for_all_members_and_keep_old_clients_working(cluster):
    nodes, = start_regions(cluster, 'eu', count=2, new=['eu1'], old=V0_5)
    new, last = nodes
    assert 'upgrade the member eu2' in command(new, 'group feed /', code=2)
    last.stop()
    last.program = SHOALD
    wait_whole([new, last.start()])
    wait_features(nodes)
    command(new, 'group feed /')
    with old_python(V0_5)(new.address, timeout_ms=TIMEOUT_MS) as db:
        for key in 'ann/1', 'ann/2', 'bob/1':
            db.put('feed', key, key)
            db.put('plain', key, key)
        assert [each.key for each in db.scan('feed', prefix='ann/')] == [b'ann/1', b'ann/2']
        assert db.get('feed', 'bob/1').values == [b'bob/1']

    def old_tool(*words):
        return subprocess.run([old_tree(V0_5) / 'build' / last_release.TOOL, *words, '--node', new.address],
                              capture_output=True, text=True, timeout=60)

    backups = Backups(cluster, new)
    failed = old_tool('backup', backups.path)
    assert failed.returncode == 2 and 'use `shoal` 0.6 or later' in failed.stderr
    assert old_tool('backup', backups.path, 'plain').returncode == 0
    backups.take_exact()
    assert 'has a newer format' in old_tool('backups', backups.path, '--keep', '1').stderr
    backups.json('backups', '--verify')


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6, V0_5)
def test_a_wiped_node_catches_up_from_the_other_version(cluster, release):
    for new in ['eu1'], ['us2', 'us3']:
        (wiped, *others), = start_regions(cluster, new[0][:2], new=new, old=release)
        reads = write_all_kinds(others[0], 'b')
        version = others[0].call('register_put', 'b', 'r', 'v')['version']
        wiped.stop()
        wiped.wipe()
        soak_faults.wait_recovered([wiped.start(), *others])
        others[0].stop()
        answer = wiped.call('register_get', 'b', 'r')
        assert (answer['value'], answer['version']) == (b'v', version)
        others[1].stop()
        check_reads(wiped, reads, r=1)


@pytest.mark.old_releases
def test_a_member_is_given_up_only_when_the_last_old_one_is_upgraded(cluster):
    first, second, old, victim = nodes = cluster.add_group('abcd', **FAST, partitions=16, loops=1)
    old.program = old_tree(V0_4) / 'build' / last_release.SHOALD
    del old.settings['give_up_after']
    soak_faults.wait_recovered([node.start() for node in nodes])
    victim.stop()
    overdue = time.monotonic() + 2.5  # twice the time after which new members would give it up
    for node in first, second:
        wait_advice(node, 'd does not answer, and cannot be given up automatically: '
                          'c is not known to run 0.5 or later')
    assert 'c is not known to run 0.5 or later' in command(first, 'status')
    wait_until('its removal is overdue', lambda: given_up(first) or time.monotonic() > overdue)
    assert 'give-up-blocked name=d' in first.log() and not given_up(first)
    old.stop()
    old.program = SHOALD
    old.settings.update(FAST)
    old.start()
    wait_given_up(victim, [first, second, old])
    wait_returned(victim.start(), nodes)


@pytest.mark.old_releases
def test_clients_remove_from_a_map_for_which_an_old_node_gives_no_context(cluster, patient_clients):
    def fill():
        node.call('change', 'b', 'k', 'map',
                  msgpack.packb({'add': {f'{i}': 1 for i in range(4000)}}), {'force': True})
        assert read()['context'] is None

    def read():
        return node.call('get', 'b', 'k', {'typed': True})

    (node,), = start_regions(cluster, 'eu', count=1, old=V0_3)
    wait_until('it has data types', lambda: 'types' in node.call('hello')['features'])
    for client in shoal.Client, NodeClient:
        fill()
        with client(node.address, timeout_ms=TIMEOUT_MS) as db:
            db.change_map('b', 'k', remove=['0'])
            assert len(read()['counters']) == 3999
            db.delete('b', 'k')
        assert read()['type'] is None
    fill()
    command(node, 'del b k')
    assert read()['type'] is None


def start_release_6(cluster, **settings):
    nodes = cluster.add_group('abc', partitions=16, loops=1, **settings)
    for node in nodes:
        node.program = old_tree(V0_6) / 'build' / last_release.SHOALD
        node.start()
    wait_voting(nodes)
    return nodes


@pytest.mark.old_releases
def test_go_refuses_transactions_until_the_last_node_of_0_14_is_upgraded(cluster):
    """The buckets lead to either node. The old one would close the connection at a large commit, whose
    outcome would then be open."""
    nodes = new, old = cluster.add_group('ab', partitions=16, loops=1)
    old.program = old_tree(last_release.V0_14) / 'build' / last_release.SHOALD
    wait_voting([node.start() for node in nodes])
    with contextlib.closing(Go(old)) as way:
        messages = set()
        for call, number in itertools.product(['commit', 'large_commit', 'snapshot', 'transact'], range(8)):
            outcome = way(call, f'b{number}', 'k', {})
            assert (outcome.code, way.may_apply) == ('refused', False), outcome
            messages.add(outcome.message)
        assert any(f'{old.address} is too old' in message for message in messages), messages
        old.stop()
        old.program = SHOALD
        wait_voting([old.start(), new])
        wait_features(nodes)
        assert [way(call, 'b', 'k', {}).code for call in ('transact', 'large_commit')] == ['ok', 'ok']


@pytest.mark.old_releases
def test_every_client_says_to_upgrade_a_node_that_has_no_levels(cluster):
    node, *_ = start_release_6(cluster)
    node.call('put', 'b', 'k', 'old', {'w': 'all'})
    with ways_through(cluster, node) as ways:
        del ways['protocol'], ways['Go'], ways['Go handle']  # The Go client needs nodes of 0.7 or later.
        for call in 'export', 'backup':  # for `import` and `restore`
            assert ways['tool'](call, 'b', 'k', {}).code == 'ok'
        for name, way in ways.items():
            for call in way.calls:
                outcome = way(call, 'b', 'k', {'consistency': 'quorum'})
                assert outcome.code == 'bad_request' and 'upgrade' in outcome.message, (name, call, outcome)
        for name in 'Python', 'Node.js':  # They write the words as the old node wants them.
            assert ways[name]('get', 'b', 'k', {'r': 'ALL'}).owners == 3
    assert node.call('get', 'b', 'k', {'r': 'all'})['values'] == [b'old']


@pytest.mark.old_releases
def test_no_client_lets_an_old_node_drop_without_the_quorum(cluster):
    """Such a node answers with an error if the first partition fails, and later with `uncounted`. Either
    way, its next page would pass the tombstones by and succeed."""
    def key_in(bucket, first_partition):
        return next(key for key in names
                    if (node.call('locate', bucket, key)['partition'] == 0) == first_partition)

    node, _, away = start_release_6(cluster, **{'[bucket strict]\nw': 'all'})
    names = (f'k{number}.' for number in itertools.count())
    away.kill()
    with ways_through(cluster, node) as ways:
        for name, first_partition, (bucket, options, code) in itertools.product(
                ('Python', 'Node.js', 'tool'), (True, False),
                [('b', {'w': 'all'}, 'unavailable'), ('b', {'dw': 3}, 'unavailable'),
                 ('strict', {}, 'unavailable'), ('b', {'w': 2}, 'ok')]):
            key = key_in(bucket, first_partition)
            node.call('put', bucket, key, 'v', {'w': 2})
            patience = {'retry-seconds': 30} if name == 'tool' else {}
            outcome = ways[name]('drop', bucket, key, {**options, **patience})
            assert outcome.code == code, (name, first_partition, bucket, options, outcome)


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6, V0_5)
def test_an_old_c_program_works_with_both_libraries_and_both_nodes(cluster, release):
    """It is compiled once, with the old headers. The loader takes the library by its soname."""
    headers, program = old_tree(release) / 'proto/client', cluster.directory / 'program'
    old_library = old_tree(release) / 'build' / last_release.LIBSHOAL
    run_program(*CC, *FLAGS, '-I', headers, '-o', program,
                old_tree(release) / 'tests/cluster/clients/libshoal_user.c', old_library)
    libraries = f'{os.environ["BUILD"]}/proto/client', str(old_library.parent)
    uses = {3: ['options'], 1: ['modify', 'locks', 'types', 'batches']}  # by the nodes that they expect
    for (library, new), count in itertools.product(zip(libraries, ([], ['eu1', 'eu2', 'eu3'])), uses):
        (node, *_), = start_regions(cluster, 'eu', count=count, new=new, old=release, **WRITES_REACH_ALL)
        wait_until('it has data types', lambda node=node: 'types' in node.call('hello')['features'])
        for part in uses[count]:
            run_program(program, part, node.address, variables={'LD_LIBRARY_PATH': library})


@pytest.mark.old_releases
def test_both_releases_read_each_others_figures_and_defaults(cluster):
    nodes = old, new = with_admin(cluster, 'ab')
    old.program = old_tree(V0_3) / 'build' / last_release.SHOALD
    new.settings.update(OLD_DEFAULTS)
    for node in nodes:
        node.settings['[bucket x]\nr'] = 'one'
        node.start()
    wait_whole(nodes)
    wait_until('both have figures', lambda: all(answer_of(node)['cluster']['recent']['nodes'] == 2
                                                for node in nodes))
    for node in nodes:
        node.call('put', 'b', 'k', 'v')
    wait_until('each counts both writes', lambda: all(
        sum(each['writes'] for each in answer_of(node)['cluster']['history']) == 2 for node in nodes))
    assert not any(member['differs'] for node in nodes for member in node.status()['members'])
    done = tool('reload', '--node', new.address)
    assert done.returncode == 3 and 'a: has read its keys and tokens, but' in done.stdout, done
    reload(new, 'w = all\n')
    wait_until('both see other defaults', lambda: differing(old) and differing(new))


@pytest.mark.old_releases
def test_a_node_of_0_13_ignores_the_general_defaults_and_both_releases_say_so(cluster):
    nodes = old, new = cluster.add_group('ab')
    old.program = old_tree(V0_13) / 'build' / last_release.SHOALD
    old.variables['SHOAL_DEFAULT_DW'] = '2'
    new.settings.update(OLD_DEFAULTS)
    for node in nodes:
        node.start()
    wait_whole(nodes)
    assert 'SHOAL_DEFAULT_DW' in old.log() and not differing(old) and not differing(new)
    reload(new, default_dw=2)
    wait_until('both see other defaults', lambda: differing(old) and differing(new))
    assert new.call('put', 'b', 'k', 'v')['acks']['durable'] == 2


def start_beside_0_15(cluster, names, **settings):
    """Only the first node is of this release. Its file keeps the defaults of 0.15."""
    new, *others = nodes = cluster.add_group(names, partitions=16, loops=1, **settings)
    new.settings.update(OLD_DEFAULTS)
    for node in others:
        node.program = old_tree(V0_15) / 'build' / last_release.SHOALD
    wait_voting([node.start() for node in nodes])
    return nodes


def test_a_cluster_with_0_15_is_healthy_while_all_nodes_have_the_same_defaults(cluster):
    def wait_verdict(title):
        wait_until(f'all say "{title}"',
                   lambda: all(node.status()['verdict']['title'] == title for node in nodes))

    new, *old = nodes = start_beside_0_15(cluster, 'abc')
    wait_verdict('Healthy')
    assert reload(new, default_consistency='sloppy_quorum')['applied'] == []  # It is the same level.
    assert not differing(new) and new.call('put', 'b', 'k', 'v')['acks']['durable'] == 0

    reload(new, default_consistency=None, default_dw=None)
    wait_verdict('Needs attention')
    for node in nodes:
        wait_until('it names the settings', lambda node=node: any(
            '`default_consistency` and `default_dw`' in each['text'] for each in node.status()['advice']))
    for node in old:  # as the advice says
        reload(node, default_consistency='local_quorum', default_dw=1)
    wait_verdict('Healthy')
    assert old[0].call('put', 'b', 'other', 'v')['acks']['durable'] >= 2


def test_the_tool_shows_what_is_sloppy_or_unsynced_at_a_node_of_0_15(cluster):
    """There, a section with a number takes nothing of the default level."""
    sections = '[bucket three]\nw = 3\n[bucket safe]\nconsistency = quorum\ndw = 1\n[bucket x]\ndw = 2\n'
    new, old, _ = start_beside_0_15(cluster, 'abc')
    reload(old, sections)
    old.drop_client()  # 0.15 closes its connections.
    both = ['sloppy', 'unsynced']
    assert marks(old) == {None: both, 'three': both, 'safe': [], 'x': ['sloppy']}
    assert 'Any other bucket  (dw = 0, consistency = sloppy_quorum)  sloppy, unsynced' in buckets(old)
    reload(old, sections, default_consistency='local_quorum', default_dw=1)
    assert marks(old) == {None: [], 'three': ['sloppy'], 'safe': [], 'x': []}
    assert 'Any other bucket' not in buckets(old)
    check = doctor('--node', new.address)[1]['synced_writes']
    assert check['text'].endswith("default_dw = 0 (at a); the node's release lacks this check (at b, c)")


def test_an_exact_restore_works_at_a_node_of_0_15(cluster):
    """Such a node refuses to list the plain keys that are deleted."""
    old = cluster.add_group('a', partitions=16)[0]
    old.program = old_tree(V0_15) / 'build' / last_release.SHOALD
    wait_voting([old.start()])
    backups = cluster.directory / 'backups'
    old.call('put', 'b', 'saved', 'v')
    assert tool('backup', backups, '--node', old.address).returncode == 0
    old.call('put', 'b', 'new', 'v')
    done = tool('restore', backups, '--exact', '--node', old.address)
    assert done.returncode == 0 and '1 deleted, 1 unchanged' in done.stdout, done


def test_an_owner_of_0_15_gets_the_numbers_of_sloppy_quorum(cluster):
    """All nodes default to a majority of the owners, so only the forwarded numbers let a fallback count."""
    new, old, away = nodes = start_beside_0_15(cluster, 'abc', n_max=2)
    for node in nodes:
        reload(node, default_consistency='local_quorum', default_dw=1)
        node.drop_client()  # 0.15 closes its connections.
    key, level = located(new, 'b', map(str, range(200)), not_owners='a'), {'consistency': 'sloppy_quorum'}
    refused('bad_request', 'consistency', old.call, 'put', 'b', key, 'v', level)
    away.kill()
    wait_until('both know', lambda: all(
        any(each['routed_around'] for each in node.status()['members']) for node in (new, old)))
    acks = new.call('put', 'b', key, 'first', level)['acks']
    assert (acks['owners'], acks['fallbacks']) == (1, 1)
    new.call('put', 'b', key, 'second', {**level, 'overwrite': True})
    assert new.call('get', 'b', key, level)['values'] == [b'second']
    new.call('delete', 'b', key, level)
    assert new.call('get', 'b', key, {**level, 'notfound_ok': True})['values'] == []
    refused('unavailable', '', new.call, 'put', 'b', key, 'v')


@pytest.mark.old_releases
def test_a_node_without_consistency_levels_never_serves_a_weaker_one(cluster):
    new, *old = nodes = cluster.add_group('abc', n_max=2, partitions=16)
    for node in old:
        node.program = old_tree(V0_6) / 'build' / last_release.SHOALD
    for node in nodes:
        node.start()
    wait_features(nodes, EARLY_FEATURES)
    wait_whole(nodes)
    keys = {any(owner['name'] == new.name for owner in new.call('locate', 'b', key)['owners']): key
            for key in map(str, range(200))}
    level = {'consistency': 'all'}
    refused('bad_request', "'consistency' is unknown", old[0].call, 'get', 'b', keys[True], level)
    assert new.call('put', 'b', keys[True], 'v', level)['acks']['owners'] == 2
    error = refused('refused', 'consistency levels', new.call, 'put', 'b', keys[False], 'v', level)
    assert error.details == {'may_apply': False, 'reason': 'lacks_feature'}
    read = new.call('get', 'b', keys[False], level)
    assert (read['values'], read['answers']['owners']) == ([], 2)
    new.call('put', 'b', keys[False], 'v')  # The default level does not keep a write from such an owner.


@releases(V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6)
def test_followers_of_both_releases_copy_a_bucket_while_the_nodes_are_upgraded(cluster, release):
    """Each step takes a few pages, so the cursors go back and forth between old and new nodes."""
    def take(pages):
        for client, copy, cursors in followers:
            with client([node.address for node in nodes], timeout_ms=TIMEOUT_MS) as db:
                batches = db.follow('b', cursor=cursors[-1], known=copy.keys, limit=10, wait_ms=0)
                for batch in itertools.islice(batches, pages):
                    for change in batch.changes:
                        copy[change.key] = change.values
                    cursors.append(batch.cursor)

    nodes = cluster.add_group('abc', partitions=16)
    for node in nodes:
        node.program = old_tree(release) / 'build' / last_release.SHOALD
        node.start()
    wait_whole(nodes)
    wait_until('followers work', lambda: all('follow' in node.call('hello')['features'] for node in nodes))
    stored = {b'%d' % number: [b'v'] for number in range(200)}
    nodes[0].call('put_many', 'b', [[key, 'v'] for key in stored], {'w': 'all'})
    followers = [(client, {}, [None]) for client in (shoal.Client, old_python(release))]
    for node in nodes:
        take(2)
        node.stop()
        node.program = SHOALD
        node.start()
        wait_whole(nodes)
        for key in list(followers[0][1])[-5:]:
            node.call('delete', 'b', key, {'w': 'all'})
            stored.pop(key, None)
        take(2)
    take(None)
    for _, copy, _ in followers:
        assert {key: values for key, values in copy.items() if values} == stored


@pytest.mark.old_releases
def test_following_registers_goes_around_an_owner_of_0_13_or_names_it(cluster):
    def keys():
        options, found = {'registers': True}, set()
        while True:
            page = a.call('follow', 'b', options)
            found |= {entry['key'] for entry in page['entries']}
            options['cursor'] = page['cursor']
            if page['caught_up']:
                return found

    nodes, = start_regions(cluster, 'eu', new=['eu1', 'eu2'], old=V0_13)
    a, b, old = nodes
    wait_voting(nodes)
    wait_until('followers work', lambda: 'follow' in a.call('hello')['features'])
    old.call('put', 'b', 'plain', 'v', {'w': 'all'})
    old.call('register_put', 'b', 'lock', 'v')
    assert keys() == {b'lock'}
    refused('bad_request', "'registers' has no meaning", old.call, 'follow', 'b', {'registers': True})
    b.stop()
    refused('unavailable', 'eu3 runs a version that cannot follow registers', keys)


@pytest.mark.old_releases
def test_compact_says_that_an_old_member_keeps_the_losers(cluster):
    new, old = nodes = cluster.add_group('ab', partitions=16, segment_bytes='1 MiB', loops=1)
    old.program = old_tree(V0_6) / 'build' / last_release.SHOALD
    wait_whole([node.start() for node in nodes])
    assert 'node b runs release 0.6' in command(new, 'compact --wait', code=3)
    assert f'node {old.address} runs release 0.6' in command(old, 'compact --wait', code=3)
    assert 'disk of b, which runs a release before 0.7' in command(new, 'remove b --force --wait')
