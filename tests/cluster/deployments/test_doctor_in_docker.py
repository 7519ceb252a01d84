# SPDX-License-Identifier: Apache-2.0
"""What a node in Shoal's image says about its store, with and without a volume.

    tests/run compose-projects

The tests need what those of test_compose.py need, but publish no port."""
import contextlib
import json
import os
import subprocess

import pytest

from harness.cluster import wait_until
from harness.compose import IMAGE, compose_project
from harness.engine import run

pytestmark = [pytest.mark.compose_projects, pytest.mark.timeout(3600)]


@pytest.fixture(scope='module', autouse=True)
def image():
    with compose_project() as project:
        if not os.environ.get('TESTS_IMAGE'):
            project.compose('build', 'shoal-setup')
        yield


@contextlib.contextmanager
def container(*flags, command=('--insecure',)):
    started = run('docker', 'run', '-d', '--network', 'none', *flags, IMAGE, 'shoald', *command)
    name = started.stdout.split()[-1]
    try:
        yield name
    finally:
        run('docker', 'rm', '-f', '-v', name)


def ask(name, command):
    done = subprocess.run(['docker', 'exec', name, 'shoal', command, '--json'], capture_output=True)
    return json.loads(done.stdout or '{}')


def wait_result(name, check, result):
    return wait_until(f'{check} is {result}', lambda: [
        each for each in ask(name, 'doctor').get('checks', ())
        if each['name'] == check and each['result'] == result])[0]


def advised(name):
    return {each['about'] for each in ask(name, 'status')['advice']} & {'lasting_store', 'store_in_place'}


@pytest.mark.parametrize('flags, words', [
    ([], "container's own layer"), (['-v', '/elsewhere'], "container's own layer"),
    (['--tmpfs', '/var/lib/shoal:uid=7400'], 'tmpfs')])
def test_a_new_node_without_a_volume_starts_only_if_that_is_accepted(flags, words):
    done = run('docker', 'run', '--rm', '--network', 'none', *flags, IMAGE, 'shoald', '--insecure',
               check=False, timeout=60)
    assert done.returncode == 1 and words in done.stdout and 'accept = lasting_store' in done.stdout, done
    with container('-e', 'SHOAL_ACCEPT=lasting_store', *flags) as name:
        assert words in wait_result(name, 'lasting_store', 'accepted')['text']
        wait_result(name, 'store_in_place', 'passed')
        assert not advised(name)


def test_a_throwaway_cluster_needs_no_volume():
    with container(command=['--throwaway']) as name:
        wait_result(name, 'lasting_store', 'accepted')
        assert not advised(name)


@pytest.mark.parametrize('flags, lasts', [(['-e', 'SHOAL_ACCEPT=lasting_store'], 'accepted'),
                                          (['-v', '/var/lib/shoal'], 'passed')])
def test_only_deleted_files_are_an_alarm(flags, lasts):
    with container(*flags) as name:
        wait_until('it serves', lambda: ask(name, 'status').get('state') == 'serving')
        wait_result(name, 'lasting_store', lasts)
        assert not advised(name)
        run('docker', 'restart', name)
        wait_result(name, 'store_in_place', 'passed')
        wait_until('it serves', lambda: ask(name, 'status').get('state') == 'serving')
        run('docker', 'exec', name, 'rm', '-r', '/var/lib/shoal/store')
        wait_result(name, 'store_in_place', 'failed')
        assert ask(name, 'status')['verdict']['title'] == 'Alarm'
