# SPDX-License-Identifier: Apache-2.0
"""A node starts in the surroundings that containers give it, and mistakes do not widen access."""
import http.client
import os
import pathlib
import re
import resource
import signal
import subprocess

from harness.admin import ROOT, metrics
from harness.cluster import SHOALD, SLOW_S, Client, Skipped, free_port, refused, shoal, shoald, wait_until
from harness.faults import Faults
from harness.tokens import Tokens, needs


def serving(node):
    wait_until('it serves', lambda: not node.running() or node.serves())
    assert node.running(), node.log_end()
    return node


def with_tokens(cluster, sections=''):
    """A node that is not started yet, and its tokens."""
    tokens = Tokens(cluster)
    tokens.make('ops', 'admin')
    tokens.make('shop', 'read', 'carts')
    port = free_port()
    node = cluster.add('a', client_auth_file=tokens.path, listen_admin=f'127.0.0.1:{port}')
    node.admin_port, node.token = port, tokens.tokens['ops']
    path = node.write_config()
    path.write_text(path.read_text() + sections)
    node.write_config = lambda: path
    return node, tokens


def address_of(client):
    return f'127.0.0.1:{client.socket.getsockname()[1]}'


def test_a_node_waits_for_its_own_name_to_resolve(cluster):
    node = cluster.add('a')
    node.settings['advertise_node'] = f'pod.test:{node.node_port}'
    Faults(node).lookups_fail = 1
    serving(node.start())
    assert 'unresolved setting=advertise_node value=pod.test' in node.log()


def test_a_node_waits_for_each_address_that_it_listens_on(cluster):
    waiting = []
    for setting in 'listen_node', 'listen_client', 'listen_admin':
        node = cluster.add('a', **{setting: f'127.0.0.2:{free_port()}'})
        faults = Faults(node)
        faults.missing_ip = 0x7f000002
        waiting.append((node.start(), faults, setting))
    for node, faults, setting in waiting:
        line = f'setting={setting} value={node.settings[setting]} reason="this machine has no such address"'
        wait_until(f'it waits for {setting}', lambda: line in node.log())
        faults.missing_ip = 0
    for node, _, _ in waiting:
        wait_until('it serves', lambda: ' serving layout=' in node.log())


def test_systemd_never_gives_up_a_node_that_cannot_start(cluster):
    unit = dict(re.findall(r'^(\w+)=(.*)', (ROOT / 'deploy/shoald.service').read_text(), re.M))
    assert unit['Restart'] == 'on-failure'
    assert unit['StartLimitIntervalSec'] == '0' and int(unit['RestartSec']) >= 1


def test_a_restored_token_works_at_once_on_open_connections(cluster):
    node, tokens = with_tokens(cluster)
    with tokens.connect(serving(node.start()), 'shop') as shop, Client(node.client_port) as stranger:
        line = tokens.lines.pop('shop')
        tokens.write()
        node.call('reload')
        needs('token', shop.call, 'get', 'carts', 'k')
        assert f'access-denied code=revoked_token client={address_of(shop)} token=shop' in node.log()
        tokens.write(f'{line}placeholder admin {"0" * 64}\n')
        node.call('reload')
        assert shop.call('get', 'carts', 'k')['values'] == []
        needs('token', stranger.call, 'ping')


def test_each_refused_access_is_logged_without_secrets(cluster):
    node, tokens = with_tokens(cluster)
    with Client(serving(node.start()).client_port) as client:
        needs('token', client.call, 'status')
        needs('token', client.call, 'hello', {'token': 'my.password'})
        client.call('hello', {'token': tokens.tokens['shop']})
        needs('write', client.call, 'delete', 'carts', 'k')
        needs('bucket', client.call, 'get', 'pay', 'k')
        needs('bucket', client.call, 'get', 'a" b\n', 'k')
        assert re.findall(f'access-denied code=(.*) client={address_of(client)} (.*)', node.log()) == [
            ('no_token', 'token=- method=status bucket=""'),
            ('unknown_token', 'token=- method=hello bucket=""'),
            ('role', 'token=shop method=delete bucket="carts"'),
            ('bucket', 'token=shop method=get bucket="pay"'),
            ('bucket', r'token=shop method=get bucket="a\x22\x20b\x0a"')]
    assert 'password' not in node.log() and tokens.tokens['shop'][-64:] not in node.log()


def test_a_token_file_that_cannot_be_loaded_is_reported_until_it_can(cluster):
    node, tokens = with_tokens(cluster)
    assert serving(node.start()).status()['tokens_error'] is None
    tokens.path.write_text(tokens.path.read_text()[:-3])
    node.process.send_signal(signal.SIGHUP)
    assert 'cut off' in wait_until('status says it', lambda: node.status()['tokens_error'])
    wait_until('the metric is set', lambda: metrics(node)['shoal_tokens_stale'] == 1)
    shown = shoal('status', '--node', node.address, '--token-file', tokens.file('ops')).stdout
    assert re.search('ALARM +revoked tokens still work', shown), shown
    refused('refused', 'the old tokens stay valid', node.call, 'reload')
    away = cluster.key_file.rename(cluster.directory / 'away')
    refused('refused', 'the old tokens and keys stay valid', node.call, 'reload')
    away.rename(cluster.key_file)
    tokens.write()
    node.call('reload')
    assert node.status()['tokens_error'] is None
    wait_until('the metric is cleared', lambda: metrics(node)['shoal_tokens_stale'] == 0)


def test_a_token_sees_the_names_of_its_own_buckets_only(cluster):
    node, tokens = with_tokens(cluster, '[bucket merger]\nr = 1\n[bucket carts-old]\nr = 1\n')
    with tokens.connect(serving(node.start()), 'shop') as shop:
        for method in 'hello', 'status':
            assert list(shop.call(method)['defaults']['buckets']) == ['carts-old']
            assert list(node.call(method)['defaults']['buckets']) == ['merger', 'carts-old']


def test_a_client_of_another_protocol_is_logged_by_its_address(cluster):
    node = cluster.start('a')[0]
    with Client(node.client_port) as client:
        client.socket.sendall(b'\xc1')  # no MessagePack value begins so
        wait_until('it is refused', lambda: 'client-refused' in node.log())
        assert f'client-refused client={address_of(client)} ' in node.log()


def test_secrets_of_root_may_be_read_by_their_group(cluster):
    if os.geteuid() != 0:
        raise Skipped('only root can give files away')
    node, tokens = with_tokens(cluster)
    key, ops = cluster.key(), tokens.file('ops')
    for owner, mode in (7400, 0o440), (0, 0o460), (0, 0o444):
        os.chown(key, owner, 7400)
        key.chmod(mode)
        assert f'(mode {mode:o})' in shoald('--config', node.write_config()).stderr
    for path in key, ops, tokens.path:
        path.chmod(0o440)
    serving(node.start())
    added = shoal('key', 'add', key, '--node', node.address, '--token-file', ops)
    assert added.returncode == 0, added
    assert (key.stat().st_mode & 0o777, key.stat().st_gid) == (0o440, 7400)


def test_the_admin_port_refuses_foreign_host_names(cluster):
    node = serving(with_tokens(cluster, 'admin_host = ours.example\n')[0].start())
    for host, status in ('node1:7601', 200), ('ours.example', 200), ('theirs.example', 403):
        connection = http.client.HTTPConnection('127.0.0.1', node.admin_port, timeout=SLOW_S)
        connection.request('GET', '/metrics', headers={'Host': host})
        answer = connection.getresponse()
        assert (answer.status, b'shoal_' in answer.read()) == (status, status == 200), host
    assert re.search('access-denied code=admin_host client=127.* host="theirs.example"', node.log())


def test_a_node_dumps_no_core_unless_it_is_allowed_to(cluster):
    """Asks the kernel, for a process with sanitizers dumps none anyway."""
    def limits(pid):
        return (resource.prlimit(pid, resource.RLIMIT_CORE)[1],
                int(pathlib.Path(f'/proc/{pid}/coredump_filter').read_text(), 16))
    size, mappings = limits(cluster.start('a')[0].pid)
    assert size in (0, 1) and mappings == 0, (size, mappings)
    assert limits(cluster.start('b', core_dumps='true')[0].pid) == limits(os.getpid())


def test_the_secrets_of_compose_serve_health_checks_and_key_changes(cluster):
    def secrets(*words):  # with no other programs than the image has
        return subprocess.run([ROOT / 'deploy/image/shoal-secrets', cluster.directory, *words], text=True,
                              env={'PATH': os.path.dirname(SHOALD)}, capture_output=True)
    clients = cluster.directory / 'clients'
    assert secrets('init').returncode == 0
    first = clients.read_text()
    node = cluster.add('a', client_auth_file=clients)
    node.token = secrets('add', 'app', '--allow', 'write').stdout.split()[-1]
    assert 'already' in secrets('add', 'app').stderr and secrets('init').returncode == 0
    serving(node.start()).call('put', 'b', 'k', b'v')
    for name, words, code in (('health', ['health'], 0), ('health', ['get', 'b', 'k'], 2),
                              ('keys', ['key', 'add', cluster.key_file], 0)):
        done = shoal(*words, '--node', node.address,
                     '--token-file', cluster.directory / f'compose-{name}.token')
        assert done.returncode == code, done
    assert secrets('remove', 'app').returncode == 0 and clients.read_text() == first


def test_the_token_of_composes_restore_may_declare_indexes_also_in_an_old_project(cluster):
    def initialised():
        subprocess.run([ROOT / 'deploy/image/shoal-secrets', cluster.directory, 'init'], check=True,
                       env={'PATH': os.path.dirname(SHOALD)})
        return clients.read_text(), token.read_text()
    clients, token = cluster.directory / 'clients', cluster.directory / 'compose-restore.token'
    new = initialised()
    old = new[0].replace('compose-restore admin ', 'compose-restore write ')
    assert old != new[0]
    clients.write_text(old)
    assert initialised() == new == initialised()
    node = cluster.add('a', client_auth_file=clients)
    node.token = new[1].split()[-1]
    serving(node.start()).call('put', 'b', 'k', b'v')
    assert shoal('index', 'b', 'field', '--node', node.address, '--token-file', token).returncode == 0
