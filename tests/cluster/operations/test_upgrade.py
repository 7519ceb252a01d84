# SPDX-License-Identifier: Apache-2.0
"""The real nodes and clients of the last release (harness/last_release.py) work beside today's."""
import asyncio
import collections
import contextlib
import functools
import importlib.util
import itertools
import os
import re
import sys

import pytest

from harness import go_client, last_release, purging, redis_port, register_history, soak_faults, ways
from harness.c_programs import CC, FLAGS, WRITES_REACH_ALL, run_program
from harness.changes import command, filled, repeating
from harness.cluster import SHOALD, located, refused, shoal as tool, wait_until, wait_voting, wait_whole
from harness.doctor import buckets, doctor, marks
from harness.gateway import Gateway, uuid7
from harness.node_client import NodeClient
from harness.old_programs import old_shoald, old_tool, old_tree, switch
from harness.python_client import shoal
from harness.raw_transactions import item, value_at, wait_transactions
from harness.regions import found, lag_ms
from harness.reloading import differing, reload
from harness.tokens import Tokens

pytestmark = pytest.mark.upgrade

TIMEOUT_MS = 30000
HOUR_MS = 3600000
EVERY_OWNER = {'r': 'all', 'pr': 'all', 'sloppy': False}
OLD_DEFAULTS = {'default_consistency': 'none', 'default_dw': 0}  # those of all releases before 1.0
FEATURE_H = last_release.ROOT / 'node/base/feature.h'
FEATURES = set(re.findall(r'\[FEATURE_\w+\] = "(\w+)"', FEATURE_H.read_text()))


def old_python():
    name, source = 'last_shoal', old_tree() / 'proto/client/python/shoal/__init__.py'
    spec = importlib.util.spec_from_file_location(name, source)
    sys.modules[name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[name])
    return sys.modules[name].Client


def old_node_js():
    return type('Client', (NodeClient,),
                {'script': old_tree() / 'tests/cluster/clients/node_client.mjs'})


def start_regions(cluster, *names, count=3, new=(), **settings):
    """The nodes are of the last release, but for those that `new` names."""
    regions = [[cluster.add(f'{name}{number + 1}', region=name, n_max=count, partitions=16, loops=1,
                            **settings)
                for number in range(count)] for name in names]
    for node in itertools.chain(*regions):
        if node.name not in new:
            node.program = old_shoald()
    found(regions)
    return regions


def wait_settled(nodes):
    soak_faults.wait_recovered(nodes)
    wait_until('no region lags', lambda: not any(any(lag_ms(node).values()) for node in nodes), 60)


def wait_features(nodes):
    wait_until('all have all features',
               lambda: all(FEATURES <= set(node.call('hello')['features']) for node in nodes))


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


def test_a_rolling_upgrade_of_two_regions_under_load_loses_nothing(cluster):
    def connect(client, region):
        return stack.enter_context(client(','.join(node.address for node in region), timeout_ms=TIMEOUT_MS))

    regions = eu, us = start_regions(cluster, 'eu', 'us')
    keys, registers, tokens = filled(eu[0], 100), register_history.Registers(eu[0]), []
    wait_settled(cluster.nodes)
    assert command(eu[0], 'export').count('"bucket"') == len(keys) + registers.LIVE
    writers = [soak_faults.Writer(eu, keys[:50]), soak_faults.Writer(us, keys[50:]),
               *(register_history.Writer(region, registers.histories) for region in regions)]
    with contextlib.ExitStack() as stack:
        old, new = connect(old_python(), eu), connect(shoal.Client, us)
        users = [User(number, db) for number, db in enumerate(
            [old, new, connect(old_node_js(), us), connect(NodeClient, eu)])]
        steps = [user.step for user in users]
        steps += [functools.partial(take_turn, db, tokens) for db in (old, new)]
        with old.lock('locks', 'held', ttl_ms=TIMEOUT_MS // 2) as held, writing(writers), \
                repeating(*steps, pace_s=0.05) as counts:
            roll(cluster.nodes, lambda: wait_rounds_of(counts))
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


class Unchecked(Gateway):
    """The answers of an old gateway need not fit today's OpenAPI file."""

    def http(self, token=None, context=None):
        http = super().http(token, context)
        http.check = lambda *_: None
        return http


@contextlib.contextmanager
def old_ways(cluster, nodes):
    """The four libraries and the HTTP gateway of the last release, by name, as in harness/ways.py."""
    def started(kind, *words):
        way = type('Way', (kind,), {'COMMAND': words})(nodes[0])
        return stack.enter_context(contextlib.closing(way))

    sources, library = old_tree() / 'tests/cluster/clients', old_tree() / 'build' / last_release.LIBSHOAL
    program = cluster.directory / 'libshoal_levels'
    run_program(*CC, *FLAGS, '-I', old_tree() / 'proto/client', '-o', program, sources / 'libshoal_levels.c',
                library, f'-Wl,-rpath,{library.parent}')
    driver = go_client.build(sources / 'go', 'go_driver_of_last_release', 'build')
    gateway = Unchecked(cluster, nodes)
    gateway.program = old_tool()
    with contextlib.ExitStack() as stack:
        loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        db = stack.enter_context(old_python()(nodes[0].address, timeout_ms=TIMEOUT_MS))
        yield {'python': ways.Python(db, loop), 'c': started(ways.C, program),
               'node': started(ways.NodeJs, 'node', sources / 'node_levels.mjs'),
               'go': started(ways.NodeJs, driver, 'calls'), 'http': ways.Http(gateway.start())}


def wait_rounds_of(counts):
    before = list(counts)
    wait_until('all users go on', lambda: all(now >= then + 2 for now, then in zip(counts, before)), 60)


def errors_in_logs(nodes):
    return [line for node in nodes for line in node.log().splitlines()
            if re.match(r'\S+ +error ', line, re.I)]


# For each key, the calls that a round makes. Those for `count` and `sum` each add 1.
ROUND = {'plain': 'overwrite get get_many put_many list delete', 'last': 'lww scan', 'count': 'add read',
         'set': 'set_add set_remove', 'map': 'map_set', 'sum': 'register', 'toggle': 'modify', 'lock': 'lock'}


@pytest.mark.old_releases
def test_no_call_of_an_old_library_or_gateway_fails_during_a_rolling_upgrade(cluster):
    """Each region has its own clients. One node goes back while another has yet to be upgraded."""
    def make_round(name, way):
        options = {'consistency': 'none'} if isinstance(way, ways.C) else {}  # Both mean the default.
        for key, calls in ROUND.items():
            for call in filter({*way.calls, *way.recipes}.__contains__, calls.split()):
                outcome = way(call, name, key, options)
                assert outcome.code == 'ok', (name, call, outcome)
                made[name, call] += 1

    def redis_round(name, redis):
        made[name, 'incr'] += 1
        count = made[name, 'incr']
        assert redis.pipeline(f'incr {name}', f'set {name}-last {count}', f'get {name}-last') == [
            count, 'OK', b'%d' % count]

    regions = eu, us = start_regions(cluster, 'eu', 'us')
    nodes, made, steps = [*itertools.chain(*zip(eu, us))], collections.Counter(), []
    wait_settled(nodes)
    with contextlib.ExitStack() as stack:
        for region in regions:
            place = region[0].settings['region']
            for name, way in stack.enter_context(old_ways(cluster, region)).items():
                steps.append(functools.partial(make_round, f'{name}-{place}', way))
            gateway = redis_port.add_gateway(cluster, region)
            gateway.program = old_tool()
            redis = stack.enter_context(contextlib.closing(gateway.start().connect()))
            steps.append(functools.partial(redis_round, f'redis-{place}', redis))
        with repeating(*steps, pace_s=0.1) as counts:
            wait_rounds_of(counts)
            for node, program in [*((node, SHOALD) for node in nodes[:-1]), (nodes[0], old_shoald()),
                                  (nodes[-1], SHOALD), (nodes[0], SHOALD)]:
                switch(node, program)
                soak_faults.wait_recovered(nodes)
                wait_rounds_of(counts)
    wait_settled(nodes)
    for (name, call), count in made.items():
        if call == 'add':
            assert us[0].call('get', name, 'count', {'typed': True, **EVERY_OWNER})['value'] == count, name
        elif call == 'register':
            assert value_at(us[0], 'sum', name) == b'%d' % count, name
    assert not re.search(r' (catching-up|store-damaged|store-incomplete|store-set-aside) ', nodes[0].log())
    assert not errors_in_logs(nodes)


def test_old_clients_take_the_new_details_of_an_error(cluster):
    """The refusal of a query without an index has an array among its details."""
    nodes = cluster.start('a', partitions=16)
    error = refused('bad_request', 'no index fits', nodes[0].call, 'scan', 'b', {'query': '{"order_by":"n"}'})
    assert error.details['fields'] == ['n']
    with old_ways(cluster, nodes) as old:
        for name, option in ('node', 'orderBy'), ('go', 'order_by'), ('http', 'order_by'):
            outcome = old[name]('scan', 'b', 'k', {option: 'n'})
            assert outcome.code == 'bad_request' and 'no index fits' in outcome.message, (name, outcome)
        with pytest.raises(sys.modules['last_shoal'].BadRequest, match='no index fits'):
            old['python']('scan', 'b', 'k', {'order_by': 'n'})
    done = run_program(old_tool(), 'scan', 'b', '--order-by', 'n', '--node', nodes[0].address, code=2)
    assert done.stderr.endswith(f'shoal index --node {nodes[0].address} b n\n')


def test_the_jobs_that_need_all_members_work_at_a_node_of_either_release(cluster):
    """The tool is the old one. Transfers go on meanwhile, with their steps on both releases."""
    def transfer():
        number = next(numbers)
        db.commit([op.add('bank', f'a{number % 5}', -1), op.add('bank', f'a{(number + 2) % 5}', 1)])

    nodes = cluster.add_group('abcd', partitions=16, loops=2, **OLD_DEFAULTS, **purging.FAST)
    for node in nodes[2:]:
        node.program = old_shoald()
    wait_transactions([node.start() for node in nodes])
    nodes[0].call('put_many', 'docs', [[f'd{n}', f'{{"a": {n}, "c": {n}}}'] for n in range(40)], {'w': 'all'})
    with old_python()(nodes[0].address, timeout_ms=TIMEOUT_MS) as db:
        op, numbers = sys.modules['last_shoal'].op, itertools.count()
        with repeating(transfer, pace_s=0.05):
            for node, weight in (nodes[0], 130), (nodes[2], 160):
                for words in ('status --wait', 'repair --wait', f'index docs {node.name}',
                              f'group {node.name} /', f'backup {cluster.directory}/backups',
                              f'weight b={weight} --wait', 'compact --wait', 'follow docs --wait-ms 0'):
                    marked = words.startswith('backup')  # The old tool takes no cut.
                    run_program(old_tool(), *words.split(), '--node', node.address, code=3 if marked else 0)
                assert len([*db.scan('docs', where={node.name: 7})]) == 1
    assert sum(int(value_at(nodes[1], f'a{number}', 'bank') or 0) for number in range(5)) == 0
    assert not errors_in_logs(nodes)


def test_both_releases_purge_expired_lww_keys_although_they_empty_them_differently(cluster):
    nodes = start_beside_0_15(cluster, 'abc', **purging.FAST)
    for node in nodes:
        node.call('put_many', 'b', [[f'{node.name}{number}', 'v'] for number in range(100)],
                  {'lww': True, 'ttl_ms': 500, 'w': 'all'})
    purging.wait_purged(nodes, 300)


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


def test_a_trial_upgrade_under_load_can_be_taken_back(cluster):
    """All members but one are upgraded and go back: one after a stop, and one after a crash. Epochs pass
    meanwhile, so that the new nodes purge and compact, too."""
    def connect(client):
        return stack.enter_context(client(','.join(node.address for node in nodes), timeout_ms=TIMEOUT_MS))

    def work():
        epoch = nodes[2].epoch()['number']
        wait_rounds_of(counts)
        wait_until('epochs pass', lambda: nodes[2].epoch()['number'] >= epoch + 4, 60)
        poster.follow()  # only while all nodes are up, because a follower that does not wait repeats nothing

    def change(node, end, program):
        end()
        node.program = program
        node.start()
        soak_faults.wait_recovered(nodes)
        work()

    def on_disk():
        return [(node.data / 'store/FORMAT').read_text() for node in nodes]

    nodes, = start_regions(cluster, 'eu', epoch_ms=200, purge_delay='1 s', segment_bytes='1 MiB')
    a, b, _ = nodes
    wait_until('it has groups', lambda: all('groups' in node.call('hello')['features'] for node in nodes))
    command(a, 'group feed /')
    keys, registers, tokens = filled(a, 100), register_history.Registers(a), []
    writers = [soak_faults.Writer(nodes, keys), register_history.Writer(nodes, registers.histories)]
    with contextlib.ExitStack() as stack:
        old, new = connect(old_python()), connect(shoal.Client)
        users, poster = [User(0, old), User(1, new)], Poster(new)
        steps = [each.step for each in (*users, poster)]
        steps += [functools.partial(take_turn, db, tokens) for db in (old, new)]
        steps += [lambda: new.put('plain', 'large', bytes(100000), lww=True)]  # makes work for compaction
        with writing(writers), repeating(*steps, pace_s=0.05) as counts:
            work()
            formats = on_disk()
            change(a, a.stop, SHOALD)
            change(b, b.kill, SHOALD)
            change(a, a.stop, old_shoald())
            change(b, b.kill, old_shoald())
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


def test_each_version_repairs_itself_from_the_other(cluster):
    """Between regions there are no hints, and each has one node. So only repair can bring the data."""
    (old,), (new,) = start_regions(cluster, 'eu', 'us', count=1, new=['us1'])
    reads = []
    for away, other in (old, new), (new, old):
        away.stop()
        reads += write_all_kinds(other, f'without {away.name}')
        away.start()
        wait_settled([old, new])
        check_reads(away, reads)
    wait_until('the sums of repairs include both', lambda: not new.status()['repairs']['left_out'])


def test_a_wiped_node_catches_up_from_the_other_version(cluster):
    for new in ['eu1'], ['us2', 'us3']:
        (wiped, *others), = start_regions(cluster, new[0][:2], new=new)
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


def test_an_old_c_program_works_with_both_libraries_and_both_nodes(cluster):
    """It is compiled once, with the old headers. The loader takes the library by its soname."""
    headers, program = old_tree() / 'proto/client', cluster.directory / 'program'
    old_library = old_tree() / 'build' / last_release.LIBSHOAL
    run_program(*CC, *FLAGS, '-I', headers, '-o', program,
                old_tree() / 'tests/cluster/clients/libshoal_user.c', old_library)
    libraries = f'{os.environ["BUILD"]}/proto/client', str(old_library.parent)
    uses = {3: ['options'], 1: ['modify', 'locks', 'types', 'batches']}  # by the nodes that they expect
    for (library, new), count in itertools.product(zip(libraries, ([], ['eu1', 'eu2', 'eu3'])), uses):
        (node, *_), = start_regions(cluster, 'eu', count=count, new=new, **WRITES_REACH_ALL)
        wait_until('it has data types', lambda node=node: 'types' in node.call('hello')['features'])
        for part in uses[count]:
            run_program(program, part, node.address, variables={'LD_LIBRARY_PATH': library})


def start_beside_0_15(cluster, names, **settings):
    """Only the first node is of this release. Its file keeps the defaults of 0.15."""
    new, *others = nodes = cluster.add_group(names, partitions=16, loops=1, **settings)
    new.settings.update(OLD_DEFAULTS)
    for node in others:
        node.program = old_shoald()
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


def test_a_new_node_takes_hot_items_beside_0_15(cluster):
    nodes = new, *old = start_beside_0_15(cluster, 'abc')
    wait_transactions(nodes)
    assert new.call('hello')['hot_items'] is True and 'hot_items' not in old[0].call('hello')
    for number in range(10):  # so that nodes of 0.15 are the proposers of some
        items = [item(f'a{number}', add=1, hot=True), item(f'b{number}', add=1), item(f'c{number}', add=1)]
        new.call('register_commit', items)
        assert [value_at(old[0], each['key']) for each in items] == [b'1'] * 3
    refused('bad_request', "unknown field 'hot'", old[0].call, 'register_commit', items)


def test_both_releases_read_the_index_of_each_others_conflicts(cluster):
    nodes = new, old, _ = start_beside_0_15(cluster, 'abc')
    wait_transactions(nodes)
    for number in range(36):  # so that both releases are the proposers of some
        items = [item(f'{name}{number}', add=1) for name in 'bca']
        items[number % 3]['if_exists'] = True
        options = {'request_id': bytes.fromhex(uuid7()), 'retry': True}
        for node in (new, old) if number % 2 else (old, new):
            error = refused('conflict', '', node.call, 'register_commit', items, options)
            assert error.details['index'] == number % 3


def test_an_exact_restore_works_at_a_node_of_0_15(cluster):
    """Such a node refuses to list the plain keys that are deleted."""
    old = cluster.add_group('a', partitions=16)[0]
    old.program = old_shoald()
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


def test_followers_of_both_releases_copy_a_bucket_while_the_nodes_are_upgraded(cluster):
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
        node.program = old_shoald()
        node.start()
    wait_whole(nodes)
    wait_until('followers work', lambda: all('follow' in node.call('hello')['features'] for node in nodes))
    stored = {b'%d' % number: [b'v'] for number in range(200)}
    nodes[0].call('put_many', 'b', [[key, 'v'] for key in stored], {'w': 'all'})
    followers = [(client, {}, [None]) for client in (shoal.Client, old_python())]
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


def test_the_last_release_takes_the_line_without_which_tokens_in_plain_text_stop_this_one(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    node, = cluster.add_group('a', client_auth_file=tokens.path, accept='lasting_store')
    node.settings['listen_client'] = f'0.0.0.0:{node.client_port}'
    node.accepted, node.token = '', tokens.tokens['chief']
    switch(node, old_shoald())
    wait_until('it serves', node.serves)
    node.call('put', 'b', 'k', 'v')
    switch(node, SHOALD)
    assert node.wait_ended() == 1 and 'set accept = tls' in node.log()
    node.settings['accept'] = ['lasting_store', 'tls']
    for program in old_shoald(), SHOALD:
        switch(node, program)
        wait_until('it serves', node.serves)
        assert node.call('get', 'b', 'k')['values'] == [b'v'] and 'has no effect' not in node.log()
