# SPDX-License-Identifier: Apache-2.0
"""What the tool does when its node stalls or is lost."""
import concurrent.futures
import subprocess
import time

import pytest

from harness.cluster import SHOAL, environment, free_port, patiently, shoal, wait_until, wait_voting
from harness.c_programs import run_program
from harness.proxy import Proxy


@pytest.fixture
def begin():
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        yield lambda command, nodes: pool.submit(shoal, *command.split(), variables={'SHOAL_NODES': nodes})


def test_only_the_flag_lets_commands_outlast_a_stall(cluster, begin):
    node, = cluster.start('a')
    wait_voting([node])
    node.pause()
    proxies = {command: Proxy(node) for command in (
        'export b', 'put b k v', 'counter add c k 1', 'register put r k v', 'status', 'buckets', 'repair',
        'reload', 'reload --no-route')}
    runs = [begin(command, proxy.address) for command, proxy in proxies.items()]
    health = begin('health', node.address)
    assert 'unreachable' in run_program(SHOAL, 'status', '--node', node.address, code=2).stderr
    assert 'did not answer for a second' in health.result().stdout and 'within' not in health.result().stdout
    wait_until('all have dialled thrice', lambda: all(len(it.heard('hello')) > 2 for it in proxies.values()))
    node.resume()
    assert [run.result() for run in runs if run.result().returncode] == []


def test_the_wait_ends_at_the_timeout_or_when_connections_are_refused(cluster):
    node, = cluster.start('a')
    node.pause()
    assert 'within 2500 ms' in shoal('status', '--node', node.address, '--timeout-ms', 2500).stderr
    assert 'unreachable' in shoal('status', '--node', f'127.0.0.1:{free_port()}').stderr
    node.resume()


@pytest.mark.parametrize('names', ['a', 'abc'])
def test_watchers_report_an_outage_after_their_timeout_and_not_after_their_poll(cluster, names):
    nodes = cluster.start(names)
    wait_voting(nodes)
    nodes[0].call('put', 'b', 'k', 'old', {'w': 'all'})
    logs = {words: cluster.directory / words for words in ('watch b k', 'follow b --values')}
    runs = []
    try:
        for words, log in logs.items():
            with log.open('w') as file:
                command = [SHOAL, *words.split(), '--node', nodes[0].address, '--timeout-ms', '2000']
                runs.append(subprocess.Popen(command, stdout=file, stderr=file, env=environment()))
        wait_until('both wait', lambda: '"old"' in logs['watch b k'].read_text()
                   and 'caught-up' in logs['follow b --values'].read_text())
        for node in nodes:
            node.pause()
        begun = time.monotonic()
        wait_until('both say so', lambda: all('trying' in log.read_text() for log in logs.values()))
        assert time.monotonic() - begun < 25  # A poll lasts for 30 s.
        for node in nodes:
            node.resume()
        patiently(nodes[0].call, 'put', 'b', 'k', 'new', despite='unavailable')  # The links may be lost.
        wait_until('both go on', lambda: all('new' in log.read_text() for log in logs.values()))
    finally:
        for run in runs:
            run.kill()
            run.wait()


def test_a_node_that_answers_from_another_region_counts_as_reached(cluster):
    said = shoal('status', '--node', cluster.start('a')[0].address, '--region', 'mars').stderr
    assert 'is in region default' in said and 'can be reached' not in said


def test_a_node_that_is_always_late_serves_and_an_increment_counts_once(cluster, begin):
    node, = cluster.start('a')
    wait_voting([node])
    late, stalling = Proxy(node), Proxy(node)
    late.edit = lambda _: time.sleep(1.5)
    stalling.edit = lambda _: stalling.heard('change') and time.sleep(2)
    runs = begin('locate b k', late.address), begin('counter add c k 1 --no-route', stalling.address)
    assert [run.result() for run in runs if run.result().returncode] == []
    assert len(stalling.heard('change')) == 1


def test_a_dropped_connection_to_the_only_node_is_still_replaced(cluster):
    proxy = Proxy(cluster.start('a')[0])
    proxy.edit = lambda _: setattr(proxy, 'drops', 1)
    assert shoal('put', 'b', 'k', 'v', '--no-route', '--node', proxy.address).returncode == 0
    assert proxy.swallowed


@pytest.mark.parametrize('command, poll, unfinished', [
    ('repair', 'status', {'members': [{'name': 'c'}]}), ('compact', 'compact', {'state': 'running'})])
def test_a_command_that_loses_its_node_blames_no_other(cluster, begin, command, poll, unfinished):
    proxies = [Proxy(node) for node in cluster.start('ab')]
    for proxy in proxies:
        proxy.edit = lambda result: result.update(unfinished)
    nodes = ','.join(proxy.address for proxy in proxies)
    run = begin(f'{command} --wait', nodes)
    wait_until('it polls', lambda: [it for it in proxies if len(it.heard(poll)) > 2])[0].node.kill()
    done = run.result()
    assert done.returncode == 2 and f'run shoal {command} again' in done.stderr, done
    for each in done, *(begin(f'{other} --no-route', nodes).result() for other in ('top', 'reload')):
        assert 'no node' not in each.stderr and '127.0.0.1' in each.stderr, each
