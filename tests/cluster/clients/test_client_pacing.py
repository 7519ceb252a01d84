# SPDX-License-Identifier: Apache-2.0
"""Python and Node.js replay proto/vectors/pacing.txt, which libshoal writes. Go does so in its own
pacing_test.go."""
import types

import pytest

from harness.client_rules import CLIENTS, execute
from harness.python_client import shoal

pytestmark = pytest.mark.quick

VECTORS = CLIENTS.parent / 'vectors/pacing.txt'
EVENTS = [line for line in VECTORS.read_text().splitlines() if line[0] != '#']
RESULTS = [int(line.split()[-1]) for line in EVENTS if ' ' in line and not line.startswith('join')]

REPLAY = """
import { Queue, Window } from './lib/pacing.js';

let window, queue;
for (const line of process.argv.slice(1)) {
  const [event, ...words] = line.split(' ');
  const numbers = words.map(Number);
  if (event === 'window') {
    window = new Window();
  } else if (event === 'idle') {
    window.open();
  } else if (event === 'queue') {
    queue = new Queue();
  } else if (event === 'join') {
    queue.push({ number: numbers[0], submitted: numbers[1], deadline: numbers[2] });
  } else if (event === 'next') {
    console.log(String(queue.next(numbers[0]).number));
  } else {
    const [submitted, sentAt, deadline, load, underWay, time] = numbers;
    window.noteEnd({ submitted, sentAt, deadline, load }, event, underWay, time);
    console.log(String(window.size));
  }
}
"""


def waiting(number, submitted, deadline, done=False):
    return types.SimpleNamespace(number=number, submitted=submitted, deadline=deadline, done=done)


def replay():
    for event, *words in map(str.split, EVENTS):
        numbers = [int(word) for word in words]
        if event == 'window':
            window = shoal._pacing.Window()
        elif event == 'idle':
            window.open()
        elif event == 'queue':
            line = shoal._pacing.Line()
        elif event == 'join':
            line.join(waiting(*numbers))
        elif event == 'next':
            yield line.take(numbers[0]).number
        else:
            made, sent, deadline, load, under_way, now, _ = numbers
            call = types.SimpleNamespace(submitted=made, sent_at=sent, deadline=deadline, load=load)
            window.note_end(call, event, under_way, now)
            yield window.size


def test_python():
    assert RESULTS and list(replay()) == RESULTS


def test_python_skips_calls_that_have_ended():
    line = shoal._pacing.Line()
    for number in range(4):
        line.join(waiting(number, 0, 10, done=number in (0, 3)))
    assert [line.take(9).number, line.take(9).number, line.take(9)] == [2, 1, None]


def test_node_js():
    output = execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', REPLAY, *EVENTS)
    assert [int(word) for word in output.split()] == RESULTS
