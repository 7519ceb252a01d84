#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reports which share of the product's lines and branches the tests have run, for each folder.

    tests/coverage.py BUILD

`tests/run coverage` calls it after the tests. The unit tests, the simulator and the real processes all
count. BUILD/coverage.txt then shows each line of the source with the number of times that it ran.
"""
import collections
import json
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
KINDS = 'lines', 'branches'


def llvm(tool: str, *arguments: str | pathlib.Path) -> str:
    """Runs the version of the tool that belongs to the compiler."""
    clang = subprocess.check_output([ROOT / 'deploy/build-helpers/find-compiler', 'clang'], text=True).strip()
    path = subprocess.check_output([clang, f'-print-prog-name={tool}'], text=True).strip()
    return subprocess.check_output([path, *arguments], text=True, errors='replace')


def programs(build: pathlib.Path) -> list[str]:
    """The programs that contain all of the product. Other programs that link the same code, such as the
    unit tests, add to the same counters."""
    return [str(build / 'node/io/shoald'), '--object', str(build / 'proto/client/shoal'),
            '--object', str(build / 'proto/client/libshoal.so')]


def share(counts: collections.Counter[str], kind: str) -> str:
    covered, total = counts[f'{kind} covered'], counts[kind]
    return f'{100 * covered / total:5.1f} % of {total:5}' if total else f'{"none":>16}'


def main() -> None:
    build = pathlib.Path(sys.argv[1]).resolve()
    profile = build / 'coverage.profdata'
    llvm('llvm-profdata', 'merge', '--sparse', '--failure-mode=all', build / 'profiles', '-o', profile)
    arguments = [f'--instr-profile={profile}', '--ignore-filename-regex=^/usr/', *programs(build)]
    (build / 'coverage.txt').write_text(llvm('llvm-cov', 'show', *arguments))
    folders: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
    for file in json.loads(llvm('llvm-cov', 'export', '--summary-only', *arguments))['data'][0]['files']:
        folder = pathlib.Path(file['filename']).resolve().parent.relative_to(ROOT)
        for name in str(folder), 'total':
            for kind in KINDS:
                summary = file['summary'][kind]
                folders[name].update({kind: summary['count'], f'{kind} covered': summary['covered']})
    print(f'{"folder":<32}', *(f'{kind:>16}' for kind in KINDS), sep='  ')
    for name, counts in sorted(folders.items()):
        print(f'{name:<32}', *(share(counts, kind) for kind in KINDS), sep='  ')
    print(f'{build / "coverage.txt"} shows each line')


if __name__ == '__main__':
    main()
