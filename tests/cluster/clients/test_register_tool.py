# SPDX-License-Identifier: Apache-2.0
"""shoal register, shoal lock, and the register modes of shoal bench."""
import base64
import contextlib
import json
import os
import pathlib
import pty
import select
import signal
import subprocess
import threading
import time

import pytest

from harness.cluster import SHOAL, SLOW_S, TOOL, environment, free_port, shoal, wait_until
from harness.proxy import Proxy

TTL_MS = 1500
# Prints the ids of itself, of a child, and of an orphan in another session. All ignore SIGTERM.
STUBBORN = 'trap "" TERM; sleep 60 & echo $$ $! $(setsid sleep 60 >/dev/null & echo $!); wait'


class Tool:
    def __init__(self, cluster, names):
        self.nodes = cluster.start(names)
        self.variables = {'SHOAL_NODES': ','.join(node.address for node in self.nodes)}
        wait_until('registers work', lambda: all(
            self('register', 'put', 'ready', key, '').returncode == 0 for key in range(8)))

    def __call__(self, *words, **rest):
        return shoal(*words, variables=self.variables, **rest)

    def register(self, *words, code=0, **rest):
        said = self('register', *words, **rest)
        assert said.returncode == code, said
        return said.stdout

    @contextlib.contextmanager
    def started(self, *words, **rest):
        streams = {'stdin': subprocess.DEVNULL, 'stdout': subprocess.PIPE, 'stderr': subprocess.PIPE}
        with subprocess.Popen([*TOOL, *map(str, words)], text=True, **{**streams, **rest},
                              env={**environment(), **self.variables}) as process:
            try:
                yield process
            finally:
                process.kill()

    @contextlib.contextmanager
    def holding(self, key, script=STUBBORN, ttl_ms=TTL_MS):
        """The tool's process, and the process ids that its script prints."""
        with self.started('lock', 'jobs', key, '--ttl-ms', ttl_ms, '--', 'sh', '-c', script) as process:
            ids = process.stdout.readline().split()
            assert ids, process.stderr.read()
            yield process, ids


def alive(ids):
    return [each for each in ids if pathlib.Path(f'/proc/{each}/exe').exists()]


def check_conditions(tool):
    assert tool.register('get', 'b', 'k', code=1) == ''
    first = int(tool.register('put', 'b', 'k', 'one', '--if-absent'))
    error = json.loads(tool.register('put', 'b', 'k', 'two', '--if-absent', '--json', code=4))['error']
    assert (error['code'], error['version'], error['may_apply']) == ('conflict', first, False)
    second = int(tool.register('put', 'b', 'k', '-', '--if-match', first, stdin='two\n'))
    tool.register('del', 'b', 'k', '--if-match', first, code=4)
    tool.register('put', 'b', 'k', '--file', os.devnull, '--if-match', 0, code=4)
    assert tool.register('get', 'b', 'k') == 'two\n' and tool('get', 'b', 'k').returncode == 1
    third = int(tool.register('touch', 'b', 'k', '--ttl-ms', 600000))
    found = json.loads(tool.register('get', 'b', 'k', '--json'))
    assert first < second < third == found['version'] and base64.b64decode(found['value']) == b'two\n'
    assert 0 < found['expires_ms'] - time.time() * 1000 <= 600000
    tool.register('add', 'b', 'k', 1, code=2)
    tool.register('del', 'b', 'k')
    tool.register('put', 'b', 'k', 'three', '--if-exists', code=4)


def check_sums(tool):
    assert tool.register('add', 'b', 'sum', -5, '--min', -5) == '-5\n'
    tool.register('add', 'b', 'sum', -1, '--min=-5', code=4)
    tool.register('add', 'b', 'sum', 6, '--max', 0, code=4)
    assert tool.register('add', 'b', 'sum', '+5', '--max', 0) == '0\n'
    assert tool.register('add', 'b', 'sum', -2 ** 63) == f'{-2 ** 63}\n'
    tool.register('add', 'b', 'sum', -1, code=2)


def check_mistakes(tool):
    for words, cause in [
            ('register set b k', "not 'set'"), ('register put b k', 'one value'),
            ('register get b k v', 'too many'), ('register add b k', 'AMOUNT'),
            ('register add b k 1.5', 'integer'), (f'register add b k {2 ** 63}', 'integer'),
            ('put b k v --if-absent', 'only registers'), ('counter add b k 1 --min 0', 'only registers'),
            ('register touch b k', '--ttl-ms'), ('register put b k v --max 1', '--max has no meaning'),
            ('register put b k v --if-absent --if-match 1', 'exclude'),
            ('register put b k v --if-match -1', 'from 0'), ('lock b k --', 'COMMAND'),
            ('lock b k --ttl-ms 0 -- true', '100 to'), ('lock b k --ttl 5 -- true', '--ttl-ms'),
            (f'lock b k --node 127.0.0.1:{free_port()} -- true', 'unreachable')]:
        said = tool(*words.split())
        assert said.returncode == (125 if words.startswith('lock') else 2) and cause in said.stderr, said


def check_the_command(tool):
    said = tool('lock', 'jobs', 'plain', '--', 'sh', '-c', 'cat; echo "$0" "$1"; exit 2', '$HOME;', '--json',
                stdin='input ')
    assert (said.returncode, said.stdout, said.stderr) == (2, 'input $HOME; --json\n', ''), said
    assert tool('lock', 'jobs', 'plain', '--wait-ms', 0, '--', '/no/such/program').returncode == 127
    assert tool('lock', 'jobs', 'plain', '--wait-ms', 0, '--', os.devnull).returncode == 126
    said = tool('lock', 'jobs', 'plain', '--holder', 'ann', '--', SHOAL, 'register', 'get', 'jobs', 'plain')
    assert said.stdout.startswith('ann:'), said
    tool.register('get', 'jobs', 'plain', code=1)


def check_signals(tool):
    script = 'trap "echo got" USR1; sleep 60 & echo $$ $!; wait; wait'
    with tool.holding('signals', script, 30000) as (it, ids):
        assert tool('lock', 'jobs', 'signals', '--wait-ms', 50, '--', 'true').returncode == 123
        it.send_signal(signal.SIGUSR1)
        assert it.stdout.readline() == 'got\n'
        it.terminate()
        assert it.wait(SLOW_S) == 128 + signal.SIGTERM and not alive(ids)
    tool.register('get', 'jobs', 'signals', code=1)


def check_a_terminal(tool):
    keyboard, terminal = pty.openpty()

    def take_terminal():
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a script's background jobs ignore it
        os.setsid()
        os.close(os.open(os.ttyname(terminal), os.O_RDWR))

    with tool.started('lock', 'jobs', 'tty', '--', 'cat',
                      stdin=terminal, preexec_fn=take_terminal) as it:
        os.write(keyboard, b'typed\n')
        assert select.select([it.stdout], [], [], SLOW_S)[0] and it.stdout.readline() == 'typed\n'
        os.write(keyboard, b'\x03')
        assert it.wait(SLOW_S) == -signal.SIGINT
    os.close(keyboard)
    os.close(terminal)
    tool.register('get', 'jobs', 'tty', code=1)


def check_a_stopped_neighbour(tool):
    """As under cron, the script leads its session. The end of the command must not signal its other jobs."""
    script = """sleep 60 >/dev/null & kill -STOP $!; until grep -q '^State:.T' /proc/$!/status; do :; done
                "$@"; grep '^State' /proc/$!/status; kill -KILL $!"""
    # The command ends once its parent, the guard, has left the script's process group.
    command = 'until grep -q "^NSpgid:.$PPID\\b" /proc/$PPID/status; do :; done'
    locked = [*TOOL, 'lock', 'jobs', 'cron', '--', 'sh', '-c', command]
    said = subprocess.run(['sh', '-c', script, 'sh', *locked], env={**environment(), **tool.variables},
                          stdout=subprocess.PIPE, text=True, timeout=SLOW_S, start_new_session=True)
    assert 'stopped' in said.stdout, said


def test_the_commands_can_be_scripted(cluster):
    tool = Tool(cluster, 'a')
    for check in (check_conditions, check_sums, check_mistakes, check_the_command, check_signals,
                  check_a_terminal, check_a_stopped_neighbour):
        check(tool)


def test_a_signal_during_the_attempt_leaves_no_lock(cluster):
    """The put that takes the lock has been stored, but its answer comes only after the signal."""
    node, = Tool(cluster, 'a').nodes
    proxy, signalled = Proxy(node), threading.Event()
    proxy.faults['layout'] = ['not_ready', 'it would lead past the proxy', {}]
    proxy.edit = lambda result: proxy.heard('register_put') and signalled.wait(SLOW_S)
    with subprocess.Popen([*TOOL, 'lock', 'jobs', 'k', '--ttl-ms', '600000', '--node', proxy.address,
                           '--', 'true'], env=environment()) as tool:
        wait_until('it is stored', lambda: node.call('register_get', 'jobs', 'k')['version'] > 0)
        tool.terminate()
        signalled.set()
        assert tool.wait(SLOW_S) == -signal.SIGTERM
    assert node.call('register_get', 'jobs', 'k')['version'] == 0


@pytest.mark.timed
def test_a_command_ends_before_its_lock_can_expire(cluster):
    tool = Tool(cluster, 'a')
    node, = tool.nodes
    with tool.holding('killed') as (killed, orphans), tool.holding('stopped') as (stopped, unwatched), \
            tool.holding('taken') as (taken, ousted), tool.holding('kept') as (kept, cut_off):
        killed.kill()
        stopped.send_signal(signal.SIGSTOP)
        tool.register('put', 'jobs', 'taken', 'another')
        wait_until('the lock expires', lambda: node.call('register_get', 'jobs', 'stopped')['version'] == 0)
        assert not alive(orphans + unwatched)
        stopped.send_signal(signal.SIGCONT)
        assert stopped.wait(SLOW_S) == taken.wait(SLOW_S) == 124 and not alive(ousted)
        assert tool.register('get', 'jobs', 'taken') == 'another'

        version = node.call('register_get', 'jobs', 'kept')['version']
        wait_until('it is renewed', lambda: node.call('register_get', 'jobs', 'kept')['version'] > version)
        assert alive(cut_off) == cut_off
        node.pause()
        paused = time.monotonic()
        wait_until('the command ends', lambda: not alive(cut_off))
        assert time.monotonic() - paused < TTL_MS / 1000
        assert kept.wait(SLOW_S) == 124 and 'not renewed' in kept.stderr.read()
        node.resume()


def test_counts_and_locks_are_exact_while_nodes_fail(cluster):
    tool = Tool(cluster, 'abc')
    log = tool.nodes[0].directory / 'holders'
    script = 'echo $SHOAL_FENCING_TOKEN >>"$0"; sleep 0.2; echo $SHOAL_FENCING_TOKEN >>"$0"'
    with contextlib.ExitStack() as stack:
        adding = stack.enter_context(tool.started(
            'bench', '--mode', 'register-add', '--keys', 6, '--depth', 22, '--seconds', 3, '--json'))
        holders = [stack.enter_context(tool.started('lock', 'jobs', 'one', '--', 'sh', '-c', script, log))
                   for _ in range(5)]
        wait_until('a holder runs', log.exists)
        tool.nodes[0].kill()
        report = json.loads(adding.communicate(timeout=SLOW_S)[0])['puts']
        assert [holder.wait(SLOW_S) for holder in holders] == [0] * 5
    assert not report['errors'], report
    assert sum(int(tool.register('get', 'bench', f'key{i:013}')) for i in range(6)) == report['requests']
    tokens = [int(word) for word in log.read_text().split()]
    assert tokens == sorted(2 * list(set(tokens))) and len(tokens) == 10, tokens

    report = json.loads(tool(*'bench --mode register-put --keys 1 --requests 500 --json'.split()).stdout)
    assert report['puts']['requests'] > 1 and report['puts']['requests'] + report['conflicts'] == 500, report
    report = json.loads(tool(*'bench --mode register-get --keys 6 --requests 50 --json'.split()).stdout)
    assert (report['gets']['requests'], report['not_found']) == (50, 0), report
