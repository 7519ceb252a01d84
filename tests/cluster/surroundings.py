#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Draws faults of names, addresses and logs around a real cluster, and checks that it serves and heals.
It needs root, for network namespaces.

    tests/cluster/surroundings.py --seed 1000 --seeds 100
    tests/cluster/surroundings.py --seed 1234                repeats one case

BUILD names this tree's build, by default build/quick. It must have the target cluster_programs, as after
`tests/run surroundings`, and no sanitizers. The output ends with `N passed, N failed`."""
import argparse
import contextlib
import functools
import itertools
import multiprocessing
import os
import pathlib
import shlex
import shutil
import sys
import tempfile
import time
import traceback

os.environ['BUILD'] = os.path.abspath(os.environ.get('BUILD') or f'{sys.path[0]}/../../build/quick')
os.environ.setdefault('SHOALD', f'{os.environ["BUILD"]}/node/io/shoald')
from harness import call_filter  # noqa: E402  The harness reads the variables.
from harness.calling import THIS_TREE, Tree  # noqa: E402
from harness.cluster import Cluster, Refused, Skipped  # noqa: E402
from harness.named_hosts import named_hosts  # noqa: E402
from harness.surroundings import checks  # noqa: E402
from harness.surroundings.plan import Plan, draw  # noqa: E402
from harness.surroundings.traffic import BUCKET, KNOWN_KEY, VALUE, Traffic  # noqa: E402
from harness.surroundings.world import World  # noqa: E402

PROCESSORS = len(os.sched_getaffinity(0))
FORK = multiprocessing.get_context('fork')
# Only a case's start computes much. Many starts at once would make the calls of running cases late.
STARTING = FORK.Semaphore(PROCESSORS)


def run(world: World, tree: Tree, plan: Plan) -> list[str]:
    """Returns the findings."""
    findings, calls = [], []
    try:
        with STARTING:
            world.start()
            world.nodes['n1'].call('put', BUCKET, KNOWN_KEY, VALUE, {'consistency': 'all'})
            addresses = [node.address for node in world.nodes.values()]
            traffic = Traffic(tree, addresses, world.gateway.port, world.site.cleanup)
            traffic.connect()
        calls, traffic.flowing = traffic.calls, True
        world.play(plan.events)
        findings += checks.failure_to_heal(world, traffic)
        traffic.flowing = False
        traffic.wait_for(calls)
        if not findings:
            findings += checks.lost_writes(world, calls)
    except AssertionError as error:
        findings.append(str(error))
    except (OSError, Refused):
        findings.append(traceback.format_exc())
    for log in world.logs.values():
        log.resume()
    return [*findings, *checks.late_calls(world, calls), *checks.unserved_calls(world, calls),
            *checks.needless_restarts(world)]


def judge(tree: Tree, seed: int) -> tuple[bool, str]:
    """Whether the case has passed, and its report. A case that fails leaves its logs and stores."""
    plan, began = draw(seed), time.monotonic()
    cluster = Cluster(tempfile.mkdtemp(prefix=f'shoal-surroundings-{seed}-'))
    cluster.forbidden = itertools.cycle((None, call_filter.IO_URING_SETUP))
    with contextlib.ExitStack() as removal:
        removal.callback(shutil.rmtree, cluster.directory)
        with named_hosts(cluster, plan.ipv6) as site:
            world = World(site, tree, plan)
            findings = run(world, tree, plan)
            title = f'seed {seed} in {time.monotonic() - began:.0f} s: {plan}'
            findings += cluster.end()
        if not findings:
            restarts = [f'; needed `{step.event}`' for step in world.steps[len(plan.events):]]
            return True, f'passed {title}{"".join(restarts)}'
        removal.pop_all()
    command = [sys.argv[0], '--seed', str(seed), *['--build', str(tree.build)] * (tree != THIS_TREE)]
    return False, '\n  '.join([
        f'FAILED {title}', *findings, *describe_steps(world),
        f'the logs are in {cluster.directory}; the load average is {os.getloadavg()[0]:.0f}',
        f'to repeat it: {shlex.join(command)}'])


def describe_steps(world: World) -> list[str]:
    """With the time of day, as the logs have it."""
    offset = time.time() - time.monotonic()
    return [f'  {time.strftime("%T", time.gmtime(step.began + offset))} '
            f'{step.began - world.steps[0].began:5.1f} s  {step.event}' for step in world.steps]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('--build', type=pathlib.Path, default=THIS_TREE.build, metavar='DIRECTORY',
                        help='a build of another version, to judge instead of BUILD')
    parser.add_argument('--seed', type=int, default=1, help='the first seed (1)')
    parser.add_argument('--seeds', type=int, default=1, help='how many (1)')
    parser.add_argument('--jobs', type=int, default=min(5 * PROCESSORS, 20),
                        help='cases at a time (five for each processor, and at most 20)')
    return parser.parse_args()


def main() -> bool:
    options = parse_options()
    tree, seeds = Tree(options.build.resolve()), range(options.seed, options.seed + options.seeds)
    assert tree.c_caller and tree.go_caller  # This compiles them once, for all jobs.
    failed = 0
    try:
        with FORK.Pool(min(options.jobs, len(seeds))) as pool:
            for has_passed, report in pool.imap_unordered(functools.partial(judge, tree), seeds):
                print(report, flush=True)
                failed += not has_passed
            pool.close()
            pool.join()
    except Skipped as reason:
        print(f'SKIPPED {reason}\n0 passed, 0 failed, {len(seeds)} skipped')
        return False
    print(f'{len(seeds) - failed} passed, {failed} failed')
    return failed > 0


if __name__ == '__main__':
    sys.exit(main())
