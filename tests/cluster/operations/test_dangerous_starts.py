# SPDX-License-Identifier: Apache-2.0
"""A node or a gateway does not start where it would leak tokens or lose data, unless that is accepted."""
import subprocess

import pytest

from harness.certificates import Authority
from harness.cluster import (SHOALD, SLOW_S, environment, free_port, mounted, obey_modes, refused, shoal,
                             shoald, wait_until)
from harness.gateway import Gateway, Http
from harness.reloading import reload
from harness.tokens import Tokens, start_with

pytestmark = pytest.mark.quick

PLAIN = 'tokens would travel in plain text'
KEY = '/v1/keys/b/k'
UNSET = {'SHOAL_ACCEPT': ''}  # The harness accepts lasting_store otherwise.


@pytest.fixture
def tokens(cluster):
    made = Tokens(cluster)
    made.make('chief', 'admin')
    return made


@pytest.fixture
def memory(cluster):
    with mounted(cluster.directory / 'memory', '-t', 'tmpfs', 'tmpfs') as path:
        yield path


def why_not(node, *flags, **options):
    done = shoald('--config', node.write_config(), *flags, **options)
    assert done.returncode == 1, done
    return done.stderr


@pytest.mark.parametrize('port', ['listen_client', 'listen_internal'])
def test_tokens_beyond_loopback_need_tls_or_consent(cluster, tokens, port):
    node = cluster.add('a', client_auth_file=tokens.path, client_open='true')
    node.settings[port] = f'0.0.0.0:{free_port()}'
    issued = Authority(cluster.directory).issue()
    certificate = [f'--tls-certificate-file={issued.file}', f'--tls-key-file={issued.key}']
    for flags, variables, remedy in (([], UNSET, 'set accept = tls'),
                                     ([*certificate, '--tls=off'], UNSET, 'set accept = tls'),
                                     (['--accept=tokens'], {}, 'add --accept tls'),
                                     ([], {'SHOAL_ACCEPT': 'seeds'}, 'SHOAL_ACCEPT by tls')):
        for action in [], ['--print-config']:
            said = why_not(node, *flags, *action, variables=variables)
            assert f'{port} = 0.0.0.0' in said and PLAIN in said and remedy in said, said
    assert not node.data.exists()
    for flags, variables in ((certificate, {}), ([*certificate, '--tls=optional'], {}),
                             (['--accept=tls'], {}), ([], {'SHOAL_ACCEPT': 'seeds,tls'}),
                             (['--accept=zones'], {'SHOAL_UNDER_COMPOSE': '1'}),
                             (['--client-auth-file='], {}),
                             ([f'--{port.replace("_", "-")}=127.0.0.2:{free_port()}'], {})):
        done = shoald('--config', node.write_config(), '--print-config', *flags, variables=variables)
        assert done.returncode == 0, done


def test_a_reload_keeps_the_consent_that_the_next_start_needs(cluster, tokens):
    node, = cluster.add_group('a', client_auth_file=tokens.path, accept=['lasting_store', 'tls'])
    node.settings['listen_client'] = f'0.0.0.0:{node.client_port}'
    node.accepted, node.token = '', tokens.tokens['chief']
    wait_until('it serves', node.start().serves)
    refused('refused', PLAIN, lambda: reload(node, accept='lasting_store'))
    assert reload(node, accept='tls')['applied'] == ['accept']


def test_a_gateway_beyond_loopback_needs_tls_or_consent(cluster, tokens):
    (node,), _ = start_with(cluster, 'a', tokens)
    away, token = cluster.add('away'), tokens.tokens['chief']
    for flags in ['--http'], ['--redis'], ['--http', f'127.0.0.1:{free_port()}', '--redis']:
        done = shoal('gateway', '--node', away.address, *flags, f'0.0.0.0:{free_port()}')
        assert done.returncode == 2 and PLAIN in done.stderr and '--accept tls' in done.stderr, done
    insecure = Gateway(cluster, [node, away], '--insecure', host='0.0.0.0').start(ready=False)
    assert insecure.wait_ended() == 2 and PLAIN in insecure.log()
    assert 'only the word tls' in shoal('gateway', '--node', away.address, '--accept', 'tokens').stderr

    Gateway(cluster, [node], '--accept', 'tls', host='0.0.0.0').start().http(token)(404, 'GET', KEY)
    composed = Gateway(cluster, [node], host='0.0.0.0')
    composed.variables['SHOAL_UNDER_COMPOSE'] = '1'
    composed.start().http(token)(404, 'GET', KEY)
    authority = Authority(cluster.directory)
    issued, context = authority.issue(), authority.context()
    Gateway(cluster, [node], '--serve-certificate-file', issued.file, '--serve-key-file', issued.key,
            host='0.0.0.0').start(context).http(token, context)(404, 'GET', KEY)


def test_only_a_first_start_is_refused_in_memory(cluster, memory):
    node, = cluster.add_group('a', data_dir=memory / 'a')
    for _ in range(2):  # A refused start must not count as the first.
        said = why_not(node, variables=UNSET)
        assert 'lies in memory (tmpfs)' in said and 'set accept = lasting_store' in said, said
    wait_until('it serves', node.start().serves)
    node.call('put', 'b', 'k', 'v')
    node.stop()
    node.accepted = ''
    wait_until('it serves again', node.start().serves)
    assert node.call('get', 'b', 'k')['values'] == [b'v']
    node.stop()


@pytest.mark.parametrize('part, loops', [('store', 1), ('store/loop1', 2)])
def test_a_part_of_the_store_in_memory_is_refused_too(cluster, memory, part, loops):
    node = cluster.add('a', loops=loops)
    (node.data / part).parent.mkdir(parents=True)
    (node.data / part).symlink_to(memory)
    assert 'its data will be lost' in why_not(node, variables=UNSET)


def test_a_throwaway_cluster_runs_in_memory_whatever_else_its_user_accepts(memory, tokens):
    flags = [SHOALD, '--throwaway', '--until-eof', '--port=0', '--http-port=0', '--client-open',
             '--client-auth-file', tokens.path, '--accept=tls']
    with subprocess.Popen(flags, env={**environment(), **UNSET, 'TMPDIR': str(memory)}, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        port = int(process.stdout.readline().rpartition(':')[2])
        Http(port, tokens.tokens['chief'])(404, 'GET', KEY)
        process.communicate(timeout=SLOW_S)
    assert process.returncode == 0


def test_a_copy_one_level_too_deep_is_named_and_serves_once_it_is_moved(cluster):
    node, = cluster.start('a')
    node.call('put', 'b', 'k', 'v')
    node.stop()
    moved = node.data.rename(node.directory / 'moved')
    node.data.mkdir()
    subprocess.run(['cp', '-a', moved, node.data], check=True)
    for flags in [], [], ['--print-config']:
        assert 'its folder moved has one' in why_not(node, *flags)
    subprocess.run('mv moved/* .', shell=True, cwd=node.data, check=True)
    subprocess.run(['cp', '-a', moved, node.data], check=True)  # Beside an identity, it does no harm.
    wait_until('it serves', node.start().serves)
    assert node.call('get', 'b', 'k')['values'] == [b'v']


def test_a_closed_folder_could_be_such_a_copy(cluster):
    node = cluster.add('a')
    (node.data / 'other/identity').mkdir(parents=True)
    (node.data / 'notes').touch()
    for name in 'lost+found', '.snapshots', 'copied':
        (node.data / name).mkdir(mode=0o400)
    assert 'may not look into its folder copied' in why_not(node, prepare=obey_modes)
    (node.data / 'copied').rmdir()
    done = shoald('--config', node.write_config(), '--print-config', prepare=obey_modes)
    assert done.returncode == 0, done
