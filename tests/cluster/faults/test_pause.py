# SPDX-License-Identifier: Apache-2.0
"""A node that hangs: its process is stopped in its tracks, its connections stay open."""
import signal
import subprocess
import time

import pytest

from harness.cluster import (QUICK, SHOAL, SLOW_S, Refused, environment, wait_delivered, wait_until,
                             wait_voting, wait_whole)
from harness.faults import Faults

BUCKET = 'pause'
KEYS = [f'k{i}' for i in range(200)]
SMOOTH_S = 0.5


def keys_of(node, name, count):
    """Keys that the named node owns."""
    owned = [key for key in KEYS
             if name in {owner['name'] for owner in node.call('locate', BUCKET, key)['owners']}]
    return owned[:count]


def seconds_until_smooth(node, keys):
    """Puts all keys again and again, until a whole round of them is quick."""
    begun = time.monotonic()
    requests = [('put', BUCKET, key, b'while paused', {'w': 2, 'overwrite': True}) for key in keys]
    with node.connect() as client:
        while True:
            at = time.monotonic()
            for answer in client.pipeline(requests):
                assert not isinstance(answer, Refused), answer
                assert answer['acks']['owners'] + answer['acks']['fallbacks'] >= 2, answer
            if time.monotonic() - at < SMOOTH_S:
                return at - begun


def seen_as(node, name):
    return next(member for member in node.status()['members'] if member['name'] == name)


@pytest.mark.timed
def test_a_paused_node_is_routed_around_before_gossip_calls_it_dead(cluster):
    nodes = cluster.start('abcde')
    front, paused = nodes[0], nodes[1]
    others = [node for node in nodes if node is not paused]
    keys = keys_of(front, paused.name, 60)
    paused.pause()
    try:
        seconds = seconds_until_smooth(front, keys)
        # If no request had to wait for the paused node, its silence has not been noticed yet.
        wait_until('it is routed around',
                   lambda: any(seen_as(node, paused.name)['routed_around'] for node in others))
        assert seen_as(front, paused.name)['state'] in ('alive', 'suspect')
        healthy = [(node.name, other.name) for node in others for other in others
                   if node is not other and seen_as(node, other.name)['routed_around']]
        assert not healthy, healthy  # whoever waits for the paused one is not believed down itself
        assert sum(node.status()['hints_pending'] for node in others) > 0
        slowest = max(front.status()['members'], key=lambda member: member['latency_us'])
        assert slowest['name'] == paused.name, slowest
        if not QUICK:
            wait_until('gossip calls it dead', lambda: all(
                seen_as(node, paused.name)['state'] == 'dead' for node in others))
    finally:
        paused.resume()
    wait_whole(nodes)
    wait_delivered(nodes)
    for key in keys:
        answer = paused.call('get', BUCKET, key, {'r': 'all', 'pr': 'all', 'explain': True})
        assert answer['values'] == [b'while paused'], answer
        verdicts = {each['node']: each['verdict'] for each in answer['explain']}
        assert verdicts[paused.name] == 'answered', verdicts
    print(f'# routed around after {seconds:.2f} s')


def test_requests_to_a_paused_node_are_answered_when_it_goes_on(cluster):
    nodes = cluster.start('abc')
    with nodes[0].connect() as client:
        nodes[0].pause()
        sent = [client.send('put', BUCKET, key, b'v', {'timeout_ms': 500}) for key in KEYS[:50]]
        nodes[0].resume()
        answers = dict(client.receive() for _ in sent)
    assert set(answers) == set(sent)
    for answer in answers.values():
        assert not isinstance(answer, Refused) or answer.code == 'timeout', answer


@pytest.mark.timed
def test_writes_that_timed_out_while_their_node_was_paused_are_not_applied(cluster):
    paused, other, _ = cluster.start('abc')
    writes = {'delete': ('delete', {}), 'overwrite': ('put', b'old', {'overwrite': True}),
              'lww': ('put', b'old', {'lww': True})}
    with paused.connect() as known, paused.connect() as fresh:
        known.call('ping')
        paused.pause()
        with paused.connect() as waiting:  # in the backlog of the port
            for client in (known, waiting):
                for key, (method, *value, options) in writes.items():
                    client.send(method, BUCKET, key, *value, {**options, 'timeout_ms': 700})
            sent = time.monotonic()
            for key in writes:
                other.call('put', BUCKET, key, b'new')
            wait_until('their time is long over', lambda: time.monotonic() > sent + 2.5)
            fresh.send('put', BUCKET, 'fresh', b'v', {'timeout_ms': 2400})
            paused.resume()
            late = [client.receive()[1] for client in (known, waiting) for _ in writes]
        assert not isinstance(fresh.receive()[1], Refused)
    for error in late:
        assert isinstance(error, Refused), error
        assert (error.code, error.details['may_apply']) == ('timeout', False), error
    for key in writes:
        assert other.call('get', BUCKET, key)['values'] == [b'new']


def test_a_write_that_timed_out_during_a_pause_is_not_applied_if_the_kernel_hides_its_age(cluster):
    node = cluster.add('a')
    Faults(node).gvisor = 1
    wait_until('it serves', node.start().serves)
    node.call('put', BUCKET, 'k', b'new')
    with node.connect() as client:
        client.call('ping')
        node.pause()
        client.send('delete', BUCKET, 'k', {'timeout_ms': 500})
        sent = time.monotonic()
        wait_until('its time is long over', lambda: time.monotonic() > sent + 1.5)
        node.resume()
        error = client.receive()[1]
    assert isinstance(error, Refused) and error.code == 'timeout', error
    assert node.call('get', BUCKET, 'k')['values'] == [b'new']


def test_writes_that_timed_out_while_their_machine_was_suspended_are_not_applied(cluster):
    node = cluster.add('a')
    faults = Faults(node)
    wait_until('it serves', node.start().serves)
    node.call('put', BUCKET, 'k', b'new')
    with node.connect() as plain, node.connect() as timed:
        plain.call('ping')
        deadline_ms = timed.call('ping', {'clock': True})['clock_ms'] + 50_000
        node.pause()
        plain.send('delete', BUCKET, 'k', {'timeout_ms': 50_000})
        timed.send('delete', BUCKET, 'k', {'timeout_ms': 50_000, 'deadline_ms': deadline_ms})
        faults.suspended_s = 3600
        node.resume()
        for client, code in (plain, 'timeout'), (timed, 'not_ready'):
            error = client.receive()[1]
            assert isinstance(error, Refused) and error.code == code, error
    assert node.call('get', BUCKET, 'k')['values'] == [b'new']


def test_a_request_of_libshoal_times_out_while_the_machine_of_its_program_is_suspended(cluster):
    node, program = cluster.add('a'), cluster.add('program')
    faults = Faults(program)
    wait_until('it serves', node.start().serves)
    node.pause()
    command = [SHOAL, 'put', BUCKET, 'k', 'late', '--lww', '--timeout-ms', '60000', '--node', node.address]
    with subprocess.Popen(command, env={**environment(), **program.variables}, text=True,
                          stderr=subprocess.PIPE) as tool:
        wait_until('it has dialled', node.unread)
        tool.send_signal(signal.SIGSTOP)
        faults.suspended_s = 3600
        tool.send_signal(signal.SIGCONT)
        node.resume()
        said = tool.communicate(timeout=SLOW_S)[1]
    assert tool.returncode == 2 and said.startswith('shoal: timeout: '), said
    assert node.call('get', BUCKET, 'k', {'lww': True})['values'] == []


def test_a_read_is_not_begun_after_its_deadline(cluster):
    nodes = cluster.start('abc')
    wait_voting(nodes)
    reads = [('get', 'k'), ('register_get', 'k'), ('get_many', ['k']), ('register_get_many', ['k'])]
    for node in nodes:  # Two of them forward the register's get.
        hello = node.call('hello')
        assert hello['read_deadlines'] is True

        def code_of(method, key, **options):
            try:
                answer = node.call(method, BUCKET, key, options)
            except Refused as error:
                return error.code
            return answer.get('results', [{}])[0].get('error', [None])[0]

        for read in reads:
            assert code_of(*read, deadline_ms=hello['clock_ms'] + 600_000) is None, read
            assert code_of(*read, deadline_ms=hello['clock_ms']) == 'not_ready', read
        assert code_of('get', 'k', deadline_ms=hello['clock_ms'] + 600_000, wait_ms=1) == 'bad_request'
