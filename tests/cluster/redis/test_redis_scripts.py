# SPDX-License-Identifier: Apache-2.0
"""Lua scripts are atomic, keep to one key, and are contained. test_redis_answers.py compares their
answers with those of Redis."""
import concurrent.futures
import hashlib

import pytest

from harness.cluster import wait_until, wait_voting
from harness.redis_port import Error, add_gateway, start, start_original
from harness.tokens import start_with_tokens

WRITE = "redis.call('set', KEYS[1], 'changed') "
# It reads and then writes, so it would lose counts if it were not atomic.
COUNT = '''local n = (redis.call('get', KEYS[1]) or 0) + 1
           redis.call('set', KEYS[1], n, 'keepttl')
           return n'''
RUNAWAYS = [
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    'xpcall(error, function() while true do end end)',
    "while true do redis.pcall('append', KEYS[1], '') end",
    "string.find(string.rep('a', 300), string.rep('a*', 30) .. 'b')",
    "string.gsub(string.rep('(', 300000), '%b()', '')",
    "local a = string.rep('a', 200000) string.find(a .. a .. a .. a, a .. 'b', 1, true)",
    "table.insert({}, -2^31 + 9, 1)",
    "local a, t = string.rep('a', 300000), {} for i = 1, 30000 do t[i] = a end table.sort(t)",
    "local s = 'a' while true do s = s .. s end",
    "local s = 'a' pcall(function() while true do s = s .. s end end) return 1",
    "string.rep('a', 2^31 - 1)",
    "string.match(string.rep('a', 300000), string.rep('a?', 300000))",
    'local t = {} t[1] = t return t',
    'local t = {} for i = 1, 40 do t = {t, t} end return t',
    "redis.call('setrange', KEYS[1], 6000000, 'x')",
    "redis.call('setrange', KEYS[1], 900000, 'x') local k = {} for i = 1, 7000 do k[i] = KEYS[1] end "
    "redis.call('mget', unpack(k))"]


def sha(script):
    return hashlib.sha1(script.encode()).hexdigest()


def processor_ms(process):
    with open(f'/proc/{process.pid}/schedstat') as file:
        return int(file.read().split()[0]) / 1e6


def test_scripts_are_atomic_through_two_gateways_while_a_node_is_killed(cluster):
    nodes, first = start(cluster)
    gateways, counts = (first, add_gateway(cluster, nodes).start()), []
    assert first.connect()('set', 'n', 0, 'ex', 1000) == 'OK'
    expires_ms = nodes[0].call('register_get', 'redis', 'n')['expires_ms']

    def count(number):
        redis = gateways[number % 2].connect()
        for _ in range(20):
            counts.extend(redis.pipeline(['eval', COUNT, 1, 'n'], 'incr n', ['evalsha', sha(COUNT), 1, 'n']))
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        workers = [pool.submit(count, number) for number in range(8)]
        wait_until('the counter grows', lambda: len(counts) > 50)
        nodes[1].kill()
    for worker in workers:
        worker.result()
    errors = [each.code for each in counts if isinstance(each, Error)]
    numbers = [each for each in counts if not isinstance(each, Error)]
    stored = nodes[0].call('register_get', 'redis', 'n')
    assert set(errors) <= {'UNKNOWN', 'UNAVAILABLE'} and len(set(numbers)) == len(numbers) > 400, errors
    assert max(numbers) <= int(stored['value']) <= len(numbers) + errors.count('UNKNOWN')
    assert stored['expires_ms'] == expires_ms


def test_scripts_that_wait_for_one_key_share_a_write(cluster):
    (node,), gateway = start(cluster, names='a')
    redis = gateway.connect()
    assert redis('eval', COUNT, 1, 'n') == 1
    before = node.call('register_get', 'redis', 'n')['version']
    assert redis.pipeline(*[['evalsha', sha(COUNT), 1, 'n']] * 500) == list(range(2, 502))
    assert node.call('register_get', 'redis', 'n')['version'] - before < 100


def test_a_script_that_goes_beyond_its_key_changes_nothing(cluster):
    _, gateway = start(cluster, '--redis-non-atomic', names='a')
    redis = gateway.connect()
    for script, cause in (("redis.call('set', KEYS[2], 1)", "also uses 'other'"),
                          ("redis.pcall('get', 'other') return 1", "also uses 'other'"),
                          ("pcall(redis.call, 'del', KEYS[1], KEYS[2]) return 1", 'only KEYS[1]'),
                          ("redis.pcall('hset', KEYS[1], 'f', 1)", "cannot call 'hset'"),
                          ("redis.call('flushall')", "cannot call 'flushall'"),
                          ("redis.call('eval', 'return 1', 0)", "cannot call 'eval'"),
                          ('return cjson.encode(1)', "no 'cjson'")):
        _, _, refusal, *rest = redis.pipeline(
            'set k a', 'append k b', ['eval', WRITE + script, 2, 'k', 'other'], 'append k c', 'mget k other')
        assert refusal.code == 'UNSUPPORTED' and cause in refusal and rest == [3, [b'abc', None]], refusal
    assert 'as KEYS[1]' in redis('eval', "return redis.call('get', 'k')", 0)
    assert redis('eval', "return redis.call('get', KEYS[1]) .. KEYS[2]", 2, 'k', 'other') == b'abcother'


def test_scripts_reach_nothing_outside_and_leave_nothing_behind(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    names = redis('eval', 'local t = {} for name in pairs(_G) do t[#t + 1] = name end return t', 0)
    assert {name.decode() for name in names} == set(
        '_G _VERSION ARGV KEYS assert collectgarbage error gcinfo getmetatable ipairs math next pairs pcall '
        'rawequal rawget rawset redis select server setmetatable string table tonumber tostring type unpack '
        'xpcall'.split())
    assert redis('eval', 'return type(string.dump)', 0) == b'nil'
    assert 'stack overflow' in redis('eval', 'local function f() return 1 + f() end return f()', 0)
    assert 'stack overflow' in redis('eval', "local function f() return (('a'):gsub('a', f)) end f()", 0)
    spoil = "rawset(_G, 'left', 1) getmetatable('').__index.len = nil redis.call = nil math.randomseed(1)"
    probe = "return {rawget(_G, 'left') or 0, ('ab'):len(), redis.call('echo', 'x'), math.random(2^30)}"
    _, first, _, second = redis.pipeline(*[['eval', spoil, 0], ['eval', probe, 0]] * 2)
    assert first[:3] == second[:3] == [0, 2, b'x'] and first[3] != second[3]
    assert redis.pipeline(['eval', "return {ok = 'a\\r\\n+b'}", 0], 'ping') == ['a  +b', 'PONG']
    # It leaves 20 MB of garbage, in strings of growing sizes.
    grow = "local s = '' for i = 1, 40 do s = s .. ARGV[1] end return #s"
    assert redis('eval', grow, 0, bytes(25000)) == 10**6


def test_a_script_that_runs_away_fails_alone(cluster):
    _, gateway = start(cluster, names='a')
    assert gateway.connect()('eval', COUNT, 1, 'n') == 1
    for number, script in enumerate(RUNAWAYS, 2):
        before_ms = processor_ms(gateway.process)
        refusal, count = gateway.connect().pipeline(['eval', WRITE + script, 1, 'n'], ['eval', COUNT, 1, 'n'])
        assert refusal.code == 'LIMIT' and count == number, (script, refusal, count)
        assert processor_ms(gateway.process) - before_ms < 500, script
    redis = gateway.connect()
    assert '8 MiB' in redis('eval', '', 0, bytes(9 << 20))
    results = redis.pipeline('multi', *[['eval', RUNAWAYS[0], 1, 'k']] * 1000, 'incr k', 'exec')[-1]
    assert {each.code for each in results[:-1]} == {'LIMIT'} and results[-1] == 1


def test_other_clients_overtake_a_pipeline_of_runaways(cluster):
    _, gateway = start(cluster, names='a')
    wild, tame = gateway.connect(), gateway.connect()
    mark = "return redis.call('incr', KEYS[1])"
    wild.send(*[['eval', RUNAWAYS[0], 1, 'n'], ['eval', mark, 1, 'n']] * 16)
    assert wild.receive().code == 'LIMIT'
    assert int(tame('eval', "return redis.call('get', KEYS[1])", 1, 'n') or 0) < 12
    counts = [wild.receive() for _ in range(31)][::2]
    assert counts == list(range(1, 17)), counts


@pytest.mark.nightly
def test_a_short_script_gets_its_turn_among_runaways_on_new_connections(cluster):
    _, gateway = start(cluster, names='a')
    workers, ended = 8, []

    def run_away(number):
        while len(ended) < 8 * workers:
            redis = gateway.connect()
            ended.append(redis('eval', RUNAWAYS[0], 1, f'job {number}').code)
            redis.close()

    def most_overtakers(number):
        redis, most = gateway.connect(), 0
        while (before := len(ended)) < 8 * workers and not any(each.done() for each in wild):
            assert redis('eval', 'return 1', 1, f'limit {number}') == 1
            most = max(most, len(ended) - before)
        return most
    with concurrent.futures.ThreadPoolExecutor(2 * workers) as pool:
        wild = [pool.submit(run_away, number) for number in range(workers)]
        assert max(pool.map(most_overtakers, range(workers))) <= 4 * workers
    assert not any(each.result() for each in wild) and set(ended) == {'LIMIT'}


def test_the_cache_is_bounded_and_each_token_has_its_own_scripts(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    wait_voting(nodes)
    gateway = add_gateway(cluster, nodes, '--redis-bucket', 'sessions.web').start()
    app, reader, stranger = (gateway.connect() for _ in range(3))
    assert app('auth', tokens.tokens['app']) == reader('auth', tokens.tokens['reader']) == 'OK'
    assert app('script', 'load', COUNT) == sha(COUNT).encode()
    assert reader.pipeline(['script', 'exists', sha(COUNT)], 'script flush') == [[0], 'OK']
    assert app('evalsha', sha(COUNT).upper(), 1, 'n') == 1
    assert reader('eval', COUNT, 1, 'n').code == 'NOPERM'
    assert reader('eval', "return redis.call('get', KEYS[1])", 1, 'n') == b'1'
    assert stranger('ping') == 'PONG'
    for command in ['eval', 'return 1', 0], ['script', 'load', 'return 1'], ['script', 'flush'], ['time']:
        assert stranger(*command).code == 'NOAUTH'
    for scripts in [f'return {i}' for i in range(1100)], [f'return {i}' + ' ' * 60000 for i in range(40)]:
        app.pipeline(*(['script', 'load', script] for script in scripts))
        assert app('script', 'exists', sha(scripts[0]), sha(scripts[-1])) == [0, 1]
    assert app('evalsha', sha(COUNT), 1, 'n').code == 'NOSCRIPT'


def test_loaded_scripts_outlast_those_that_came_by_eval(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()
    loaded, promoted, one_off = scripts = [f'return "{name}"' for name in 'abc']
    redis.pipeline(['script', 'load', loaded], *(['eval', script, 0] for script in scripts),
                   ['script', 'load', promoted])
    for others in [f'return {i}' for i in range(1100)], [f'return {i}' + ' ' * 60000 for i in range(40)]:
        redis.pipeline(*(['eval', script, 0] for script in others))
        assert redis('script', 'exists', *map(sha, (loaded, promoted, one_off, others[0]))) == [1, 1, 0, 0]
    assert redis('script', 'flush') == 'OK'
    assert redis('script', 'exists', sha(loaded), sha(others[-1])) == [0, 0]


def test_scripts_are_loaded_and_checked_as_by_the_original(cluster):
    original = start_original(cluster).connect()
    redis = start(cluster, names='a')[1].connect()
    options = ('', 'flags=', 'flags=allow-oom,no-writes\r', ' flags=no-cluster\tflags="allow-stale"',
               'flags=no-write', 'flags=no-writes2', 'no-writes', 'name=x')
    commands = [*(['script', 'load', f'#!lua {each}\nreturn 1'] for each in options),
                ['script', 'load', '#!lua'], 'multi', ['script', 'load', COUNT],
                ['script', 'exists', sha(COUNT), 'short'], ['evalsha', sha(COUNT), 1, 'n'], 'exec']
    assert redis.pipeline(*commands) == original.pipeline(*commands)


def test_the_guards_keep_scripts_away_from_the_faults_of_lua(cluster):
    _, gateway = start(cluster, names='a')
    redis = gateway.connect()

    def run(script):
        return redis('eval', script, 0)
    longest = 'return [{0}[x]{0}]'.format('=' * 32762)
    assert len(longest) == 64 << 10 and run(longest) == b'x'
    assert '64 KiB' in run(longest + ' ') and '64 KiB' in redis('script', 'load', longest + ' ')
    bytecode = b'\x1bLuaQ\0\1\4\10\4\10\0'
    assert 'bytecode' in run(bytecode) and 'unexpected symbol' in run(b'#!lua\n' + bytecode)
    for name in 'load loadstring newproxy getfenv setfenv debug bit cjson cmsgpack struct'.split():
        assert f"'{name}'" in run(f'return type({name})')
    assert run("return select('#', unpack({}, 1, 7000))") == 7000
    for bounds in '-2^31, 2^31 - 1', '0, 2^31 - 1', '1, 2^31 - 1', '-2^31':
        assert 'too many results' in run(f'return unpack({{1, 2, 3}}, {bounds})')
    for name in 'find', 'match', 'gsub', 'gmatch', 'gfind':
        assert run(f"string.{name}(('a'):rep(2048), ('a?'):rep(2048), 1) return 1") == 1
        assert '4096 bytes' in run(f"('a'):{name}(('a'):rep(4097), 1)")
    assert '64 tables' in run('local t = {} for i = 1, 100 do t = {t} end return t')
    # The collector runs while these strings are parsed, and must leave the script's name alone.
    strings = ','.join(f"'{number:012}'" for number in range(4000))
    assert 'user_script:2: late' in run(f"local t = {{{strings}}}\nlocal function f() error('late') end f()")
    for script in r"error('a\r\n+b')", r"return redis.error_reply('a\r\n+b')":
        assert '+b' in run(script) and redis('ping') == 'PONG'


def test_a_flag_switches_scripts_off(cluster):
    _, gateway = start(cluster, '--redis-no-scripts', names='a')
    redis = gateway.connect()
    for command in (['eval', COUNT, 1, 'n'], ['eval_ro', 'return 1', 0], ['evalsha', sha(COUNT), 1, 'n'],
                    ['evalsha_ro', sha(COUNT), 0], ['script', 'load', 'no Lua']):
        refusal = redis(*command)
        assert refusal.code == 'UNSUPPORTED' and '--redis-no-scripts' in refusal
        assert redis.pipeline('multi', 'incr n', command, 'exec')[-1].code == 'EXECABORT'
    assert redis('incr', 'n') == 1
