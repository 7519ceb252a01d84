# SPDX-License-Identifier: Apache-2.0
"""The tool (and with it libshoal), both Python clients and Node.js verify every node, name the cause
of a failure, and never fall back to plain text."""
import asyncio
import contextlib
import json
import os
import pickle
import random
import socket
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest

from harness.certificates import Authority, openssl, use_tls
from harness.client_rules import CLIENTS
from harness.cluster import SLOW_S, environment, shoal as tool, wait_until, wait_whole
from harness.node_client import NodeClient
from harness.proxy import spawn
from harness.python_client import shoal

VALUE = 'large' * 100_000
NODE_JS = '''
import { Client } from %s;
const [nodes, options] = JSON.parse(process.argv[1]);
try {
  const db = new Client(nodes, { timeoutMs: 30000, ...options });
  for (let i = 0; i < 8; i++) await db.put('b', `k${i}`, 'large'.repeat(1e5), { overwrite: true });
  console.log(String((await db.get('b', 'k0')).values[0]) === 'large'.repeat(1e5) ? 'ok' : 'wrong');
} catch (error) {
  console.log(error.message);
}''' % json.dumps((CLIENTS / 'node/lib/client.js').resolve().as_uri())


def with_tool(nodes, variables, **settings):
    flags = [f'--{name.replace("_", "-")}={value}' for name, value in settings.items()]
    variables = {**variables, 'SHOAL_NODES': nodes}
    for i in range(8):
        done = tool('put', 'b', f'k{i}', '-', *flags, stdin=VALUE, variables=variables)
        if done.returncode != 0:
            return done.stderr
    return 'ok' if tool('get', 'b', 'k0', *flags, variables=variables).stdout == VALUE else 'wrong'


def with_python(nodes, _, **settings):
    try:
        with pickle.loads(pickle.dumps(shoal.Client(nodes, **settings))) as db:
            for i in range(8):
                db.put('b', f'k{i}', VALUE, overwrite=True)
            small = [db.get('b', 'none').values for _ in range(3)]
            return 'ok' if db.get('b', 'k0').values == [VALUE.encode()] and not any(small) else 'wrong'
    except (shoal.ShoalError, ValueError) as error:
        return str(error)


def with_asyncio(nodes, _, **settings):
    async def work():
        async with shoal.AsyncClient(nodes, **settings) as db:
            await asyncio.gather(*(db.put('b', f'k{i}', VALUE, overwrite=True) for i in range(8)))
            return 'ok' if (await db.get('b', 'k0')).values == [VALUE.encode()] else 'wrong'
    try:
        return asyncio.run(work())
    except (shoal.ShoalError, ValueError) as error:
        return str(error)


def with_node_js(nodes, variables, **settings):
    options = {name.split('_')[0] + name.split('_')[1].title(): str(value)
               for name, value in settings.items()}
    done = subprocess.run(['node', '--input-type=module', '-e', NODE_JS, json.dumps([nodes, options])],
                          text=True, capture_output=True, timeout=SLOW_S,
                          env={**environment(), **variables, 'NODE_TLS_REJECT_UNAUTHORIZED': '0'})
    return done.stdout.strip() or done.stderr


ALL = with_tool, with_python, with_asyncio, with_node_js


def expect(words, nodes, variables=None, **settings):
    """Clients that must fail try at the same time."""
    with mock.patch.dict(os.environ, variables or {}), ThreadPoolExecutor(1 if words == 'ok' else 4) as pool:
        said = list(pool.map(lambda client: client(nodes, variables or {}, **settings), ALL))
    assert all(each == 'ok' if words == 'ok' else words in each for each in said), (words, said)


@pytest.mark.nightly
def test_each_failure_names_its_cause(cluster):
    authority, other = Authority(cluster.directory), Authority(cluster.directory)
    own, ca = authority.issue(), authority.file
    nodes = [cluster.add(name, **settings).start() for name, settings in {
        'plain': {},
        'optional': {**authority.issue('DNS:db.test').settings, 'tls': 'optional'},
        'expired': authority.issue(days=-1).settings,
        'mutual': {**Authority(cluster.directory, authority).issue().settings, 'tls_client_ca_file': ca},
    }.items()]
    use_tls(nodes[3], authority.context(own))
    for node in nodes[0], nodes[1], nodes[3]:
        wait_until('it serves', node.serves)
    wait_until('it has noticed', lambda: 'expired at' in nodes[2].log())
    plain, optional, expired, mutual = (f'shoals://{node.address}' for node in nodes)

    expect('does not use TLS', plain, ca_file=ca)
    assert 'TLS is off on this node' in nodes[0].log()
    expect('requires TLS', nodes[3].address)
    expect('another name than 127.0.0.1', optional, ca_file=ca)
    expect('another name than other.test', optional, ca_file=ca, server_name='other.test')
    expect('unknown authority', optional, ca_file=other.file, server_name='db.test')
    expect('unknown authority', optional, server_name='db.test')
    assert 'certificate-lacks-name name=127.0.0.1' in nodes[1].log()
    assert nodes[0].status()['keys'] == nodes[1].status()['keys'] == 0
    expect('has expired', expired, ca_file=ca)
    expect('requires a client certificate', mutual, ca_file=ca)
    for node, reason in (plain, 'tls'), (nodes[3].address, 'tls'), (expired, 'certificate'):
        assert f'"reason":"{reason}"' in tool('get', 'b', 'k', '--json', '--node', node).stdout
    expect('does not match', mutual, ca_file=ca, certificate_file=own.file, key_file=other.key)
    expect('holds no certificate', mutual, ca_file=own.key)
    expect('ok', nodes[1].address, ca_file=ca, server_name='db.test')
    saved = cluster.directory / 'saved.pem'
    saved.write_bytes(b'\xef\xbb\xbf' + ca.read_bytes().replace(b'\n', b'\r\n').rstrip())
    expect('ok', mutual, {'SHOAL_CA_FILE': str(saved), 'SHOAL_CERTIFICATE_FILE': str(own.file),
                          'SHOAL_KEY_FILE': str(own.key)})


@pytest.mark.nightly
def test_all_clients_take_the_same_files(cluster):
    root = Authority(cluster.directory)
    middle = Authority(cluster.directory, root)
    own = middle.issue()
    node = cluster.add('a', tls_client_ca_file=root.file, **middle.issue('DNS:db.test').settings).start()
    wait_until('it serves', lambda: 'info serving' in node.log())
    ca, chain, key = root.file.read_bytes(), own.file.read_bytes(), own.key.read_bytes()
    bundle = openssl('crl2pkcs7', '-nocrl', '-certfile', root.file)

    def given(words, authorities, certificate):
        (cluster.directory / 'ca').write_bytes(authorities)
        (cluster.directory / 'own').write_bytes(certificate)
        expect(words, node.address, ca_file=cluster.directory / 'ca',
               certificate_file=cluster.directory / 'own', server_name='db.test.')

    given('ok', openssl('x509', '-addtrust', 'serverAuth', '-trustout', stdin=ca), chain.strip() + key)
    given('ok', middle.file.read_bytes().replace(b'\n', b'\r'),
          b'\xef\xbb\xbf' + (key + chain).replace(b'\n', b' \r\n  '))
    with mock.patch.dict(os.__dict__):  # as on other systems than Linux
        del os.memfd_create
        (cluster.directory / 'glued').write_bytes(chain.strip() + key)
        (cluster.directory / 'key first').write_bytes(key.strip() + chain)
        for files in (*({'certificate_file': cluster.directory / it} for it in ('own', 'glued', 'key first')),
                      {'certificate_file': own.file, 'key_file': own.key}):
            assert with_python(node.address, {}, ca_file=root.file, server_name='db.test', **files) == 'ok'
    given(' has a',  # a certificate that is refused
          openssl('x509', '-addreject', 'serverAuth', '-trustout', stdin=ca), chain + key)
    for words, authorities in (('PKCS #7', bundle), ('PKCS #7', bundle.replace(b'PKCS7', b'CERTIFICATE')),
                               ('PKCS #7', openssl('pkcs7', '-outform', 'DER', stdin=bundle)),
                               ('convert it to PEM', openssl('x509', '-outform', 'DER', stdin=ca)),
                               ('damaged or cut off', ca + ca[:-100]), ('is empty', b'')):
        given(words, authorities, chain + key)
    for words, certificate in (
            ('with a passphrase', chain + openssl('pkey', '-aes128', '-passout', 'pass:secret', stdin=key)),
            (' key ', chain + key[:-60]), ('no complete private key', chain),
            ('for another purpose', root.issue(purpose='serverAuth').joined()),
            ('refused our certificate: it has expired', root.issue(days=-1).joined())):
        given(words, ca, certificate)


def test_node_js_trusts_an_intermediate_authority_without_its_root_and_siblings(cluster):
    root = Authority(cluster.directory)
    middle, sibling = Authority(cluster.directory, root), Authority(cluster.directory, root)
    node = cluster.add('a', **middle.issue().settings).start()
    wait_until('it serves', lambda: 'info serving' in node.log())
    assert with_node_js(node.address, {}, ca_file=middle.file) == 'ok'
    assert 'unknown authority' in with_node_js(node.address, {}, ca_file=sibling.file)


@pytest.mark.nightly
def test_nodes_from_the_layout_are_verified_under_their_own_names(cluster):
    """Node c has a valid certificate for the name of the first node, but not for its own."""
    authority = Authority(cluster.directory)
    nodes = cluster.add_group('abc', tls='optional')
    for node, names in zip(nodes, ('DNS:localhost,IP:127.0.0.1', 'IP:127.0.0.1', 'DNS:localhost')):
        node.settings.update(authority.issue(names).settings)
        node.start()
    wait_whole(nodes)
    expect('ok', f'shoals://localhost:{nodes[0].client_port}', {'SHOAL_CA_FILE': str(authority.file)})
    with shoal.Client.from_url(f'shoals://{nodes[0].address}', ca_file=authority.file) as db:
        wait_until('b is used, and c is refused',
                   lambda: [db.put('b', random.randbytes(4), 'v') for _ in range(9)]
                   and nodes[1].status()['tls']['connections'] and 'code=tls ' in nodes[2].log())
        assert [nodes[2].status()['tls'][name] for name in ('connections', 'plain_connections')] == [0, 1]


@pytest.mark.nightly
def test_a_running_cluster_switches_without_a_failed_request(cluster):
    authority = Authority(cluster.directory)
    nodes = cluster.start('abc')
    addresses = [node.address for node in nodes]

    def roll(db, **settings):
        def write():
            count = 0
            while not over:
                db.put('b', f'k{count % 50}', 'v', overwrite=True)
                count += 1
            return count

        over = False
        with db, ThreadPoolExecutor(1) as pool:
            writing = pool.submit(write)
            try:
                for node in nodes:
                    node.stop()
                    node.settings.update(settings)
                    use_tls(node.start(), authority.context())
                    wait_whole(nodes)
            finally:
                over = True
            assert writing.result() > 0

    roll(shoal.Client(addresses), tls='optional', **authority.issue().settings)
    wait_until('no plain connection remains',
               lambda: not any(node.status()['tls']['plain_connections'] for node in nodes))
    roll(shoal.Client(addresses, ca_file=authority.file), tls='required')
    health = tool('health', '--node', addresses[0],
                  variables={'SHOAL_TLS': 'required', 'SHOAL_CA_FILE': str(authority.file)})
    assert health.returncode == 0, health


def test_a_slow_handshake_is_not_begun_anew(cluster):
    """Each new attempt would give a busy node one more handshake to compute."""
    def relay(source, target):
        with contextlib.suppress(OSError), source, target:
            while data := source.recv(1 << 16):
                target.sendall(data)

    def accept(listener):
        with contextlib.suppress(OSError):
            while near := listener.accept()[0]:
                accepted.append(near)
                far = socket.create_connection(('127.0.0.1', node.client_port))
                threading.Timer(4, spawn, (relay, near, far)).start()  # plain connections get 3 s
                spawn(relay, far, near)

    authority, accepted = Authority(cluster.directory), []
    with socket.create_server(('127.0.0.1', 0)) as listener, ThreadPoolExecutor() as pool:
        address = f'127.0.0.1:{listener.getsockname()[1]}'
        node, = cluster.start('a', loops=1, tls='optional', advertise_client=address,
                              **authority.issue().settings)
        spawn(accept, listener)
        with shoal.Client(address, ca_file=authority.file) as python, \
                NodeClient(address, ca_file=str(authority.file)) as node_js:
            assert all(pool.map(lambda db: db.ping(), (python, node_js))) and len(accepted) == 2
