# SPDX-License-Identifier: Apache-2.0
"""Commands with several keys are atomic, and a connection's commands keep their order across keys."""
import concurrent.futures
import itertools
import json
import threading
from collections.abc import Callable
from typing import Any

import pytest

from harness.backups import Backups
from harness.changes import repeating
from harness.cluster import Cluster, Node, shoal, wait_until, wait_voting
from harness.proxy import Proxy
from harness.redis_port import Connection, Error, Server, add_gateway, start
from harness.tokens import start_with_tokens

MIB = 1 << 20
COMMIT, SNAPSHOT = 'register_commit', 'register_snapshot'


def start_behind_proxy(cluster: Cluster, *flags: str) -> tuple[Node, Proxy, Server]:
    node, = cluster.start('a')
    proxy = Proxy(node)
    return node, proxy, add_gateway(cluster, [proxy], '--no-route', *flags).start()


def pairs(names: list[str], value: Any) -> list[Any]:
    return [word for name in names for word in (name, value)]


def names_of(count: int, prefix: str = 'k') -> list[str]:
    return [f'{prefix}{i}' for i in range(count)]


def side_by_side(*jobs: Callable[[], Any]) -> list[Any]:
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        return [each.result() for each in [pool.submit(job) for job in jobs]]


def send_behind(clients: list[Connection], commands: list[list[Any]]) -> None:
    """Returns when the gateway has begun each client's command."""
    for client, command in zip(clients, commands):
        client.send(['ping'], command)
    assert all(client.receive() == 'PONG' for client in clients)


def test_nobody_sees_half_of_a_command_or_of_a_native_commit(cluster: Cluster) -> None:
    nodes, first = start(cluster)
    gateways = first, add_gateway(cluster, nodes).start()

    def work(number: int) -> None:
        redis = gateways[number % 2].connect()
        for i in range(15):
            mine = f'{number}:{i}'
            assert redis('mset', 'a', mine, 'b', mine) == 'OK'
            assert len(set(redis('mget', 'a', 'b'))) == 1
            assert redis(('del', 'unlink')[i % 2], 'a', 'b') in (0, 2)
            assert redis('msetnx', 'b', mine, 'a', mine) in (0, 1)
            assert redis('exists', 'a', 'b') in (0, 2)
            a, b, _ = redis.pipeline('multi', 'get a', 'get b', f'mset a {mine} b {mine}', 'exec')[-1]
            assert a == b

    def work_natively() -> None:
        for i in range(30):
            nodes[0].call(COMMIT, [{'bucket': 'redis', 'key': key, 'put': str(i)} for key in 'ab'])
            a, b = nodes[1].call(SNAPSHOT, [{'bucket': 'redis', 'key': key} for key in 'ab'])['results']
            assert a['value'] == b['value']
    side_by_side(work_natively, *(lambda number=number: work(number) for number in range(4)))


def test_watched_transfers_keep_their_sum_and_one_msetnx_wins(cluster: Cluster) -> None:
    nodes, first = start(cluster, names='a')
    gateways = first, add_gateway(cluster, nodes).start()
    assert first.connect()('mset', 'ann', 100, 'bob', 0) == 'OK'

    def work(number: int) -> list[int]:
        redis, moved = gateways[number % 2].connect(), 0
        won = [redis('msetnx', f'own{number}:{i}', 1, f'seat{i}', number) for i in range(20)]
        assert won == [redis('exists', f'own{number}:{i}') for i in range(20)]
        while moved < 10:
            ann, bob = map(int, redis.pipeline('watch ann bob', 'mget ann bob')[1])
            assert ann + bob == 100
            answers = redis.pipeline('multi', f'set ann {ann - 1}', f'set bob {bob + 1}', 'exec')
            moved += answers[-1] is not None
        return won
    results = side_by_side(*(lambda number=number: work(number) for number in range(4)))
    assert list(map(sum, zip(*results))) == [1] * 20
    assert first.connect()('mget', 'ann', 'bob') == [b'60', b'40']


def test_a_change_between_the_read_and_the_commit_is_noticed(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster)

    def meddled(change: tuple[Any, ...], *commands: str) -> list[Any]:
        """Makes the change when the node has answered the first read after WATCH."""
        def edit(result: dict[str, Any]) -> None:
            if 'results' in result:
                proxy.edit = None
                node.call(change[0], 'redis', *change[1:])
        redis = gateway.connect()  # A connection that has had conflicts sends shorter runs.
        assert redis.pipeline('flushdb', 'mset a 1 b 1') == ['OK', 'OK']
        proxy.edit = edit
        answers = redis.pipeline(*commands)
        assert proxy.edit is None
        return answers
    put_a, put_new = ('register_put', 'a', '5'), ('register_put', 'new', '5')
    assert meddled(put_a, 'multi', 'incr a', 'incr b', 'exec')[-1] == [6, 2]
    assert meddled(put_a, 'multi', 'get a', 'incr b', 'exec')[-1] == [b'5', 2]
    assert meddled(put_a, 'watch a', 'multi', 'set b 2', 'exec', 'get b')[-2:] == [None, b'1']
    assert meddled(put_a, 'watch a b', 'multi', 'set c 2', 'exec', 'get c')[-2:] == [None, None]
    assert meddled(('register_delete', 'a'), 'del a b') == [1]
    assert meddled(put_new, 'del new b', 'get new') == [2, None]
    assert meddled(put_new, 'msetnx new 1 other 1', 'get other') == [0, None]
    assert meddled(put_a, 'incr b', 'get a', *(f'incr k{i}' for i in range(8))) == [2, b'5'] + [1] * 8
    # These reads have changed nothing, but were not of one moment.
    assert meddled(put_a, 'setnx b 2', 'get a', *(f'del k{i}' for i in range(8))) == [0, b'5'] + [0] * 8
    proxy.requests.clear()
    assert meddled(put_a, 'del a b') == [2] and len(proxy.heard(COMMIT)) == 2  # DEL does not mind a new value


def test_a_single_key_and_a_cache_of_django_need_no_more_than_they_must(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster)
    redis = gateway.connect()
    for commands in (['mset k 1 k 2'], ['mget k k'], ['msetnx k 1 k 2'], ['exists k k'], ['del k k'],
                     ['watch k', 'multi', 'incr k', 'expire k 100', 'exec'], ['incr k', 'get k'] * 20):
        assert not any(isinstance(answer, Error) for answer in redis.pipeline(*commands))
    assert redis.pipeline('multi', *[['set', 'k', bytes(MIB)]] * 5, 'exec')[-1] == ['OK'] * 5
    assert not proxy.heard(COMMIT) and not proxy.heard(SNAPSHOT)
    assert redis.pipeline('multi', 'mset a 1 b 2', 'expire a 100', 'expire b 200', 'exec')[-1] == ['OK', 1, 1]
    assert len(proxy.heard(COMMIT)) == 1 and not proxy.heard(SNAPSHOT)
    expires_ms = node.call('register_get', 'redis', 'a')['expires_ms']
    assert redis.pipeline('multi', 'incr a', 'persist b', 'exec', 'ttl b')[-2:] == [[2, 1], -1]
    assert node.call('register_get', 'redis', 'a')['expires_ms'] == expires_ms > 0


def test_beyond_a_commit_writes_are_refused_and_the_others_go_in_pieces(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster)
    redis, loose = gateway.connect(), add_gateway(cluster, [node], '--redis-non-atomic').start().connect()
    many, large = names_of(101), names_of(5, 'large')
    for names, value, limit in (many, 1, '100 keys'), (large, bytes(MIB), '4 MiB'):
        for commands in ([['mset', *pairs(names, value)]], [['msetnx', *pairs(names, value)]],
                         ['multi', *(['set', name, value] for name in names), 'exec']):
            refusal = redis.pipeline(*commands)[-1]
            assert refusal.code == 'LIMIT' and limit in refusal and '--redis-non-atomic' in refusal
            assert redis('exists', *names) == 0
            assert loose.pipeline(*commands)[-1] in ('OK', 1, ['OK'] * len(names))
            assert redis('del', *names) == len(names)
    assert loose.pipeline('set k100 old', ['msetnx', *pairs(many, 1)], ['del', *many]) == ['OK', 0, 1]
    assert loose.pipeline('watch w', 'multi', ['mset', *pairs(many[1:], 1)], 'exec')[-1].code == 'LIMIT'
    assert loose.pipeline('multi', ['msetnx', *pairs(many, 1)], 'exec')[-1].code == 'LIMIT'
    refusal, _, _, result = loose.pipeline(['watch', *many], 'multi', 'set k0 1', 'exec')
    assert refusal.code == 'LIMIT' and result is None and redis('exists', *many) == 0

    assert redis('mset', *pairs(many[:100] * 2, 1)) == 'OK'
    proxy.requests.clear()
    assert redis('mget', *names_of(250)) == [b'1'] * 100 + [None] * 150
    assert [len(names) for names, *_ in proxy.heard(SNAPSHOT)] == [100, 100, 50]
    assert redis('unlink', *names_of(250), 'k0') == 100
    large = names_of(17, 'large')
    assert set(redis.pipeline(*(['set', name, bytes(MIB)] for name in large))) == {'OK'}
    assert redis('mget', *large) == [bytes(MIB)] * 17
    assert '16 MiB' in redis.pipeline('multi', ['mget', *large], 'exec')[-1]
    assert redis('del', *large) == 17


def test_large_values_are_deleted_without_a_commit_unless_that_must_be_atomic(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '60000')

    def count_calls(count: int, size: int, *commands: list[Any]) -> tuple[int, int]:
        redis = gateway.connect()
        for name in names_of(count):
            node.call('register_put', 'redis', name, bytes(size))
        proxy.requests.clear()
        assert sum(redis.pipeline(*commands)) == count
        calls = len(proxy.heard(SNAPSHOT)), len(proxy.heard(COMMIT))
        assert redis('exists', *names_of(count)) == 0
        return calls
    assert count_calls(3, MIB, ['del', *names_of(100)]) == (1, 1)
    assert count_calls(3, MIB, ['del', *names_of(300)]) == (1, 0)
    assert count_calls(17, MIB, ['del', *names_of(17)]) == (1, 0)
    assert count_calls(10, MIB // 2, *(['del', name] for name in names_of(10))) == (0, 0)


def test_pieces_go_side_by_side_and_no_later_command_overtakes_one(cluster: Cluster) -> None:
    _, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '60000')
    redis, names = gateway.connect(), names_of(1250)
    assert redis.pipeline(*(['set', name, 1] for name in names)) == ['OK'] * 1250
    assert redis('mget', *names, *names) == [b'1'] * 2500
    proxy.requests.clear()
    proxy.faults[COMMIT] = ['unavailable', 'planted', {'may_apply': True}]
    redis.send(['del', *names, *names[:10]], ['set', 'after', 1])

    def pieces() -> set[bytes]:
        return {options['request_id'] for _, options in proxy.heard(COMMIT)}
    wait_until('ten pieces are in doubt', lambda: len(pieces()) >= 10)
    assert gateway.connect()('get', 'after') is None and len(proxy.heard(SNAPSHOT)) == 10
    proxy.faults.clear()
    assert [redis.receive(), redis.receive()] == [1250, 'OK']

    # The last piece has room for the later commands, and there is room for further pieces.
    assert redis('mset', 'k0', 1, 'k149', 1) == 'OK'
    proxy.requests.clear()
    proxy.faults[COMMIT] = ['unavailable', 'planted', {'may_apply': True}]
    redis.send(['del', *names[:150]], *(['set', name, 2] for name in names_of(8, 'later')))
    wait_until('both pieces are in doubt', lambda: len(pieces()) >= 2)
    assert gateway.connect()('get', 'later0') is None
    assert {len(items) for items, _ in proxy.heard(COMMIT)} == {100, 50}
    proxy.faults.clear()
    assert [redis.receive() for _ in range(9)] == [2] + ['OK'] * 8


def test_only_deletes_go_key_by_key_if_a_commit_finds_no_room(cluster: Cluster) -> None:
    _, proxy, gateway = start_behind_proxy(cluster)
    redis = gateway.connect()
    assert redis('mset', *pairs(names_of(20), 1)) == 'OK'
    proxy.faults[COMMIT] = ['disk_full', 'planted', {'may_apply': False}]
    assert redis('del', 'k0', 'k1', 'none') == 2
    assert redis.pipeline('multi', 'unlink k2', 'unlink k3', 'exec')[-1] == [1, 1]
    assert redis.pipeline(*(f'del k{i}' for i in range(4, 16))) == [1] * 12
    assert redis('mset', 'k16', 2, 'k17', 2).code == 'OOM'
    assert redis.pipeline('multi', 'del k16', 'set k17 2', 'exec')[-1].code == 'OOM'
    assert redis.pipeline('watch k16', 'multi', 'del k16 k17', 'exec')[-1].code == 'OOM'
    assert redis('mget', *names_of(20)) == [None] * 16 + [b'1'] * 4


def test_a_commit_in_doubt_is_repeated_under_its_id(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '30000')
    redis = gateway.connect()
    proxy.faults[COMMIT] = ['unavailable', 'planted', {'may_apply': True}]
    redis.send(['multi'], ['incr', 'a'], ['incr', 'b'], ['exec'])
    wait_until('libshoal has given up more than once', lambda: len(proxy.heard(COMMIT)) > 20)
    items, options = proxy.heard(COMMIT)[0]
    node.call(COMMIT, items, {'request_id': options['request_id']})
    proxy.faults.clear()
    assert [redis.receive() for _ in range(4)][-1] == [1, 1] and redis('mget', 'a', 'b') == [b'1', b'1']


def test_a_pipeline_goes_in_commits_and_snapshots_unless_the_flag_is_given(cluster: Cluster) -> None:
    _, proxy, gateway = start_behind_proxy(cluster)
    names = names_of(1000)
    for redis, most in (gateway.connect(), 40), (
            add_gateway(cluster, [proxy], '--no-route', '--redis-non-atomic').start().connect(), 0):
        proxy.requests.clear()
        assert redis.pipeline(*(['set', name, name] for name in names)) == ['OK'] * 1000
        assert redis.pipeline(*(['get', name] for name in names)) == [name.encode() for name in names]
        assert len(proxy.heard(COMMIT)) <= most and len(proxy.heard(SNAPSHOT)) <= most
        assert not most or len(proxy.heard('register_put') + proxy.heard('register_get')) <= most


def test_a_pipeline_locks_large_values_only_where_that_saves_syncs(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '60000')
    pages, page, counters = names_of(120, 'page'), bytes(30_000), names_of(5)
    assert set(gateway.connect().pipeline(*(['set', name, page] for name in pages))) == {'OK'}
    node.call('register_put', 'redis', 'large', bytes(500_000))

    def send(commands: list[list[Any]]) -> tuple[list[Any], list[Any]]:
        """Returns the answers, and the items of the commits that have a page or the large value."""
        redis = gateway.connect()
        # A new connection begins only a few commands at once.
        assert set(redis.pipeline(*['ping'] * 200)) == {'PONG'}
        proxy.requests.clear()
        answers = redis.pipeline(*commands)
        assert len(proxy.heard('register_get')) < 2 * len(commands)
        return answers, [item for items, _ in proxy.heard(COMMIT) for item in items
                         if 'page' in str(item) or 'large' in str(item)]

    answers, locked = send([['get', name] if i % 10 else ['set', 'k0', 0] for i, name in enumerate(pages)])
    assert answers == (['OK'] + [page] * 9) * 12 and not locked
    assert send([['setnx', name, 1] for name in pages]) == ([0] * 120, [])
    answers, locked = send([['get', 'large'], *(['incr', name] for name in counters)])
    assert answers == [bytes(500_000)] + [1] * 5 and not locked

    redis = gateway.connect()
    for _ in range(2):
        proxy.requests.clear()
        assert redis.pipeline(*(['get', name] for name in pages[:30])) == [page] * 30
    assert all(len(names) <= 5 for names, *_ in proxy.heard(SNAPSHOT))

    answers, _ = send([command for name in pages for command in (['get', name], ['incr', 'hits'])])
    assert answers == [answer for i in range(120) for answer in (page, i + 1)]
    assert len(proxy.heard(COMMIT) + proxy.heard('register_add')) <= 20
    assert send([['del', name] for name in pages])[0] == [1] * 120
    assert len(proxy.heard(COMMIT) + proxy.heard('register_delete')) <= 20


def test_a_run_gets_shorter_even_if_only_a_script_needs_the_old_values(cluster: Cluster) -> None:
    (node,), gateway = start(cluster, names='a')
    names = names_of(6)
    for name in names:
        node.call('register_put', 'redis', name, bytes(MIB // 2))
    script = "return redis.call('incr', KEYS[1])"
    commands = [command for name in names for command in (['set', name, 1], ['eval', script, 1, name])]
    assert gateway.connect().pipeline(*commands) == ['OK', 2] * 6


def test_a_refused_run_is_repeated_command_by_command(cluster: Cluster) -> None:
    _, gateway = start(cluster, names='a')
    redis, names = gateway.connect(), names_of(10)
    writes = [['set', name, 1] for name in names]
    answers = redis.pipeline(*writes[:5], ['set', 'large', bytes(MIB + 1)], *writes[5:], 'set large 1')
    assert answers.pop(5).code == 'LIMIT' and answers == ['OK'] * 11
    assert redis('mget', *names, 'large') == [b'1'] * 11


def test_no_command_overtakes_a_write_that_hangs(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '1000')
    redis = gateway.connect()
    assert redis('set', 'lock', 1) == 'OK'
    proxy.faults['register_put'] = ['timeout', 'planted', {'may_apply': True}]
    proxy.requests.clear()
    write, release = redis.pipeline('set guarded 1', 'del lock')
    assert write.code == 'UNKNOWN' and release == 1
    methods = [method for method, _ in proxy.requests if method.startswith('register_')]
    assert methods[-1] == 'register_delete' and set(methods[:-1]) == {'register_put'} and len(methods) > 2


def test_a_pipeline_does_not_take_a_timeout_for_each_command(cluster: Cluster) -> None:
    _, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '500')
    redis = gateway.connect()
    assert redis('set', 'k', 1) == 'OK'
    proxy.faults = dict.fromkeys([SNAPSHOT, 'register_get'], b'')
    answers = redis.pipeline(*(['get', name] for name in names_of(20)))
    assert {answer.code for answer in answers} == {'UNAVAILABLE'}
    assert len({key for _, key, *_ in proxy.heard('register_get')}) <= 2


def test_another_gateway_sees_the_order_while_a_node_is_frozen(cluster: Cluster) -> None:
    nodes, first = start(cluster)
    wait_voting(nodes)
    writer, reader = first.connect(), add_gateway(cluster, nodes).start().connect()
    stop, seen = threading.Event(), [0]

    def write() -> None:
        for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(1)):
            values = [['set', f'value{i}:{k}', i] for k in range((1, 8)[i % 2])]
            assert set(writer.pipeline(*values, ['set', f'flag{i}', i])) == {'OK'}

    def read() -> None:
        while not stop.is_set():
            flag, value = reader.pipeline(['get', f'flag{seen[0] + 1}'], ['get', f'value{seen[0] + 1}:0'])
            assert flag is None or value == flag
            seen[0] += flag is not None

    def freeze() -> None:
        try:
            goal = seen[0] + 10
            nodes[0].pause()
            wait_until('the reader goes on', lambda: seen[0] > goal)
        finally:
            nodes[0].resume()
            stop.set()
    assert writer('set', 'k', 1) == 'OK' and reader('get', 'k') == b'1'
    side_by_side(write, read, freeze)


def test_commands_that_wait_for_the_same_keys_share_their_transactions(cluster: Cluster) -> None:
    node, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '30000')
    clients, names = [gateway.connect() for _ in range(60)], names_of(6)
    assert clients[0]('mset', *pairs(names, 0)) == 'OK'
    proxy.requests.clear()
    node.pause()
    send_behind(clients, [['mget', names[i % 6], names[i // 10], 'k0'] if i % 2 else
                          ['mset', *pairs([names[i % 5], names[i // 10], 'k5', 'k4'], i)] for i in range(60)])
    node.resume()
    assert not any(isinstance(client.receive(), Error) for client in clients)
    assert len(proxy.heard(COMMIT) + proxy.heard(SNAPSHOT)) <= 15


def test_a_transaction_that_hangs_lets_go_of_its_keys(cluster: Cluster) -> None:
    _, proxy, gateway = start_behind_proxy(cluster, '--timeout-ms', '60000')
    hangs, other = gateway.connect(), gateway.connect()
    proxy.faults[SNAPSHOT] = b''
    hangs.send(['mget', 'busy', 'lost'])
    wait_until('the snapshot hangs', lambda: proxy.heard(SNAPSHOT))
    assert other.pipeline('set busy 1', 'mset busy 2 more 2') == ['OK', 'OK']


def test_clients_with_different_tokens_or_databases_share_no_transaction(cluster: Cluster) -> None:
    (node,), tokens = start_with_tokens(cluster, 'a')
    proxy = Proxy(node)
    gateway = add_gateway(cluster, [proxy], '--no-route', '--redis-bucket', 'sessions.web',
                          '--timeout-ms', '60000').start()
    clients = [gateway.connect() for _ in range(6)]
    for client, token, database in zip(clients, ['app', 'app', 'reader'] * 2, [0, 1, 0] * 2):
        assert client.pipeline(['auth', tokens.tokens[token]], ['select', database]) == ['OK', 'OK']
    wait_until('there are registers', lambda: clients[0]('set', 'k', 0) == 'OK')
    # Three snapshots begin together and hang. Their claims then lapse together, while the MSETs wait.
    proxy.faults[SNAPSHOT] = b''
    gateway.pause()
    for i, client in enumerate(clients[:3]):
        client.send(['mget', f'busy{i}', f'own{i}'])
    gateway.resume()
    wait_until('the snapshots hang', lambda: len(proxy.heard(SNAPSHOT)) >= 3)
    for i, client in enumerate(clients[3:]):
        send_behind([client], [['mset', f'busy{i}', i, f'own{i}', i]])
    assert [str(client.receive()).split()[0] for client in clients[3:]] == ['OK', 'OK', 'NOPERM']
    assert [clients[3]('get', name) for name in names_of(3, 'own')] == [b'0', None, None]


@pytest.mark.nightly
def test_backups_beside_a_gateway_s_transactions_are_whole_and_unmarked(cluster: Cluster) -> None:
    nodes, gateway = start(cluster)
    backups, names, numbers = Backups(cluster, nodes[0]), names_of(5), itertools.count()
    setter, piper = gateway.connect(), gateway.connect()

    def set_all() -> None:
        assert setter('mset', *pairs(names, next(numbers))) == 'OK'

    def count_up() -> None:
        assert not any(isinstance(answer, Error)
                       for answer in piper.pipeline(*(['incr', name] for name in names_of(20, 'n'))))
    set_all()
    with repeating(set_all, count_up, pace_s=0):
        for _ in range(3):
            taken = backups.take()
            assert taken['one_moment'] and not taken['may_be_torn'], taken
            lines = shoal('export', 'redis', '--prefix', 'k', '--backup', backups.path).stdout.splitlines()
            values = [str(key['values']) for key in map(json.loads, lines) if 'values' in key]
            assert len(values) == len(names) and len(set(values)) == 1, lines
