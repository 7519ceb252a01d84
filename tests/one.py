#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds and runs one test. `tests/run NAME [CASE]` calls it with its build directory.

    tests/one.py BUILD NAME [CASE]

NAME is the name of a test's file without `test_` and the suffix, such as `store_crash`, or the path of
that file, or a test of tests/sim/meson.build. If a unit test and a cluster test have the same name, both
run. CASE is one function of the file, with or without `test_`, or a scenario of the simulator.
Exits with 0 if all of that has passed.
"""
import difflib
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

CLUSTER = pathlib.Path(__file__).resolve().parent / 'cluster'

Test = dict[str, Any]  # as meson describes it


def introspect(build: pathlib.Path, part: str) -> Any:
    return json.loads((build / f'meson-info/intro-{part}.json').read_text())


def find(tests: list[Test], wanted: str) -> tuple[list[Test], list[pathlib.Path]]:
    """Returns the tests of meson and the files for pytest that have this name."""
    path = pathlib.Path(wanted)
    name = path.stem.removeprefix('test_')
    files = {file.stem.removeprefix('test_'): file for file in CLUSTER.glob('*/test_*.py')}
    programs = [test for test in tests if test['name'] == name and path.suffix != '.py']
    scripts = [files[name]] if name in files and path.suffix in ('', '.py') else []
    if not programs and not scripts:
        similar = difflib.get_close_matches(name, {*files, *(test['name'] for test in tests)})
        sys.exit(f'no suite or test is called {wanted}' + (f'; try {", ".join(similar)}' if similar else ''))
    return programs, scripts


def build_for(build: pathlib.Path, tests: list[Test]) -> bool:
    needed = {target for test in tests for target in test['depends']}
    files = [os.path.relpath(file, build) for target in introspect(build, 'targets')
             if target['id'] in needed for file in target['filename']]
    return not files or subprocess.call(['ninja', '--quiet', '-C', build, *files]) == 0


def run(test: Test, case: str) -> bool:
    command, variables = list(test['cmd']), {**os.environ, **test['env']}
    if case and test['name'].startswith('sim_cluster'):
        command[1:] = ['--scenario', case]
    elif case:
        variables['TESTS_CASE'] = 'test_' + case.removeprefix('test_')
        # cmocka reports success when no function matches.
        if variables['TESTS_CASE'].encode() + b'\0' not in pathlib.Path(command[0]).read_bytes():
            print(f'{test["name"]} has no function {variables["TESTS_CASE"]}')
            return False
    return subprocess.call(command, cwd=test['workdir'], env=variables) == 0


def run_pytest(build: pathlib.Path, file: pathlib.Path, case: str) -> bool:
    chosen = f'{file}::test_{case.removeprefix("test_")}' if case else str(file)
    variables = {**os.environ, 'BUILD': str(build)}
    return (subprocess.call(['ninja', '--quiet', '-C', build, 'cluster_programs']) == 0
            and subprocess.call(['pytest-3', '--verbose', chosen], env=variables) == 0)


def main() -> int:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    # A test that was just added to a meson.build file is known only after this.
    if subprocess.call(['ninja', '--quiet', '-C', build, 'build.ninja'], stdout=sys.stderr):
        return 1
    tests, files = find(introspect(build, 'tests'), sys.argv[2])
    case = ''.join(sys.argv[3:])
    built = build_for(build, tests)
    results = [built and run(test, case) for test in tests]
    results += [run_pytest(build, file, case) for file in files]
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
