# SPDX-License-Identifier: Apache-2.0
"""What must hold whatever a plan draws. Each check yields its findings as sentences."""
import collections
import contextlib
import time
from collections.abc import Iterable, Iterator

from harness.cluster import Refused, patiently
from harness.named_hosts import NamedNode
from harness.surroundings.plan import Event
from harness.surroundings.traffic import BUCKET, TIMEOUT_MS, VALUE, Call, Traffic
from harness.surroundings.world import World

LATE_S = 1
HEAL_S = 60
# The system waits so long for the answer to a lost query. The clients of a process share their lookups, so
# even a new client may feel a silence that has ended.
QUERY_S = 5
PROBES = 8  # keys, so that each node owns one


def summarise(world: World, what: str, calls: Iterable[Call]) -> Iterator[str]:
    by_way = collections.defaultdict(list)
    for call in calls:
        by_way[call.way].append(call)
    for way, (first, *others) in by_way.items():
        yield (f'{what}: {1 + len(others)} through {way}, first a {first.method} of {first.key} at '
               f'{first.began - world.steps[0].began:.1f} s '
               f'({first.outcome or "no answer"} after {first.seconds:.1f} s)')


def late_calls(world: World, calls: list[Call]) -> Iterator[str]:
    return summarise(world, 'late calls',
                     (call for call in calls if call.seconds > call.timeout_ms / 1000 + LATE_S))


def unserved_calls(world: World, calls: list[Call]) -> Iterator[str]:
    """While only one node has been away, the old clients are surely connected to a quorum of each key.
    A new client reads at the level `one`, so it needs one name, and one of the key's three owners."""
    def is_owed(call: Call) -> bool:
        since = call.began - QUERY_S
        steps = [step for step in world.steps if step.began <= since][-1:]
        steps += [step for step in world.steps if since < step.began <= call.ended]
        if call.is_first:
            return all(step.findable and step.intact >= len(world.nodes) - 2 for step in steps)
        return all(step.intact >= len(world.nodes) - 1 for step in steps)

    failed = [call for call in calls if call.outcome not in ('ok', None) and call.level != 'all']
    owed = list(filter(is_owed, failed))
    yield from summarise(world, 'failed calls beside a quorum', (call for call in owed if not call.is_first))
    yield from summarise(world, 'failed calls of new clients', (call for call in owed if call.is_first))


def needless_restarts(world: World) -> Iterator[str]:
    for name, node in world.nodes.items():
        if (more := node.starts() - world.starts_allowed[name]) > 0:
            yield f'needless restarts: {more} of {name}'


def failure_at_all(node: NamedNode) -> str | None:
    options = {'consistency': 'all', 'lww': True, 'timeout_ms': TIMEOUT_MS}
    try:
        with node.connect() as client:
            answers = client.pipeline([('put', BUCKET, f'probe{i}', VALUE, options) for i in range(PROBES)])
    except OSError as error:
        return type(error).__name__
    return next((answer.code for answer in answers if isinstance(answer, Refused)), None)


def asks_for_restart(node: NamedNode) -> bool:
    """Whether it advertises a wrong address, and its own status says so."""
    with contextlib.suppress(OSError, Refused), node.connect() as client:
        status = client.call('status')
        advertised = [member['node_address'].rpartition(':')[0].strip('[]')
                      for member in status['members'] if member['name'] == node.name]
        advice = [each['text'] for each in status['advice'] if each.get('name') == node.name]
        return advertised != [node.host.addresses['default']] and \
            any('advertise_node' in text and 'restart' in text for text in advice)
    return False


def failure_to_heal(world: World, traffic: Traffic) -> Iterator[str]:
    """Returns when every node and client writes at `all`. The minute counts from the last event."""
    failures = {}
    while time.monotonic() < world.steps[-1].began + HEAL_S:
        world.copy_logs()
        for program in world.site.cluster.nodes:
            assert program.running(), f'{program.name} has ended by itself'
        for name in sorted(world.misled):
            if asks_for_restart(world.nodes[name]):
                world.carry_out(Event(0, 'restart', (name,)))
        failures = {name: code for name, node in world.nodes.items() if (code := failure_at_all(node))} \
            or traffic.failures_at_all(PROBES)
        if not failures:
            return
        time.sleep(1)
    yield f'not healed: after {HEAL_S} s, puts at `all` fail with {failures}'


def lost_writes(world: World, calls: list[Call]) -> Iterator[str]:
    def is_there(call: Call) -> bool:
        # The nodes' links may still be coming up.
        answer = patiently(world.nodes['n1'].call, 'get', BUCKET, call.key, {'consistency': 'all'},
                           despite='unavailable')
        return VALUE in answer['values']

    world.nodes['n1'].drop_client()  # A restart within its process has closed that connection.
    written = [call for call in calls if (call.method, call.outcome) == ('put', 'ok')]
    return summarise(world, 'lost writes', (call for call in written if not is_there(call)))
