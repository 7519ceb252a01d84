#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Takes earlier releases from git's history, and builds their programs without optimisation.

    tests/cluster/harness/last_release.py BUILD

The trees lie in the directory BUILD, and are kept for the next run. This command builds only the last
release, which each change is tested against. The nightly tests that need 0.14 build that themselves."""
import fcntl
import os
import pathlib
import subprocess
import sys

V0_15 = 'ba50398081736f187bd1e61c497eaa361ac390ea'
V0_14 = 'a83c775aae5f440583338fe72172a970c45f0b21'
LAST = V0_15
ROOT = pathlib.Path(__file__).resolve().parents[3]
HISTORY = os.environ.get('TESTS_HISTORY') or ROOT / '.git'  # tests/mutants.py runs a copy without it
GIT = ['git', '-c', 'safe.directory=*', f'--git-dir={HISTORY}']  # root may test another user's checkout
SHOALD, LIBSHOAL = 'node/io/shoald', 'proto/client/libshoal.so.0.1.0'
TOOL = 'proto/client/shoal'


def run(*command: str | pathlib.Path, stdin: bytes = b'') -> bytes:
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, (command, (done.stdout + done.stderr)[-2000:].decode(errors='replace'))
    return done.stdout


def is_in_history(commit: str) -> bool:
    return not subprocess.run([*GIT, 'cat-file', '-e', commit], capture_output=True, check=False).returncode


def unpack(commit: str, tree: pathlib.Path, *paths: str) -> None:
    tree.mkdir(exist_ok=True)
    run('tar', '-x', '-C', tree, stdin=run(*GIT, 'archive', commit, *paths))


def built(build: str, commit: str) -> pathlib.Path | None:
    """The tree, with the programs in its folder `build`. None in a tarball or a shallow clone."""
    if not is_in_history(commit):
        return None
    tree = pathlib.Path(build).resolve() / f'release-{commit[:7]}'
    tree.mkdir(exist_ok=True)
    with open(tree / 'building', 'w') as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        if not (tree / 'build/build.ninja').exists():
            unpack(commit, tree)
            # Without optimisation, gcc compiles faster than clang.
            run('env', 'CC=gcc', 'meson', 'setup', '--buildtype=plain', '--auto-features=disabled',
                tree / 'build', tree)
        run('ninja', '-C', tree / 'build', SHOALD, LIBSHOAL, TOOL)
    return tree


if __name__ == '__main__':
    built(sys.argv[1], LAST)
