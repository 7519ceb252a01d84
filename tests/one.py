#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds and runs one test. `tests/run NAME [CASE]` calls it with its build directory.

    tests/one.py BUILD NAME [CASE]

NAME is the name of a test's file without `test_` and the suffix, such as `store_crash`, or the path of
that file, or a test of tests/sim/meson.build. If a unit test and a cluster test have the same name, both
run. CASE is one function of the file, with or without `test_`, or a scenario of the simulator.
Ends with `N passed, N failed`, which counts programs.
"""
import difflib
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

Test = dict[str, Any]  # as meson describes it


def introspect(build: pathlib.Path, part: str) -> Any:
    return json.loads((build / f'meson-info/intro-{part}.json').read_text())


def is_cluster_test(test: Test) -> bool:
    return bool(test['cmd'][0].endswith('tests/cluster/run'))


def name_of(test: Test) -> str:
    return str(test['cmd'][1] if is_cluster_test(test) else test['name'])


def find(tests: list[Test], wanted: str) -> list[Test]:
    path = pathlib.Path(wanted)
    name = path.stem.removeprefix('test_')
    found = [test for test in tests if name_of(test) == name
             and (not path.suffix or is_cluster_test(test) == (path.suffix == '.py'))]
    if not found:
        similar = difflib.get_close_matches(name, set(map(name_of, tests)))
        sys.exit(f'no suite or test is called {wanted}' + (f'; try {", ".join(similar)}' if similar else ''))
    return found


def build_for(build: pathlib.Path, tests: list[Test]) -> bool:
    needed = {target for test in tests for target in test['depends']}
    files = [os.path.relpath(file, build) for target in introspect(build, 'targets')
             if target['id'] in needed for file in target['filename']]
    return not files or subprocess.call(['ninja', '--quiet', '-C', build, *files]) == 0


def run(test: Test, case: str) -> bool:
    command, variables = list(test['cmd']), {**os.environ, **test['env']}
    if case and is_cluster_test(test):
        command.append(case)
    elif case and test['name'].startswith('sim_cluster'):
        command[1:] = ['--scenario', case]
    elif case:
        variables['TESTS_CASE'] = 'test_' + case.removeprefix('test_')
        # cmocka reports success when no function matches.
        if variables['TESTS_CASE'].encode() + b'\0' not in pathlib.Path(command[0]).read_bytes():
            print(f'{test["name"]} has no function {variables["TESTS_CASE"]}')
            return False
    return subprocess.call(command, cwd=test['workdir'], env=variables) == 0


def main() -> int:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    # A test that was just added to a meson.build file is known only after this.
    if subprocess.call(['ninja', '--quiet', '-C', build, 'build.ninja'], stdout=sys.stderr):
        return 1
    tests = find(introspect(build, 'tests'), sys.argv[2])
    built = build_for(build, tests)
    results = [built and run(test, ''.join(sys.argv[3:])) for test in tests]
    print(f'{results.count(True)} passed, {results.count(False)} failed')
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
