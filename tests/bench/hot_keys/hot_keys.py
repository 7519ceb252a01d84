#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""How fast commits are that share a register. It takes about two minutes, and exits with 1 if a row misses
its goal. Each cluster has three nodes, whose syncs are slowed so that rounds set the pace.

shapes  Commits of many shapes, from the Python client, at nodes of this tree and of 0.15 at the same time.
        Each must keep 0.8 of its rate. No caller may starve:
        `fewest` counts the unluckiest one's commits.
ways    Three kinds of order through each library, HTTP and the tool. Each must reach 0.7 of the first.
sale    500 buyers take 1,000 items, each with an order and an event. No call may fail, nor a bystander's."""
import argparse
import asyncio
import contextlib
import functools
import itertools
import json
import os
import pathlib
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(1, str(HERE.parents[1] / 'cluster'))
from harness import go_client  # noqa: E402
from harness.c_programs import run_program  # noqa: E402
from harness.cluster import SHOALD, Cluster, Node, shoal as tool, temporary_cluster, wait_voting  # noqa: E402
from harness.faults import Faults  # noqa: E402
from harness.gateway import Gateway, uuid7  # noqa: E402
from harness.old_programs import old_shoald  # noqa: E402
from harness.python_client import shoal  # noqa: E402

op = shoal.op
PLENTY = 10 ** 9
Shape = Callable[[str, int], list[Any]]  # makes a commit from a new key and the number of its caller
numbers = itertools.count()

# Each op is a verb, a bucket and a kind of key. A `busy` key is shared by all callers, a `quiet` one belongs
# to one caller, and a `new` one to one commit. `take` adds -1, and `book` adds 1 with a `max`. The order of
# the buckets' names matters. Where a bar separates two commits, half of the callers make each.
SHAPES = [
    'create orders new, take stock busy',
    'create orders new, take inventory busy',
    'create orders new, put outbox new, take stock busy',
    'create orders new, put outbox new, take inventory busy',
    'create orders new, take inventory busy, take stock busy',
    'create orders new, add credit quiet',
    'create orders new, put outbox new, add credit new',
    'create orders new, put outbox new, take credit quiet',
    'create orders new, put outbox new, book attendance busy',
    'create orders new, put outbox new, book attendance new',
    'take credit quiet, put total busy',
    'take credit quiet, check veto busy',
    'create orders new, take credit quiet, put total busy',
    'create orders new, take credit quiet, check veto busy',
    'create orders new, take credit quiet, put latest busy',
    'create orders new, add credit new, put total busy',
    'create orders new, add credit new, put latest busy',
    'create orders new, take stock busy, check closed busy',
    'create log new, take a busy | take a busy, take b busy',
    'create orders new, put outbox new, take credit new',
]
VERBS: dict[str, Callable[[str, str], Any]] = {
    'create': functools.partial(op.put, value='x', if_absent=True),
    'put': functools.partial(op.put, value='x'), 'check': functools.partial(op.check, if_absent=True),
    'add': op.add, 'take': functools.partial(op.add, amount=-1),
    'book': functools.partial(op.add, max=PLENTY)}


def ops_of(shape: str, key: str, caller: int) -> list[Any]:
    keys = {'new': key, 'quiet': f'caller {caller}', 'busy': 'busy'}
    commits = shape.split('|')
    ops = map(str.split, commits[caller % len(commits)].split(','))
    return [VERBS[verb](bucket, keys[kind]) for verb, bucket, kind in ops]


class Run(NamedTuple):
    done: int
    failed: int
    seconds: float
    fewest: int = 0  # the commits of the unluckiest caller, if they are known

    @property
    def rate(self) -> float:
        return self.done / self.seconds


class Orders(NamedTuple):
    """Each caller orders until the time is over or the stock is empty. The programs for C, Go and Node.js
    take the nodes and these members as arguments, and print the first three of a Run."""
    callers: int
    seconds: int
    bucket: str
    product: str
    events: int  # 0 or 1 for each order

    def items(self) -> list[dict[str, Any]]:
        key = f'{self.product} {next(numbers)}'
        return [{'bucket': 'orders', 'key': key, 'put': 'x', 'if_absent': True},
                {'bucket': self.bucket, 'key': self.product, 'add': -1, 'min': 0},
                *[{'bucket': 'outbox', 'key': key, 'put': 'x'}] * self.events]


def start(cluster: Cluster, program: str, sync_ms: int) -> list[Node]:
    nodes = cluster.add_group('abc', loops=1)
    disks = [Faults(node) for node in nodes]
    for node in nodes:
        node.program = program
        node.start()
    wait_voting(nodes)
    for disk in disks:
        disk.sync_ms = sync_ms
    return nodes


def addresses(nodes: list[Node]) -> str:
    return ','.join(node.address for node in nodes)


async def commit_in_python(nodes: list[Node], shape: Shape, callers: int, seconds: int) -> Run:
    async def caller(own: int) -> None:
        while time.monotonic() < begun + seconds:
            try:
                await db.commit(shape(str(next(numbers)), own))
                done[own] += 1
            except shoal.Conflict:
                return
            except shoal.ShoalError:
                failed[own] += 1

    done, failed = [0] * callers, [0] * callers
    async with shoal.AsyncClient(addresses(nodes)) as db:
        await db.ping()
        begun = time.monotonic()
        await asyncio.gather(*map(caller, range(callers)))
        return Run(sum(done), sum(failed), time.monotonic() - begun, min(done))


def order_in_python(nodes: list[Node], orders: Orders) -> Run:
    def shape(key: str, _: int) -> list[Any]:
        return [op.put('orders', key, 'x', if_absent=True), op.add(orders.bucket, orders.product, -1, min=0),
                *[op.put('outbox', key, 'x')] * orders.events]

    return asyncio.run(commit_in_python(nodes, shape, orders.callers, orders.seconds))


def order_in_program(command: list[Any], nodes: list[Node], orders: Orders) -> Run:
    return Run(*json.loads(run_program(*command, addresses(nodes), *orders).stdout))


def order_in_threads(connect: Callable[[], Callable[[str], bool]], orders: Orders) -> Run:
    def caller(_: int) -> list[bool]:
        commit, outcomes = connect(), []
        while time.monotonic() < begun + orders.seconds:
            outcomes.append(commit(json.dumps({'items': orders.items()})))
        return outcomes

    begun = time.monotonic()
    with ThreadPoolExecutor(orders.callers) as pool:
        outcomes = sum(pool.map(caller, range(orders.callers)), [])
    return Run(outcomes.count(True), outcomes.count(False), time.monotonic() - begun)


def order_over_http(gateway: Gateway, _: list[Node], orders: Orders) -> Run:
    def connect() -> Callable[[str], bool]:
        http = gateway.http()
        return lambda body: http(None, 'POST', '/v1/commit', json.loads(body),
                                 Idempotency_Key=uuid7()).status == 204

    return order_in_threads(connect, orders)


def order_in_tool(nodes: list[Node], orders: Orders) -> Run:
    def commit(body: str) -> bool:
        return tool('commit', '-', stdin=body, variables={'SHOAL_NODES': addresses(nodes)}).returncode == 0

    return order_in_threads(lambda: commit, orders)


order_in_node_js = functools.partial(order_in_program, ['node', HERE / 'buyers.mjs'])


def sell(way: Callable[[list[Node], Orders], Run], nodes: list[Node], orders: Orders, stock: int) -> Run:
    nodes[0].call('register_put', orders.bucket, orders.product, str(stock))
    run = way(nodes, orders)
    left = int(nodes[0].call('register_get', orders.bucket, orders.product)['value'])
    assert run.done <= stock - left <= run.done + run.failed, (orders, run, left)
    return run


def report(row: str, is_good: bool) -> bool:
    print(row + ('' if is_good else '   MISSED'), flush=True)
    return is_good


def compare_shapes(_: Cluster, nodes: list[Node], flags: argparse.Namespace) -> Iterator[bool]:
    async def both(shape: Shape, seconds: int) -> list[Run]:
        return await asyncio.gather(*(commit_in_python(each, shape, flags.callers, seconds)
                                      for each in (old_nodes, nodes)))

    with temporary_cluster() as other:
        old_nodes = start(other, flags.old or old_shoald(), flags.sync_ms)
        asyncio.run(both(functools.partial(ops_of, 'add credit quiet'), 1))  # so these are not new
        print(f'\n{"commits a second":56}{"0.15":>6}{"now":>6}{"ratio":>7}{"fewest":>8}{"failed":>8}')
        for shape in SHAPES:
            old, now = asyncio.run(both(functools.partial(ops_of, shape), flags.seconds))
            ratio = now.rate / old.rate
            yield report(f'{shape:56}{old.rate:6.0f}{now.rate:6.0f}{ratio:7.2f}{now.fewest:8}{now.failed:8}',
                         ratio >= 0.8 and now.fewest > 0 and not now.failed)


def compare_ways(cluster: Cluster, nodes: list[Node], flags: argparse.Namespace) -> Iterator[bool]:
    ways = {'Python': order_in_python, 'Node.js': order_in_node_js,
            'Go': functools.partial(order_in_program, [go_client.build(HERE / 'go', 'go_buyers', 'build')]),
            'C': functools.partial(order_in_program, [go_client.BUILD / 'tests/bench/buyers']),
            'HTTP': functools.partial(order_over_http, Gateway(cluster, nodes).start()),
            'tool': order_in_tool}
    print(f'\n{"orders a second":16}{"stock":>8}{"inventory":>11}{"stock, event":>14}{"lowest ratio":>14}')
    for name, way in ways.items():
        kinds = [Orders(flags.callers, flags.seconds, bucket, f'{name}-{bucket}-{events}', events)
                 for bucket, events in (('stock', 0), ('inventory', 0), ('stock', 1))]
        runs = [sell(way, nodes, orders, PLENTY) for orders in kinds]
        first, second, third = (run.rate for run in runs)
        ratio = min(second, third) / first
        yield report(f'{name:16}{first:8.0f}{second:11.0f}{third:14.0f}{ratio:14.2f}',
                     ratio >= 0.7 and not any(run.failed for run in runs))


@contextlib.contextmanager
def standing_by(nodes: list[Node]) -> Iterator[list[bool]]:
    """Yields the outcomes of another program's calls, which use other keys."""
    def call_all() -> None:
        calls = [lambda: db.put('notes', 'k', 'v', overwrite=True), lambda: db.get('notes', 'k'),
                 lambda: db.registers.add('visits', 'k'), lambda: list(db.scan('notes')),
                 lambda: db.commit([op.add('bank', 'ann', -1), op.add('bank', 'bob', 1)])]
        for call in itertools.takewhile(lambda _: not ended, itertools.cycle(calls)):
            try:
                call()
                outcomes.append(True)
            except shoal.ShoalError:
                outcomes.append(False)

    outcomes: list[bool] = []
    ended = False
    with shoal.Client(addresses(nodes)) as db, ThreadPoolExecutor(1) as pool:
        bystander = pool.submit(call_all)
        try:
            yield outcomes
        finally:
            ended = True
        bystander.result()


def hold_sales(_: Cluster, nodes: list[Node], __: argparse.Namespace) -> Iterator[bool]:
    print(f'\n{"500 buyers":16}{"sold":>8}{"seconds":>9}{"failed":>8}   failed calls of a bystander')
    for name, way in ('Python', order_in_python), ('Node.js', order_in_node_js):
        with standing_by(nodes) as outcomes:
            run = sell(way, nodes, Orders(500, 60, 'inventory', f'sale-{name}', 1), 1000)
        yield report(f'{name:16}{run.done:8}{run.seconds:9.1f}{run.failed:8}   {outcomes.count(False)} of '
                     f'{len(outcomes)}', run.done == 1000 and not run.failed and all(outcomes))


def main() -> int:
    parts = {'shapes': compare_shapes, 'ways': compare_ways, 'sale': hold_sales}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('--only', choices=parts)
    parser.add_argument('--old', metavar='SHOALD', help='of 0.15; the default is an unoptimised build')
    parser.add_argument('--callers', type=int, default=16, help='for shapes and ways')
    parser.add_argument('--seconds', type=int, default=3, help='for each figure of shapes and ways')
    parser.add_argument('--sync-ms', type=int, default=10)
    flags = parser.parse_args()
    os.environ.setdefault('FAULTS', f'{os.environ["BUILD"]}/tests/cluster/faults.so')
    with temporary_cluster() as cluster:
        nodes = start(cluster, SHOALD, flags.sync_ms)
        goals = [met for name in ([flags.only] if flags.only else parts)
                 for met in parts[name](cluster, nodes, flags)]
    return 0 if all(goals) else 1


if __name__ == '__main__':
    sys.exit(main())
