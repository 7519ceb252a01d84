# SPDX-License-Identifier: Apache-2.0
"""--copy with damaged files, slow programs, mistyped destinations and several destinations."""
import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from harness.backup_files import overwrite
from harness.backups import Backups
from harness.cluster import SHOAL, SLOW_S, environment, not_installed, wait_until
from harness.restoring import started

PROGRAMS = 'rsync', 'rclone'


class Site:
    """One node, and a directory with one backup of it."""

    def __init__(self, cluster):
        if not all(map(shutil.which, PROGRAMS)):
            raise not_installed('rsync or rclone is not installed')
        self.directory = cluster.directory
        self.node, = started(cluster, 'a')
        self.backups, self.copy = Backups(cluster, self.node), Backups(cluster, self.node, name='copy')
        self.take()

    def take(self, *flags):
        overwrite(self.node, range(3))
        self.backups.take(*flags)

    @contextlib.contextmanager
    def copying(self, target, *flags, command='backups', **variables):
        variables |= {'PATH': f'{self.directory}:{os.environ["PATH"]}', 'RCLONE_CONFIG': os.devnull,
                      'SHOAL_NODES': self.node.address}
        with subprocess.Popen([os.path.abspath(SHOAL), command, 'backups', '--copy', target, *flags],
                              cwd=self.directory, env=environment() | variables, start_new_session=True,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def run(self, *words, code=0, **variables):
        with self.copying(*words, **variables) as process:
            return ended(process, code)

    def wrap(self, program, script):
        """Runs the script before each call of the program."""
        path = self.directory / program
        path.write_text(f'#!/bin/sh\n{script}\nexec {shutil.which(program)} "$@"\n')
        path.chmod(0o755)

    def files(self, name):
        return {path.name: path.read_bytes() for folder in ('data', 'manifests')
                for path in (self.directory / name / folder).iterdir()}


def ended(process, code=0):
    printed, _ = process.communicate(timeout=SLOW_S)
    assert process.returncode == code and ('is up to date' in printed) == (code == 0), printed
    return printed


def test_damage_spreads_in_neither_direction(cluster):
    site = Site(cluster)
    intact = site.files('backups')
    for program in PROGRAMS:
        target = f'{program}:./copy'
        site.run(target)
        path = next(site.backups.path.glob('data/*.data'))
        os.truncate(path, 20)
        assert f'{path.name} is damaged' in site.run(target, code=2)
        assert site.files('copy') == intact
        path.write_bytes(intact[path.name])
        os.truncate(site.copy.path / 'data' / path.name, 20)
        site.run(target)
        assert site.files('copy') == intact


def test_a_damaged_backup_displaces_no_good_one(cluster):
    site = Site(cluster)
    site.run('rsync:./copy')
    site.take('--keep', 1)
    os.truncate(next(site.backups.path.glob('data/*.data')), 20)
    site.run('rsync:./copy', code=2)
    assert site.copy.numbers('--verify') == [1]
    os.truncate(site.backups.manifest(2), 20)
    site.run('rsync:./copy', command='backup', code=2)
    assert site.copy.numbers('--verify') == [1, 3]


@pytest.mark.nightly
@pytest.mark.parametrize('program', PROGRAMS)
def test_backups_and_thinnings_go_on_beside_a_copy(cluster, program):
    site, target = Site(cluster), f'{program}:./copy'
    site.run(target)
    site.take('--keep', 1)
    site.wrap(program, 'touch began; until [ -e go ]; do sleep .02; done\n'
                       f'{os.path.abspath(SHOAL)} backups copy --verify || touch broken')
    with site.copying(target) as process:
        wait_until('the copy begins', (site.directory / 'began').exists)
        site.take('--keep', 1)
        assert 'still at work' in site.run(target, code=2)
        (site.directory / 'go').touch()
        ended(process)
    assert site.files('copy') == site.files('backups') and not (site.directory / 'broken').exists()


def test_a_run_takes_backups_while_its_copy_hangs_and_has_a_time_limit(cluster):
    site = Site(cluster)
    site.wrap('rsync', 'until [ -e go ]; do sleep .02; done')
    assert 'ended after 1 s' in site.run('rsync:./copy', '--copy-seconds=1', code=2)
    site.wrap('rsync', 'until [ $(ls backups/manifests | wc -l) -ge 3 ]; do sleep .02; done; exit 9')
    assert 'exited with 9' in site.run('rsync:./copy', '--repeat-seconds=1', command='backup', code=2)
    assert site.backups.numbers('--verify')[:3] == [1, 2, 3]


def test_each_destination_is_thinned(cluster):
    site = Site(cluster)
    shutil.copytree(site.backups.path, site.copy.path)
    (site.backups.path / 'removed').touch()  # as a tool before 0.6 leaves it
    for names in ('copy', 'second'), ('copy', 'second'), ('second/', 'copy'):
        site.take('--keep', 1)
        for name in names:
            site.run(f'rsync:./{name}')
            assert site.files(name) == site.files('backups')
    assert sorted(path.stat().st_size > 0 for path in site.backups.path.glob('removed*')) == [0, 0, 1]


def test_backups_of_another_key_are_copied_too(cluster):
    site, key = Site(cluster), cluster.directory / 'backup.key'
    subprocess.run(f'umask 077; head -c 32 /dev/urandom | base64 >{key}', shell=True, check=True)
    Backups(cluster, site.node, name='other', key=key).take('--copy', f'rsync:{site.backups.path}')
    site.run('rsync:./copy')
    assert site.files('copy') == site.files('backups') and len(list(site.copy.path.glob('manifests/*'))) == 2


@pytest.mark.nightly
def test_a_copy_that_goes_elsewhere_is_not_up_to_date(cluster):
    site = Site(cluster)
    for words, targets in {
            'on this machine': ['rsync:vault', 'rsync:me@vault', 'rclone:s3/bucket', 'rsync:~/copy',
                                f'rclone:/{site.copy.path}'],
            'stray': ['rsync:./copy\r', 'rsync:./copy ', 'rsync:./copy # off-site'],
            'several': ['rsync:./copy,rclone:./second'],
            'within the directory': ['rsync:./backups', 'rclone:./backups/a/b']}.items():
        for target in targets:
            assert words in site.run(target, code=2), target
    assert 'rclone has exited' in site.run('rclone:./copy', code=2, RCLONE_DRY_RUN='true')
    site.wrap('rclone', 'set -- "$@" --max-depth=1')  # This hides the files from its check too.
    assert 'rclone finds only 0 of' in site.run('rclone:./copy', code=2)
    site.wrap('rclone', '')
    site.run('rclone:./copy', RCLONE_MAX_DEPTH='1')
    assert site.files('copy') == site.files('backups')
    assert 'same file system' in site.run('rclone:./copy', RCLONE_VERBOSE='1')
    assert 'NOTICE' not in site.run('rclone:./copy')


def test_another_site_is_not_taken_for_a_directory(cluster):
    node, = started(cluster, 'a')
    for command in 'backup', 'backups', 'restore':
        for name in 'rclone:s3:bucket', 'rsync:./copy', 'vault:/srv/shoal', 's3://bucket':
            done = subprocess.run([os.path.abspath(SHOAL), command, name], cwd=cluster.directory, text=True,
                                  env=environment() | {'SHOAL_NODES': node.address}, capture_output=True,
                                  timeout=SLOW_S, check=False)
            assert done.returncode == 2 and 'no directory on this machine' in done.stderr, done
    assert not list(cluster.directory.glob('*:*'))
