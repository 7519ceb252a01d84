# SPDX-License-Identifier: Apache-2.0
"""The image's script shoal-wait-ready goes by the structure of the tool's JSON, and not by its text."""
import json
import os
import pathlib
import re
import subprocess

import pytest

from harness.cluster import SLOW_S, environment, free_port, shoal

pytestmark = pytest.mark.quick

SCRIPT = pathlib.Path(__file__).resolve().parents[3] / 'deploy/image/shoal-wait-ready'


def has(text, path, value):
    function = re.search(r'^has\(\)\n\(\n.*?^\)\n', SCRIPT.read_text(), re.M | re.S)[0]
    done = subprocess.run(['sh', '-euc', f'{function}has "$@"', 'sh', text, path, value],
                          capture_output=True, text=True, timeout=SLOW_S)
    assert not done.stderr, done
    return done.returncode == 0


def test_a_value_counts_only_at_its_own_path():
    text = json.dumps({'advice': [{'name': 'gone', 'text': 'a * "name":"quoted" {[ \\'}], 'empty': {},
                       'members': [{'repair': {'name': 'deep'}, 'keys': ['key'], 'name': 'a'}, {'name': 'b'}],
                       'some': 10, 'last': 0}, separators=(',', ':'))
    names = 'a', 'b', 'gone', 'quoted', 'deep', 'key', 'name'
    assert [name for name in names if has(text, '/members/name', name)] == ['a', 'b']
    assert has(text, '/last', '0') and has(text, '/some', '10') and not has(text, '/some', '0')
    assert not has('', '/last', '0')


def test_it_finds_what_the_tool_prints_and_does_not_wait_for_a_node_that_is_no_member(cluster):
    node, = cluster.start('a')
    stranger = f'127.0.0.1:{free_port()}'
    status, health = (shoal(command, '--json', '--node', node.address).stdout
                      for command in ('status', 'health'))
    assert has(status, '/members/name', 'a') and has(status, '/partitions_below_quorum', '0')
    assert has(health, '/state', 'serving')
    assert has(shoal('health', '--json', '--node', stranger).stdout, '/error/code', 'unreachable')

    variables = {'PATH': f'{os.path.dirname(os.environ["SHOAL"])}:{os.environ["PATH"]}',
                 'SHOAL_NODES': f'{node.address},{stranger}'}
    done = subprocess.run([SCRIPT], env={**environment(), **variables}, capture_output=True, timeout=SLOW_S)
    assert (done.returncode, done.stderr) == (0, b'')
