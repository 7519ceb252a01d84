# SPDX-License-Identifier: Apache-2.0
"""Several tokens share a cluster: their rights, their shares, their rates and their numbers."""
import contextlib
import json
import re
import time
import urllib.request

import pytest

from harness.cluster import Client, Refused, free_port, refused, shoal, shoald, wait_until
from harness.loops import wait_current
from harness.node_client import NodeClient
from harness.python_client import shoal as package
from harness.tokens import Tokens, needs, start_with

WAIT = {'wait_ms': 60000}
SHORTER_THAN_DEBT_MS = 10000  # a client cannot wait until 250 reads are paid for, at 20 a second
COMMANDS = (('reload',), ('repair',), ('pace', 'gentle'), ('hold', 0, {'plan': True}),
            ('region', {'action': 'copies', 'name': 'default', 'copies': 1}, {'plan': True, 'force': True}))


def start(cluster, names='a', shop=(), **settings):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('shop', 'admin', exact_bucket='shop', **dict(shop))
    tokens.make('blog', 'write', 'blog')
    return start_with(cluster, names, tokens, **settings)


def is_allowed(client, command):
    try:
        client.call(*command)
    except Refused as error:
        return error.code != 'unauthorized'
    return True


def test_commands_to_the_cluster_need_a_token_for_all_of_it(cluster):
    (node,), tokens = start(cluster)
    tokens.make('compose-keys', 'admin', 'compose-keys')  # as older versions of shoal-secrets made it
    tokens.make('ops', 'operate')
    node.call('reload')
    with tokens.connect(node, 'shop') as shop:
        for command in COMMANDS:
            needs('bucket', shop.call, *command)
        shop.call('put', 'shop', 'k', b'v', {'force': True})
        needs('bucket', shop.call, 'get', 'shop2', 'k')
        assert shop.call('top')['clients'] is None
        assert shop.call('hello')['client'] == {'name': 'shop', 'allow': 'admin', 'buckets': ['shop'],
                                                'exact': 1}
    for name in 'compose-keys', 'ops':
        with tokens.connect(node, name) as client:
            assert all(is_allowed(client, command) for command in COMMANDS)


def test_an_operator_reads_no_data(cluster):
    (node,), tokens = start(cluster)
    tokens.make('ops', 'operate')
    node.call('reload')
    node.call('put', 'shop', 'secret', b'v')
    with tokens.connect(node, 'ops') as ops:
        for call in (('get', 'shop', 'secret'), ('register_get', 'shop', 'secret'), ('list', None),
                     ('scan', 'shop'), ('get_many', 'shop', ['secret'])):
            needs('read', ops.call, *call)
        needs('write', ops.call, 'drop', 'shop')
        needs('admin', ops.call, 'put', 'shop', 'k', b'v', {'force': True})
        top = ops.call('top')
        assert top['keys'] == [] and top['clients'], top
        wait_current([node])
        assert ops.call('status')['keys'] == 1
    owner, = node.call('locate', 'shop', 'secret')['owners']
    with Client(int(owner['address'].rpartition(':')[2])) as ops:  # each loop counts its own buckets
        ops.call('hello', {'token': tokens.tokens['ops']})
        assert ops.call('buckets')['buckets'][0]['keys'] == 1
    for flags, words in ((['--allow', 'operate', '--bucket', 'b'], 'takes no buckets'),
                         (['--requests-per-s', '0'], 'whole number'), (['--bytes-per-s', '1MB'], 'MiB')):
        made = shoald('--make-token', 'a', *flags)
        assert made.returncode != 0 and not made.stdout and words in made.stderr, made


def park(client, bucket, count):
    """Sends so many waits, and returns how many of them the node has kept."""
    for _ in range(count):
        client.send('get', bucket, 'k', WAIT)
    ping = client.send('ping')
    while (answer := client.receive())[0] != ping:
        assert answer[1].code == 'overloaded' and answer[1].details['retry_after_ms'] > 0, answer
        count -= 1
    return count


def test_one_token_leaves_waits_for_others_and_loses_its_own_when_revoked(cluster):
    (node,), tokens = start(cluster, waiting_requests_max=65)
    with (tokens.connect(node, 'shop') as one, tokens.connect(node, 'shop') as two,
          tokens.connect(node, 'blog') as blog):
        assert park(one, 'shop', 100) == 56
        node.call('reload')  # the token keeps what it holds
        assert park(two, 'shop', 100) == 0
        assert park(blog, 'blog', 4) == 4
        del tokens.lines['shop']
        tokens.write()
        node.call('reload')
        ping = one.send('ping')  # its answer follows theirs, so no time is measured
        answers = [one.receive() for _ in range(57)]
        assert answers[-1][0] == ping and {error.code for _, error in answers} == {'unauthorized'}
        assert 'revoked' in answers[0][1].message
        assert park(blog, 'blog', 100) == 52
        blog.send('hello', {'token': 'wrong'})
        assert {blog.receive()[1].code for _ in range(57)} == {'unauthorized'}


def test_one_connection_leaves_waits_for_others_without_tokens(cluster):
    node, = cluster.start('a', waiting_requests_max=65)
    with node.connect() as one, node.connect() as two:
        assert park(one, 'b', 100) == 56 and park(two, 'b', 4) == 4


def test_one_token_leaves_connections_for_others(cluster):
    (node,), tokens = start(cluster, connections_max=20, loops=1)
    with contextlib.ExitStack() as stack:
        def connect_all():
            for _ in range(20):
                client = stack.enter_context(Client(node.client_port))
                client.call('hello', {'token': tokens.tokens['shop']})
        error = refused('overloaded', "'shop' has its share", connect_all)
        assert error.details['retry_after_ms'] > 0
        stack.enter_context(tokens.connect(node, 'blog')).call('put', 'blog', 'k', b'v')

    def connects():
        with contextlib.suppress(Refused), tokens.connect(node, 'shop'):
            return True
    wait_until('room for the token', connects)


def test_one_token_leaves_pages_for_others(cluster):
    (node,), tokens = start(cluster, loops=1)
    with tokens.connect(node, 'shop') as shop:
        node.pause()  # so that it reads them all in one turn
        for _ in range(40):
            shop.send('list', 'shop')
        node.resume()
        errors = [answer for _, answer in (shop.receive() for _ in range(40)) if isinstance(answer, Refused)]
        assert len(errors) == 40 - 28 and '7/8' in errors[0].message, errors
        assert shop.call('list', 'shop')['entries'] == []


def admitted(client, requests):
    """How many are, and the seconds that this took."""
    begun = time.monotonic()
    answers = client.pipeline(requests)
    errors = [answer for answer in answers if isinstance(answer, Refused)]
    for error in errors:
        assert (error.code, error.details['reason']) == ('overloaded', 'rate_limit'), error
        assert error.details['retry_after_ms'] > 0 and not error.details.get('may_apply'), error
    return len(answers) - len(errors), time.monotonic() - begun


def metrics(port):
    with urllib.request.urlopen(f'http://127.0.0.1:{port}/metrics') as page:
        return page.read().decode()


def metric(port, name, token):
    found = re.search(rf'^shoal_token_{name}{{token="{token}"}} (\d+)', metrics(port), re.M)
    return found and int(found[1])


@pytest.mark.one_loop('the batch is split by loop, and the first parts may use up the rate')
def test_a_batch_past_the_rate_stores_the_keys_that_it_has_read(cluster):
    (node,), tokens = start(cluster, shop={'requests_per_s': 20})
    with package.Client(node.address, token=tokens.tokens['shop'], timeout_ms=SHORTER_THAN_DEBT_MS) as db:
        db.put_many('shop', {f'k{i}': 'v' for i in range(300)}, overwrite=True)
    results = node.call('get_many', 'shop', [f'k{i}' for i in range(300)])['results']
    assert [each['values'] for each in results] == [[b'v']] * 300
    with tokens.connect(node, 'shop') as shop:  # the reads and the writes are paid for afterwards
        answer, = shop.pipeline([('put', 'shop', 'unread', b'v')])
        assert isinstance(answer, Refused) and answer.details['retry_after_ms'] > 15000, answer


@pytest.mark.one_loop('the batch is split by loop, and the first parts may use up the rate')
def test_a_batch_of_the_node_js_client_makes_progress_past_the_rate(cluster):
    (node,), tokens = start(cluster, shop={'requests_per_s': 20})
    with NodeClient(node.address, token=tokens.tokens['shop'], timeout_ms=SHORTER_THAN_DEBT_MS) as db:
        db.ping()  # reads that wait for a connection may be split, and the second batch is then refused
        db.put_many('shop', [[f'k{i}', 'v'] for i in range(250)], overwrite=True)  # it reads 256 at a time
    results = node.call('get_many', 'shop', [f'k{i}' for i in range(250)])['results']
    assert [each['values'] for each in results] == [[b'v']] * 250


def test_a_rate_holds_for_all_loops_and_only_for_its_token(cluster):
    port = free_port()
    (node,), tokens = start(cluster, shop={'requests_per_s': 20}, loops=2, listen_admin=f'127.0.0.1:{port}')
    second = node.call('layout')['members'][0]['ports'][1]
    with tokens.connect(node, 'shop') as shop, tokens.connect(node, 'blog') as blog, Client(second) as other:
        count, seconds = admitted(shop, [('put', 'shop', f'k{i}', b'v') for i in range(200)])
        assert 20 <= count <= 21 + 20 * seconds
        assert admitted(blog, [('get', 'blog', 'k')] * 200)[0] == 200
        assert len(node.call('list', 'shop')['entries']) == count
        wait_current([node])
        assert metric(port, 'limited_total', 'shop') == 200 - count
        assert metric(port, 'requests_total', 'shop') == 200 and metric(port, 'errors_total', 'shop') == 0
        wait_until('a turn', lambda: admitted(shop, [('get_many', 'shop', ['k'] * 1000)])[0])
        other.call('hello', {'token': tokens.tokens['shop']})

        def is_in_debt():
            answer, = other.pipeline([('get', 'shop', 'k')])
            return isinstance(answer, Refused) and answer.details['retry_after_ms'] > 5000
        wait_until('the other loop to learn of the batch', is_in_debt)
        assert shop.call('ping', {'backup_done': True}) == {}
        tokens.lines['shop'] = tokens.lines['shop'].replace('requests_per_s=20', 'bytes_per_s=10KiB')
        tokens.write()
        node.call('reload')
        node.call('put', 'shop', 'large', bytes(1 << 20))
        shop.call('get', 'shop', 'large')
        assert refused('overloaded', '10240 bytes', shop.call, 'get', 'shop', 'k')
        needs('bucket', blog.call, 'get', 'shop', 'k')
        wait_current([node])
        assert metric(port, 'errors_total', 'blog') == 1
        sent, received = (metric(port, f'{way}_bytes_total', 'shop') for way in ('sent', 'received'))
        assert sent > 1 << 20 > received
        for number in range(110):
            tokens.lines[number] = f'many{number} read {number:064}\n'
        tokens.write()
        node.call('reload')
        wait_current([node])
        assert metric(port, 'connections', 'other.tokens') == 0
        assert not re.search(r'(?m)^shoal_backup_age_seconds \d', metrics(port))
        assert metric(port, 'connections', 'many96') == 0 and metric(port, 'connections', 'many97') is None


def test_clients_wait_for_their_turn(cluster):
    (node,), tokens = start(cluster, shop={'requests_per_s': 400})
    rows = [[f'k{i}', 'v'] for i in range(600)]
    for connect in package.Client, NodeClient:
        with connect(node.address, token=tokens.tokens['shop']) as db:
            db.put_many('shop', rows)
            db.add('shop', 'count', 1)
    file = cluster.directory / 'rows'
    file.write_text('\n'.join(f'row{i}' for i in range(300)))
    said = shoal('load', 'shop', file, '--node', node.address, '--token-file', tokens.file('shop'))
    assert said.returncode == 0 and said.stdout.startswith('300 stored'), said
    assert node.call('get', 'shop', 'count')['values'] == [b'2']
    assert len(node.call('get', 'shop', 'k599')['values']) == 2


def test_the_tool_shows_what_holds_for_a_team(cluster):
    (node,), tokens = start(cluster)

    def tool(name, *words):
        return shoal(*words, '--node', node.address, '--token-file', tokens.file(name))

    tokens.make('late', 'read')
    node.settings['[bucket shop]\nsorted'] = 'true'
    node.write_config()
    assert tool('chief', 'reload').stdout == 'a: took the changed token file; applied bucket\n'
    assert not node.call('reload')['tokens_changed']
    for bucket in 'shop', 'shop-old':
        node.call('put', bucket, 'k', b'v')
    assert 'shop  (sorted = true)' in tool('shop', 'buckets').stdout
    assert tool('shop', 'list', 'blog').stderr.endswith('after 0 keys\n')
    directory = cluster.directory / 'backups'
    for name in 'chief', 'shop':
        assert tool(name, 'backup', directory).returncode == 0
    assert tool('chief', 'restore', directory, '--bucket', 'shop-old').stdout.startswith('backup 1 ')


def test_buckets_are_listed_with_sizes_rates_and_settings(cluster):
    nodes, tokens = start(cluster, 'abcd', loops=2)
    node = nodes[0]
    node.call('put_many', 'shop', [[f'k{i}', bytes(1000)] for i in range(500)], {'w': 3})
    node.call('delete_many', 'shop', [f'k{i}' for i in range(100)], {'w': 3})
    node.call('put', 'blog\n', 'k', b'v', {'w': 3})
    node.call('register_put', 'blog\n', 'r', b'v')

    def ask(name, *flags):
        said = shoal('buckets', '--node', node.address, '--token-file', tokens.file(name), *flags)
        assert said.returncode == 0, said
        return said.stdout

    def sizes():
        rows = json.loads(ask('chief', '--json'))['buckets']
        return [(row['keys'], row['registers']) for row in rows] == [(400, 0), (1, 1)] and rows
    shop, _ = wait_until('all copies', sizes)
    assert 400000 < shop['bytes'] < 500000, shop
    node.call('get_many', 'shop', ['k'] * 1000)
    assert json.loads(ask('shop', '--json'))['buckets'][0]['gets_per_s'] > 0
    shown = ask('blog')
    assert 'estimates' in shown and 'blog\\x0a' in shown and 'shop' not in shown, shown
    node.stop()
    node.settings.update({'[bucket empty]\nw': 'all', 'lww': 'true'})
    node.start()
    nodes[3].kill()
    wait_until('the node', node.serves)
    shown = ask('chief')
    assert re.search(r'0.0  empty  \(w = all, lww = true\)', shown) and ' shop\n' in shown, shown
