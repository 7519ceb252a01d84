# SPDX-License-Identifier: Apache-2.0
"""list, drop, export and import, with real nodes."""
import gzip
import itertools
import json
import random
import subprocess
import time

import pytest

from harness.cluster import SHOAL, SLOW_S, TOOL, environment, refused, wait_until, wait_whole
from harness.exports import HOUR_MS, contents, export_of, fill, imported, pages, tool
from harness.loops import add_with_loops
from harness.proxy import WITHHOLD, Proxy
from harness.terminal import on_terminal, redirected
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick

MIB = 1 << 20


def test_export_import_into_another_size_and_list_agree(cluster):
    source = add_with_loops(cluster, [1, 2, 3, 2])
    for node in source:
        node.settings['partitions'] = 32
        node.start()
    wait_whole(source)
    target = cluster.start('xy', partitions=16, **{'[bucket odd]\nttl_ms': HOUR_MS * 9})
    keys = fill(source[0], 300)
    for key in keys[:50]:
        source[1].call('delete', 'b', key)
    puts = [('odd', 'twins', 'same', {}), ('odd', 'twins', 'same', {}), ('odd', 'empty', '', {}),
            ('odd', 'twins', 'brief', {'ttl_ms': HOUR_MS}), ('odd', 'é\n"', '\\\r\n\U0001f41f', {}),
            ('odd', 'last', 'wins', {'lww': True, 'ttl_ms': HOUR_MS}),
            ('odd', 'mixed', 'wins', {'lww': True}), ('odd', 'mixed', 'beside', {}),
            (b'\xff' * 255, b'\0' * 1024, random.randbytes(100000), {})]
    for put in ('odd', 'expired', 'v', {'ttl_ms': 1}), *puts:
        source[2].call('put', *put)
    before = contents(source)
    assert len(before) == 250 + len(puts)
    assert [sum(bool(each[at]) for each in before) for at in (3, 4)] == [2, 2]

    text = tool(source[3], 'export').stdout
    begun = time.monotonic()
    assert text.isascii() and imported(target[0], text) == {'stored': 256}
    took_ms = (time.monotonic() - begun) * 1000
    assert imported(target[1], text) == {'present': 256}
    for old, new in zip(before, contents(target), strict=True):
        assert old[:4] == new[:4] and 0 <= new[4] - old[4] <= took_ms, (old, new)
    for node in source[0], target[0]:
        assert sorted(tool(node, 'list', 'b').stdout.split()) == keys[50:]
        assert tool(node, 'list', 'b', '--prefix', 'k29', '--count').stdout == '11\n'
    assert sorted(tool(source[0], 'export', 'b').stdout.split()) == \
        sorted(tool(target[0], 'export', 'b').stdout.split())

    assert 'empty' in tool(source[0], 'drop', 'b', '--prefix', '', code=2).stderr
    assert 'empty' in tool(source[0], 'export', '', code=2).stderr
    assert tool(source[1], 'drop', 'b', '--prefix', 'k29').stdout == '11 keys dropped\n'
    shown = on_terminal('--node', source[2].address, 'drop', 'b')
    assert '#] 100 %' in shown and shown.endswith('\n239 keys dropped\n'), shown
    assert contents(source) == [each for each in before if each[0] != b'b']


def test_an_export_outlasts_the_loss_of_its_quorum(cluster):
    nodes = cluster.start('abc', partitions=256)
    keys = fill(nodes[0], 200, size=16000)  # several pages, and each is more than a pipe holds
    with subprocess.Popen([*TOOL, '--node', nodes[0].address, 'export'], text=True, env=environment(),
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as export:
        lines = [export.stdout.readline() for _ in range(2)]
        nodes[0].kill()
        nodes[1].kill()
        lines += itertools.takewhile(lambda line: 'trying again' not in line, export.stdout)
        failed = tool(nodes[2], 'export', '--retry-seconds', 0, code=2)
        assert 'b is down' in failed.stderr and '"end"' not in failed.stdout, failed
        nodes[1].start()
        lines += export.stdout
        assert export.wait(SLOW_S) == 0
    assert sorted(json.loads(line)['key'] for line in lines if '"bucket"' in line) == keys


def test_listings_are_whole_while_members_join_and_leave(cluster):
    nodes = cluster.start('abc', partitions=32)
    keys = fill(nodes[0], 200)
    tool(nodes[0], 'drop', 'b', '--prefix', 'k1')
    keys = [key for key in keys if not key.startswith('k1')]
    first = nodes[0].call('list', 'b', {'limit': 10})

    def members_are(names):
        assert sorted(tool(nodes[1], 'list', 'b').stdout.split()) == keys
        members = nodes[1].call('layout')['members']
        return {each['name'] for each in members} == set(names) and not nodes[1].epoch()['changing']

    new = cluster.add('d', join='true', seed=nodes[0].settings['seed'], partitions=32).start()
    wait_until('d has joined', lambda: members_are('abcd'))
    nodes[1].call('remove', ['a'])
    wait_until('a has left', lambda: members_are('bcd'))
    rest = pages([new, nodes[2]], 'b', cursor=first['cursor'], limit=10)
    assert sorted(entry['key'].decode() for page in [first['entries'], *rest] for entry in page) == keys


def test_pages_are_bounded_and_cursors_are_checked(cluster):
    node, = cluster.start('a', partitions=16)
    keys = fill(node, 2500)
    assert [len(page) for page in pages([node], 'b')] == [1000, 1000, 500]
    assert sorted(e['key'].decode() for page in pages([node], 'b', limit=97) for e in page) == keys
    assert list(pages([node], 'b', prefix='none', limit=1)) == [[], []]  # one page does not read them all
    for key in 'abcd':
        node.call('put', 'large', key, bytes(MIB * 2 // 3))
    assert [len(page) for page in pages([node], 'large', return_body=True)] == [1] * 4
    assert [len(page) for page in pages([node], 'large')] == [4]

    cursor = node.call('list', 'b', {'limit': 1})['cursor']
    for bucket, wrong in ('large', cursor), ('b', cursor[1:]), ('b', bytes(8) + cursor[8:]):
        refused('bad_request', 'cursor', node.call, 'list', bucket, {'cursor': wrong})
    refused('bad_request', 'limit', node.call, 'list', 'b', {'limit': 1001})
    refused('bad_request', '`r`', node.call, 'list', 'b', {'r': 2})
    refused('bad_request', '`w`', node.call, 'drop', 'b', {'w': 2})
    for bucket in None, '':
        refused('bad_request', 'bucket', node.call, 'drop', bucket)
    full = redirected('>/dev/full', SHOAL, '--node', node.address, 'export', 'b')
    assert full.returncode == 2 and b'after at least 0 keys' in full.stderr, full


def test_a_token_sees_only_its_buckets(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    for bucket in 'carts.ann', 'secret':
        node.call('put', bucket, 'k', 'v')
    with tokens.connect(node, 'app') as app, tokens.connect(node, 'reader') as reader:
        assert [each[0] for each in contents([app])] == [b'carts.ann']
        for method in 'list', 'drop':
            refused('unauthorized', 'bucket', app.call, method, 'secret')
        refused('unauthorized', 'write', reader.call, 'drop', 'secret')
        assert len(contents([reader])) == 2


def test_a_lost_drop_cannot_remove_what_is_written_after_the_command(cluster):
    node, = cluster.start('a', partitions=16)
    proxy = Proxy(node)
    proxy.faults = {'drop': WITHHOLD}
    tool(proxy, 'drop', 'b', '--no-route', '--timeout-ms', 1500, '--retry-seconds', 0, code=2)
    late, = proxy.heard('drop')
    refused('not_ready', 'had passed', node.call, 'drop', *late)


def test_an_import_hides_nothing_unless_it_overwrites(cluster):
    node, = cluster.start('a', partitions=16, value_bytes_max=1024)
    text = export_of(('half', {'value': 'x'}, {'value': 'x'}, {'value': 'y'}),
                     ('changed', {'value': 'old'}), ('last', {'value': 'old', 'lww': True}),
                     ('expired', {'value': 'v', 'expires_ms': 1}), *[('twice', {'value': 'v'})] * 2)
    node.call('put', 'b', 'half', 'x')
    node.call('put', 'b', 'changed', 'new')
    node.call('put', 'b', 'last', 'new', {'lww': True})
    assert imported(node, text) == {'stored': 3, 'present': 1, 'expired': 1, 'kept': 1, 'conflicts': 1}
    assert b' '.join(each[2] for each in contents([node])) == b'new old x x y new v'
    assert imported(node, text, '--overwrite') == {'stored': 4, 'repeated': 1, 'expired': 1}
    assert b' '.join(each[2] for each in contents([node])) == b'old x x y old v'
    assert imported(node, export_of(('large', {'value': 'v' * 2000}), ('small', {'value': 'v'})),
                    code=2) == {'stored': 1, 'refused': 1}


def test_an_import_repeats_a_put_under_its_request_id(cluster):
    node, = cluster.start('a', partitions=16)
    proxy, path = Proxy(node, splits=True), cluster.directory / 'export'
    proxy.faults = {'put': ['timeout', 'late', {'may_apply': True}]}
    path.write_text(export_of(('k', {'value': 'v'})))
    with subprocess.Popen([*TOOL, '--node', proxy.address, '--no-route', 'import', path],
                          env=environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE) as done:
        node.call('put', *wait_until('the first attempt', lambda: proxy.heard('put'))[0])
        proxy.faults = {}
        assert done.wait(SLOW_S) == 0
    assert node.call('get', 'b', 'k')['values'] == [b'v']


def test_an_import_finishes_its_requests_before_it_waits_for_a_pipe(cluster):
    node, = cluster.start('a', partitions=16)
    text = export_of(('first', {'value': 'v'}), ('second', {'value': 'v' * 200000})).encode()
    with subprocess.Popen([*TOOL, '--node', node.address, 'import', '-', '--json'], env=environment(),
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as done:
        done.stdin.write(text[:100000])
        done.stdin.flush()
        wait_until('the first key is stored', lambda: node.call('get', 'b', 'first')['values'])
        assert json.loads(done.communicate(text[100000:], SLOW_S)[0])['stored'] == 2


def test_a_mangled_file_stores_nothing_and_a_resaved_one_all(cluster):
    node, = cluster.start('a', partitions=16)
    fill(node, 2)
    text, before, path = tool(node, 'export').stdout, contents([node]), cluster.directory / 'export'
    header, one, two, end = text.splitlines(keepends=True)
    node.call('drop', 'b')
    for content, words in (
            ('', 'empty'), (header + one + two, 'line 3: no end line'), (text[:-5], 'truncated'),
            (header + one + text, 'line 3: another export'), (one + two + end, 'header'),
            (header + one + end, '2 keys were exported, but the file has 1'),
            (header + one + one + end, 'lines were replaced'), (text + one, 'follows the end'),
            (header + one + two.replace('"v"', '"w"') + end, 'line 3: the checksum'),
            (header + one[:20] + two + end, 'line 2: the line is damaged'),
            (text.replace('"check"', '"chuck"'), 'chuck'), (text.replace(':1}', ':3}', 1), 'formats 1'),
            (json.dumps({'shoal_export': 1}, indent=2), 'jq -c'), (gzip.compress(text.encode()), 'gunzip'),
            (export_of(('k', {'value_base64': '?'})), 'base64'), (export_of(('', {'value': ''})), '0 bytes'),
            (export_of(('k', {'value': '', 'expires_ms': '1'})), 'another type'),
            (export_of(('k', {'value': '', 'ttl': 1})), 'not these fields: ttl'),
            (header + '{"end": true, "rows": 0}', 'not these fields: rows'),
            (export_of(('k', {'value': 'a\0'})), 'give it in base64')):
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        said = tool(node, 'import', path, code=2).stderr
        assert words in said and contents([node]) == [], (words, said)
    respelled = '\n\n'.join(json.dumps(json.loads(line, parse_int=float), sort_keys=True)
                            for line in text.splitlines())
    for content in (text.replace('\n', '\r\n').encode('utf-16'), respelled.encode(),
                    text.encode('utf-8-sig') * 2):
        path.write_bytes(content)
        tool(node, 'import', path)
        assert contents([node]) == before and node.call('drop', 'b')['dropped'] == 2
