#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Sums up the ledger of a tests/run: what took longest, and what the harness has hidden.

    tests/runner/ledger.py build/ledger

The ledger has a line of JSON for each test of real processes, and for each program of meson that ran in the
background. Exits with 1 if the harness has hidden too much."""
import collections
import json
import pathlib
import sys
from typing import Any

# A busy machine causes both symptoms now and then, so the harness hides them (cluster/harness/cluster.py).
# But wrong rules for overload and slowness cause just the same. So only this share of the tests that ask a
# node anything may need each kind of help, and SLACK tests more.
HIDDEN = {'overloaded': ('refusals as `overloaded` were repeated', 0.03),
          'slow': ('answers lost their mark `slow` or `disk_slow`', 0.10)}
SLACK = 5
DEAREST = 10

Entry = dict[str, Any]


def print_dearest(entries: list[Entry], measure: str, title: str) -> None:
    totals: collections.Counter[str] = collections.Counter()
    for entry in entries:
        totals[f'{entry["file"]} ({entry["suite"]})'] += entry.get(measure, 0)
    if +totals:
        print(f'{title}, of {totals.total():.0f} s in all:')
        for name, seconds in (+totals).most_common(DEAREST):
            print(f'{seconds:8.0f} s  {name}')


def judge_hidden(entries: list[Entry]) -> bool:
    """Prints the totals, and returns whether they are within their limits."""
    tests = [entry for entry in entries if entry.get('answers')]
    if not tests:
        return True
    print(f'the harness has seen {sum(test["answers"] for test in tests)} answers in {len(tests)} tests')
    good = True
    for kind, (text, share) in HIDDEN.items():
        helped = sorted((test for test in tests if test.get(kind)), key=lambda test: -test[kind])
        limit = SLACK + int(share * len(tests))
        print(f'{"FAILED: " * (len(helped) > limit)}{sum(test[kind] for test in helped)} {text}, '
              f'in {len(helped)} tests; the limit is {limit} tests')
        for test in helped[:DEAREST if len(helped) > limit else 3]:
            print(f'{test[kind]:10}  {test["file"]}::{test["test"]}')
        good &= len(helped) <= limit
    return good


def main() -> bool:
    entries = [json.loads(line) for line in pathlib.Path(sys.argv[1]).read_text().splitlines()]
    print_dearest(entries, 'seconds', 'the files that took longest')
    print_dearest(entries, 'processor_s', 'the files and programs that took most processor time')
    return not judge_hidden(entries)


if __name__ == '__main__':
    sys.exit(main())
