#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plants known faults, one at a time, in a copy of the tree: a named test must find each.

    tests/mutants.py BUILD [NAME...] [--seconds N]

BUILD is a directory for the copy and its build, kept for the next run. Mutants are read from
tests/mutants/*.txt: blocks of `key: value` lines, separated by empty lines; `#` begins a comment
line. Indentation after the one space that follows the colon counts.

    mutant: a fallback counts for pw
    file: node/requests/write_quorum.c
    from: if (entry->owner)
    to: if (true)
    fails: write_quorum

`from` must occur exactly once in `file`; repeated `from:` or `to:` lines are joined by newlines,
an empty `to:` deletes. `fails` is the name of one meson test, which passes on the unchanged tree.
A mutant that its test does not notice, that does not apply or does not compile is a failure.
Mutants not begun N seconds after the copy was built are skipped. Those go first that do not apply,
then those that were found the longest ago or never (BUILD/found, a line each time), so that a few
runs try all; where that says nothing, chance decides. Ends with `N passed, N failed, N skipped`.
"""
import argparse
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
GIT = ['git', '-c', 'safe.directory=*']  # root may test what another user checked out
KEYS = {'mutant', 'file', 'from', 'to', 'fails'}
TEST_SECONDS_MAX = 60


class Broken(Exception):
    """What is wrong with a mutant."""


def run(command, cwd, seconds=None, env=None):
    return subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, errors='replace', timeout=seconds,
                          env=env)


def read_mutants(path):
    blocks = [[]]
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if not line.strip():
            blocks.append([])
        elif not line.startswith('#'):
            blocks[-1].append((number, line))
    return [parse(path, block) for block in blocks if block]


def parse(path, block):
    mutant = {}
    for number, line in block:
        key, colon, value = line.partition(':')
        if not colon or key not in KEYS:
            sys.exit(f'{path}:{number}: not one of {", ".join(sorted(KEYS))}')
        value = value[1:] if value.startswith(' ') else value
        mutant[key] = f'{mutant[key]}\n{value}' if key in mutant else value
    missing = KEYS - set(mutant)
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

    def __init__(self, directory):
        self.tree = directory / 'tree'
        self.build = directory / 'build'
        self.seconds = {}
        self.tree.mkdir(parents=True, exist_ok=True)
        copy_tree(self.tree)
        # gcc: both compilers see the tree without a warning. A mutant may leave things unused.
        setup = run([self.tree / 'deploy/configure', self.build, '-Doptimization=0',
                     '-Ddebug=false', '-Dwerror=true', '-Dc_args=-Wno-unused'], self.tree,
                    env={**os.environ, 'CC': 'gcc'})
        if setup.returncode != 0:
            sys.exit(setup.stdout)
        try:
            self.compile([])
        except Broken as broken:
            sys.exit(f'the unchanged tree {broken}')
        listed = run(['meson', 'introspect', '--tests', str(self.build)], self.tree)
        self.tests = {test['name']: test for test in json.loads(listed.stdout)}

    def compile(self, targets):
        result = run(['ninja', *targets], self.build)
        if result.returncode != 0:
            raise Broken('does not compile:\n' + '\n'.join(result.stdout.splitlines()[-15:]))

    def passes(self, name, seconds):
        """Builds one test, or all if it is a script, and says whether it passes in time."""
        test = self.tests[name]
        programs = [pathlib.Path(os.path.normpath(word)) for word in test['cmd']
                    if word.startswith('/')]
        self.compile([str(program.relative_to(self.build)) for program in programs
                      if program.is_relative_to(self.build)])
        try:
            return run(test['cmd'], test['workdir'] or self.build, seconds,
                       {**os.environ, **test['env'], 'TESTS_QUICK': '1'}).returncode == 0
        except subprocess.TimeoutExpired:
            return False

    def patience(self, name):
        """Runs a test on the healthy tree: how long to wait for it on a mutant."""
        if name not in self.tests:
            raise Broken(f'no test is called {name}')
        if name not in self.seconds:
            begin = time.monotonic()
            if not self.passes(name, TEST_SECONDS_MAX):
                raise Broken(f'test {name} fails without it')
            self.seconds[name] = 2 + 5 * (time.monotonic() - begin)
        return self.seconds[name]


def places(mutant):
    """How often its `from` occurs."""
    path = ROOT / mutant['file']
    return path.read_text().count(mutant['from']) if path.is_file() else 0


def try_mutant(copy, mutant):
    if places(mutant) != 1:
        raise Broken(f'`from` occurs {places(mutant)} times in {mutant["file"]}')
    path = copy.tree / mutant['file']
    original = path.read_text()
    seconds = copy.patience(mutant['fails'])
    path.write_text(original.replace(mutant['from'], mutant['to']))
    try:
        if copy.passes(mutant['fails'], seconds):
            raise Broken(f'test {mutant["fails"]} does not notice')
    finally:
        path.write_text(original)


def choose(names, found):
    files = sorted((ROOT / 'tests' / 'mutants').glob('*.txt'))
    mutants = [mutant for path in files for mutant in read_mutants(path)
               if not names or mutant['mutant'] in names]
    random.shuffle(mutants)
    lines = found.read_text().splitlines() if found.exists() else []
    last = {name: number for number, name in enumerate(lines, 1)}
    return sorted(mutants,
                  key=lambda mutant: (places(mutant) == 1, last.get(mutant['mutant'], 0)))


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--seconds', type=float, default=float('inf'))
    parser.add_argument('names', nargs='*')
    options = parser.parse_args()
    found = options.build / 'found'
    mutants = choose(options.names, found)
    copy = Copy(options.build.resolve())
    end = time.monotonic() + options.seconds
    failed = skipped = 0
    for mutant in mutants:
        if time.monotonic() > end:
            skipped += 1
            continue
        try:
            try_mutant(copy, mutant)
            with found.open('a') as file:
                print(mutant['mutant'], file=file)
        except Broken as broken:
            failed += 1
            print(f'mutant "{mutant["mutant"]}": {broken}')
    if skipped:
        print(f'{len(mutants) - skipped} of {len(mutants)} mutants had their turn; the next run goes on')
    print(f'{len(mutants) - failed - skipped} passed, {failed} failed, {skipped} skipped')
    return failed != 0


if __name__ == '__main__':
    sys.exit(main())
