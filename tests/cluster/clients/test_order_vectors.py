# SPDX-License-Identifier: Apache-2.0
"""Python replays proto/vectors/order.txt, without a clock or a node. Both of its clients share this code.
With TESTS_WRITE=1, the test first draws the second part of that file anew."""
import contextlib
import itertools
import os
import random
import sys
import types
from unittest import mock

import pytest

from harness.client_rules import CLIENTS
from harness.python_client import shoal

pytestmark = pytest.mark.quick

VECTORS = CLIENTS.parent / 'vectors/order.txt'
DRAWN = '# The rows below are drawn.'
TERMS = {'return_body': True}, {}, {'dw': 1}
LIMIT = 1024


class Task:
    """Runs steps as a thread or a task would. It is also the bell of their call."""

    def __init__(self, row, steps, number=None):
        self.row, self.steps, self.number, self.sleeps = row, steps, number, False
        row.ready.append((self, None))

    def sleep(self, _seconds):
        self.sleeps = True

    def wake(self):
        if self.sleeps:
            self.sleeps = False
            self.row.ready.append((self, None))

    def resume(self, outcome):
        self.row.task = self
        try:
            step = self.steps.throw(outcome) if isinstance(outcome, Exception) else self.steps.send(outcome)
        except StopIteration as end:
            self.row.note_end(self.number, end.value)
        else:
            if isinstance(step, types.SimpleNamespace):
                self.row.under_way[step.number] = self
                self.row.effects[step.number] = 'send'
                self.row.sent.add(step.number)


class Row:
    """The calls of one key. `play` takes an event, and returns its line in the file."""

    def __init__(self, monkeypatch):
        self.ms, self.task = 0, None
        self.ready, self.effects, self.sent = [], {}, set()
        self.callers, self.under_way, self.dormant = {}, {}, set()
        self.client = shoal.Client('127.0.0.1:1')  # it only makes the requests, and never connects
        self.client._cluster.value_bytes_max = LIMIT
        self.order = shoal._order.Order(self.client._cluster, lambda: self.task,
                                        lambda steps: Task(self, steps), lambda: self.task)
        for module in shoal._order, shoal._base:
            monkeypatch.setattr(module, 'now', lambda: self.ms / 1000)

    def call(self, method, number, terms, size, timeout_ms):
        options = {'timeout_ms': timeout_ms, **TERMS[terms]}
        write = types.SimpleNamespace(number=number, value=bytes(size))
        call = shoal._order.Call(self.order, self.client._request(method, options), lambda *_: write)

        def steps():
            if number in self.dormant:
                call.announce(b'b', {b'k': write})
                yield
            return (yield from call.run([write], b'b', [b'k'], self.ms / 1000))[0]

        return (yield from call.during(steps()))

    def note_end(self, number, outcome):
        self.callers.pop(number, None)
        if number is None or number in self.sent:
            return
        if isinstance(outcome, shoal.ShoalError):
            self.effects[number] = outcome.code + '?' * outcome.may_apply
        elif outcome.context:
            assert outcome.context[:-1] == b'\x80'
            self.effects[number] = f'by{outcome.context[-1]}'
        else:
            self.effects[number] = 'bare'

    def answer(self, event, number):
        outcome = shoal.Written(1, bytes([number]) if event == 'ok' else b'')
        if event in ('refused', 'unknown'):
            outcome = shoal._errors.error_of('unavailable', event)
            outcome.may_apply = event == 'unknown'
        self.under_way.pop(number).resume(outcome)

    def cancel(self, number):
        self.task = task = self.callers.pop(number)
        if self.under_way.get(number) is task:
            del self.under_way[number]
        self.dormant.discard(number)
        task.sleeps = False
        with contextlib.suppress(InterruptedError):
            task.steps.throw(InterruptedError())

    def play(self, ms, event, number, *more):
        self.ms, self.effects = ms, {}
        if more:
            if event.endswith('_many'):
                self.dormant.add(number)
            self.callers[number] = Task(self, self.call(event, number, *more), number)
        elif event == 'wake':
            self.dormant.remove(number)
            self.callers[number].resume(None)
        elif event == 'expire':
            self.callers[number].wake()
        elif event == 'cancel':
            self.cancel(number)
        else:
            self.answer(event, number)
        while self.ready:
            Task.resume(*self.ready.pop(0))
        effects = [f'{each}={effect}' for each, effect in sorted(self.effects.items())]
        return ' '.join(map(str, [ms, event, number, *more, *['->'] * bool(effects), *effects]))

    def check_that_nothing_is_left(self):
        order = self.order
        assert not (self.callers or self.under_way or order.lines or order.ahead or order.callers)


class Drawing:
    """Draws the events of a row. Calls come at odd times and all else at even ones, and no two deadlines or
    half times are equal, so rounding decides nothing."""

    def __init__(self, row, draw, needs):
        self.row, self.draw, self.needs = row, draw, needs
        self.hurried = needs == 'plain' and draw.random() < 0.5
        self.methods = draw.choice([['put'], ['put', 'put', 'delete'], ['put', 'delete']])
        self.terms = draw.choice([[1], [1, 1, 1, 2], [0, 1, 1, 1, 2], [0, 0, 1]])
        self.answers = ['ok'] * draw.choice([3, 20]) + ['bare', 'refused', 'unknown']
        self.count, self.calls, self.deadlines, self.batches = draw.randint(8, 16), [], {}, set()

    def call(self, ms):
        draw, number = self.draw, len(self.calls) + 1
        while any((ms - earlier) % 400 == 0 for earlier in self.calls):
            ms += 2
        method = draw.choice(self.methods)
        if self.hurried and method == 'delete' and not any(
                not place.leads for line in self.row.order.lines.values() for place in line.places):
            method = 'put'  # it would lead
        size = draw.choice([1] * 12 + [LIMIT, LIMIT + 1, LIMIT + 2]) if method == 'put' else 0
        terms = draw.choice(self.terms)
        timeout_ms = draw.choice([800, 800, 1600, 8000]) if self.hurried else 40000
        if 'batch' in self.needs and terms and not self.row.dormant and draw.random() < 0.5:
            method += '_many'
        return ms, method, number, terms, size, timeout_ms

    def choose(self):
        row, draw = self.row, self.draw
        ms = row.ms + row.ms % 2 + 2 * draw.randint(1, 80 if self.hurried else 10)
        cancellable = sorted(row.callers.keys() - self.batches | row.dormant - row.sent)
        chances = {'call': 5 * (len(self.calls) < self.count), 'answer': 2 * bool(row.under_way),
                   'wake': 0.5 * bool(row.dormant), 'cancel': 'cancel' in self.needs and bool(cancellable)}
        kind, = draw.choices(list(chances), chances.values())
        if kind == 'call':
            return self.call(ms + 1)
        if kind == 'answer':
            return ms, draw.choice(self.answers), draw.choice(sorted(row.under_way))
        return ms, kind, draw.choice(cancellable if kind == 'cancel' else sorted(row.dormant))

    def lines(self):
        row = self.row
        while len(self.calls) < self.count or row.callers or row.under_way:
            ms, event, number, *more = self.choose()
            due = [(end - 1, 'unknown', each) if each in row.under_way else (end + 1, 'expire', each)
                   for each, end in self.deadlines.items() if each in row.callers]
            if due and min(due)[0] <= ms + 2:
                ms, event, number, *more = min(due)
            elif more:
                self.calls.append(ms)
                self.deadlines[number] = ms + more[-1]
                self.batches |= {number} if event.endswith('_many') else set()
            yield row.play(ms, event, number, *more)


def draw_rows(monkeypatch):
    for seed, needs in enumerate(['plain'] * 15 + ['cancel'] * 5 + ['batch'] * 3 + ['batch+cancel'] * 2):
        yield f'\nrow {needs} drawn with seed {seed}'
        yield from Drawing(Row(monkeypatch), random.Random(seed), needs).lines()


def rows_in_the_file():
    text = ''.join(line for line in VECTORS.read_text().splitlines(True) if line[0] not in '#\n')
    return [row.splitlines() for row in f'\n{text}'.split('\nrow ')[1:]]


def test_python(monkeypatch):
    if os.environ.get('TESTS_WRITE'):
        text = VECTORS.read_text()
        kept = text[:text.index('\n', text.index(DRAWN))]
        VECTORS.write_text('\n'.join([kept, *draw_rows(monkeypatch), '']))
    assert len(rows := rows_in_the_file()) > 50
    for title, *lines in rows:
        row = Row(monkeypatch)
        for line in lines:
            words = [int(word) if word.isdigit() else word for word in line.split(' -> ')[0].split()]
            assert row.play(*words) == line, title
        row.check_that_nothing_is_left()


def test_the_rows_keep_the_guarantee():
    """The drawn effects come from a library, so they are checked against the guarantee itself."""
    for title, *lines in rows_in_the_file():
        calls, may_apply = {}, [0]
        for _, event, number, *words in map(str.split, lines):
            if event.startswith(('put', 'delete')):
                calls[int(number)] = event.removesuffix('_many'), words[0]
            elif event == 'refused':
                may_apply.remove(int(number))
            for each, effect in (word.split('=') for word in words if '=' in word):
                if effect == 'send':
                    assert int(each) > max(may_apply), title
                    may_apply.append(int(each))
                elif effect.startswith('by'):
                    cover = int(effect[2:])
                    assert cover > int(each) and cover in may_apply, title
                    assert calls[cover] == calls[int(each)] and calls[cover][1] != '0', title


class Interrupt(BaseException):
    pass


def interrupt_at(count):
    """A function for `sys.setprofile`. It raises where a signal handler can: as a function of _order.py
    begins, or a built-in one returns to it. It passes `count` such points first."""
    points = itertools.count()

    def profile(frame, event, _):
        if event in ('call', 'c_return') and frame.f_code.co_filename == shoal._order.__file__ and (
                next(points) == count):
            raise Interrupt
    return profile


def play_with_an_interrupt(row, events, count):
    """Every write that is sent succeeds. Returns the number of the call that was interrupted, if any."""
    profile, interrupted, effects, resume = interrupt_at(count), [], [], Task.resume

    def resume_in_the_main_thread(task, outcome):
        sys.setprofile(profile if task.number and not interrupted else None)
        try:
            resume(task, outcome)
        except Interrupt:
            interrupted.append(task.number)
            del row.callers[task.number]
            row.dormant.discard(task.number)
        finally:
            sys.setprofile(None)

    with mock.patch.object(Task, 'resume', resume_in_the_main_thread):
        for event in events:
            effects += row.play(0, *event).split()
        while row.under_way or row.dormant:
            event = ('ok', min(row.under_way)) if row.under_way else ('wake', min(row.dormant))
            effects += row.play(0, *event).split()
    sent = [int(word.removesuffix('=send')) for word in effects if word.endswith('=send')]
    assert sent == sorted(set(sent)) and not any('=timeout' in word for word in effects), (count, effects)
    assert not (row.callers or row.order.ahead or row.order.callers), count
    assert not any(line.places or line.holder for line in row.order.lines.values()), count
    return interrupted


@pytest.mark.parametrize('calls', ['put put put', 'delete delete put delete put',
                                   'put_many delete put_many put'])
def test_an_interrupt_anywhere_ends_only_its_own_call_in_python(monkeypatch, calls):
    events = [(method, number, 1, 1, 8000) for number, method in enumerate(calls.split(), 1)]
    count = 0
    while play_with_an_interrupt(Row(monkeypatch), events, count):
        count += 1
    assert count > 100
