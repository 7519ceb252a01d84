# SPDX-License-Identifier: Apache-2.0
"""Tests the client libraries against the cases of client_choices.txt. Each library has a program in the
folder choices. It reads lines, which are `open SEEDS ZONE` (with - for no zone) or the name of a request,
and answers each with a line: `ok`, or the code of the error."""
import contextlib
import os
import signal
import subprocess
import sys
import time

from harness.client_tables import HERE, scripts
from harness.cluster import SLOW_S, environment
from harness.go_client import driver
from harness.mock_nodes import MockNodes

STALL_S, RUNS_MAX = 0.02, 10


class Case:
    def __init__(self, process, nodes):
        self.process, self.nodes = process, nodes
        self.settings = {'seeds': ['a'], 'zone': ['-']}
        self.began_at = None  # the last request

    def say(self, line):
        self.process.stdin.write(f'{line}\n'.encode())
        self.await_ok(line)

    def await_ok(self, line):
        deadline = time.monotonic() + SLOW_S
        while not self.nodes.serve(self.process.stdout):
            assert time.monotonic() < deadline, line
        assert self.process.stdout.readline().decode().strip() == 'ok', line

    def idle(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.nodes.serve()

    def request(self, name):
        """Returns the nodes that got it."""
        if self.began_at is None:
            seeds = ','.join(self.nodes.addresses[each] for each in self.settings['seeds'])
            self.say(f'open {seeds} {self.settings["zone"][0]}')
        self.began_at, self.nodes.requests = time.monotonic(), []
        if name == 'paused_put':
            self.paused_put()
        else:
            self.say(name)
        return self.nodes.requests

    def paused_put(self):
        self.nodes.on_request = lambda: self.process.send_signal(signal.SIGSTOP)
        self.process.stdin.write(b'put\n')
        try:
            self.repeat(lambda: self.nodes.serve() or self.nodes.requests, 0)
            self.idle(0.2)
        finally:
            self.nodes.on_request = None
            self.process.send_signal(signal.SIGCONT)
        self.await_ok('put')
        self.idle(0.1)

    def repeat(self, is_done, pause_s):
        deadline = time.monotonic() + SLOW_S
        while not is_done():
            assert time.monotonic() < deadline
            self.idle(pause_s)

    def check_only(self, name, amount, allowed):
        if not amount.endswith('s'):
            for _ in range(int(amount)):
                assert set(self.request(name)) <= allowed
            return
        end = self.began_at + float(amount[:-1])
        while (reached := self.request(name)) and time.monotonic() < end:
            assert set(reached) <= allowed
            self.idle(0.02)

    def take(self, first, *words):
        if first in self.settings:
            self.settings[first] = words
        elif first == 'connect':
            self.settings['seeds'] = 'abc'
            self.repeat(lambda: self.request('put') and self.nodes.greeted >= set('abc'), 0.02)
            self.idle(0.02)
            self.request('put')  # a blocking client reads the answers to its greetings only now
            self.request('put')
        elif 'are' in words:
            for name in first, *words[:-2]:
                self.nodes.set_state(name, words[-1])
        elif words[0] == 'reaches':
            assert self.request(first) == list(words[1:])
        elif words[0] == 'settles':
            self.repeat(lambda: self.request(first) == [words[2]], 0.02)
        elif words[0] == 'visits':
            seen = set()
            self.repeat(lambda: seen.update(self.request(first)) or seen >= set(words[1:]), 0)
        else:
            assert words[0] == 'only'
            self.check_only(*first.split('*'), set(words[1:]))


def run(process, title, steps):
    """If the mock nodes themselves have stood still, they were not as quick as the case says. A client is
    right to notice that, so a failure then proves nothing."""
    for number in range(1, RUNS_MAX + 1):
        with contextlib.closing(MockNodes()) as nodes:
            case = Case(process, nodes)
            try:
                for step in steps:
                    case.take(*step)
                return
            except AssertionError as error:
                if nodes.longest_stall_s < STALL_S or number == RUNS_MAX:
                    raise AssertionError(f'{title}: {" ".join(step)}: reached {nodes.requests}') from error


def check(*command):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
                          env=environment()) as process:
        try:
            for title, steps in scripts('client_choices.txt'):
                run(process, title, steps)
        finally:
            process.kill()


def test_libshoal():
    check(f'{os.environ["BUILD"]}/tests/cluster/libshoal_choices')


def test_python():
    check(sys.executable, '-B', HERE / 'choices/python.py')


def test_asyncio():
    check(sys.executable, '-B', HERE / 'choices/python.py', 'asyncio')


def test_node_js():
    check('node', HERE / 'choices/node.mjs')


def test_go():
    check(driver(race=False), 'choices')
