# SPDX-License-Identifier: Apache-2.0
"""The tool changes and shows counters, sets and maps. list, drop, export and import carry them."""
import json

import msgpack

import pytest

from harness.data_types import LATER, listed, with_types
from harness.exports import HOUR_MS, export_of, imported, pages, tool
from harness.proxy import DIFFERS, WITHHOLD, Proxy
from harness.tokens import start_with_tokens

HUGE = 2 ** 63 - 1


def items(node):
    return {key: entry.get('items') for key, entry in listed([node], return_body=True).items()}


def file_of(**keys):
    """An export without checksums. Each key has a type and its items."""
    head, end = export_of().splitlines(keepends=True)
    lines = [{'bucket': 'b', 'key': key, 'type': kind, 'items': parts}
             for key, (kind, *parts) in keys.items()]
    return head + ''.join(json.dumps(line) + '\n' for line in lines) + end


def check_commands(node):
    def said(*words, code=0):
        done = tool(node, '--no-route', *words, code=code)  # an answer shows its coordinator's copy
        return done.stdout if code == 0 else done.stderr

    assert [said('counter', 'add', 'b', 'n', *amount) for amount in ([], [-5])] == ['1\n', '-4\n']
    assert said('counter', 'get', 'b', 'n') == '-4\n' and said('get', 'b', 'n') == 'counter: -4\n'
    assert said('set', 'add', 'b', 's', 'x', 'y', 'z') == '3\n'
    assert said('set', 'remove', 'b', 's', 'y') == '2\n'
    assert said('set', 'get', 'b', 's') == 'x\nz\n'
    said('set', 'add', 'b', 's', '"\n\x1b', '--ttl-ms', HOUR_MS * 3 // 2)
    assert said('get', 'b', 's').replace('29 min', '30 min') == \
        'set of 3 elements:\n  "\\x22\\x0a\\x1b" (expires in 1 h 30 min)\n  "x"\n  "z"\n'
    assert said('map', 'set', 'b', 'm', 'city', 'Oslo', 'tmp', '') == '2\n'
    assert [said('map', 'add', 'b', 'm', 'n', *more) for more in ([7], [], [2, '--reset'])] == \
        ['7\n', '8\n', '2\n']
    assert said('map', 'remove', 'b', 'm', 'tmp') == '2\n'
    assert [said('map', 'get', 'b', 'm', *field) for field in ([], ['city'], ['n'])] == \
        ['city\tOslo\nn\t2\n', 'Oslo', '2\n']
    assert said('get', 'b', 'm') == 'map of 2 fields:\n  "city": "Oslo"\n  "n": 2\n'
    assert json.loads(said('map', 'get', 'b', 'm', '--json'))['counters'] == [['bg==', 2]]
    assert json.loads(said('get', 'b', 'n', '--json'))['type'] == 'counter'
    said('put', 'b', 'plain', 'v')
    assert not {'type', 'others'} & json.loads(said('get', 'b', 'plain', '--json')).keys()

    for words in ['set', 'get', 'b', 'absent'], ['map', 'get', 'b', 'm', 'tmp']:
        assert 'not found' in said(*words, code=1)
    for cause, words in {'holds a plain value, not a set': 'set get b plain', 'wrong_type': 'counter add b s',
                         'integer of 64 bits': f'counter add b n {HUGE + 1}', 'usage': 'map set b m a 1 b',
                         "no command 'set put'": 'set put b s x', '--ttl-ms': 'set get b s --ttl-ms 1',
                         '1024': 'set add b s ' + 'x' * 1025}.items():
        assert cause in said(*words.split(), code=2), words


def check_listing(nodes):
    node = nodes[0]
    node.call('change', 'b', 'n', 'counter', {'add': 6}, {'expires_ms': LATER})
    node.call('change', 'b', 'expired', 'set', {'add': ['x']}, {'expires_ms': 10 ** 12})
    node.call('change', 'b', 'deleted', 'counter', {'add': 1})
    node.call('delete', 'b', 'deleted')
    assert {key: entry.get('type') for key, entry in listed(nodes).items()} == \
        {b'n': 'counter', b's': 'set', b'm': 'map', b'plain': None}
    entries = listed(nodes, return_body=True)
    assert entries[b'n']['values'] == [{'value': b'2', 'type': 'counter'}]
    assert entries[b'n']['items'] == [{'count': 6, 'expires_ms': LATER}, {'count': -4}]
    assert msgpack.unpackb(entries[b'm']['values'][0]['value']) == {'city': 'Oslo', 'n': 2}
    assert '{"key":"bg==","type":"counter"}' in tool(node, 'list', 'b', '--json').stdout
    assert tool(node, 'drop', 'b').stdout == '4 keys dropped\n' and not listed(nodes)
    assert tool(node, '--no-route', 'counter', 'add', 'b', 'n').stdout == '1\n'

    for key in 'abc':
        node.call('change', 'large', key, 'set', msgpack.packb({'add': [str(i) for i in range(3000)]}))
    assert [len(page) for page in pages(nodes, 'large', return_body=True) if page] == [2, 1]


def test_commands_list_and_drop(cluster):
    nodes = with_types(cluster.start('abc', partitions=16))
    check_commands(nodes[0])
    check_listing(nodes)


def test_an_import_restores_an_export_and_can_be_repeated(cluster):
    old, = with_types(cluster.start('a', partitions=16))
    new, = cluster.add_group('x', partitions=16, **{'[bucket b]\nttl_ms': HOUR_MS * 9})
    new.start()
    with_types([new])
    old.call('put', 'b', 'p', '5')
    for expiry, amount in (0, HUGE), (LATER, -1), (LATER + 1, -5):
        old.call('change', 'b', 'n', 'counter', {'add': amount}, {'expires_ms': expiry})
        old.call('change', 'b', 's', 'set', {'add': [b'\xff%d' % expiry, '']}, {'expires_ms': expiry})
        old.call('change', 'b', 'm', 'map', {'set': {str(expiry): b'\0'}, 'add': {'n': amount}},
                 {'expires_ms': expiry})
    text, wanted = tool(old, 'export').stdout, items(old)
    assert f'"count":"{HUGE}"' in text and text.count('"values"') == 1  # older tools need `values`
    assert imported(new, text) == {'stored': 4} and items(new) == wanted
    assert imported(new, text) == {'present': 4} and items(new) == wanted
    assert 'checksum' in tool(new, 'import', '-', stdin=text.replace(':-1,', ':-2,'), code=2).stderr

    new.call('change', 'b', 'n', 'counter', {'add': 1})
    new.call('change', 'b', 'm', 'map', {'set': {'0': 'newer'}})
    new.call('change', 'b', 's', 'set', {'add': ['more']})
    new.call('delete', 'b', 'p')
    new.call('change', 'b', 'p', 'counter', {'add': 5})
    changed = items(new)
    assert imported(new, text, code=2) == {'kept': 2, 'present': 1, 'refused': 1} and items(new) == changed
    assert imported(new, text, '--overwrite') == {'stored': 4} and items(new) == wanted

    assert imported(new, file_of(p=['set', {'element': 'x'}], gone=['set', {'element': 'x', 'expires_ms': 1}],
                                 two=['counter', {'count': 2.0}, {'element': 'x'}]),
                    code=2) == {'refused': 2, 'expired': 1}
    assert items(new) == wanted | {b'two': [{'count': 2}]}
    for cause, key in {'64 bits': ['counter', {'count': 1.5}], "'type' must be": ['map', {'element': 'x'}],
                       "'items' must be": ['set'],
                       'may also have': ['set', {'element': '', 'count': 1}]}.items():
        assert cause in tool(new, 'import', '-', stdin=file_of(k=key), code=2).stderr


class LosesAnswers:
    """The faults of a proxy. Of the first changes, it applies those that the list says. It makes an
    import use changes, by saying that the key exists."""

    def __init__(self, proxy, applied):
        self.proxy, self.applied = proxy, applied

    def get(self, method):
        if method == 'put':
            return DIFFERS
        if method != 'change' or not self.applied:
            return None
        if self.applied.pop(0):
            self.proxy.node.call(method, *self.proxy.heard(method)[-1])
        return WITHHOLD


def test_the_tool_copes_with_lost_answers(cluster):
    node, = with_types(cluster.start('a', partitions=16))
    proxy = Proxy(node, splits=True)
    proxy.faults = LosesAnswers(proxy, [False, True, True])
    windows = [{'count': 0, 'expires_ms': LATER}, {'count': 2, 'expires_ms': LATER + 1}, {'count': 4}]
    assert imported(proxy, file_of(n=['counter', *windows]), '--no-route') == {'stored': 1}
    assert items(node) == {b'n': windows} and proxy.heard('get')[-1][-1]['pr'] == 'all'


def test_only_an_admin_imports_a_set_past_its_limit(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    node, = with_types(nodes)
    text = file_of(s=['set', *({'element': str(i)} for i in range(4100))]).replace('"b"', '"carts.ann"')
    app, chief = (('--token-file', tokens.file(name)) for name in ('app', 'chief'))
    assert imported(node, text, *chief, code=2) == {'refused': 1}
    assert imported(node, text, '--force', *app, code=2) == {'refused': 1}
    assert imported(node, text, '--force', *chief) == {'stored': 1}
    assert imported(node, tool(node, 'export', *chief).stdout, '--overwrite', *chief) == {'stored': 1}


def test_a_key_ttl_comes_from_the_flag_or_the_bucket_and_outlives_an_export(cluster):
    def ttls():
        return {key: entry.get('key_ttl_ms') for key, entry in listed([node], return_body=True).items()}

    node, = with_types(cluster.start('a', **{'[bucket b]\nkey_ttl_ms': HOUR_MS}))
    for key, *flags in ['default'], ['own', '--key-ttl-ms', 2 * HOUR_MS], ['none', '--key-ttl-ms', 0]:
        tool(node, 'map', 'add', 'b', key, 'milk', *flags)
    assert ttls() == {b'default': HOUR_MS, b'own': 2 * HOUR_MS, b'none': None}
    assert imported(node, tool(node, 'export').stdout, '--overwrite') == {'stored': 3}
    assert ttls()[b'own'] == 2 * HOUR_MS
    both = tool(node, 'counter', 'add', 'b', 'n', '--ttl-ms', 1, '--key-ttl-ms', 1, code=2)
    assert 'exclude' in both.stderr


@pytest.mark.timed
def test_a_map_far_past_its_limit_is_exported(cluster):
    """The node must get through this within the second for which the tool waits for a silent node."""
    node, = with_types(cluster.start('a'))
    fields = [{'field': f'{i:05}', 'value': 'v', 'expires_ms': LATER} for i in range(19000)]
    assert imported(node, file_of(m=['map', *fields]), '--force') == {'stored': 1}
    assert json.loads(tool(node, 'export').stdout.splitlines()[1])['items'] == fields
