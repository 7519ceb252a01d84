#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the type checkers over the libraries, and eslint and gofmt over all JavaScript and Go in the tree.

    tests/lint_languages.py BUILD [FILE...]

tests/lint.py calls this. npm installs tsc and eslint below the directory BUILD. Exits with 1 if it has
findings, and with 77 if a program is missing.

With FILEs, it checks only their languages, and leaves out a language whose program is missing. That is for
`tests/run --quick`, which does not install these programs."""
import os
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
FOLDERS = 'deploy', 'node', 'proto', 'tests'
CLIENTS, DASHBOARD = ROOT / 'proto/client', ROOT / 'node/io/admin/dashboard'
CACHE = pathlib.Path(os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache', 'shoal-tests')
# The other Go programs need libraries that only their own suites install.
GO_MODULES = ('proto/client/go', 'tests/cluster/clients/go', 'tests/bench/overload/go',
              'tests/bench/hot_keys/go', 'tests/bench/interfaces/go')
VARIABLES = {'GOCACHE': str(CACHE / 'go'), 'GOFLAGS': '-buildvcs=false', 'GOPROXY': 'off'}


def findings_of(folder: pathlib.Path, *command: str | pathlib.Path, stdin: str = '') -> str:
    done = subprocess.run(command, cwd=folder, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors='replace', env={**os.environ, **VARIABLES})
    return f'{pathlib.Path(command[0]).name} in {folder}:\n{done.stdout}' if done.returncode else ''


def files(*suffixes: str) -> list[pathlib.Path]:
    return sorted(path for folder in FOLDERS for path in (ROOT / folder).rglob('*')
                  if path.suffix in suffixes and 'node_modules' not in path.parts)


def check_python(_: pathlib.Path) -> Iterator[str]:
    yield findings_of(CLIENTS / 'python', 'mypy', '--cache-dir', CACHE / 'mypy-lint', 'shoal',
                      ROOT / 'deploy/build-helpers/installed_links.py',
                      *sorted(ROOT.glob('deploy/build-helpers/site/*.py')),
                      *sorted(CLIENTS.glob('examples/moving_in/*.py*')))


def check_go(_: pathlib.Path) -> Iterator[str]:
    listed = subprocess.run(['gofmt', '-l', *files('.go')], capture_output=True, text=True)
    yield listed.stderr + ''.join(f'{path}: differs from what gofmt -w makes of it\n'
                                  for path in listed.stdout.splitlines())
    for module in GO_MODULES:
        yield findings_of(ROOT / module, 'go', 'vet', './...')


def check_javascript(build: pathlib.Path) -> Iterator[str]:
    """The tools look for their packages beside the library, so they get a copy of it."""
    copy = build / 'node-lint'
    shutil.rmtree(copy / 'lib', ignore_errors=True)
    shutil.copytree(CLIENTS / 'node', copy, dirs_exist_ok=True, ignore=shutil.ignore_patterns('node_modules'))
    lock, installed = copy / 'package-lock.json', copy / 'node_modules/installed.json'
    if not installed.exists() or installed.read_bytes() != lock.read_bytes():
        if failure := findings_of(copy, 'npm', 'ci', '--prefer-offline', '--no-audit', '--ignore-scripts'):
            yield failure
            return
        shutil.copy(lock, installed)
    tools = copy / 'node_modules/.bin'
    eslint = tools / 'eslint', '--config', copy / 'eslint.config.js'
    scripts = files('.js', '.mjs', '.cjs')
    yield findings_of(copy, tools / 'tsc')
    yield findings_of(DASHBOARD, tools / 'tsc')
    yield findings_of(ROOT, *eslint, *(path for path in scripts if path.parent != DASHBOARD))
    # The node serves the dashboard's files as one script.
    yield findings_of(DASHBOARD, *eslint, '--stdin',
                      stdin=''.join(path.read_text() for path in scripts if path.parent == DASHBOARD))


NODE_JS = 'Node.js 26 or later'
# Each row has the program that must be installed, the suffixes of the language, and its checks.
LANGUAGES = [('mypy', ('.py', '.toml'), check_python), ('go', ('.go',), check_go),
             (NODE_JS, ('.js', '.mjs', '.cjs', '.ts', '.cts'), check_javascript)]


def is_installed(program: str) -> bool:
    if program != NODE_JS:
        return bool(shutil.which(program))
    check = 'process.exit(Number(parseInt(process.versions.node) < 26))'
    return is_installed('node') and is_installed('npm') and not findings_of(ROOT, 'node', '-e', check)


def main(build: str, *changed: str) -> int:
    failed = lacking = False
    for program, suffixes, check in LANGUAGES:
        if changed and not any(name.endswith(suffixes) for name in changed):
            continue
        if not is_installed(program):
            print(f'lint leaves out the checks that need {program}, because this system lacks it')
            lacking = not changed
            continue
        for findings in filter(None, check(pathlib.Path(build).resolve())):
            print(findings)
            failed = True
    return 1 if failed else 77 if lacking else 0


if __name__ == '__main__':
    sys.exit(main(*sys.argv[1:]) if sys.argv[1:] else __doc__)
