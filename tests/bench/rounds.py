# SPDX-License-Identifier: Apache-2.0
"""Repeats a measurement, and excludes rounds in which the machine had dropped its page cache.

In such a round the servers read their logs from disk, which takes about three times the CPU."""
import pathlib
import re
import statistics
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


def print_medians(title: str, measure: Callable[[], Figures], rounds: int,
                  ratios: list[tuple[str, str]]) -> None:
    results, note = undisturbed(measure, rounds, 2 * rounds)
    print(f'{title}{note}')
    for name in results[0]:
        print(f'  {name:<60}{statistics.median(result[name] for result in results):10.1f}')
    for name, base in ratios:
        ratio = statistics.median(result[name] / result[base] for result in results)
        print(f'  {f"{name} over {base}":<60}{ratio:10.2f}', flush=True)
