# SPDX-License-Identifier: Apache-2.0
"""Runs a case of drawn_cases.py on two trees at once, and counts the calls that each of them loses. The
bystander's calls are counted apart, and so are those of them that take much longer than in the other tree.

Each tree has its own nodes, gateways and library. Both get each call at the same moment, and their packets
pass the same relay. So a disturbance, or a pause of the whole machine, hits both alike."""
import collections
import contextlib
import dataclasses
import pathlib
import select
import time
from collections.abc import Callable, Iterator

from harness import full_disks, last_release
from harness.calling import Caller, Tree, gateway_command, library_command
from harness.client_rules import execute
from harness.cluster import SLOW_S, Cluster, Node, free_port, temporary_cluster, wait_until
from harness.drawn_cases import BEFORE_S, PLAIN_READS, SPANS, Call, Case
from harness.faults import Faults
from harness.gateway import Gateway
from harness.regions import Wan, delaying, wait_voting

SETTINGS = {'partitions': 64, 'client_open': True}
ANSWERED = 'ok', 'stale'  # Whether answers are right is the question of other tests.
LATE = 2  # An answer that has taken so many timeouts is lost too.
WARM_UP_MS = 10000
FULL_NODE, FULL_MIB = 2, 64  # A disturbance of one node hits another, so that a key can lack two owners.
# A call is slower than the same call in the other tree if it takes so many times as long, and so much more.
SLOWER_TIMES, SLOWER_S = 2, 0.05
MAIN, BYSTANDER, SLOWER = 'lost', 'lost by the bystander', 'slower for the bystander'


class Side:
    """One tree's processes in a case, and what has become of their calls."""

    def __init__(self, tree: Tree, case: Case, cluster: Cluster, wan: Wan,
                 stack: contextlib.ExitStack) -> None:
        self.tree, self.case, self.cluster = tree, case, cluster
        execute(cluster.directory, tree.build / last_release.SHOALD, '--make-key', cluster.key_file)
        self.nodes = [self._add(wan, f'region{region}', f'n{region}{number}')
                      for region in range(case.world.regions) for number in range(case.world.nodes)]
        self.disks = [Faults(node) for node in self.nodes]
        self.callers: list[Caller] = []  # The second one is the bystander's.
        self.sent: dict[int, float] = {}  # when each call under way was made, by its number
        self.working: set[int] = set()  # those of them that hold a worker
        self.outcomes: dict[int, str] = {}
        self.took_s: dict[int, float] = {}  # for each call that has ended
        if case.world.has_full_disk:
            self.nodes[FULL_NODE].settings['data_dir'] = full_disks.disk(stack, cluster, 'full', FULL_MIB)
        for node in self.nodes:
            node.program = tree.build / last_release.SHOALD
            node.settings.update(expect=[each.name for each in self.nodes],
                                 seed=[each.settings['listen_node'] for each in self.nodes])
            node.start()

    def _add(self, wan: Wan, region: str, name: str) -> Node:
        site, port = region if self.case.world.regions > 1 else name, free_port()
        address = f'{wan.host(site)}:{free_port()}'
        host = wan.host(site) if self.case.world.client_round_trip_ms else '127.0.0.1'
        # A new segment waits for syncs, so small ones would stall a heavy case every second.
        segment_bytes = '64 MiB' if self.case.is_heavy else '1 MiB'
        return self.cluster.add(name, region=region, listen_node=address, advertise_node=address, **SETTINGS,
                                listen_client=f'0.0.0.0:{port}', advertise_client=f'{host}:{port}',
                                loops=self.case.world.loops, segment_bytes=segment_bytes,
                                default_consistency=self.case.world.default_consistency,
                                default_dw=self.case.world.default_dw)

    def _start_gateway(self, addresses: list[str]) -> str:
        """Returns its ports, as the caller takes them."""
        redis_port = free_port()
        gateway = Gateway(self.cluster, [], '--redis', f'127.0.0.1:{redis_port}')
        gateway.program = self.tree.build / last_release.TOOL
        gateway.variables = {'SHOAL_NODES': ','.join(addresses)}
        gateway.start(ready=False)
        wait_until('the gateway listens', lambda: gateway.dial().close() or True)
        return f':{redis_port}' if self.case.way == 'Redis' else f'{gateway.port}:'

    def start_callers(self, stack: contextlib.ExitStack) -> None:
        case = self.case
        addresses = [node.settings['advertise_client'] for node in self.nodes[:case.world.nodes]]
        if case.way in ('HTTP', 'Redis'):
            command = gateway_command([self._start_gateway(addresses) for _ in range(case.clients)])
        else:
            command = library_command(case.way, self.tree, case.clients, addresses)
        self.callers.append(stack.enter_context(contextlib.closing(Caller(command))))
        if case.bystander:
            command = library_command(case.bystander.way, self.tree, 1, addresses)
            self.callers.append(stack.enter_context(contextlib.closing(Caller(command))))

    def store_what_is_read(self) -> None:
        with self.nodes[0].connect() as client:
            client.pipeline([('put', f'b{index}', f'k{number}{digit}', 'new'.ljust(stream.size, '.'),
                              {'consistency': 'all'})
                             for index, stream in enumerate(self.case.all_streams)
                             if stream.call in PLAIN_READS
                             for number in range(stream.keys)
                             for digit in ([''] if stream.call == 'get' else range(10))])

    def fill_disk(self) -> None:
        node = self.nodes[FULL_NODE]
        full_disks.take_free_space(node)
        wait_until('the node finds its disk full', lambda: node.status()['disk_full'])

    def processor_waits_s(self) -> dict[pathlib.Path, float]:
        """For each thread of its processes, how long it has been ready to run, but got no processor."""
        waits = {}
        for process in (each.process for each in (*self.callers, *self.cluster.nodes)):
            for path in pathlib.Path(f'/proc/{process.pid}').glob('task/*/schedstat'):
                with contextlib.suppress(OSError):  # The thread has just ended.
                    waits[path] = int(path.read_text().split()[1]) / 1e9
        return waits

    def send(self, number: int, call: Call, timeout_ms: int) -> None:
        stream, caller = self.case.all_streams[call.stream], self.callers[self.case.is_bystanders(call)]
        self.sent[number] = time.monotonic()
        caller.send(number, call.client, stream.call, stream.level, f'b{call.stream}', call.key, timeout_ms,
                    stream.dw, stream.size, call.cancel_ms)

    def offer(self, number: int, call: Call) -> None:
        if not self.case.is_bystanders(call):
            if 0 < self.case.workers <= len(self.working):
                self.outcomes[number] = 'no_worker'
                return
            self.working.add(number)
        self.send(number, call, self.case.timeout_ms_of(call))

    def receive(self, caller: Caller) -> None:
        for number, outcome in caller.receive():
            self.outcomes[number], self.took_s[number] = outcome, time.monotonic() - self.sent.pop(number)
            self.working.discard(number)

    def loss_of(self, number: int, call: Call) -> str | None:
        outcome = self.outcomes.get(number, 'late')
        if outcome not in ANSWERED:
            return outcome
        return 'late' if self.took_s[number] > LATE * self.case.timeout_ms_of(call) / 1000 else None


def listen(sides: list[Side], end: float, until_answered: bool = False) -> None:
    """Takes answers until that time. It looks for them once even if the time has passed."""
    by_caller = {caller: side for side in sides for caller in side.callers}
    while not until_answered or any(side.sent for side in sides):
        for caller in select.select(by_caller, [], [], max(end - time.monotonic(), 0))[0]:
            by_caller[caller].receive(caller)
        if time.monotonic() >= end:
            return


def warm_up(case: Case, sides: list[Side]) -> None:
    """Each client makes each kind of call until it succeeds. So it has its connections, and a scanned bucket
    has its index. A call that never succeeds is a mistake in the case, or a serious fault."""
    calls = [Call(0, stream, client, 'k0') for stream in range(len(case.streams))
             for client in range(case.clients)]
    calls += [Call(0, len(case.streams), 0, 'k0')] if case.bystander else []

    def send_all_and_check() -> bool:
        for side in sides:
            for number, call in enumerate(calls):
                side.send(number, call, WARM_UP_MS)
        listen(sides, time.monotonic() + SLOW_S, until_answered=True)
        assert not any(side.sent for side in sides), 'a first call has got no answer'
        failures.update(outcome for side in sides for outcome in side.outcomes.values())
        return all(outcome in ANSWERED for side in sides for outcome in side.outcomes.values())

    failures: set[str] = set()
    try:
        wait_until('the first calls succeed', send_all_and_check)
    except AssertionError as error:
        raise AssertionError(f'{error}; their outcomes were {sorted(failures)}') from None
    for side in sides:
        side.outcomes.clear()


def set_delays(case: Case, wan: Wan, extra_ms: int = 0) -> None:
    wan.delay((case.world.round_trip_ms + extra_ms) / 2)
    wan.delay_clients(case.world.client_round_trip_ms / 2)


def disturbance_of(case: Case, sides: list[Side], wan: Wan) -> tuple[Callable[[], object], ...]:
    """What begins it, and what ends it. A killed node stays away, and a longer round trip stays."""
    def set_syncs(chosen: slice, sync_ms: float) -> Callable[[], object]:
        return lambda: [setattr(disk, 'sync_ms', round(sync_ms))
                        for side in sides for disk in side.disks[chosen]]

    def each_node(chosen: slice, action: Callable[[Node], object]) -> Callable[[], object]:
        return lambda: [action(node) for side in sides for node in side.nodes[chosen]]

    def nothing() -> None:
        pass

    one, others, every = slice(1, 2), slice(1, None), slice(None)
    stall_ms, usual_syncs = 1000 * case.disturbed_s, set_syncs(every, case.world.sync_ms)
    return {
        'nothing': (nothing, nothing),
        'one disk stalls': (set_syncs(one, stall_ms), usual_syncs),
        'all disks stall': (set_syncs(every, stall_ms), usual_syncs),
        'one node pauses': (each_node(one, Node.pause), each_node(one, Node.resume)),
        'the other nodes pause': (each_node(others, Node.pause), each_node(others, Node.resume)),
        'one node is killed': (each_node(one, Node.kill), nothing),
        'one site is cut off': (lambda: wan.cut(wan.sites[1]), wan.heal),
        'packets are lost': (lambda: wan.lose(0.02), lambda: wan.lose(0)),
        'the round trip grows': (lambda: set_delays(case, wan, min(case.timeouts_ms) // 10), nothing),
        'the rate triples': (nothing, nothing),  # The case's calls have that already.
    }[case.disturbance]


@contextlib.contextmanager
def prepared(case: Case, trees: list[Tree]) -> Iterator[tuple[list[Side], Wan]]:
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(temporary_cluster()) for _ in trees]
        wan = stack.enter_context(delaying(clusters[0], 0))
        wan.relay_clients()
        set_delays(case, wan)  # Links that had begun without them would take them for a queue.
        sides = [Side(tree, case, cluster, wan, stack) for tree, cluster in zip(trees, clusters)]
        # Without their relay, and with slow syncs, the nodes would take long to stop in order.
        stack.callback(lambda: [node.kill() for each in clusters for node in each.nodes if node.running()])
        for side in sides:
            wait_voting(side.nodes)
            side.store_what_is_read()
            side.start_callers(stack)
        for side in sides:
            for disk in side.disks:
                disk.sync_ms = case.world.sync_ms
        warm_up(case, sides)
        for side in sides:  # A first import would take long with these.
            for disk in side.disks:
                disk.write_ms = case.world.write_ms
        if case.world.has_full_disk:  # A first write at the level `all` would never succeed with it.
            for side in sides:
                side.fill_disk()
        yield sides, wan


@dataclasses.dataclass
class Tally:
    """The calls of one tree in one span, or in all."""
    calls: int = 0
    losses: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)

    @property
    def lost(self) -> int:
        return self.losses.total()

    def count(self, loss: str | None) -> None:
        self.calls += 1
        self.losses.update([loss] if loss else [])

    def __add__(self, other: 'Tally') -> 'Tally':
        return Tally(self.calls + other.calls, self.losses + other.losses)

    def is_clearly_worse_than(self, old: 'Tally') -> bool:
        """Two runs of the same tree differ most where they lose about half of their calls, and hardly at all
        where they lose none. So the margin grows with the losses or the successes, whichever are
        fewer."""
        return self.lost - old.lost > 5 + 0.03 * old.calls + 0.5 * min(old.lost, old.calls - old.lost)


@dataclasses.dataclass
class Result:
    """Of one tree."""
    tallies: dict[tuple[str, str], Tally]  # by what they count (MAIN, BYSTANDER or SLOWER), and by span
    starved: float  # the largest share of the run for which one of its threads has waited for a processor

    @property
    def total(self) -> Tally:
        return sum((tally for (what, _), tally in self.tallies.items() if what != SLOWER), Tally())

    def worse_than(self, old: 'Result') -> set[tuple[str, str]]:
        """Delays do not count in a span in which the old tree loses clearly more of the bystander's calls,
        because it has then answered only those that came at a good moment."""
        def worse(one: Result, other: Result) -> set[tuple[str, str]]:
            return {key for key in one.tallies if one.tallies[key].is_clearly_worse_than(other.tallies[key])}

        return worse(self, old) - {(SLOWER, span) for what, span in worse(old, self) if what == BYSTANDER}


def tallies_of(side: Side, other: Side, calls: list[Call]) -> dict[tuple[str, str], Tally]:
    """Times are compared only where both trees have succeeded, because a refusal is quick. A call that is
    drawn to be cancelled does not count: what matters is the harm that it does to the others."""
    case = side.case
    counted = (MAIN, BYSTANDER, SLOWER) if case.bystander else (MAIN,)
    tallies = {(what, span): Tally() for what in counted for span in SPANS}
    for number, call in enumerate(calls):
        if call.cancel_ms:
            continue
        span, loss = case.span_of(call), side.loss_of(number, call)
        tallies[BYSTANDER if case.is_bystanders(call) else MAIN, span].count(loss)
        if case.is_bystanders(call) and not loss and not other.loss_of(number, call):
            is_slower = side.took_s[number] > SLOWER_TIMES * other.took_s[number] + SLOWER_S
            tallies[SLOWER, span].count('slower' if is_slower else None)
    return tallies


def run(case: Case, trees: list[Tree]) -> list[Result]:
    calls = case.calls()
    with prepared(case, trees) as (sides, wan):
        changes = list(zip((BEFORE_S, BEFORE_S + case.disturbed_s), disturbance_of(case, sides, wan)))
        began, waits_before = time.monotonic(), [side.processor_waits_s() for side in sides]
        for number, call in enumerate(calls):
            while changes and changes[0][0] <= call.due_s:
                at_s, change = changes.pop(0)
                listen(sides, began + at_s)
                change()
            listen(sides, began + call.due_s)
            for side in sides if number % 2 else reversed(sides):
                side.offer(number, call)
        starved = [max((wait_s - before.get(path, 0) for path, wait_s in side.processor_waits_s().items()),
                       default=0) / (time.monotonic() - began) for side, before in zip(sides, waits_before)]
        listen(sides, time.monotonic() + LATE * max(case.timeouts_ms) / 1000, until_answered=True)
    return [Result(tallies_of(side, other, calls), share)
            for side, other, share in zip(sides, reversed(sides), starved)]
