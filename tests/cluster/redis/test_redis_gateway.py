# SPDX-License-Identifier: Apache-2.0
"""What the Redis port does beyond Redis's own answers: registers, order, tokens and limits."""
import concurrent.futures
import contextlib
import signal
import socket
import ssl
import struct
import time

from harness.certificates import Authority
from harness.cluster import wait_until
from harness.faults import Faults
from harness.proxy import Proxy
from harness.redis_port import Error, add_gateway, encode, start
from harness.tokens import Tokens, start_with, start_with_tokens

MIB = 1 << 20


def last_words(gateway, data):
    """All that the gateway sends before it closes the connection."""
    with contextlib.closing(gateway.connect()) as client:
        client.socket.sendall(data)
        return client.file.read()


def test_native_clients_see_the_same_registers(cluster):
    (node,), gateway = start(cluster, '--redis-bucket', 'cache', names='a')
    redis = gateway.connect()
    assert redis.pipeline('set k v ex 100', 'incrby n 5', 'select 3', 'set k w', 'select 0')[1] == 5
    stored = node.call('register_get', 'cache', 'k')
    assert stored['value'] == b'v' and abs(stored['expires_ms'] - time.time() * 1000 - 100000) < 30000
    assert node.call('register_get', 'cache.3', 'k')['value'] == b'w'
    assert node.call('register_add', 'cache', 'n', 2)['value'] == 7 and redis('decr', 'n') == 6
    node.call('register_put', 'cache', 'n', '-007')
    assert redis.pipeline('incr n', 'set n 007', 'multi', 'incr n', 'exec')[::4] == [-6, [8]]
    assert {b'arch_bits:64', b'cluster_enabled:0'} <= set(redis('info').split())
    node.call('put', 'cache', 'plain', 'p')
    assert redis.pipeline('get plain', 'flushdb', 'dbsize') == [None, 'OK', 0]
    assert node.call('get', 'cache', 'plain')['values'] == [b'p']
    assert node.call('register_get', 'cache.3', 'k')['value'] == b'w'


def test_writes_keep_an_expiry_and_a_wrong_clock_changes_none(cluster):
    (node,), _ = start(cluster, names='a')
    gateway = add_gateway(cluster, [node])
    Faults(gateway).clock_s = -3600
    redis, at_ms = gateway.start().connect(), int(time.time() + 1000) * 1000

    def expiry_ms():
        return node.call('register_get', 'redis', 'k')['expires_ms']
    assert redis('set', 'k', 1, 'pxat', at_ms) == 'OK'
    first_ms = expiry_ms()
    assert -1000 < first_ms - at_ms < 30000 and 900 < redis('ttl', 'k') <= 1030
    assert redis.pipeline('incr k', 'multi', 'incr k', 'expire k 5 nx', 'exec')[-1] == [3, 0]
    assert expiry_ms() == first_ms
    for command in 'append k 1', 'set k 1 keepttl', 'incrbyfloat k 1', 'setrange k 1 x':
        assert not isinstance(redis(*command.split()), Error) and expiry_ms() == first_ms
    assert redis('pexpire', 'k', 50) == 1
    wait_until('the key has expired', lambda: redis('exists', 'k') == 0)


def test_pipelined_commands_of_one_key_keep_their_order(cluster):
    nodes, first = start(cluster)
    gateways = first, add_gateway(cluster, nodes).start()

    def work(name):
        redis = gateways[name % 2].connect()
        answers = redis.pipeline(*(each for i in range(40) for each in (
            ['append', 'log', f'{name}:{i} '], 'incr hot', 'get hot', f'set k{name} {i}', f'incr k{name}')))
        assert not any(isinstance(answer, Error) for answer in answers), answers
        assert answers[4::5] == list(range(1, 41))
        counts = [int(count) for pair in zip(answers[1::5], answers[2::5]) for count in pair]
        assert counts == sorted(counts)
        return answers[1::5]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        assert sorted(sum(pool.map(work, range(8)), [])) == list(range(1, 321))
    log = first.connect()('get', 'log').decode().split()
    for name in range(8):
        assert [each for each in log if each[0] == str(name)] == [f'{name}:{i}' for i in range(40)]


def test_watch_sees_every_other_writer(cluster):
    nodes, gateway = start(cluster, names='a')
    redis, near, far = gateway.connect(), gateway.connect(), add_gateway(cluster, nodes).start().connect()
    change = 'multi', 'set k mine', 'exec'
    for other in near, far:
        assert redis.pipeline('set k 1', 'watch k') == ['OK', 'OK'] and other('set', 'k', 1) == 'OK'
        assert redis.pipeline(*change, 'get k')[2:] == [None, b'1']
        assert redis.pipeline('del k', 'watch k') == [1, 'OK'] and other('set', 'k', 2) == 'OK'
        assert redis('get', 'k') == b'2' and other('del', 'k') == 1
        assert redis.pipeline(*change, 'get k')[2:] == [None, None]
    assert redis.pipeline('watch k', *change)[-1] == ['OK']
    elsewhere = redis.pipeline('watch new', 'set new 1', 'del new', 'select 1', 'multi', 'exec', 'select 0')
    assert 'another database' in elsewhere[-2], elsewhere

    def add(client):
        for _ in range(30):
            while client.pipeline('multi', ['set', 'n', int(client.pipeline('watch n', 'get n')[1] or 0) + 1],
                                  'exec')[-1] is None:
                pass
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(add, [redis, near, far]))
    assert redis('get', 'n') == b'90'


def test_a_client_that_waits_for_each_answer_gets_a_refusal_from_its_exec(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    for refused, code in ((['mget', *range(100)], 'LIMIT'), (['hset', 'a', 'f', 1], 'UNSUPPORTED'),
                          (['dbsize'], 'UNSUPPORTED'), (['get', ''], 'LIMIT')):
        assert redis('multi') == 'OK'
        assert redis('set', 'a', 1) == redis(*refused) == redis('incr', 'a') == 'QUEUED'
        assert [each.code for each in redis('exec')] == [code] * 3
        assert redis('exists', 'a', 'b') == 0
    assert [redis(word) for word in ('multi', 'dbsize', 'discard')] == ['OK', 'QUEUED', 'OK']
    assert [redis('multi'), redis('incr', 'a'), redis('exec')] == ['OK', 'QUEUED', [1]]
    assert redis('multi') == 'OK' and [redis('get').code, redis('exec').code] == ['ERR', 'EXECABORT']


def test_only_what_redis_refuses_too_has_the_code_that_phpredis_hides(cluster):
    (node,), _ = start(cluster, names='a')
    proxy = Proxy(node)
    redis = add_gateway(cluster, [proxy], '--no-route').start().connect()
    for command in 'hset h f v', 'subscribe c', 'rename a b':
        assert redis(*command.split()).code == 'UNSUPPORTED'
    for command in (['get', ''], ['keys', '*' * 2000], ['client', 'setname', 'n' * 300],
                    ['setrange', 'k', 2 * MIB, 'x'], ['setrange', 'k', 2**62, 'x']):
        assert redis(*command).code == 'LIMIT'
    assert redis.pipeline('watch a', 'select 1', 'watch a', 'select 0')[2].code == 'UNSUPPORTED'
    answers = redis.pipeline('unwatch', 'multi', 'dbsize', ['get', ''], 'exec')[2:]
    assert [answer.code for answer in answers] == ['UNSUPPORTED', 'LIMIT', 'EXECABORT']
    assert redis('config', 'get', 'save').startswith('ERR unknown command')
    assert 'has most commands for strings' in redis('rename', 'a', 'b')
    # A client that waits for each QUEUED also waits for one answer to each command.
    proxy.faults['register_put'] = ['disk_full', 'planted', {'may_apply': False}]
    transaction = 'multi', 'set k 1', 'expire k 10', 'exec'
    assert redis.pipeline(*transaction)[-1].code == 'OOM'
    assert [each.code for each in [redis(*command.split()) for command in transaction][-1]] == ['OOM', 'OOM']


def test_flushall_empties_every_database(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    redis.pipeline(*(each for database in (0, 15, 7) for each in (f'select {database}', 'set k 1')))
    assert redis.pipeline(*(f'set k{i} 1' for i in range(40))) == ['OK'] * 40  # more than a sweep deletes
    assert redis.pipeline('flushall async', 'set new 1') == ['OK', 'OK']
    for database, keys in (0, []), (7, [b'new']), (15, []):
        assert redis.pipeline(f'select {database}', 'keys *') == ['OK', keys]


def test_flushall_spares_the_databases_after_a_forbidden_one(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('app', 'write', 'r.1', 'r.2', 'r.4', exact_bucket='r')
    nodes, _ = start_with(cluster, 'a', tokens)
    gateway = add_gateway(cluster, nodes, '--redis-bucket', 'r').start()
    app, chief = gateway.connect(), gateway.connect()
    assert app('auth', tokens.tokens['app']) == chief('auth', tokens.tokens['chief']) == 'OK'
    wait_until('there are registers', lambda: app('set', 'k', 0) == 'OK')
    assert all(chief.pipeline(f'select {i}', 'set k 1') == ['OK', 'OK'] for i in range(16))
    assert 'is not for this bucket' in app('flushall')
    assert [chief.pipeline(f'select {i}', 'exists k')[1] for i in range(16)] == [0] * 3 + [1] * 13


def test_flushall_sweeps_side_by_side_and_trusts_only_complete_pages(cluster):
    (node,), _ = start(cluster, names='a')
    proxy = Proxy(node)
    redis = add_gateway(cluster, [proxy], '--no-route').start().connect()
    assert redis('flushall') == 'OK' and len(proxy.heard('drop')) == 16
    pages = []

    def spoil_later_pages(result):
        if 'dropped' in result:
            pages.append(result)
            if len(pages) > 1:
                result['incomplete'] = 'planted'
    proxy.edit = spoil_later_pages
    assert 'planted' in redis('flushall')

    def swallow_later_drops(result):
        if 'dropped' in result:
            proxy.faults['drop'] = b''
    proxy.edit = swallow_later_drops
    proxy.requests.clear()
    redis.send(['flushall'])
    wait_until('all drops have begun', lambda: len({bucket for bucket, _ in proxy.heard('drop')}) == 16)


def test_commands_that_have_arrived_are_carried_out_after_their_client_has_left(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    for name, linger in ('closed', 0), ('reset', 1):
        leaves = gateway.connect()
        gateway.pause()
        leaves.send(*[['incr', name]] * 900, ['dbsize'], ['incr', name])
        leaves.socket.sendall(encode('incr', name)[:-3])
        leaves.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', linger, 0))
        leaves.close()
        gateway.resume()
        wait_until('all whole commands have run', lambda: redis('get', name) == b'901')
    wait_until('both connections have ended', lambda: b'connected_clients:1\r' in redis('info'))
    assert redis('mget', 'closed', 'reset') == [b'901'] * 2


def test_a_scan_goes_on_at_any_gateway(cluster):
    nodes, gateway = start(cluster, names='a')
    clients = [gateway.connect(), add_gateway(cluster, nodes).start().connect()]
    keys = {b'%s:%d' % (name, i) for name in (b'a', b'b') for i in range(1200)}
    assert set(clients[0].pipeline(*(['set', key, 1] for key in keys))) == {'OK'}
    for pattern, wanted in ('*', keys), ('a:*', {key for key in keys if key < b'b'}):
        cursor, found, calls = None, set(), 0
        while cursor != b'0':
            cursor, page = clients[calls % 2]('scan', cursor or 0, 'match', pattern, 'count', 100)
            found, calls = found | set(page), calls + 1
            assert int(cursor) < 2**53 and len(page) <= 100
        assert found == wanted and calls > 1
    for pattern in '*nothing', 'nothing*':
        cursor, page = clients[0]('scan', 0, 'match', pattern, 'count', 1)
        assert cursor != b'0' and page == []
    assert clients[0]('set', 'a' * 1000, 1) == 'OK' and clients[0]('keys', 'a*' * 200 + 'b') == []
    assert clients[0].pipeline('dbsize', 'flushdb', 'keys *') == [2401, 'OK', []]


def test_callers_have_only_the_rights_of_their_own_tokens(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    gateway = add_gateway(cluster, nodes, '--redis-bucket', 'sessions.web').start()
    app, reader, stranger = (gateway.connect() for _ in range(3))
    assert app('hello', 3, 'auth', 'default', tokens.tokens['app'])[b'proto'] == 3
    assert reader('auth', tokens.tokens['reader']) == 'OK'
    wait_until('there are registers', lambda: app('set', 'k', 0) == 'OK')
    for _ in range(5):  # their commands for one key meet in the gateway
        for client in app, reader, stranger:
            client.send(*[['incr', 'k'], ['get', 'k']] * 20)
        assert not any(isinstance(app.receive(), Error) for _ in range(40))
        assert all(reader.receive().code == 'NOPERM' and reader.receive().isdigit() for _ in range(20))
        assert all(stranger.receive().code == 'NOAUTH' for _ in range(40))
    assert [answer.code for answer in stranger.pipeline('keys *', 'flushdb', 'auth wrong', 'get k')] == \
        ['NOAUTH', 'NOAUTH', 'WRONGPASS', 'NOAUTH']
    assert reader('flushdb').code == 'NOPERM'
    assert reader('auth', 'x' * 300).code == 'WRONGPASS' and reader('get', 'k') == b'100'
    before, _, after = app.pipeline('incr k', ['auth', tokens.tokens['reader']], 'incr k')
    assert before == 101 and after.code == 'NOPERM' and app.pipeline('reset', 'get k')[1].code == 'NOAUTH'
    assert last_words(gateway, b'*3\r\n$3\r\nset\r\n$1\r\nk\r\n$100000\r\n').startswith(b'-NOAUTH')
    assert not any(token in gateway.log() for token in tokens.tokens.values())


def test_a_request_of_a_browser_does_nothing(cluster):
    _, gateway = start(cluster, names='a')
    body = b'\r\n\r\nSET k v\r\n' + encode('set', 'k', 'v')
    for head in (b'POST / HTTP/1.1\r\nHost: x', b'GET /k HTTP/1.1', b"PUT /' HTTP/1.0", b'Host: x',
                 b'POST /' + b'x' * 70000 + b' HTTP/1.1', b'\x16\x03\x01\x02\x00\x01'):
        said = last_words(gateway, head + body)
        assert said.startswith(b'-ERR Protocol error') and said.count(b'\n') == 1, said
    assert gateway.connect()('dbsize') == 0
    assert last_words(gateway, b'\r\nset k "a \\x41\\n"\nget \'k\'\r\nquit\r\nget k\r\n') == \
        b'+OK\r\n$4\r\na A\n\r\n+OK\r\n'


def test_what_passes_a_limit_is_refused_alone(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    for key in '', 'k' * 1025:
        assert '1 to 1024 bytes' in redis('mset', 'k', 1, key, 1) and redis('exists', 'k') == 0
    small, large, last = redis.pipeline('set k 1', ['set', 'k', bytes(MIB + 1)], 'incr k')
    assert small == 'OK' and large.code == 'LIMIT' and last == 2, large
    assert redis('set', 'k', bytes(MIB)) == 'OK'
    large, size = redis.pipeline('append k x', 'strlen k')
    assert large.code == 'LIMIT' and size == MIB
    for said in redis('set', 'k', bytes(9 * MIB)), redis('setrange', 'k', 9 * MIB, 'x'):
        assert said.code == 'LIMIT' and 'value_bytes_max' in said, said
    assert b'value_bytes_max' in last_words(gateway, b'*1\r\n$16777217\r\n')
    assert redis('mset', 'a', 1, 'b', bytes(MIB + 1)).code == 'LIMIT' and redis('exists', 'a') == 0
    assert '64 MiB' in redis('mget', *['k'] * 70)
    for request, code in ((b'*131073\r\n', b'LIMIT'), (b'*1\r\n$16777217\r\n', b'LIMIT'),
                          (b'*1\r\n$-1\r\n', b'ERR'), (b'*1\r\n:1\r\n', b'ERR'),
                          (b'*1\r\n$1\r\nabc', b'ERR')):
        assert last_words(gateway, b'ping\r\n' + request).startswith(b'+PONG\r\n-%s Protocol error' % code)


def test_a_client_may_send_a_long_pipeline_before_it_reads(cluster):
    _, gateway = start(cluster, names='a')
    redis, key = gateway.connect(), 'k' * 1000
    assert redis('set', key, key) == 'OK'
    redis.send(*[['get', key]] * 20000, ['incr', 'n'])
    redis.socket.shutdown(socket.SHUT_WR)
    assert redis.file.read() == b'$1000\r\n%s\r\n' % key.encode() * 20000 + b':1\r\n'


def test_a_stop_answers_the_commands_in_progress_also_over_tls(cluster):
    (node,), _ = start(cluster, names='a')
    authority = Authority(cluster.directory)
    own = authority.issue()
    gateway = add_gateway(cluster, [node], '--serve-certificate-file', own.file, '--serve-key-file', own.key)
    assert 'TLS' in gateway.start().connect()('ping')
    redis = gateway.connect(authority.context())
    assert redis('incr', 'n') == 1
    node.pause()
    redis.send(['ping'], *[['incr', 'n']] * 10)
    assert redis.receive() == 'PONG'
    gateway.fate = signal.SIGTERM
    gateway.process.terminate()
    node.resume()
    assert [redis.receive() for _ in range(10)] == list(range(2, 12))
    with contextlib.suppress(ssl.SSLError):
        assert redis.file.read() == b''
    assert gateway.wait_ended() == 0
