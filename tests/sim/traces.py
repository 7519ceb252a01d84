#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Compares the simulator's runs of two commits, and names those that differ.

A run's trace is a hash of its events and their times, messages, disk writes, logs and counters.
The exit code is 0 if all traces are equal, 1 if some differ, and 2 if they cannot be compared.
build/traces keeps the build and the results, so an unchanged simulator does not run twice.
"""
import argparse
import fcntl
import hashlib
import io
import os
import re
import shutil
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GIT = ['git', '-c', 'safe.directory=*']  # root may test what another user checked out
CACHE = ROOT / 'build/traces'
TREE = CACHE / 'tree'
BUILD = TREE / 'build/quick'  # With the paths and options of `tests/run --quick`, ccache serves both.
FEATURES = ('--all-features', '--absences', '--levels', '--sick-disks', '--groups --no-regions',
            '--cancels --no-regions', '--additions --no-regions', '--restarts --no-regions')

Files = dict[str, tuple[bytes, int]]  # the contents and the mode, by path
Traces = dict[str, list[str]]  # the hashes, by the command that replays the run


class NotComparable(Exception):
    """Why one side has no traces."""


def commands_for(seeds: int) -> list[str]:
    drawn = [f'sim_cluster --seed {seed} --seconds 2 --bursts {feature}'
             for feature in FEATURES for seed in range(1, seeds + 1)]
    return ['sim_cluster --scenarios', 'sim_service --seed 2', *drawn]


def output_of(command: list[str], cwd: Path, env: dict[str, str] | None = None) -> bytes:
    result = subprocess.run(command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, capture_output=True)
    if result.returncode != 0:
        lines = (result.stdout + result.stderr).decode(errors='replace').splitlines()
        raise NotComparable('\n'.join([f'`{" ".join(command)}` has failed:', *lines[-20:]]))
    return result.stdout


def read_commit(commit: str) -> Files:
    archive = output_of([*GIT, 'archive', '--end-of-options', commit], ROOT)
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {member.name: (file.read(), member.mode)
                for member in tar if (file := tar.extractfile(member))}


def read_working_tree() -> Files:
    listed = output_of([*GIT, 'ls-files', '-z', '--cached', '--others', '--exclude-standard'], ROOT)
    return {name: (path.read_bytes(), path.stat().st_mode)
            for name in os.fsdecode(listed).split('\0') if (path := ROOT / name).is_file()}


def write_tree(files: Files) -> None:
    """Touches only the files that differ, so that ninja compiles only those."""
    for path in list(TREE.rglob('*')):
        if path.is_file() and not path.is_relative_to(BUILD) and str(path.relative_to(TREE)) not in files:
            path.unlink()
    for name, (contents, mode) in files.items():
        path = TREE / name
        if not path.exists() or path.read_bytes() != contents:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(contents)
        path.chmod(mode)


def build(files: Files) -> None:
    write_tree(files)
    compiler = output_of(['deploy/build-helpers/find-compiler', 'gcc', 'clang'], ROOT).decode().strip()
    env = {**os.environ, 'PATH': f'/usr/lib/ccache:{os.environ["PATH"]}', 'CC': compiler,
           'CCACHE_DEPEND': '1', 'CCACHE_NOHASHDIR': '1'}
    if shutil.which('ld.lld'):
        env['CC_LD'] = 'lld'
    output_of(['deploy/configure', str(BUILD), '-Doptimization=g', '-Ddebug=false', '-Dwerror=false'],
              TREE, env)
    output_of(['ninja', f'-j{os.cpu_count()}', 'tests/sim/sim_cluster', 'tests/sim/sim_service'], BUILD, env)


def parse(command: str, output: str) -> Traces:
    """Each scenario is a run of its own. Any other command is one run."""
    _, *parts = re.split(r'^scenario (\S+) seed', output, flags=re.MULTILINE)
    runs = [(f'sim_cluster --scenario {name}', text) for name, text in zip(parts[::2], parts[1::2])]
    traces: Traces = {}
    for run, text in runs or [(command, output)]:
        hashes = re.findall(r'^trace ([0-9a-f]{16})$', text, flags=re.MULTILINE)
        if not hashes:
            raise NotComparable(f'`{run}` has printed no trace')
        traces.setdefault(run, []).extend(hashes)
    return traces


def simulate(command: str) -> Traces:
    name, *arguments = command.split()
    program = BUILD / 'tests/sim' / name
    saved = CACHE / hashlib.sha256(program.read_bytes() + command.encode()).hexdigest()
    if not saved.exists():
        unfinished = saved.with_suffix('.new')
        unfinished.write_bytes(output_of([str(program), *arguments], BUILD, {'SIM_TRACES': '1'}))
        unfinished.rename(saved)
    return parse(command, saved.read_text(errors='replace'))


def traces_of(name: str, files: Files, seeds: int) -> Traces:
    if 'tests/sim/traces.py' not in files:
        raise NotComparable(f'{name} is older than this script, so its simulator prints no traces')
    print(f'building and running {name}', flush=True)
    build(files)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return {run: hashes for traces in pool.map(simulate, commands_for(seeds))
                for run, hashes in traces.items()}


def compare(old: Traces, new: Traces) -> int:
    runs = old | new
    different = [run for run in runs if old.get(run) != new.get(run)]
    for run in different:
        print('added:' if run not in old else 'removed:' if run not in new else 'differs:', run)
    print(f'{len(different)} of {len(runs)} runs differ' if different else f'all {len(runs)} runs are equal')
    return 1 if different else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('old', help='a commit')
    parser.add_argument('new', nargs='?', help='another commit (default: the working tree)')
    parser.add_argument('--seeds', type=int, default=2, help='for each series of random faults (default: 2)')
    options = parser.parse_args()
    try:
        old = read_commit(options.old)
        new = read_working_tree() if options.new is None else read_commit(options.new)
        CACHE.mkdir(parents=True, exist_ok=True)
        with (CACHE / 'lock').open('w') as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Another comparison would replace the programs.
            return compare(traces_of(options.old, old, options.seeds),
                           traces_of(options.new or 'the working tree', new, options.seeds))
    except (NotComparable, OSError) as error:
        print(f'cannot compare: {error}', file=sys.stderr)
        return 2


if __name__ == '__main__':
    sys.exit(main())
