# SPDX-License-Identifier: Apache-2.0
"""Clients that keep running use renewed certificates and authorities."""
import contextlib
import itertools
import json
import random
import re
import subprocess
import threading
import time
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.certificates import Authority, connect, replace, use_tls
from harness.client_rules import CLIENTS
from harness.cluster import SHOAL, SLOW_S, TOOL, environment, free_port, refused, wait_until, wait_whole
from harness.python_client import shoal

LIFETIME_S = int(SLOW_S / 2)  # of each certificate; one round must take less
NODE_JS = '''
import { Client } from %s;
import { createInterface } from 'node:readline';
const db = new Client(undefined, { caFile: 'ca.pem', certificateFile: 'own.pem', timeoutMs: 20000 });
process.chdir('/');
let count = 0;
for await (const _ of createInterface({ input: process.stdin })) {
  console.log(await db.put('b', `js${count++}`, 'v').then(() => 'ok', (error) => error.message));
}''' % json.dumps((CLIENTS / 'node/lib/client.js').resolve().as_uri())


@contextlib.contextmanager
def clients(directory, nodes):
    """For libshoal, Python and Node.js, a function that writes once and returns 'ok' or the error.
    They use ca.pem and own.pem, by names that are relative to the directory."""
    addresses = ','.join(node.address for node in nodes)

    def ask(process):
        print('--requests 1 --mode insert --json --timeout-ms 20000', file=process.stdin, flush=True)
        return process.stdout.readline().strip()

    def with_libshoal():
        errors = json.loads(ask(tool))['all']['errors']
        return str(errors) if errors else 'ok'

    def with_python():
        try:
            db.put('b', random.randbytes(8), 'v')
            return 'ok'
        except shoal.ShoalError as error:
            return str(error)

    with contextlib.ExitStack() as stack:
        tool, node_js = (stack.enter_context(subprocess.Popen(
            command, cwd=directory, env={**environment(), 'SHOAL_NODES': addresses}, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)) for command in (
                [*TOOL, 'bench', '--runs', '--ca-file=ca.pem', '--certificate-file=own.pem'],
                ['node', '--input-type=module', '-e', NODE_JS]))
        stack.callback(node_js.kill)
        with contextlib.chdir(directory):
            db = stack.enter_context(
                shoal.Client(addresses, ca_file='ca.pem', certificate_file='own.pem'))
        yield with_libshoal, with_python, lambda: ask(node_js)


def shown(node):
    with node.connect() as client:
        return client.socket.getpeercert()['subject'][0][0][1]


@pytest.mark.nightly
def test_no_request_fails_while_all_certificates_last_seconds(cluster):
    """Each round replaces the authority by the steps of deploy/manual/operate/tls.md, and restarts a node."""
    ca, own, live = (cluster.directory / f'{name}.pem' for name in ('ca', 'own', 'live'))
    nodes = cluster.add_group('abc', tls_certificate_file=live, tls_client_ca_file=ca)
    over, said = threading.Event(), {}

    def renew(*old):
        new = Authority(cluster.directory, seconds=LIFETIME_S)
        of_nodes, of_clients = (new.issue(seconds=LIFETIME_S, purpose=purpose)
                                for purpose in ('serverAuth', 'clientAuth'))
        replace(ca, b''.join(each.file.read_bytes() for each in (*old, new)))
        replace(live, of_nodes.joined())
        for node in nodes:
            use_tls(node, new.context(of_clients))
            if old:
                wait_until('it has the new files', lambda n=node: shown(n) == of_nodes.file.stem)
        replace(own, of_clients.joined())
        return new

    def load(write):
        while not over.wait(0.02):
            said.setdefault(write, []).append(write())

    def wait_for_writes():
        before = {write: len(said.get(write, ())) for write in writers}
        wait_until('all clients write', lambda: all(len(said.get(it, ())) > before[it] + 2 for it in writers))

    first = authority = renew()
    for node in nodes:
        node.start()
    wait_whole(nodes)
    with clients(cluster.directory, nodes) as writers, ThreadPoolExecutor(len(writers)) as pool:
        loads = [pool.submit(load, write) for write in writers]
        try:
            late = 0  # rounds since the first certificates have expired
            for node in itertools.cycle(nodes):
                late += time.time() > first.ends + 1
                authority = renew(authority)
                node.stop()
                node.start()
                wait_whole(nodes)
                wait_for_writes()
                if late == len(nodes):
                    break
        finally:
            over.set()
        for each in loads:
            each.result(SLOW_S)
    assert {answer for answers in said.values() for answer in answers} == {'ok'}, [
        set(answers) for answers in said.values()]


def test_clients_keep_their_files_while_the_changed_ones_are_unusable(cluster):
    authority, other = Authority(cluster.directory), Authority(cluster.directory)
    issued, renewed = authority.issue(), other.issue()
    replace(cluster.directory / 'ca.pem', authority.file.read_bytes())
    own = replace(cluster.directory / 'own.pem', issued.joined())
    node = cluster.add('a', tls_client_ca_file=authority.file, **issued.settings)
    wait_until('it serves', use_tls(node.start(), authority.context(issued)).serves)

    def restart(trusted, shown_by_us):
        node.stop()
        node.settings['tls_client_ca_file'] = trusted.file
        wait_until('it serves', use_tls(node.start(), authority.context(shown_by_us)).serves)

    with clients(cluster.directory, [node]) as writers:
        assert [write() for write in writers] == ['ok'] * 3
        replace(own, renewed.file.read_bytes() + issued.key.read_bytes())
        restart(authority, issued)
        for write in writers:
            wait_until('it uses the old files', lambda w=write: w() == 'ok')
        restart(other, renewed)
        for write in writers[1:]:  # bench prints only the codes of errors
            wait_until('it says why', lambda w=write: 'changed files cannot be used: the key in' in w())
        replace(own, renewed.joined())
        for write in writers:
            wait_until('it uses the new files', lambda w=write: w() == 'ok')


def test_a_renewal_must_not_lose_its_intermediate_authority(cluster):
    root, other_root = Authority(cluster.directory), Authority(cluster.directory)
    upper, sibling = Authority(cluster.directory, root), Authority(cluster.directory, root)
    lower = Authority(cluster.directory, upper)

    def install(issuer, *chain):
        made = issuer.issue()
        own = made.file.read_bytes().removesuffix(issuer.file.read_bytes())
        replace(live, own + b''.join(each.file.read_bytes() for each in chain) + made.key.read_bytes())
        return made.file.stem

    live = cluster.directory / 'live.pem'
    trust = root.context()
    trust.load_verify_locations(other_root.file)
    in_use = install(lower, lower, upper)
    node = use_tls(cluster.add('a', tls_certificate_file=live).start(), trust)
    wait_until('it serves', node.serves)
    for issuer, chain, missing in ((lower, [], lower), (lower, [lower], upper), (sibling, [], sibling),
                                   (other_root, [], other_root)):
        install(issuer, *chain)
        refused('refused', f"lacks the authority '{missing.file.stem}'", node.call, 'reload')
        assert shown(node) == in_use
    for issuer, *chain in ((sibling, sibling), (root,), (upper, upper), (other_root, other_root), (root,)):
        in_use = install(issuer, *chain)
        node.call('reload')
        assert shown(node) == in_use


def test_an_address_that_is_given_as_a_name_gets_a_warning(cluster):
    root = Authority(cluster.directory)
    live = replace(cluster.directory / 'live.pem', root.issue('DNS:127.0.0.1').joined())
    node = cluster.add('a', tls_certificate_file=live, tls='optional').start()
    wait_until('it serves', node.serves)
    for names in 'IP:127.0.0.1,DNS:127.0.0.1', 'IP:127.0.0.1,DNS:192.0.2.7':
        replace(live, root.issue(names).joined())
        node.call('reload')
    warned = re.findall(r'certificate-lacks-name name=(\S+) .*subjectAltName=IP:', node.log())
    assert warned[0] == '127.0.0.1' and set(warned[1:]) == {'192.0.2.7'}, node.log()


def test_a_name_that_is_only_the_common_name_gets_a_warning(cluster):
    issued = Authority(cluster.directory).issue('IP:127.0.0.1')
    name = issued.file.stem  # also its common name
    node = cluster.add('a', **issued.settings, tls='optional', advertise_client=f'{name}:7401').start()
    wait_until('it warns', lambda: f'subjectAltName=DNS:{name}' in node.log())
    wait_until('it serves, and so handles SIGTERM', node.serves)


def test_the_gateway_judges_a_renewal_as_a_node_does(cluster):
    root = Authority(cluster.directory)
    first, last = root.issue(), root.issue('IP:127.0.0.1')
    live, log = replace(cluster.directory / 'live.pem', first.joined()), cluster.directory / 'gateway.log'
    node, port = cluster.start('a')[0], free_port()
    served = types.SimpleNamespace(connect=lambda: connect(port, root.context()))
    with log.open('w') as errors, subprocess.Popen(
            [SHOAL, 'gateway', '--node', node.address, f'--redis=127.0.0.1:{port}',
             f'--serve-certificate-file={live}'], env=environment(), stdout=errors, stderr=errors) as gateway:
        try:
            wait_until('it serves', lambda: shown(served))
            for bad, words in ((Authority(cluster.directory, root, -60).issue(), 'expired at'),
                               (root.issue('DNS:localhost,DNS:127.0.0.1'), 'lacks the name 127.0.0.1')):
                replace(live, bad.joined())
                wait_until('it says why', lambda w=words: w in log.read_text())
                assert shown(served) == first.file.stem
            replace(live, last.joined())
            wait_until('it takes a good one', lambda: shown(served) == last.file.stem)
        finally:
            gateway.terminate()
    assert gateway.returncode == 0, log.read_text()
