# SPDX-License-Identifier: Apache-2.0
"""Settings change on SIGHUP and with `shoal reload`, while the nodes serve."""
import itertools
import json
import os
import re
import signal
import threading

import pytest

from harness.admin import ask, metrics, start_with_admin, with_admin
from harness.changes import LEAST_MEMORY, overfill
from harness.cluster import LOOPS, Refused, free_port, patiently, refused, shoal, shoald, wait_until
from harness.reloading import differing, reload, write
from harness.tokens import Tokens

# Another value for every setting that --help marks as live.
LIVE = {'epoch_ms': 500, 'admin_host': ['a.example.net', 'b.example.net'], 'admin_shows_names': 'true',
        'connections_max': 100, 'siblings_max': 2, 'value_bytes_max': '2 KiB', 'object_bytes_max': '4 KiB',
        'inflight_bytes_max': '8 MiB', 'client_requests_max': 7, 'client_bytes_max': '1 MiB',
        'waiting_requests_max': 1, 'read_repair_chance': '0 %', 'memory_max': '200 MiB',
        'repair_bytes_per_second': '1 MiB', 'wan_rate': '1 MiB', 'unsynced_bytes_max': '4 MiB',
        'disk_free_min': '1 MiB',
        'hint_bytes_max': '1 MiB', 'log_level': 'error', 'slow_request': '1 ms', 'stop_timeout': '20 s',
        'compression': 'true', 'reorder_log': 'false', 'give_up_after': '2 h', 'seed': None,
        'group_keys_max': 5000, 'group_bytes_max': '64 MiB',
        'default_consistency': 'quorum', 'default_dw': 2, 'accept': 'tls'}


def test_every_live_setting_applies_and_can_be_taken_back(cluster):
    marked = re.findall(r'(?m)^\* --([a-z-]+)', shoald('--help').stdout)
    assert {flag.replace('-', '_') for flag in marked} == set(LIVE)
    node, = with_admin(cluster, 'a', loops=2, accept='lasting_store')
    node.accepted = ''  # The variable would override the file.
    wait_until('it serves', node.start().serves)
    before = node.status()
    LIVE['seed'] = f'127.0.0.1:{free_port()}'
    done = reload(node, **LIVE)
    node.drop_client()  # The node closes connections when the default level changes.
    assert set(done['applied']) == set(LIVE) and not done['needs_restart'], done
    status = node.status()
    assert status['memory_max'] == 200 << 20
    assert (status['limits']['connection_requests'], status['limits']['connection_bytes']) == (7, 1 << 20)
    for key in range(20):  # in both loops
        refused('too_large', '2048', node.call, 'put', 'b', str(key), 'v' * 3000)
    assert 'code=too_large' not in node.log() and 'settings-changed settings=seed,epoch_ms,' in node.log()
    assert json.loads(ask(node, '/dashboard.json')[1])['shows_names']
    assert reload(node)['applied'] == []

    assert set(reload(node, **dict.fromkeys(LIVE))['applied']) == set(LIVE)
    node.drop_client()
    assert all(node.status()[key] == before[key] for key in ('limits', 'memory_max', 'incarnation'))
    node.call('put', 'b', 'k', 'v' * 3000)
    refused('bad_request', '', node.call, 'get', 'b', 'k', {'r': 5})
    assert 'request-refused code=bad_request' in node.log()


def test_removing_expect_needs_no_restart_once_the_cluster_has_formed(cluster):
    nodes = cluster.start('abc')
    for node in nodes:
        assert node.settings['expect'] and not reload(node, expect=None)['needs_restart']
    wait_until('all is well', lambda: nodes[0].status()['verdict']['title'] == 'Healthy')
    assert 'settings-need-restart' not in nodes[0].log()


@pytest.mark.one_loop('its memory_max is too small for seven loops')
def test_the_store_follows_new_limits(cluster):
    *nodes, away = cluster.start('abcd')
    call, keys = nodes[0].call, map(str, itertools.count())
    away.stop()

    def hints():
        return sum(node.status()['hints_pending'] for node in nodes)
    for node in nodes:
        reload(node, hint_bytes_max='0 B')
    wait_until('hints are refused', lambda: call('put', 'b', next(keys), 'v') and
               any('hints-refused' in node.log() for node in nodes), steady=True)
    assert hints() == 0
    overfill(nodes[0], w=1)
    wait_until('all have their share', lambda: all(node.status()['keys'] > 13000 for node in nodes))
    for node in nodes:
        reload(node, hint_bytes_max=None, memory_max=LEAST_MEMORY)
    refused('memory_full', 'add nodes or memory', call, 'put', 'b', 'new', 'v')
    for node in nodes:
        reload(node, memory_max=None)
    wait_until('a hint is kept', lambda: call('put', 'b', next(keys), 'v') and hints())


@pytest.mark.one_loop('the messages name the least limits for one loop')
def test_a_bad_file_changes_nothing(cluster):
    node, = start_with_admin(cluster, 'a', siblings_max=5)
    path = node.directory / 'shoald.conf'
    good = path.read_text().replace('siblings_max = 5', 'siblings_max = 6')
    for text, words in ((good + 'sibling_max = 1\n', "did you mean 'siblings_max'"),
                        (good + 'value_bytes_max = 8 MiB\nobject_bytes_max = 1 MiB\n', 'is less than'),
                        (good + '[bucket b]\nttl_ms = 5\nr = many\n', 'r = many'),
                        (good + 'memory_max = 512\n', 'cannot work with less than 1024 KiB'),
                        (good + 'value_bytes_max = 2 MiB\nunsynced_bytes_max = 1 MiB\n', 'large values'),
                        (good + 'wan_rate = 100\n', 'give a unit'),
                        (good + 'connections_max = 1\n', 'would lock out even the tool'),
                        (re.sub('(?m)^data_dir = .*', r'\g<0>-typo', good), "not hold this node's store"),
                        (good.replace('name = a\n', 'name = b\n'), "belongs to the node named 'a'"),
                        (good + 'client_auth_file = missing\n', 'missing'),
                        ('', 'data_dir is not set'), (None, 'No such file'), (os.mkfifo, 'is no file')):
        path.unlink(missing_ok=True)
        if text is not None:
            text(path) if callable(text) else path.write_text(text)
        refused('refused', words, node.call, 'reload')
        status = node.status()
        assert words in status['settings_error']
        assert status['limits']['siblings'] == 5 and not status['defaults']['buckets']
    assert 'ALARM          the configuration file' in shoal('status', '--node', node.address).stdout
    wait_until('the metric says so', lambda: metrics(node)['shoal_settings_stale'] == 1)
    path.unlink()
    path.write_bytes(b'\xef\xbb\xbf' + good.replace('\n', '\r\n').encode())
    node.process.send_signal(signal.SIGHUP)
    wait_until('SIGHUP applies the file', lambda: node.status()['limits']['siblings'] == 6)
    wait_until('the alarm ends', lambda: node.status()['settings_error'] is None)


@pytest.mark.one_loop('its connections_max is too small for seven loops')
def test_doubtful_settings_that_can_work_are_taken(cluster):
    node, = cluster.start('a')
    (node.directory / 'link').symlink_to(node.data)
    done = reload(node, '[bucket b]\nr = 3\nw = 7\n', connections_max=4, data_dir=node.directory / 'link')
    assert (done['applied'], done['needs_restart']) == (['connections_max', 'bucket'], ['data_dir'])
    wait_until('it warns', lambda: '[bucket b] w = 7 has no effect: n_max is 3' in node.log())
    assert 'r = 3' not in node.log()
    node.call('put', 'b', 'k', 'v')
    write(node, connections_max=None, data_dir=node.data)
    assert shoal('reload', '--node', node.address).returncode == 0


def test_a_corrected_seed_is_used_without_a_restart(cluster):
    first, = cluster.start('a')
    new = cluster.add('b', seed=f'127.0.0.1:{free_port()}', join='true').start()
    wait_until('it waits', lambda: new.status()['state'] == 'joining')
    assert reload(new, seed=None)['applied'] == ['seed']
    assert reload(new, seed=f'localhost:{first.node_port}')['applied'] == ['seed']
    wait_until('it joins', lambda: len(first.call('layout')['members']) == 2)


@pytest.mark.nightly
def test_a_cluster_works_at_both_ends_of_the_ranges(cluster):
    least = {'epoch_ms': 100, 'siblings_max': 1, 'value_bytes_max': '1 KiB', 'object_bytes_max': '1 KiB',
             'inflight_bytes_max': '1 MiB', 'client_requests_max': 1, 'client_bytes_max': '1 KiB',
             'waiting_requests_max': 1, 'memory_max': '1 MiB', 'repair_bytes_per_second': '1 KiB',
             'wan_rate': '1 KiB', 'unsynced_bytes_max': '1 MiB', 'hint_bytes_max': '0 B'}
    large = {'value_bytes_max': '8 MiB', 'object_bytes_max': '16 MiB', 'unsynced_bytes_max': '9 MiB'}
    most = {**dict.fromkeys([key for key in least if 'bytes' in key], '1024 GiB'), **large,
            'unsynced_bytes_max': '1024 GiB',
            'memory_max': '1024 GiB', 'wan_rate': '1024 GiB', 'client_requests_max': 1000000,
            'waiting_requests_max': 1000000, 'epoch_ms': 3600000}
    nodes = cluster.start('abc', segment_bytes='1 MiB', **least)
    everywhere = {'w': 'all', 'overwrite': True}  # a repeat must not add a sibling

    def call(*request):
        # On a busy machine, 8 MiB can keep a node silent for a second, so that the others route around it.
        return patiently(nodes[0].call, *request, despite='unavailable')
    for key, (settings, size) in enumerate([(least, 1 << 10), (large, 8 << 20), (most, 8 << 20)]):
        for node in nodes:
            reload(node, **settings)
        call('put', 'b', str(key), bytes(size), everywhere)
        assert call('get', 'b', str(key), {'r': 'all'})['values'] == [bytes(size)]
        call('register_put', 'b', str(key), bytes(size))
        assert call('register_get', 'b', str(key))['value'] == bytes(size)


def test_a_bad_file_keeps_no_token_valid(cluster):
    tokens = Tokens(cluster)
    tokens.make('ops', 'admin')
    tokens.make('app', 'write')
    node = cluster.add('a', client_auth_file=tokens.path).start()
    node.token = tokens.tokens['ops']
    wait_until('it serves', node.serves)
    del tokens.lines['app']
    tokens.write()
    write(node, siblings_max='many')
    refused('refused', 'the old settings stay in use', node.call, 'reload')
    refused('unauthorized', '', node.call, 'hello', {'token': tokens.tokens['app']})


def test_the_tool_names_what_was_not_applied(cluster):
    nodes = cluster.add_group('abc')
    nodes[1].variables['SHOAL_SIBLINGS_MAX'] = '9'
    a, b, c = [node.start() for node in nodes]
    wait_until('all serve', lambda: all(node.serves() for node in nodes))
    for node in nodes:
        write(node, siblings_max=4)
    write(c, loops=2, segment_bytes='8 MiB')
    done = shoal('reload', '--node', a.address)
    assert (done.returncode, done.stdout.splitlines()) == (3, [
        'a: applied siblings_max',
        "b: no setting has changed; a variable or flag overrides the file's siblings_max",
        'c: applied siblings_max; needs a restart for loops, segment_bytes']), done
    assert [node.status()['limits']['siblings'] for node in nodes] == [4, 9, 4]
    assert 'needs restart  for loops, segment_bytes' in shoal('status', '--node', c.address).stdout

    write(a, siblings_max=3)
    write(b, weight='heavy')
    write(c, loops=LOOPS, segment_bytes='16 MiB')
    done = shoal('reload', '--no-route', '--node', c.address)
    assert done.returncode == 0 and 'not reloaded: a, b; ' in done.stderr, done
    assert a.status()['limits']['siblings'] == 4 and c.status()['needs_restart'] == []
    done = shoal('reload', '--json', '--node', a.address)
    first, second, _ = json.loads(done.stdout)['nodes']
    assert done.returncode == 2 and first['applied'] == ['siblings_max'], done
    assert second['node'] == 'b' and 'weight = heavy' in second['error']['message']


def test_members_with_other_bucket_defaults_are_shown(cluster):
    a, b = cluster.start('ab')
    sections = ['[bucket x]\nttl_ms = 60000\n', '[bucket y]\nr = one\n']
    assert reload(a, ''.join(sections))['applied'] == ['bucket']
    a.call('put', 'x', 'k', 'v')
    assert 'expires_ms' in str(a.call('list', 'x', {'return_body': True}))
    wait_until('both see it', lambda: (differing(a), differing(b)) == ({'b'}, {'a'}))
    assert 'a has other defaults for buckets' in shoal('status', '--node', b.address).stdout
    reload(b, '[bucket z]\nsorted = true\n' + ''.join(reversed(sections)))
    wait_until('neither the order nor an index counts', lambda: not differing(a) and not differing(b))


def test_a_reload_begins_a_sorted_index(cluster):
    node, = start_with_admin(cluster, 'a')
    node.call('put', 'b', 'k', 'v')
    reload(node, '[bucket b]\nsorted = true\n')
    wait_until('it is built without a scan',
               lambda: metrics(node)['shoal_sorted_indexes'] == 2 * (LOOPS or 1))


def test_clients_connect_again_when_lww_changes(cluster):
    """They have learned from hello which buckets need no read before a write."""
    node, = cluster.start('a')
    with node.connect() as other:
        reload(node, '[bucket b]\nr = one\n')
        other.call('ping')
        assert reload(node, '[bucket b]\nlww = true\n')['applied'] == ['bucket']
        assert other.socket.recv(1) == b''


def test_no_request_fails_while_limits_change(cluster):
    nodes = cluster.start('abc', loops=2)
    failures, done = [], threading.Event()

    def work():
        with nodes[0].connect() as client:
            while not done.is_set():
                failures.extend(each for each in client.pipeline(
                    [('put', 'b', str(key), 'v' * 1000, {'overwrite': True}) for key in range(50)] +
                    [('get', 'b', str(key)) for key in range(50)]) if isinstance(each, Refused))
    worker = threading.Thread(target=work)
    worker.start()
    try:
        for turn in range(12):
            reload(nodes[turn % 3], f'[bucket b]\nw = {2 + turn % 2}\n' * (turn % 4 > 0),
                   memory_max=f'{128 << turn % 4} MiB', client_requests_max=512 << turn % 4)
        assert worker.is_alive()
    finally:
        done.set()
        worker.join()
    assert not failures, failures[:3]


def test_a_file_that_was_a_pipe_is_not_read_again(cluster):
    node = cluster.add('a', siblings_max=5)
    text, pipe = node.write_config().read_text(), node.directory / 'pipe'
    os.mkfifo(pipe)
    node.start('--config', pipe)
    pipe.write_text(text)
    wait_until('it serves', node.serves)
    assert node.call('reload')['applied'] == [] and node.status()['limits']['siblings'] == 5
