# SPDX-License-Identifier: Apache-2.0
"""Tests the libraries and the tool against the cases of follow_cases.txt."""
import base64
import contextlib
import json
import pathlib
import subprocess

import pytest

from harness.cluster import SHOAL, environment, wait_until
from harness.followers import InGo, InNodeJs, InPython, InTurns, behind_one_proxy
from harness.proxy import WITHHOLD

SHORT_RUN = ['ok', 'ok', 'ok', 'bad_request']


def cases():
    lines = pathlib.Path(__file__).with_name('follow_cases.txt').read_text().splitlines()
    rows = [line.split('|') for line in lines if line and not line.startswith('#')]
    assert rows
    return [(steps.split(), copy.strip(), told.split()) for steps, copy, told in rows]


class Script:
    """The faults of the proxy. It also makes the pages small."""

    def __init__(self, proxy, answers, refusals):
        self.proxy, self.answers, self.refusals = proxy, list(answers), refusals

    def get(self, method):
        if self.refusals:
            self.refusals -= 1
            return WITHHOLD
        if method != 'follow':
            return None
        self.proxy.heard(method)[-1][-1]['limit'] = 2
        answer = self.answers.pop(0) if self.answers else 'ok'
        return {'ok': None, 'lost': WITHHOLD}.get(answer, [answer, 'as the case says', {}])


class Program:
    """Keeps a copy and a cursor from one run to the next."""

    def __init__(self, bucket, prefix):
        self.bucket, self.prefix = bucket, prefix
        self.keys, self.cursor, self.from_now, self.told = set(), None, False, set()

    def take(self, key, deleted, expires):
        (self.keys.discard if deleted else self.keys.add)(key)
        self.told |= {('-' if deleted else '+') + key[-1], *['~' + key[-1]] * expires}


def run_library(library, program, waits):
    library.open(program.bucket, program.cursor, not program.from_now, prefix=program.prefix,
                 from_now=program.from_now, wait_ms=None if waits else 0)
    while 'failed' not in (batch := library.next(sorted(program.keys))):
        if batch['reset']:
            program.told.add('reset')
        if batch['reset'] and program.from_now:
            program.keys.clear()
        for change in batch['changes']:
            program.take(change['key'], change['values'] is None, any(change['ends']))
        program.cursor = batch['cursor']
        if batch['caught_up']:
            assert waits or library.next([]) is None
            break
    return batch.get('failed'), library.log()


def run_tool(proxy, program, waits):
    file, failed = proxy.node.directory / 'cursor', None
    file.write_bytes(bytes.fromhex(program.cursor or ''))
    words = [SHOAL, 'follow', program.bucket, '--prefix', program.prefix, '--values', '--json',
             '--cursor-file', file, '--node', proxy.address, '--timeout-ms', '30000',
             *['--from-now'] * program.from_now, *['--wait-ms', '0'] * (not waits)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          env=environment()) as run:
        for line in map(json.loads, run.stdout):
            if 'error' in line:
                failed = line['error']['code']
            elif line['event'] == 'reset':
                program.keys.clear()
                program.told.add('reset')
            elif 'key' in line:
                program.take(base64.b64decode(line['key']).decode(), line['event'] == 'deleted',
                             any('expires_ms' in item for item in line.get('items', ())))
            elif waits:
                run.kill()
        log = run.stderr.read()
    program.cursor = file.read_bytes().hex()
    return failed or ('bad_request' if run.returncode == 2 else None), log


class Case:
    def __init__(self, proxy, run, program):
        self.proxy, self.node, self.run_program, self.program = proxy, proxy.node, run, program
        self.refusals = 0

    def write(self, sign, letter):
        names = self.program.bucket, self.program.prefix + letter
        if sign == '-':
            self.node.call('delete', *names)
        else:
            self.node.call('put', *names, '1', {'ttl_ms': 3600_000} if sign == '~' else {'overwrite': True})

    def run(self, answers, waits=False):
        self.proxy.faults, self.refusals = Script(self.proxy, answers, self.refusals), 0
        self.program.told.clear()
        failed, log = self.run_program(self.program, waits)
        self.program.told |= {failed, *(word for word in ('trying', 'keep_deletes') if word in log)}
        return not failed

    def perform(self, steps):
        purged = self.node.status()['purge']['purged']
        for letter in 'abcdefgh':
            self.write('+', letter)
        for step in steps:
            name, _, answers = step.partition(':')
            if step[0] in '+~-':
                self.write(*step)
                purged += step[0] == '-'
            elif name == 'purge':
                wait_until('all is purged', lambda goal=purged: self.node.status()['purge']['purged'] >= goal)
            elif name in ('now', 'all'):
                self.program.from_now = name == 'now'
            elif name == 'damage':
                self.program.cursor = self.program.cursor[:6] + '00' + self.program.cursor[6:]
            elif name == 'down':
                self.refusals = 4
            elif name == 'runs':
                assert any(self.run(SHORT_RUN) for _ in range(12)), steps
            else:
                self.run(filter(None, answers.split(',')), waits=name == 'wait')


@pytest.mark.parametrize('kind', [InPython, InNodeJs, InGo, InTurns, None],
                         ids=['python', 'node_js', 'go', 'in_turns', 'tool'])
def test_each_case(cluster, kind):
    proxy = behind_one_proxy(cluster, partitions=16, loops=2, epoch_ms=100, purge_delay='200 ms',
                             **{'[bucket kept]\nkeep_deletes': '1 h'})
    with kind(proxy.address) if kind else contextlib.nullcontext() as library:
        for number, (steps, copy, told) in enumerate(cases()):
            program = Program('b' if 'purge' in steps else 'kept', f'{number}/')
            Case(proxy, lambda *it: run_library(library, *it) if library else run_tool(proxy, *it),
                 program).perform(steps)
            assert copy in ('*', ''.join(sorted(key[-1] for key in program.keys))), (steps, program.keys)
            for word in told:
                assert (word.lstrip('!') in program.told) != word.startswith('!'), (steps, word, program.told)
