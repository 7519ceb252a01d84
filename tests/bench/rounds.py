# SPDX-License-Identifier: Apache-2.0
"""Repeats a measurement, and excludes rounds in which the machine had dropped its page cache.

In such a round the servers read their logs from disk, which takes about three times the CPU."""
import pathlib
import re
from typing import Callable, TypeVar

REFAULTS_MAX = 256  # pages in a round; the counter is global, and other processes add a few a second
Result = TypeVar('Result')
Figures = dict[str, float]


def refaults() -> int:
    """Pages of files that the kernel has dropped and read again."""
    found = re.search(r'^workingset_refault(?:_file)? (\d+)',
                      pathlib.Path('/proc/vmstat').read_text(), re.M)
    return int(found[1]) if found else 0


def undisturbed(measure: Callable[[], Result], wanted: int, attempts: int,
                counter: Callable[[], int] = refaults) -> tuple[list[Result], str]:
    """Up to `wanted` results, and a note to print beside them. If every attempt was disturbed, it
    returns all their results, and the note says so."""
    clean: list[Result] = []
    disturbed: list[Result] = []
    while len(clean) < wanted and len(clean) + len(disturbed) < attempts:
        before = counter()
        result = measure()
        (clean if counter() - before <= REFAULTS_MAX else disturbed).append(result)
    if not clean:
        return disturbed, ' (UNRELIABLE: page cache dropped in every round)'
    if disturbed:
        return clean, f' ({len(disturbed)} of {len(clean) + len(disturbed)} rounds excluded)'
    return clean, ''
