# SPDX-License-Identifier: Apache-2.0
"""A start that fails at a limit of the system names that limit, and how to raise it."""
import os
import resource
import shutil
import subprocess
import tempfile

import pytest

from harness.c_programs import SANITIZE
from harness.cluster import SHOAL, SHOALD, SLOW_S, Skipped, environment, free_port, shoald, wait_until
from harness.control_groups import control_group

MIB, NOBODY = 1 << 20, 65534
pytestmark = pytest.mark.skipif(SANITIZE != 'none', reason='sanitizers need threads, files and memory too')


def limited(**limits):
    def prepare():
        for name, value in limits.items():
            resource.setrlimit(getattr(resource, f'RLIMIT_{name}'), (value, value))
    return prepare


def complaint(done):
    assert done.returncode != 0, done
    return done.stderr


def failed_start(node, **limits):
    return complaint(shoald('--config', node.write_config(), prepare=limited(**limits)))


@pytest.mark.parametrize('loops', [1, 3])
def test_too_few_open_files_are_named_at_each_step_of_a_start(cluster, loops):
    node = cluster.add('a', loops=loops, partitions=16, io_uring='false')
    for files in range(4, 10 + 6 * loops):
        said = failed_start(node, NOFILE=files)
        last = [line for line in said.splitlines() if ' info ' not in line][-1]
        assert 'Too many open files' in last and 'ulimit -n, LimitNOFILE' in last, (files, said)
    node.files_max = 16 + 12 * loops
    wait_until('it serves with a few more', node.start().serves)


@pytest.mark.parametrize('loops', [1, 3])
@pytest.mark.parametrize('limit, words', [('AS', 'ulimit -v, LimitAS'), ('DATA', 'ulimit -d, LimitDATA')])
def test_a_limit_of_memory_is_not_taken_for_one_of_threads(cluster, loops, limit, words):
    node = cluster.add('a', loops=loops, partitions=16)
    for size in range(20, 33 * loops, 3 * loops):  # The stacks alone take 32 MiB for each loop.
        said = failed_start(node, STACK=8 * MIB, **{limit: size * MIB})
        assert f'from {size} MiB ({words})' in said and 'pids.max' not in said


def test_a_refused_allocation_names_the_limit(cluster):
    said = failed_start(cluster.add('a'), DATA=MIB, CORE=0)
    assert 'out of memory' in said and 'ulimit -d' in said


def test_a_stack_that_is_too_small_or_too_large_is_named(cluster):
    node = cluster.add('a')
    assert 'too small: raise its limit (ulimit -s' in failed_start(node, STACK=112 << 10, CORE=0)
    enough = shoald('--config', node.write_config(), '--print-config', prepare=limited(STACK=508 << 10))
    assert enough.returncode == 0 and 'ulimit -s' in enough.stderr
    assert 'a stack of 1048576 KiB (ulimit -s' in failed_start(node, STACK=1024 * MIB, AS=1024 * MIB)


def test_the_smallest_stack_without_a_warning_is_enough_for_a_reload(cluster):
    """A changed setting that needs a restart makes the reload try the checks of a start."""
    node = cluster.add('a', loops=1, partitions=16)
    node.stack_max = 512 << 10
    wait_until('it serves', node.start().serves)
    node.settings['loops'] = 2
    checked = shoald('--config', node.write_config(), '--print-config', prepare=limited(STACK=node.stack_max))
    assert checked.returncode == 0 and 'ulimit -s' not in checked.stderr + node.log(), checked
    assert node.call('reload')['needs_restart'] == ['loops']


@pytest.mark.parametrize('loops', [1, 3])
def test_a_control_groups_limit_of_threads_is_named_whichever_thread_meets_it(cluster, loops):
    node = cluster.add('a', loops=loops, partitions=16, seed=[f'127.0.0.1:{free_port()}'])
    for threads in range(1, 4 * loops + 2):
        with control_group('pids', {'pids.max': threads}, {'pids.max': threads}) as node.group:
            node.log_path.write_text('')
            node.start()
            try:
                wait_until(f'it names the limit of {threads}', lambda: 'pids.max (TasksMax' in node.log())
            finally:
                node.process.kill()
                node.wait_ended()


@pytest.mark.parametrize('flags', ['--throwaway --port 0',
                                   '--insecure=true --data-dir data --listen-admin off'])
def test_a_users_limit_of_processes_is_named(flags):
    if os.geteuid() != 0:
        raise Skipped('only root can run a node as another user')
    if 'throwaway' not in flags:
        flags += ' --accept lasting_store'
        flags += f' --listen-node 127.0.0.1:{free_port()} --listen-client 127.0.0.1:{free_port()}'
    with tempfile.TemporaryDirectory(prefix='shoal-user-') as directory:
        os.chown(directory, NOBODY, NOBODY)
        done = subprocess.run([shutil.copy(SHOALD, directory), *flags.split()], cwd=directory, user=NOBODY,
                              preexec_fn=limited(NPROC=1), env={'TMPDIR': directory}, capture_output=True,
                              text=True, timeout=SLOW_S)
    assert "the user's limit from 1 (ulimit -u, LimitNPROC)" in complaint(done)


def test_a_throwaway_cluster_without_open_files_blames_no_port():
    for files in range(4, 9):
        said = complaint(shoald('--throwaway', '--port', 0, prepare=limited(NOFILE=files)))
        assert 'ulimit -n, LimitNOFILE' in said, files


@pytest.mark.parametrize('limit, values, words', [('NOFILE', range(4, 9), 'ulimit -n, LimitNOFILE'),
                                                  ('SIGPENDING', [0], 'ulimit -i')])
def test_a_gateway_names_its_limits(limit, values, words):
    http, redis, node = (f'127.0.0.1:{free_port()}' for _ in range(3))
    for value in values:
        assert words in complaint(subprocess.run(
            [SHOAL, 'gateway', '--http', http, '--redis', redis, '--node', node], env=environment(),
            preexec_fn=limited(**{limit: value}), capture_output=True, text=True, timeout=SLOW_S))
