# SPDX-License-Identifier: Apache-2.0
"""Draws a small case for real processes from a seed: a way in, a world, a workload, at most one
disturbance, and usually a bystander. Some cases also have callers that cancel, or a node whose disk is full.
side_by_side.py runs them.

The cases leave the processor nearly idle, so that a busy machine does not decide their result. Their calls
are slow because they wait for the network or for a disk."""
import dataclasses
import itertools
import random
from typing import Any

LIBRARIES = 'libshoal', 'Python', 'Node.js', 'Go'
WAYS = *LIBRARIES, 'HTTP', 'Redis'
PLAIN_WRITES = 'put', 'overwrite', 'lww', 'delete', 'add', 'put_many'
PLAIN_READS = 'get', 'get_many', 'scan'
REGISTER_CALLS = 'register', 'register_get', 'register_add'
REDIS_CALLS = *REGISTER_CALLS, 'delete', 'get_many', 'put_many'
# Gets and overwrites are the commonest calls of real programs, so they are drawn more often.
CALLS = *PLAIN_WRITES, *PLAIN_READS, *REGISTER_CALLS, 'get', 'get', 'overwrite'
DEAR_CALLS = 'get_many', 'put_many', 'scan'  # These come at a fifth of the rate.
# A node admits batches by other rules than single keys, so a bystander makes more of them.
BYSTANDER_CALLS = *CALLS, 'get_many', 'get_many', 'put_many'
BYSTANDER_PER_S = 20
HEAVY_SHARE, BYSTANDER_SHARE = 1 / 3, 3 / 4  # The second is of the other cases; all heavy ones have one.
CANCELLING_WAYS = 'Python', 'Go', 'HTTP', 'Redis'
CANCELLING_SHARE, FULL_SHARE = 1 / 2, 1 / 4  # of the cases that are not heavy
HEAVY_BYTES_PER_S = 1_000_000
IMPORT_PER_S, IMPORT_WORKERS, IMPORT_TIMEOUT_MS = 2, 4, 30000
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
    default_consistency: str = 'local_quorum'  # Both versions get these two, whatever their defaults are.
    default_dw: int = 1
    write_ms: int = 0
    has_full_disk: bool = False  # on one node, from before the first call that counts

    def __str__(self) -> str:
        places = f'{self.regions} regions' if self.regions > 1 else f'{self.nodes} nodes'
        writes = f'disk writes of {self.write_ms} ms, ' if self.write_ms else ''
        full = ', one disk is full' if self.has_full_disk else ''
        return (f'{places} {self.round_trip_ms} ms apart, loops = {self.loops}, syncs of {self.sync_ms} ms, '
                f'{writes}clients {self.client_round_trip_ms} ms away{full}, '
                f'default_consistency = {self.default_consistency}, default_dw = {self.default_dw}')


@dataclasses.dataclass(frozen=True)
class Stream:
    """Calls of one kind, in a bucket of their own."""
    call: str
    level: str
    dw: int  # 0: the world's default
    size: int
    keys: int  # 0: each call has a new key
    per_s: float

    def __str__(self) -> str:
        keys = {0: 'new keys', 1: 'one key'}.get(self.keys, f'{self.keys} keys')
        dw = self.dw or 'default'
        return f'{self.per_s:g}/s {self.call} ({keys}, {self.size} B, level {self.level}, dw {dw})'

    def draw_key(self, chance: random.Random, number: int) -> str:
        return f'k{chance.randrange(self.keys) if self.keys else number}'


@dataclasses.dataclass(frozen=True)
class Bystander:
    """A second, modest client in a process of its own. The main workload must not make it suffer."""
    way: str
    stream: Stream
    timeout_ms: int

    def __str__(self) -> str:
        return f'{self.way}, timeout {self.timeout_ms} ms, {self.stream}'


@dataclasses.dataclass(frozen=True)
class Call:
    due_s: float
    stream: int  # its index in all_streams
    client: int
    key: str
    cancel_ms: int = 0  # when its caller gives it up; 0: never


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
    is_heavy: bool = False
    bystander: Bystander | None = None
    cancelled: float = 0  # the share of the main client's calls that their callers give up

    def __str__(self) -> str:
        pool = f', {self.workers} workers' if self.workers else ''
        disturbance = '' if self.disturbance == 'nothing' else f', for {self.disturbed_s:g} s'
        cancels = f', cancels {self.cancelled:.0%} of its calls' if self.cancelled else ''
        return (f'seed {self.seed}: {self.clients} x {self.way}{pool}{cancels}, '
                f'timeout {self.timeout_ms} ms\n'
                f'  world: {self.world}\n'
                f'  calls, {self.arrival}: {"; ".join(map(str, self.streams))}\n'
                f'  bystander: {self.bystander or "none"}\n'
                f'  disturbance: {self.disturbance}{disturbance}')

    @property
    def recovered_s(self) -> float:
        return BEFORE_S + self.disturbed_s + min(self.timeout_ms, DEFAULT_TIMEOUT_MS) / 1000 + RECOVERY_S

    @property
    def all_streams(self) -> tuple[Stream, ...]:
        return (*self.streams, self.bystander.stream) if self.bystander else self.streams

    @property
    def timeouts_ms(self) -> tuple[int, ...]:
        return (self.timeout_ms, self.bystander.timeout_ms) if self.bystander else (self.timeout_ms,)

    def is_bystanders(self, call: Call) -> bool:
        return call.stream == len(self.streams)

    def timeout_ms_of(self, call: Call) -> int:
        return self.timeouts_ms[self.is_bystanders(call)]

    def span_of(self, call: Call) -> str:
        return SPANS[(call.due_s >= BEFORE_S) + (call.due_s >= self.recovered_s)]

    def draw_cancel_ms(self, chance: random.Random, stream: Stream) -> int:
        """The moment may come while the call waits for its turn, while it reads, or while it writes."""
        if self.cancelled and chance.random() < self.cancelled:
            return chance.randint(1, 1 + 4 * wait_ms(self.way, self.world, stream))
        return 0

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
                    key, cancel_ms = stream.draw_key(chance, number), self.draw_cancel_ms(chance, stream)
                    calls.append(Call(at_s // 1 if self.arrival == 'in bursts' else at_s, index,
                                      chance.randrange(self.clients), key, cancel_ms))
        if self.bystander:  # It keeps its pace, whatever the others do.
            stream = self.bystander.stream
            calls += [Call(number / stream.per_s, len(self.streams), 0, stream.draw_key(chance, number))
                      for number in range(int((self.recovered_s + AFTER_S) * stream.per_s))]
        return sorted(calls, key=lambda call: call.due_s)


def draw_defaults(chance: random.Random) -> dict[str, Any]:
    """`none` is the name that all versions have for `sloppy_quorum`."""
    return {'default_consistency': chance.choice(['local_quorum', 'local_quorum', 'none']),
            'default_dw': chance.choice([1, 1, 0])}


def draw_world(chance: random.Random) -> World:
    regions, nodes = chance.choice([(1, 3)] * 5 + [(1, 5), (2, 3)])
    return World(regions, nodes, loops=chance.choice([1, 1, 1, 2]),
                 round_trip_ms=chance.choice([0, 2, 10, 40, 100, 200]),
                 client_round_trip_ms=chance.choice([0, 0, 0, 0, 20, 100]),
                 sync_ms=chance.choice([0, 5, 20, 50, 100, 150]), **draw_defaults(chance))


def draw_stream(chance: random.Random, way: str, per_s: float, calls: tuple[str, ...] = CALLS) -> Stream:
    call = chance.choice(REDIS_CALLS if way == 'Redis' else calls)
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
    syncs = 'get' not in stream.call and stream.call != 'scan' and \
        (is_register or stream.dw > 0 or world.default_dw > 0)
    disk_ms = world.sync_ms * syncs + world.write_ms * (syncs or stream.call in PLAIN_WRITES)
    return world.client_round_trip_ms + world.round_trip_ms * (crosses or is_register) + disk_ms


def draw_timeout_ms(chance: random.Random, way: str, world: World, *streams: Stream) -> int:
    """A generous timeout would hide most harm. But with one that barely fits, chance decides which calls
    are lost. So it has room for three times the least wait, and for six syncs: a write may need two rounds
    or follow another write of its key, and each time it may just miss a sync, which makes four."""
    slower = dataclasses.replace(world, sync_ms=2 * world.sync_ms)
    needed_ms = 3 * max(wait_ms(way, slower, stream) for stream in streams)
    timeouts = [each for each in (500, 1000, 2000, DEFAULT_TIMEOUT_MS) if each >= needed_ms]
    return chance.choice([timeouts[0], *timeouts[:2]])


def draw_streams(chance: random.Random, way: str, arrival: str) -> tuple[Stream, ...]:
    per_s = chance.choice([100, 200, 300])
    if arrival == 'in turns':
        return tuple(draw_stream(chance, way, per_s) for _ in range(2))
    count = chance.choice([1, 1, 2, 3])
    return tuple(draw_stream(chance, way, per_s / count) for _ in range(count))


def draw_light(seed: int, way: str) -> Case:
    """Many small calls."""
    chance = random.Random(seed)
    arrival = chance.choice(['steadily', 'steadily', 'steadily', 'in bursts', 'in turns'])
    while True:
        world, streams = draw_world(chance), draw_streams(chance, way, arrival)
        waits_ms = [wait_ms(way, world, stream) for stream in streams]
        if max(stream.per_s * ms / 1000 for stream, ms in zip(streams, waits_ms)) >= UNDER_WAY_MIN:
            break
    timeout_ms = DEFAULT_TIMEOUT_MS if way == 'Redis' else draw_timeout_ms(chance, way, world, *streams)
    case = Case(seed, way, chance.choice([1, 1, 1, 1, 4]), world, streams, timeout_ms, arrival,
                workers=0 if arrival == 'in bursts' else chance.choice([0] * 6 + [32, 256]),
                disturbance=chance.choice(DISTURBANCES), disturbed_s=chance.choice([0.8, 1.5, 2.5]))
    cancels = way in CANCELLING_WAYS and chance.random() < CANCELLING_SHARE
    return dataclasses.replace(case, cancelled=chance.choice([0.1, 0.3]) if cancels else 0,
                               world=dataclasses.replace(world, has_full_disk=chance.random() < FULL_SHARE))


def draw_heavy(seed: int, way: str) -> Case:
    """A patient application that keeps slow disks busy: with an import, or with large durable writes."""
    chance = random.Random(f'heavy {seed}')
    world = World(1, 3, loops=1, round_trip_ms=chance.choice([0, 2, 10]), client_round_trip_ms=0, sync_ms=5,
                  **draw_defaults(chance))
    if way != 'Redis' and chance.random() < 0.5:
        world = dataclasses.replace(world, write_ms=chance.choice([60, 80]))
        stream = Stream('import', 'default', 0, chance.choice([10, 200]), 0, IMPORT_PER_S)
        timeout_ms, workers = IMPORT_TIMEOUT_MS, IMPORT_WORKERS
    else:
        world = dataclasses.replace(world, sync_ms=chance.choice([300, 450]))
        call = 'register' if way == 'Redis' else chance.choice(['put', 'overwrite', 'lww', 'register'])
        size, dw = chance.choice([20000, 50000]), 0 if call == 'register' else 2
        stream = Stream(call, 'default', dw, size, 0, HEAVY_BYTES_PER_S / size)
        timeout_ms, workers = DEFAULT_TIMEOUT_MS, 0
    return Case(seed, way, 1, world, (stream,), timeout_ms, 'steadily', workers,
                disturbance=chance.choice(['nothing', chance.choice(DISTURBANCES)]), disturbed_s=0.8,
                is_heavy=True)


def draw_bystander(chance: random.Random, world: World) -> Bystander:
    way = chance.choice(LIBRARIES)
    stream = dataclasses.replace(draw_stream(chance, way, 0, BYSTANDER_CALLS), per_s=BYSTANDER_PER_S)
    return Bystander(way, stream, draw_timeout_ms(chance, way, world, stream))


def draw(seed: int) -> Case:
    """Six seeds in a row take the six ways in."""
    chance = random.Random(f'bystander {seed}')
    is_heavy = chance.random() < HEAVY_SHARE
    case = (draw_heavy if is_heavy else draw_light)(seed, WAYS[seed % len(WAYS)])
    if is_heavy or chance.random() < BYSTANDER_SHARE:
        return dataclasses.replace(case, bystander=draw_bystander(chance, case.world))
    return case
