# SPDX-License-Identifier: Apache-2.0
"""Every call meets its consistency level or fails: at every level, through every way in, and with no, one
and two owners down. The cluster has a fourth node, so a fallback is always ready to be counted wrongly."""
import dataclasses
import itertools

import pytest

from harness.cluster import located, refused, wait_until
from harness.python_client import shoal
from harness.regions import found
from harness.ways import ways_through

REPLICAS = 3
OWNERS_NEEDED = {'any': 0, 'one': 1, 'two': 2, 'three': 3, 'quorum': 2, 'all': 3, 'local_one': 1,
                 'local_quorum': 2, 'each_quorum': 2, 'sloppy_quorum': 1}
# The key of each call. Nothing changes `kept`.
KEYS = {'get': 'kept', 'get_many': 'kept', 'watch': 'kept', 'list': 'kept', 'scan': 'kept', 'follow': 'kept',
        'export': 'kept', 'import': 'kept', 'backup': 'kept', 'restore': 'kept', 'put': 'plain',
        'overwrite': 'plain', 'update': 'plain', 'delete': 'plain', 'put_many': 'plain',
        'delete_many': 'plain', 'add': 'counter', 'read': 'counter', 'set_add': 'set', 'set_remove': 'set',
        'map_set': 'map', 'drop': 'doomed', 'register': 'kept'}
WITH_COUNTS = {'get', 'put', 'overwrite', 'update', 'delete', 'read', 'map_set'}
PAGED = {'list', 'scan', 'export', 'backup', 'restore', 'drop'}
EVERY_OWNER = {'n': 3, 'r': 'all', 'pr': 'all', 'w': 'all', 'pw': 'all'}

# Owners down, the options of a handle, a call with its own options, and whether it succeeds.
HANDLES = [
    (0, {'consistency': 'all'}, 'delete', {'r': 1}, True),
    (0, {'consistency': 'all'}, 'drop', {'r': 1}, True),
    (0, {'consistency': 'all'}, 'get', {'n': 3}, True),
    (1, EVERY_OWNER, 'overwrite', {'consistency': 'one'}, True),
    (1, {'r': 1, 'w': 1}, 'get', {'consistency': 'all'}, False),
    (1, {'consistency': 'all'}, 'get', {'consistency': 'one'}, True),
    (1, {'consistency': 'all'}, 'register', {}, True),
    (1, {'consistency': 'all'}, 'get', {'r': 1}, True),
    (1, {'consistency': 'all'}, 'get_many', {'r': 2}, True),
    (1, {'consistency': 'all'}, 'list', {'r': 1}, True),
    (1, {'consistency': 'all'}, 'put', {'w': 1}, True),
    (1, {'consistency': 'all'}, 'put', {'pw': 2}, True),
    (1, {'consistency': 'all'}, 'update', {'r': 1, 'w': 1}, True),
    (1, {'consistency': 'all'}, 'drop', {'r': 2, 'w': 2}, True),
    (1, {'consistency': 'quorum'}, 'put', {'w': 'all'}, True),
    # What the call does not name stays as the level has it.
    (1, {'consistency': 'all'}, 'get', {'n': 3}, False),
    (1, {'consistency': 'all'}, 'put', {'w': 3}, False),
    (1, {'consistency': 'all'}, 'overwrite', {'w': 1}, False),
    (1, {'consistency': 'all'}, 'put_many', {'w': 1}, False),
    (1, {'consistency': 'all'}, 'update', {'r': 1}, False),
    (1, {'consistency': 'all'}, 'delete', {'r': 1}, False),
    (1, {'consistency': 'all'}, 'set_remove', {'w': 1}, False),
    (1, {'consistency': 'all'}, 'drop', {'r': 1}, False),
    (1, {'consistency': 'all'}, 'drop', {'w': 1}, False),
    (2, {'consistency': 'quorum'}, 'put', {'w': 2}, False),
    (2, {'consistency': 'quorum'}, 'get', {'r': 2}, False),
    (2, {'consistency': 'quorum'}, 'put', {'w': 1}, True),
    (2, {'consistency': 'any'}, 'put', {'w': 2}, True),
    (2, {'consistency': 'sloppy_quorum'}, 'overwrite', {'w': 2}, True),
    (2, {'consistency': 'sloppy_quorum'}, 'put', {'pw': 2}, False),
    # Without a level, the read of an overwrite is at the default one.
    (2, {'dw': 0}, 'put', {'w': 1}, True),
    (2, {'dw': 0}, 'overwrite', {'w': 1}, False),
    (2, {'dw': 0}, 'put_many', {'w': 1}, False),
    (2, {'dw': 0}, 'overwrite', {'r': 1, 'w': 1}, True),
]


def expected_codes(call, level, down):
    needed = OWNERS_NEEDED[level]
    if call == 'follow':  # It always reads from a majority.
        if needed == REPLICAS:
            return {'bad_request'}
        needed = 2
    if level == 'sloppy_quorum' and call in PAGED:  # Fallbacks have no part in a page.
        needed = 2
    return {'ok'} if needed <= REPLICAS - down else {'unavailable', 'incomplete'}


def decides(level, down):
    """Whether this is the most owners that the level tolerates to be down, or one more. Each call of the
    tool starts a process, so it makes only those calls."""
    return down - min(REPLICAS - OWNERS_NEEDED[level], 2) in (0, 1)


def wrong_rows(ways, make, down):
    for (name, way), level in itertools.product(ways.items(), OWNERS_NEEDED):
        for call in way.calls if name != 'tool' or decides(level, down) else ():
            outcome = make(way, call, {'consistency': level})
            counted = outcome.code == 'ok' and call in WITH_COUNTS
            if outcome.code not in expected_codes(call, level, down) or \
                    (counted and not OWNERS_NEEDED[level] <= outcome.owners <= REPLICAS - down):
                yield f'{down} down, {name}, {call} at {level}: {outcome}'


def wrong_handles(ways, make, down):
    names = 'Python', 'Node.js', 'Go'
    for name, (when, defaults, call, options, succeeds) in itertools.product(names, HANDLES):
        if when == down:
            outcome = make(ways[name], call, options, defaults)
            if outcome.code not in ({'ok'} if succeeds else {'unavailable', 'incomplete'}):
                yield f'{down} down, {name}, {call} with {options} on a handle with {defaults}: {outcome}'


def check_spelling(ways, make):
    for name in 'protocol', 'Python', 'Node.js', 'tool', 'HTTP':
        for options in {'consistency': 'ALL'}, {'r': 'Local_Quorum', 'pr': 'ALL'}:
            assert make(ways[name], 'get', options).owners == REPLICAS, (name, options)
        for call, options, words in (
                ('get', {'consistency': 'most'}, 'local_quorum'), ('get', {'r': 'most'}, 'local_quorum'),
                ('get', {'r': 256}, '1 to 255'), ('overwrite', {'consistency': 'one', 'r': 1}, 'exclude'),
                ('delete', {'consistency': 'one', 'pw': 1}, 'exclude')):
            assert words in make(ways[name], call, options).message, (name, options)
    for name in 'Python', 'Node.js':
        assert make(ways[name], 'overwrite', {'n': '3', 'r': '2', 'w': '3', 'dw': '0'}).owners == REPLICAS
        assert 'exclude' in make(ways[name], 'get', {}, {'consistency': 'one', 'w': 1}).message


def check_one_owner_down(ways, make, strict_key):
    for name in 'Python', 'Node.js', 'Go', 'tool', 'HTTP':
        assert make(ways[name], 'put', {'w': 'all'})[:3] == ('ok', 2, 1), name
        # The bucket's level still holds for the read.
        assert ways[name]('overwrite', 'strict', strict_key, {'w': 1}).code == 'unavailable', name
    for name in 'Python', 'Node.js', 'Go', 'tool':
        assert make(ways[name], 'drop', {'w': 'all', 'pw': 'all'}).code == 'unavailable', name


@pytest.mark.nightly
def test_every_call_meets_its_level_or_fails(cluster):
    def make(way, call, *options):
        if call == 'drop':
            first.call('put', 'b', keys['doomed'], 'v', {'lww': True, 'w': REPLICAS - down})
        if call == 'set_remove':  # At `sloppy_quorum`, one owner is not enough to say that a key is missing.
            first.call('change', 'b', keys['set'], 'set', {'add': ['v']}, {'w': REPLICAS - down})
        # An export of `b` must have no register, or its import would wait for the register's owners.
        return way(call, 'registers' if call == 'register' else 'b', keys[KEYS[call]], *options)

    def key_of_victims(bucket, prefix):
        return located(first, bucket, (f'{prefix}{number}' for number in range(1000)), owners='cd')

    first, second, *victims = cluster.start('abcd', partitions=16, loops=1,
                                            **{'[bucket strict]\nconsistency': 'all'})
    keys = {kind: key_of_victims('b', kind) for kind in set(KEYS.values())}
    first.call('put', 'b', keys['kept'], 'v', {'w': 'all'})
    first.call('scan', 'b', {'r': 'all'})  # builds the sorted indexes
    wrong, down = [], 0
    with ways_through(cluster, first) as ways:
        check_spelling(ways, make)
        for down in range(3):
            if down:
                victims[down - 1].kill()
                wait_until('the others know it', lambda down=down: all(
                    sum(member['routed_around'] for member in node.status()['members']) == down
                    for node in (first, second, *victims[down:])))
            wrong += [*wrong_rows(ways, make, down), *wrong_handles(ways, make, down)]
            if down == 1:
                check_one_owner_down(ways, make, key_of_victims('strict', 'k'))
    assert not wrong, '\n'.join(wrong[:40])


@pytest.mark.nightly
def test_an_overwrite_at_any_works_without_an_owner(cluster):
    first, owner = cluster.start('ab', n_max=1, partitions=16, loops=1)
    key = located(first, 'b', (f'k{number}' for number in range(1000)), owners='b')
    with ways_through(cluster, first) as ways:
        owner.kill()
        wait_until('the other knows it', lambda: any(
            member['routed_around'] for member in first.status()['members']))
        for name, way in ways.items():
            assert way('overwrite', 'b', key, {'consistency': 'any'})[:3] == ('ok', 0, 1), name
            assert way('overwrite', 'b', key, {'consistency': 'one'}).code == 'unavailable', name


@pytest.mark.nightly
def test_pages_meet_a_level_that_spans_regions_or_fail(cluster):
    def codes(level):
        return {(name, call): way(call, 'b', 'k', {'consistency': level}).code for name, way in ways.items()
                for call in ('list', 'scan', 'export', 'drop') if call in way.calls}

    near, far = (cluster.add(name, region=name, n_max=1, partitions=16) for name in ('eu', 'us'))
    found([[near], [far]])
    near.call('put', 'b', 'k', 'v', {'consistency': 'all'})
    with ways_through(cluster, near) as ways:
        for level in 'quorum', 'each_quorum', 'all':
            assert set(codes(level).values()) == {'ok'}, codes(level)
        far.kill()
        assert set(codes('quorum').values()) == {'unavailable'}, codes('quorum')
        assert set(codes('local_quorum').values()) == {'ok'}, codes('local_quorum')
    error = refused('unavailable', 'of region us', near.call, 'list', 'b', {'consistency': 'quorum'})
    assert error.details['region'] == 'us'


def test_the_counts_do_not_change_what_a_result_of_python_equals():
    for plain in shoal.Read([b'v'], b'c'), shoal.Written(1, b'c'), shoal.ChangedMap(1, {}):
        counted = dataclasses.replace(plain, owners=2, fallbacks=1)
        assert counted == plain and repr(counted) == repr(plain) and len(counted.__match_args__) == 2
