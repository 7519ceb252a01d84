# SPDX-License-Identifier: Apache-2.0
"""A node's admin port, its metrics and its advice."""
import http.client
import pathlib
import re
import time

from harness.cluster import SLOW_S, free_port, wait_until, wait_voting

ROOT = pathlib.Path(__file__).resolve().parents[3]
SERIES = re.compile(r'^([a-z0-9_]+)(\{.*\})? ([0-9.]+)$')
SNAPSHOT_WAIT_S = 0.1  # ADMIN_WAIT_MS of node/io/admin/admin.h


def ask(node, path, method='GET'):
    """(status, body) of one exchange."""
    connection = http.client.HTTPConnection('127.0.0.1', node.admin_port, timeout=SLOW_S)
    connection.request(method, path)
    answer = connection.getresponse()
    body = answer.read().decode()
    connection.close()
    return answer.status, body


def metrics(node):
    """Each series, as it is spelled, with its value. A node whose loops answer late shows its previous
    snapshot, so a late answer is asked for again. A node that stands still has no newer one."""
    for _ in range(3):
        begun = time.monotonic()
        status, text = ask(node, '/metrics')
        if time.monotonic() < begun + SNAPSHOT_WAIT_S:
            break
    assert status == 200, status
    found = {}
    for line in text.splitlines():
        if line.startswith('#'):
            continue
        match = SERIES.match(line)
        assert match, line
        name = match[1] + (match[2] or '')
        assert name not in found, line
        found[name] = float(match[3])
    return found


def give_admin_port(node):
    """Call it before the node starts. Returns the node."""
    node.admin_port = free_port()
    node.settings['listen_admin'] = f'127.0.0.1:{node.admin_port}'
    return node


def with_admin(cluster, names, **settings):
    return [give_admin_port(node) for node in cluster.add_group(names, **settings)]


def start_with_admin(cluster, names='abc', **settings):
    nodes = with_admin(cluster, names, **settings)
    for node in nodes:
        node.start()
    wait_voting(nodes)
    return nodes


def wait_advice(node, words):
    wait_until(f'{node.name} says "{words}"',
               lambda: any(words in each['text'] for each in node.status()['advice']))
