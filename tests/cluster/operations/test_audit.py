# SPDX-License-Identifier: Apache-2.0
"""The log says whose token has changed the cluster, or has copied, filled or dropped a bucket."""
import json
import os
import re
import signal

import pytest

from harness.cluster import refused, shoal, wait_until
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick

LOG_LINES_MAX = 200  # of one event in ten seconds


def audited(node):
    """The lines so far, without the address. A node writes its log in order, so a last line marks the end."""
    before = node.log().count('method=repair')
    node.call('repair')
    wait_until('the mark is logged', lambda: node.log().count('method=repair') > before)
    lines = re.findall(r' info audit client=127\.0\.0\.1:\d+ (.*)', node.log())
    return [line for line in lines if 'method=repair' not in line]


def test_commands_copies_and_drops_name_the_token(cluster):
    def new_lines(token, *words):
        before = len(audited(node))
        done = shoal(*words, '--node', node.address, '--token-file', tokens.file(token))
        assert done.returncode == 0, done
        return set(audited(node)[before:])

    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    node.call('put_many', 'carts.a', [[f'secret{number}', 'v'] for number in range(900)])
    node.call('put_many', 'carts.a', [[f'other{number}', 'v'] for number in range(900)])
    for words in ['put', 'carts.a', 'k', 'v'], ['get', 'carts.a', 'k'], ['list', 'carts.a'], ['status']:
        assert not new_lines('app', *words)
    assert not new_lines('chief', 'weight', 'a=50', '--plan')
    for words, method, arguments in [('hold 60', 'hold', '60000'), ('hold 0', 'hold', '0'),
                                     ('repair --pace fast', 'pace', 'fast'),
                                     ('reload', 'reload', ''), ('compact', 'compact', ''),
                                     ('weight a=50', 'weight', 'a 50')]:
        line = f'token=chief method={method} bucket="" arguments="{arguments}"'
        assert new_lines('chief', *words.split()) == {line}
    assert 'token=reader method=list bucket="carts.a" prefix=""' in new_lines('reader', 'export', 'carts.a')
    assert 'token=reader method=changes bucket="" prefix=""' in \
        new_lines('reader', 'backup', cluster.directory / 'backups')
    assert new_lines('app', 'drop', 'carts.a', '--prefix', 'secret') == \
        {'token=app method=drop bucket="carts.a" prefix="(hidden)"'}


def export_of(path, buckets):
    lines = [{'shoal_export': 1}, *({'bucket': bucket, 'key': f'k{number}', 'values': [{'value': 'v'}]}
                                    for number in range(2) for bucket in buckets)]
    lines.append({'end': True, 'keys': len(lines) - 1})
    path.write_text(''.join(json.dumps(line) + '\n' for line in lines))
    return path


def test_a_restore_an_import_and_a_load_name_their_buckets_and_mode(cluster):
    def jobs(*words, token='app', code=0):
        before = len(audited(node))
        done = shoal(*words, '--node', node.address, '--token-file', tokens.file(token))
        assert done.returncode == code, done
        return sorted(re.fullmatch(f'token={token} method=announce bucket="(.*)" job="(.*)"', line).groups()
                      for line in audited(node)[before:] if 'method=announce' in line)

    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16)
    buckets, backups, rows = ['carts.a', 'carts.b'], cluster.directory / 'backups', cluster.directory / 'rows'
    export = export_of(cluster.directory / 'export', buckets)
    assert jobs('import', export) == [(bucket, 'import merge') for bucket in buckets]
    assert jobs('import', export, '--overwrite') == [(bucket, 'import overwrite') for bucket in buckets]
    assert not jobs('backup', backups, token='reader')
    rows.write_text('one;1\ntwo;2\n')
    assert jobs('load', 'carts.a', rows) == [('carts.a', 'load overwrite')]
    assert jobs('load', 'carts.a', rows, '--sibling') == [('carts.a', 'load sibling')]
    assert not jobs('load', 'theirs', rows, code=2) and not jobs('restore', backups, '--exact', '--plan')
    assert jobs('restore', backups) == [(bucket, 'restore absent') for bucket in buckets]
    for flags, bucket, job in [('--exact', 'carts.a', 'restore exact'),
                               ('--overwrite --as carts.c', 'carts.c', 'restore overwrite'),
                               ('--exact --prefix k', 'carts.a', 'restore exact prefix')]:
        assert jobs('restore', backups, '--bucket', 'carts.a', *flags.split()) == [(bucket, job)]
    many = jobs('import', export_of(export, [f'carts.{number:03}' for number in range(120)]))
    assert len(many) == 101 and many[-1] == ('carts.100', 'import merge and further buckets')
    for job in 'x" token=ann', 'x' * 65:
        refused('bad_request', '', node.call, 'announce', 'carts.a', job)


def test_a_signal_names_its_sender_and_each_token_that_it_changes(cluster):
    def lines():
        return re.findall(r' info audit (?!client=)(.*)', node.log())

    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16, loops=2)
    tokens.make('guest', 'admin')
    tokens.make('app', 'write', 'carts.')
    del tokens.lines['reader']
    tokens.write()
    os.kill(node.pid, signal.SIGHUP)
    wait_until('both loops have the tokens', lambda: node.log().count('tokens-changed') == 2)
    assert lines() == [f'signal=SIGHUP uid={os.getuid()} pid={os.getpid()} method=reload',
                       'changed_token=app allow=write bucket="carts.*"',
                       'added_token=guest allow=admin bucket=""', 'removed_token=reader allow=read bucket=""']


def test_no_line_is_lost_to_the_rate_limit_and_a_walk_is_logged_once(cluster):
    node, = cluster.start('a', partitions=16, admin_shows_names='true')
    node.call('put_many', 'b', [[f'k{number}', 'v'] for number in range(20)])
    for _ in range(LOG_LINES_MAX + 10):
        node.call('drop', 'a "b"\n', {'prefix': 'ann/'})
    line = r'token=- method=drop bucket="a\x20\x22b\x22\x0a" prefix="ann/"'
    assert audited(node) == [line] * (LOG_LINES_MAX + 10)
    cursor = node.call('list', 'b', {'limit': 1})['cursor']  # The logged walk begins in the middle.
    while cursor:
        cursor = node.call('list', 'b', {'limit': 1, 'return_body': True, 'cursor': cursor})['cursor']
    assert audited(node)[LOG_LINES_MAX + 10:] == ['token=- method=list bucket="b" prefix=""']


def test_long_names_are_logged_whole_and_push_out_no_other_field(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', partitions=16, admin_shows_names='true')
    for end in b'12':
        node.call('drop', b'\xff' * 254 + bytes([end]), {'prefix': b'\xfe' * 1000, 'registers': True})
    refused('refused', '', node.call, 'remove', ['n' * 62 + '1'])
    bucket, prefix = r'\xff' * 254, r'\xfe' * 48
    assert [line.split(' ', 1)[1] for line in audited(node)[-3:]] == [
        *(f'method=drop registers=true bucket="{bucket}{end}" prefix="{prefix}..."' for end in '12'),
        f'method=remove bucket="" arguments="{"n" * 62}1"']
    tokens.make('wide', 'read', *('\\' * 62 + str(number) for number in range(8)))
    tokens.write()
    os.kill(node.pid, signal.SIGHUP)
    wait_until("the token's last bucket is logged", lambda: '7*"\n' in node.log())
    lines = re.findall(r' audit added_token=wide allow=read bucket="(.*)"\n', node.log())
    assert ' '.join(lines).split() == [r'\x5c' * 62 + f'{number}*' for number in range(8)]


def test_a_slow_request_names_no_key_by_default(cluster):
    def logged():
        nodes[0].call('put', 'b', 'secret', 'v', {'dw': 3, 'w': 'all', 'lww': True})
        return 'request-slow method=put bucket="b" key="(hidden)"' in nodes[0].log()

    nodes = cluster.start('abc', slow_request='1 ms')
    wait_until('a put was slow', logged)
    assert not any('secret' in node.log() for node in nodes)
