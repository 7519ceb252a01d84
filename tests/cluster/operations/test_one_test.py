# SPDX-License-Identifier: Apache-2.0
"""`tests/run NAME [CASE]` runs the test that was named, and succeeds only if that test has passed."""
import json
import pathlib
import shutil
import subprocess
import sys

import pytest

TESTS = pathlib.Path(__file__).resolve().parents[2]
FILES = {'good/test_twin.py': 'def test_it(): pass',
         'bad/test_twin.py': 'def test_it(): assert False\ndef test_only_here(): pass',
         'good/test_absent.py': 'import pytest\ndef test_it(): pytest.skip()'}


@pytest.fixture
def one(tmp_path):
    """A copy of tests/one.py, with tests and a build directory of its own."""
    for name, text in FILES.items():
        file = tmp_path / 'cluster' / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    (tmp_path / 'meson-info').mkdir()
    program = {'name': 'unit', 'cmd': [shutil.which('true')], 'depends': [], 'env': {}, 'workdir': None}
    (tmp_path / 'meson-info/intro-tests.json').write_text(json.dumps([program]))
    (tmp_path / 'meson-info/intro-targets.json').write_text('[]')
    (tmp_path / 'build.ninja').write_text('build build.ninja: phony\nbuild cluster_programs: phony\n')
    script = shutil.copy(TESTS / 'one.py', tmp_path)
    variables = {'PATH': '/usr/bin:/bin', 'TESTS_SUITES': 'sim tidy', 'PYTEST_DISABLE_PLUGIN_AUTOLOAD': '1'}

    def run(words):
        return subprocess.run([sys.executable, script, tmp_path, *words.split()], cwd=tmp_path, env=variables,
                              capture_output=True, text=True)
    return run


@pytest.mark.parametrize('words, code, said', [
    ('cluster/good/test_twin.py', 0, '1 passed'),
    ('cluster/bad/test_twin.py::test_it', 1, '1 failed'),
    ('twin only_here', 0, '1 passed'),
    ('absent', 1, 'every test was skipped'),
    ('unit nothing', 1, 'unit has no function test_nothing'),
    ('sim tdy', 1, "sim is a suite, but 'tdy' is not; try tidy"),
    ('tdy', 1, "no suite or test is called 'tdy'; try tidy")])
def test_the_result_is_that_of_the_named_test(one, words, code, said):
    done = one(words)
    assert done.returncode == code and said in done.stdout + done.stderr, done
