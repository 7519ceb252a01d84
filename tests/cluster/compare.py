#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Runs drawn cases on two versions of Shoal side by side, and fails if the newer one loses clearly more
calls, or makes a modest second client wait clearly longer. It needs root, for the packet relay.

    tests/cluster/compare.py --seeds 30             this tree against the last release
    tests/cluster/compare.py --seed 1234            repeats one case

BUILD names this tree's build, by default build/quick. It must have the target cluster_programs, as after
`tests/run comparison`. A build of another tree needs shoald, shoal and libshoal.so.
It must be of 0.14 or later, because each case gives both trees the same default level and `default_dw`.

Real processes never run twice in the same way. So a case fails only if the newer version is clearly worse
in the same count and span of three runs out of three. A case is skipped if the machine is too busy to
judge it, but most cases must be judged. The output ends with `N passed, N failed, N skipped`."""
import argparse
import collections
import functools
import itertools
import multiprocessing
import os
import pathlib
import sys
import time
import traceback
from collections.abc import Iterator

os.environ['BUILD'] = os.path.abspath(os.environ.get('BUILD') or f'{sys.path[0]}/../../build/quick')
os.environ.setdefault('FAULTS', f'{os.environ["BUILD"]}/tests/cluster/faults.so')
from harness import drawn_cases, last_release, regions, side_by_side  # noqa: E402  They read the variables.
from harness.calling import THIS_TREE, Tree  # noqa: E402
from harness.cluster import Skipped  # noqa: E402
from harness.side_by_side import Result, Tally  # noqa: E402

RUNS = 3
STARVED_MAX = 0.5  # Beyond this, the scheduler decides which calls are lost.
Verdict = collections.namedtuple('Verdict', 'word text new old')  # with the totals of the first run


def describe(new: Result, old: Result) -> str:
    spans = collections.defaultdict(list)
    for (what, span), tally in new.tallies.items():
        spans[what].append(f'{span} {tally.lost}:{old.tallies[what, span].lost} of {tally.calls}')
    return '\n'.join([f'  a run, new:old: starved {new.starved:.0%}:{old.starved:.0%}; '
                      f'{dict(new.total.losses)} against {dict(old.total.losses)}',
                      *(f'    {what}: {", ".join(counts)}' for what, counts in spans.items())])


def judge(new_tree: Tree, old_tree: Tree, seed: int) -> Verdict:
    """The word is `passed` or `FAILED`; `unconfirmed` if the newer tree was worse in only some runs; or
    `void` if the machine was too busy. Only the older tree can make a run void, so that the newer one gains
    nothing by wasting the processor."""
    case = drawn_cases.draw(seed)
    lines, totals, word = [f'{case}\n  old tree: {old_tree.build}'], (Tally(), Tally()), 'FAILED'
    worse: set[tuple[str, str]] = set()
    try:
        for number in range(RUNS):
            order = -1 if number % 2 else 1  # in case it is an advantage to start first
            new, old = side_by_side.run(case, [new_tree, old_tree][::order])[::order]
            lines.append(describe(new, old))
            if old.starved > STARVED_MAX and (new.total.lost or new.worse_than(old)):
                word = 'void'
                break
            totals = totals if number else (new.total, old.total)
            worse = worse & new.worse_than(old) if number else new.worse_than(old)
            if not worse:
                word = 'unconfirmed' if number else 'passed'
                break
        else:
            lines += [f'  worse in each run: {what}, {span}' for what, span in sorted(worse)]
    except (AssertionError, OSError):  # for example, a node has ended by itself
        lines.append(traceback.format_exc())
    return Verdict(word, '\n'.join(lines), *totals)


def judge_in_time(new_tree: Tree, end: float, task: tuple[int, Tree]) -> Verdict | None:
    return judge(new_tree, task[1], task[0]) if time.monotonic() < end else None


def verdicts(options: argparse.Namespace, new_tree: Tree, old_trees: list[Tree]) -> Iterator[Verdict]:
    """Each job is a process, since each case has a network namespace of its own."""
    for tree in new_tree, *old_trees:
        assert tree.c_caller and tree.go_caller  # This compiles them once, for all jobs.
    # No case is shorter than five seconds, so these seeds outlast the minutes.
    count = options.seeds or round(12 * options.jobs * options.minutes) or 1
    end = time.monotonic() + (60 * options.minutes or float('inf'))
    tasks = itertools.product(range(options.seed, options.seed + count), old_trees)
    with multiprocessing.get_context('fork').Pool(options.jobs) as pool:
        yield from filter(None, pool.imap(functools.partial(judge_in_time, new_tree, end), tasks))


def released_tree() -> Tree:
    source = last_release.built(os.environ['BUILD'], last_release.LAST)
    if not source:
        raise Skipped("git's history with the last release is missing")
    return Tree(source / 'build')


def parse_options() -> argparse.Namespace:
    def tree(build: str) -> Tree:
        for name in last_release.SHOALD, last_release.TOOL, last_release.LIBSHOAL:
            if not pathlib.Path(build, name).is_file():
                raise argparse.ArgumentTypeError(f'{build} lacks {name}; build that first')
        return Tree(pathlib.Path(build).resolve())

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument('--new', type=tree, default=THIS_TREE, metavar='DIRECTORY',
                        help='a build to judge instead of BUILD')
    parser.add_argument('--old', type=tree, action='append', metavar='DIRECTORY',
                        help='a build to compare with instead of the last release; may be repeated')
    parser.add_argument('--seed', type=int, default=1, help='the first seed (1)')
    parser.add_argument('--seeds', type=int, default=0, help='how many (1, or as many as fit the minutes)')
    parser.add_argument('--minutes', type=float, default=0, help='begin no case after this time')
    parser.add_argument('--jobs', type=int, default=1, help='cases at a time (1)')
    return parser.parse_args()


def main() -> bool:
    options = parse_options()
    try:
        with regions.own_network():
            pass
        old_trees = options.old or [released_tree()]
    except Skipped as reason:
        print(f'SKIPPED {reason}\n0 passed, 0 failed, 1 skipped')
        return False
    words: collections.Counter[str] = collections.Counter()
    new, old = Tally(), Tally()
    for verdict in verdicts(options, options.new, old_trees):
        print(verdict.word, verdict.text, flush=True)
        words[verdict.word] += 1
        new, old = new + verdict.new, old + verdict.old
    print(f'Of {new.calls} calls, the new tree has lost {new.lost}, and the old one {old.lost}. '
          f'Cases that were worse in only some runs: {words["unconfirmed"]}.')
    failed = words['FAILED']
    if 2 * words['void'] > words.total():
        print('FAILED: the machine was too busy to judge most cases; try fewer jobs')
        failed += 1
    print(f'{words["passed"] + words["unconfirmed"]} passed, {failed} failed, {words["void"]} skipped')
    return failed > 0


if __name__ == '__main__':
    sys.exit(main())
