# SPDX-License-Identifier: Apache-2.0
"""Rounds of kills, pauses, wipes, flipped bits and restored backups under a light load, while deleted
keys are purged; `tests/cluster/soak` runs them.

Every read is checked against what was acknowledged. After each round the load stops, and every key
is read once from all its owners. They must agree at this first read, so read repair cannot help.
Other writers share some registers, whose histories must be linearizable."""
import collections
import contextlib
import dataclasses
import itertools
import os
import random
import shutil
import threading
import time

from harness import register_history
from harness.cluster import Client, Refused, wait_until, wait_whole
from harness.loops import add_with_loops
from harness.seeds import SEED

BUCKET = 'soak'
WRITERS = 4
PACE_S = 0.04  # between the writes of one writer
ROUND_S = 50.
QUIET_S = 8.  # from the last fault to the check, which leaves it 2 s of the 10 s that are promised
# Owners' reads and writes overlap, so a read must show every write that was acknowledged before it.
READ = {'r': 2, 'pr': 2, 'timeout_ms': 400}
WRITE = {'w': 2, 'pw': 2, 'timeout_ms': 400}
EVERY_OWNER = {'r': 'all', 'pr': 'all', 'sloppy': False, 'explain': True}
PURGED: dict[tuple[str, int], int] = {}  # by process
# Chooses the faults. Writers draw at their own pace, so sharing their generator would change the order.
FATE = random.Random()


@dataclasses.dataclass
class Key:
    """The values that a key must have, and those that it may have after writes that failed."""
    name: str
    must: set
    may: set = dataclasses.field(default_factory=set)
    changed: float = 0.

    def check(self, answer):
        shown = set(answer['values'])
        lost, revived = self.must - shown, shown - self.must - self.may
        assert not lost, f'{self.name} lost {[value[:30] for value in lost]}'
        assert not revived, f'{self.name} revived {[value[:30] for value in revived]}'
        return shown

    def change(self, client, read=READ, write=WRITE):
        """Replaces or deletes what a read shows, or adds a sibling to it."""
        answer = client.call('get', BUCKET, self.name, read)
        old, new, options = self.check(answer), {new_value()}, {**write, 'context': answer['context']}
        kind, = random.choices(['replace', 'delete', 'sibling'], [6, 3, 1])
        if kind == 'sibling':
            old, options = set(), write
        elif kind == 'delete' and old:
            new = set()
        self.changed = time.monotonic()
        self.must, self.may = self.must - old, self.may | old | new
        client.call('put' if new else 'delete', BUCKET, self.name, *new, options)
        self.must, self.may = self.must | new, self.may - old - new


def new_value():
    return random.randbytes(50 if random.random() < 0.99 else 2000).hex().encode()


class Writer(threading.Thread):
    """Changes keys that no other writer changes. Goes to another node after each failure."""

    def __init__(self, nodes, keys):
        super().__init__(daemon=True)
        self.nodes, self.keys = nodes, keys
        self.over, self.fault, self.acked = threading.Event(), None, 0

    def run(self):
        hot = self.keys[:20]
        while not self.fault and not self.over.wait(PACE_S):
            try:
                with Client(random.choice(self.nodes).client_port, timeout=0.5) as client:
                    while not self.over.wait(PACE_S):
                        random.choice(random.choice([hot, self.keys])).change(client)
                        self.acked += 1
            except (OSError, Refused):
                continue
            except Exception as error:  # pylint: disable=broad-except
                self.fault = error


def wait_recovered(nodes):
    """A write has two sure copies, so only one store at a time may lack data."""
    wait_whole(nodes)
    for node in nodes:
        wait_until(f'{node.name} has recovered', lambda node=node: not any(
            map(node.status().get, ['catching_up', 'unreadable_keys', 'hints_pending',
                                    'register_partitions_waiting'])))


def seed_faults():
    print(f'# TESTS_SEED={SEED}', flush=True)
    FATE.seed(SEED)


def outage(longest_s):
    time.sleep(longest_s * FATE.random() ** 2)


def kill(nodes, longest_s):
    victims = FATE.sample(nodes, FATE.choice([1, 1, 1, 2, 2, len(nodes)]))
    for node in victims:
        assert node.running(), f'{node.name} ended by itself'
        node.kill()
    outage(longest_s)
    return [node.start() for node in victims]


def pause(nodes, longest_s):
    victims = FATE.sample(nodes, FATE.choice([1, 1, 2]))
    for node in victims:
        node.pause()
    outage(longest_s)
    for node in victims:
        node.resume()
    return victims


def wipe(nodes, longest_s):
    wait_recovered(nodes)
    node = FATE.choice(nodes)
    node.kill()
    node.wipe()
    outage(longest_s)
    return [node.start()]


def flip(nodes, _longest_s):
    """Flips bits anywhere in a log. Without its checkpoints the node reads the whole log when it
    starts, so the time to recover does not depend on when a read or the scrub meets the damage."""
    wait_recovered(nodes)
    node = FATE.choice(nodes)
    node.stop()
    for path in list(node.data.rglob('*.index')):
        path.unlink()
    sizes = {path: len(path.read_bytes().rstrip(b'\0')) for path in node.data.rglob('*.log')}
    for path in FATE.choices(list(sizes), list(sizes.values()), k=FATE.choice([1, 3, 20])):
        with open(path, 'r+b') as file:
            offset = FATE.randrange(sizes[path])
            byte, = os.pread(file.fileno(), 1, offset)
            os.pwrite(file.fileno(), bytes([byte ^ 1 << FATE.randrange(8)]), offset)
    return [node.start()]


def restore(nodes, longest_s):
    """Puts back a copy of a store or of a whole data directory. It is often older than a purge."""
    wait_recovered(nodes)
    node = FATE.choice(nodes)
    path, backup = FATE.choice([node.data, node.data / 'store']), node.directory / 'backup'
    node.kill()
    shutil.copytree(path, backup)
    node.start()
    wait_recovered(nodes)
    time.sleep(FATE.uniform(0, longest_s))
    node.kill()
    shutil.rmtree(path)
    backup.rename(path)
    node.start()
    wait_recovered(nodes)
    return [node]


def calm(nodes, longest_s):
    """Purging needs all members for a few epochs."""
    wait_whole(nodes)
    time.sleep(min(longest_s, 3.))
    return []


FAULTS = [kill, pause, wipe, flip, restore, calm]


def in_bursts(node, requests):
    with node.connect() as client:
        for at in range(0, len(requests), 200):
            yield from client.pipeline(requests[at:at + 200])


def check_replicas(node, keys):
    """Returns how many keys have a value."""
    keys, live = sorted(keys, key=lambda key: -key.changed), 0
    for key, answer in zip(keys, in_bursts(node, [('get', BUCKET, key.name, EVERY_OWNER) for key in keys])):
        assert not isinstance(answer, Refused), f'{key.name}: {answer}'
        key.check(answer)
        verdicts = {each['node']: each['verdict'] for each in answer['explain'] if each['role'] == 'owner'}
        assert list(verdicts.values()) in (['answered'] * 3, ['absent'] * 3), (key.name, verdicts)
        live += bool(answer['values'])
    return live


def check_purged(nodes, live):
    """Only the live keys are left, each on its three owners."""
    wait_until('dead keys are purged', lambda: not any(node.status()['purge']['waiting'] for node in nodes))
    wait_until(f'{live} keys are left', lambda: sum(node.status()['keys'] for node in nodes) == 3 * live)


def start(cluster, key_count):
    """Five nodes, one with two loops. Two have room for a few hints only."""
    nodes = add_with_loops(cluster, [1, 1, 1, 1, 2])
    for node, room in zip(nodes, ['2 KiB', '2 KiB', '1 GiB', '1 GiB', '1 GiB']):
        node.settings.update(segment_bytes='1 MiB', hint_bytes_max=room, epoch_ms=300, purge_delay='1 s')
        node.start()
    wait_recovered(nodes)
    keys = [Key(f'k{number}', {new_value()}) for number in range(key_count)]
    for key in keys:
        nodes[0].call('put', BUCKET, key.name, *key.must, {'w': 'all', 'pw': 'all'})
    return nodes, keys


def newly_purged(nodes):
    """Copies of keys, since the last call."""
    before = sum(PURGED.values())
    for node in nodes:
        with contextlib.suppress(OSError, Refused):
            status = node.status()
            PURGED[node.name, status['incarnation']] = status['purge']['purged']
    return sum(PURGED.values()) - before


def one_round(nodes, keys, registers, seconds):
    """Has each kind of fault at least once. Returns how many there were, and how many writes."""
    writers = [Writer(nodes, keys[number::WRITERS]) for number in range(WRITERS)]
    everybody = writers + [register_history.Writer(nodes, registers.histories) for _ in range(WRITERS)]
    for writer in everybody:
        writer.start()
    end, counts = time.monotonic() + seconds, collections.Counter()
    more = iter(lambda: FATE.choice(FAULTS) if time.monotonic() < end else None, None)
    print('#', time.strftime('%H:%M:%S', time.gmtime()), end=' ')
    for fault in itertools.chain(FATE.sample(FAULTS, len(FAULTS)), more):
        time.sleep(FATE.uniform(0.05, 1.))  # often too short to recover from the last fault
        counts['purge'] += newly_purged(nodes)
        victims = fault(nodes, seconds / 5)
        counts[fault.__name__] += 1
        print(fault.__name__, '+'.join(node.name for node in victims), end=', ', flush=True)
    last_fault = time.monotonic()
    for writer in everybody:
        writer.over.set()
    for writer in everybody:
        writer.join()
        assert writer.fault is None, writer.fault
    counts['write'] = sum(writer.acked for writer in writers)
    assert counts['write'] > 0
    wait_whole(nodes)
    nodes[0].call('hold', 600000)  # a purge would make replicas differ for a moment
    time.sleep(max(0., last_fault + QUIET_S - time.monotonic()))
    live = check_replicas(FATE.choice(nodes), keys)
    print(f'all identical by {time.monotonic() - last_fault:.1f} s', flush=True)
    nodes[0].call('hold', 0)
    counts['register write'] = registers.end_round(FATE.choice(nodes))
    assert counts['register write'] > 0
    check_purged(nodes, live + registers.LIVE)
    return counts


def soak(cluster, seconds, key_count):
    seed_faults()
    nodes, keys = start(cluster, key_count)
    registers = register_history.Registers(nodes[0])
    end, counts = time.monotonic() + seconds, collections.Counter()
    while time.monotonic() < end:
        counts += one_round(nodes, keys, registers, min(seconds, ROUND_S))
        counts['round'] += 1
    print('#', ', '.join(f'{count} {name}s' for name, count in sorted(counts.items())))
