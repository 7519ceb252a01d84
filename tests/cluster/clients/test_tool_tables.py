# SPDX-License-Identifier: Apache-2.0
"""`shoal load --as-json`: the rows of a table as JSON objects, which queries find."""
import csv
import io
import json
import re
import shlex

import pytest

from harness.cluster import shoal
from harness.manual import read

PEOPLE = 'email,city,zip,age\nann,Oslo,0150,31\nbob,Lima,15001,45\neva,Oslo,0151,\n'


class Tables:
    """Loads each file into a new bucket."""

    def __init__(self, node):
        self.node, self.bucket = node, 0

    def run(self, *words):
        return shoal(*words, '--node', self.node.address)

    def load(self, content, flags, name='a.csv', code=0):
        self.bucket += 1
        path = self.node.directory / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        done = self.run('load', self.bucket, path, *shlex.split(flags))
        assert done.returncode == code, done
        return done.stderr

    def values(self):
        page = self.node.call('list', str(self.bucket), {'return_body': True})
        entries = page['entries']
        while page['cursor']:
            page = self.node.call('list', str(self.bucket), {'return_body': True, 'cursor': page['cursor']})
            entries += page['entries']
        return {entry['key'].decode(): entry['values'][0]['value'].decode() for entry in entries}

    def numbers(self, cells, code=0):
        """Returns the JSON of each cell, or None if its row is not stored, and the messages."""
        rows = ''.join(f'{i};{cell}\n' for i, cell in enumerate(cells))
        said, values = self.load(f'id;n\n{rows}', '--as-json --number n', code=code), self.values()
        return [values.get(str(i), '').partition('"n":')[2][:-1] or None for i in range(len(cells))], said


@pytest.fixture
def tables(cluster):
    return Tables(cluster.start('a', partitions=16)[0])


def test_the_examples_of_the_help_and_the_manual_find_their_row(tables, monkeypatch):
    page = read('deploy/manual/use/files.md').partition('### Tables that you can query')[2].split('###')[0]
    (tables.node.directory / 'people.csv').write_text('\n'.join(re.findall(r'^    (\S+,\S*)$', page, re.M)))
    monkeypatch.chdir(tables.node.directory)
    for text in shoal('load', '--help').stdout.partition('To query')[2], page:
        steps = [tables.run(*shlex.split(line)) for line in re.findall(r'^ +shoal (.*)', text, re.M)]
        assert [step.returncode for step in steps] == [0, 0, 0], steps
        assert steps[2].stdout == 'ann@example.org\n'
    assert f"`{tables.run('get', 'people', 'ann@example.org').stdout.strip()}`" in page
    assert tables.run('scan', 'people', '--where', '{"city": "Oslo"}', '--missing', 'age').stdout == \
        'eva@example.org\n'


def test_every_way_to_save_a_table_gives_the_same_objects(tables):
    rows = [['id', 'größe "cm"', 'note', 'zip'], ['a', '1.50', 'x, y; z|\t"w"\n\n\\ \x01', '007'],
            ['北', '', '', 'null'], ['c', '-3', '😀', '']]
    wanted = {row[0]: dict(zip(rows[0], [row[0], number, row[2] or None, row[3] or None]))
              for row, number in zip(rows[1:], [1.5, None, -3])}
    forms = [(delimiter, quoting, 'utf-8', '\n', name) for delimiter in ',;\t|'
             for quoting, name in [(csv.QUOTE_MINIMAL, 'a.csv'), (csv.QUOTE_ALL, 'a.txt')]]
    forms += [('\t', csv.QUOTE_MINIMAL, encoding, '\r\n', 'a.tsv')
              for encoding in ('utf-8-sig', 'utf-16', 'utf-32')]
    for delimiter, quoting, encoding, end, name in forms:
        text = io.StringIO()
        csv.writer(text, delimiter=delimiter, quoting=quoting, lineterminator='\n').writerows(rows)
        tables.load(text.getvalue().replace('\n', end).encode(encoding),
                    '--as-json --number \'größe "cm"\'', name)
        assert {key: json.loads(value) for key, value in tables.values().items()} == wanted, text.getvalue()


def test_typed_tables_give_the_objects_of_a_clean_one(tables):
    for content, flags in [
            ('id,size,n\na,"5"" long",1\n', ''), ('id,size,n\na,5" long,1\n', ''),
            ('id , size, n\n\na, 5" long , 1\xa0\n,,\n', ''),
            ('id,,size,n,,\na,,5" long,1,,\n', ''), ('id,size,n,\ra,5" long,1\r', ''),
            ('Parts,,\n\nid,size,n\na,5" long,1\nid,size,n\n', ''), ('sep=:\nid:size:n\na:5" long:1', ''),
            ('id; size; n\na; 5" long; 1\n', '--format lines')]:
        tables.load(content, f'--as-json --number N {flags}')
        assert tables.values() == {'a': r'{"id":"a","size":"5\" long","n":1}'}, content


def test_numbers_keep_their_digits_and_nothing_else_counts_as_one(tables):
    good = {'19.90': '19.90', '+5': '5', '-007': '-7', '0': '0', '.5': '0.5', '5.': '5', '1.234': '1.234',
            '1.5E-3': '1.5E-3', '18446744073709551615': '18446744073709551615', '" 7 "': '7', '" "': 'null'}
    assert tables.numbers(good)[0] == list(good.values())
    bad = ['n/a', 'NaN', 'inf', '0x10', '5 kg', '$5', '5%', '-', '.', '1e', '--1', '1 000', '1.2.3', '1e999',
           '1,234.5', '2026-01-02', '٣']
    stored, said = tables.numbers([*bad, '1'], code=2)
    assert stored == [None] * len(bad) + ['1']
    assert "line 2 is skipped: 'n/a' in the column 'n' is no plain number" in said


def test_a_decimal_comma_is_read_only_without_doubt(tables):
    assert tables.numbers(['1,234', '1,5', '-0,125', '1234,567'])[0] == ['1.234', '1.5', '-0.125', '1234.567']
    for cells, wanted, cause in [
            (['1,234', '999'], [None, '999'], 'is either 1.234 or 1234; write'),
            (['1,234', '1,5', '2.5'], [None, '1.5', '2.5'], 'as line 4 suggests'),
            (['-1.234', '1,5'], [None, '1.5'], 'is either -1.234 or -1234, as line 3'),
            (['1.234', '1.234.567'], [None, None], 'has thousands separators')]:
        stored, said = tables.numbers(cells, code=2)
        assert stored == wanted and cause in said, (cells, said)
    far = 'id;n\na;1.234\n' + f'{"b" * 1000};1\n' * 200 + 'c;1,5\n'
    assert re.search('line 203: .* mixes .* from line 2 on', tables.load(far, '--as-json --number n', code=2))
    assert not tables.values()


def test_a_column_does_not_decide_the_decimal_mark_of_another(tables):
    flags = '--as-json --number m --number n'
    # Each table has the cells of two columns, and the objects' numbers. None stands for a skipped row.
    for rows, wanted in [([('1,200', '1'), ('80', '2,3')], [None, (80, 2.3)]),
                         ([('1.200', '1'), ('80', '2,3')], [None, (80, 2.3)]),
                         ([('1.200', '1,200'), ('0.5', '2,3')], [(1.2, 1.2), (0.5, 2.3)]),
                         ([('1,5', '1200'), ('1,250', '0,25')], [(1.5, 1200), (1.25, 0.25)])]:
        text = 'id;m;n\n' + ''.join(f'{i};{m};{n}\n' for i, (m, n) in enumerate(rows))
        tables.load(text, flags, code=2 if None in wanted else 0)
        stored = {int(key): json.loads(value) for key, value in tables.values().items()}
        assert [(stored[i]['m'], stored[i]['n']) if i in stored else None for i in (0, 1)] == wanted, text
    far = ''.join(f'{i:01000};1;1\n' for i in range(200)) + 'c;1;1,5\n'
    assert 'from line 2 on' in tables.load(f'id;m;n\na;1.234;1\n{far}', flags, code=2)
    tables.load(f'id;m;n\na;1.234;1\nb;0.5;1\n{far}', flags)


def test_columns_with_commas_are_advised_as_numbers_only_if_commas_do_not_divide_the_table(tables):
    table = 'room,seats,floor,doors\nhall,"1,200",1,4\nstudio,80,"2,3",1\n'
    assert tables.load(table, '--as-json').endswith('again and add --number doors\n')
    said = tables.load('room;area;doors\nhall;1200,5;4\nstudio;80;1\n', '--as-json')
    assert said.endswith('again and add --number area --number doors\n')


def test_a_point_that_may_separate_thousands_is_warned_of(tables):
    stored, said = tables.numbers(['987', '126.329'])
    assert stored == ['987', '126.329'] and 'read with a decimal point, the first at line 3' in said
    for cells in ['126.329', '0.125'], ['1,234', '1,5'], ['987']:
        assert 'warning' not in tables.numbers(cells)[1], cells


def test_a_row_whose_cells_are_unclear_is_skipped(tables):
    for row, cause in [('b,1,5,x', 'has 3 columns, but this row has 4'), ('(1 row)', 'but this row has 1'),
                       (r'b,1,"say \"hi\""', 'a quote is misplaced'), ('b,5",",x"', 'a quote is misplaced'),
                       ('b,x "y,z"', 'a quote is misplaced')]:
        said = tables.load(f'id,n,note\na,1,\n{row}\n', '--as-json', code=2)
        assert 'line 3 is skipped' in said and cause in said and list(tables.values()) == ['a'], said
    assert 'line 3 is skipped' in tables.load('id,n\na,1,,\nb,1,5,x\n', '--as-json', code=2)


def test_a_first_column_without_a_name_is_kept_under_the_empty_name(tables):
    for table, label in [(',sku,n\n0,A-1,1.5\n', '"":"0",'), (',sku,n\n,A-1,1.5\n', ''),
                         ('"","sku","n"\n"Fiat","A-1",1.5\n', '"":"Fiat",')]:
        tables.load(table, '--as-json --number n --key sku')
        assert tables.values() == {'A-1': '{' + label + '"sku":"A-1","n":1.5}'}
    tables.load('"","mpg"\n"Fiat",32.4\n', '--as-json --number mpg')
    assert tables.values() == {'Fiat': '{"":"Fiat","mpg":32.4}'}


def test_surplus_delimiters_are_ignored_only_if_the_rows_agree_on_them(tables):
    for rows, note in [('a;1,5;x;\nb;2;y;\n', '"y"'), ('a;1,5;x;; \nid;n;note\nb;2;y;;\n', '"y"'),
                       ('a;1,5;x;\nb;2;;\n', 'null')]:
        tables.load(f'id;n;note\n{rows}', '--as-json --number n')
        assert tables.values() == {'a': '{"id":"a","n":1.5,"note":"x"}',
                                   'b': f'{{"id":"b","n":2,"note":{note}}}'}
    for rows, line in [('a,1,x\nb,1,200,\n', 3), ('b,1,200,\na,1,x\n', 2), ('a,1,\nb,2,x,\n', 3),
                       ('a,1\nb,Smith, John,\n', 3), ('b,1,5,,\na,1,x,\n', 2),
                       ('a,1,x\n' * 30000 + 'b,1,200,\n', 30002)]:
        said = tables.load(f'id,n,note\n{rows}', '--as-json --keep-last', code=2)
        assert f'line {line} is skipped: the header has 3' in said and list(tables.values()) == ['a'], said


def test_a_header_that_lacks_its_first_cell_is_refused(tables):
    table = '"sku"\t"n"\n"1"\t"A"\t5\n"2"\t"B"\t\n'
    for flags in '--key sku', '--key sku --as-json':
        said = tables.load(table, flags, name='a.tsv', code=2)
        assert 'line 1: the rows have one cell more' in said and not tables.values(), said
        tables.load(f'\t{table}', flags, name='a.tsv')
        assert sorted(tables.values()) == ['A', 'B']
    for content, flags in ((table, '--header --key 2'), ('sku\tn\nA\t1\t\nB\t2\t\n', '--key sku'),
                           ('sku\tn\nA\t1\tx\nB\t2\n', '--key sku')):
        tables.load(content, flags, name='a.tsv')
        assert sorted(tables.values()) == ['A', 'B']


def test_a_key_is_the_same_whatever_else_its_row_contains(tables):
    for flags in '', '--as-json', '--format lines --delimiter ,':
        tables.load('size,id,n\n5 cm, a ,1\n5" long, b ,1\n5 cm, c ,1"\n', f'--key id {flags}')
        assert sorted(tables.values()) == ['a', 'b', 'c'], flags


def test_a_stray_quote_hides_the_key_only_if_it_may_enclose_it(tables):
    rows = {'a': '"Weird Al" Yankovic,a,x', 'b': '"Weird Al" Yankovic,b,"Lynwood, CA"',
            'c': '5" nail,c,6" box', 'd': 'Ann "Annie" Lee,d,5"', 'e': '"x","e",5" long',
            'f': r'x,f,"say \"hi\", ok"', 'g': 'x,g,"He said "hi, there" and left"',
            'h': '"x","h","TV 32" black"', 'i': '5" nail,i,x,'}
    for name, delimiter in ('a.csv', ','), ('a.tsv', '\t'):
        tables.load('\n'.join(['name,id,n', *rows.values()]).replace(',', delimiter), '--key id', name=name)
        assert tables.values() == {key: row.replace(',', delimiter) for key, row in rows.items()}
    tables.load('"Weird Al" Yankovic,1\n5" nail,"a,b"\n', '')
    assert sorted(tables.values()) == ['"Weird Al" Yankovic', '5" nail']
    for row, key in (('x "a,b",k,', 2), ('x "a,b",k', 2), ('x "a,b",2', 1), (r'"Monitor 27\", black",2', 1),
                     ('"He said "hi, there" and left",2', 1), ('"TV 32" black, big",2', 1),
                     (r'k,"say \"hi\"', 1), ('k,"He said "hi"', 1), ('k,5","Main St 1', 1),
                     (r'"a\", b, c",k', 2), ('"a "b" c",2', 1)):
        said = tables.load(f'{row}\n', f'--key {key} --delimiter ,', code=2)
        assert 'line 1 is skipped: a misplaced quote' in said, row
    for row in ('5" long,x,"a"', '5" long,"x,y",a', '"x,y",5" long,a', r'x,"say \"a,b\"",a',
                '2,"TV 32", black",a', '2,"He said "hi, there" and left",a', '2,Ann "Annie, the boss" Lee,a',
                '"He said "hi, there" and left",x,a', 'Ann "Annie, the boss" Lee,x,a'):
        assert 'a misplaced quote hides the key' in tables.load(f'size,n,id\n{row}\n', '--key id', code=2)


def test_a_named_key_is_not_taken_from_a_row_that_is_wider_than_the_header(tables):
    for row in 'Smith, John,b', 'nail,1,200,b', '5" nail, long,b':
        said = tables.load(f'name,id\nok,a\n{row}\n', '--key id', code=2)
        assert 'line 3 is skipped: it has more cells' in said and list(tables.values()) == ['a'], said
    for table, flags in (('n,id\n1,a\n2,b,\n', '--key id'), ('n,id,\n1,a,\n2,b,x\n', '--key id'),
                         ('id,n\na,1\nb,x,y\n', '--key id'), ('n,id\n1,a\n2,b,x\n', '--header --key 2')):
        tables.load(table, flags)
        assert sorted(tables.values()) == ['a', 'b'], table


def test_a_short_row_ends_in_nulls_with_a_warning(tables):
    said = tables.load('id,note,n\na,x\n', '--as-json --number n')
    assert 'fewer cells than the header' in said
    assert tables.values() == {'a': '{"id":"a","note":"x","n":null}'}


def test_a_table_that_cannot_give_the_right_objects_is_refused_with_the_cause(tables):
    for content, flags, cause in [
            ('id,city\na,Oslo\nb,Köln\n'.encode('cp1252'), '', 'line 3: the file is truncated or invalid'),
            ('id,city\na,Köln\n'.encode('cp1252'), '--encoding bytes', 'line 2: --as-json needs text'),
            ('id,größe\na,1\n'.encode('cp1252'), '--encoding bytes', 'line 1: --as-json needs text'),
            ('id,n, n\na,1,2\n', '', "columns 2 and 3 are both named 'n'"),
            ('id,,n\na,,1\nb,x,2\n', '', "line 3: column 2 has 'x', but no name"),
            (f'id,{"n" * 2 ** 18}\na,1\n', '', 'longer than 256 KiB'),
            ('ann,Oslo,31\nbob,Lima,45\n', '', 'needs a header'),
            (PEOPLE, '--number agee', "no column 'agee' for --number, but it has 'age'"),
            (PEOPLE, '--number zip,age', "--number once for each column of numbers"),
            (PEOPLE, '--numbers age', 'but there is --number;'),
            (PEOPLE, '--key emial', "no column 'emial': email,city"), (PEOPLE, '--format keys', 'no columns'),
            ('{"id": "a"}', '--format jsonl --number id', '--number is for tables')]:
        assert cause in tables.load(content, f'--as-json {flags}', code=2), content
        assert not tables.values()
    assert '--number needs --as-json' in tables.load(PEOPLE, '--number age', code=2)
    tables.load('land,2025\nPeru,1\n', '--as-json --header')
    assert tables.values() == {'Peru': '{"land":"Peru","2025":"1"}'}


def test_a_row_that_is_taken_for_the_header_is_shown(tables):
    said = tables.load('ann@example.org,Oslo\nbob@example.org,Lima\n', '--as-json')
    assert "the header names the columns 'ann@example.org' 'Oslo'\n" in said


def test_the_advice_after_a_load_leads_to_a_query_that_finds_the_rows(tables):
    table = PEOPLE.replace('age', 'Age (y.)')
    for flags in '', '--json':
        assert 'the file with --as-json, which needs a header' in tables.load(table, f'--key email {flags}')
    assert tables.values()['ann'] == 'ann,Oslo,0150,31'
    advice = re.search('load the file again and add (.*)', tables.load(table, '--as-json'))[1]
    assert advice == "--number 'Age (y.)'"
    said = tables.load(table, f'--as-json {advice}')
    assert '--number' not in said and 'write a backslash before each .' in said
    assert tables.run('index', tables.bucket, r'Age (y\.)').returncode == 0
    assert tables.run('scan', tables.bucket, '--where', r'{"Age (y\\.)": 45}').stdout == 'bob\n'
