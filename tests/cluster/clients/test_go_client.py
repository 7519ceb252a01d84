# SPDX-License-Identifier: Apache-2.0
"""The Go client: its own tests with the race detector, its README, and what needs a special cluster.
The tables that all clients share have a test for Go in their own files."""
import contextlib
import functools
import os
import pathlib
import random
import re
import select
import subprocess
import time

import pytest

from harness.certificates import Authority, replace, use_tls
from harness.client_rules import LICENCE, behind_proxies, execute
from harness.cluster import SLOW_S, environment, wait_delivered, wait_whole
from harness.go_client import PACKAGE, driver, go, run_own_tests
from harness.tokens import start_with_tokens
from harness.ways import Go

LONG_S = int(os.environ.get('SOAK_SECONDS', 0))  # set by tests/cluster/soak


@contextlib.contextmanager
def opened(url):
    with contextlib.closing(Go()) as way:
        way('open', url, '', {})
        yield way


@pytest.mark.parametrize('folder', ['', 'tests'])
def test_its_own_tests_pass_without_a_race_or_a_leak(folder):
    assert run_own_tests(folder=folder).endswith('PASS\n')


def test_it_has_the_licence():
    assert (PACKAGE / 'LICENSE').read_text() == LICENCE


@pytest.mark.nightly
def test_a_module_outside_the_checkout_follows_the_readme(cluster):
    node, = cluster.start('a')
    module, readme = cluster.directory / 'shop', (PACKAGE / 'README.md').read_text()
    module.mkdir()
    go(module, 'mod', 'init', 'shop')
    for command in re.findall(r'^    ((?:mkdir|cp|go) .*)', readme, re.M):
        execute(module, 'sh', '-c', command.replace('CLONE', str(PACKAGE.parents[2])))
    program, shop, registry, test = re.findall(r'```go\n(.*?)```', readme, re.S)
    (module / 'main.go').write_text(program.replace('127.0.0.1:7401', node.address))
    for name, text in ('shop', shop), ('registry', registry):
        (module / name).mkdir()
        (module / name / 'main.go').write_text(text.replace('127.0.0.1:7401', node.address))
    (module / 'main_test.go').write_text(test)
    go(module, 'mod', 'tidy')
    assert go(module, 'run', '.') == re.search(r'// (\[.*\n)', program)[1]
    assert go(module, 'run', './shop') == '4 3\n'
    assert go(module, 'run', './registry') == 'map[web/1:10.0.0.1:80]\nmap[]\n'
    go(module, 'test', '-vet=off', '.')
    go(module, 'mod', 'verify')


def test_a_refusal_names_the_token_file_that_could_not_be_used(cluster, monkeypatch):
    monkeypatch.setattr('harness.ways.environment', lambda: {**environment(), 'SHOAL_TOKEN_FILE': 'missing'})
    (node,), tokens = start_with_tokens(cluster, 'a')
    token = tokens.tokens['app']
    with opened(f'shoal://{token}@{node.address}') as way:
        assert way('put', 'carts.eu', 'k', {}).code == 'ok'
        assert way('put', 'other', 'k', {}).code == 'unauthorized'
        way('open', f'shoal://{node.address}', '', {})
        assert 'SHOAL_TOKEN_FILE: open missing' in way('put', 'carts.eu', 'k', {}).message


def test_tls_with_a_name_and_a_renewed_authority(cluster, monkeypatch):
    authority, trusted = Authority(cluster.directory), cluster.directory / 'trusted.pem'
    node = use_tls(cluster.add_group('a', **authority.issue().settings)[0], authority.context())
    node.start()
    wait_whole([node])
    replace(trusted, Authority(cluster.directory).file.read_bytes())
    monkeypatch.setattr('harness.ways.environment', lambda: {**environment(), 'SHOAL_CA_FILE': str(trusted)})
    with opened(f'shoals://localhost:{node.client_port}?timeout_ms=30000') as way:
        assert way('put', 'b', 'k', {}).code == 'unreachable'
        replace(trusted, authority.file.read_bytes())
        assert way('put', 'b', 'k', {}).code == 'ok'
        for url, words in (f'shoal://{node.address}', 'TLS'), (f'shoals://{node.address}', 'certificate'):
            replace(trusted, Authority(cluster.directory).file.read_bytes())
            way('open', url, '', {})
            assert words in way('get', 'b', 'k', {}).message


def test_it_reads_the_pem_files_that_openssl_reads(cluster, monkeypatch):
    def marked(*flags):
        return execute(cluster.directory, 'openssl', 'x509', '-in', authority.file, '-trustout', *flags)

    authority, trusted = Authority(cluster.directory), cluster.directory / 'trusted.pem'
    issued, joined = authority.issue().settings, cluster.directory / 'joined.pem'
    node = use_tls(cluster.add_group('a', **issued)[0], authority.context())
    node.start()
    wait_whole([node])
    joined.write_text(''.join(pathlib.Path(issued[name]).read_text().strip()
                              for name in ('tls_certificate_file', 'tls_key_file')))
    monkeypatch.setattr('harness.ways.environment', lambda: {
        **environment(), 'SHOAL_CA_FILE': str(trusted), 'SHOAL_CERTIFICATE_FILE': str(joined)})
    other = Authority(cluster.directory).file.read_text().strip()
    for flags, code in [([], 'ok'), (['-addtrust', 'serverAuth', '-setalias', 'root'], 'ok'),
                        (['-addreject', 'serverAuth'], 'unreachable'),
                        (['-addtrust', 'emailProtection'], 'unreachable')]:
        trusted.write_text(other + marked(*flags))
        with opened(f'shoals://localhost:{node.client_port}?timeout_ms=30000') as way:
            assert way('get', 'b', 'k', {}).code == code, flags


def transferred(node):
    """What the driver's transactions have added to b/k, and to b/a."""
    return [int(node.call('register_get', 'b', key)['value'] or 0) for key in 'ka']


@pytest.mark.parametrize('call, is_killed', [('commit', False), ('commit', True), ('transact', False)])
def test_a_commit_whose_answer_is_lost_counts_once(cluster, call, is_killed):
    def lose_first_answer(proxy, result):
        if 'versions' in result and not losers:
            losers.append(proxy)
            if is_killed:
                proxy.node.kill()
            raise ConnectionResetError  # The proxy passes no further answer on this connection.

    proxies, losers = behind_proxies(cluster), []
    for proxy in proxies:
        proxy.edit = functools.partial(lose_first_answer, proxy)
    with opened(f'shoal://{",".join(proxy.address for proxy in proxies)}?timeout_ms=30000') as way:
        assert way(call, 'b', 'k', {}).code == 'ok'
    others = [proxy for proxy in proxies if proxy not in losers]
    first = losers[0].heard('register_commit')[0][-1]
    repeats = [options for proxy in others for _, options in proxy.heard('register_commit')]
    assert repeats and all(each['retry'] and each['request_id'] == first['request_id'] for each in repeats)
    assert transferred(others[0].node) == [1, -1]


def test_transact_does_not_plan_again_after_a_commit_that_may_apply(cluster):
    proxy, = behind_proxies(cluster, 'a')
    proxy.faults['register_commit'] = ['timeout', 'too slow', {'may_apply': True}]
    with opened(f'shoal://{proxy.address}?timeout_ms=30000') as way:
        assert (way('transact', 'b', 'k', {}).code, way.may_apply) == ('timeout', True)
    assert len(proxy.heard('register_snapshot')) == len(proxy.heard('register_commit')) == 1


def test_nothing_is_lost_or_counted_twice_while_nodes_fail(cluster):
    def ask(line):
        print(line, file=service.stdin, flush=True)
        assert select.select([service.stdout], [], [], 2 * SLOW_S)[0], line
        assert service.stdout.readline() == 'ok\n'

    nodes = cluster.start('abc', loops=1, partitions=16)
    command = [driver(), 'soak', f'shoal://{nodes[0].address}']
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env=environment()) as service, contextlib.ExitStack() as stack:
        stack.callback(service.kill)
        ask('progress')
        kinds = ('kill', 'start'), ('pause', 'resume')
        faults, end = [(node, *kind) for node, kind in zip(nodes, kinds)], time.monotonic() + LONG_S
        while faults:
            victim, begin, undo = faults.pop()
            getattr(victim, begin)()
            ask('progress')
            getattr(victim, undo)()
            wait_whole(nodes)
            if time.monotonic() < end:
                faults.append((random.choice(nodes), *random.choice(kinds)))
        wait_delivered(nodes)
        ask('check')
