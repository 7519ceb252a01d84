#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plants known faults, one at a time, in a copy of the tree: a named test must find each.

    tests/mutants.py BUILD [NAME...] [--resume] [--search-seconds S]
    tests/mutants.py BUILD --check

BUILD is a directory for the copy and its build, kept for the next run. A NAME selects one mutant, or
all in a file such as store.txt. Mutants are read from tests/mutants/*.txt: blocks of `key: value`
lines, separated by empty lines; `#` begins a comment line. Indentation after the one space that
follows the colon counts.

    mutant: a fallback counts for pw
    file: node/requests/write_quorum.c
    from: if (entry->owner)
    to: if (true)
    fails: write_quorum
    case: test_fallbacks_do_not_count_for_pw

`from` must occur exactly once in `file`; repeated `from:` or `to:` lines are joined by newlines,
an empty `to:` deletes. `fails` is the name of one meson test, or a file of tests/cluster, such as
clients/test_tool.py. `case` is optional, and saves time: it names the function or scenario of that test
to try first. If another one catches the mutant, the run prints its name. A mutant in a header is slow,
because all that includes it is compiled twice.

A mutant is caught if a case fails with it and passes without it. A timeout does not count.

Almost any change to a node changes what a seed of the simulator draws, even in a scenario. So if a test of
sim_cluster does not catch its mutant, further seeds are tried with the test's flags, for three minutes of
processor time or for --search-seconds. A seed that also fails without the mutant is reported as a failure.

BUILD/found gets a line for each mutant that was caught, and --resume leaves those out. The output ends with
`N passed, N failed`.

Trying all mutants takes over an hour. --check takes a second, because it plants nothing: it only checks that
each mutant still applies, and that its test exists. BUILD is then any configured build directory.
"""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
GIT = ['git', '-c', 'safe.directory=*']  # root may test what another user checked out
REQUIRED = {'mutant', 'file', 'from', 'to', 'fails'}
KEYS = REQUIRED | {'case'}
SIMULATOR = 'tests/sim/sim_cluster'
SEARCH_S = 180.
# A busy machine stretches the seconds of a test, but not its processor time.
LIMITS = ['timeout', '--kill-after=10', '600', 'prlimit', '--cpu=120:130', '--core=0']
TIMED_OUT = {124, -signal.SIGKILL, -signal.SIGXCPU, 128 + signal.SIGKILL, 128 + signal.SIGXCPU}
# How unit tests and the simulator begin a case, and how cluster tests report a failed one.
CASE = re.compile(r'^\[ RUN +\] (\w+)|^scenario (\w+) seed|^(?:FAILED|ERROR) \S+::(\w+)', re.MULTILINE)

Mutant = dict[str, str]


class Broken(Exception):
    """What is wrong with a mutant."""


def run(command, cwd, env=None):
    return subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors='replace', env=env)


def last_lines(result: subprocess.CompletedProcess) -> str:
    return '\n'.join(result.stdout.splitlines()[-15:])


def read_mutants(path):
    blocks = [[]]
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if not line.strip():
            blocks.append([])
        elif not line.startswith('#'):
            blocks[-1].append((number, line))
    return [parse(path, block) for block in blocks if block]


def parse(path, block):
    mutant = {'listed in': path.name}
    for number, line in block:
        key, colon, value = line.partition(':')
        if not colon or key not in KEYS:
            sys.exit(f'{path}:{number}: not one of {", ".join(sorted(KEYS))}')
        value = value[1:] if value.startswith(' ') else value
        mutant[key] = f'{mutant[key]}\n{value}' if key in mutant else value
    missing = REQUIRED - set(mutant)
    if missing:
        sys.exit(f'{path}:{block[0][0]}: no {", ".join(sorted(missing))}')
    return mutant


def copy_tree(to):
    """Makes `to` equal to the tree, touching only what differs, so that builds stay incremental."""
    listed = run([*GIT, 'ls-files', '--cached', '--others', '--exclude-standard'], ROOT).stdout
    wanted = {name for name in listed.splitlines() if (ROOT / name).is_file()}
    for path in [path for path in to.rglob('*') if path.is_file()]:
        if str(path.relative_to(to)) not in wanted:
            path.unlink()
    for name in wanted:
        source, target = ROOT / name, to / name
        if not target.exists() or target.read_bytes() != source.read_bytes():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, target)
            shutil.copymode(source, target)


class Copy:
    """The copy of the tree, built without optimisation and sanitizers."""

    def __init__(self, directory: pathlib.Path, only_simulator: bool):
        self.tree = directory / 'tree'
        self.build = directory / 'build'
        self.healthy: set[tuple[str, str, str]] = set()
        self.tree.mkdir(parents=True, exist_ok=True)
        copy_tree(self.tree)
        linker = next(({'CC_LD': name} for name in ('lld', 'gold') if shutil.which(f'ld.{name}')), {})
        # gcc compiles faster than clang. A mutant may leave things unused.
        compiler = subprocess.check_output([self.tree / 'deploy/build-helpers/find-compiler', 'gcc', 'clang'])
        setup = run([self.tree / 'deploy/configure', self.build, '-Doptimization=0',
                     '-Ddebug=false', '-Dwerror=true', '-Dc_args=-Wno-unused'], self.tree,
                    env={**os.environ, 'CC': compiler.decode().strip(), **linker})
        if setup.returncode != 0:
            sys.exit(setup.stdout)
        try:
            self.compile([SIMULATOR] if only_simulator else [])
        except Broken as broken:
            sys.exit(f'the unchanged tree {broken}')
        self.healthy_simulator = shutil.copy(self.build / SIMULATOR, directory)
        self.tests = {test['name']: test for test in self.introspect('tests')}
        self.targets = {target['id']: os.path.relpath(target['filename'][0], self.build)
                        for target in self.introspect('targets')}

    def introspect(self, what: str) -> list[dict]:
        return json.loads((self.build / 'meson-info' / f'intro-{what}.json').read_text())

    def compile(self, targets: list[str]) -> None:
        result = run(['ninja', '-j', str(os.cpu_count()), *targets], self.build)
        if result.returncode != 0:
            raise Broken(f'does not compile:\n{last_lines(result)}')

    def run_cluster_test(self, name: str, case: str) -> subprocess.CompletedProcess:
        path = self.tree / 'tests/cluster' / name
        if not path.is_file():
            raise Broken(f'tests/cluster has no file {name}')
        self.compile(['cluster_programs'])
        chosen = [f'{path}::{case}'] if case else [str(path)]
        env = {**os.environ, 'BUILD': str(self.build), 'TESTS_QUICK': '1',
               'TESTS_HISTORY': str(ROOT / '.git')}
        return run([*LIMITS, 'pytest-3', '--quiet', '--exitfirst', *chosen], self.tree, env)

    def test_called(self, name: str) -> dict:
        if name not in self.tests:
            raise Broken(f'no test is called {name}')
        return self.tests[name]

    def run_meson_test(self, name: str, case: str) -> subprocess.CompletedProcess:
        test = self.test_called(name)
        self.compile([self.targets[target] for target in test['depends']])
        command = [*LIMITS, *test['cmd']]
        env = {**os.environ, **test['env'], 'TESTS_QUICK': '1', 'CMOCKA_TEST_ABORT': '1'}
        if case and any(suite.endswith(':unit') for suite in test['suite']):
            env['TESTS_CASE'] = case
        elif case:
            command.append(case)
        return run(command, test['workdir'] or self.build, env)

    def simulate(self, program: str | pathlib.Path, name: str, case: str,
                 seed: str) -> subprocess.CompletedProcess:
        """Runs a test of the simulator. A later argument overrides those of the test."""
        command = [*LIMITS, program, *self.test_called(name)['cmd'][1:]]
        command += ['--scenario', case] if case else []
        command += ['--seed', seed, '--seeds', '1'] if seed else []
        return run(command, self.build, {**os.environ, 'TESTS_QUICK': '1'})

    def run_test(self, name: str, case: str, seed: str, planted: bool) -> subprocess.CompletedProcess:
        """Builds what the test needs, and runs one case of it, or all if `case` is empty."""
        if is_simulated(name) and planted:
            self.compile([SIMULATOR])
            result = self.simulate(self.build / SIMULATOR, name, case, seed)
        elif is_simulated(name):
            result = self.simulate(self.healthy_simulator, name, case, seed)
        else:
            result = (self.run_cluster_test if name.endswith('.py') else self.run_meson_test)(name, case)
        if result.returncode in TIMED_OUT:
            raise Broken(f'test {name} does not end:\n{last_lines(result)}')
        return result

    @contextlib.contextmanager
    def planted(self, mutant: Mutant) -> Iterator[None]:
        if (count := places(mutant, self.tree)) != 1:
            raise Broken(f'`from` occurs {count} times in {mutant["file"]}')
        path = self.tree / mutant['file']
        original = path.read_text()
        path.write_text(original.replace(mutant['from'], mutant['to']))
        try:
            yield
        finally:
            path.write_text(original)

    def passes(self, name: str, case: str, seed: str) -> bool:
        key = name, case, seed
        if key not in self.healthy and self.run_test(*key, planted=False).returncode == 0:
            self.healthy.add(key)
        return key in self.healthy


def is_simulated(test: str) -> bool:
    return test.startswith('sim_cluster')


def places(mutant: Mutant, tree: pathlib.Path = ROOT) -> int:
    """How often its `from` occurs."""
    path = tree / mutant['file']
    return path.read_text().count(mutant['from']) if path.is_file() else 0


def last_case(output: str) -> str:
    names = CASE.findall(output)
    return ''.join(names[-1]) if names else ''


def processor_seconds() -> float:
    return os.times().children_user + os.times().children_system


def search_seeds(copy: Copy, mutant: Mutant, search_s: float) -> str:
    """Runs the simulator with one seed after another, until one catches the mutant. Says which."""
    name, case = mutant['fails'], mutant.get('case', '')
    arguments = copy.test_called(name)['cmd']
    first = int(arguments[arguments.index('--seed') + 1]) if '--seed' in arguments else 1
    with copy.planted(mutant):
        copy.compile([SIMULATOR])
        end_s = processor_seconds() + search_s
        for seed in itertools.count(first):
            result = copy.simulate(copy.build / SIMULATOR, name, case, str(seed))
            # A run that has checked too little fails too, but only a broken promise or a crash counts.
            if result.returncode not in {0, *TIMED_OUT} and 'FAILED: ' not in result.stdout:
                break
            if processor_seconds() > end_s:
                raise Broken(f'test {name} does not notice, with any seed from {first} to {seed}; '
                             'search longer, or write a scenario')
    case = case or last_case(result.stdout)
    if not copy.passes(name, case, str(seed)):
        healthy = copy.simulate(copy.healthy_simulator, name, case, str(seed))
        raise Broken(f'seed {seed} fails without it, too:\n{last_lines(healthy)}')
    return f'is caught by {case or name} with seed {seed}'


def catch(copy: Copy, mutant: Mutant, search_s: float = SEARCH_S) -> str:
    """Says what has caught it, unless that was its `case` with the usual seeds."""
    name, named = mutant['fails'], mutant.get('case', '')
    for first in dict.fromkeys([named, '']):
        with copy.planted(mutant):
            result = copy.run_test(name, first, '', planted=True)
        case = first or last_case(result.stdout)
        if result.returncode != 0 and copy.passes(name, case, ''):
            return '' if case == named else f'is caught sooner with case: {case}'
    if result.returncode != 0:
        raise Broken(f'test {name} fails without it, too, in {case or "some case"}')
    if is_simulated(name):
        return search_seeds(copy, mutant, search_s)
    raise Broken(f'test {name} does not notice:\n{last_lines(result)}')


def choose(options: argparse.Namespace, found: list[str]) -> list[Mutant]:
    files = sorted((ROOT / 'tests' / 'mutants').glob('*.txt'))
    mutants = [mutant for path in files for mutant in read_mutants(path)]
    if unknown := set(options.names) - {mutant[key] for mutant in mutants for key in ('mutant', 'listed in')}:
        sys.exit(f'no mutant is called "{min(unknown)}"')
    if options.names:
        mutants = [mutant for mutant in mutants if {mutant['mutant'], mutant['listed in']} & {*options.names}]
    if options.resume:
        mutants = [mutant for mutant in mutants if mutant['mutant'] not in found]
    # Mutants of one file and test share work.
    return sorted(mutants, key=lambda mutant: ('/' in mutant['fails'], mutant['file'], mutant['fails']))


def check(build: pathlib.Path, mutants: list[Mutant]) -> bool:
    """Reports the mutants that a change has left behind. Returns whether there are any."""
    tests = {test['name'] for test in json.loads((build / 'meson-info/intro-tests.json').read_text())}
    findings = []
    for mutant in mutants:
        if (count := places(mutant)) != 1:
            findings.append(f'mutant "{mutant["mutant"]}": `from` occurs {count} times in {mutant["file"]}')
        if mutant['fails'] not in tests and not (ROOT / 'tests/cluster' / mutant['fails']).is_file():
            findings.append(f'mutant "{mutant["mutant"]}": no test is called {mutant["fails"]}')
    print('\n'.join(findings) or f'all {len(mutants)} mutants apply')
    return bool(findings)


def main() -> bool:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--check', action='store_true')
    parser.add_argument('--resume', action='store_true')
    parser.add_argument('--search-seconds', type=float, default=SEARCH_S)
    parser.add_argument('names', nargs='*')
    options = parser.parse_intermixed_args()
    found = options.build / 'found'
    mutants = choose(options, found.read_text().splitlines() if found.exists() else [])
    if options.check:
        return check(options.build, mutants)
    copy = Copy(options.build.resolve(),
                only_simulator=all(is_simulated(mutant['fails']) for mutant in mutants))
    failed = 0
    for mutant in mutants:
        try:
            news = catch(copy, mutant, options.search_seconds)
        except Broken as broken:
            failed += 1
            print(f'mutant "{mutant["mutant"]}": {broken}', flush=True)
            continue
        with found.open('a') as file:
            print(mutant['mutant'], file=file)
        if news:
            print(f'mutant "{mutant["mutant"]}" {news}', flush=True)
    print(f'{len(mutants) - failed} passed, {failed} failed')
    return failed != 0


if __name__ == '__main__':
    sys.exit(main())
