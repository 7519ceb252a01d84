# SPDX-License-Identifier: Apache-2.0
"""Requests that go on beside a recovery or a move, for repair.py and grow.py."""
import collections
import contextlib
import json
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.changes import repeating  # noqa: E402
from harness.cluster import SHOAL, Node, environment  # noqa: E402

Result = dict[str, Any]


class Load:
    """One `shoal bench` that knows one node. It keeps its connections from run to run."""

    def __init__(self, node: Node, flags: str, connections: int = 1) -> None:
        self.flags, self.requests = flags, 0
        self.errors: collections.Counter[str] = collections.Counter()
        self.process = subprocess.Popen([SHOAL, 'bench', '--runs', '--node', node.address,
                                         f'--connections={connections}'], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment())

    def run(self, limit: str = '--requests 1000') -> Result:
        assert self.process.stdout
        print('--json --r 2 --w 2', self.flags, limit, file=self.process.stdin, flush=True)
        result = json.loads(self.process.stdout.readline())
        self.requests += result['all']['requests']
        self.errors += collections.Counter(result['all']['errors'], not_found=result['not_found'])
        return result['all']

    @contextlib.contextmanager
    def running(self, limit: str = '--requests 1000') -> Iterator[list[Result]]:
        """Repeats a run. The list gets the results of those that end within the block."""
        results: list[Result] = []
        with repeating(lambda: results.append(self.run(limit)), pace_s=0):
            yield results
            ended = len(results)
        del results[max(ended, 1):]

    def close(self) -> None:
        self.process.communicate()


def median(results: list[Result], name: str) -> float:
    return statistics.median(result[name] for result in results)
