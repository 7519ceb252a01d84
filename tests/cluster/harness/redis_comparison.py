# SPDX-License-Identifier: Apache-2.0
"""Sends random commands to two gateways in turn and to Valkey or Debian's Redis, and compares the answers.

REDIS_SEED and REDIS_ROUNDS choose another run. The differences in use/redis.md are avoided here: stored
numbers have no leading zeroes, and expiries lie far apart, because no two clocks agree. Scripts are
compared only with Valkey, because Debian's Redis words their errors differently."""
import hashlib
import os
import random
import re
import time

from harness.redis_port import Error, add_gateway, start, start_original

KEYS = [b'a', b'b', b'ab', b'c\r\n\0\xff', b'[x]*']
INTEGERS = [0, 1, -1, 7, -20, 2**40, 2**62, 2**63 - 1, 2**63 - 2, -2**63, -2**63 + 1]
ODD = ['', ' ', 'x', '1 ', ' 1', '+1', '1.0', '-', '--1', 2**63, -2**63 - 1, b'1\0', b'\r\n', 'nx', 'get']
FLOATS = ['1.5', '-1.5', '3e2', '1e-20', '.5', '5.', '1e4000', '1e5000', 'inf', '-inf', 'nan', '0x10', '1e']
PATTERNS = ['*', 'a*', '*b', '?', '??', '[ab]', '[^a]*', '[a-c]*', '[c-a]', r'\[x\]\*', '[[]*', 'a[', '[',
            '[]', '[^', r'[\]', '\\', '**b*', 'c*\xff', '', '[a-', '*[a-]', 'a\\b']
SEVERAL_KEYS = 'mget', 'exists', 'del', 'unlink'
STEP_S = 1000  # between two expiries
UNITS = {'ex': 1, 'px': 1000, 'exat': 1, 'pxat': 1000, 'expire': 1, 'pexpire': 1000, 'expireat': 1,
         'pexpireat': 1000, 'setex': 1, 'psetex': 1000}
SLACK = {'ttl': 30, 'pttl': 30000, 'expiretime': 30, 'pexpiretime': 30000}

CALL = 'redis.%s(ARGV[1], KEYS[1], unpack(ARGV, 2))'
# These run one random command on the key.
CALLERS = [f'return {CALL % "call"}', f'return {CALL % "pcall"}',
           f'return {{pcall(function() {CALL % "call"} end)}}',
           f'local a = {CALL % "pcall"} return {{type(a), a, redis.call("get", KEYS[1])}}',
           f'redis.setresp(3) return {{type({CALL % "pcall"})}}', f'{CALL % "call"} error("afterwards")',
           f'#!lua flags=no-writes\nreturn {CALL % "call"}']
EXPRESSIONS = """
    nil; true; false; 0; -3.9; 2^53; 1e30; 0/0; 'a\\0b'; ''; KEYS; ARGV; #ARGV; type; {}; {1, nil, 2};
    {{{1}}, 'x'}; {ok = 'a\\nb'}; {err = 'MY fault'}; {ok = 1}; {1, 2, x = 3}; {double = 1.5};
    {map = {a = 1}}; {set = {a = 1}};
    {big_number = '12'}; {verbatim_string = {format = 'txt', string = 'a'}}; redis.error_reply('x');
    redis.error_reply('-MY fault'); redis.status_reply('FINE'); redis.status_reply(1); redis.sha1hex(ARGV[1]);
    redis.call('echo', 0.1); redis.call('echo', 1e15); redis.call('echo', -7); redis.call('echo', 1/3);
    redis.call('ping'); redis.pcall('get'); redis.pcall(); redis.pcall('get', {}); #redis.call('time');
    redis.call('mget', KEYS[1], KEYS[1]); redis.setresp(3); redis.setresp(4); redis.replicate_commands();
    redis.log(redis.LOG_DEBUG, 'x'); tonumber(ARGV[1]); tostring(2^53); ARGV[1] + 1; ARGV[1]:rep(2):upper();
    string.format('%5.2f %q', 1.5, ARGV[1]); ARGV[1]:find('%d+'); ARGV[1]:gsub('.', '%0%0'); math.floor(-1.5);
    table.concat(ARGV, ','); select('#', unpack(ARGV)); pcall(error, {err = 'E x'}); pcall(error); error('x');
    error({err = 'MY fault'}); nothing; 1 + {}; (""".split(';')


class Commands:
    def __init__(self, seed, is_valkey):
        self.random = random.Random(seed)
        self.pick = self.random.choice
        self.is_valkey = is_valkey
        self.steps = []

    def rarely(self):
        return self.random.random() < .08

    def value(self):
        return self.pick(self.pick([INTEGERS, INTEGERS, ODD, FLOATS]))

    def integer(self):
        return self.pick([*ODD, '01', '-0'] if self.rarely() else INTEGERS)

    def time(self, name, odd=True):
        if odd and self.rarely():
            return self.pick([*ODD, 0, -1, -2**63, 2**63 - 1 if UNITS[name] == 1 or name[-1] != 't' else 0])
        self.steps = self.steps or self.random.sample(range(1, 100000), 99999)
        seconds = self.steps.pop() * STEP_S * (-1 if odd and self.rarely() else 1)
        return (seconds + int(time.time()) * name.endswith('at')) * UNITS[name]

    def options(self, names):
        """Redis 7 stores a key that has expired already, and checks the time of GETEX late."""
        words = []
        for name in self.random.choices(names, k=self.pick([0, 1, 1, 1, 2, 2, 3])):
            words.append(self.pick([name, name.upper()]))
            words += [self.time(name, odd=self.is_valkey)] if name in UNITS else []
            words += [self.value()] if name == 'ifeq' else []
        return words

    def script(self, key):
        if self.random.random() < .5:
            words = self.plain([key])
            while words[0] in (*SLACK, 'mset', 'msetnx') or len(words) > 2 and words[0] in SEVERAL_KEYS:
                words = self.plain([key])
            source, arguments = self.pick(CALLERS), [words[0], *words[2:]]
        else:
            some = ', '.join(map(str.strip, self.random.choices(EXPRESSIONS, k=self.pick([1, 1, 3]))))
            source, arguments = self.pick(['return %s', 'return {%s}']) % some, [self.value()]
        name = self.pick(['eval'] * 5 + ['eval_ro', 'evalsha', 'evalsha_ro'])
        first = hashlib.sha1(source.encode()).hexdigest() if 'sha' in name else source
        return [name, first, self.pick([-1, 99, 'x']) if self.rarely() else 1, key, *arguments]

    def for_keys(self, keys):
        if self.is_valkey and self.random.random() < .3:
            return self.script(self.pick(keys))
        return self.plain(keys)

    def plain(self, keys):
        key, times = self.pick(keys), ['ex', 'px', 'exat', 'pxat']
        some = self.random.choices(keys, k=self.pick([1, 2, 4]))
        expiring = self.pick(['expire', 'pexpire', 'expireat', 'pexpireat'])
        setex = self.pick(['setex', 'psetex'])
        return self.pick([
            ['set', key, self.value()],
            *2 * [['set', key, self.value(),
                   *self.options([*times, 'nx', 'xx', 'get', 'keepttl'] + ['ifeq'] * self.is_valkey)]],
            [self.pick(['setnx', 'getset'] + ['delifeq'] * self.is_valkey), key, self.value()],
            [setex, key, self.time(setex), self.value()],
            ['append', key, self.pick(['', 'e1', '.5', 'x'])],
            ['getrange', key, *(self.pick([self.integer(), self.random.randint(-5, 5)]) for _ in 'ab')],
            ['setrange', key, self.pick([1, 2, 30, -1, 'x']), self.pick(['', 'x', 'e1'])],
            ['getex', key, *self.options([*times, 'persist'])],
            [self.pick(['get', 'get', 'getdel', 'strlen', 'type', 'persist']), key],
            [self.pick(list(SLACK)), key],
            [self.pick(['incr', 'decr']), key],
            [self.pick(['incrby', 'decrby']), key, self.integer()],
            ['incrbyfloat', key, self.value()],
            [self.pick(SEVERAL_KEYS), *some],
            [self.pick(['mset', 'msetnx']), *(word for each in some for word in (each, self.value()))],
            [expiring, key, self.time(expiring), *self.options(['nx', 'xx', 'gt', 'lt'])]])

    def spoiled(self, words):
        """Keeps the keys of a script, which may have only one."""
        if self.rarely() and not any(word in SEVERAL_KEYS for word in words[1:]):
            return self.pick([words[:-1], [*words, 'x']])
        return words

    def other(self):
        return self.pick([
            ['keys', self.pick(PATTERNS)], ['scan', 0, 'match', self.pick(PATTERNS), 'count', 1000],
            ['scan', self.pick([0, 'x']), self.pick(['count', 'x']), self.pick([0, -1, 'x'])],
            ['dbsize'], ['flushdb', *self.options(['sync', 'x'])], ['select', self.pick([0, 0, 1, 16, -1])],
            ['ping'], ['ping', self.value()], ['echo', self.value()], ['exec'], ['discard'], ['unwatch'],
            ['hello', self.pick([2, 3, 3, 4, 'x'])], ['client', 'setname', self.pick(['n', 'a b', ''])],
            ['client', 'getname'], ['reset'], ['nothing', 1], ['flushall', *self.options(['async', 'x'])],
            ['time'], ['script', 'load', self.pick(CALLERS)], ['script', 'flush'],
            ['script', 'exists', *(hashlib.sha1(each.encode()).hexdigest() for each in CALLERS)]])

    def transaction(self):
        keys = self.random.sample(KEYS, self.pick([1, 2, 4]))
        watched = self.random.choices(self.pick([keys, KEYS]), k=self.pick([1, 1, 3]))
        before = [['watch', *watched], *(self.for_keys(keys) for _ in range(self.pick([0, 0, 1, 2])))]
        inside = [self.spoiled(self.pick([self.for_keys(keys)] * 9 + [['ping'], ['unwatch']]))
                  for _ in range(self.pick([0, 1, 2, 4]))]
        # The gateway caches a script when it is queued, and Valkey only if the transaction runs.
        loads = [['script', 'load', words[1]] for words in inside if words[:1] in (['eval'], ['eval_ro'])]
        last = ['discard' if self.rarely() else 'exec']
        return [*loads, *self.pick([[], before]), ['multi'], *inside, last]

    def pipeline(self):
        keys, commands = self.pick([KEYS, KEYS[:1]]), []
        for _ in range(self.pick([1, 1, 1, 3, 20])):
            if self.rarely():
                commands += self.transaction()
            else:
                commands.append(self.other() if self.rarely() else self.spoiled(self.for_keys(keys)))
        return commands


def agree(words, ours, theirs, queued):
    """For answers whose bytes differ."""
    name = words[0] if words else ''
    if isinstance(ours, Error):
        if ours.startswith('UNSUPPORTED unknown command'):  # we cannot tell whether Redis has it
            ours = ours.replace('UNSUPPORTED', 'ERR')
        both = re.match("ERR unknown command '.*?'|ERR wrong number of arguments for '\\w+|NOSCRIPT", ours)
        return isinstance(theirs, Error) and (ours == theirs or both and theirs.startswith(both[0]))
    if type(ours) is not type(theirs) or ours is None:
        return False
    if name in SLACK and isinstance(ours, int):
        return min(ours, theirs) >= 0 and abs(ours - theirs) <= SLACK[name]
    if name == 'exec':
        return len(ours) == len(theirs) and all(
            one == other or agree(each, one, other, []) for each, one, other in zip(queued, ours, theirs))
    if name == 'time':
        return abs(int(ours[0]) - int(theirs[0])) <= SLACK['ttl'] and int(ours[1]) < 10**6
    if name == 'scan':
        return ours[0] == theirs[0] and sorted(ours[1]) == sorted(theirs[1])
    return name == 'keys' and sorted(ours) == sorted(theirs) or name == 'hello' and len(ours) == len(theirs)


def compare(cluster, rounds):
    original = start_original(cluster)
    nodes, first = start(cluster, names='a')
    gateways = first, add_gateway(cluster, nodes).start()
    links = [(gateway.connect(), original.connect()) for gateway in gateways]
    seed = int(os.environ.get('REDIS_SEED', 1))
    source, history, queued, kinds = Commands(seed, original.is_valkey), [], [], set()
    for _ in range(int(os.environ.get('REDIS_ROUNDS', rounds))):
        commands = [words for words in source.pipeline() if words]
        if source.rarely():  # Each gateway has its own cache of scripts, and the original only one.
            links.reverse()
            commands.insert(0, ['script', 'flush'])
        gateway, reference = links[0]
        gateway.send(*commands)
        reference.send(*commands)
        for words in commands:
            ours, theirs = gateway.receive(), reference.receive()
            history.append(f'{words} -> {str(ours)[:200]}')
            assert gateway.raw == reference.raw or agree(words, ours, theirs, queued), \
                '\n'.join([f'seed {seed}: the original answers {str(theirs)[:200]}', *history[:-12:-1]])
            queued = [*queued, words] if ours == 'QUEUED' else [] if words[0] == 'multi' else queued
            kinds.add((words[0], type(ours)))
    assert len(kinds) > 80, kinds
