# SPDX-License-Identifier: Apache-2.0
"""The harness gives real nodes seeds, so that a failed test can be replayed."""
import os
import re
import shutil
import subprocess
import sys

import pytest

from harness import seeds
from harness.cluster import TOOL_S, Cluster, Node, environment, wait_until, wait_whole
from harness.faults import Faults

pytestmark = pytest.mark.quick

THREADS_DRAW = """
import ctypes, threading

def draw():
    for _ in range(2):
        drawn = ctypes.create_string_buffer(8)
        assert ctypes.CDLL(None).getrandom(drawn, 8, 0) == 8
        print(drawn.raw.hex())

for _ in range(4):
    thread = threading.Thread(target=draw)
    thread.start()
    thread.join()
"""


def test_the_seed_decides_where_keys_lie(cluster: Cluster) -> None:
    def placement(seed: str, run: str) -> tuple[bytes, list[str]]:
        seeds.begin('a test', seed)
        cluster.key_file = cluster.directory / run
        nodes = cluster.add_group('ab', n_max=1, partitions=16, loops=2)
        Faults(nodes[0])  # Both libraries are then preloaded.
        wait_whole([node.start() for node in nodes])
        owners = [nodes[0].call('locate', 'b', f'k{i}')['owners'][0]['name'] for i in range(64)]
        for node in nodes:
            node.kill()
        return cluster.key_file.read_bytes(), owners

    first, second, other = placement('1', 'first'), placement('1', 'second'), placement('2', 'other')
    assert first == second
    assert first[0] != other[0] and first[1] != other[1]


def test_no_two_starts_draw_the_same(cluster: Cluster) -> None:
    def new_id(node: Node) -> int:
        drawn: int = wait_until('it answers', node.start().status)['id']
        node.kill()
        shutil.rmtree(node.data)
        return drawn

    node, namesake = cluster.add('a'), cluster.add('a')
    assert len({new_id(node), new_id(node), new_id(namesake)}) == 3


def test_no_two_threads_or_tests_draw_the_same() -> None:
    def drawn(test: str) -> list[bytes]:
        seeds.begin(test)
        variables = seeds.for_start('a', environment())
        return subprocess.check_output([sys.executable, '-S', '-c', THREADS_DRAW], env=variables).split()

    first = drawn('a test')
    assert first == drawn('a test') and len({*first, *drawn('another test')}) == 16


@pytest.mark.nightly
def test_a_failure_prints_the_command_that_replays_it() -> None:
    def commands_after(command: str, **variables: str) -> list[str]:
        done = subprocess.run(command, shell=True, env={**os.environ, 'SHOALD': '/bin/false', **variables},
                              capture_output=True, text=True, timeout=TOOL_S, check=False)
        assert '1 failed' in done.stdout, done
        return re.findall('^TESTS_SEED=.*', done.stdout, re.M)

    command, = commands_after(f'pytest-3 "{__file__}" -n 1 -k no_two_starts', TESTS_SEED='7', TESTS_LOOPS='2')
    assert command.startswith('TESTS_SEED=7 TESTS_LOOPS=2 ') and commands_after(command) == [command]
