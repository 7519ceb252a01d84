# SPDX-License-Identifier: Apache-2.0
"""Registers, locks and the session store of the Node.js client, against real nodes. The scenarios are
in node_registers.mjs, node_mistakes.mjs and node_express.mjs. Each must end by itself."""
import json
import pathlib
import shutil
import subprocess

import pytest

from harness.client_rules import behind_proxies, execute
from harness.cluster import SLOW_S, wait_until
from harness.node_client import PACKAGE, install_tools
from harness.node_version import require_node_js
from harness.proxy import WITHHOLD
from harness.reloading import reload


@pytest.fixture(scope='module', autouse=True)
def installed_tools():
    install_tools()


def play(script, scenario, addresses, **facts):
    execute(PACKAGE, 'node', pathlib.Path(__file__).with_name(script), scenario,
            json.dumps({'nodes': addresses, **facts}))


def first_owner(node, key):
    return node.call('locate', 'b', key, {'registers': True})['owners'][0]['name']


def play_with_a_kill(cluster, script, scenario):
    """The scenario kills the first owner of the register b/k."""
    nodes = cluster.start('abc')
    victim, = (node for node in nodes if node.name == first_owner(nodes[0], 'k'))
    try:
        play(script, scenario, [node.address for node in nodes], victim=victim.pid,
             others=[node.pid for node in nodes if node is not victim])
        wait_until('the scenario has killed the node', lambda: not victim.running())
    finally:
        victim.kill()


def test_calls_and_sums(cluster):
    node, = cluster.start('a')
    for scenario in 'calls', 'crowds':
        play('node_registers.mjs', scenario, [node.address], pid=node.pid)


@pytest.mark.timed
def test_locks_are_renewed_and_their_loss_is_reported(cluster):
    node, = cluster.start('a')
    play('node_registers.mjs', 'locks', [node.address], pid=node.pid)


@pytest.mark.nightly
def test_nothing_is_dropped_in_silence_and_contenders_take_turns(cluster):
    node, = cluster.start('a')
    reload(node, '[bucket latest]\nlww = true\n')
    for scenario in 'silence', 'contention':
        play('node_mistakes.mjs', scenario, [node.address])


def test_a_watch_reports_outages_and_ends_with_its_cluster(cluster):
    node, = cluster.start('a')
    script, facts = pathlib.Path(__file__).with_name('node_mistakes.mjs'), {'nodes': [node.address]}
    require_node_js()
    with subprocess.Popen(['timeout', str(2 * SLOW_S), 'node', script, 'outage', json.dumps(facts)],
                          stdout=subprocess.PIPE, text=True) as process:
        for line, step in ('0', node.kill), ('unreachable', node.start), ('back', node.kill):
            assert process.stdout.readline().strip() == line
            step()
        shutil.rmtree(node.data)
        node.start()
        assert process.wait() == 0


def test_requests_go_to_the_first_owner_from_few_callers(cluster, patient_clients):
    proxies = behind_proxies(cluster)
    for proxy in proxies:
        proxy.faults = {'drop': WITHHOLD}
        proxy.hidden = 'unix_ms',  # like nodes that doubt their clocks
    keys = ['k', 'sixsix', 'long' * 256, *map(str, range(9))]
    play('node_registers.mjs', 'routes', [proxy.address for proxy in proxies], keys=keys)
    for proxy in proxies:
        for method in 'register_get', 'register_put':
            assert {params[1].decode() for params in proxy.heard(method)} == \
                {key for key in keys if first_owner(proxy.node, key) == proxy.node.name}

    def heard(method):
        return [params[-1] for proxy in proxies for params in proxy.heard(method)]

    assert 1 < len({options['request_id'][8:] for options in heard('register_add')}) <= 64
    assert len(heard('register_delete')) == 4, 'with a slow clock, only the first of three ids is stale'
    assert len(heard('drop')) == 1, 'a drop is not repeated after a broken connection'


def test_writers_and_contenders_for_a_lock_outlast_the_first_owner(cluster):
    play_with_a_kill(cluster, 'node_registers.mjs', 'kill')


@pytest.mark.nightly
def test_a_logout_from_express_is_final_also_with_a_node_killed(cluster):
    play_with_a_kill(cluster, 'node_express.mjs', 'all')
