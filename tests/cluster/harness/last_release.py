#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Takes the last releases from git's history, and builds their shoald and libshoal without optimisation.

    tests/cluster/harness/last_release.py BUILD

The trees lie in the directory BUILD, and are kept for the next run."""
import fcntl
import pathlib
import subprocess
import sys

V0_5 = '3a33c8242334fa4566fcaf3d5f62c389c932a7d1'
V0_4 = '8311efdf44b96834ea664d304375b1f9e9462a51'
V0_3 = '7520a05cfd4bc201eabcdbb33003fc163566cd46'
ROOT = pathlib.Path(__file__).resolve().parents[3]
GIT = ['git', '-c', 'safe.directory=*', f'--git-dir={ROOT}/.git']  # root may test another user's checkout
SHOALD, LIBSHOAL = 'node/io/shoald', 'proto/client/libshoal.so.0.1.0'
TOOL = 'proto/client/shoal'  # only of the latest release


def run(*command: str | pathlib.Path, stdin: bytes = b'') -> bytes:
    done = subprocess.run(command, input=stdin, capture_output=True, check=False)
    assert done.returncode == 0, (command, (done.stdout + done.stderr)[-2000:].decode(errors='replace'))
    return done.stdout


def built(build: str, commit: str) -> pathlib.Path | None:
    """The tree, with the programs in its folder `build`. None in a tarball or a shallow clone."""
    if subprocess.run([*GIT, 'cat-file', '-e', commit], capture_output=True, check=False).returncode:
        return None
    tree = pathlib.Path(build).resolve() / f'release-{commit[:7]}'
    tree.mkdir(exist_ok=True)
    with open(tree / 'building', 'w') as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        if not (tree / 'build/build.ninja').exists():
            run('tar', '-x', '-C', tree, stdin=run(*GIT, 'archive', commit))
        run(tree / 'deploy/configure', tree / 'build', '--buildtype=plain', '--auto-features=disabled')
        run('ninja', '-C', tree / 'build', SHOALD, LIBSHOAL, *[TOOL] * (commit == V0_5))
    return tree


if __name__ == '__main__':
    for each in V0_5, V0_4, V0_3:
        built(sys.argv[1], each)
