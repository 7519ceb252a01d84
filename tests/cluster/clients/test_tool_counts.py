# SPDX-License-Identifier: Apache-2.0
"""The counts and exit codes of load, import, export and drop equal what is in the cluster."""
import itertools
import json
import queue
import signal
import subprocess

import pytest

from harness.client_rules import behind_proxies
from harness.cluster import TOOL, environment, refused, wait_until, wait_whole
from harness.exports import contents, export_of, fill, imported, tool
from harness.node_client import NodeClient
from harness.proxy import DIFFERS, Proxy
from harness.python_client import shoal
from harness.tokens import start_with_tokens

FULL = ['disk_full', 'make room', {'may_apply': False}]
LATE = ['timeout', 'late', {'may_apply': True}]


class Choosy:
    """Faults for a Proxy: `choose` gets the parameters of each request of one method."""

    def __init__(self, proxy, method, choose):
        self.proxy, self.method, self.choose = proxy, method, choose
        proxy.faults = self

    def get(self, method):
        return self.choose(*self.proxy.heard(method)[-1]) if method == self.method else None


def count(node, bucket='b'):
    return int(tool(node, 'list', bucket, '--count').stdout)


def loaded(node, text, *flags, code=0):
    """The counts that are not 0."""
    report = json.loads(tool(node, 'load', 'b', '-', '--json', *flags, stdin=text, code=code).stdout)
    return {name: report[name] for name in ('stored', 'replaced', 'failed', 'uncertain') if report[name]}


def started(node, *arguments):
    return subprocess.Popen([*TOOL, '--node', node.address, *map(str, arguments)], env=environment(),
                            text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))


def test_load_counts_each_key_once(cluster):
    node, = cluster.start('a', partitions=16)
    keys = ''.join(f'k{i};v\n' for i in range(1000))
    assert loaded(node, keys + 'filler;v\n' * 131072 + keys, code=2) == {'stored': 1001, 'replaced': 132071}
    assert count(node) == 1001
    assert loaded(node, 'a;1\na;2\n', '--sibling') == {'stored': 2}
    assert loaded(node, 'z;1\nz;2\n', '--lww', code=2) == {'stored': 1, 'replaced': 1}


def test_load_repeats_what_may_pass_and_counts_what_does_not(cluster):
    node, = cluster.start('a', partitions=16)
    proxy = Proxy(node, splits=True)

    def answer_is_lost(bucket, key, value, options):
        if not options.get('retry'):
            node.call('put', bucket, key, value, options)
            return LATE
    Choosy(proxy, 'put', answer_is_lost)
    assert loaded(proxy, 'a;1\nb;2\n', '--sibling', '--no-route') == {'stored': 2}
    assert len(contents([node])) == 2
    Choosy(proxy, 'put', lambda bucket, key, *_: {b'full': FULL, b'late': LATE}.get(key))
    assert loaded(proxy, 'full;1\nfull;2\nlate;3\nc;4\n', '--no-route', '--retry-seconds', 1,
                  code=2) == {'stored': 1, 'failed': 3, 'uncertain': 1}
    assert count(node) == 3
    proxy.faults, proxy.requests = {'put': LATE}, []
    done = tool(proxy, 'load', 'b', '-', '--no-route', '--retry-seconds', 0, '--depth', 16, code=2,
                stdin=''.join(f'k{i};v\n' for i in range(500)))
    assert done.stdout.startswith('0 stored') and 'stopped early' in done.stdout, done
    assert len(proxy.heard('put')) < 100


def test_long_jobs_wait_until_the_nodes_have_made_room(cluster):
    node, = cluster.start('a', partitions=16)
    proxy, backups = Proxy(node, splits=True), cluster.directory / 'backups'
    Choosy(proxy, 'put', lambda *_: len(proxy.heard('put')) % 3 != 0 and FULL)
    assert loaded(proxy, 'k;v\n', '--no-route') == {'stored': 1}
    tool(node, 'backup', backups)
    node.call('drop', 'b')
    assert 'disk_full' in tool(proxy, 'restore', backups, '--no-route').stderr and count(node) == 1
    node.call('drop', 'b')
    proxy.faults = {'put': FULL}
    assert 'disk_full' in tool(proxy, 'restore', backups, '--no-route', '--retry-seconds', 1, code=2).stderr


def test_an_interrupted_command_says_what_it_did(cluster):
    node, = cluster.start('a', partitions=16)
    proxy, path, running = Proxy(node, splits=True), cluster.directory / 'file', queue.Queue()
    rows = ''.join(f'k{i};v\n' for i in range(1500))
    export = export_of(*((f'k{i}', {'value': 'x'}, {'value': 'y'}) for i in range(1500)))
    for command, text, number in ('load b', rows, signal.SIGINT), ('import', export, signal.SIGTERM):
        node.call('drop', 'b')
        path.write_text(text)
        attempts = itertools.count()  # the tool retries if the proxy is slow
        Choosy(proxy, 'put', lambda bucket, key, value, _: (
            key == b'k100' and value != b'x' and next(attempts) == 0 and running.get().send_signal(number)))
        with started(proxy, *command.split(), path, '--no-route', '--json') as process:
            running.put(process)
            report = json.loads(process.stdout.read())
        assert process.returncode == -number and not report['complete'], report
        assert 100 < report['stored'] == count(node) < 1500, report
    assert len(contents([node])) == 2 * report['stored']

    before = count(node) + loaded(node, rows.replace('k', 'more'))['stored']
    Choosy(proxy, 'drop', lambda *_: running.get().send_signal(signal.SIGINT))
    with started(proxy, 'drop', 'b', '--no-route') as process:
        running.put(process)
        said = process.stdout.read()
    assert said == f'{before - count(node)} keys dropped; stopped early\n' and count(node) > 0, said


def test_drop_says_at_least_if_an_answer_was_lost(cluster):
    node, = cluster.start('a', partitions=16)
    proxy = Proxy(node)

    def first_answer_is_lost(bucket, _):
        if len(proxy.heard('drop')) == 1:
            assert node.call('drop', bucket, {'limit': 10})['dropped'] == 10
            return LATE
    fill(node, 30)
    Choosy(proxy, 'drop', first_answer_is_lost)
    assert tool(proxy, 'drop', 'b', '--no-route').stdout == 'at least 20 keys dropped\n' and count(node) == 0
    fill(node, 1200)
    Choosy(proxy, 'drop', lambda _, options: LATE if options.get('cursor') else None)
    report = json.loads(tool(proxy, 'drop', 'b', '--no-route', '--json', '--retry-seconds', 0, code=2).stdout)
    assert report['dropped'] == 1200 - count(node) > 0 and report['at_least'] and report['error'], report


@pytest.mark.parametrize('options', [{'w': 'all'}, {'dw': 1}])
def test_a_drop_in_doubt_is_repeated_whatever_its_quorum(cluster, options):
    proxy, = behind_proxies(cluster, 'a')
    node = proxy.node
    with shoal.Client(proxy.address) as python, NodeClient(proxy.address) as node_js:
        flags = [f'--{name}={value}' for name, value in options.items()]
        for drop in (lambda: python.drop('b', **options), lambda: node_js.drop('b', **options),
                     lambda: tool(proxy, 'drop', 'b', '--no-route', '--retry-seconds', 0, *flags)):
            fill(node, 3)
            faults = [['unknown', 'lost', {'may_apply': True}]]
            Choosy(proxy, 'drop', lambda *_: faults and faults.pop())
            drop()
            assert not faults and count(node) == 0


def test_drop_deletes_before_it_lists_anything(cluster):
    node, = cluster.start('a', partitions=16)
    proxy = Proxy(node)
    listed = []
    fill(node, 1200)
    Choosy(proxy, 'drop', lambda *_: listed.extend(proxy.heard('list')))
    assert tool(proxy, 'drop', 'b', '--no-route').stdout == '1200 keys dropped\n' and not listed


def test_a_node_says_that_a_page_has_deletes_that_it_could_not_count(cluster):
    nodes = {node.name: node for node in cluster.start('abcd', partitions=16)}
    places = {key: nodes['a'].call('locate', 'b', key) for key in map(str, range(200))}
    keys = sorted(places, key=lambda key: places[key]['position'])
    node, away, _ = (nodes[owner['name']] for owner in places[keys[-1]]['owners'])
    # The drop can delete this key, and comes to it before the last one, which it cannot.
    first = next(key for key in keys if all(owner['name'] != away.name for owner in places[key]['owners']))
    for key in first, keys[-1]:
        node.call('put', 'b', key, 'v', {'pw': 3})
    assert node.call('drop', 'none')['uncounted'] is False
    away.kill()
    page = node.call('drop', 'b', {'pw': 3})
    assert page['uncounted'] and page['dropped'] == 1, page
    refused('unavailable', 'pw=3', node.call, 'drop', 'b', {'pw': 3, 'cursor': page['cursor']})


def test_a_cluster_imports_keys_that_concurrent_writes_took_past_its_limits(cluster):
    limits = {'partitions': 16, 'siblings_max': 5, 'value_bytes_max': 1024, 'object_bytes_max': 2048}
    nodes = cluster.start('ab', **limits)
    for node, other in nodes, reversed(nodes):
        other.stop()
        if not node.running():
            wait_until('it serves', node.start().serves)
        for key, value in [('many', 'v')] * 4 + [('large', bytes(1000))] * 2:
            wait_until('a put', lambda: node.call('put', 'b', key, value, {'w': 1}))
    nodes[0].start()
    wait_whole(nodes)
    text, before = tool(nodes[0], 'export').stdout, contents(nodes)
    assert len(before) == 12
    tool(nodes[0], 'drop', 'b')
    edited = ''.join(json.dumps({name: value for name, value in json.loads(line).items() if name != 'check'})
                     + '\n' for line in text.splitlines())
    assert imported(nodes[0], edited, code=2) == {'refused': 2} and contents(nodes) == []
    assert imported(nodes[0], text) == {'stored': 2} and contents(nodes) == before
    assert imported(nodes[0], text) == {'present': 2}

    strict, = cluster.start('x', **{**limits, 'siblings_max': 4})
    done = tool(strict, 'import', '-', stdin=text, code=2)
    assert '8 siblings, but siblings_max is 4' in done.stderr and done.stdout.startswith('1 stored'), done
    assert {each[1] for each in contents([strict])} == {b'large'}
    assert imported(strict, text, '--force') == {'stored': 1, 'present': 1} and contents([strict]) == before


@pytest.mark.timed
def test_the_largest_keys_are_exported_and_imported(cluster):
    """The node must get through this within the second for which the tool waits for a silent node."""
    node, = cluster.start('a', partitions=16, value_bytes_max='8 MiB')
    node.call('put', b'\xff' * 255, 'é' * 512, 'é' * (4 << 20))
    for number in range(100):
        node.call('put', 'b', 'k', bytes([number]), {'ttl_ms': number * 10**7})
    text, before = tool(node, 'export').stdout, contents([node])
    for bucket in b'\xff' * 255, 'b':
        node.call('drop', bucket)
    assert imported(node, text) == {'stored': 2}
    assert [each[:4] for each in contents([node])] == [each[:4] for each in before]


def test_only_an_admin_may_pass_the_limits(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    put = 'put', 'carts.a', 'k', bytes(2 << 20), {'force': True}
    with tokens.connect(node, 'app') as app, tokens.connect(node, 'chief') as chief:
        refused('unauthorized', "put with 'force'", app.call, *put)
        assert chief.call(*put)['siblings'] == 1


def test_an_import_leaves_no_refused_key_in_part(cluster):
    node, = cluster.start('a', partitions=16, siblings_max=3)
    proxy = Proxy(node, splits=True)
    values = [{'value': value} for value in 'xyz']
    node.call('put', 'b', 'old', 'other')
    assert imported(node, export_of(('old', *values)), code=2) == {'refused': 1}
    for fault, fate, left in (FULL, 'refused', 0), (LATE, 'uncertain', 2):
        # If a key seems to exist, each of its values needs a put.
        Choosy(proxy, 'put', lambda bucket, key, value, options:
               DIFFERS if 'whole' in options else key == b'new' and value == b'x' and fault)
        keys = [(f'{fate}{i}', *values) for i in range(20)]
        report = imported(proxy, export_of(('new', *values), *keys), '--no-route', '--retry-seconds', 0,
                          code=2)
        stored = [key for _, key, *_ in contents([node]) if key.startswith(fate.encode())]
        assert report[fate] == 1 and len(stored) == 3 * report.get('stored', 0), report
        assert len(node.call('get', 'b', 'new')['values']) == left
    assert node.call('get', 'b', 'old')['values'] == [b'other']
