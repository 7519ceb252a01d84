# SPDX-License-Identifier: Apache-2.0
"""Each library tells a node of the calls that expire before it can send them. The programs are those that
test_client_choices.py describes."""
import contextlib
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.client_tables import HERE
from harness.cluster import SLOW_S, environment
from harness.go_client import driver
from harness.mock_nodes import MockNodes
from harness.python_client import shoal

COMMANDS = {
    'libshoal': lambda: [f'{os.environ["BUILD"]}/tests/cluster/libshoal_choices'],
    'asyncio': lambda: [sys.executable, '-B', HERE / 'choices/python.py', 'asyncio'],
    'node_js': lambda: ['node', HERE / 'choices/node.mjs'],
    'go': lambda: [driver(race=False), 'choices']}
CALLS = 1600  # more than any library sends to one node at a time
REPORT_S = 0.5


class Listener(MockNodes):
    """Only the node a is up."""

    def __init__(self, takes_reports):
        super().__init__()
        self.takes_reports, self.reports = takes_reports, []
        for name in 'bcd':
            self.set_state(name, 'down')

    def _result(self, name, method, params):
        if method == 'ping' and params and 'expired_calls' in params[0]:
            self.reports.append(params[0]['expired_calls'])
        offer = {'expired_calls': True} if method == 'hello' and self.takes_reports else {}
        return super()._result(name, method, params) | offer


class Program:
    def __init__(self, process, nodes):
        self.process, self.nodes = process, nodes
        assert self.ask(f'open {nodes.addresses["a"]} -') == self.ask('put') == ['ok']

    def ask(self, line):
        self.process.stdin.write(f'{line}\n'.encode())
        deadline = time.monotonic() + SLOW_S
        while not self.nodes.serve(self.process.stdout):
            assert time.monotonic() < deadline
        return self.process.stdout.readline().decode().split()

    def expire(self, timeout_ms):
        """Returns how many calls have expired unsent. The node answers pings, but no put."""
        self.nodes.hold_s = SLOW_S
        outcomes = self.ask(f'flood put {CALLS} 8 {timeout_ms}')
        self.nodes.release()
        assert outcomes.count('timeout') > 0, set(outcomes)
        return outcomes.count('timeout')

    def work_until(self, is_done):
        """libshoal sends nothing between the calls of this program."""
        deadline = time.monotonic() + SLOW_S
        while not is_done():
            assert self.ask('get') == ['ok'] and time.monotonic() < deadline, self.nodes.reports
            time.sleep(0.02)

    def work_past_the_report(self):
        end = time.monotonic() + 1.5 * REPORT_S
        self.work_until(lambda: time.monotonic() > end)


@contextlib.contextmanager
def started(library, takes_reports):
    with contextlib.closing(Listener(takes_reports)) as nodes, subprocess.Popen(
            COMMANDS[library](), stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()) as process:
        process.stdin = process.stdin.detach()
        try:
            yield Program(process, nodes), nodes.reports
        finally:
            process.kill()


@pytest.mark.parametrize('library', COMMANDS)
def test_each_expired_call_is_reported_once_unless_its_timeout_was_tiny(library):
    with started(library, takes_reports=True) as (program, reports):
        expired = program.expire(300)
        program.work_until(lambda: sum(reports) >= expired)
        assert len(reports) < expired
        program.expire(10)
        program.work_past_the_report()
        assert sum(reports) == expired


@pytest.mark.parametrize('stall_lasts', [True, False])
def test_the_blocking_client_reports_the_calls_that_expire_in_its_pool(stall_lasts, monkeypatch):
    """The report goes with the call that holds the pool, or else with a later one."""
    def serve_until(is_done):
        deadline = time.monotonic() + SLOW_S
        while not is_done():
            nodes.serve()
            assert time.monotonic() < deadline, nodes.reports

    def get(**options):
        serve_until((call := threads.submit(db.get, 'b', 'k', **options)).done)
        return call.exception()

    monkeypatch.setattr(shoal._pool, '_WORKERS_MAX', 1)
    if not stall_lasts:  # as in a client whose quick gets need no timer
        for module in shoal._router, shoal._engine:
            monkeypatch.setattr(module, 'TICK_S', 10 * SLOW_S)
    with contextlib.closing(Listener(takes_reports=True)) as nodes, ThreadPoolExecutor() as threads, \
            shoal.Client(nodes.addresses['a']) as db:
        assert not get()
        nodes.hold_s = SLOW_S
        put = threads.submit(db.put, 'b', 'k', 'v')
        serve_until(lambda: nodes._held)
        assert [get(timeout_ms=ms).code for ms in (10, 30, 30)] == ['timeout'] * 3
        if stall_lasts:
            serve_until(lambda: sum(nodes.reports) >= 2)
        nodes.release()
        serve_until(put.done)
        serve_until(lambda: not get() and sum(nodes.reports) >= 2)
        assert sum(nodes.reports) == 2
