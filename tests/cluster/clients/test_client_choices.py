# SPDX-License-Identifier: Apache-2.0
"""Tests the client libraries against the cases of client_choices.txt, client_queues.txt and
client_silence.txt. Each library has a program in the folder choices, which answers each of these lines with
one line:

    open SEEDS ZONE    Makes a new client; - stands for no zone. The answer is `ok`.
    REQUEST            The answer is `ok`, or the code of the error.
    flood KIND COUNT BYTES TIMEOUT_MS
                       Begins so many writes at once. The answer has such a word for each of them, with ?
                       after the code if the write may apply. Each value begins with its number.
"""
import contextlib
import gc
import os
import pathlib
import signal
import subprocess
import sys
import time

import pytest

from harness.client_tables import HERE, scripts
from harness.cluster import SLOW_S, environment
from harness.go_client import driver
from harness.mock_nodes import MockNodes, clock_ms

VISITS_MAX = 20000


class Case:
    def __init__(self, process, nodes):
        self.process, self.nodes = process, nodes
        self.settings = {'seeds': ['a'], 'zone': ['-']}
        self.outcomes = []  # of the last flood
        self.began_at = None  # the last request

    def say(self, line):
        self.process.stdin.write(f'{line}\n'.encode())
        self.await_ok(line)

    def await_ok(self, line):
        assert self.answer() == ['ok'], line

    def answer(self):
        deadline = time.monotonic() + 2 * SLOW_S
        while not self.nodes.serve(self.process.stdout):
            assert time.monotonic() < deadline
        return self.process.stdout.readline().decode().split()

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
        count, seconds = (1, float(amount[:-1])) if amount.endswith('s') else (int(amount), 0)
        end = time.monotonic() + seconds
        while count > 0 or time.monotonic() < end:
            reached = self.request(name)
            assert reached and set(reached) <= allowed
            count -= 1
            self.idle(0.02 if seconds else 0)

    def connect(self):
        self.settings['seeds'] = 'abc'
        self.repeat(lambda: self.request('put') and self.nodes.greeted >= set('abc'), 0.02)
        # A blocking client goes on with its greetings only during a call.
        for _ in range(5):
            self.repeat(self.is_quiet, 0.004)
            self.request('put')

    def is_quiet(self):
        """Whether the client and the nodes have dealt with all that the other side has sent."""
        self.nodes.serve()
        with contextlib.suppress(OSError):  # a thread has just ended
            states = [path.read_text().rpartition(') ')[2][0]
                      for path in pathlib.Path(f'/proc/{self.process.pid}/task').glob('*/stat')]
            return set(states) == {'S'} and not self.nodes.owe_answers()

    def settle(self, name, node, *after):
        earliest = self.began_at + float(after[1][:-1]) if after else 0
        self.repeat(lambda: self.request(name) == [node], 0.02)
        assert time.monotonic() >= earliest

    def flood(self, *words):
        self.nodes.requests, self.nodes.written = [], []
        self.process.stdin.write(f'flood {" ".join(words)}\n'.encode())
        self.outcomes = self.answer()
        assert len(self.outcomes) == int(words[1]), self.outcomes

    def expect(self, claim):
        """About the last flood."""
        numbers = [int(value.rstrip(b'\0')) for key, value in self.nodes.written if value != b'v']
        unsent = {number for number, word in enumerate(self.outcomes) if word != 'ok' and word[-1] != '?'}
        if claim == 'success':
            assert set(self.outcomes) == {'ok'}
        elif claim == 'refusal':
            assert set(self.outcomes) == {'overloaded'} and sorted(numbers) == sorted(unsent), self.outcomes
        elif claim in ('one_batch', 'two_nodes'):
            reached = self.nodes.requests
            assert len(reached) == 1 if claim == 'one_batch' else len(set(reached)) == 2
        elif claim == 'some_late':
            assert 'timeout?' in self.outcomes, self.outcomes
        elif claim == 'each_once':
            assert sorted(numbers) == list(range(len(self.outcomes)))
        elif claim == 'rising':
            assert numbers == sorted(set(numbers)) and numbers[-1] == len(self.outcomes) - 1, numbers
        else:
            assert claim == 'some_unsent'
            assert len(unsent) >= len(self.outcomes) / 4 and not unsent & set(numbers), self.outcomes

    def check_deadline(self, name):
        asked_ms = clock_ms()
        self.request(name)
        options = self.nodes.options
        # The client knows the node's clock only to within a round trip.
        assert asked_ms < options['deadline_ms'] < clock_ms() + 2 * options['timeout_ms'], options

    def rest(self):
        """Lets the connections become old and idle."""
        self.idle(1.1)
        self.nodes.left = {}

    def check_closed(self, *words):
        self.repeat(self.is_quiet, 0.004)
        left = self.nodes.left
        if words[0] == 'only':
            assert set(left) == set(words[1:]), left
        else:
            *early, _, last = words
            assert {last, *early} <= set(left) and max(map(left.get, early)) + 0.3 < left[last], left

    def take(self, first, *words):
        if first in self.settings:
            self.settings[first] = words
        elif first in ('connect', 'flood', 'expect', 'rest'):
            getattr(self, first)(*words)
        elif first == 'drop':
            self.nodes.drop_connections()
        elif first == 'closed':
            self.check_closed(*words)
        elif first == 'spread':
            self.nodes.spread = True
        elif first == 'hold':
            self.nodes.hold_s = float(words[0][:-1])
        elif 'are' in words:
            for name in first, *words[:-2]:
                self.nodes.set_state(name, words[-1])
        elif words[0] == 'reaches':
            assert self.request(first) == list(words[1:])
        elif words[0] == 'waits':
            assert self.request(first) and self.nodes.unanswered == list(words[2:]), self.nodes.unanswered
        elif words[0] == 'settles':
            self.settle(first, *words[2:])
        elif words[0] == 'visits':
            seen = set()
            assert any(seen.update(self.request(first)) or seen >= set(words[1:]) for _ in range(VISITS_MAX))
        elif words[0] == 'has':
            self.check_deadline(first)
        else:
            assert words[0] == 'only'
            self.check_only(*first.split('*'), set(words[1:]))


@contextlib.contextmanager
def beside_the_mocks(command):
    """A client that ran while the mock nodes stood still would rightly find them slow. So both share one
    processor, on which the mocks have precedence. Whatever stops them then stops the client too. Only root
    can make that precedence strict."""
    processors, niceness = os.sched_getaffinity(0), 3
    os.sched_setaffinity(0, [sorted(processors)[os.getpid() % len(processors)]])
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
        niceness = -10  # the cases with a hold need a client that is not starved
    gc.disable()
    try:
        with subprocess.Popen(['nice', '-n', str(niceness), *command], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, env=environment()) as process:
            process.stdin = process.stdin.detach()
            try:
                yield process
            finally:
                process.kill()
    finally:
        gc.enable()
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.sched_setaffinity(0, processors)


def check(table, library, *command):
    with beside_the_mocks(command) as process:
        for title, steps in scripts(f'client_{table}.txt'):
            if steps[0][0] == 'except' and library in steps.pop(0):
                continue
            with contextlib.closing(MockNodes()) as nodes:
                case = Case(process, nodes)
                for step in steps:
                    try:
                        case.take(*step)
                    except AssertionError as error:
                        reached = nodes.requests[:20]
                        raise AssertionError(f'{title}: {" ".join(step)}: reached {reached}') from error


@pytest.fixture(params=[pytest.param('choices', marks=pytest.mark.nightly),
                        pytest.param('queues', marks=pytest.mark.nightly), 'silence'])
def table(request):
    return request.param


def test_libshoal(table):
    check(table, 'libshoal', f'{os.environ["BUILD"]}/tests/cluster/libshoal_choices')


def test_python(table):
    check(table, 'python', sys.executable, '-B', HERE / 'choices/python.py')


def test_asyncio(table):
    check(table, 'asyncio', sys.executable, '-B', HERE / 'choices/python.py', 'asyncio')


def test_node_js(table):
    check(table, 'node_js', 'node', HERE / 'choices/node.mjs')


def test_go(table):
    check(table, 'go', driver(race=False), 'choices')
