#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Builds and runs one test. `tests/run NAME [CASE]` calls it with its build directory.

    tests/one.py BUILD NAME [CASE]

NAME is the name of a test's file without `test_` and the suffix, such as `store_crash`, or the path of
that file, or a test of tests/sim/meson.build. If several tests have that name, all of them run. CASE is
one function of the file, with or without `test_`, or a scenario of the simulator.
Exits with 0 if all of that has passed. TESTS_SUITES lists the suites, for the messages about a wrong name.
"""
import difflib
import json
import os
import pathlib
import subprocess
import sys
from typing import Any
from xml.etree import ElementTree

CLUSTER = pathlib.Path(__file__).resolve().parent / 'cluster'
SUITES = os.environ.get('TESTS_SUITES', '').split()

Test = dict[str, Any]  # as meson describes it


def introspect(build: pathlib.Path, part: str) -> Any:
    return json.loads((build / f'meson-info/intro-{part}.json').read_text())


def succeeds(command: list[Any], **options: Any) -> bool:
    """After Ctrl-C, this waits until the command has stopped its nodes and removed their directories."""
    with subprocess.Popen(command, **options) as process:
        try:
            return process.wait() == 0
        except KeyboardInterrupt:
            process.wait()
            sys.exit(130)


def suggestion(word: str, known: list[str]) -> str:
    similar = difflib.get_close_matches(word, set(known))
    return f'; try {", ".join(similar)}' if similar else ''


def find(tests: list[Test], files: list[pathlib.Path], wanted: str) -> tuple[list[Test], list[pathlib.Path]]:
    """Returns the tests of meson and the files for pytest that have this name or path."""
    path = pathlib.Path(wanted)
    name = path.stem.removeprefix('test_')
    programs = [test for test in tests if test['name'] == name and path.suffix != '.py']
    scripts = [file for file in files if file.stem == f'test_{name}' and path.suffix in ('', '.py')
               and path.parent.name in ('', '..', file.parent.name)]
    if programs or scripts:
        return programs, scripts
    if path.suffix == '.c' and path.is_file():
        sys.exit(f'no meson.build file names {wanted} as a test; tests/README.md says how to add it')
    if wanted and path.is_dir():
        sys.exit(f'{wanted} is a folder; name one test in it, or a suite')
    names = [*SUITES, *(file.stem.removeprefix('test_') for file in files), *(test['name'] for test in tests)]
    sys.exit(f"no suite or test is called '{wanted}'{suggestion(name, names)}")


def build_for(build: pathlib.Path, tests: list[Test]) -> bool:
    needed = {target for test in tests for target in test['depends']}
    files = [os.path.relpath(file, build) for target in introspect(build, 'targets')
             if target['id'] in needed for file in target['filename']]
    return not files or succeeds(['ninja', '--quiet', '-C', build, *files])


def function_of(case: str) -> str:
    return 'test_' + case.removeprefix('test_')


def takes_scenarios(test: Test) -> bool:
    return bool(test['name'].startswith('sim_cluster'))


def program_has(test: Test, case: str) -> bool:
    """cmocka reports success when no function matches, so this looks for the function first."""
    symbols = subprocess.run(['nm', test['cmd'][0]], capture_output=True, text=True).stdout
    return function_of(case) in symbols.split()


def file_has(file: pathlib.Path, case: str) -> bool:
    return f'def {function_of(case).partition("[")[0]}(' in file.read_text()


def run(test: Test, case: str) -> bool:
    command, variables = list(test['cmd']), {**os.environ, **test['env']}
    if case and takes_scenarios(test):
        command[1:] = ['--scenario', case]
    elif case:
        variables['TESTS_CASE'] = function_of(case)
    return succeeds(command, cwd=test['workdir'], env=variables)


def run_pytest(build: pathlib.Path, file: pathlib.Path, case: str) -> bool:
    chosen = f'{file}::{function_of(case)}' if case else str(file)
    report = build / 'one-test.xml'
    if not (succeeds(['ninja', '--quiet', '-C', build, 'cluster_programs'])
            and succeeds(['pytest-3', '--verbose', f'--junitxml={report}', chosen],
                         env={**os.environ, 'BUILD': str(build)})):
        return False
    counts = ElementTree.parse(report).getroot()[0].attrib
    if counts['skipped'] == counts['tests']:
        print('nothing has passed, because every test was skipped', file=sys.stderr)
        return False
    return True


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    name, *cases = [part for argument in sys.argv[2:] for part in argument.split('::')]  # as pytest prints it
    if name in SUITES and cases:
        other = next((word for word in cases if word not in SUITES), '')
        sys.exit(f"{name} is a suite, but '{other}' is not{suggestion(other, SUITES)}\n"
                 'Name either suites or one test. For a test that is called like a suite, give its path.')
    if len(cases) > 1:
        sys.exit('name one test, and at most one function of it')
    # A test that was just added to a meson.build file is known only after this.
    if not succeeds(['ninja', '--quiet', '-C', build, 'build.ninja'], stdout=sys.stderr):
        return 1
    tests, files = find(introspect(build, 'tests'), sorted(CLUSTER.glob('*/test_*.py')), name)
    if not build_for(build, tests):
        return 1
    case = ''.join(cases)
    if case:
        tests = [test for test in tests if takes_scenarios(test) or program_has(test, case)]
        files = [file for file in files if file_has(file, case)]
        if not tests and not files:
            sys.exit(f'{name} has no function {function_of(case)}; to run two tests, call tests/run twice')
    results = [run(test, case) for test in tests] + [run_pytest(build, file, case) for file in files]
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
