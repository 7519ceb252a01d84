# SPDX-License-Identifier: Apache-2.0
"""Declaring and dropping secondary indexes on real nodes. test_index_declaration.c has the races."""
import json

from harness.changes import command, wait_away
from harness.cluster import Refused, refused, shoal, wait_until
from harness.tokens import Tokens, needs, start_with

DONE = {'declared': True}
LONGEST = 'x' * 80, 'y' * 80, 'z' * 80 + '[]'
MALFORMED = [('one to three', []), ('one to three', 'status'), ('a string', [1]),
             ('three fields', list('abcd')), ('only once', ['a', 'a[]']), ("got 'a..b'", ['a..b'])]


def declare(client, bucket, *fields):
    wait_until('the index is declared', lambda: client.call('declare_index', bucket, fields)['declared'])


def drop(client, bucket, *fields):
    wait_until('the index is dropped', lambda: client.call('drop_index', bucket, fields)['dropped'])


def declare_together(wishes):
    """Repeats each (node, bucket, field...) until it is done or refused. Returns the refusals' messages."""
    waiting, refusals = list(wishes), []

    def is_over(node, bucket, *fields):
        try:
            return node.call('declare_index', bucket, fields)['declared']
        except Refused as refusal:
            refusals.append(str(refusal))
            return True

    def all_over():
        waiting[:] = [wish for wish in waiting if not is_over(*wish)]
        return not waiting

    wait_until('all are declared or refused', all_over)
    return refusals


def test_limits_holds_and_absent_members(cluster):
    nodes = a, b, c = cluster.start('abc', loops=2)
    declare(a, 'odd "name"', 'items[].sku', 'größe')
    for node in nodes:
        assert node.call('scan', 'odd "name"', {'query': '{"where": {"items.sku": 1}}'})['entries'] == []
    line = r'index-declared bucket="odd\x20\x22name\x22" fields="items.sku[], gr\xc3\xb6\xc3\x9fe"'
    wait_until('all have logged it', lambda: all(line in node.log() for node in nodes))
    refused('refused', 'drop the index on (items.sku[], größe)', b.call, 'declare_index', 'odd "name"',
            ['items.sku'])
    for words, fields in MALFORMED:
        for method in 'declare_index', 'drop_index':
            refused('bad_request', words, a.call, method, 'tickets', fields)

    refusals = declare_together((nodes[i % 3], 'tickets', f'f{i}') for i in range(10))
    assert len(refusals) == 2 and all('a bucket may have at most 8' in each for each in refusals)
    refusals = declare_together((nodes[i % 3], f'{i:255}', *LONGEST) for i in range(250))
    assert len(refusals) == 3 and all('a cluster may have at most 256' in each for each in refusals)
    assert a.call('drop_index', 'tickets', ['never']) == {'dropped': True}
    drop(a, 'odd "name"', 'items.sku[]', 'größe')
    wait_until('the drop is logged', lambda: line.replace('declared', 'dropped') in c.log())
    assert not declare_together((node, 'users', 'email') for node in nodes)

    command(a, 'hold 1h')
    refused('refused', 'on hold', a.call, 'drop_index', 'users', ['email'])
    assert b.call('declare_index', 'users', ['email']) == DONE
    command(a, 'hold 0')

    for node in nodes:
        node.stop()
    a.start()
    wait_until('it serves', a.serves)
    assert a.call('declare_index', 'users', ['email']) == DONE
    c.wipe()
    (c.data / 'cluster').unlink()  # so that it must fetch the whole epoch
    b.start()
    c.start()
    wait_until('they serve', lambda: b.serves() and c.serves())
    assert c.call('declare_index', 'users', ['email']) == DONE
    b.stop()
    c.stop()
    wait_away(a, 'b')
    wait_away(a, 'c')
    error = str(refused('refused', 'are down', a.call, 'drop_index', 'users', ['email']))
    assert 'but b, c are' in error or 'but c, b are' in error


def test_the_tool_shows_which_changes_wait_and_for_whom(cluster):
    def index(*words):
        return shoal('index', *words, '--node', a.address)

    a, b = cluster.start('ab', loops=2)
    declare(a, 'tickets', 'status')
    declare(a, 'users', 'email')
    assert 'waits' not in index().stdout
    b.kill()  # The next two calls come before a has noticed that.
    assert a.call('drop_index', 'tickets', ['status']) == {'dropped': False}
    assert a.call('declare_index', 'jobs', ['owner', 'due']) == {'declared': False}
    wait_away(a, 'b')
    text = index().stdout
    assert 'The drop of the index tickets status waits for b.' in text
    assert 'The declaration of the index jobs owner due waits for b.' in text
    listed = json.loads(index('jobs', '--json').stdout)
    assert listed['waiting'] == [{'bucket': 'am9icw==', 'fields': ['owner', 'due'], 'change': 'declaration'}]
    assert listed['waiting_for'] == ['b'] and 'waits' not in index('users').stdout
    assert a.call('declare_index', 'users', ['email']) == DONE
    b.start()
    wait_until('nothing waits', lambda: 'waiting' not in a.call('indexes', None))
    assert [each['bucket'] for each in a.call('indexes', None)['indexes']] == [b'users', b'jobs']


def test_any_token_for_the_bucket_may_repeat_a_declaration(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    tokens.make('team', 'admin', 'tickets')
    tokens.make('operator', 'operate')
    tokens.make('reader', 'read', 'tickets')
    (node,), _ = start_with(cluster, 'a', tokens)
    with (tokens.connect(node, 'chief') as chief, tokens.connect(node, 'team') as team,
          tokens.connect(node, 'operator') as operator, tokens.connect(node, 'reader') as reader):
        declare(chief, 'users', 'email')
        declare(team, 'tickets', 'status')
        declare(operator, 'tickets', 'owner')
        assert reader.call('declare_index', 'tickets', ['status']) == DONE
        needs('admin', reader.call, 'declare_index', 'tickets', ['status', 'created'])
        needs('admin', reader.call, 'declare_index', 'users', ['email'])
        needs('admin', reader.call, 'drop_index', 'tickets', ['status'])
        needs('bucket', team.call, 'declare_index', 'users', ['email'])
        needs('bucket', team.call, 'drop_index', 'users', ['email'])
        drop(operator, 'tickets', 'status')
        needs('admin', reader.call, 'declare_index', 'tickets', ['status'])
