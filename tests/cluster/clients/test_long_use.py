# SPDX-License-Identifier: Apache-2.0
"""Each pattern of writes that the manual recommends is repeated on one key, through every way in. Neither
the key's context nor its record may grow with the number of writes. The suite `long-use` does that
thousands of times, and the suite `cluster` just often enough to show a growth of 16 bytes a write."""
import contextlib

import pytest

from harness.cluster import wait_until
from harness.gateway import Gateway, uuid7
from harness.redis_port import Error, add_gateway
from harness.ways import ways_through

WARM_UP = 10  # a key keeps the ids of its last eight writes
SLACK = 250  # bytes; an owner that coordinates its first write of a key adds itself to the version vector
# A request id that may be repeated is kept, up to a limit. These are its bytes, and that limit.
DEAD_IDS, RECEIPTS = (16, 256), (33, 2000)  # up to 4,250 receipts, which are then packed to half of that
NOTHING = 0, 0
PATTERNS = [['overwrite'], ['update'], ['put', 'delete'], ['put_many'], ['add'], ['set_add', 'set_remove'],
            ['map_set'], ['register']]
NIGHTLY = pytest.mark.long_use, pytest.mark.timeout(3600)
ROUNDS = pytest.mark.parametrize('rounds', [20, pytest.param(3000, marks=NIGHTLY)])


def start(cluster):
    """No purge may hide a growth, neither of this key nor by shrinking an earlier one."""
    return cluster.start('abc', purge_delay='1 h', epoch_ms=3600000)


def check_growth(node, key, write, rounds, kept=NOTHING, bucket='b'):
    def sizes_after(count):
        for _ in range(count):
            write()
        context = node.call('get', bucket, key, {'r': 'all', 'typed': True})['context']
        return len(context), node.status()['bytes']

    context_before, record_before = sizes_after(WARM_UP)
    context, record = sizes_after(rounds)
    assert context - context_before <= SLACK, f'the context of {key} has grown'
    id_size, ids_max = kept
    assert record - record_before <= SLACK + id_size * min(rounds, ids_max), f'the record of {key} has grown'


@ROUNDS
def test_nothing_grows_through_the_protocol_the_libraries_the_tool_and_http(cluster, rounds):
    def write():
        for call in pattern:
            options = {'consistency': 'quorum'} if call != 'register' else {}
            outcome = way(call, 'b', key, options)
            assert outcome.code == 'ok', (key, outcome)

    node = start(cluster)[0]
    with ways_through(cluster, node) as ways:
        for name, way in ways.items():
            for pattern in PATTERNS:
                key = f'{name.replace(" ", "-")}-{pattern[0]}'
                if all(call in way.calls or (call == 'register' and 'handle' in name) for call in pattern):
                    check_growth(node, key, write, rounds)


@ROUNDS
def test_only_the_remembered_ids_grow_with_idempotency_keys(cluster, rounds):
    def send(method, path, body=None, **headers):
        answer = http(None, method, f'/v1/{path}', body, **headers, **named())
        assert answer.status in (200, 201, 204), answer
        return answer

    def context_of(key):
        return http(None, 'GET', f'/v1/keys/b/{key}').headers['Shoal-Context']

    def put_and_delete(key):
        send('PUT', f'keys/b/{key}', 'v', Shoal_Context=context_of(key))
        send('DELETE', f'keys/b/{key}', Shoal_Context=context_of(key))

    def add_and_remove(key):
        send('POST', f'sets/b/{key}', {'add': ['v']})
        context = http(200, 'GET', f'/v1/sets/b/{key}').json['context']
        send('POST', f'sets/b/{key}', {'remove': ['v'], 'context': context})

    def lock(key):
        lease = send('POST', f'locks/b/{key}?ttl_ms=60000').json['lease']
        send('DELETE', f'locks/b/{key}?lease={lease}')

    patterns = {
        'update': (lambda key: send('PUT', f'keys/b/{key}', 'v', Shoal_Context=context_of(key)), DEAD_IDS),
        'overwrite': (lambda key: send('PUT', f'keys/b/{key}', 'v'), DEAD_IDS),
        'lww': (lambda key: send('PUT', f'keys/b/{key}?lww=true', 'v'), DEAD_IDS),
        'delete': (put_and_delete, DEAD_IDS),
        'set': (add_and_remove, DEAD_IDS),
        'map': (lambda key: send('POST', f'maps/b/{key}', {'set': [{'name': 'n', 'value': 'v'}]}), DEAD_IDS),
        'register': (lambda key: send('POST', f'registers/b/{key}', {'add': 1}), RECEIPTS),
        'lock': (lock, (2 * RECEIPTS[0], RECEIPTS[1] // 2))}
    node = start(cluster)[0]
    http = Gateway(cluster, [node]).start().http()
    http.check = lambda *_: None  # other tests compare the answers with the OpenAPI file, which is slow
    for with_key in False, True:
        def named():
            return {'Idempotency_Key': uuid7()} if with_key else {}
        for name, (write, kept) in patterns.items():
            key = f'{name}-{with_key}'
            check_growth(node, key, lambda: write(key), rounds, kept if with_key else NOTHING)


@ROUNDS
def test_nothing_grows_through_the_redis_port(cluster, rounds):
    def write():
        answers = redis.pipeline(*(command.format(key) for command in commands))
        assert not any(isinstance(answer, Error) for answer in answers), answers

    node = start(cluster)[0]
    with contextlib.closing(add_gateway(cluster, [node]).start().connect()) as redis:
        wait_until('the gateway serves', lambda: redis('SET', 'first', 'v') == 'OK')
        for key, commands in {'cache': ['SET {} v EX 600'], 'count': ['INCR {}'],
                              'lock': ['SET {} v NX PX 60000', 'DEL {}']}.items():
            check_growth(node, key, write, rounds, bucket='redis')
