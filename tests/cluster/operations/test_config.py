# SPDX-License-Identifier: Apache-2.0
"""Settings of shoald from flags, variables, a file, defaults; and what is refused among them."""
import os
import pathlib
import re
import signal
import tempfile

import pytest

from harness.cluster import shoald, wait_until
from harness.doctor import wait_check

pytestmark = pytest.mark.quick


def printed(*flags, variables=None):
    """What --print-config says: {setting: (value, origin)}, and the whole result."""
    result = shoald('--print-config', *flags, variables=variables)
    assert result.returncode == 0, result
    found = {}
    for line in result.stdout.splitlines():
        match = re.fullmatch(r'(\w+) = (.*?)\s*; (.*)', line)
        if match:
            found.setdefault(match[1], []).append((match[2], match[3]))
    return found, result


def error_of(*flags, variables=None):
    result = shoald(*flags, variables=variables)
    assert result.returncode not in (0, -6, -11), result
    assert len(result.stderr.strip().splitlines()) == 1, result.stderr
    return result.stderr


def config_file(cluster, text):
    path = cluster.directory / 'test.conf'
    path.write_text(text)
    return path


BASE = ('--data-dir', f'{tempfile.gettempdir()}/shoal-never-made', '--insecure')


def test_a_flag_goes_before_a_variable_before_the_file_before_the_default(cluster):
    path = config_file(cluster, 'name = n\nzone = file\nweight = 1\nsiblings_max = 7\n')
    found, _ = printed('--config', path, '--zone', 'flag', *BASE,
                       variables={'SHOAL_ZONE': 'variable', 'SHOAL_WEIGHT': '2'})
    assert found['zone'] == [('flag', '--zone')]
    assert found['weight'] == [('2', 'SHOAL_WEIGHT')]
    assert found['siblings_max'] == [('7', f'{path}:4')]
    assert found['partitions'] == [('1024', 'default')]
    assert found['insecure'] == [('true', '--insecure')]


def test_a_list_is_taken_whole_from_the_first_that_has_one(cluster):
    path = config_file(cluster, 'expect = a\nexpect = b\nseed = one:1\n')
    found, _ = printed('--config', path, *BASE, variables={'SHOAL_SEED': 'two:2, three:3'})
    assert found['expect'] == [('a', f'{path}:1'), ('b', f'{path}:2')]
    assert [value for value, _ in found['seed']] == ['two:2', 'three:3']
    found, _ = printed('--config', path, '--expect', 'c', *BASE)
    assert found['expect'] == [('c', '--expect')]


def test_the_sample_shows_every_setting_and_its_default():
    sample = pathlib.Path(__file__).parents[3] / 'deploy/shoald.conf'
    shown = re.findall(r'^(#?)(\w+) = ?(.*)$', sample.read_text().split('[bucket')[0], re.M)
    found, _ = printed('--expect', 'a', '--seed', 'a:1', '--admin-host', 'a', '--accept', 'tls', *BASE)
    assert {key for _, key, _ in shown} == set(found)
    for hashed, key, value in shown:
        default, origin = found[key][0]
        if hashed and origin == 'default' and key != 'name':  # the host's
            assert value == default, (key, value, default)


def test_the_file_may_come_from_a_variable(cluster):
    path = config_file(cluster, 'name = fromfile\n')
    found, _ = printed(*BASE, variables={'SHOAL_CONFIG': str(path)})
    assert found['name'] == [('fromfile', f'{path}:1')]
    assert 'other.conf' in error_of('--config', '/nonexistent/other.conf', *BASE)


def test_no_time_at_all_needs_no_unit():
    assert printed('--slow-request', '0', *BASE)[0]['slow_request'] == [('0 ms', '--slow-request')]
    assert 'in ms, s' in error_of('--slow-request', '5', *BASE)


def test_what_kubernetes_injects_is_no_setting():
    injected = {'SHOAL_PORT': 'tcp://10.0.0.1:7401', 'SHOAL_SERVICE_HOST': '10.0.0.1',
                'SHOAL_SERVICE_PORT': '7401', 'SHOAL_PORT_7401_TCP': 'tcp://10.0.0.1:7401',
                'SHOAL_CLIENT_SERVICE_PORT': '7401', 'SHOAL_SERVICE_PORT_CLIENT': '7401'}
    _, result = printed(*BASE, variables=injected)
    assert result.stderr == '', result.stderr
    _, result = printed(*BASE)
    assert result.stderr == ''


def test_an_unknown_variable_is_told_and_ignored():
    _, result = printed(*BASE, variables={'SHOAL_SIBLING_MAX': '5'})
    assert 'SHOAL_SIBLING_MAX' in result.stderr, result


def test_what_cannot_be_right_is_refused_by_name(cluster):
    def file_error(text):
        return error_of('--config', config_file(cluster, text), *BASE)

    assert "'siblings_mx'" in (error := file_error('siblings_mx = 5\n')) and 'siblings_max' in error
    assert ':2:' in file_error('name = n\nno sense\n')
    assert 'once is allowed' in file_error('zone = a\nzone = b\n')
    assert '190 bytes' in file_error('name = n\nzone = ' + 'z' * 200 + '\n')
    assert 'indented' in file_error('name = n\n  zone = z\n')
    assert 'power of two' in file_error('partitions = 1000\n')
    assert 'weight' in file_error('weight = heavy\n')
    assert 'value_bytes_max' in file_error('value_bytes_max = 9 MiB\n')
    assert 'repeat the line' in file_error('expect = a, b\n')
    assert 'there twice' in file_error('expect = a\nexpect = a\n')
    assert 'listen_client' in file_error('listen_client = nowhere\n')
    assert 'listen_node' in file_error('listen_node =\n')
    for port in ('client', 'node'):
        assert 'a port of its own' in file_error(f'listen_{port} = a:1\nlisten_admin = a:1\n')
    assert 'same port (loops = 11, ' in file_error('loops = 11\n')  # 7401 + 10 * 10
    assert 'last loop' in file_error('loops = 2\nlisten_client = 127.0.0.1:65530\n')
    assert 'is it a file' in error_of('--config', cluster.directory, *BASE)
    assert 'a port from 1' in file_error('listen_client = 127.0.0.1:99999\n')
    assert 'seed' in file_error('seed = no-port\n')
    assert 'lww' in file_error('[bucket b]\nlww = perhaps\n')
    assert "'colour'" in file_error('[bucket b]\ncolour = red\n')
    assert 'section' in file_error('[buckets]\nlww = true\n')
    assert 'siblings' in error_of('--siblings-mx', '5', *BASE)
    assert 'value is missing' in error_of(*BASE, '--zone')
    assert 'takes no value' in error_of('--version=1')
    assert 'unexpected argument' in error_of('start')
    assert 'SHOAL_WEIGHT' in error_of(*BASE, variables={'SHOAL_WEIGHT': 'heavy'})
    assert 'data_dir' in error_of('--insecure')


def test_all_that_is_wrong_is_told_at_once(cluster):
    path = config_file(cluster, 'nme = a\nweight = heavy\n')
    result = shoald('--config', path, '--zone', 'z' * 99, '--partitions', '5',
                    variables={'SHOAL_SEED': 'x', 'SHOAL_LOOPS': '0'})
    for word in ('nme', 'weight', 'zone', 'partitions', 'seed', 'loops'):
        assert word in result.stderr, (word, result)
    result = shoald('--partitions', '1000')
    for word in ('data_dir', 'power of two', 'cluster key'):
        assert word in result.stderr, (word, result)


def test_defaults_of_a_bucket_hold_and_are_told(cluster):
    node = cluster.add('a')
    path = node.write_config()
    path.write_text(path.read_text() + '[bucket cache]\nlww = true\nttl_ms = 60000\n')
    node.write_config = lambda: path
    node.start()
    wait_until('it serves', node.serves)
    assert node.call('hello')['defaults']['buckets'] == {
        'cache': {'lww': True, 'ttl_ms': 60000, 'consistency': 'local_quorum'}}
    node.call('put', 'cache', 'k', b'1')
    assert node.call('put', 'cache', 'k', b'2')['siblings'] == 1
    node.call('put', 'other', 'k', b'1')
    assert node.call('put', 'other', 'k', b'2')['siblings'] == 2


def test_a_node_that_is_told_of_new_files_while_it_starts_reads_them(cluster):
    key = cluster.key().read_bytes()
    pipe = cluster.directory / 'pipe.key'
    os.mkfifo(pipe, 0o600)
    node = cluster.add('a', cluster_key_file=pipe).start()

    def give_key(*signals):
        file = os.open(pipe, os.O_WRONLY | os.O_NONBLOCK)  # fails until the node reads it
        for number in signals:
            node.process.send_signal(number)
        os.write(file, key)
        os.close(file)
        return True
    wait_until('it reads its key', lambda: give_key(signal.SIGHUP))
    wait_until('it has read it', lambda: 'info shoald' in node.log())
    wait_until('it reads it again', give_key)
    wait_until('it serves', node.serves)


def test_an_orderly_stop_ends_with_zero_and_is_known_to_the_others(cluster):
    nodes = cluster.start('abc')
    nodes[0].stop()
    wait_until('the others know', lambda: any(
        member['name'] == 'a' and member['state'] == 'left'
        for member in nodes[1].status()['members']), 3)
    assert nodes[1].call('put', 'b', 'k', b'v', {'w': 2})['siblings'] == 1


def test_a_misleading_name_is_refused_unless_the_node_is_a_member_already(cluster):
    for flag in '--name', '--zone', '--cluster-name', '--expect':
        assert 'U+200B, a zero-width space' in error_of(flag, 'a\u200bb', *BASE)
    node = cluster.start('a', zones=['z\u00fcrich'])[0]
    node.stop()
    node.start('--zone', '\u201cz\u201d')
    wait_until('it serves', node.serves)
    assert 'name-misleading' in node.log()
    wait_check(node, 'settings', 'failed', 'only looks like a plain one')


def test_files_from_windows_are_read_or_their_encoding_is_named(cluster):
    key = cluster.key().read_text()
    node = cluster.add('a', cluster_key_file=cluster.directory / 'key',
                       client_auth_file=cluster.directory / 'clients')
    config = node.write_config()
    texts = {config: config.read_text(), node.settings['cluster_key_file']: key,
             node.settings['client_auth_file']: f'app read {"1" * 64}\n'}
    for path, text in texts.items():
        path.touch(0o600)
        path.write_text(text, encoding='utf-16')
        assert 'save it as UTF-8' in (error := error_of('--config', config)) and str(path) in error
        path.write_text(text.replace('\n', ' \r\n'), encoding='utf-8-sig')
    printed('--config', config)


def test_an_empty_variable_changes_no_setting(cluster):
    clients = cluster.directory / 'clients'
    clients.touch(0o600)
    clients.write_text(f'app read {"1" * 64}\n')
    node = cluster.add_group('a', client_auth_file=clients, listen_admin='127.0.0.1:7699')[0]
    found, _ = printed('--config', node.write_config(), variables={'SHOAL_ACCEPT': ''})
    for empty in '', ' ', '""':
        variables = {f'SHOAL_{key.upper()}': empty for key in [*found, 'accept']}
        assert printed('--config', node.write_config(), variables=variables)[0] == found
    printed(*BASE, variables={'SHOAL_CONFIG': ''})
    for value, flags in ('off', ['--config', node.write_config()]), ('', BASE):
        found, _ = printed(*flags, variables={'SHOAL_LISTEN_ADMIN': value})
        assert found['listen_admin'] == [('', 'SHOAL_LISTEN_ADMIN')]


def test_print_config_refuses_what_a_start_refuses_and_changes_nothing(cluster):
    node = cluster.add('a')
    config = node.write_config()
    printed('--config', config)
    assert not node.data.exists()
    wait_until('it serves', node.start().serves)
    printed('--config', config)  # although the directory and the ports are in use
    node.stop()
    for flag in ('--partitions=1000', '--partitions=16', '--name=b', '--insecure',
                 '--cluster-key-file=/nonexistent', f'--client-auth-file={cluster.key()}',
                 f'--data-dir={config}', '--data-dir=/nonexistent/data',
                 '--listen-client=0.0.0.0:7401', '--listen-node=0.0.0.0:7501'):
        error = error_of('--print-config', '--config', config, flag)
        assert shoald('--config', config, flag).stderr.endswith(error), (flag, error)
