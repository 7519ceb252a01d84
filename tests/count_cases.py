#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Counts the test cases of the last `meson test`, which itself counts only programs.

    tests/count_cases.py BUILD/meson-logs/testlog.json

A case is a function of a unit test, or a scenario of the simulator. A program that has neither, such as
a series of seeds, is one case. Prints `N passed, N failed, N skipped`.
"""
import collections
import json
import re
import sys

# The patterns capture the name of a case.
CASES = {
    'passed': re.compile(r'^\[ +OK \] (\w+)|^scenario (\w+) seed \d+: kept', re.MULTILINE),
    'failed': re.compile(r'^\[ +FAILED +\] ([a-z]\w*)$', re.MULTILINE),
    'skipped': re.compile(r'^\[ +SKIPPED \] ([a-z]\w*)$', re.MULTILINE),
}


def count(result: str, output: str) -> dict[str, int]:
    counts = {outcome: len(set(pattern.findall(output))) for outcome, pattern in CASES.items()}
    if result not in ('OK', 'SKIP'):
        counts['failed'] = max(counts['failed'], 1)  # a program that crashes names no case
    elif not any(counts.values()):
        counts['passed' if result == 'OK' else 'skipped'] = 1
    return counts


def main() -> int:
    total: collections.Counter[str] = collections.Counter()
    with open(sys.argv[1], encoding='utf-8') as log:
        for test in map(json.loads, log):
            total.update(count(test['result'], test.get('stdout', '') + test.get('stderr', '')))
    print(', '.join(f'{total[outcome]} {outcome}' for outcome in CASES))
    return int(total['failed'] > 0 or total.total() == 0)


if __name__ == '__main__':
    sys.exit(main())
