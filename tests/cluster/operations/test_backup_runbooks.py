# SPDX-License-Identifier: Apache-2.0
"""The recipes for an off-site copy and the runbooks of the manual work as they are printed, with the real
rsync and rclone. rclone serves S3 itself from version 1.65 on; with an earlier one these tests use WebDAV."""
import contextlib
import os
import pathlib
import pty
import re
import shutil
import signal
import socket
import subprocess
import time

import pytest

from harness.backup_files import overwrite
from harness.backups import Backups
from harness.cluster import SHOAL, SLOW_S, environment, free_port, not_installed, wait_until
from harness.raw_transactions import item, wait_transactions
from harness.restoring import content, each_kind, send, started, tool, versions

MANUAL = pathlib.Path(__file__).resolve().parents[3] / 'deploy/manual/operate'


def blocks(page, title):
    """The lines of each shell example in that section."""
    section = re.search(rf'^#+ {title}\n(.*?)^#', (MANUAL / page).read_text(), re.M | re.S)[1]
    return [block.splitlines() for block in re.findall(r'```sh\n(.*?)```', section, re.S)]


class Operator:
    """Types the manual's commands. Only its paths, and the number of its backup, are replaced."""

    def __init__(self, cluster):
        self.directory = cluster.directory
        self.node, = started(cluster, 'a')
        self.backups = Backups(cluster, self.node)
        self.variables = {}

    def start(self, line, **arguments):
        for printed, here in (('/var/lib/shoal-backup', self.backups.path), ('--at 41', '--at 1'),
                              ('/var/tmp', self.directory), ('/srv/shoal', self.directory / 'site/shoal')):
            line = line.replace(printed, str(here))
        return subprocess.Popen(['sh', '-c', line], text=True, stdout=subprocess.PIPE, **arguments, env={
            **environment(), **self.variables, 'SHOAL_NODES': self.node.address,
            'PATH': f'{os.path.dirname(SHOAL)}:{os.environ["PATH"]}'})

    def type(self, lines):
        printed = []
        for line in lines:
            process = self.start(line, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
            output, errors = process.communicate(timeout=SLOW_S)
            assert process.returncode == 0, (line, errors)
            printed.append(output)
        return printed

    def type_at_terminal(self, line, answer):
        """The exit code, and what the terminal has shown."""
        ours, theirs = pty.openpty()
        process = self.start(line, stdin=theirs, stderr=theirs)
        os.close(theirs)
        os.write(ours, answer)
        shown = b''
        with contextlib.suppress(OSError):  # the end of a terminal is an error
            while more := os.read(ours, 4096):
                shown += more
        process.communicate(timeout=SLOW_S)
        os.close(ours)
        return process.returncode, shown.decode()

    def leave_out_each_flag(self, lines):
        """Somebody who forgets a flag, and only presses Enter at a question, loses no value."""
        before = content(self.node)
        for line in lines:
            for flag in re.findall(r' --[a-z]+(?: [^-]\S*)?', line) if 'restore' in line else []:
                self.type_at_terminal(line.replace(flag, ''), b'\n')
                after = content(self.node)
                assert all(after.get(name) == entry for name, entry in before.items()), (line, flag)


def test_a_bad_deployment(cluster):
    operator = Operator(cluster)
    node = operator.node
    send(node, each_kind('carts', '') + [('put', 'carts', 'ann', 'milk'), ('put', 'users', 'ann', 'old')])
    carts = content(node, 'carts')
    operator.backups.take()
    written = ('carts', 'ann'), ('carts', 'bob'), ('users', 'ann')
    send(node, each_kind('carts', '', 2) + [('put', bucket, key, 'new', {'overwrite': True})
                                            for bucket, key in written])
    operator.backups.take()
    spoiled = content(node)
    looking, mending = blocks('restore.md', 'A bad deployment')
    _, value, differences = operator.type(looking)
    assert value == 'milk'
    assert {'changed "carts" "ann"', 'new     "carts" "bob"'} < set(differences.splitlines())
    operator.leave_out_each_flag(looking + mending)
    operator.type(mending[:-1])
    code, shown = operator.type_at_terminal(mending[-1], b'y\n')
    assert code == 0, shown
    assert re.search(r'backup 1 of .* old\), from the cluster .* all buckets.*Go on', shown, re.S), shown
    assert 'ANOTHER' not in shown and content(node) == spoiled | carts


def test_one_customers_keys_were_dropped(cluster):
    operator = Operator(cluster)
    node = operator.node
    send(node, [('put', 'orders', f'{name}/{i}', 'old') for name in ('acme', 'other') for i in range(10)])
    operator.backups.take()
    before = content(node)
    tool(node, 'drop', 'orders', '--prefix', 'acme/')
    send(node, [('put', 'orders', key, 'new', {'overwrite': True}) for key in ('acme/1', 'other/1')])
    operator.backups.take()
    after = content(node)
    lines, = blocks('restore.md', "One customer's keys were dropped")
    assert operator.type(lines)[1] == '10\n' and content(node) == before | after
    operator.leave_out_each_flag(lines)


@pytest.mark.parametrize('title, bucket', [('A bad deployment', 'carts'),
                                           ("One customer's keys were dropped", 'orders')])
def test_beside_transactions_a_runbook_needs_a_flag_only_for_registers(cluster, title, bucket):
    operator = Operator(cluster)
    node = operator.node
    wait_transactions([node])
    node.call('put', bucket, 'acme/1', 'plain')
    node.call('register_commit', [item('acme/1', bucket, put='1'), item('total', 'stock', put='1')])
    operator.backups.take()
    saved = content(node, bucket)
    node.call('register_put', 'stock', 'total', '2')
    line = blocks('restore.md', title)[-1][-1]
    tool(node, 'drop', bucket)
    operator.type([line])
    assert content(node, bucket) == saved
    tool(node, 'drop', bucket, '--registers')
    code, shown = operator.type_at_terminal(line, b'y\n')
    assert code == 2 and '"stock" "total": present' in shown and len(content(node, bucket)) == 1, shown
    operator.type([f'{line} --as before', f'{line} --mix-registers'])
    assert content(node, bucket) == saved and len(content(node, 'before')) == 2


def lose_cluster(cluster, operator):
    """The new one has the same names and the same cluster key."""
    operator.node.stop()
    operator.backups.node = operator.node = started(cluster, 'a')[0]


def test_the_whole_cluster_is_lost(cluster):
    operator = Operator(cluster)
    send(operator.node, each_kind('b', '') + [('register_put', 'b', 'lock', 'v')])
    operator.node.call('register_delete', 'b', 'lock')
    operator.backups.take()
    before = content(operator.node)
    token = operator.node.call('register_put', 'b', 'lock', 'v')['version']
    lose_cluster(cluster, operator)
    operator.backups.refuses('another cluster', 'backup', '--keep', 1)
    code, shown = operator.type_at_terminal('shoal restore /var/lib/shoal-backup --exact', b'no\n')
    assert code == 2 and 'ANOTHER cluster' in shown and not content(operator.node), shown
    restoring, going_on = blocks('restore.md', 'The whole cluster is lost')
    assert len(operator.type(restoring)[-1].splitlines()) == 1 and content(operator.node) == before
    assert versions(operator.node)['b', 'lock'] > token
    operator.leave_out_each_flag(restoring)
    operator.type(going_on)
    assert operator.backups.numbers() == [1]


def need(program):
    if not shutil.which(program):
        raise not_installed(f'{program} is not installed')


@contextlib.contextmanager
def rsync_site(operator):
    """In place of ssh, a script runs the remote rsync on this machine."""
    need('rsync')
    shell = operator.directory / 'shell'
    shell.write_text('#!/bin/sh\nshift\nexec sh -c "$*"\n')
    shell.chmod(0o755)
    (operator.directory / 'site').mkdir()
    operator.variables = {'RSYNC_RSH': str(shell)}
    yield operator.directory / 'site/shoal'


@contextlib.contextmanager
def rclone_site(operator):
    need('rclone')
    site, port, config = operator.directory / 'site', free_port(), operator.directory / 'rclone.conf'
    (site / 'company-backups').mkdir(parents=True)
    has_s3 = re.search(r'^ +s3 ', subprocess.getoutput('rclone serve --help'), re.M)
    config.write_text(f'[s3]\ntype = s3\nprovider = Rclone\nendpoint = http://127.0.0.1:{port}\n'
                      'access_key_id = test\nsecret_access_key = test\n' if has_s3 else
                      f'[s3]\ntype = webdav\nurl = http://127.0.0.1:{port}\n')
    operator.variables = {'RCLONE_CONFIG': str(config), 'RCLONE_CACHE_DIR': str(operator.directory / 'cache'),
                          'AWS_EC2_METADATA_DISABLED': 'true'}
    with subprocess.Popen(['rclone', 'serve', *(['s3', '--auth-key=test,test'] if has_s3 else ['webdav']),
                           f'--addr=127.0.0.1:{port}', site],
                          env={**environment(), **operator.variables}, stderr=subprocess.DEVNULL) as server:
        try:
            wait_until('rclone serves', lambda: socket.create_connection(('127.0.0.1', port)).close() is None)
            yield site / 'company-backups/shoal'
        finally:
            server.kill()


def names(directory):
    return {f'{folder}/{name}' for folder in ('data', 'manifests') if (directory / folder).exists()
            for name in os.listdir(directory / folder) if not name.startswith('.')}


def kill_after_changes(operator, line, site, count):
    """Kills the copy when it has added or removed so many files. False: it has finished before."""
    before, deadline = names(site), time.monotonic() + SLOW_S
    with operator.start(line, stderr=subprocess.PIPE, start_new_session=True) as process:
        while process.poll() is None and len(names(site) ^ before) < count and time.monotonic() < deadline:
            time.sleep(.001)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        _, errors = process.communicate()
    assert process.returncode in (0, -signal.SIGKILL) and time.monotonic() < deadline, errors
    return process.returncode != 0


def copy_and_restore(cluster, make_site, title, fetching):
    operator = Operator(cluster)
    backups, saved = operator.backups, {}
    (line,), = blocks('backup.md', title)

    # A backup has files for each sixteenth of the ring, and three of those are enough here.
    keys = [key for key in range(300) if operator.node.call('locate', 'bucket', f'key{key}')['partition'] < 3]

    def take(*changes):
        for changed in changes:
            overwrite(operator.node, changed)
            number = backups.take()['number']
            saved[number] = backups.keys(number)

    with make_site(operator) as site:
        copy = Backups(cluster, operator.node, name=site)
        take(keys, keys[::3], keys[1::3])
        operator.type([line])
        take(keys[::7])
        assert backups.numbers('--keep', 2) == [3, 4]
        kills, had = 0, {3}
        while kill_after_changes(operator, line, site, max(1, len(names(site) ^ names(backups.path)) // 3)):
            kills += 1
            # A server may be left with a manifest in part. It is not a backup yet.
            listed = {int(number) for number in re.findall(r'^ +(\d+) ', copy.run('backups').stdout, re.M)}
            assert had <= listed and all(copy.keys(number) == saved[number] for number in listed), listed
            had = listed & {3, 4}
        assert kills > 1 and names(site) == names(backups.path) and copy.numbers('--verify') == [3, 4]
        print(f'# the copy was killed {kills} times')

        shutil.rmtree(backups.path)  # the disk is replaced
        take(keys[:5])
        operator.type([line])
        assert copy.numbers() == [3, 4, 1]
        before = content(operator.node)
        lose_cluster(cluster, operator)
        steps = blocks('restore.md', 'Only the off-site copy is left')
        operator.type(steps[fetching] + steps[-1])
        assert content(operator.node) == before


def test_each_step_of_a_copy_leaves_all_its_backups_intact(cluster):
    need('rsync')
    operator = Operator(cluster)
    line = 'shoal backup /var/lib/shoal-backup --keep 1 --copy rsync:/var/tmp/copy'
    overwrite(operator.node, range(50))
    assert operator.type([line])[0].endswith(f'the copy at {cluster.directory}/copy is up to date\n')
    checking = cluster.directory / 'rsync'
    checking.write_text(f'#!/bin/sh\n{shutil.which("rsync")} "$@" && echo >>"$0.steps" &&\n'
                        f'shoal backups {cluster.directory}/copy --verify\n')
    checking.chmod(0o755)
    overwrite(operator.node, range(50))
    operator.type([f'PATH=/var/tmp:$PATH {line}'])
    assert checking.with_suffix('.steps').read_text() == '\n' * 4
    assert names(cluster.directory / 'copy') == names(operator.backups.path)


def test_a_copy_by_rsync_survives_kills_and_restores_the_cluster(cluster):
    copy_and_restore(cluster, rsync_site, 'To another machine, with rsync', 0)


@pytest.mark.nightly
def test_a_copy_by_rclone_survives_kills_and_restores_the_cluster(cluster):
    copy_and_restore(cluster, rclone_site, 'To object storage, with rclone', 1)
