# SPDX-License-Identifier: Apache-2.0
"""Each pattern of writes that the manual recommends is repeated on one key, through every way in. Neither
the key's context nor its record may grow with the number of writes. The suite `long-use` does that
thousands of times, and the suite `slow-cluster` just often enough to show a growth of 16 bytes a write."""
import contextlib

import pytest

from harness.admin import metrics, start_with_admin
from harness.cluster import wait_until
from harness.gateway import Gateway, uuid7
from harness.loops import wait_current
from harness.redis_port import Error, add_gateway
from harness.ways import ways_through

WARM_UP = 10  # a key keeps the ids of its last eight writes
SLACK = 250  # bytes; an owner that coordinates its first write of a key adds itself to the version vector
# A request id that may be repeated is kept, up to a limit. These are its bytes, and that limit.
DEAD_IDS, RECEIPTS = (16, 256), (33, 2000)  # up to 4,250 receipts, which are then packed to half of that
NOTHING = 0, 0
PATTERNS = [['overwrite'], ['update'], ['put', 'delete'], ['put_many'], ['add'], ['set_add', 'set_remove'],
            ['map_set'], ['register']]
REGISTER_CALLS = 'register', 'modify', 'lock'
# They use the same code in the nodes as the patterns above, so the short form tries them in Python only.
RECIPES = [['lww'], ['cache'], ['rate'], ['map_add', 'map_remove'], ['modify'], ['lock']]
WAYS = ['protocol', 'Python', 'asyncio handle', 'Node.js', 'Node.js handle', 'Go', 'Go handle', 'C', 'tool',
        'HTTP']
NIGHTLY = pytest.mark.long_use, pytest.mark.timeout(3600)
SHORT = 20
ROUNDS = pytest.mark.parametrize('rounds', [SHORT, pytest.param(3000, marks=NIGHTLY)])


def start(cluster):
    """No purge may hide a growth, neither of this key nor by shrinking an earlier one."""
    return cluster.start('abc', purge_delay='1 h', epoch_ms=3600000)


def check_growth(node, key, write, rounds, kept=NOTHING, bucket='b'):
    def sizes_after(count):
        for _ in range(count):
            write()
        context = node.call('get', bucket, key, {'r': 'all', 'typed': True})['context']
        wait_current([node])
        return len(context), node.status()['bytes']

    context_before, record_before = sizes_after(WARM_UP)
    context, record = sizes_after(rounds)
    assert context - context_before <= SLACK, f'the context of {key} has grown'
    id_size, ids_max = kept
    assert record - record_before <= SLACK + id_size * min(rounds, ids_max), f'the record of {key} has grown'


@pytest.mark.parametrize('rounds, names', [
    pytest.param(SHORT, WAYS, id='short'),
    # The tool starts a process for each write, which takes ten times as long.
    *(pytest.param(1000 if name == 'tool' else 3000, [name], marks=NIGHTLY, id=name) for name in WAYS)])
def test_nothing_grows_through_the_protocol_the_libraries_the_tool_and_http(cluster, rounds, names):
    def write():
        for call in pattern:
            options = {'consistency': 'quorum'} if call not in REGISTER_CALLS else {}
            outcome = way(call, 'b', key, options)
            assert outcome.code == 'ok', (key, outcome)

    node = start(cluster)[0]
    with ways_through(cluster, node) as ways:
        assert set(ways) == set(WAYS)
        for name in names:
            way = ways[name]
            for pattern in PATTERNS + (RECIPES if rounds > SHORT or name == 'Python' else []):
                key = f'{name.replace(" ", "-")}-{pattern[0]}'
                # Each run of the tool is a new caller, whose outcome the register remembers.
                kept = RECEIPTS if name == 'tool' and pattern[0] in REGISTER_CALLS else NOTHING
                if all(call in way.calls or call in way.recipes for call in pattern):
                    check_growth(node, key, write, rounds, kept)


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

    def cart(key):
        http(200, 'POST', f'/v1/maps/b/{key}', {'add': [{'name': 'n', 'amount': 1}]})  # cannot be repeated
        context = http(200, 'GET', f'/v1/maps/b/{key}').json['context']
        send('POST', f'maps/b/{key}', {'remove': ['n'], 'context': context})

    def modify(key):
        seen = http(None, 'GET', f'/v1/registers/b/{key}')
        condition = {'If_Match': seen.headers['ETag']} if seen.status == 200 else {'If_None_Match': '*'}
        send('PUT', f'registers/b/{key}', 'v', **condition)

    patterns = {
        'update': (lambda key: send('PUT', f'keys/b/{key}', 'v', Shoal_Context=context_of(key)), DEAD_IDS),
        'overwrite': (lambda key: send('PUT', f'keys/b/{key}', 'v'), DEAD_IDS),
        'lww': (lambda key: send('PUT', f'keys/b/{key}?lww=true', 'v'), DEAD_IDS),
        'cache': (lambda key: send('PUT', f'keys/b/{key}?ttl_ms=3600000', 'v'), DEAD_IDS),
        'rate': (lambda key: http(200, 'POST', f'/v1/counters/b/{key}?ttl_ms=3600000', {'add': 1}), NOTHING),
        'cart': (cart, DEAD_IDS),
        'delete': (put_and_delete, DEAD_IDS),
        'set': (add_and_remove, DEAD_IDS),
        'map': (lambda key: send('POST', f'maps/b/{key}', {'set': [{'name': 'n', 'value': 'v'}]}), DEAD_IDS),
        'register': (lambda key: send('POST', f'registers/b/{key}', {'add': 1}), RECEIPTS),
        'modify': (modify, RECEIPTS),
        'lock': (lock, (2 * RECEIPTS[0], RECEIPTS[1] // 2))}
    node = start(cluster)[0]
    http = Gateway(cluster, [node]).start().http()
    http.check = lambda *_: None  # other tests compare the answers with the OpenAPI file, which is slow
    for with_key in False, True:
        def named():
            return {'Idempotency_Key': uuid7() if with_key else 'none'}
        for name, (write, kept) in patterns.items():
            key = f'{name}-{with_key}'
            check_growth(node, key, lambda: write(key), rounds, kept if with_key else NOTHING)


@pytest.mark.long_use
@pytest.mark.timeout(3600)
def test_the_cost_of_a_write_with_an_idempotency_key_is_bounded(cluster):
    """The bounds are those of reference/benchmarks.md, for three replicas."""
    def costs(count, method, path, body):
        """The mean bytes of one write: between all nodes, and in the log of one node."""
        before = totals()
        for _ in range(count):
            assert http(None, method, path, body, Idempotency_Key=uuid7()).status in (200, 201, 204)
        return [(now - then) / count for now, then in zip(totals(), before)]

    def totals():
        wait_current(nodes)
        return (sum(metrics(node)['shoal_peer_bytes_total{direction="sent"}'] for node in nodes),
                metrics(nodes[0])['shoal_disk_written_bytes_total'])

    nodes = start_with_admin(cluster, purge_delay='1 h', epoch_ms=3600000)
    http = Gateway(cluster, nodes).start().http()
    http.check = lambda *_: None
    for write, warm_up, peers_max, disk_max in (
            # A register needs 600 B. The rest allows for pauses, after which owners get whole records.
            (('POST', '/v1/registers/b/sold', {'add': 1}), 6000, 10000, 64000),
            (('PUT', '/v1/keys/b/cart', 'v'), 1000, 20000, 5000)):
        costs(warm_up, *write)
        between_peers, on_disk = costs(2000, *write)
        assert 0 < between_peers <= peers_max and 0 < on_disk <= disk_max, write


@ROUNDS
def test_nothing_grows_through_the_redis_port(cluster, rounds):
    def write():
        answers = redis.pipeline(*(command.format(key) for command in commands))
        assert not any(isinstance(answer, Error) for answer in answers), answers

    node = start(cluster)[0]
    with contextlib.closing(add_gateway(cluster, [node]).start().connect()) as redis:
        wait_until('the gateway serves', lambda: redis('SET', 'first', 'v') == 'OK')
        for key, commands in {'cache': ['SET {} v EX 600'], 'count': ['INCR {}'],
                              'lock': ['SET {} v NX PX 60000', 'DEL {}'],
                              'window': ['MULTI', 'INCR {}', 'EXPIRE {} 600', 'EXEC'],
                              'watched': ['WATCH {}', 'MULTI', 'SET {} v', 'EXEC'],
                              'script': ["EVAL return(redis.call('incr',KEYS[1])) 1 {}"]}.items():
            check_growth(node, key, write, rounds, bucket='redis')
