# SPDX-License-Identifier: Apache-2.0
"""One member after another stays away until the others give it up, and then comes back, while
nobody gives a command. `tests/cluster/soak --absences` runs this.

Clients keep writing and deleting keys and registers, and every read is checked as in soak_faults.py.
Tombstones must be purged while the member is away. A member that is cut off also takes writes with
`w: 1`, which must have arrived after its return."""
import collections
import itertools
import pathlib
import random
import sys
import time

from harness import register_history
from harness.cluster import SLOW_S, Refused, wait_until
from harness.faults import Faults
from harness.loops import add_with_loops
from harness.soak_faults import (BUCKET, FATE, WRITERS, Key, Writer, check_purged, check_replicas, new_value,
                                 seed_faults, wait_recovered)

FAST = {'segment_bytes': '1 MiB', 'epoch_ms': 200, 'purge_delay': '500 ms', 'give_up_after': '1 s',
        'io_uring': False}  # faults.c cannot cut a node off that uses io_uring
ALONE = {'w': 1, 'pw': 0}
PATIENCE_S = 3 * SLOW_S
HANG_MS = 35000


def given_up(node):
    """The members that were given up and whose return is not complete, as this node knows them."""
    return {each['name']: each for each in node.epoch()['given_up']}


def is_given_up(victim, others):
    return all(not given_up(node).get(victim.name, {'returned': True})['returned'] for node in others)


def wait_given_up(victim, others):
    wait_until(f'{victim.name} is given up', lambda: is_given_up(victim, others), PATIENCE_S)


def wait_returned(victim, nodes, kept=0):
    def is_back(node):
        status = node.status()
        epoch = status['epoch']
        return status['state'] == 'serving' and epoch and not epoch['given_up'] and not epoch['changing']
    wait_until(f'{victim.name} has returned', lambda: all(map(is_back, nodes)), PATIENCE_S)
    wait_recovered(nodes)
    data = pathlib.Path(victim.settings['data_dir'])
    assert not [*data.rglob('given-up.*'), *data.rglob('deleted.*')]
    assert 'files-vanished' not in victim.log()  # It has moved its old store itself.
    assert len([*data.rglob('aside.*')]) == kept * int(victim.settings.get('loops', 1)), victim.log()


def cut_off(victim):
    """Returns when each loop of the victim knows that it writes alone. Only its first port still answers."""
    loops = victim.status()['loops']

    def new_key(loop):
        while victim.call('locate', 'probes', key := new_value()[:20])['partition'] % loops != loop:
            pass
        return key

    def refuses_others_outright(loop):
        victim.call('put', 'probes', new_key(loop), b'', {**ALONE, 'ttl_ms': 1})
        try:
            victim.call('put', 'probes', new_key(loop), b'', {'w': 2, 'ttl_ms': 1, 'timeout_ms': 500})
        except Refused as error:
            return 'reaches no other member' in error.message
        return False
    victim.faults.only_port = victim.client_port
    wait_until(f'{victim.name} has no links',
               lambda: all([refuses_others_outright(loop) for loop in range(loops)]))


class Absence:
    """Each ailment is a generator. It yields when the others may give the victim up, as often as
    they need, and ends the ailment when `over` is set."""

    def __init__(self, victim, keys):
        self.victim, self.keys, self.over = victim, keys, False

    def last(self):
        while not self.over:
            yield

    def kill(self):
        self.victim.kill()
        yield from self.last()
        self.victim.start()

    def pause(self):
        self.victim.pause()
        yield from self.last()
        self.victim.resume()

    def crash(self):
        chance = random.Random(FATE.random())  # the number of crashes varies, and must not shift later faults
        while not self.over:
            self.victim.kill()
            self.victim.start()
            next_crash = time.monotonic() + chance.uniform(0.2, 1.)
            while not self.over and time.monotonic() < next_crash:
                yield

    def cut(self):
        cut_off(self.victim)
        for _ in range(20):
            key = Key(f'alone-{new_value()[:20].decode()}', {new_value()})
            self.victim.call('put', BUCKET, key.name, *key.must, ALONE)
            self.keys.append(key)
        yield from self.last()
        self.victim.faults.only_port = 0

    def bad_log(self):
        """The node cannot write its log, and stays up."""
        faults = self.victim.faults
        faults.writes_fail, faults.syncs_fail = 1, sys.maxsize
        yield from self.last()
        faults.writes_fail = faults.syncs_fail = 0

    def bad_disk(self):
        """The node cannot replace its small files either. That ends the process, and a supervisor
        starts it again."""
        self.victim.faults.fsyncs_fail = 1
        for _ in self.bad_log():
            self.supervise()
            yield
        self.victim.faults.fsyncs_fail = 0
        wait_until(f'{self.victim.name} serves', lambda: self.supervise() or self.victim.serves(), PATIENCE_S)

    def hang(self):
        """The event loop is stuck in a write for longer than a node may take to stop."""
        self.victim.faults.write_ms = HANG_MS
        yield from self.last()
        self.victim.faults.write_ms = 0

    def supervise(self):
        if not self.victim.running():
            assert self.victim.wait_ended() == 1, self.victim.log_end()
            self.victim.drop_client()
            self.victim.start()


AILMENTS = ['cut', 'kill', 'crash', 'pause', 'bad_log', 'bad_disk']
LONG_AILMENTS = ['hang']  # only for a soak of a minute or more


def count_purged(others):
    return sum(node.status()['purge']['purged'] for node in others)


def one_absence(nodes, keys, ailment):
    victim = FATE.choice([node for node in nodes if ailment != 'cut' or node.settings['loops'] == 1])
    others = [node for node in nodes if node is not victim]
    absence = Absence(victim, keys)
    steps = getattr(absence, ailment)()

    def meanwhile(what, condition):
        wait_until(what, lambda: next(steps) or condition(), PATIENCE_S, steady=True)

    print('#', time.strftime('%H:%M:%S', time.gmtime()), ailment, victim.name, flush=True)
    meanwhile(f'{victim.name} is given up', lambda: is_given_up(victim, others))
    before = count_purged(others)
    meanwhile('tombstones are purged without it', lambda: count_purged(others) > before)
    absence.over = True
    for _ in steps:
        pass
    # A crash at some point of its return. With so short a give_up_after, a slow restart would get it
    # given up again, which may lose the writes that it took alone.
    if ailment != 'cut' and FATE.random() < 0.4:
        time.sleep(FATE.uniform(0, 2))
        victim.kill()
        victim.start()
    wait_returned(victim, nodes)


def one_round(nodes, keys, shared, registers, ailment):
    """The writers change only the `shared` keys. Returns how many writes were acknowledged."""
    writers = [Writer(nodes, shared[number::WRITERS]) for number in range(WRITERS)]
    everybody = writers + [register_history.Writer(nodes, registers.histories) for _ in range(2)]
    for writer in everybody:
        writer.start()
    try:
        one_absence(nodes, keys, ailment)
    finally:
        for writer in everybody:
            writer.over.set()
    for writer in everybody:
        writer.join()
        assert writer.fault is None, writer.fault
    check_all(nodes, keys, registers)
    return sum(writer.acked for writer in writers)


def check_all(nodes, keys, registers):
    """A purge makes the replicas differ for a moment, so the check waits until none is due."""
    def is_level():
        return not any(node.status()['purge']['waiting'] or node.status()['hints_pending'] for node in nodes)
    registers.end_round(FATE.choice(nodes))
    wait_until('nothing waits to be purged or delivered', is_level, PATIENCE_S)
    check_purged(nodes, check_replicas(FATE.choice(nodes), keys) + registers.LIVE)


def soak(cluster, seconds, key_count):
    seed_faults()
    nodes = add_with_loops(cluster, [1, 1, 1, 2])
    for node in nodes:
        node.settings.update(FAST)
        node.faults = Faults(node)
        node.start()
    wait_recovered(nodes)
    keys = [Key(f'k{number}', {new_value()}) for number in range(key_count)]
    for key in keys:
        nodes[0].call('put', BUCKET, key.name, *key.must, {'w': 'all', 'pw': 'all'})
    shared, registers = list(keys), register_history.Registers(nodes[0])
    end, counts = time.monotonic() + seconds, collections.Counter()
    ailments = AILMENTS + (LONG_AILMENTS if seconds >= 60 else [])
    for ailment in itertools.chain.from_iterable(iter(lambda: FATE.sample(ailments, len(ailments)), None)):
        counts['writes'] += one_round(nodes, keys, shared, registers, ailment)
        counts[ailment] += 1
        if time.monotonic() > end:
            break
    assert counts['writes'] > 0
    print('#', ', '.join(f'{name}: {count}' for name, count in sorted(counts.items())))
