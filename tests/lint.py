#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs clang-format and clang-tidy over the C files, flake8 and shellcheck over the scripts, and
the checks of lint_languages.py over Python, JavaScript and Go.

    tests/lint.py BUILD [--changed | --analyse-all]

BUILD is a meson build directory, which has the compile commands. Exits with 1 if it has findings, and
with 77 if a linter is missing.

clang-tidy's static analyser takes many times as long as all its other checks. So it sees only the
changed files, unless you pass --analyse-all. With --changed, the other checks are limited to those files
too. A file counts as changed if your working tree or the last commit has changed it. To include all
commits since a base, name that base in TESTS_BASE, such as TESTS_BASE=origin/main.

~/.cache/shoal-lint records which files have passed clang-tidy, clang-format and flake8, for all clones. A
file is checked again when it, the linter's settings or this script has changed. For clang-tidy, the file's
flags and the headers that it includes count too.
"""
import concurrent.futures
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
FOLDERS = ['proto', 'ring', 'gossip', 'repair', 'node', 'tests', 'deploy']
GIT = ['git', '-c', 'safe.directory=*']  # root may test what another user checked out
LINTERS = 'clang-format-22', 'clang-tidy-22', 'flake8', 'shellcheck'
PASSED = pathlib.Path(os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache', 'shoal-lint')
INCLUDE = re.compile(rb'^\s*#\s*include\s*["<]([^">]+)', re.MULTILINE)
INCLUDE_FOLDERS = ROOT, ROOT / 'proto/client', pathlib.Path('/usr/include')
LINES_SHOWN = 60  # of what one run of a linter has found
FILES_PER_RUN = 20  # of clang-tidy
WITHOUT_ANALYSER = ['--checks=-clang-analyzer-*']
# A warning of clang-tidy, with the lines that quote the source and point into it.
TOO_COMPLEX = re.compile(r"^(?P<file>.+):\d+:\d+: warning: function '(?P<function>\w+)' has cognitive "
                         r'complexity .*\n(.*\n[ |]*\^\n)?', re.MULTILINE)


def run(command, cwd=ROOT):
    return subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True, errors='replace')


def c_files():
    files = [path for folder in FOLDERS for path in (ROOT / folder).rglob('*.[ch]')]
    return sorted(str(path.relative_to(ROOT)) for path in files)


def text_stamp(path: str) -> pathlib.Path:
    """This file exists if the source has passed clang-format or flake8, which read no other source."""
    inputs = pathlib.Path(__file__), ROOT / '.clang-format', ROOT / path
    hashes = [read_source(each)[0] for each in inputs]
    return PASSED / hashlib.sha256(b''.join([*hashes, path.encode()])).hexdigest()


def unstamped(files: list[str]) -> list[str]:
    return [path for path in files if not text_stamp(path).exists()]


def misformatted(files: list[str]) -> list[str]:
    """Starting clang-format takes longer than a file does, so only a failed list is split."""
    if not files or run(['clang-format-22', '--dry-run', '-Werror', *files]).returncode == 0:
        return []
    half = len(files) // 2
    return misformatted(files[:half]) + misformatted(files[half:]) if half else files


def scripts(only: set[str] | None) -> tuple[list[str], list[str]]:
    """Returns those in Python, and those for a shell. A script's suffix or first line tells its language."""
    files = sorted(path for folder in [*FOLDERS, '.ci']
                   for path in (ROOT / folder).rglob('*')
                   if path.is_file() and 'node_modules' not in path.parts
                   and (only is None or str(path.relative_to(ROOT)) in only))
    python = [str(path.relative_to(ROOT)) for path in files
              if path.suffix == '.py' or re.match(rb'#!.*\bpython3\b', path.read_bytes())]
    shell = [str(path) for path in files
             if path.suffix == '.sh' or re.match(rb'#!.*\b(ba)?sh\b', path.read_bytes())]
    return python, shell


def script_checks(python: list[str], shell: list[str]) -> list[list[str]]:
    checks = ((['flake8', '--max-line-length=110'], python),
              (['shellcheck', '--format=gcc', '--external-sources'], shell))
    return [[*command, *files] for command, files in checks if files]


def check_script(command: list[str]) -> tuple[bool, str]:
    result = run(command)
    return result.returncode == 0, result.stdout or result.stderr


def check_other_languages(build: pathlib.Path, only: set[str] | None) -> int:
    """Returns the exit code of lint_languages.py."""
    if only is not None and not only:
        return 0
    result = run([sys.executable, ROOT / 'tests/lint_languages.py', build, *(only or [])])
    print(result.stdout + result.stderr, end='')
    return result.returncode


@functools.cache
def read_source(path: pathlib.Path) -> tuple[bytes, list[pathlib.Path]]:
    """Returns the hash of a file, and all files that its #include lines may mean."""
    text = path.read_bytes()
    candidates = [folder / name.decode() for name in INCLUDE.findall(text)
                  for folder in (path.parent, *INCLUDE_FOLDERS)]
    return hashlib.sha256(text).digest(), [each.resolve() for each in candidates if each.is_file()]


def hash_with_headers(path: pathlib.Path) -> bytes:
    """Following the #include lines here is much faster than starting the preprocessor for each file."""
    files = [path]
    known = {path}
    for file in files:
        new = [header for header in dict.fromkeys(read_source(file)[1]) if header not in known]
        files += new
        known.update(new)
    return b''.join(read_source(file)[0] for file in files)


@functools.cache
def exempt_functions() -> dict[pathlib.Path, list[str]]:
    """The functions of each file that may exceed the limit on cognitive complexity."""
    functions: dict[pathlib.Path, list[str]] = {}
    for line in (ROOT / 'tests/complex_functions.txt').read_text().splitlines():
        if words := line.partition('#')[0].split():
            functions.setdefault(ROOT / words[0], []).extend(words[1:])
    return functions


def without_exempt(build: pathlib.Path, findings: str) -> str:
    def is_exempt(warning: re.Match[str]) -> bool:
        return warning['function'] in exempt_functions().get((build / warning['file']).resolve(), [])

    return TOO_COMPLEX.sub(lambda warning: '' if is_exempt(warning) else warning[0], findings)


def stamp_of(path: str, entry: dict[str, str], flags: list[str]) -> pathlib.Path:
    """This file exists if the source has passed clang-tidy as it is now."""
    seen = hashlib.sha256((ROOT / '.clang-tidy').read_bytes())
    seen.update(pathlib.Path(__file__).read_bytes())
    seen.update(' '.join([entry['command'], *flags, *exempt_functions().get(ROOT / path, [])]).encode())
    seen.update(hash_with_headers(ROOT / path))
    return PASSED / seen.hexdigest()


def check_tidy(build: pathlib.Path, stamps: dict[str, pathlib.Path], flags: list[str]) -> tuple[bool, str]:
    result = run(['clang-tidy-22', '--quiet', *flags, '-p', str(build), *stamps])
    findings = without_exempt(build, result.stdout)
    passed = result.returncode == 0 and 'warning:' not in findings
    if passed:
        for stamp in stamps.values():
            stamp.touch()
    return passed, findings or result.stderr


def tidy_runs(commands: dict[str, dict[str, str]], paths: set[str],
              flags: list[str]) -> list[tuple[dict[str, pathlib.Path], list[str]]]:
    """Divides the files that have yet to pass among runs of clang-tidy. A run for many files takes half
    the time of one run for each. But the analyser then reports faults in va_lists that do not exist."""
    stamps = [(path, stamp_of(path, commands[path], flags)) for path in sorted(paths)]
    waiting = [(path, stamp) for path, stamp in stamps if not stamp.exists()]
    size = FILES_PER_RUN if flags == WITHOUT_ANALYSER else 1
    return [(dict(waiting[at:at + size]), flags) for at in range(0, len(waiting), size)]


def compile_commands(build):
    commands = {}
    for entry in json.loads((build / 'compile_commands.json').read_text()):
        path = (pathlib.Path(entry['directory']) / entry['file']).resolve()
        if path.is_relative_to(ROOT):
            commands[str(path.relative_to(ROOT))] = entry
    return commands


def bases() -> list[str]:
    """The commits to compare with, of which the first that exists counts."""
    named = os.environ.get('TESTS_BASE')
    if not named:
        return ['HEAD^', 'HEAD']
    # The base may be a branch that has moved on. Its own changes are not ours.
    fork = run([*GIT, 'merge-base', '--end-of-options', named, 'HEAD']).stdout.strip()
    if not fork:
        sys.exit(f"TESTS_BASE is '{named}', but this clone has no such commit that shares history with HEAD")
    return [fork]


def changed_files():
    listed = run([*GIT, 'ls-files', '--others', '--exclude-standard']).stdout
    for base in bases():
        result = run([*GIT, 'diff', '--name-only', base, '--'])
        if result.returncode == 0:
            return set((result.stdout + listed).splitlines())
    return set(listed.splitlines())


def main():
    absent = [name for name in LINTERS if not shutil.which(name)]
    if absent:
        print(f'lint is skipped, because this system lacks {", ".join(absent)}')
        return 77
    build = pathlib.Path(sys.argv[1]).resolve()
    PASSED.mkdir(parents=True, exist_ok=True)
    os.environ.setdefault('GLIBC_TUNABLES', 'glibc.malloc.hugetlb=1')  # huge pages speed up the analyser
    changed = changed_files()
    only = changed if '--changed' in sys.argv else None
    files = [path for path in c_files() if only is None or path in only]
    commands = compile_commands(build)
    # A file that nothing compiles is found out here too: it is not linted, so it is reported.
    forgotten = [path for path in files if path.endswith('.c') and path not in commands]
    linted = set(commands) & set(files)
    # Tests are not analysed, because sanitizers watch each of their paths.
    analysed = {path for path in linted
                if not path.startswith('tests/') and ('--analyse-all' in sys.argv or path in changed)}
    runs = tidy_runs(commands, analysed, []) + tidy_runs(commands, linted - analysed, WITHOUT_ANALYSER)
    python, shell = scripts(only)
    unformatted = misformatted(unstamped(files))

    failed = len(forgotten) + len(unformatted)
    for path in forgotten:
        print(f'{path}: no meson.build compiles it')
    for path in unformatted:
        print(f'{path}: differs from what clang-format-22 -i makes of it')
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        others = pool.submit(check_other_languages, build, only)
        checks = [pool.submit(check_tidy, build, stamps, flags) for stamps, flags in runs]
        checks += [pool.submit(check_script, command) for command in script_checks(unstamped(python), shell)]
        for check in checks:
            good, output = check.result()
            if not good:
                failed += 1
                print('\n'.join(output.splitlines()[:LINES_SHOWN]))
    if not failed:
        for path in files + python:
            text_stamp(path).touch()
    print(f'lint has checked the format of {len(files)} C files, run clang-tidy on {len(linted)} of them, '
          'and run the linters of the other languages')
    return 1 if failed else others.result()


if __name__ == '__main__':
    sys.exit(main())
