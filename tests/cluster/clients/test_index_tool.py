# SPDX-License-Identifier: Apache-2.0
"""Secondary indexes in the tool: `shoal index`, and the queries of `shoal scan`."""
import json
import shlex

import pytest

from harness.cluster import shoal, wait_until
from harness.proxy import Proxy

pytestmark = pytest.mark.quick


def tool(node, line, code=0):
    done = shoal(*shlex.split(line), variables={'SHOAL_NODES': node.address})
    assert done.returncode == code, done
    return done


def store(node, bucket, **documents):
    for key, document in documents.items():
        node.call('put', bucket, key, json.dumps(document), {'consistency': 'all'})


def listed(node, words=''):
    return json.loads(tool(node, f'index {words} --json').stdout)


def test_the_list_counts_values_and_knows_what_it_has_not_seen(cluster):
    a, _, _, d = cluster.start('abcd', loops=2, partitions=16)
    assert tool(a, 'index').stdout == 'no bucket has a secondary index\n'
    store(a, 'b', **{f'good{i}': {'tags': ['x', 'y']} for i in range(9)},
          **{f'bad{i}': 'no object' for i in range(5)}, long={'tags': list(range(1001))})
    said = tool(a, "index b 'tags[]'").stdout
    assert 'in the background' in said and said.endswith(': shoal index\n')
    assert 'already' in tool(d, "index b 'tags[]'").stdout
    assert listed(a, 'other x y') == {'declared': True, 'changed': True}
    wait_until('both are built', lambda: {index['state'] for index in listed(a)['indexes']} == {'ready'})

    whole = listed(d, 'b')
    index, = whole['indexes']
    assert index.pop('bytes') > 3 * 1000 and whole['complete'] and not whole['missing']
    assert index == {'bucket': 'Yg==', 'fields': ['tags[]'], 'state': 'ready', 'percent': 100,
                     'entries': 1018, 'without_term': 5, 'too_many_terms': 1, 'memory_full_at': []}
    text = tool(a, 'index').stdout
    row = next(line.split() for line in text.splitlines() if line.endswith(' b tags[]'))
    assert row[:2] + row[4:7] == ['ready', '100', '1018', '5', '1']
    assert 'b tags[] has values without a term' in text and 'b tags[] has values with too many' in text
    assert 'The index' not in tool(a, 'index other').stdout

    assert 'no index with exactly' in tool(a, 'index other y x --drop', code=1).stderr
    assert listed(a, 'other x y --drop') == {'dropped': True, 'changed': True}
    assert tool(a, 'index other').stdout == 'the bucket has no secondary index\n'

    assert listed(a, '--no-route')['indexes'][0]['state'] == 'unknown'
    d.kill()
    part = listed(a)
    assert (part['indexes'][0]['state'], part['complete'], list(part['missing'])) == ('unknown', False, ['d'])
    done = tool(a, 'index')
    assert 'only 6 of 8 event loops' in done.stderr and 'ready' not in done.stdout


def test_the_list_shows_a_build_and_a_lack_of_memory(cluster):
    node, = cluster.start('a', loops=1)
    tool(node, "index 'a\nb' 'x y'")
    proxy = Proxy(node)
    for state, words in ('building', 'building        40 %'), ('memory_full', 'Raise memory_max'):
        proxy.edit = lambda result, state=state: [
            index.update(state=state, percent=40) for index in result.get('indexes', ())]
        assert listed(proxy, '--no-route')['indexes'][0]['state'] == state
        text = tool(proxy, 'index --no-route').stdout
        assert words in text and r'a\x0ab x\x20y' in text


def test_a_change_that_times_out_gets_no_advice_about_keys(cluster):
    proxy = Proxy(*cluster.start('a', loops=1))
    proxy.faults = {'declare_index': {'declared': False}, 'drop_index': {'dropped': False}}
    for flag in '', '--drop':
        said = tool(proxy, f'index b n --seconds 1 --no-route {flag}', code=2).stderr
        assert 'may still take effect' in said and 'key' not in said


def test_queries_and_their_cursors(cluster):
    def keys(flags):
        return ''.join(tool(node, f'scan b {flags}').stdout.split())

    node, = cluster.start('a')
    assert 'shoal index b status' in tool(node, 'scan b --order-by status', code=2).stderr
    tool(node, 'index b status n')
    store(node, 'b', **{key: {'status': 'open', 'n': n} for key, n in zip('abcde', [3, -1, 2, 'xy', 'z'])},
          f={'n': 1}, g={'status': 2 ** 64 - 1}, h={'status': 2 ** 64 - 2})
    query = '''--where '{"status": "open"}' --order-by n'''
    for flags, found in [('', 'bcade'), ('--reverse --limit 2', 'ed'), ('--at-least -1 --below 3', 'bc'),
                         ('--above -1 --at-most 3', 'ca'), ('--starts-with x', 'd'),
                         ('''--above '"xy"' ''', 'e')]:
        assert keys(f'{query} {flags}') == found, flags
    assert keys('--missing status') == 'f' and keys('--missing status --missing n') == ''
    assert keys(f'''--where '{{"status": {2 ** 64 - 1}}}' ''') == 'g'

    second = json.loads(tool(node, f'scan b {query} --limit 3 --json').stdout.splitlines()[1])
    line = tool(node, f'scan b {query} --limit 1 --values --print-cursor --cursor={second["cursor"]}').stdout
    cursor, key, value = line.split('\t')
    assert (key, json.loads(value)['n']) == ('a', 3) and keys(f'{query} --cursor={cursor}') == 'de'
    assert 'cursor' in tool(node, f'scan b --missing status --cursor={cursor}', code=2).stderr
    assert 'cursor' not in tool(node, 'scan b --json').stdout

    node.call('register_put', 'b', 'r', '{"status": "done"}')
    done = tool(node, '''scan b --where '{"status": "done"}' ''')
    assert done.stdout == '' and '--registers scans them' in done.stderr
    assert keys('''--where '{"status": "done"}' --registers''') == 'r'

    rows = ''.join(json.dumps({'id': 9999 - n, 'status': 'many', 'n': n}) + '\n' for n in range(1100))
    assert shoal('load', 'b', '-', '--format=jsonl', '--node', node.address, stdin=rows).returncode == 0
    assert keys('''--where '{"status": "many"}' ''') == ''.join(str(9999 - n) for n in range(1100))


def test_mistakes_are_refused(cluster):
    node, = cluster.start('a')
    tool(node, 'index b n')
    flags = 'where', 'missing', 'order-by', 'at-least', 'above', 'at-most', 'below', 'starts-with', 'cursor'
    for flag in flags:
        for unset in f"--{flag} ''", f'--{flag} --json':
            assert 'variable unset' in tool(node, f'scan b --order-by n {unset}', code=2).stderr
    for line, words in [
            ('scan b --order-by n --at-least 2026-01', '--at-least must be one JSON number or string'),
            ('scan b --order-by n --below "x"', 'single quotes'), ('scan b --where {n:1}', 'single quotes'),
            ('scan b --where {}', 'at least one field'), ('scan b --above 1', 'order_by'),
            ('''scan b --where '{"n": null}' ''', 'missing'), ('scan b --where {} --where []', 'once'),
            ('scan b --order-by n --above 1 --above 2', 'once'), ('scan b' + ' --missing n' * 4, 'often'),
            ('scan b --cursor x', 'needs --where'), ('scan b --print-cursor', 'needs --where'),
            ("scan b --order-by n --prefix a", 'mean keys'), ('scan b --order-by n --after a', 'mean keys'),
            ('scan b --order-by n --before z', 'mean keys'), ('drop b --where {}', 'no meaning'),
            ("index ''", 'empty'), ("index '' n", 'empty'), ("index b ''", 'field'),
            ('index drop b n', 'no verb'), ('index create b n', 'no verb'), ('index list', 'no verb'),
            ('index b --drop', 'the fields'), ('index --seconds 1', 'the fields'),
            ('index b w x y z', 'fields'), ('scan b --order-by n --cursor ' + 'A' * 3000, 'any cursor')]:
        assert words in tool(node, line, code=2).stderr, line
    assert [index['fields'] for index in listed(node)['indexes']] == [['n']]
    tool(node, 'index -- list n')
    assert tool(node, 'index -- list').stdout.endswith(' list n\n')
