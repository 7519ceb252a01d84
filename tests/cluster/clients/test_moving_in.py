# SPDX-License-Identifier: Apache-2.0
"""The programs for moving in, and the commands of use/moving-in.md as they are printed there."""
import base64
import csv
import gzip
import json
import pickle
import re
import shutil
import subprocess
import time

import pytest

from harness import redis_port
from harness.client_rules import CLIENTS, execute
from harness.cluster import SLOW_S, environment, shoal, wait_until
from harness.manual import read, snippet

PAGE = 'deploy/manual/use/moving-in.md'
LATER_S = int(time.time()) + 86400
EXPIRED = {'N': str(LATER_S - 2 * 86400)}
NEVER = ['0', '-1', '1000000000', '9999999999', '1e30']  # for DynamoDB, or beyond Shoal's limit

# The old store is a file with the whole table, which each write replaces.
OLD_STORE = """
import os, pickle
from convert import dynamodb_row

def load():
    with open('table', 'rb') as file:
        return pickle.load(file)

def read_old(key):
    return load().get(key)

def old_keys():
    return list(load())

def change(items, deleted=()):
    table = load() if os.path.exists('table') else {}
    rows = {key: (value, expires_ms) for key, value, expires_ms in map(dynamodb_row, items)}
    table.update(rows)
    for key in deleted:
        del table[key]
    with open('table', 'wb') as file:
        pickle.dump(table, file)
    return [*rows, *deleted]
"""


def item(customer, number, note='old', **more):
    return {'customer': {'S': customer}, 'number': {'N': str(number)}, 'note': {'S': note}, **more}


class Project:
    """A directory with the page's programs."""

    def __init__(self, cluster, nodes):
        self.directory, self.node = cluster.directory, nodes[0]
        self.variables = {'SHOAL_NODES': ','.join(node.address for node in nodes),
                          'PYTHONPATH': str(CLIENTS / 'python'), 'PYTHONDONTWRITEBYTECODE': '1'}
        for name in 'convert.py', 'mirror.py':
            shutil.copy(CLIENTS / 'examples/moving_in' / name, self.directory)
        for name, text in [('leave', snippet(PAGE, 'python', '## Leaving again')), ('old_store', OLD_STORE)]:
            (self.directory / f'{name}.py').write_text(text)

    def python(self, *words, **variables):
        return execute(self.directory, '/usr/bin/python3', *words, **self.variables, **variables)

    def attempt(self, *words):
        return subprocess.run(['/usr/bin/python3', *words], cwd=self.directory, capture_output=True,
                              text=True, env={**environment(), **self.variables}, timeout=SLOW_S)

    def export(self, items):
        lines = ''.join(json.dumps({'Item': each}) + '\n' for each in items)
        (self.directory / 'part.json.gz').write_bytes(gzip.compress(lines.encode()))

    def backfill(self, name='part.json.gz', *flags):
        converted = self.attempt('convert.py', *flags, name)
        assert converted.returncode == 0, converted
        (self.directory / 'orders.jsonl').write_text(converted.stdout)
        done = shoal('import', self.directory / 'orders.jsonl', '--node', self.node.address)
        assert done.returncode == 0, done

    def contents(self):
        page = self.node.call('list', 'orders', {'return_body': True, 'consistency': 'quorum'})
        entries = page['entries']
        while page['cursor']:
            page = self.node.call('list', 'orders', {'return_body': True, 'cursor': page['cursor']})
            entries += page['entries']
        return {entry['key']: [(each['value'], each.get('expires_ms')) for each in entry['values']]
                for entry in entries}


def test_exports_keep_their_keys_bytes_and_expiry(cluster):
    project = Project(cluster, cluster.start('a', partitions=16))
    binary = {'customer': {'B': base64.b64encode(b'\0\xff').decode()}, 'number': {'S': 'b/c'}}
    items = [item('a/b', 1), item('a', 'b/1'), binary, item('ann', 1, expires={'N': str(LATER_S)}),
             item('expired', 1, expires=EXPIRED)]
    lasting = [item('never', number, expires={'N': at}) for number, at in enumerate(NEVER)]
    lasting.append(item('never', len(NEVER), 'я' * 195000))  # With escapes, it would exceed 1 MiB.
    project.export(items + lasting)
    project.backfill()
    with open(cluster.directory / 'orders.csv', 'w', newline='') as file:
        expires = time.strftime('%Y-%m-%d %H:%M:%S.000+0000', time.gmtime(LATER_S))
        csv.writer(file, escapechar='\\', doublequote=False).writerows([
            ['customer', 'number', 'data', 'expires'], [r'"Zoë" 北; a\\b\nc', '1', '0x00ff', expires],
            ['"x", y', '1', '0x01', '9999-12-31 23:59:59.000+0000'],
            ['bob', '2', '0x', ''], ['expired', '3', '0x01', '2001-01-01 00:00:00.000+0000']])
    project.backfill('orders.csv')
    row = {'customer': 'CORP\\tom, \xa0\n', 'number': 1, 'data': '0x02',
           'expires': expires.replace('+0000', 'Z')}
    (cluster.directory / 'orders.json').write_text(f'\ufeff{json.dumps(row)}\r\n\r\n')
    project.backfill('orders.json')
    values = [json.dumps(each, sort_keys=True, ensure_ascii=False).encode() for each in items + lasting]
    assert project.contents() == {
        **{b'never/%d' % number: [(value, None)] for number, value in enumerate(values[len(items):])},
        'CORP\\tom, \xa0\n/1'.encode(): [(b'\2', 1000 * LATER_S)], b'"x", y/1': [(b'\1', None)],
        b'a%2Fb/1': [(values[0], None)], b'a/b/1': [(values[1], None)], b'\0\xff/b/c': [(values[2], None)],
        b'ann/1': [(values[3], 1000 * LATER_S)], b'bob/2': [(b'', None)],
        '"Zoë" 北; a\\b\nc/1'.encode(): [(b'\0\xff', 1000 * LATER_S)]}
    assert "b'bob/2' [b'']" in project.python('leave.py')


@pytest.mark.nightly
def test_a_backfill_replaces_no_newer_value_and_undoes_no_delete(cluster):
    def application(items, deleted=(), mirrors=True, **variables):
        project.python('-c', f'import mirror, old_store\nfor key in old_store.change({items}, {deleted}):\n'
                             f'    {mirrors} and mirror.mirror(key)', **variables)

    def notes():
        return {key.decode(): value and json.loads(value)['note']['S']
                for key, ((value, _),) in project.contents().items()}

    nodes = cluster.start('abc', partitions=16)
    project, items = Project(cluster, nodes), [item('ann', number) for number in range(6)]
    application(items, mirrors=False)
    project.export(items)
    application([item('ann', 0, 'newer'), item('ann', 1, expires=EXPIRED)], [b'ann/2'], BACKFILLING='yes')
    application([item('ann', 3, 'lost'), item('bob', 1, 'lost')], [b'ann/4'], mirrors=False)  # It crashes.
    nodes[2].kill()
    project.backfill()
    assert notes() == {'ann/0': 'newer', 'ann/1': b'', 'ann/2': b'', 'ann/3': 'old', 'ann/4': 'old',
                       'ann/5': 'old'}
    before, report = notes(), project.attempt('mirror.py')
    assert report.returncode == 1 and report.stdout.startswith('2 keys to copy, 3 to delete, 0 failed')
    assert notes() == before
    assert project.python('mirror.py', '--mend').startswith('2 keys copied, 3 deleted, 0 failed')
    assert project.python('mirror.py').startswith('0 keys to copy, 0 to delete, 0 failed')
    assert notes() == {'ann/0': 'newer', 'ann/3': 'lost', 'ann/5': 'old', 'bob/1': 'lost'}

    project.python('-c', 'from old_store import change\n'
                         f'change([{item("k" * 2000, 1)}, {item("big", 1)} | {{"note": "v" * 2 ** 20}}, '
                         f'{item("last", 1)}])')
    mended = project.attempt('mirror.py', '--mend')
    assert mended.returncode == 1 and mended.stdout.startswith('1 keys copied, 0 deleted, 2 failed'), mended
    assert 'big/1' in mended.stderr and notes()['last/1'] == 'old'


@pytest.mark.parametrize('line, cause', [
    (r'"CORP\\tom",1,0x01,', 'two meanings'), (r'"two\nlines",1,0x01,', 'two meanings'),
    (r'a\"b,"1,\\\\2",0x01,', 'two meanings'), ('ann,2,,', 'NULL'), ('ann,2,0x01', 'one field for each'),
    (',2,0x01,', 'key is empty'), ('ann,2,0x01,tomorrow', 'tomorrow'),
    ('ann,2,0x01,2030-01-01T00:00:00Z', 'such as 2030-12-31 23:59'),
    ('"say ""hi"" twice",2,0x01,', 'doubled quotes')])
def test_a_row_without_one_clear_meaning_stops_the_conversion(cluster, line, cause):
    project = Project(cluster, [cluster.add('a')])
    (cluster.directory / 'orders.csv').write_text(f'customer,number,data,expires\nann,1,0x01,\n{line}\n')
    done = project.attempt('convert.py', 'orders.csv')
    assert done.returncode == 1 and done.stderr.startswith('orders.csv, row 2: ') and cause in done.stderr
    assert '"end"' not in done.stdout


def test_a_file_that_is_no_export_is_refused(cluster):
    project, table = Project(cluster, [cluster.add('a')]), 'customer,number,data,expires\nzoë,1,0x01,\n'
    scan, packed = {'Items': [item('ann', 1)]}, gzip.compress(table.encode())
    for name, data, cause in [
            ('empty.csv', b'', 'no rows'), ('semicolons.csv', b'customer;number\nann;1\n', 'with commas'),
            ('capitals.csv', table.title().encode(), "'Data', 'Expires']; capitals"),
            ('spaces.csv', table.replace(',', ', ').encode(), "' data'"),
            ('title.csv', f'Orders,,,\n{table}'.encode(), 'header must come first'),
            ('short-title.csv', f'Orders\n{table}'.encode(), 'the first line'),
            ('wide.csv', table.encode('utf-16'), 'UTF-8'), ('windows.csv', table.encode('cp1252'), 'UTF-8'),
            ('packed.csv', packed, '*.gz'), ('table.txt', table.encode(), '*.csv'),
            ('unpacked.csv.gz', table.encode(), 'Not a gzipped'), ('cut.csv.gz', packed[:-9], 'ended before'),
            ('absent.csv', None, 'No such file'), ('array.json', b'[{}]', 'not one row'),
            ('scan.json', json.dumps(scan).encode(), 'not one row'),
            ('indented.json', json.dumps(scan, indent=2).encode(), 'not one row'),
            ('untyped.json', b'{"Item": {"customer": "ann", "expires": 1}}', 'DynamoDB JSON')]:
        if data is not None:
            (cluster.directory / name).write_bytes(data)
        done = project.attempt('convert.py', name)
        assert done.returncode == 1 and cause in done.stderr and done.stderr.count('\n') == 1, done
        assert '"end"' not in done.stdout


def test_numbers_in_the_keys_of_cassandra_keep_their_digits(cluster):
    project = Project(cluster, [cluster.add('a')])
    keys = [('17', '1'), ('-9223372036854775807', '1E+3'),
            *(('"ann"', number) for number in ('19.90', '1700000000.123456789', '1700000000.123456799'))]
    (cluster.directory / 'orders.json').write_text(''.join(
        '{"customer": %s, "number": %s, "data": "0x01", "expires": null}\n' % key for key in keys))
    _, *lines, _ = map(json.loads, project.attempt('convert.py', 'orders.json').stdout.splitlines())
    assert [base64.b64decode(line['key_base64']).decode() for line in lines] == \
        ['/'.join(key).replace('"', '') for key in keys]


def test_a_row_without_a_key_stops_the_conversion(cluster):
    project = Project(cluster, [cluster.add('a')])
    row = {'customer': 'ann', 'number': 1, 'data': '0x01', 'expires': None}
    for wrong, cause in [
            (row | {'customer': None}, 'customer is NULL'), (row | {'number': None}, 'number is NULL'),
            (row | {'customer': ''}, 'partition key is empty'), ({'data': '0x', 'expires': None}, 'customer'),
            ({'Item': item('ann', 1) | {'number': {'NULL': True}}}, 'no key, because number'),
            ({'Item': item('ann', 1) | {'customer': {}}}, 'no key, because customer'),
            ({'Item': item('', 1)}, 'partition key is empty'), ({'Item': None}, 'unexpected type')]:
        (cluster.directory / 'orders.json').write_text(f'{json.dumps(row)}\n{json.dumps(wrong)}\n')
        done = project.attempt('convert.py', 'orders.json')
        assert done.returncode == 1 and done.stderr.startswith('orders.json, row 2: '), done
        assert cause in done.stderr and '"end"' not in done.stdout, done


def test_rows_as_plain_json_are_found_by_queries_and_agree_with_read_old(cluster):
    def found(field, value):
        assert shoal('index', 'orders', field, '--node', project.node.address).returncode == 0
        return shoal('scan', 'orders', '--where', json.dumps({field: value}),
                     '--node', project.node.address).stdout.split()

    project = Project(cluster, cluster.start('a', partitions=16))
    order = item('ann', 7, 'Zoë', total={'N': '19.9'}, tags={'SS': ['b', 'a']}, sizes={'NS': ['10', '9']},
                 more={'M': {'N': {'L': [{'NULL': True}, {'BOOL': False}, {'B': 'AP8='}, {'N': '1' * 38}]}}})
    row = '{"number": 8, "customer": "bob", "total": 19.90, "zip": "0150", "tags": ["a"], "expires": null}'
    project.export([order])
    (cluster.directory / 'orders.json').write_text(row)
    for name in 'part.json.gz', 'orders.json':
        project.backfill(name, '--as-json')
    assert {key: value.decode() for key, ((value, _),) in project.contents().items()} == {
        b'ann/7': '{"customer":"ann","more":{"N":[null,false,"AP8=",%s]},"note":"Zoë","number":7,'
                  '"sizes":[9,10],"tags":["a","b"],"total":19.9}' % ('1' * 38),
        b'bob/8': '{"customer":"bob","expires":null,"number":8,"tags":["a"],"total":19.90,"zip":"0150"}'}
    assert found('total', 19.9) == found('tags[]', 'a') == ['ann/7', 'bob/8']

    item_call, row_call = re.findall(r'`(\w+_row\(.*as_json=True\))`', read(PAGE))
    reordered = dict(reversed(order.items())) | {'tags': {'SS': ['a', 'b']}}
    (cluster.directory / 'old_store.py').write_text(
        f'from convert import *\nitem, text = {reordered!r}, {row!r}\n'
        f'table = {{row[0]: row[1:] for row in ({item_call}, {row_call})}}\n'
        'read_old, old_keys = table.get, table.keys\n')
    assert project.python('mirror.py').startswith('0 keys to copy, 0 to delete, 0 failed')


def test_a_row_whose_types_are_unknown_is_not_stored_as_plain_json(cluster):
    project = Project(cluster, [cluster.add('a')])
    for name, text, cause in [
            ('a.csv', 'customer,number,data,expires\nann,1,0x01,\n', 'export with SELECT JSON'),
            ('a.json', json.dumps({'Item': item('ann', 1, total={'N': '1,5'})}), 'is no number'),
            ('a.json', json.dumps({'Item': item('ann', 1, total={'N': 'NaN'})}), 'is no number'),
            ('a.json', json.dumps({'Item': item('ann', 1, total=5)}), 'has no type')]:
        (cluster.directory / name).write_text(text)
        done = project.attempt('convert.py', name, '--as-json')
        assert done.returncode == 1 and cause in done.stderr and '"end"' not in done.stdout, done


def test_a_row_that_expires_beyond_the_limit_is_mirrored_without_an_expiry(cluster):
    project = Project(cluster, cluster.start('a', partitions=16))
    end_of_9999_ms = 253402300799000
    (cluster.directory / 'table').write_bytes(pickle.dumps({b'ann/1': (b'v', end_of_9999_ms)}))
    assert project.python('mirror.py', '--mend').startswith('1 keys copied, 0 deleted, 0 failed')
    assert project.contents() == {b'ann/1': [(b'v', None)]}


def test_the_count_of_expiries_shows_a_wrong_name_of_their_attribute(cluster):
    project = Project(cluster, [cluster.add('a')])
    project.export([item('ann', 1, **{name: {'N': str(LATER_S)}}) for name in ('expires', 'ttl', 'Expires')])
    assert project.attempt('convert.py', 'part.json.gz').stderr == '3 rows, of which 1 have an expiry\n'


def test_the_strings_of_redis_arrive_with_their_expiry(cluster):
    def is_rewritten():
        return len(re.findall(b'aof_rewrite_(?:in_progress|scheduled):0', old('info', 'persistence'))) == 2

    _, gateway = redis_port.start(cluster, names='a', partitions=16)
    server = redis_port.start_original(cluster)
    old, new = server.connect(), gateway.connect()
    old.pipeline(*(['set', number, b'\0\r\n%d' % number] for number in range(500)),
                 ['set', 'session', 'a;b', 'exat', LATER_S], ['hset', 'hash', 'field', 'value'])
    *preparing, piping = re.findall(r'^    ((?:redis-cli|cat) .*)', read(PAGE), re.M)
    for command in preparing:
        execute(server.directory, 'sh', '-c', command.replace('redis-cli', f'redis-cli -p {server.port}'))
    wait_until('the file is written', is_rewritten)
    said = execute(server.directory, 'sh', '-c', piping.replace('7479', str(gateway.port)) + ' || true')
    assert 'errors: 1,' in said, said
    assert (new('dbsize'), new('get', 499), new('get', 'session')) == (501, b'\0\r\n499', b'a;b')
    assert abs(new('expiretime', 'session') - LATER_S) < 60
