# SPDX-License-Identifier: Apache-2.0
"""Random commands get the same answers from the gateway as from Valkey, or from Debian's Redis.

REDIS_SEED and REDIS_ROUNDS choose another run. The differences in use/redis.md are avoided here: stored
numbers have no leading zeroes, and expiries lie far apart, because no two clocks agree."""
import os
import random
import re
import time

from harness.cluster import run
from harness.redis_port import Error, start, start_original

KEYS = [b'a', b'b', b'ab', b'c\r\n\0\xff', b'[x]*']
INTEGERS = [0, 1, -1, 7, -20, 2**40, 2**62, 2**63 - 1, 2**63 - 2, -2**63, -2**63 + 1]
ODD = ['', ' ', 'x', '1 ', ' 1', '+1', '1.0', '-', '--1', 2**63, -2**63 - 1, b'1\0', b'\r\n', 'nx', 'get']
FLOATS = ['1.5', '-1.5', '3e2', '1e-20', '.5', '5.', '1e4000', '1e5000', 'inf', '-inf', 'nan', '0x10', '1e']
PATTERNS = ['*', 'a*', '*b', '?', '??', '[ab]', '[^a]*', '[a-c]*', '[c-a]', r'\[x\]\*', '[[]*', 'a[', '[',
            '[]', '[^', r'[\]', '\\', '**b*', 'c*\xff', '', '[a-', '*[a-]', 'a\\b']
STEP_S = 1000  # between two expiries
UNITS = {'ex': 1, 'px': 1000, 'exat': 1, 'pxat': 1000, 'expire': 1, 'pexpire': 1000, 'expireat': 1,
         'pexpireat': 1000, 'setex': 1, 'psetex': 1000}
SLACK = {'ttl': 30, 'pttl': 30000, 'expiretime': 30, 'pexpiretime': 30000}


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

    def for_keys(self, keys):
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
            ['getex', key, *self.options([*times, 'persist'])],
            [self.pick(['get', 'get', 'getdel', 'strlen', 'type', 'persist']), key],
            [self.pick(list(SLACK)), key],
            [self.pick(['incr', 'decr']), key],
            [self.pick(['incrby', 'decrby']), key, self.integer()],
            ['incrbyfloat', key, self.value()],
            [self.pick(['mget', 'exists', 'del', 'unlink']), *some],
            ['mset', *(word for each in some for word in (each, self.value()))],
            [expiring, key, self.time(expiring), *self.options(['nx', 'xx', 'gt', 'lt'])]])

    def spoiled(self, words):
        """Keeps the keys, so that a transaction still has only one."""
        if self.rarely() and words[0] not in ('mget', 'exists', 'del', 'unlink'):
            return self.pick([words[:-1], [*words, 'x']])
        return words

    def other(self):
        return self.pick([
            ['keys', self.pick(PATTERNS)], ['scan', 0, 'match', self.pick(PATTERNS), 'count', 1000],
            ['scan', self.pick([0, 'x']), self.pick(['count', 'x']), self.pick([0, -1, 'x'])],
            ['dbsize'], ['flushdb', *self.options(['sync', 'x'])], ['select', self.pick([0, 0, 1, 16, -1])],
            ['ping'], ['ping', self.value()], ['echo', self.value()], ['exec'], ['discard'], ['unwatch'],
            ['hello', self.pick([2, 3, 3, 4, 'x'])], ['client', 'setname', self.pick(['n', 'a b', ''])],
            ['client', 'getname'], ['reset'], ['nothing', 1]])

    def transaction(self):
        key = [self.pick(KEYS)]
        before = [['watch', *key], *(self.for_keys(key) for _ in range(self.pick([0, 0, 1, 2])))]
        inside = [self.spoiled(self.pick([self.for_keys(key)] * 9 + [['ping'], ['unwatch']]))
                  for _ in range(self.pick([0, 1, 2, 4]))]
        return [*self.pick([[], before]), ['multi'], *inside, ['discard' if self.rarely() else 'exec']]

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
        both = re.match("ERR unknown command '.*?'|ERR wrong number of arguments for '\\w+", ours)
        return isinstance(theirs, Error) and (ours == theirs or both and theirs.startswith(both[0]))
    if type(ours) is not type(theirs) or ours is None:
        return False
    if name in SLACK and isinstance(ours, int):
        return min(ours, theirs) >= 0 and abs(ours - theirs) <= SLACK[name]
    if name == 'exec':
        return len(ours) == len(theirs) and all(
            one == other or agree(each, one, other, []) for each, one, other in zip(queued, ours, theirs))
    if name == 'scan':
        return ours[0] == theirs[0] and sorted(ours[1]) == sorted(theirs[1])
    return name == 'keys' and sorted(ours) == sorted(theirs) or name == 'hello' and len(ours) == len(theirs)


def compare(cluster, rounds):
    original = start_original(cluster)
    gateway, reference = start(cluster, names='a')[1].connect(), original.connect()
    seed = int(os.environ.get('REDIS_SEED', 1))
    source, history, queued, kinds = Commands(seed, original.is_valkey), [], [], set()
    for _ in range(int(os.environ.get('REDIS_ROUNDS', rounds))):
        commands = [words for words in source.pipeline() if words]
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


def test_random_commands_get_the_answers_of_the_original(cluster):
    compare(cluster, 300)


if __name__ == '__main__':
    run(globals())
