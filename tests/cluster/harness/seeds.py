# SPDX-License-Identifier: Apache-2.0
"""The seeds of a test and of its nodes. tests/README.md says what they repeat, and what they do not.

Only pytest calls begin(), so the nodes of benchmarks draw from the kernel."""
import hashlib
import itertools
import os
import pathlib
import shlex
from collections.abc import Iterator

from harness.faults import preloading

SEED = os.environ.get('TESTS_SEED') or '1'
LIBRARY = pathlib.Path(os.environ.get('BUILD', ''), 'tests/cluster/seeded.so')
# These variables too change what a test does.
CHOICES = 'TESTS_LOOPS', 'TESTS_SOCKETS', 'TESTS_QUICK', 'SOAK_SECONDS', 'PYTHONHASHSEED'

_starts: Iterator[str] | None = None


def begin(test: str, seed: str = SEED) -> None:
    """A build without the library, such as one for another processor, has no seeded nodes."""
    global _starts
    _starts = (f'{seed} {test} {number}' for number in itertools.count()) if LIBRARY.exists() else None


def for_start(name: str, variables: dict[str, str], library: str | pathlib.Path = LIBRARY) -> dict[str, str]:
    """Adds to a node's variables what gives it the seed of the test's next start. No two starts may share a
    seed, because a node relies on drawing new actors and nonces in each run."""
    if not _starts:
        return variables
    seed = hashlib.sha256(f'{next(_starts)} {name}'.encode()).hexdigest()[:16]
    return {**variables, **preloading(library, variables), 'NODE_SEED': seed}


def replay_command(test: str) -> str:
    chosen = {'TESTS_SEED': SEED, **{name: os.environ[name] for name in CHOICES if os.environ.get(name)},
              'BUILD': os.path.relpath(os.environ['BUILD'])}
    return ' '.join([*(f'{name}={shlex.quote(value)}' for name, value in chosen.items()),
                     'pytest-3', shlex.quote(test)])
