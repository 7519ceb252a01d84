#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Takes earlier releases from git's history, and builds their programs without optimisation.

    tests/cluster/harness/last_release.py BUILD

The trees lie in the directory BUILD, and are kept for the next run. This command builds only the last
release, which each change is tested against. The tests of older releases build those themselves."""
import fcntl
import os
import pathlib
import subprocess
import sys

V0_15 = 'ba50398081736f187bd1e61c497eaa361ac390ea'
V0_14 = 'a83c775aae5f440583338fe72172a970c45f0b21'
V0_13 = 'd1f9b6f740b447405ac66305b90b2974b5ceb662'
V0_12 = 'a885da3eb58a61d317ca844ae88ed1175262b27e'
V0_11 = 'b14a0dd39286c2bb050145e4334300c9cec6156e'
V0_10 = '00e2aa6dc3ed7613b6a464eb50ec556e42644b83'
V0_9 = '4fc13061271aad6f2c2346ecce8e9b2dd74aed63'
V0_8 = 'e7dbcc79599b2d3c7b462f007531c6357a1f6e6b'
V0_7 = '4287676547e577903bac24fee60cd57ce607dcdb'
V0_6 = '2efc47ddb5ccf3e9f8f21f904a86471bcedda260'
V0_5 = '3a33c8242334fa4566fcaf3d5f62c389c932a7d1'
V0_4 = '8311efdf44b96834ea664d304375b1f9e9462a51'
V0_3 = '7520a05cfd4bc201eabcdbb33003fc163566cd46'
V0_2 = '6925da1150b2da8a1ae2e97ea5072292e079d77d'
V0_1 = '7dc81ca0e403a73d5581a95d563155e4c70ea46f'
LAST = V0_15
ROOT = pathlib.Path(__file__).resolve().parents[3]
HISTORY = os.environ.get('TESTS_HISTORY') or ROOT / '.git'  # tests/mutants.py runs a copy without it
GIT = ['git', '-c', 'safe.directory=*', f'--git-dir={HISTORY}']  # root may test another user's checkout
SHOALD, LIBSHOAL = 'node/io/shoald', 'proto/client/libshoal.so.0.1.0'
TOOL = 'proto/client/shoal'
# The further programs of each release that the tests use.
BESIDES_SHOALD = dict.fromkeys([V0_15, V0_14, V0_13, V0_12, V0_11, V0_10, V0_9, V0_8, V0_7, V0_6, V0_5],
                               [LIBSHOAL, TOOL])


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
        run('ninja', '-C', tree / 'build', SHOALD, *BESIDES_SHOALD.get(commit, []))
    return tree


if __name__ == '__main__':
    built(sys.argv[1], LAST)
