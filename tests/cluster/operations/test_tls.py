# SPDX-License-Identifier: Apache-2.0
"""TLS on the client port and the admin port: other people's clients, renewal, causes and limits."""
import contextlib
import http.client
import json
import pathlib
import random
import shutil
import signal
import socket
import ssl
import subprocess
import time
import urllib.request

import pytest

from harness.certificates import DAY_S, Authority, connect, openssl, replace, use_tls
from harness.client_rules import CACHE
from harness.cluster import (SLOW_S, Client, Refused, environment, free_block, free_port, not_installed,
                             refused, shoal, shoald, wait_until)

HERE = pathlib.Path(__file__).resolve().parent
PING = b'\x94\x00\x07\xa4ping\x90'


def start(cluster, authority, own=None, **settings):
    """One node. Its certificate comes from an intermediate authority."""
    port = free_port()
    issued = Authority(cluster.directory, authority).issue()
    node = cluster.add('a', listen_admin=f'127.0.0.1:{port}', **{**issued.settings, **settings})
    node.admin_port = port
    wait_until('it serves', use_tls(node.start(), authority.context(own)).serves)
    return node


def fetch(node, path, context=None):
    web = (http.client.HTTPSConnection('127.0.0.1', node.admin_port, context=context, timeout=SLOW_S)
           if context else http.client.HTTPConnection('127.0.0.1', node.admin_port, timeout=SLOW_S))
    with contextlib.closing(web):
        web.request('GET', path)
        answer = web.getresponse()
        return answer.status, answer.read().decode()


def test_openssl_speaks_both_versions_and_plain_text_is_told_why_not(cluster):
    authority = Authority(cluster.directory)
    node = start(cluster, authority)

    def s_client(*flags):  # the node closes the connection after the garbage
        return subprocess.run(['openssl', 's_client', '-connect', node.address, '-CAfile', authority.file,
                               '-verify_return_error', '-verify_ip', '127.0.0.1', '-quiet', *flags],
                              input=PING + b'\xc1', capture_output=True, timeout=SLOW_S)

    for version in '-tls1_3', '-tls1_2':
        done = s_client(version)
        assert done.returncode == 0 and done.stdout.startswith(b'\x94\x01\x07\xc0'), done
    assert b'protocol version' in s_client('-tls1_1', '-cipher', 'ALL:@SECLEVEL=0').stderr
    with Client(node.client_port) as client:
        refused('refused', 'requires TLS', client.call, 'put', 'b', 'plain', 'v')
    assert node.call('get', 'b', 'plain')['values'] == []
    for value in random.randbytes(100000), random.randbytes(1 << 20):  # sealed at once, and from the queue
        node.call('put', 'b', 'large', value, {'overwrite': True})
        assert all(got['values'] == [value] for got in node.client.pipeline([('get', 'b', 'large')] * 20))
    assert fetch(node, '/metrics') == (403, 'Forbidden\nthis page requires TLS: use https://\n')
    assert fetch(node, '/', authority.context())[0] == fetch(node, '/readyz')[0] == 200


def test_go_and_prometheus_need_no_help(cluster):
    authority = Authority(cluster.directory)
    node = start(cluster, authority)
    said = subprocess.run(['go', 'run', HERE / 'tls_client.go', node.address, authority.file], text=True,
                          capture_output=True, timeout=4 * SLOW_S,
                          env={**environment(), 'GOCACHE': str(CACHE / 'go')})
    assert said.stdout == '304 940107c0\n303 940107c0\n', said
    if not shutil.which('prometheus'):
        raise not_installed('needs prometheus')
    web, config = f'127.0.0.1:{free_port()}', cluster.directory / 'prometheus.yml'
    config.write_text(json.dumps({'scrape_configs': [{
        'job_name': 'shoal', 'scrape_interval': '1s', 'scheme': 'https',
        'tls_config': {'ca_file': str(authority.file)},
        'static_configs': [{'targets': [f'127.0.0.1:{node.admin_port}']}]}]}))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with subprocess.Popen(['prometheus', f'--config.file={config}', f'--web.listen-address={web}',
                           f'--storage.tsdb.path={cluster.directory}/tsdb'], stderr=subprocess.DEVNULL) as it:
        try:
            found = wait_until('it has scraped', lambda: json.load(opener.open(
                f'http://{web}/api/v1/query?query=shoal_tls_certificate_days_left'))['data']['result'])
        finally:
            it.kill()
    assert 89.9 < float(found[0]['value'][1]) <= 90, found


def test_promtool_accepts_the_metrics_but_for_names_that_were_released(cluster):
    if not shutil.which('promtool'):
        raise not_installed('needs promtool')
    authority = Authority(cluster.directory)
    text = fetch(start(cluster, authority), '/metrics', authority.context())[1]
    said = subprocess.run(['promtool', 'check', 'metrics'], input=text, text=True, capture_output=True,
                          timeout=SLOW_S)
    successors = {'shoal_tls_certificate_days_left': 'shoal_tls_certificate_remaining_seconds',
                  'shoal_counter_folds_total': 'shoal_share_folds_total'}
    assert {line.split()[0] for line in (said.stdout + said.stderr).splitlines()} == set(successors), said
    assert all(f'\n{name} ' in text for name in successors.values())


def test_clients_must_show_a_certificate_and_probes_need_none(cluster):
    authority = Authority(cluster.directory)
    own = authority.issue()
    node = start(cluster, authority, own, tls_client_ca_file=authority.file)
    for shown, alert in ((None, 'CERTIFICATE_REQUIRED'), (authority.issue(days=-1), 'CERTIFICATE_EXPIRED'),
                         (Authority(cluster.directory).issue(), 'UNKNOWN_CA')):
        with connect(node.client_port, authority.context(shown)) as client:
            try:
                raise AssertionError(client.receive())
            except ssl.SSLError as error:
                assert alert in error.reason, error
    assert 'it showed no client certificate' in node.log()
    assert fetch(node, '/status', authority.context())[0] == 403
    assert fetch(node, '/readyz', authority.context())[0] == 200
    assert 'shoal_tls_handshake_failures_total 3\n' in fetch(node, '/metrics', authority.context(own))[1]


def test_optional_serves_both_kinds_and_counts_them_over_all_loops(cluster):
    authority = Authority(cluster.directory)
    port = free_block(4)
    node = start(cluster, authority, tls='optional', loops=2, loop_port_step=1,
                 listen_client=f'127.0.0.1:{port}', listen_node=f'127.0.0.1:{port + 2}')

    def counts():
        return [node.status()['tls'][name] for name in ('connections', 'plain_connections')]

    with Client(port) as first, Client(port + 1) as second, connect(port + 1, authority.context()) as third:
        first.call('put', 'b', 'k', 'v')
        assert second.call('get', 'b', 'k')['values'] == third.call('get', 'b', 'k')['values'] == [b'v']
        wait_until('all are counted', lambda: counts() == [2, 2])
        assert 'shoal_plain_connections 2\n' in fetch(node, '/metrics')[1]
    wait_until('no plain one remains', lambda: counts() == [1, 0])
    said = shoal('status', '--node', node.address, '--ca-file', authority.file).stdout
    assert 'and 0 plain ones; the certificate has 89 days left' in said, said


def test_a_renewed_certificate_is_taken_and_a_bad_one_is_not(cluster):
    authority = Authority(cluster.directory)
    live = cluster.directory / 'live'
    live.mkdir()

    def install(certificate, key=None):  # as certbot does
        for name, target in ('fullchain.pem', certificate.file), ('privkey.pem', key or certificate.key):
            (live / 'new').symlink_to(target)
            (live / 'new').rename(live / name)

    def shown():
        with node.connect() as client:
            return client.socket.getpeercert()['subject'][0][0][1]

    first, second, third = (authority.issue(days=days) for days in (10, 20, 30))
    install(first)
    node = start(cluster, authority, tls_certificate_file=live / 'fullchain.pem',
                 tls_key_file=live / 'privkey.pem')
    kept = node.client
    install(second)
    wait_until('it is taken without a signal', lambda: shown() == second.file.stem)
    for bad, words in (((third, first.key), 'does not match'), ((authority.issue(days=-1),), 'expired at')):
        install(*bad)
        node.process.send_signal(signal.SIGHUP)
        wait_until('status says why', lambda w=words: w in (node.status()['tls']['error'] or ''))
        assert words in node.log() and shown() == second.file.stem
    assert 'shoal_tls_certificate_unusable 1\n' in fetch(node, '/metrics', authority.context())[1]
    install(third)
    node.call('reload')
    assert shown() == third.file.stem
    wait_until('status is clean', lambda: node.status()['tls']['error'] is None)
    assert node.status()['tls']['days_left'] == 29 and node.client is kept


def test_a_renewal_is_judged_as_clients_will(cluster):
    root = Authority(cluster.directory)
    names = 'IP:127.0.0.1,DNS:db.test,DNS:unused.test'
    live = replace(cluster.directory / 'live.pem', root.issue(names).joined())
    node = start(cluster, root, tls_certificate_file=live, tls_key_file=None)
    context = root.context()
    with context.wrap_socket(socket.create_connection(('127.0.0.1', node.client_port), SLOW_S),
                             server_hostname='db.test') as named:
        named.sendall(PING)
        assert named.recv(1)
    ended, early, ending = (Authority(cluster.directory, root, seconds)
                            for seconds in (-60, (3600, 7200), DAY_S))
    no_authority = Authority(cluster.directory, root)
    no_authority.file, no_authority.key = (leaf := root.issue()).file, leaf.key
    for bad, words in ((ended.issue(names), f"the authority '{ended.file.stem}' in {live} expired at"),
                       (early.issue(names), 'is not valid before'),
                       (no_authority.issue(names), 'invalid CA certificate'),
                       (root.issue(names, purpose='clientAuth'), 'serverAuth'),
                       (root.issue('DNS:db.test'), 'lacks the name 127.0.0.1'),
                       (root.issue('IP:127.0.0.1'), 'lacks the name db.test')):
        replace(live, bad.joined())
        refused('refused', words, node.call, 'reload')
        with node.connect() as client:
            client.call('ping')
    assert fetch(node, '/readyz')[0] == 200

    # An unused name may go, and a certificate beside the chain does not count.
    replace(live, ending.issue('IP:127.0.0.1,DNS:db.test').joined() + ended.file.read_bytes())
    node.call('reload')
    shown = dict(line.split() for line in fetch(node, '/metrics', context)[1].splitlines()
                 if line.startswith('shoal_tls_certificate'))
    assert DAY_S - 3600 < int(shown['shoal_tls_certificate_remaining_seconds']) <= DAY_S, shown
    assert abs(int(shown['shoal_tls_certificate_lifetime_seconds']) - DAY_S - 3600) <= 1, shown
    assert wait_until('status has it', lambda: (tls := node.status()['tls'])['days_left'] <= 1 and tls)[
        'overdue'] is False
    replace(live, root.issue(names, seconds=(-DAY_S, 3600)).joined())
    wait_until('one at the end of its life is overdue', lambda: node.status()['tls']['overdue'])


def test_a_chain_ends_at_an_authority_of_the_system(cluster):
    """Public chains go on to an old root, which clients ignore also after it has expired."""
    root, old = Authority(cluster.directory), Authority(cluster.directory)
    crossed = old.cross_sign(root, (-2 * DAY_S, -DAY_S))
    live = replace(cluster.directory / 'live.pem', root.issue().joined() + crossed)
    system = cluster.directory / 'system'
    system.mkdir()
    node = cluster.add('a', tls_certificate_file=live)
    node.variables['SSL_CERT_DIR'] = str(system)
    wait_until('it serves', use_tls(node.start(), root.context()).serves)
    refused('refused', 'expired at', node.call, 'reload')
    shutil.copy(root.file, system)
    openssl('rehash', system)
    node.call('reload')


def test_a_node_whose_certificate_has_expired_is_not_ready(cluster):
    root = Authority(cluster.directory)
    live = replace(cluster.directory / 'live.pem', Authority(cluster.directory, root, 3).issue().joined())
    required, optional = nodes = [cluster.add(
        mode, tls=mode, tls_certificate_file=live, listen_admin=f'127.0.0.1:{free_port()}').start()
        for mode in ('required', 'optional')]
    for node in nodes:
        node.admin_port = int(node.settings['listen_admin'].rpartition(':')[2])
    wait_until('it says why', lambda: 'expired at' in fetch(required, '/readyz')[1])
    assert [fetch(required, path)[0] for path in ('/readyz', '/caught-up', '/healthz')] == [503, 503, 200]
    wait_until('the other serves', lambda: optional.serves() and optional.status()['tls']['error'])
    assert fetch(optional, '/readyz')[0] == 200
    # OpenSSL 4 still accepts a certificate during its last second.
    wait_until('a client refuses it', lambda: 'has expired' in shoal(
        'status', '--node', optional.address, '--ca-file', root.file).stderr)
    wait_until('it knows that a TLS client cannot', lambda: fetch(optional, '/readyz')[0] == 503)
    health = shoal('health', '--node', optional.address)
    assert health.returncode != 0 and 'expired at' in health.stdout, health
    replace(live, root.issue('DNS:other.test').joined())  # better than an expired one
    wait_until('both are ready', lambda: all(fetch(node, '/readyz')[0] == 200 for node in nodes))


def test_the_proxy_protocol_is_named(cluster):
    node = start(cluster, Authority(cluster.directory))
    for header in b'PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n', b'\r\n\r\n\0\r\nQUIT\n\x20\0\0\0':
        for port in node.client_port, node.admin_port:
            with socket.create_connection(('127.0.0.1', port), SLOW_S) as balancer:
                balancer.sendall(header + b'\x16\x03\x01')
                assert b'PROXY protocol' in balancer.recv(4096)
    wait_until('it is logged', lambda: node.log().count('PROXY protocol') >= 2)
    assert 'shoals://' not in node.log()


def test_files_as_people_save_them_work_or_name_the_cause(cluster):
    authority = Authority(cluster.directory)
    issued = Authority(cluster.directory, authority).issue()
    chain, key = issued.file.read_bytes(), issued.key.read_bytes()
    path, bom = cluster.directory / 'saved.pem', b'\xef\xbb\xbf'
    locked = openssl('pkey', '-aes128', '-passout', 'pass:secret', stdin=key)

    def check(*flags):
        return shoald('--print-config', '--insecure', '--data-dir', cluster.directory / 'data', *flags)

    for text, words in (
            (bom + (chain + key).replace(b'\n', b'\r\n').rstrip(), ''), (key.rstrip() + bom + chain, ''),
            (b'my note\n' + (chain + key).replace(b'\n', b'  \n    '), ''),
            (b'', 'is empty'), (key, 'holds no certificate'), (chain, 'no complete private key'),
            (key + chain[:-200], 'damaged or cut off'), (chain + locked, 'passphrase'),
            (chain + authority.key.read_bytes(), 'does not match'), (bytes(2 << 20), 'larger than 1 MiB'),
            ((chain + key).decode().encode('utf-16'), 'UTF-16'),
            (openssl('crl2pkcs7', '-nocrl', '-certfile', issued.file) + key, 'PKCS #7'),
            (openssl('x509', '-outform', 'DER', stdin=chain), 'convert it to PEM')):
        path.write_bytes(text)
        done = check('--tls-certificate-file', path)
        assert done.returncode == bool(words) and words in done.stderr, (words, done.stderr)
    assert 'No such file' in check('--tls-certificate-file', path.with_name('none')).stderr
    assert 'not a regular file' in check('--tls-certificate-file', cluster.directory).stderr
    assert 'needs tls_certificate_file' in check('--tls', 'optional').stderr
    assert 'needs tls_certificate_file' in check('--tls-client-ca-file', authority.file).stderr


@pytest.mark.timed
def test_requests_that_lay_unread_in_a_stall_do_not_age_later_ones(cluster):
    node = start(cluster, Authority(cluster.directory))
    node.pause()
    for _ in range(5):
        node.client.send('put', 'b', 'late', 'v', {'timeout_ms': 200})
    time.sleep(0.6)  # the stall
    node.resume()
    answers = [node.client.receive()[1] for _ in range(5)]
    assert all(isinstance(answer, Refused) for answer in answers[:4]), answers
    node.call('put', 'b', 'fresh', 'v', {'timeout_ms': 500})


@pytest.mark.nightly
def test_handshakes_and_connections_keep_to_their_limits(cluster):
    authority = Authority(cluster.directory)
    node = start(cluster, authority, memory_max='48 MiB')
    context, crowd = authority.context(), []
    with contextlib.ExitStack() as stack:
        silent = stack.enter_context(socket.create_connection(('127.0.0.1', node.client_port), SLOW_S))
        for _ in range(20):
            stalled = stack.enter_context(socket.create_connection(('127.0.0.1', node.client_port), SLOW_S))
            stalled.sendall(b'\x16\x03\x01\x02\x00\x01')
        node.call('ping')
        before = node.status()['memory_bytes']
        try:
            while len(crowd) < 400:
                crowd.append(stack.enter_context(connect(node.client_port, context)))
                crowd[-1].call('ping')
        except Refused as error:
            assert error.code == 'overloaded' and 'memory_max' in error.message, error
        assert 150 < len(crowd) < 250, len(crowd)
        wait_until('the status has the remedy', lambda: any(
            'refuse' in each['text'] and 'raise its memory_max' in each['text']
            for each in node.status()['advice']))
        assert 'delays its TLS handshake while others wait' in node.log()
        assert node.status()['memory_bytes'] > before + (6 << 20)
        assert silent.recv(1) == b''
        assert 'has not completed a TLS handshake in 10 s' in node.log()
        crowd[0].call('ping')


def test_no_handshake_is_computed_for_a_client_that_has_left(cluster):
    authority = Authority(cluster.directory)
    node = start(cluster, authority)
    outgoing = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        authority.context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname='127.0.0.1').do_handshake()
    hello = outgoing.read()
    with contextlib.ExitStack() as stack:
        node.pause()
        crowd = [stack.enter_context(socket.create_connection(('127.0.0.1', node.client_port), SLOW_S))
                 for _ in range(20)]
        staying, *leaving = crowd
        for client in crowd:
            client.sendall(hello)
        for client in leaving:
            client.shutdown(socket.SHUT_WR)
        node.resume()
        assert [client.recv(1) for client in leaving] == [b''] * len(leaving)
        assert staying.recv(1) == b'\x16'
    node.call('ping')
