# SPDX-License-Identifier: Apache-2.0
"""The admin port: what is counted is what was done, a node is ready when it is, and no stranger
there does harm. What deploy/ shows and alerts on must exist."""
import json
import re
import socket

import pytest

from harness.admin import ROOT, ask, metrics, start_with_admin, with_admin
from harness.certificates import Authority
from harness.cluster import SLOW_S, refused, shoal, shoald, wait_delivered, wait_until, wait_whole
from harness.doctor import check_at
from harness.faults import Faults
from harness.gateway import Gateway

pytestmark = pytest.mark.quick

BUCKET = 'admin'
NAME = re.compile(r'\b(?:(?:shoal|process)_[a-z0-9_]+|up)\b')


def test_the_commit_is_the_same_everywhere(cluster):
    node, = start_with_admin(cluster, 'a')
    version, commit = (node.status()[name] for name in ('version', 'commit'))
    assert re.fullmatch('[0-9a-f]{12}(-dirty)?|unknown', commit), commit
    assert shoald('--version').stdout == f'shoald {version} (commit {commit})\n'
    assert shoal('--version').stdout == f'shoal {version} (commit {commit})\n'
    assert commit in shoal('status', '--node', node.address).stdout
    assert f'shoal_build_info{{version="{version}",commit="{commit}"}}' in metrics(node)


def test_status_shows_the_version_of_each_member(cluster):
    nodes = start_with_admin(cluster, 'abc')
    version = nodes[0].status()['version']
    table = shoal('status', '--node', nodes[0].address).stdout.split('answers in  version\n')[1]
    assert [version in row.split() for row in table.splitlines()[:3]] == [True] * 3, table


def test_status_begins_with_the_verdict(cluster):
    a, b, c = start_with_admin(cluster, 'abc')

    def shown():
        return shoal('status', '--node', a.address).stdout
    healthy = wait_until('all is well', lambda: (text := shown()).startswith('Healthy. ') and text)
    assert max(map(len, healthy.splitlines())) <= 100
    c.kill()
    # A busy machine can make a or b slow for a while, which adds a piece of advice.
    wait_until('one is away, and there is one piece of advice',
               lambda: (text := shown()).startswith('Degraded. ') and text.count('\n  advice ') == 1)
    b.kill()
    wait_until('two are away', lambda: shown().startswith('Alarm. Some keys have no quorum'))
    assert max(map(len, shown().split('answers in')[1].splitlines())) <= 100


def test_counters_move_as_the_requests_say(cluster):
    nodes = start_with_admin(cluster)
    before = metrics(nodes[0])
    for number in range(20):
        nodes[0].call('put', BUCKET, f'k{number}', b'v' * 1000, {'w': 'all'})
    for number in range(30):
        nodes[0].call('get', BUCKET, f'k{number}', {'r': 'all'})
    refused('bad_request', 'r', nodes[0].call, 'get', BUCKET, 'k', {'r': 9})
    after = metrics(nodes[0])
    assert set(after) >= set(before), set(before) - set(after)

    def moved(series):
        return after[series] - before[series]
    assert moved('shoal_requests_total{method="put",code="ok"}') == 20
    assert moved('shoal_requests_total{method="get",code="ok"}') == 30
    assert moved('shoal_requests_total{method="get",code="bad_request"}') == 1
    assert moved('shoal_request_duration_seconds_count{method="put"}') == 20
    assert moved('shoal_request_duration_seconds_sum{method="put"}') > 0
    assert moved('shoal_get_answer_bytes_bucket{le="+Inf"}') == 30
    assert moved('shoal_get_answer_bytes_bucket{le="1024"}') == 10
    assert moved('shoal_disk_write_duration_seconds_count') > 0
    assert moved('shoal_disk_written_bytes_total') > 20 * 1000
    assert moved('shoal_client_bytes_total{direction="sent"}') > 20 * 1000
    assert moved('shoal_peer_bytes_total{direction="sent"}') > 20 * 1000
    assert moved('shoal_loop_turn_duration_seconds_count') > 50
    assert after['shoal_store_keys'] == 20
    assert after['shoal_requests_in_flight'] == 0
    assert after['shoal_members{state="alive"}'] == 3
    assert after['process_resident_memory_bytes'] > 1 << 20
    assert 0 < after['process_open_fds'] < after['process_max_fds']
    wait_until('gossip is counted', lambda: metrics(nodes[0])[
        'shoal_gossip_bytes_total{direction="received"}'] > after[
            'shoal_gossip_bytes_total{direction="received"}'])
    peers = {name for name in after if name.startswith('shoal_peer_routed_around')}
    assert peers == {f'shoal_peer_routed_around{{peer="{name}"}}' for name in 'bc'}, peers


def test_what_is_kept_for_a_dead_node_is_counted(cluster):
    nodes = start_with_admin(cluster, 'abcd')
    nodes[3].kill()
    wait_until('it is routed around', lambda: metrics(nodes[0])[
        'shoal_peer_routed_around{peer="d"}'] == 1)
    for number in range(50):
        nodes[0].call('put', BUCKET, f'k{number}', b'v')

    def counted():
        """A put is answered after two copies, so the last hints may still be on their way."""
        shown = [metrics(node) for node in nodes[:3]]
        pending = sum(node.status()['hints_pending'] for node in nodes[:3])
        return 0 < pending == sum(each['shoal_hints_pending'] for each in shown) and shown
    alive = wait_until('the metrics and the status count the same hints', counted)
    kept = sum(each['shoal_hints_pending'] for each in alive)
    assert sum(each['shoal_hints_pending_bytes'] for each in alive) > kept
    assert sum(each['shoal_fallback_writes_total'] for each in alive) >= kept
    nodes[3].start()
    wait_whole(nodes)
    wait_delivered(nodes)
    alive = [metrics(node) for node in nodes[:3]]
    assert sum(each['shoal_hints_delivered_total'] for each in alive) >= kept
    assert sum(each['shoal_hints_pending'] for each in alive) == 0


def test_a_node_is_ready_from_when_it_serves_to_when_it_stops(cluster):
    nodes = with_admin(cluster, 'abc')
    nodes[0].start()
    wait_until('it lives', lambda: ask(nodes[0], '/healthz') == (200, 'ok\n'))
    wait_until('it says whom it waits for', lambda: 'b, c' in ask(nodes[0], '/readyz')[1])
    assert ask(nodes[0], '/readyz')[0] == 503
    assert json.loads(ask(nodes[0], '/status')[1])['state'] == 'joining'
    for node in nodes[1:]:
        node.start()
    wait_whole(nodes)
    for node in nodes:
        assert ask(node, '/readyz') == (200, 'ready\n')
        assert metrics(node)['shoal_node_ready'] == 1
    status = json.loads(ask(nodes[0], '/status')[1])
    assert status['state'] == 'serving' and len(status['members']) == 3, status
    assert status['node'] == 'a' and len(status['store_id']) == 16, status
    nodes[2].stop()
    assert ask(nodes[0], '/readyz')[0] == 200  # others' absence is none of its business
    try:
        ask(nodes[2], '/healthz')
        raise AssertionError('a node that has ended answers')
    except OSError:
        pass


def test_a_node_that_stands_still_is_not_ready(cluster):
    """A loop writes its log itself, so a write that blocks stalls it."""
    nodes = with_admin(cluster, 'abc')
    faults = Faults(nodes[0])
    for node in nodes:
        node.start()
    wait_whole(nodes)
    assert ask(nodes[0], '/readyz')[0] == 200
    faults.write_ms = 6000  # It reports this after 3 s, and the checks below must fit into the rest.
    with nodes[0].connect() as client:
        client.send('put', BUCKET, 'k', b'v')
        said = wait_until('it says so', lambda: [
            text for code, text in [ask(nodes[0], '/readyz')] if code == 503])[0]
        assert re.match(r'it has stood still for \d+ s', said), said
        assert metrics(nodes[0])['shoal_node_ready'] == 0
        assert ask(nodes[0], '/healthz')[0] == 200
        faults.write_ms = 0
        client.receive()
    wait_until('it is ready again', lambda: ask(nodes[0], '/readyz')[0] == 200)


def raw(node, data):
    with socket.create_connection(('127.0.0.1', node.admin_port), SLOW_S / 3) as other:
        other.sendall(data)
        answer = b''
        while more := other.recv(1 << 16):
            answer += more
        return answer


def test_strangers_at_the_admin_port_do_no_harm(cluster):
    node = start_with_admin(cluster, 'a')[0]
    assert raw(node, b'\x16\x03\x01\x00').startswith(b'HTTP/1.1 400 ')
    assert raw(node, b'\x94\x00\x01\xa4ping\x90').startswith(b'HTTP/1.1 400 ')
    assert raw(node, b'POST /metrics HTTP/1.1\r\nHost: a\r\n\r\n').startswith(b'HTTP/1.1 405 ')
    assert raw(node, b'GET /' + b'a' * 9000).startswith(b'HTTP/1.1 431 ')
    assert ask(node, '/nothing')[0] == 404
    assert ask(node, '/metrics', 'HEAD') == (200, '')
    rss, descriptors = node.rss(), node.descriptors()
    held = [socket.create_connection(('127.0.0.1', node.admin_port), SLOW_S / 3) for _ in range(200)]
    for other in held:
        other.sendall(b'GET /metrics HTTP/1.1\r\nHost: ')
    assert ask(node, '/healthz')[0] == 200
    assert node.descriptors() < descriptors + 50 and node.rss() < rss + (32 << 20)
    wait_until('the slow ones are closed', lambda: node.descriptors() <= descriptors)
    for other in held:
        other.close()
    assert node.call('ping') == {}


def test_a_port_that_was_asked_for_is_had_or_the_node_says_why(cluster):
    nodes = with_admin(cluster, 'a')
    with socket.create_server(('127.0.0.1', nodes[0].admin_port)):
        nodes[0].start()
        assert nodes[0].wait_ended() != 0
        assert 'listen_admin' in nodes[0].log_end() and 'in use' in nodes[0].log_end()
    nodes[0].settings['listen_admin'] = ''
    nodes[0].start()
    wait_whole(nodes)
    assert 'admin' not in nodes[0].log().partition('in use')[2]


def test_whoever_asks_for_a_taken_default_port_serves_without(cluster):
    """Neither of two nodes of one machine was told which port to take."""
    nodes = [cluster.add(name, listen_admin=None, cluster_name=name) for name in 'ab']
    for node in nodes:
        node.start()
        wait_whole([node])
    assert 'admin-off' in nodes[1].log(), nodes[1].log_end()
    assert 'no admin port' in check_at(nodes[1], 'settings')['text']


def exported(nodes):
    """Names as queries use them: families, and the parts of histograms."""
    return {re.sub(r'\{.*', '', series) for node in nodes for series in metrics(node)}


def exported_by_a_gateway(cluster, nodes):
    authority = Authority(cluster.directory)
    own, context = authority.issue(), authority.context()
    gateway = Gateway(cluster, nodes, '--serve-certificate-file', own.file, '--serve-key-file', own.key)
    text = gateway.start(context).http(None, context)(200, 'GET', '/metrics').body.decode()
    return set(re.findall(r'^\w+', text, re.M))


def test_what_deploy_shows_and_alerts_on_exists(cluster):
    names = {'up'}  # Prometheus's own
    nodes = start_with_admin(cluster, tls='optional', **Authority(cluster.directory).issue().settings)
    nodes[0].call('ping', {'backup_done': True})
    nodes[0].call('ping', {'backup_failed': True})
    names |= exported(nodes) | exported_by_a_gateway(cluster, nodes)
    board = json.loads((ROOT / 'deploy/grafana-dashboard.json').read_text())
    queries = [target['expr'] for panel in board['panels'] for target in panel.get('targets', [])]
    queries += [variable['query'] for variable in board['templating']['list']
                if variable['type'] == 'query']
    assert len(queries) > 20, queries
    alerts = (ROOT / 'deploy/alerts.yml').read_text()
    queries += re.findall(r'^\s+expr: (.*)$', alerts, re.M)
    for query in queries:
        used = set(NAME.findall(query))
        assert used and used <= names, (query, used - names)


@pytest.mark.one_loop('a request that passes to another loop is logged in two lines')
def test_slow_requests_are_logged_with_what_they_waited_for(cluster):
    """Every request takes longer than a millisecond, if it has to wait for the disk."""
    nodes = start_with_admin(cluster, slow_request='1 ms', admin_shows_names='true')

    def logged():
        nodes[0].call('put', BUCKET, 'slow "key"', b'v', {'dw': 3, 'w': 'all'})
        return re.search(r'warning request-slow method=put bucket="admin" '
                         r'key="slow\\x20\\x22key\\x22" ms=\d+ outcome=ok for=client '
                         r'stage=(\w+) held_up_by=[abc] held_up_ms=\d+ '
                         r'asked="[abc]:(owner|coordinator)', nodes[0].log())
    wait_until('one was slow', logged)
    assert metrics(nodes[0])['shoal_slow_requests_total'] > 0
