# SPDX-License-Identifier: Apache-2.0
"""tests/run keeps a record of its suites, resumes from it, and lets nothing pass unseen."""
import json
import os
import shutil
import subprocess
from unittest import mock

import pytest

from harness.cluster import Refused, Skipped, hidden, hide_slowness, patiently
from harness.faults import preloading
from harness.manual import ROOT

pytestmark = pytest.mark.quick

# The suites `demo` and `bare` and the linter `tidy` build nothing. Here they only run a script of the test.
SCRIPTS = {'deploy/cluster': 'echo demo >>build/ran; . ./build/demo',
           'tests/bare': 'echo bare >>build/ran; . ./build/bare',
           'tests/tidy.sh': '. ./build/tidy'}
PASSES = 'echo "1 passed, 0 failed"'


class Checkout:
    def __init__(self, tree):
        self.tree = tree
        shutil.copytree(ROOT / 'tests/runner', tree / 'tests/runner')
        for folder in 'proto', 'deploy', 'build':
            (tree / folder).mkdir()
        for name in 'tests/run', 'proto/commit.sh':
            shutil.copy(ROOT / name, tree / name)
        for name, text in SCRIPTS.items():
            (tree / name).write_text(f'#!/bin/sh\n{text}\n')
            (tree / name).chmod(0o755)
        self.let(demo='true', bare=PASSES, tidy='true')
        (tree / '.gitconfig').write_text('[user]\nname = test\nemail = test@localhost\n')
        self.run('git init -q && git add tests proto deploy && git commit -q -m first', 0)

    def let(self, **commands):
        for suite, command in commands.items():
            (self.tree / 'build' / suite).write_text(command)

    def run(self, command, code):
        """Returns what it has said, and the suites that it has run."""
        (self.tree / 'build/ran').write_text('')
        done = subprocess.run(['sh', '-c', command], cwd=self.tree, text=True, capture_output=True,
                              env={'PATH': '/usr/local/bin:/usr/bin:/bin', 'HOME': str(self.tree)})
        assert done.returncode == code, done
        return done.stdout, {*(self.tree / 'build/ran').read_text().split()}


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.parametrize('first, code', [('false', 1), ('echo "0 passed, 0 failed, 1 skipped"', 0)])
def test_a_resumed_run_repeats_only_what_has_not_passed(checkout, first, code):
    checkout.let(bare=first)
    checkout.run('tests/run demo bare', code)
    missing = checkout.run('tests/run --record', 1)[0].splitlines()[-1].split()
    assert 'bare' in missing and 'arm64' in missing and 'demo' not in missing
    checkout.let(bare=PASSES)
    assert checkout.run('tests/run --resume demo bare', 0)[1] == {'bare'}
    assert checkout.run('tests/run --resume demo bare', 0)[1] == set()


@pytest.mark.parametrize('before', [
    'tests/run demo && git commit -q --allow-empty -m next',
    'tests/run demo && echo >>tests/bare',
    'echo >>tests/bare && tests/run demo',
    'echo "echo >>tests/bare" >build/demo && tests/run demo && git checkout -q .',
    'tests/run --quick demo',
    'tests/run demo && echo false >build/demo && ! tests/run demo'])
def test_a_result_counts_only_for_the_whole_suite_on_its_own_commit(checkout, before):
    checkout.run(before, 0)
    checkout.let(demo='true')
    assert checkout.run('tests/run --resume demo', 0)[1] == {'demo'}


@pytest.mark.parametrize('command, code, cause', [
    ('tests/run --resume demoo', 2, "'demoo' is not one"),
    ('tests/run --record demo', 2, 'takes no other arguments'),
    ('echo >>tests/bare && tests/run --resume demo', 0, 'commit them first'),
    ('echo >>tests/bare && tests/run --record', 1, 'commit them first')])
def test_a_mistake_with_the_record_is_told_its_cause(checkout, command, code, cause):
    assert cause in checkout.run(f'{command} 2>&1', code)[0]


def test_a_linter_that_lacks_its_program_fails_only_in_ci(checkout):
    checkout.let(tidy='exit 77')
    assert checkout.run('tests/run tidy', 0)[0].endswith('1 skipped\n0 passed, 0 failed\n')
    assert checkout.run('TESTS_MISSING=fail tests/run tidy', 1)[0].endswith('0 passed, 1 failed\n')


@pytest.mark.parametrize('version, missing, outcome', [
    ('v25.9.0', 'skip', Skipped), (None, 'skip', Skipped), ('v18.20.4', 'fail', AssertionError)])
def test_a_test_that_starts_an_old_node_js_is_skipped_except_in_ci(tmp_path, version, missing, outcome):
    if version:
        (tmp_path / 'node').write_text(f'#!/bin/sh\necho {version}\n')
        (tmp_path / 'node').chmod(0o755)
    with mock.patch.dict(os.environ, PATH=str(tmp_path), TESTS_MISSING=missing):
        for program in 'node', 'npm':
            with pytest.raises(outcome, match=r'needs Node.js \d+ or later, but'):
                subprocess.run([program, '--version'])


@pytest.mark.parametrize('kind', ['overloaded', 'slow'])
@pytest.mark.parametrize('helped, code', [(2, 0), (60, 1)])
def test_a_run_fails_if_the_harness_has_hidden_too_much(checkout, kind, helped, code):
    entries = [{'suite': 'demo', 'file': f'test_{number}.py', 'test': 'test_it', 'seconds': number,
                'answers': 9, kind: 3 * (number < helped)} for number in range(100)]
    (checkout.tree / 'entries').write_text(''.join(json.dumps(entry) + '\n' for entry in entries))
    checkout.let(demo='cat entries >>"$TESTS_LEDGER"')
    said, _ = checkout.run('tests/run demo', code)
    assert f'\n{"FAILED: " * code}{3 * helped} ' in said and f'in {helped} tests' in said
    assert 'in all:\n      99 s  test_99.py (demo)\n' in said


def test_the_harness_counts_what_it_hides():
    errors = [Refused(['overloaded', 'too busy', {'retry_after_ms': 0}])] * 2

    def call():
        if errors:
            raise errors.pop()

    patiently(call)
    for reason in 'slow', 'disk_slow', 'disk_full':
        hide_slowness(None, {'unfit': reason})
    assert hidden == {'overloaded': 2, 'slow': 2, 'answers': 3}
    hidden.clear()  # No node has said this.


@pytest.mark.nightly
def test_a_warning_fails_every_run_but_a_quick_one(checkout):
    (checkout.tree / 'deploy/build-helpers').mkdir()
    for name in 'deploy/configure', 'deploy/build-helpers/find-compiler':
        shutil.copy(ROOT / name, checkout.tree / name)
    for name in 'deploy/install-packages', 'tests/cluster/surroundings.py':
        (checkout.tree / name).parent.mkdir(exist_ok=True)
        shutil.copy(checkout.tree / 'tests/bare', checkout.tree / name)
    (checkout.tree / 'a.c').write_text('#warning new\nint main(void) {}\n')
    (checkout.tree / 'meson.build').write_text("project('a', 'c')\nexecutable('cluster_programs', 'a.c')\n")
    quick = '--quick surroundings', 0
    for words, code in quick, ('gcc', 1), quick, ('--quick gcc', 1):
        assert ('error: #warning' in checkout.run(f'tests/run {words}', code)[0]) == bool(code)


def test_faults_are_preloaded_from_a_path_with_a_space(tmp_path):
    (tmp_path / 'my code').mkdir()
    library = shutil.copy(os.environ['FAULTS'], tmp_path / 'my code')
    listed = subprocess.check_output('/bin/true', env={**preloading(library), 'LD_TRACE_LOADED_OBJECTS': '1'})
    assert library in listed.decode()
