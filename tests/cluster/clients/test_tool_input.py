# SPDX-License-Identifier: Apache-2.0
"""The files and variables that the tool reads, as people and their programs save them."""
import gzip
import json
import pathlib
import re
import shlex

from harness.cluster import shoal, shoald, wait_whole


def saved_variants(text):
    windows = text.replace('\n', '\r\n')
    return (text.rstrip('\n').encode(), windows.encode('utf-8-sig'), windows.encode('utf-16'),
            ('\ufeff' + text).encode('utf-16-be'), text.encode('utf-32'),
            text.replace('\n', '\r').encode())


class Loader:
    """Loads each file into a new bucket."""

    def __init__(self, cluster, names='a'):
        self.node = cluster.start(names)[0]
        self.bucket = 0

    def __call__(self, name, content, *flags, code=0):
        self.bucket += 1
        path = self.node.directory / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        done = shoal('load', self.bucket, path, *flags, '--node', self.node.address)
        assert code in (None, done.returncode), done
        return done

    def keys(self):
        return shoal('scan', self.bucket, '--node', self.node.address).stdout.splitlines()

    def get(self, key):
        seen = self.node.call('get', str(self.bucket), key, {'r': 'all'})
        return [value.decode() for value in seen['values']]


def test_the_last_row_of_a_key_wins_if_a_flag_says_so(cluster):
    load = Loader(cluster, 'abc')
    rows = ''.join(f'city{i // 3};{i}\n' for i in range(90))
    for flags in '', '--lww', '--w 1 --r 1 --connections 4':
        assert load('a', rows, '--keep-last', *flags.split()).stdout.startswith('30 stored, 0 failed')
        for i in range(30):
            assert load.get(f'city{i}') == [f'city{i};{3 * i + 2}'], flags
    load('a', rows, '--sibling')
    assert sorted(load.get('city0')) == ['city0;0', 'city0;1', 'city0;2']
    two_batches = ''.join(f'k;{i}\n' for i in range(131073))
    assert load('a', two_batches, '--keep-last').stdout.startswith('1 stored')
    assert load.get('k') == ['k;131072']


def test_rows_that_replace_each_other_fail_the_load(cluster):
    load = Loader(cluster)
    table = 'country,order\nNO,1\nPE,2\nNO,3\n'
    for name, content, flags in (('a.csv', table, '--header'), ('a.csv', table, '--as-json'),
                                 ('a.csv', table, '--lww'), ('a', 'a;1\nb;2\n\n a ;3\n', ''),
                                 ('a.json', '[\n{"id": 1},\n{"id": 2},\n{"id": "1"}]', '--json')):
        said = load(name, content, *flags.split(), code=2).stderr
        assert 'the same key: 1, the first at line 4' in said and '--keep-last' in said, said
    assert 'exclude each other' in load('a.csv', table, '--sibling', '--keep-last', code=2).stderr


def test_a_last_row_without_all_its_cells_and_its_line_end_is_cut_off(cluster):
    load = Loader(cluster)
    table = 'id,name,city\n1,Ann,Oslo\n'
    for name, content, flags in (
            ('a.csv', table + '2,Bo', '--as-json'), ('a.csv', table + '2,Bo', '--key id'),
            ('a.csv', table + '2,Bo', ''), ('a.csv', table + '2', ''), ('a.csv', table + '2,5" n', ''),
            ('a.tsv', (table + '2,Bo').replace(',', '\t').replace('\n', '\r\n'), '--header'),
            ('a', (table + '2,Bo').replace(',', ';').replace('\n', '\r'), ''),
            ('a.csv', 'People\n1,Ann,Oslo\n2,Bo', '')):
        said = load(name, content, *flags.split(), code=2).stderr
        assert 'line 3 is skipped: the file seems cut off' in said, said
        assert load.get('1') and not load.get('2'), (content, flags)
    for content, flags in ((table + '2,Bo\n', '--as-json'), (table + '2,Bo\r', '--as-json'),
                           (table + '2,Bo\n3,Cy,Rome', '--as-json'), (table + '2,Bo,', '--as-json'),
                           (table + '2,5" n,Rome', ''), ('id,name,\n2,Bo', '--as-json'),
                           ('3,Cy,Rome\n1,Ann\n4,Di,Lima\n2,Bo', '')):
        load('a.csv', content, *flags.split())
        assert load.get('2'), (content, flags)


def test_stray_quotes_that_swallow_rows_stop_the_load(cluster):
    load = Loader(cluster)
    # Each table has the rows a, b and so on, and the line where the quote opens.
    for table, line in (('id,text\na,"Best\nb,late\n\nc,12"\nd,fine\n', 2), ('id,text\na,"Best\nb,12"\n', 2),
                        ('id,m,n\na,"x,1\nb,y,2"\n', 2), ('id,m,n\na,x,"1\nb,y",2\n', 2),
                        ('id,m,n\na,"x\nb,y,2\nc,z\nd,y",2\n', 2), ('id,m,\na,"x,\nb,y",\n', 2),
                        ('id,m,n\na,"x,\nb,y,\nc,z,\nd,y",2\n', 2), ('id,"text\na,late\nb,12"\n', 1)):
        keys = sorted(re.findall(r'^(\w),', table, re.M))
        for name, delimiter in ('a.csv', ','), ('a.tsv', '\t'):
            for flags in '--header', '--as-json':
                done = load(name, table.replace(',', delimiter), flags, code=2)
                assert f'line {line}: quotes join the rows' in done.stderr and not load.keys(), done
            load(name, table.replace(',', delimiter), '--as-json', *advised_flags(done)[0])
            assert load.keys() == keys, table
    assert 'line 1: quotes join' in load('a.csv', 'a,x,"1\nb,y",2\n', code=2).stderr
    for name, table in (('a.csv', 'id,text\na,"Best\nb,late, and cold\nc,fine, really\nd,12"\n'),
                        ('a.csv', 'id, text\na, "big\nb, middle\nc, 12"\nd, end\n'),
                        ('a.tsv', 'id\ttext\tnote\na\t"Best\nb\tlate\nc\tfine\nd\t12"\n'),
                        ('a.tsv', 'id\ttext\tnote\na\t"Best\nb\t12"\tn\n')):
        said = load(name, table, '--as-json', code=2).stderr
        assert re.search('line 2: quotes join.*--multiline.*--format', said), said


def test_a_field_may_span_lines_and_needs_a_flag_only_if_they_look_like_rows(cluster):
    load = Loader(cluster)
    for header, row, flags in (('id,to', 'a,"Main St\nSalem,OR"', '--multiline'),
                               ('id,to', 'a,"1 Main St\nSalem, OR 97301"', ''),
                               ('id;to', 'a;"Good.\nFast; cheap."', ''),
                               ('id,doc', 'a,"[\n 1,\n 2,\n 3,\n 4,\n 5\n]"', ''),
                               ('id,"price\n(EUR, net)"', 'a,5', ''),
                               ('id\tto\tn', 'a\t"Main\tSt\nSalem"\t1', ''),
                               ('id,to', 'a,"Ann\nMain St\nSalem, OR"', ''),
                               ('id,to,n', 'a,"Main St\nSalem, OR",1', ''),
                               ('id,"price\n(EUR)",n', 'a,"x\ny",1', '')):
        load('a.csv', f'{header}\n{row}\n', '--header', *flags.split())
        assert load.get('a') == [row]


def test_json_in_a_code_fence_loads_like_json_without_one(cluster):
    load = Loader(cluster)
    rows = [{'id': 'a', 'n': '```'}, {'id': 'b', 'n': 2}]
    for text in json.dumps(rows, indent=2), json.dumps(rows), *(
            '\n'.join(json.dumps(row, indent=indent) for row in rows) for indent in (None, 2)):
        for name, fence in ('a.json', '```json'), ('a.txt', '\n```'), ('a.md', '``` JSON '):
            for content in saved_variants(f'{fence}\n{text}\n```\n')[:3]:
                assert load(name, content).stdout.startswith('2 stored, 0 failed, 0 skipped'), content
                assert [json.loads(value) for value in load.get('a')] == rows[:1]


def test_one_object_around_an_array_names_the_remedy(cluster):
    load = Loader(cluster)
    rows = [{'id': 'a'}, {'id': 'b'}]
    geo = {'type': 'FeatureCollection', 'bbox': [1, 2, 3], 'features': rows}
    for text, path in ((json.dumps(geo), '.features'), (json.dumps(geo, indent=1), '.features'),
                       (json.dumps(geo).replace('[{', '[\n{'), '.features'),
                       (json.dumps({'hits': {'all hits': rows}}), '.hits."all hits"'),
                       (json.dumps({'id': 1, 'a': {'b': {'c': rows[:1]}}}), '.a.b.c'),
                       (json.dumps({'count': 2, 'data': [['a', 1], ['b', 2]]}), '.data'),
                       (json.dumps({'count': 2, 'users': dict(zip('ab', rows))}), '.users'),
                       (json.dumps({'id': 1, 'rows': [None, *rows]}), '.rows'),
                       (json.dumps({'rows': rows * 400000}), '.ARRAY')):
        assert f"jq -c '{path}[]' FILE | shoal load" in load('a.json', text, code=2).stderr
        assert not load.keys(), text
    assert 'line 2: the file is one object' in load('a.json', f'\n{json.dumps(geo)}\n\n', code=2).stderr
    assert 'jq' in load('a.json', json.dumps(geo), '--key', 'id', code=2).stderr
    assert 'jq' not in load('a.json', json.dumps(geo), '--key', 'type').stderr
    assert load.keys() == ['FeatureCollection']
    for name, content, path in ('a.json', [geo], '.[].features'), ('a.jsonl', geo, '.features'):
        assert f"jq -c '{path}[]' FILE" in load(name, json.dumps(content)).stderr
        assert load.keys() == ['FeatureCollection']
    load('a.jsonl', json.dumps(geo, indent=1), code=2)
    for content in ({'v': '1', 'a': {'n': 1}, 'b': {'n': 2}}, {'v': '1', 'name': ['A', 'B'], 'n': [1, 2]},
                    {'v': '1', 'rows': {'a': [1, 2], 'b': [3, 4]}}):
        for name in 'a.json', 'a':
            assert 'the file is one object' in load(name, json.dumps(content), code=2).stderr
        load('a.ndjson', json.dumps(content))
        assert load.keys() == ['1']
    for content in {'v': '1', 'n': 2}, {'id': 1, 'tags': ['a']}:
        load('a', json.dumps(content))
        assert load.keys() == ['1']
    load('a.jsonl', f'{json.dumps(geo)}\n{json.dumps({**geo, "type": "b"})}')
    assert load.keys() == ['FeatureCollection', 'b']


def test_encodings_and_line_ends_make_no_difference(cluster):
    load = Loader(cluster)
    rows = {'Doe; Jane': '"Doe; Jane",1', 'say "hi"': '"say ""hi""","two\n\nlines"',
            'Müller€': 'Müller€,' + '😀x' * 40000, 'nail': 'nail ,5" long'}
    for content in saved_variants('\n'.join(rows.values()) + '\n,\n \n'):
        assert load('a.csv', content).stdout.startswith('4 stored, 0 failed, 0 skipped')
        for key, row in rows.items():
            assert load.get(key) == [row], (key, content[:20])


def test_a_named_encoding_is_converted_unless_the_file_has_a_byte_order_mark(cluster):
    load = Loader(cluster)
    # The long values divide a character between two reads, and grow to several times their size.
    # iconv holds back the last letter of CP1255, because an accent might follow.
    for encoding, key, value in (('cp1252', 'Müller', '€' * 70000), ('shift_jis', '東京', '表' * 40000),
                                 ('utf-16be', 'ä', '😀' * 20000), ('cp1255', 'a', 'שלום')):
        for saved in encoding, 'utf-8-sig', 'utf-16':
            load('a.csv', f'{key},{value}'.encode(saved), '--encoding', encoding)
            assert load.get(key) == [f'{key},{value}'], (encoding, saved)
    assert "cannot convert from 'runes'" in load('a.csv', 'a,1\n', '--encoding', 'runes', code=2).stderr


def test_a_file_that_is_not_utf_8_needs_its_encoding(cluster):
    load = Loader(cluster)
    for name, row in ('a.csv', '{},{}\n'), ('a', '{};{}\r\n'), ('a.jsonl', '{{"id": {}, "town": "{}"}}\n'):
        for count in 0, 20000:
            text = ''.join(row.format(i, 'Oslo') for i in range(count)) + row.format(count, 'Köln')
            said = load(name, text.encode('cp1252'), code=2).stderr
            assert f'line {count + 1}: the file is truncated or invalid UTF-8' in said, said
            assert '--encoding WINDOWS-1252' in said and not load.keys(), said
    load('a', b'k;\xf6\0\n', '--encoding', 'bytes')
    assert load.node.call('get', str(load.bucket), 'k')['values'] == [b'k;\xf6\0']


def test_utf_16_without_a_mark_passes_for_no_other_encoding(cluster):
    load = Loader(cluster)
    for encoding in 'UTF-16LE', 'UTF-16BE':
        content = '1,Köln\n2,Oslo\n'.encode(encoding)
        for flags in '', '--encoding WINDOWS-1252':
            said = load('a.csv', content, *flags.split(), code=2).stderr
            assert encoding in said and '1252' not in said and not load.keys(), said
        load('a.csv', content, '--encoding', encoding)
        assert load.get('1') == ['1,Köln']


def test_an_invalid_byte_behind_a_byte_order_mark_gets_advice_that_works(cluster):
    load = Loader(cluster)
    content = b'\xef\xbb\xbfid,town\n1,K\xf6ln\n'
    for flags in '', '--encoding WINDOWS-1252':
        assert 'with --encoding bytes' in load('a.csv', content, *flags.split(), code=2).stderr
    load('a.csv', content, '--key', 'id', '--encoding', 'bytes')
    assert load.node.call('get', str(load.bucket), '1')['values'] == [b'1,K\xf6ln']
    assert '--encoding' not in load('a.csv', content, '--as-json', code=2).stderr
    assert '--encoding' not in load('a.csv', 'a,1\nb,2'.encode('utf-16')[:-1], code=2).stderr


def test_the_tool_uses_the_portable_modules_but_passes_on_the_users_gconv_path(cluster):
    node = cluster.start('a')[0]
    portable = {'SHOALD_GCONV': str(next(pathlib.Path('/usr/lib').glob('*/gconv'))),
                'SHOAL_NODES': node.address}
    done = shoal('load', 'b', '-', '--encoding', 'CP1252', stdin='a;1\n',
                 variables={**portable, 'LD_DEBUG': 'libs'})
    assert re.search(r'calling init: /proc/self/fd/\d+/CP1252.so', done.stderr), done
    for given in {}, {'GCONV_PATH': '/opt/mine'}:
        done = shoal('lock', 'jobs', 'one', '--', 'env', variables={**portable, **given})
        assert done.returncode == 0 and dict(re.findall(r'(\w*GCONV\w*)=(.*)', done.stdout)) == given, done


def test_the_key_is_found_and_reported_in_every_format(cluster):
    load = Loader(cluster)
    for name, head, row, flags, key, report in (
            ('A.CSV', '', 'ann;1,5', '', 'ann', "--delimiter ',' fits"),
            ('a.csv', 'id,items\n', 'ann,a;b;c', '--header', 'ann', "column 1, delimited by ','"),
            ('a.csv', '\ufeffsep=:\r\n', 'a,b:1', '', 'a,b', "by ':'"),
            ('a.csv', 'age,"Name"\n', '5,ann', '--key name', 'ann', 'column 2'),
            ('a.csv', 'ID,id,Id\n', '5,ann,id', '--key id', 'ann', 'column 2'),
            ('a.csv', '', '"Doe, Jane"', '', 'Doe, Jane', 'the whole row'),
            ('a.tsv', '', '\t"x"\t"ann"', '--key 3', 'ann', r"column 3, delimited by '\t'"),
            ('a.txt', '', '"ann\t1', r'--format lines --delimiter \t', '"ann', 'format lines'),
            ('a.txt', '', 'ann', '', 'ann', 'without the delimiter'),
            ('a.txt', '', 'a, b;c', '--format keys', 'a, b;c', 'the whole row'),
            ('a.jsonl', '', '{"n": 18446744073709551615, "id": 7}', '', '7', "member 'id'"),
            ('a.ndjson', '', r'{"name": "\u00e4", "age": 5}', '', 'ä', "member 'name'"),
            ('a', '', '{"id": 1, "to": "ann"}', '--format jsonl --key to', 'ann', "member 'to'")):
        done = load(name, f'{head}{row}\r\n', *flags.split())
        assert done.stdout.startswith('1 stored') and report in done.stderr, done
        assert load.get(key) == [row], row
    done = load('a.csv', 'Müller;1\n'.encode('cp1252'), '--json', '--encoding', 'bytes')
    assert 'not printable UTF-8' in done.stderr and json.loads(done.stdout)['key'] == 1, done


def first_advice(refused):
    assert refused.returncode == 2 and refused.stdout.startswith('0 stored'), refused
    return refused.stderr[refused.stderr.index('--'):].split()[:2]


def test_a_table_without_its_extension_loads_by_the_first_advice(cluster):
    load = Loader(cluster)
    for delimiter in ',\t|':
        table = 'name,email\n"Lee, Ann",a@x\n"Bob\nand; co","b@x"\nEve,e@x\n'.replace(',', delimiter)
        for content in *saved_variants(table), f'People\n\n{table}', f'sep={delimiter}\n{table}':
            advice = first_advice(load('a.dat', content, '--key', 'email', code=2))
            assert load('a.dat', content, '--key', 'email', *advice).stdout.startswith('3 stored')
            assert load.get('a@x') and load.get('b@x'), content


def test_what_may_be_a_table_is_refused_with_its_format(cluster):
    load = Loader(cluster)
    for content in ('a,1\n', '1,tea\n2,a; b\n3,milk\n', '/map/@59.9,10.7\n/map/@59.9,10.8\n',
                    'a [1,2]\nb [1,3]\n', 'user|1\nuser|2\n', 'id,name\n1,a\n2,b\n(2 rows)\n',
                    'a\t1\nb\t"open\nc\t5"\n', 'May 1, 2026\na\t1,5\nb\t2,5\n'):
        done = shoal('load', 'b', '-', '--node', load.node.address, stdin=content)
        assert first_advice(done) == ['--format', 'tsv' if '\t' in content else 'csv'], done
        assert '--format keys' in done.stderr and 'your --delimiter' in done.stderr, done


def advised_flags(done):
    """Returns the flags of each piece of advice, as a shell would pass them."""
    flag = r"--format (?:csv|tsv|jsonl|lines|keys)\b|--delimiter '.+?'|--key '.+?'|--header"
    return [shlex.split(each) for each in re.findall(f'(?:{flag})(?: (?:{flag}))?', done.stderr)]


def test_each_advice_of_load_leads_to_the_right_keys(cluster):
    load = Loader(cluster)
    films = 'a,"Rocky,1\nb,Love; actually,2\nc,Up,3\n'
    objects = [{'id': key, 'n': 'x; y'} for key in 'abc']
    lines, indented = '\n'.join(map(json.dumps, objects)), json.dumps(objects, indent=1)
    # Each row has a file, its flags, and for each advice in turn the keys, with | between them.
    for name, content, flags, results in (
            ('a.csv', films, '', ['a|b|c']),
            ('a.tsv', films.replace(',', '\t'), '', ['a|b|c']),
            ('a.csv', films.replace(',', '|'), '', ['a|b|c']),
            ('a.csv', films.replace(',', ':'), '--delimiter :', ['a|b|c']),
            ('a.csv', 'sep=:\nid:title:n\n' + films.replace(',', ':'), '--header', ['a|b|c']),
            ('a.csv', 'id,title,n\n' + films, '--key id', ['a|b|c']),
            ('a.csv', '"a,1\nb,x;2\nc,3\n', '', ['"a|b|c']),
            ('a.csv', 'a\n"b\nc\n', '--json', ['"b|a|c']),
            ('a.csv', 'id\na\n"b\n', '--header', ['"b|a']),
            ('a.csv', '1,x "y,a,z"\n2,x;y,b\n', '--key 3 --json', ['a|b']),
            ('a', 'a,1\n"b",x;2\nc,3\n', '', ['a|b|c', '"b",x;2|a,1|c,3', '"b"|a|c']),
            ('a', 'a\t1\nb\tx;2\nc\t3\n', '', ['a|b|c', 'a\t1|b\tx;2|c\t3', 'a|b|c']),
            ('a', 'a 1\nb 2\n', '', ['a|b', 'a 1|b 2']),
            ('a', '"a",1\nb,2\n', '--delimiter ;', ['a|b', '"a",1|b,2']),
            ('a.tsv', 'a,1\nb,2\n', '', ['a|b', 'a,1|b,2']),
            ('a', 'a,1\nb,x;2\nc,3\n', '--format lines --json', ['a|b|c']),
            ('a', '"a;b";1\nc;2\n', '--json', ['a;b|c', '"a|c']),
            ('a.csv', 'a,1;5\nb,2;5\n', '--json', ['a|b']),
            ('a.csv', 'id,n\na,1\n', '', ['a']),
            ('a.csv', 'Orders\nid,n\na,1\n', '--json', ['a']),
            ('a.json', '{"_id": {"day": "a"}}', '', ['a']),
            ('a', f'# made; today\n{lines}', '', ['a|b|c']),
            ('a', f'\ufeff// one\r\n\r\n// two\r\n{indented}', '', ['a|b|c']),
            ('a', f'```json\n/* a;\n b */\n{indented}\n```\n', '', ['a|b|c']),
            ('a', '#\n{"id":"a"}\n', '', ['a'])):
        done = load(name, content, *flags.split(), code=None)
        advices = advised_flags(done)
        assert len(advices) == len(results), (content, advices)
        for advice, keys in zip(advices, results):
            replaces = 'keys' in advice and 'keys in place of --delimiter' in done.stderr
            load(name, content, *([] if replaces else flags.split()), *advice)
            assert load.keys() == keys.split('|'), (content, advice)
    assert advised_flags(load('a', f'Here it is:\n{lines}', code=2))[0] == ['--format', 'jsonl']
    assert 'line 3 is skipped' in load('a.jsonl', '# a\n{"id": 1}\n{}\n', code=2).stderr


def test_each_advice_in_words_leads_to_the_right_keys(cluster):
    load = Loader(cluster)
    table, titled = 'a,1\nb,2\n', 'Prices, May\nsku,n\na,1\nb,2\n'
    objects, wrapped = '{"id": 0.5, "n": "a"}\n{"n": "b"}\n', {'hits': [{'n': 'a'}, {'n': 'b'}]}
    for name, content, flags, advice, new_content, new_flags in (
            ('a.csv', titled, '--header', 'give --key NAME', titled, '--key sku'),
            ('a.csv', titled, '--header', 'remove the titles', titled.split('\n', 1)[1], '--header'),
            ('a.csv', 'a,1\rb,2\n', '', 'convert the line ends', table, ''),
            ('a.csv', 'a,"1\nb,2\n', '', 'correct it', 'a,"1"\nb,2\n', ''),
            ('a.csv', gzip.compress(table.encode()), '', 'unpack it', table, ''),
            ('a.csv', table.encode('utf-16-le'), '--format csv', 'as in --encoding UTF-16LE',
             table.encode('utf-16-le'), '--encoding UTF-16LE'),
            ('a.csv', 'a,1\nb,2\0\n', '', 'give --encoding UTF-8', 'a,1\nb,2\0\n', '--encoding UTF-8'),
            ('a.csv', 'id\n"a\nb\n', '--key id', 'use --format keys --header without --key', 'id\na\nb\n',
             '--format keys --header'),
            ('a', 'a\n{"x"}\nb\n', '', '--format keys if each', 'a\nb\n', '--format keys'),
            ('a.json', objects, '', '--key names another', objects, '--key n'),
            ('a', json.dumps(wrapped), '', "jq -c '.hits[]'", '\n'.join(map(json.dumps, wrapped['hits'])),
             '--key n')):
        assert advice in load(name, content, *flags.split(), code=None).stderr
        load(name, new_content, *new_flags.split())
        assert load.keys() == ['a', 'b'], advice


def test_lines_keep_their_quotes_unless_these_may_change_the_key(cluster):
    load = Loader(cluster)
    for name, content, flags, key in (
            ('a', 'a,b;1\nc,d;2\ne,f\n', '', 'a,b'),
            ('a', '# a,b\n' * 12000 + 'k;1\n' * 13000, '', 'k'),
            ('a.lines', 'a,b;1\nc,d\ne,f\n', '', 'c,d'),
            ('a', '"a,b",1\n', '--delimiter , --format lines', '"a'),
            ('a', 'k,{"a":1,"b":2},5" long\n', '--delimiter ,', 'k'),
            ('a', 'k;"a;b"\nl;{"css":"top:0;"}\n', '', 'l'),
            ('a', 'n;id;m\n"x";k;"y;z"\n', '--key id', 'k')):
        done = load(name, content, '--keep-last', *flags.split())
        assert load.get(key) and '--format csv' not in done.stderr, done
    for content, flags in (('"Smith; Ann";Oslo\n', ''), ('1,"a;b"\n', ''), ('"a";1\n', ''), ('k;"a\n', ''),
                           ('"a;b";k\n', '--key 2'), ('"a,b",1\n', '--delimiter ,')):
        said = load('a.txt', content, *flags.split(), code=2).stderr
        assert re.search('line 1 is skipped.*--format csv', said) and not load.keys(), said


def test_json_is_read_as_other_programs_write_it(cluster):
    load = Loader(cluster)
    oid, uuid = '65a1f0c2e4b0a1b2c3d4e5f6', '00112233-4455-6677-8899-aabbccddeeff'
    base64 = 'ABEiM0RVZneImaq7zN3u/w=='
    ids = {oid: {'$oid': oid}, '7': {'$numberLong': '7'}, '8': {'$numberDouble': '8.0'},
           uuid: {'$binary': {'base64': base64, 'subType': '04'}}, base64: {'$binary': base64, '$type': '00'},
           '2024-01-02T00:00:00Z': {'$date': '2024-01-02T00:00:00Z'}, '-5': {'$date': {'$numberLong': '-5'}},
           str(2**64): 2**64}
    rest = {'text': 'NaN; "}], \\', 'scores': [float('nan'), float('inf'), -float('inf'), 1e300]}
    documents = [{'_id': each, **rest} for each in ids.values()]
    rows = [json.dumps(each, separators=(',', ':')) for each in documents]
    forms = ('\n'.join(rows), f'[{",".join(rows)}]\n', json.dumps(documents, indent=2) + '\n',
             '\n'.join(json.dumps(each, indent='\t') for each in documents))
    for name, content in [*((name, form) for form in forms for name in ('a.json', 'a.txt')),
                          *(('a.json', each) for each in saved_variants(forms[2]))]:
        assert load(name, content).stdout.startswith('8 stored, 0 failed, 0 skipped')
        assert [load.get(key) for key in ids] == [[row] for row in rows], content
    row = '{"user": {"id": "ann", "tags": ["x", "y"]}, "a.b": "flat", "a": {"b": 1}, "n": 1e999}'
    for member, key in ('user.id', 'ann'), ('.user.tags.1', 'y'), ('a.b', 'flat'):
        load('a.jsonl', row, '--key', member)
        assert load.get(key) == [row]


def test_titles_above_the_header_are_left_out(cluster):
    load = Loader(cluster)
    table = 'order,who,total\n1001,Ann,12\n1002,Bob,15\n'
    for head in '', 'Orders 2024,,\n', 'Orders\n\nExported:,2024-01-02\n,,\n', '# orders\n':
        for flags in '--header', '--key order':
            done = load('a.csv', head + table + table.replace('100', '200'), *flags.split())
            assert done.stdout.startswith('4 stored') and ('titles' in done.stderr) == bool(head), done
            assert load.get('1001') == ['1001,Ann,12']
    for content, flags, stored, advice in (
            ('Prices, May 2024\nsku,name\nA,a\n', '--header', 2, 'remove the titles'),
            ('Prices, May 2024\nsku,name\nA,a\n', '--key sku', 1, 'they are left out'),
            ('Orders\n1001,Ann\n1002,Bob\n', '--header', 2, 'remove the titles'),
            ('Orders\nwho,where\nAnn,Rome\n', '--header', 2, 'remove the titles'),
            ('Orders\n' + table, '', 4, '--header would leave'), (',total\na,b\nc,1\n', '--header', 2, '')):
        done = load('a.csv', content, *flags.split())
        assert done.stdout.startswith(f'{stored} stored') and advice in done.stderr, done
        assert ('titles' in done.stderr) == bool(advice), done
    done = load('a.csv', f'```csv\n{table}Total,,27\n```\n', '--header')
    assert done.stdout.startswith('3 stored') and 'look like totals' in done.stderr, done


def test_the_name_of_the_key_decides_the_delimiter_of_a_short_table(cluster):
    load = Loader(cluster)
    titles = 'Acme, Inc.\nReturns, all shops\n\nMay 3, 2026\n'
    for name, header, row in (('a', 'id;price', 'r;1,50'), ('a', 'price; ID ', '1,50;r'),
                              ('a.csv', '"id";"price"', 'r;1,50'), ('a.csv', 'price|id', '1,50|r')):
        for content in saved_variants(f'{titles}{header}\n{row}\n')[1:]:
            assert load(name, content, '--key', 'id').stdout.startswith('1 stored'), content
            assert load.get('r') == [row]
    for content, key in (f'{titles}id;price\nr;1,50\n', '2'), ('id,tags\n1,a;id\n2,b\n3,c\n', 'id'):
        assert 'name the format' in load('a', content, '--key', key, code=2).stderr
    load('a.csv', 'id,tags\n1,a;id\n2,b\n', '--key', 'id')
    assert load.get('1') == ['1,a;id']
    load('a.csv', 'id,n\na,1\nb,2\nx;id\ny,3\n', '--key', 'id')
    assert load.keys() == ['a', 'b', 'x;id', 'y']
    said = load('a.csv', 'id\na,1\nb,2\nx;id\ny,3\n', '--key', 'id', code=2).stderr
    assert 'line 1: the rows have one cell more than this header' in said, said


def test_a_list_in_a_field_is_not_taken_for_the_header(cluster):
    load = Loader(cluster)
    for outer, inner in ',;', ',|', ';,', '\t;', '|,':
        for field in '"sms/email/fax"', 'sms/email', 'email/sms', '"sms\nemail/fax\npost/fax"':
            table = f'id:e-mail:channels\n1:a@x:{field}\n2:b@x:post/fax\n3:c@x:sms\n4:d@x:sms\n5:e@x:sms\n'
            for name in 'a.csv', 'a':
                done = load(name, table.replace(':', outer).replace('/', inner), '--key', 'email', code=2)
                assert "no column 'email'" in done.stderr or 'name the format' in done.stderr, done
                assert load.keys() == [], (outer, inner, field, name)


def test_unusable_files_and_rows_are_explained(cluster):
    load = Loader(cluster)
    for name, content, flags, stored, message in (
            ('a.txt', 'a,1\n', '--format lines', 0, "contains the delimiter ';'; try --delimiter ','"),
            ('a.txt', 'a,1\n', '--delimiter ;', 0, "try --format csv --delimiter ','"),
            ('a.txt', 'a\n', '--delimiter ,', 0, "no line contains the delimiter ','"),
            ('a.csv', 'a,1\nb,"2\nc,3\n', '', 0, 'line 2: a quoted field is not closed'),
            ('a.csv', 'a,"1\nb,"2"\n', '', 0, 'line 1: a quoted field is not closed'),
            ('a.csv', 'a,1\rb,2\n', '', 0, 'a lone CR'),
            ('a.csv', 'id,age\n', '--key name', 0, "no column 'name': id,age"),
            ('a.csv', 'a,1\n'.encode('utf-16')[:-1], '', 0, 'invalid UTF-16'),
            ('a.csv.gz', gzip.compress(b'a;1\n'), '', 0, 'compressed'),
            ('a.json', '[\n{"id": 1},\n', '', 0, 'line 3: the JSON array is not closed'),
            ('a.json', '{\n"id": 1}\n{\n"id": "2}\n', '', 0, 'line 3: a JSON value is not closed'),
            ('a.json', '[{"id": 1}, 2]', '', 1, 'not a JSON object'),
            ('a.json', '{"_id": {"day": 1, "user": 2}}', '', 0, "--key '_id.day'"),
            ('a.json', '{"id": NaN}', '', 0, 'neither a string nor'),
            ('a.txt', 'a;' + 'x' * (10 << 20), '', 0, 'longer than 9 MiB'),
            ('a.txt', 'a;1\n', '--format xml', 0, '--format takes'),
            ('a.csv', 'a,1\nb\n', '--key 2', 1, 'line 2 is skipped: its key is missing'),
            ('a.jsonl', '{"id": 1}\n{"id": 1.5}\n{"id\n', '', 1, 'line 3 is skipped: not a JSON')):
        done = load(name, content, *flags.split(), code=2)
        assert done.stdout.startswith(f'{stored} stored') and message in done.stderr, done


def test_token_files_and_variables_are_read_as_meant(cluster):
    made = shoald('--make-token', 'app', '--allow', 'read')
    clients, token = cluster.directory / 'clients', cluster.directory / 'token'
    for path in clients, token:
        path.touch(0o600)
    clients.write_text(made.stdout)
    node = cluster.add('a', client_auth_file=clients).start()
    node.token = made.stderr.split()[-1]
    wait_whole([node])
    variables = {'SHOAL_NODES': f' {node.address} ,\r', 'SHOAL_TOKEN_FILE': str(token)}
    assert 'holds no token' in shoal('status', variables=variables).stderr
    for content in saved_variants(made.stderr.replace('\n', ' \t\xa0\n\n ')):
        token.write_bytes(content)
        done = shoal('status', variables=variables)
        is_utf32 = content.startswith(''.encode('utf-32'))  # The rule for a token's file refuses that.
        assert done.returncode == (2 if is_utf32 else 0), (content, done)
    done = shoal('status', '--node', node.address, variables=dict.fromkeys(variables, ''))
    assert 'asks for a token' in done.stderr, done


def test_load_refuses_what_it_would_store_wrongly(cluster):
    load = Loader(cluster)
    rows = ''.join(json.dumps({'user': user, 'part': part}) + '\n' for user in 'ab' for part in 'xy')
    assert 'one --key' in load('a.json', rows, '--key', 'user', '--key', 'part', code=2).stderr
    dump = b'REDIS0011\xfe\x00\x00\x01k\x03a;b\xff' + bytes(8)
    for content, cause in [(dump, 'from Redis'), (b'VALKEY080' + dump[9:], 'from Redis'),
                           (b'*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n', 'from Redis'),
                           (b'#TS:1790000000\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n', 'from Redis'),
                           (b'SQLite format 3\x00a;b\n', 'NUL'), ('a;b\0\n'.encode('utf-16'), 'NUL')]:
        assert cause in load('a', content, code=2).stderr
    assert not load.node.call('list', None)['entries']
    load('a', 'REDIS;a\0b\n', '--encoding', 'UTF-8')
    assert load.get('REDIS') == ['REDIS;a\0b']


def test_a_sibling_replaces_nothing_in_a_bucket_whose_default_is_lww(cluster):
    node, = cluster.start('a', **{'[bucket b]\nlww': 'true'})
    node.call('put', 'b', 'k', 'newer')
    for words in ['load', 'b', '-'], ['put', 'b', 'k', 'put']:
        assert shoal(*words, '--sibling', '--node', node.address, stdin='k;old\n').returncode == 0
    assert sorted(node.call('get', 'b', 'k', {'lww': False})['values']) == [b'k;old', b'newer', b'put']
    assert node.call('get', 'b', 'k')['values'] == [b'newer']
