# SPDX-License-Identifier: Apache-2.0
"""list, drop, locate, export, import, tokens and monitoring cover registers."""
import json
import pathlib
import shutil
import subprocess
import time

from clients.test_auth import needs, start as start_with_tokens
from clients.test_listing import HOUR_MS, contents, imported, pages, tool
from harness.cluster import Skipped, refused, run, wait_until, wait_whole
from harness.proxy import Proxy
from operations.test_admin import ask, metrics, started
from operations.test_loops import prepared

LONGEST = b'\xff' * 255, b'\0' * 1024
HIGH = 1 << 40  # a version that a new cluster is far from


def with_registers(nodes):
    wait_whole(nodes)
    wait_until('registers work', lambda: all('registers' in node.call('hello')['features'] for node in nodes))
    return nodes


def registers(nodes, bucket=None, **options):
    """The one map in `values`, by bucket and key."""
    entries = [entry for page in pages(nodes, bucket, registers=True, return_body=True, **options)
               for entry in page]
    found = {(entry['bucket'], entry['key']): value for entry in entries for value in entry['values']}
    assert len(found) == len(entries), entries
    return found


def put(node, *arguments):
    return node.call('register_put', *arguments)['version']


def get(node, key, bucket='b'):
    return node.call('register_get', bucket, key)


def put_and_expire(node, key, **options):
    version = put(node, 'b', key, 'brief', {'ttl_ms': 1, **options})
    passed = time.time() + 0.002  # a get would remove the value
    wait_until('it has expired', lambda: time.time() > passed)
    return version


def test_list_drop_and_locate_keep_the_two_kinds_of_key_apart(cluster):
    nodes = prepared(cluster, [1, 2, 1, 2])
    for node in nodes:
        node.settings['partitions'] = 16
        node.start()
    node = with_registers(nodes)[1]
    names = [(b'b', b'k%d' % i) for i in range(30)] + [(b'bk', b'1'), LONGEST]
    live = {name: {'value': name[1], 'version': put(node, *name, name[1])} for name in names}
    live[b'b', b'lease'] = {'value': b'', 'version': put(node, 'b', 'lease', '', {'ttl_ms': HOUR_MS}),
                            'expires_ms': get(node, 'lease')['expires_ms']}
    dead = {(b'b', b'deleted'): {'value': None, 'version': node.call('register_delete', 'b', 'deleted')['version']},
            (b'b', b'expired'): {'value': None, 'version': put_and_expire(node, 'expired')}}
    node.call('put', 'b', 'k1', 'plain')
    plain = contents(nodes)
    assert [each[:3] for each in plain] == [(b'b', b'k1', b'plain')]
    assert registers(nodes, limit=7) == live and registers(nodes, deleted=True) == live | dead
    assert len(registers(nodes, 'b', prefix='k1')) == 11 and list(registers(nodes, 'bk')) == [(b'bk', b'1')]

    cursor = node.call('list', 'b', {'registers': True, 'limit': 1})['cursor']
    refused('bad_request', 'cursor', node.call, 'list', 'b', {'cursor': cursor})
    refused('bad_request', "needs 'registers'", node.call, 'list', 'b', {'deleted': True})
    refused('bad_request', "'w'", node.call, 'drop', 'b', {'registers': True, 'w': 1})

    for key in 'k1', 'k2', 'k3', 'k4':  # a listing is in the order of the positions
        assert node.call('locate', 'b', key, {'registers': True})['position'] != \
            node.call('locate', 'b', key)['position']
    ring = sorted(live, key=lambda name: node.call('locate', *name, {'registers': True})['position'])
    assert list(registers(nodes)) == ring
    # TOOL


def test_tokens_apply_by_the_real_bucket(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    node, = with_registers(nodes)
    for bucket in 'carts.ann', 'secret':
        put(node, bucket, 'k', '1')
    writes = [('register_put', 'k', '2'), ('register_add', 'k', 1), ('register_touch', 'k', {'ttl_ms': 0}),
              ('register_delete', 'k'), ('drop', {'registers': True})]
    reads = [('register_get', 'k'), ('list', {'registers': True}), ('locate', 'k', {'registers': True})]
    with tokens.connect(node, 'app') as app, tokens.connect(node, 'reader') as reader:
        assert list(registers([app], deleted=True)) == [(b'carts.ann', b'k')] and len(registers([reader])) == 2
        for method, *rest in reads + writes:
            needs('bucket', app.call, method, 'secret', *rest)
            app.call(method, 'carts.ann', *rest)
        for method, *rest in writes:
            needs('write', reader.call, method, 'secret', *rest)
        assert [row['bucket'] for row in app.call('top')['keys']] == [b'carts.ann']
        assert reader.call('register_get', 'secret', 'k')['value'] == b'1'


def test_monitoring_counts_registers_and_takes_no_conflict_for_a_failure(cluster):
    node, = with_registers(started(cluster, 'a', log_level='info'))

    def history():
        return json.loads(ask(node, '/dashboard.json')[1])['history']
    wait_until('the history has begun', history)
    put(node, 'b', 'k', 'v')
    for _ in range(3):
        refused('conflict', '', node.call, 'register_put', 'b', 'k', 'v', {'if_absent': True})
    get(node, 'k')
    node.call('get', 'b', 'k')

    assert [(row.get('register'), row['gets'], row['writes']) for row in node.call('top')['keys']] == \
        [(True, 1, 4), (None, 1, 0)]
    shown = tool(node, 'top').stdout
    assert ' b k (register)\n' in shown and ' b k\n' in shown, shown
    wait_until('the dashboard has them', lambda: [
        sum(each[name] for each in history()) for name in ('gets', 'writes')] == [2, 4])
    assert not any(each['errors'] for each in history())
    assert node.status()['counters']['errors'] == 0 and 'request-refused' not in node.log()
    found = metrics(node)
    assert found['shoal_requests_total{method="register_put",code="conflict"}'] == 3
    assert found['shoal_request_duration_seconds_count{method="register_put"}'] == 4
    assert found['shoal_request_duration_seconds_count{method="register_get"}'] == 1
    assert found['shoal_requests_total{method="put",code="ok"}'] == 0
    assert 'shoal_requests_total{method="put",code="conflict"}' not in found


def test_conflicts_raise_no_alert(_cluster):
    if not shutil.which('promtool'):
        raise Skipped('needs promtool')
    subprocess.run(['promtool', 'test', 'rules', pathlib.Path(__file__).with_name('request_alerts.yml')],
                   check=True)


if __name__ == '__main__':
    run(globals())
