#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Goodput beyond capacity. It needs root.

Each round of a case starts three nodes, and limits their processor time or the links between them. After a
warm-up, it measures their capacity with callers that wait for each answer. Then it begins writes at 0.5, 1,
2, 5 and 10 times that rate, without waiting for earlier answers. Goodput is the rate of the writes that
succeed within a second, as a percentage of that round's capacity.

The defaults are those of the published run. With --publish, the chart and the summary replace those of the
manual.

With --check, it runs each combination of --limits, --ways, --kinds and --clients once, to find faults of
single libraries and ports. All 75 take half an hour. It then exits with 1 if one misses a goal, as some of
the hard ones do. The goals are a goodput of 80 at two and five times the capacity, and 60 at ten times. No
write may fail at half the capacity or five seconds after the burst, no probe may fail, and no node may be
called unfit. A modest client beside a greedy one may lose 1 %."""
import argparse
import contextlib
import functools
import itertools
import json
import operator
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parent / 'compare'))
from compare import ROOT  # noqa: E402
from curves import LOADS, PUBLISHED, Case, Row, chart, misses, summary, table  # noqa: E402
from harness import go_client  # noqa: E402
from harness.admin import ask, give_admin_port, start_with_admin  # noqa: E402
from harness.certificates import Authority  # noqa: E402
from harness.cluster import SHOALD, Cluster, Node, environment, free_port  # noqa: E402
from harness.control_groups import processor_group  # noqa: E402
from harness.redis_port import add_gateway  # noqa: E402
from harness.regions import delaying, found  # noqa: E402
from manual_page import PAGE, publish  # noqa: E402
from servers import servers_of_its_own  # noqa: E402

LIBRARIES, GATEWAYS = ['libshoal', 'go', 'python', 'node'], ['http', 'redis']
LIMITS = ['processor', 'links', 'tls']
KINDS = ['plain', 'counters', 'registers']
SETTINGS = {'loops': 1}
# The callers must be able to offer ten times the capacity, so small writes get slower links.
LINK_BYTES_PER_S = {'plain': 125_000, 'registers': 125_000, 'counters': 30_000, 'hot': 4_000_000}
LINK_QUEUE_MS = 200
GATEWAY_TIMEOUT_MS = 800  # somewhat below the callers' second, as the manual advises
COSTLY = 10  # A hot key gets so many times the processor time, to reach a similar capacity.
MODEST_SHARE = 0.1  # of the capacity
RECOVERY_S = 5  # after the burst, before requests must succeed again
JUDGED_AFTER_S = 2  # the seconds after the recovery that count
CALLER_S = 300  # ends a caller that hangs
PROBE_S = 1  # between two probes of a node, and the time that one may take, as in Kubernetes
ALARM = re.compile(r' member-unfit | member .* state=(suspect|dead)')


class Second(NamedTuple):
    begun: int
    good: int  # of the writes that were begun in this second, those that succeeded in time
    answered: int  # the writes that succeeded in time during this second, whenever they were begun


class Caller:
    """A program that makes the requests. Its arguments are the way, the kind of key, the number of clients
    and the addresses. It reads commands, one on each line, and answers each with a line of JSON:

    - `capacity`: let 128 callers write for four seconds, and tell the rate of the last three.
    - Numbers: begin so many writes in each second, and tell a `Second` for each, as a list.

    Each write has a key of its own, and a value of 1,000 bytes."""

    def __init__(self, case: Case, addresses: list[str], variables: dict[str, str]) -> None:
        programs: dict[str, list[str | pathlib.Path]] = {
            'libshoal': [go_client.BUILD / 'tests/bench/overload_caller'],
            'python': [sys.executable, HERE / 'caller.py'], 'node': ['node', HERE / 'caller.mjs']}
        program = programs.get(case.way) or [go_client.build(HERE / 'go', 'overload_caller_go', 'build')]
        self.process = subprocess.Popen(
            ['timeout', str(CALLER_S), *program, case.way, case.kind, str(case.clients), *addresses],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env={**environment(), **variables})

    def send(self, *words: object) -> None:
        print(*words, file=self.process.stdin, flush=True)

    def _answer(self) -> str:
        line = self.process.stdout and self.process.stdout.readline()
        assert line, f'{self.process.args!r} has ended'
        return str(line)

    def capacity(self) -> float:
        self.send('capacity')
        return float(self._answer())

    def seconds(self) -> list[Second]:
        return [Second(*each) for each in json.loads(self._answer())]

    def close(self) -> None:
        self.process.terminate()
        self.process.communicate()


def start_shoal(case: Case, cluster: Cluster,
                stack: contextlib.ExitStack) -> tuple[list[Node], dict[str, str]]:
    """Returns the nodes, and the variables that a client needs."""
    if case.limit == 'links':
        wan = stack.enter_context(delaying(cluster, 0))
        nodes = [give_admin_port(wan.add('default', name, site=name, **SETTINGS)) for name in 'abc']
        found([nodes])
        wan.limit(LINK_BYTES_PER_S[case.kind], LINK_QUEUE_MS)
        return nodes, {}
    if case.limit == 'processor':
        return start_with_admin(cluster, **SETTINGS), {}
    authority = Authority(cluster.directory)
    nodes = start_with_admin(cluster, **SETTINGS, tls='optional', **authority.issue().settings)
    return nodes, {'SHOAL_CA_FILE': str(authority.file)}


def start_gateways(case: Case, cluster: Cluster, nodes: list[Node], variables: dict[str, str]) -> list[str]:
    """To the nodes, a gateway is one client. Its callers have a connection for each request under way."""
    addresses = []
    for _ in range(case.clients):
        http = f'127.0.0.1:{free_port()}'
        gateway = add_gateway(cluster, nodes, '--http', http, '--timeout-ms', str(GATEWAY_TIMEOUT_MS))
        gateway.variables = variables
        gateway.start()
        addresses.append(http if case.way == 'http' else gateway.address)
    return addresses


@contextlib.contextmanager
def callers(case: Case, percent: float) -> Iterator[tuple[Caller, Caller | None, list[Node]]]:
    """Starts the nodes. Yields the caller that overloads them, a modest neighbour if that caller is a
    single client, and the nodes."""
    with contextlib.ExitStack() as groups, servers_of_its_own() as cluster, contextlib.ExitStack() as stack:
        def caller(case: Case, addresses: list[str]) -> Caller:
            return stack.enter_context(contextlib.closing(Caller(case, addresses, variables)))

        nodes, variables = start_shoal(case, cluster, stack)
        addresses = [node.address for node in nodes]
        modest = None
        if case.clients == 1:
            modest = caller(case._replace(way='go', kind='plain' if case.kind == 'hot' else case.kind),
                            addresses)
        if case.way in GATEWAYS:
            addresses = start_gateways(case, cluster, nodes, variables)
        if case.kind == 'hot':
            percent *= COSTLY
        for node in nodes if case.limit != 'links' else []:
            (groups.enter_context(processor_group(percent)) / 'cgroup.procs').write_text(str(node.pid))
        yield caller(case, addresses), modest, nodes


def count_false_alarms(nodes: list[Node], seconds: int) -> int:
    """Watches the nodes for so long. Counts the probes that fail or are late, and the lines of their logs
    that call a node unfit, suspect or dead."""
    def logged() -> int:
        return sum(len(ALARM.findall(node.log())) for node in nodes)

    before, failed, end = logged(), 0, time.monotonic() + seconds
    while time.monotonic() < end:
        for node in nodes:
            begun = time.monotonic()
            failed += ask(node, '/healthz')[0] != 200 or time.monotonic() > begun + PROBE_S
        time.sleep(PROBE_S)
    return failed + logged() - before


def measure(case: Case, percent: float, step_s: int) -> Row:
    """Each load lasts `step_s` seconds, of which the first does not count."""
    loads = [load for load in LOADS for _ in range(step_s)] + [LOADS[0]] * (RECOVERY_S + JUDGED_AFTER_S)
    with callers(case, percent) as (caller, modest, nodes):
        caller.capacity()  # the warm-up
        capacity = caller.capacity()
        assert capacity > 0, f'{case} serves nothing; give it more --percent'
        modest_rate = max(1, round(MODEST_SHARE * capacity)) if modest else 0
        caller.send(*(round(load * capacity) - modest_rate for load in loads))
        if modest:
            modest.send(*[modest_rate] * len(loads))
        false_alarms = count_false_alarms(nodes, len(loads))
        own, beside = caller.seconds(), modest.seconds() if modest else [Second(0, 0, 0)] * len(loads)
    seconds = [Second(*map(operator.add, one, other)) for one, other in zip(own, beside)]
    steps = [seconds[first + 1:first + step_s] for first in range(0, len(LOADS) * step_s, step_s)]
    full = capacity * (step_s - 1)
    row = Row(case, capacity, goodput=[sum(each.answered for each in step) / full for step in steps],
              highest_load=sum(each.begun for each in steps[-1]) / full,
              failed_at_half=sum(each.begun - each.good for each in steps[0]),
              failed_afterwards=sum(each.begun - each.good for each in seconds[-JUDGED_AFTER_S:]),
              false_alarms=false_alarms,
              modest_loss=1 - sum(each.good for each in beside) / sum(each.begun for each in beside)
              if modest else None)
    print(table([row]).splitlines()[-1], [each.answered for each in seconds], file=sys.stderr, flush=True)
    return row


def exists(case: Case) -> bool:
    """A Redis key is always a register. Only Go's caller has the kind `hot`, which adds to one large set.
    TLS and a hot key each need only one number of clients: a crowd, and one with a modest neighbour."""
    if case.limit == 'tls' and (case.kind != 'plain' or case.clients == 1):
        return False
    if case.kind == 'hot':
        return (case.way, case.clients) == ('go', 1)
    return (case.way, case.kind) != ('redis', 'plain')


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    purpose = parser.add_mutually_exclusive_group()
    purpose.add_argument('--publish', action='store_true')
    purpose.add_argument('--check', action='store_true')
    parser.add_argument('--percent', type=float, default=2, help='of a core, for each node')
    parser.add_argument('--seconds', type=int, default=4, choices=range(2, 31), metavar='N',
                        help='for each load')
    parser.add_argument('--rounds', type=int, default=8, choices=range(1, 100), metavar='N',
                        help='of each published case')
    parser.add_argument('--jobs', type=int, help='clusters at the same time (default: 4, or 2 with --check)')
    cases, ways = parser.add_argument_group('the cases of --check'), [*LIBRARIES, *GATEWAYS]
    cases.add_argument('--limits', nargs='+', default=LIMITS, choices=LIMITS,
                       help='`tls` is `processor` with TLS')
    cases.add_argument('--ways', nargs='+', default=ways, choices=ways)
    cases.add_argument('--kinds', nargs='+', default=[*KINDS, 'hot'], choices=[*KINDS, 'hot'])
    cases.add_argument('--clients', nargs='+', type=int, default=[1, 30])
    given = parser.parse_args()
    if not given.check and any(getattr(given, name) != parser.get_default(name)
                               for name in ('limits', 'ways', 'kinds', 'clients')):
        parser.error('--limits, --ways, --kinds and --clients choose among the cases of --check')
    return given


def measure_all(cases: Iterable[Case], jobs: int, given: argparse.Namespace) -> list[Row]:
    """Each row has a new process, which takes ports of its own and may change its network namespace."""
    with ProcessPoolExecutor(jobs, max_tasks_per_child=1) as pool:
        rows = list(pool.map(functools.partial(measure, percent=given.percent, step_s=given.seconds), cases))
    print(table(sorted(rows, key=lambda row: row.case)))
    return rows


def main() -> int:
    given = parse_arguments()
    if given.check:
        cases = filter(exists, itertools.starmap(Case, itertools.product(
            given.limits, given.ways, given.kinds, given.clients)))
        return any(map(misses, measure_all(cases, given.jobs or 2, given)))
    rows = measure_all([*PUBLISHED] * given.rounds, given.jobs or len(PUBLISHED), given)
    version = subprocess.check_output([SHOALD, '--version'], text=True).split()[1]
    figures = f'{summary(rows)}\nShoal {version}, {given.rounds} rounds.\n'
    print(figures)
    (PAGE.parent if given.publish else ROOT / 'build').joinpath('overload.svg').write_text(chart(rows))
    if given.publish:
        publish('overload', figures)
    return 0


if __name__ == '__main__':
    sys.exit(main())
