# SPDX-License-Identifier: Apache-2.0
"""A mistaken query is explained, and following the explanation leads to the right documents."""
import json
import re
import shlex
import subprocess
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest

from harness.admin import ROOT
from harness.cluster import Cluster, Node, shoal, wait_until
from harness.proxy import Proxy
from harness.python_client import shoal as library

pytestmark = pytest.mark.quick

DOCUMENTS = {
    'peru': {'region': 'Americas', 'name.common': 'Peru', 'area': 1285216, 'code': '604', 'coast': True,
             'capital': {'city': 'Lima'}, 'tags': ['andes', 'desert'], 'lakes': [{'id': 1}], 'king': None},
    'fiji': {'region': 'Oceania', 'name.common': 'Fiji', 'area': 18272, 'code': '242', 'coast': True,
             'capital': {'city': 'Suva'}, 'tags': ['island'], 'lakes': [], 'king': None, 'isles': 332},
}


def run(node: Node | Proxy, line: str) -> subprocess.CompletedProcess[str]:
    return shoal(*shlex.split(line), variables={'SHOAL_NODES': node.address})


def start(cluster: Cluster, *indexes: str) -> Any:
    node, = cluster.start('a', n_max=1, partitions=16)
    for key, document in DOCUMENTS.items():
        node.call('put', 'b', key, json.dumps(document))
    for fields in indexes:
        assert run(node, f'index b {fields}').returncode == 0
    return node


def paste(node: Node, said: str) -> None:
    """Runs the command with which the message ends."""
    assert run(node, said.rpartition(': shoal ')[2]).returncode == 0, said


def found(node: Node, query: str, bucket: str = 'b') -> list[str]:
    """Runs a query, and first the declaration that its refusal advises."""
    done = run(node, f'scan {bucket} {query}')
    if 'for this query' in done.stderr:
        paste(node, done.stderr)
        done = run(node, f'scan {bucket} {query}')
    assert done.returncode == 0, done
    return done.stdout.split()


def expect_hint(node: Node, query: str, words: str, bucket: str = 'b') -> None:
    """A busy machine may miss the sample's deadline, so this repeats the query."""
    assert found(node, query, bucket) == []
    wait_until(f'{query} gives: {words}', lambda: words in run(node, f'scan {bucket} {query}').stderr)


def expect_silence(node: Node | Proxy, query: str) -> None:
    """If the sample comes too late, the tool may point to the bucket's registers instead."""
    def is_silent() -> bool:
        done = run(node, f'scan b {query} --no-route')
        assert (done.returncode, done.stdout) == (0, '') and 'sample' not in done.stderr, done
        return not done.stderr

    wait_until(f'{query} is silent', is_silent)


def where(**fields: object) -> str:
    return f'--where {shlex.quote(json.dumps(fields))}'


@pytest.mark.parametrize('mistakes', [
    [(where(Region='Oceania'), 'none has the field "Region"; did you mean "region"?',
      where(region='Oceania')),
     ('''--where '{"name.common": "Fiji"}' ''', r'did you mean "name\\.common"?',
      r'''--where '{"name\\.common": "Fiji"}' '''),
     (where(city='Suva'), 'did you mean "capital.city"?', '''--where '{"capital.city": "Suva"}' '''),
     (where(tag='island'), 'did you mean "tags[]"?', '''--where '{"tags[]": "island"}' ''')],
    [('--order-by aera --below 20000', 'field aera; did you mean area?', '--order-by area --below 20000'),
     (where(code=242), 'holds strings, but the query asks for a number; types never convert, so put double',
      where(code='242')),
     (where(area='18272'), 'give a number, without quotes', where(area=18272)),
     ('''--order-by area --below '"20000"' ''', 'give a number', '--order-by area --below 20000'),
     ('--order-by area --starts-with 18', '--at-least and --below',
      '--order-by area --at-least 18000 --below 19000'),
     ('--order-by code --below 300', 'store them as numbers', '''--order-by code --below '"300"' '''),
     (where(coast='true', isles=332), 'ask for true or false', where(coast=True, isles=332)),
     (where(capital='Suva'), 'name a field inside it', '''--where '{"capital.city": "Suva"}' '''),
     (where(area=18272) + ' --registers', 'leave out --registers', where(area=18272))]],
    ids=['names', 'types'])
def test_an_empty_result_names_its_cause(cluster: Cluster, mistakes: list[tuple[str, str, str]]) -> None:
    node = start(cluster)
    for mistake, words, corrected in mistakes:
        expect_hint(node, mistake, words)
        assert found(node, corrected) == ['fiji'], corrected


def test_an_array_without_its_mark(cluster: Cluster) -> None:
    node = start(cluster)
    expect_hint(node, where(tags='island'), 'drop each index that has this field, and declare it again')
    expect_hint(node, '--order-by tags --starts-with is', 'cannot be ordered by an array')
    node.call('put', 'b', 'cuba', '{"first_tag": "island"}')
    assert found(node, '--order-by first_tag --starts-with is') == ['cuba']
    assert 'drop its indexes, and declare them again with its mark' in run(node, 'index b').stdout
    assert 'first drop the index on (tags)' in run(node, "index b 'tags[]'").stderr
    assert run(node, 'index b tags --drop').returncode == run(node, "index b 'tags[]'").returncode == 0
    assert found(node, where(tags='island')) == ['fiji']
    expect_hint(node, where(tags=1), 'holds strings')


def test_values_are_found_once_they_are_stored_as_advised(cluster: Cluster) -> None:
    node = start(cluster, "'tags[]'", 'capital')
    node.call('put', 'b', 'long', json.dumps({'tags': list(range(1001))}))
    assert found(node, where(tags=1000)) == ['long'] and found(node, where(capital='Lima')) == []
    listed = run(node, 'index b').stdout
    assert 'Split the large ones' in listed and 'whose fields hold no objects' in listed
    assert 'store such ids as strings' in run(node, f'scan b {where(id=2 ** 64)}').stderr
    node.call('put', 'b', 'advised', json.dumps({'capital': 'Lima', 'id': str(2 ** 64)}))
    for query in where(capital='Lima'), where(id=str(2 ** 64)):
        assert found(node, query) == ['advised'], query


def test_values_that_are_no_objects_or_of_the_other_kind(cluster: Cluster) -> None:
    node = start(cluster)
    node.call('put', 'rows', 'fiji', 'Fiji,Oceania')
    expect_hint(node, where(region='Oceania'), 'none is a JSON object', 'rows')
    expect_hint(node, '--missing region', 'none is a JSON object', 'rows')
    for bucket in 'only', 'b':
        node.call('register_put', bucket, 'chad', '{"region": "Africa"}')
        expect_hint(node, where(region='Africa'), '--registers scans them', bucket)
        assert found(node, where(region='Africa') + ' --registers', bucket) == ['chad']


def test_a_table_is_found_after_the_advised_flags_of_load(cluster: Cluster) -> None:
    node, query = start(cluster), '--order-by area --at-least 20000'
    table = cluster.directory / 'countries.csv'
    table.write_text('name,area\nperu,1285216\nfiji,18272\n')
    for flags, advice in ('--header', '--as-json'), ('--as-json', '--number'):
        assert run(node, f'load rows {table} {flags}').returncode == 0
        expect_hint(node, query, advice, 'rows')
    assert run(node, f'load rows {table} --as-json --number area').returncode == 0
    assert found(node, query, 'rows') == ['peru']


def test_a_correct_query_without_matches_is_silent(cluster: Cluster) -> None:
    node = start(cluster, 'region area', "'tags[]'", "'lakes[].id'", 'king', 'isles', 'coast')
    node.call('put', 'b', 'text', 'no object')
    node.call('register_put', 'b', 'chad', '{"region": "Africa"}')
    for query in (where(region='Asia'), where(region='Oceania') + ' --order-by area --above 1e9',
                  where(tags='arctic'), '''--where '{"lakes.id": 2}' ''', where(king='Tupou'), where(isles=1),
                  where(coast=False), '--missing region', '--order-by region --starts-with X',
                  where(region='Asia') + ' --registers'):
        expect_silence(node, query)
    assert found(node, where(n=1), 'empty') == [] and run(node, f'scan empty {where(n=1)}').stderr == ''


def test_a_full_page_of_values_is_fetched_only_after_a_likely_mistake(cluster: Cluster) -> None:
    node = start(cluster, 'region', 'area', 'king')
    node.call('put_many', 'b', [[f'k{i}', '{"region": "Europe", "area": 1}'] for i in range(500)])

    def limits(query: str) -> set[int]:
        proxy = Proxy(node)
        expect_silence(proxy, query)
        return {options['limit'] for *_, options in proxy.heard('list') if options.get('return_body')}

    assert limits(where(region='Asia')) <= {10}
    assert not limits(where(king=1) + ' --json')
    wait_until('a rare field is looked for in a full page', lambda: limits(where(king=1)) == {10, 1000})
    expect_hint(node, where(area='1'), 'in a sample of 502 values')


def test_the_list_shows_what_a_sample_has_in_each_field(cluster: Cluster) -> None:
    node = start(cluster, 'area isles', 'Region', 'name.common', 'nothing king', 'tags capital',
                 "'lakes[].id'")
    node.call('put', 'b', 'text', 'no object')
    node.call('register_put', 'b', 'chad', '{"area": "large"}')
    expected = '''
A sample of the bucket b has 4 values, 1 of them in registers:
  not JSON objects: 1
  area: missing or null in 0, string in 1, number in 2
  isles: missing or null in 2, number in 1
  Region: no value has this field; did you mean region?
  name.common: no value has this field; did you mean 'name\\.common'?
  nothing: no value has this field
  king: missing or null in 3
  tags: missing or null in 1, array in 2
  capital: missing or null in 1, other in 2
  lakes.id[]: missing or null in 2, number in 1
'''
    wait_until('the sample is shown', lambda: expected in run(node, 'index').stdout)
    sample, = wait_until('it is in the JSON',
                         lambda: json.loads(run(node, 'index b --json').stdout)['samples'])
    assert (sample['bucket'], sample['values'], sample['objects'], sample['whole']) == ('Yg==', 4, 3, True)
    assert sample['fields']['Region'] == {'string': 0, 'number': 0, 'boolean': 0, 'array': 0, 'other': 0,
                                          'missing': 3, 'found': False, 'similar': 'region'}


@pytest.mark.parametrize('fault', [['unauthorized', 'no', {}], ['unavailable', 'no', {}], b'\x94'],
                         ids=['forbidden', 'failing', 'unanswered'])
def test_without_a_sample_the_commands_work_as_before(cluster: Cluster, fault: object) -> None:
    proxy = Proxy(start(cluster, 'Region'))
    proxy.faults = {'list': fault}
    done = run(proxy, 'index b --no-route')
    assert done.returncode == 0 and done.stdout.endswith(' b Region\n') and 'shoal: un' not in done.stderr
    wait_until('the proxy has got both lists', lambda: len(proxy.heard('list')) >= 2)
    assert [options['timeout_ms'] <= 200 for *_, options in proxy.heard('list')] == [True, True]
    if isinstance(fault, list):
        done = run(proxy, f'scan b {where(Region="Oceania")} --no-route')
        assert (done.returncode, done.stdout, done.stderr) == (0, '', '')


def test_the_advice_of_a_refusal_leads_to_the_documents(cluster: Cluster) -> None:
    node = start(cluster, 'region', 'area')
    for mistake, words, corrected, keys in [
            (where(regoin='Oceania'), 'has (region), (area); did you mean region?',
             where(region='Oceania'), 'fiji'),
            ('--order-by Area', 'if no name is misspelt: shoal index b Area', '--order-by area', 'fiji peru'),
            ('--order-by=-area', 'add the option reverse\n', '--order-by area --reverse', 'peru fiji'),
            ("--order-by 'area DESC'", 'add the option reverse\n', '--order-by area --reverse', 'peru fiji'),
            ("--order-by 'area Asc NULLS LAST'", 'name only the field;', '--order-by area', 'fiji peru'),
            ('--order-by area:desc', 'name only the field;', '--order-by area --reverse', 'peru fiji'),
            (where(tags='andes'), 'write [] behind', '''--where '{"tags[]": "andes"}' ''', 'peru'),
            (where(tags=['andes']), 'one of its elements', where(tags='andes'), 'peru'),
            (where(tags='andes') + ' --order-by area', "b 'tags[]' area\n",
             where(tags='andes') + ' --order-by area', 'peru'),
            (where(isles=None), '`missing`', '--missing isles', 'peru'),
            (where(capital={'city': 'Lima'}), 'as in address.city',
             '''--where '{"capital.city": "Lima"}' ''', 'peru'),
            (where(area={'$gt': 20000}), '`at_least`', '--order-by area --at-least 20000', 'peru'),
            ('--at-least 20000', '`order_by`', '--order-by area --at-least 20000', 'peru'),
            ('--order-by region --prefix O', '--starts-with', '--order-by region --starts-with O', 'fiji'),
            ('--order-by region --above "B"', 'single quotes',
             '''--order-by region --above '"B"' ''', 'fiji'),
            ('--where {"area":18272}', 'single quotes', where(area=18272), 'fiji'),
            ('''--where '{"coast": True}' ''', "column 14: invalid token near 'True'\n", where(coast=True),
             'fiji peru'),
            (r'''--where '{"name\.common": "Peru"}' ''', 'write each backslash twice',
             r'''--where '{"name\\.common": "Peru"}' ''', 'peru')]:
        done = run(node, f'scan b {mistake}')
        assert done.returncode == 2 and words in done.stderr, done
        assert found(node, corrected) == keys.split(), corrected


def test_a_bracket_in_a_name_is_found_with_the_advised_backslash(cluster: Cluster) -> None:
    node = start(cluster)
    node.call('put', 'b', 'cuba', '{"coast[km]": 3735}')
    assert r'write \ before a . [ ]' in run(node, "scan b --order-by 'coast[km]' --above 0").stderr
    assert found(node, r"--order-by 'coast\[km\]' --above 0") == ['cuba']


def test_the_advised_command_has_long_names_in_full(cluster: Cluster) -> None:
    node, longest = start(cluster), 'x' * 80
    node.call('put', 'customer_orders', 'k', json.dumps({'customer_id': 7, 'created_at': 1, longest: 2}))
    for query in where(customer_id=7) + ' --order-by created_at', f'--order-by {longest} --at-least 2':
        assert found(node, query, 'customer_orders') == ['k']


def test_the_longest_field_is_suggested_too(cluster: Cluster) -> None:
    node, longest, mistake = start(cluster), 'x' * 79 + 'a', where(**{'x' * 79 + 'b': 1})
    node.call('put', 'b', 'k', json.dumps({longest: 1}))
    expect_hint(node, mistake, f'did you mean "{longest}"?')


def test_the_advised_call_works_in_python(cluster: Cluster) -> None:
    def keys(**query: object) -> list[bytes]:
        return [entry.key for entry in db.scan('b', **query)]

    with library.Client(start(cluster, "'tags[]'").address, timeout_ms=30000) as db:
        query: dict[str, Any]
        for query in ({'where': {r'name\.common': 'Peru'}}, {'where': {'tags': 'andes'}, 'order_by': 'area'},
                      {'where': {'isles': library.MISSING, 'coast': True}}):
            with pytest.raises(library.BadRequest, match=r'the bucket has \(tags\[\]\)') as refusal:
                keys(**query)
            eval('db.' + re.findall(r'declare_index\(.*\)', refusal.value.message)[0], {'db': db})
            assert keys(**query) == [b'peru']
        with pytest.raises(TypeError, match='shoal.MISSING for a null'):
            keys(where={'king': None})
        db.declare_index('b', 'king')
        assert sorted(keys(where={'king': library.MISSING})) == [b'fiji', b'peru']
        with pytest.raises(library.BadRequest, match='goes on with `after`'):
            keys(cursor='fiji')
        assert keys(after='fiji') == [b'peru']


def test_a_query_needs_a_majority_of_every_partition(cluster: Cluster) -> None:
    a, b, c = cluster.start('abc', partitions=16)
    a.call('put', 'b', 'k', '{"n": 1}', {'consistency': 'all'})
    assert found(a, where(n=1)) == ['k']
    b.kill()
    c.kill()
    wait_until('it advises a lower level',
               lambda: 'ask for less' in run(a, f'scan b {where(n=1)} --retry-seconds 0').stderr)
    assert found(a, where(n=1) + ' --consistency one') == ['k']


def test_an_odd_declaration_is_warned_of_and_can_be_undone(cluster: Cluster) -> None:
    node = start(cluster, 'area')
    for fields, words in [('list', 'no verb'), ('drop area', 'no verb'), ('a,b', 'spaces'),
                          ("x 'a, b'", 'spaces')]:
        done = run(node, f'index b {fields}')
        assert done.returncode == 0 and words in done.stderr, done
        paste(node, done.stderr)
        assert [index['fields'] for index in node.call('indexes', 'b')['indexes']] == [['area']]
    assert run(node, 'index -- b list').stderr == run(node, 'index b region area').stderr == ''


def test_the_manuals_form_of_times_keeps_their_order(cluster: Cluster) -> None:
    form, = re.findall(r'^\| Python \| `(.*)` \|$', (ROOT / 'deploy/manual/use/indexes.md').read_text(), re.M)
    node, ten = start(cluster), datetime(2027, 1, 4, 11, tzinfo=timezone(timedelta(hours=1)))
    offsets = ['-1', '0', '120', '123', '900', '1000', '1500']
    for ms in offsets:
        at = eval(form, {'t': ten + timedelta(milliseconds=int(ms)), 'timezone': timezone})
        node.call('put', 'b', ms, json.dumps({'at': at}))
    assert found(node, """--order-by at --at-least '"2027-01-04T10:00:00.000Z"' """) == offsets[1:]
