# SPDX-License-Identifier: Apache-2.0
"""list, drop, locate, export, import, tokens and monitoring cover registers."""
import json
import shutil
import time

from harness.admin import ask, metrics, start_with_admin
from harness.client_rules import CLIENTS, execute
from harness.cluster import refused, wait_until, wait_whole
from harness.exports import HOUR_MS, contents, imported, pages, tool
from harness.loops import add_with_loops, wait_current
from harness.proxy import Proxy
from harness.python_client import shoal
from harness.tokens import needs, start_with_tokens

LONGEST = b'\xff' * 255, b'\0' * 1024
HIGH = 1 << 40  # a version that a new cluster is far from
NODE_JS_LIST = """
import { Client } from './lib/client.js';
const db = new Client(process.argv[1]);
for await (const { key } of db.bucket('b').registers.list(JSON.parse(process.argv[2]))) console.log(`${key}`);
await db.close();
"""


def with_registers(nodes):
    wait_whole(nodes)
    wait_until('registers work', lambda: all('registers' in node.call('hello')['features'] for node in nodes))
    return nodes


def registers(nodes, bucket=None, return_body=True, **options):
    """The one map in `values`, by bucket and key."""
    entries = [entry for page in pages(nodes, bucket, registers=True, return_body=return_body, **options)
               for entry in page]
    found = {(entry['bucket'], entry['key']): value for entry in entries for value in entry['values']}
    assert len(found) == len(entries), entries
    return found


def put(node, *arguments):
    return node.call('register_put', *arguments)['version']


def get(node, key, bucket='b'):
    return node.call('register_get', bucket, key)


def put_and_expire(node, key, **options):
    version = put(node, 'b', key, 'brief', {'ttl_ms': 1, **options})
    passed = time.time() + 0.002  # a get would remove the value
    wait_until('it has expired', lambda: time.time() > passed)
    return version


def test_list_drop_and_locate_keep_the_two_kinds_of_key_apart(cluster):
    nodes = add_with_loops(cluster, [1, 2, 1, 2])
    for node in nodes:
        node.settings['partitions'] = 16
        node.start()
    node = with_registers(nodes)[1]
    names = [(b'b', b'k%d' % i) for i in range(30)] + [(b'bk', b'1'), LONGEST]
    live = {name: {'value': name[1], 'version': put(node, *name, name[1])} for name in names}
    live[b'b', b'lease'] = {'value': b'', 'version': put(node, 'b', 'lease', '', {'ttl_ms': HOUR_MS}),
                            'expires_ms': get(node, 'lease')['expires_ms']}
    last = {b'deleted': node.call('register_delete', 'b', 'deleted')['version'],
            b'expired': put_and_expire(node, 'expired')}
    dead = {(b'b', key): {'value': None, 'version': version} for key, version in last.items()}
    node.call('put', 'b', 'k1', 'plain')
    plain = contents(nodes)
    assert [each[:3] for each in plain] == [(b'b', b'k1', b'plain')]
    assert registers(nodes, limit=7) == live and registers(nodes, deleted=True) == live | dead
    assert len(registers(nodes, 'b', prefix='k1')) == 11 and list(registers(nodes, 'bk')) == [(b'bk', b'1')]
    bare = {name: {part: held[part] for part in held.keys() - {'value'}} for name, held in live.items()}
    assert registers(nodes, return_body=False, deleted=True) == bare | dead

    cursor = node.call('list', 'b', {'registers': True, 'limit': 1})['cursor']
    refused('bad_request', 'cursor', node.call, 'list', 'b', {'cursor': cursor})
    refused('bad_request', "'w'", node.call, 'drop', 'b', {'registers': True, 'w': 1})

    for key in 'k1', 'k2', 'k3', 'k4':  # a listing is in the order of the positions
        assert node.call('locate', 'b', key, {'registers': True})['position'] != \
            node.call('locate', 'b', key)['position']
    ring = sorted(live, key=lambda name: node.call('locate', *name, {'registers': True})['position'])
    assert list(registers(nodes)) == ring
    assert json.loads(tool(node, 'locate', 'b', 'k1', '--registers', '--json').stdout)['partition'] == \
        node.call('locate', 'b', 'k1', {'registers': True})['partition']

    assert tool(node, 'list', 'b', '--registers', '--prefix', 'l').stdout == 'lease\n'
    assert tool(node, 'drop', 'b', '--registers', '--prefix', 'k1').stdout == '11 registers dropped\n'
    assert contents(nodes) == plain and get(node, 'k1')['value'] is None
    done = tool(node, 'drop', 'b')
    assert done.stdout == '1 key dropped\n' and 'there are also registers' in done.stderr, done
    for prefix, left, code in ('k', True, 3), ('k1', False, 0):
        report = json.loads(tool(node, 'drop', 'b', '--prefix', prefix, '--json', code=code).stdout)
        assert (report['dropped'], report['registers_left']) == (0, left)
    for command, result, code in ('list', '', 0), ('drop', '0 keys dropped\n', 3):
        done = tool(node, command, 'b', code=code)
        assert done.stdout == result and f'--registers {command}s them' in done.stderr, done
    assert tool(node, 'drop', 'b', '--registers').stdout == '20 registers dropped\n'
    assert set(registers(nodes)) == {(b'bk', b'1'), LONGEST} and not tool(node, 'list', 'b').stderr


def test_registers_that_cannot_be_settled_stop_a_listing_but_no_export(cluster):
    a, b, c = with_registers(cluster.start('abc', partitions=16))
    names = [f'{i}-' + 'long' * 20 for i in range(3)]
    for name in names:
        put(a, 'b', name, 'v')
    a.call('put', 'b', 'plain', 'v', {'w': 3})
    wait_whole([a, b, c])
    a.kill()
    b.stop()  # It returns from a copy, so it does not vote on registers while a is away.
    shutil.copytree(b.data.rename(b.data.with_name('original')), b.data)
    b.start()
    found = wait_until('b lists', lambda: registers([c], 'b', deleted=True))
    assert [(held['value'], held['unsettled']) for held in found.values()] == [(b'v', True)] * 3
    listed = tool(c, 'list', 'b', '--registers', '--retry-seconds', '0', '--timeout-ms', '600', code=2)
    exported = tool(c, 'export', 'b', '--retry-seconds', '0', code=2)
    assert listed.stdout == '' and 'too few owners vote' in listed.stderr, listed
    assert sorted(tool(c, 'list', 'b', '--registers', '--r', '1').stdout.split()) == names
    for options in {'r': 1}, {'consistency': 'one'}:
        with shoal.Client(c.address) as db:
            assert sorted(entry.key.decode() for entry in db.bucket('b').registers.list(**options)) == names
        assert sorted(execute(CLIENTS / 'node', 'node', '--input-type=module', '-e', NODE_JS_LIST, c.address,
                              json.dumps(options)).split()) == names
    for name in names:
        assert f'"b" "{name}": unsettled' in exported.stderr
    assert 'the 3 registers named above' in exported.stderr
    assert json.loads(exported.stdout.splitlines()[-1])['keys'] == 4
    assert 'unsettled' not in tool(c, 'export', 'b', '--r', '1').stderr

    a.start()
    wait_until('they are settled', lambda: len(registers([c])) == 3)


def file_of(*lines):
    return ''.join(json.dumps(line) + '\n' for line in [{'shoal_export': 2}, *lines, {'end': True}])


def line_of(key, version, *values):
    return {'bucket': 'b', 'key': key, 'register_version': version, 'values': list(values)}


def test_an_import_is_above_the_versions_that_followed_the_export(cluster):
    nodes = old, new, newer = [cluster.add_group(name, partitions=16)[0].start() for name in 'abc']
    for node in nodes:
        with_registers([node])
    put(old, 'b', 'k', 'exported')
    put(old, 'b', 'high', 'exported', {'after_version': (1 << 52) - HIGH})
    text = tool(old, 'export').stdout
    a_year = 365 * 24 * 60 << 24  # of epochs
    latest = put(old, 'b', 'k', 'later', {'after_version': get(old, 'k')['version'] + a_year})
    for node in new, newer:  # the second import is also above what followed the first
        assert imported(node, text) == {'stored': 2}
        assert get(node, 'k')['version'] > latest
        assert get(node, 'high')['version'] > get(old, 'high')['version'] + 10 ** 9
        latest = put(node, 'b', 'k', 'later')


def test_versions_do_not_fall_after_an_import(cluster):
    source = cluster.add_group('abc', partitions=16)
    new, = cluster.add_group('x', partitions=16, value_bytes_max=1024, **{'[bucket b]\nttl_ms': HOUR_MS * 9})
    for node in *source, new:
        node.start()
    old = with_registers(source)[0]
    with_registers([new])
    old.call('put', 'b', 'count', 'plain')
    assert tool(old, 'export').stdout.startswith('{"shoal_export":1}\n')
    high = {'after_version': HIGH}
    put(old, 'b', 'count', '7', high)
    put(old, 'b', 'held', 'ann', {'ttl_ms': HOUR_MS, **high})
    put(old, *LONGEST, b'\xff', high)
    tokens = {'free': put(old, 'b', 'free', 'ann', high), 'lapsed': put_and_expire(old, 'lapsed', **high)}
    old.call('register_delete', 'b', 'free')
    before, text = registers(source), tool(old, 'export').stdout
    assert text.startswith('{"shoal_export":2}\n') and text.count('shoal_export') == 1
    assert tool(old, 'export', 'b', '--prefix', 'co').stdout.count('"key":"count"') == 2

    begun = time.monotonic()
    assert imported(new, text) == {'stored': 4, 'expired': 2}
    took_ms, after = (time.monotonic() - begun) * 1000, registers([new])
    assert contents([new]) == contents(source) and after.keys() == before.keys()
    for name, was in before.items():
        assert after[name]['value'] == was['value'] and after[name]['version'] > was['version']
        assert 0 <= after[name].get('expires_ms', 0) - was.get('expires_ms', 0) <= took_ms
    assert imported(new, text) == {'present': 4, 'expired': 2} and registers([new]) == after
    for key, token in tokens.items():
        assert put(new, 'b', key, 'bob', {'if_absent': True}) > token

    new.call('register_add', 'b', 'count', 1)
    put(new, 'b', 'held', 'bob')
    live = registers([new])
    assert imported(new, text) == {'present': 2, 'kept': 4} and registers([new]) == live
    assert imported(new, text, '--overwrite') == {'stored': 4, 'kept': 2}
    assert [get(new, key)['value'] for key in ('count', 'held', 'free')] == [b'7', b'ann', b'bob']
    assert get(new, 'count')['version'] > live[b'b', b'count']['version']

    edited = file_of(line_of('count', 1 << 52, {'value': '7'}), line_of('top', (1 << 52) + 1, {'value': ''}),
                     line_of('large', 1, {'value': 'v' * 2000}),
                     line_of('late', HIGH, {'value': '', 'expires_ms': 1}))
    assert imported(new, edited, code=2) == {'kept': 1, 'lower_versions': 1, 'refused': 2, 'expired': 1}
    assert 'fencing tokens are too low' in tool(new, 'import', '-', '--force', stdin=edited, code=2).stderr
    assert len(get(new, 'large')['value']) == 2000 and put(new, 'b', 'late', '', {'if_absent': True}) > HIGH
    for wrong, words in ((text.replace('"register_version":1', '"register_version":2'), 'checksum'),
                         *((file_of(line_of('k', version)), 'whole number')
                           for version in (0, 1.5, '1', 1 << 53)),
                         (file_of(line_of('k', 1, {'value': 'a'}, {'value': 'b'})), 'one value'),
                         (file_of(line_of('k', 1, {'value': 'a', 'lww': True})), 'lww')):
        assert words in tool(new, 'import', '-', stdin=wrong, code=2).stderr


class RefusingProxy(Proxy):
    """Refuses only the listings of registers."""
    refusal = None

    @property
    def faults(self):
        return {'list': self.refusal} if 'registers' in str(self.requests[-1]) else {}

    @faults.setter
    def faults(self, _):
        pass


def test_an_export_fails_if_it_cannot_list_the_registers(cluster):
    node, = with_registers(cluster.start('a', partitions=16))
    node.call('put', 'b', 'k', 'v')
    proxy = RefusingProxy(node)
    proxy.refusal = ['refused', 'another node has this identity', {}]
    assert not tool(proxy, 'export', '--no-route', code=2).stdout


def test_tokens_apply_by_the_real_bucket(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    node, = with_registers(nodes)
    for bucket in 'carts.ann', 'secret':
        put(node, bucket, 'k', '1')
    writes = [('register_put', 'k', '2'), ('register_add', 'k', 1), ('register_touch', 'k', {'ttl_ms': 0}),
              ('register_delete', 'k'), ('drop', {'registers': True})]
    reads = [('register_get', 'k'), ('list', {'registers': True}), ('locate', 'k', {'registers': True})]
    with tokens.connect(node, 'app') as app, tokens.connect(node, 'reader') as reader:
        assert list(registers([app], deleted=True)) == [(b'carts.ann', b'k')]
        assert len(registers([reader])) == 2
        for method, *rest in reads + writes:
            needs('bucket', app.call, method, 'secret', *rest)
            app.call(method, 'carts.ann', *rest)
        for method, *rest in writes:
            needs('write', reader.call, method, 'secret', *rest)
        assert [row['bucket'] for row in app.call('top')['keys']] == [b'carts.ann']
        assert reader.call('register_get', 'secret', 'k')['value'] == b'1'


def test_monitoring_counts_registers_and_takes_no_conflict_for_a_failure(cluster):
    node, = with_registers(start_with_admin(cluster, 'a', log_level='info'))

    def history():
        return json.loads(ask(node, '/dashboard.json')[1])['history']
    wait_until('the history has begun', history)
    put(node, 'b', 'k', 'v')
    for _ in range(3):
        refused('conflict', '', node.call, 'register_put', 'b', 'k', 'v', {'if_absent': True})
    get(node, 'k')
    node.call('get', 'b', 'k')

    assert [(row.get('register'), row['gets'], row['writes']) for row in node.call('top')['keys']] == \
        [(True, 1, 4), (None, 1, 0)]
    shown = tool(node, 'top').stdout
    assert ' b k (register)\n' in shown and ' b k\n' in shown, shown
    wait_until('the dashboard has them', lambda: [
        sum(each[name] for each in history())
        for name in ('gets', 'writes', 'register_gets', 'register_writes')] == [2, 4, 1, 4])
    assert not any(each['errors'] for each in history())
    wait_current([node])
    assert node.status()['counters']['errors'] == 0 and 'request-refused' not in node.log()
    found = metrics(node)
    assert found['shoal_requests_total{method="register_put",code="conflict"}'] == 3
    assert found['shoal_request_duration_seconds_count{method="register_put"}'] == 4
    assert found['shoal_request_duration_seconds_count{method="register_get"}'] == 1
    assert found['shoal_requests_total{method="put",code="ok"}'] == 0
    assert 'shoal_requests_total{method="put",code="conflict"}' not in found
