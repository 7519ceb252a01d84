# SPDX-License-Identifier: Apache-2.0
"""Draws a small case for real processes from a seed: a way in, a world, a workload and at most one
disturbance. side_by_side.py runs it.

The cases leave the processor nearly idle, so that a busy machine does not decide their result. Their calls
are slow because they wait for the network or for a sync."""
import dataclasses
import itertools
import random

WAYS = 'libshoal', 'Python', 'Node.js', 'Go', 'HTTP', 'Redis'
PLAIN_WRITES = 'put', 'overwrite', 'lww', 'delete', 'add', 'put_many'
PLAIN_READS = 'get', 'get_many', 'scan'
REGISTER_CALLS = 'register', 'register_get', 'register_add'
REDIS_CALLS = *REGISTER_CALLS, 'delete', 'get_many', 'put_many'
# Gets and overwrites are the commonest calls of real programs, so they are drawn more often.
CALLS = *PLAIN_WRITES, *PLAIN_READS, *REGISTER_CALLS, 'get', 'get', 'overwrite'
DEAR_CALLS = 'get_many', 'put_many', 'scan'  # These come at a fifth of the rate.
DEFAULT_TIMEOUT_MS = 5000  # A Redis client cannot name another.
DISTURBANCES = ('nothing', 'one disk stalls', 'all disks stall', 'one node pauses', 'the other nodes pause',
                'one node is killed', 'one site is cut off', 'packets are lost', 'the round trip grows',
                'the rate triples')
BEFORE_S, AFTER_S = 3, 4
RECOVERY_S = 2  # after the disturbance and one timeout
PHASE_S = 2
UNDER_WAY_MIN = 10  # With fewer calls at a time, no window or queue would have anything to decide.
SPANS = 'before', 'during', 'after'


@dataclasses.dataclass(frozen=True)
class World:
    regions: int
    nodes: int  # in each region
    loops: int
    round_trip_ms: int  # between regions, or between the nodes if there is only one
    client_round_trip_ms: int
    sync_ms: int

    def __str__(self) -> str:
        places = f'{self.regions} regions' if self.regions > 1 else f'{self.nodes} nodes'
        return (f'{places} {self.round_trip_ms} ms apart, loops = {self.loops}, syncs of {self.sync_ms} ms, '
                f'clients {self.client_round_trip_ms} ms away')


@dataclasses.dataclass(frozen=True)
class Stream:
    """Calls of one kind, in a bucket of their own."""
    call: str
    level: str
    dw: int
    size: int
    keys: int  # 0: each call has a new key
    per_s: float

    def __str__(self) -> str:
        keys = {0: 'new keys', 1: 'one key'}.get(self.keys, f'{self.keys} keys')
        return f'{self.per_s:g}/s {self.call} ({keys}, {self.size} B, level {self.level}, dw {self.dw})'


@dataclasses.dataclass(frozen=True)
class Call:
    due_s: float
    stream: int
    client: int
    key: str


@dataclasses.dataclass(frozen=True)
class Case:
    seed: int
    way: str
    clients: int
    world: World
    streams: tuple[Stream, ...]
    timeout_ms: int
    arrival: str  # 'steadily', 'in bursts' once a second, or 'in turns' of one stream at a time
    workers: int  # a call is left out while so many are under way; 0: no limit
    disturbance: str
    disturbed_s: float

    def __str__(self) -> str:
        pool = f', {self.workers} workers' if self.workers else ''
        disturbance = '' if self.disturbance == 'nothing' else f', for {self.disturbed_s:g} s'
        return (f'seed {self.seed}: {self.clients} x {self.way}{pool}, timeout {self.timeout_ms} ms\n'
                f'  world: {self.world}\n'
                f'  calls, {self.arrival}: {"; ".join(map(str, self.streams))}\n'
                f'  disturbance: {self.disturbance}{disturbance}')

    @property
    def recovered_s(self) -> float:
        return BEFORE_S + self.disturbed_s + self.timeout_ms / 1000 + RECOVERY_S

    def span_of(self, call: Call) -> str:
        return SPANS[(call.due_s >= BEFORE_S) + (call.due_s >= self.recovered_s)]

    def calls(self) -> list[Call]:
        """All of them, in the order in which they are due."""
        chance, calls = random.Random(f'calls {self.seed}'), []
        for index, stream in enumerate(self.streams):
            at_s = 0.
            for number in itertools.count():
                surges = self.disturbance == 'the rate triples' and 0 <= at_s - BEFORE_S < self.disturbed_s
                at_s += chance.expovariate(stream.per_s * (3 if surges else 1))
                if at_s > self.recovered_s + AFTER_S:
                    break
                if self.arrival != 'in turns' or at_s // PHASE_S % len(self.streams) == index:
                    key = f'k{chance.randrange(stream.keys) if stream.keys else number}'
                    calls.append(Call(at_s // 1 if self.arrival == 'in bursts' else at_s, index,
                                      chance.randrange(self.clients), key))
        return sorted(calls, key=lambda call: call.due_s)


def draw_world(chance: random.Random) -> World:
    regions, nodes = chance.choice([(1, 3)] * 5 + [(1, 5), (2, 3)])
    return World(regions, nodes, loops=chance.choice([1, 1, 1, 2]),
                 round_trip_ms=chance.choice([0, 2, 10, 40, 100, 200]),
                 client_round_trip_ms=chance.choice([0, 0, 0, 0, 20, 100]),
                 sync_ms=chance.choice([0, 5, 20, 50, 100, 150]))


def draw_stream(chance: random.Random, way: str, per_s: float) -> Stream:
    call = chance.choice(REDIS_CALLS if way == 'Redis' else CALLS)
    is_plain = way != 'Redis' and call not in REGISTER_CALLS
    keys = chance.choice([1, 20] if call in PLAIN_READS + ('register_get',) else [1, 1, 20, 0, 0])
    return Stream(call, level=chance.choice(['default', 'default', 'one', 'all']) if is_plain else 'default',
                  dw=chance.choice([0, 2]) if is_plain and call in PLAIN_WRITES else 0,
                  size=chance.choice([10, 10, 200, 1000]),
                  keys=0 if call == 'put' else keys,  # Repeated puts would only pile up siblings.
                  per_s=per_s / 5 if call in DEAR_CALLS else per_s)


def wait_ms(way: str, world: World, stream: Stream) -> int:
    """The least that a call takes. One that reads first, or just misses a sync, takes up to twice as long."""
    is_register = way == 'Redis' or stream.call in REGISTER_CALLS
    crosses = stream.level == 'all' or (world.regions == 1 and (stream.level != 'one' or stream.dw > 0))
    syncs = stream.dw > 0 or (is_register and 'get' not in stream.call)
    return world.client_round_trip_ms + world.round_trip_ms * (crosses or is_register) + world.sync_ms * syncs


def draw_streams(chance: random.Random, way: str, arrival: str) -> tuple[Stream, ...]:
    per_s = chance.choice([100, 200, 300])
    if arrival == 'in turns':
        return tuple(draw_stream(chance, way, per_s) for _ in range(2))
    count = chance.choice([1, 1, 2, 3])
    return tuple(draw_stream(chance, way, per_s / count) for _ in range(count))


def draw(seed: int) -> Case:
    """Six seeds in a row take the six ways in."""
    chance, way = random.Random(seed), WAYS[seed % len(WAYS)]
    arrival = chance.choice(['steadily', 'steadily', 'steadily', 'in bursts', 'in turns'])
    while True:
        world, streams = draw_world(chance), draw_streams(chance, way, arrival)
        waits_ms = [wait_ms(way, world, stream) for stream in streams]
        if max(stream.per_s * ms / 1000 for stream, ms in zip(streams, waits_ms)) >= UNDER_WAY_MIN:
            break
    # A generous timeout would hide most harm, and nobody would choose one that the calls cannot meet.
    timeouts = [each for each in (500, 1000, 2000, DEFAULT_TIMEOUT_MS) if each >= 3 * max(waits_ms)]
    timeout_ms = DEFAULT_TIMEOUT_MS if way == 'Redis' else timeouts[chance.choice([0, 0, 1])]
    return Case(seed, way, chance.choice([1, 1, 1, 1, 4]), world, streams, timeout_ms, arrival,
                workers=0 if arrival == 'in bursts' else chance.choice([0] * 6 + [32, 256]),
                disturbance=chance.choice(DISTURBANCES), disturbed_s=chance.choice([0.8, 1.5, 2.5]))
