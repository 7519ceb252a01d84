# SPDX-License-Identifier: Apache-2.0
"""The comparison of traces and the linter never pass what they should refuse."""
import importlib.util
import pathlib
import subprocess

import pytest

pytestmark = pytest.mark.quick

ROOT = pathlib.Path(__file__).resolve().parents[3]
FIRST = 'echo scenario first seed 1: kept; echo trace 0000000000000001; '
SECOND = 'echo scenario second seed 1: kept; '
BOTH = FIRST + SECOND + 'echo trace 0000000000000002; '


def load(path):
    spec = importlib.util.spec_from_file_location('script', ROOT / path)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize('old, new, code, message', [
    (BOTH, BOTH + 'true', 0, 'all 2 runs are equal'),
    (BOTH, BOTH.replace('2', '3'), 1, 'differs: sim_cluster --scenario second\n1 of 2 runs differ'),
    (BOTH, FIRST, 1, 'removed: sim_cluster --scenario second'),
    (BOTH + 'exit 1', BOTH + 'exit 1', 2, 'has failed'),
    (FIRST + SECOND, FIRST + SECOND, 2, '--scenario second` has printed no trace'),
    ('true', 'true', 2, 'has printed no trace'),
], ids=['equal', 'different', 'removed', 'failed', 'one_without_trace', 'silent'])
def test_traces_are_equal_only_if_every_run_shows_it(tmp_path, monkeypatch, capsys, old, new, code, message):
    """Each commit is a shell script here, which plays the simulator."""
    traces = load('tests/sim/traces.py')
    traces.CACHE = tmp_path
    traces.TREE = tmp_path / 'tree'
    traces.BUILD = traces.TREE / 'build'
    traces.read_commit = lambda script: {
        'tests/sim/traces.py': (b'', 0o644),
        'build/tests/sim/sim_cluster': (f'#!/bin/sh\n{script}'.encode(), 0o755)}
    traces.build = traces.write_tree
    traces.commands_for = lambda seeds: ['sim_cluster --scenarios']
    monkeypatch.setattr('sys.argv', ['traces.py', old, new])
    for _ in 'fresh', 'cached':
        assert traces.main() == code
        assert message in ''.join(capsys.readouterr())


@pytest.mark.parametrize('file, function, exit_code, passes', [
    ('old.c', 'old', 0, True),
    ('old.c', 'new', 0, False),
    ('new.c', 'old', 0, False),
    ('old.c', 'old', 1, False),
])
def test_only_listed_functions_may_be_too_complex(tmp_path, file, function, exit_code, passes):
    warning = (f"../{file}:1:5: warning: function '{function}' has cognitive complexity of 21 (threshold 20) "
               f'[readability-function-cognitive-complexity]\nint {function}(void)\n    ^\n')
    lint = load('tests/lint.py')
    lint.ROOT = tmp_path
    lint.run = lambda command: subprocess.CompletedProcess(command, exit_code, warning, '')
    (tmp_path / 'tests').mkdir()
    (tmp_path / 'tests/complex_functions.txt').write_text('# new.c old\n\nold.c old\n')
    stamp = tmp_path / 'stamp'
    assert lint.check_tidy(tmp_path / 'build', {file: stamp}, [])[0] == stamp.exists() == passes


@pytest.mark.parametrize('changed, again', [('a.c', ['a.c']), ('.clang-format', ['a.c', 'b.py'])])
def test_a_file_that_has_passed_is_checked_again_after_a_change(tmp_path, changed, again):
    lint = load('tests/lint.py')
    lint.ROOT = lint.PASSED = tmp_path
    files = ['a.c', 'b.py']
    for name in '.clang-format', *files:
        (tmp_path / name).write_text('old')
    assert lint.unstamped(files) == files
    for name in files:
        lint.text_stamp(name).touch()
    assert lint.unstamped(files) == []
    (tmp_path / changed).write_text('new')
    lint.read_source.cache_clear()
    assert lint.unstamped(files) == again
