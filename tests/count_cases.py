#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Counts the test cases of the last `meson test`, which itself counts only programs.

    tests/count_cases.py BUILD/meson-logs/testlog.json

A case is a function of a unit test, or a scenario of the simulator. A program that has neither, such as
a series of seeds, is one case. Prints `N passed, N failed, N skipped`. If TESTS_LEDGER names a file,
the processor time of each program that tests/yielding has run is added to it.
"""
import collections
import json
import os
import re
import sys

# The patterns capture the name of a case.
CASES = {
    'passed': re.compile(r'^\[ +OK \] (\w+)|^scenario (\w+) seed \d+: kept', re.MULTILINE),
    'failed': re.compile(r'^\[ +FAILED +\] ([a-z]\w*)$', re.MULTILINE),
    'skipped': re.compile(r'^\[ +SKIPPED \] ([a-z]\w*)$', re.MULTILINE),
}
# The last line of the shell's `times`, with the user and the system time of the test.
TIMES = re.compile(r'(\d+)m([\d.]+)s (\d+)m([\d.]+)s\s*\Z')


def count(result: str, output: str) -> dict[str, int]:
    counts = {outcome: len(set(pattern.findall(output))) for outcome, pattern in CASES.items()}
    if result not in ('OK', 'SKIP'):
        counts['failed'] = max(counts['failed'], 1)  # a program that crashes names no case
    elif not any(counts.values()):
        counts['passed' if result == 'OK' else 'skipped'] = 1
    return counts


def note_time(name: str, output: str) -> None:
    if (ledger := os.environ.get('TESTS_LEDGER')) and (times := TIMES.search(output[-100:])):
        seconds = 60 * (int(times[1]) + int(times[3])) + float(times[2]) + float(times[4])
        entry = {'suite': os.environ.get('TESTS_SUITE'), 'file': name.split()[-1], 'processor_s': seconds}
        with open(ledger, 'a', encoding='utf-8') as file:
            print(json.dumps(entry), file=file)


def main() -> int:
    total: collections.Counter[str] = collections.Counter()
    with open(sys.argv[1], encoding='utf-8') as log:
        for test in map(json.loads, log):
            total.update(count(test['result'], test.get('stdout', '') + test.get('stderr', '')))
            note_time(test['name'], test.get('stdout', ''))
    print(', '.join(f'{total[outcome]} {outcome}' for outcome in CASES))
    return int(total['failed'] > 0 or total.total() == 0)


if __name__ == '__main__':
    sys.exit(main())
