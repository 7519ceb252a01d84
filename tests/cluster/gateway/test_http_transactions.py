# SPDX-License-Identifier: Apache-2.0
"""Commits and snapshots over HTTP and in the tool, which share their JSON and libshoal."""
import base64
import itertools
import json
import pathlib
from typing import Any

import pytest

from harness.client_rules import behind_proxies
from harness.cluster import Cluster, shoal, wait_until
from harness.gateway import NO_KEY, Gateway, uuid7
from harness.proxy import WITHHOLD, Proxy
from harness.redis_port import start as start_redis
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick
Json = dict[str, Any]


def item(key: Any, bucket: Any = 'b', **fields: Any) -> Json:
    return {'bucket': bucket, 'key': key, **fields}


def body(*items: Any) -> Json:
    return {'items': list(items)}


def names(*keys: str) -> Json:
    return body(*map(item, keys))


def tool(node: Any, command: str, sent: Json, *flags: Any, code: int = 0) -> Any:
    done = shoal(command, '-', '--node', node.address, *flags, stdin=json.dumps(sent))
    assert done.returncode == code, done
    return done


def node_flags(nodes: list[Any]) -> list[str]:
    return [f'--node={node.address}' for node in nodes]


def values(node: Any, *keys: str) -> list[bytes | None]:
    return [node.call('register_get', 'b', key)['value'] for key in keys]


def start(cluster: Cluster) -> tuple[Any, Any]:
    node, = cluster.start('a', n_max=1)
    return node, Gateway(cluster, [node]).start().http()


def test_each_kind_of_item_is_committed_and_read(cluster: Cluster) -> None:
    node, http = start(cluster)
    raw, large = {'base64': base64.b64encode(b'\xff\0\t').decode()}, 2 ** 63 - 1
    http(204, 'POST', '/v1/commit', body(
        item('text', put='é\0', ttl_ms='3600000'), item(raw, raw, put=raw, if_absent=True),
        item('n', add=str(large), max=large), item('gone', put=''), item('none', if_match=0)), **NO_KEY)
    wanted = body(item('text'), item(raw, raw), item('n'), item('gone'), item('none'))
    text, binary, number, gone, none = http(200, 'POST', '/v1/snapshot', wanted).json['results']
    assert [each['value'] for each in (text, binary, number, gone)] == ['é\0', raw, str(large), '']
    assert none == {'version': 0} and 'expires_ms' not in gone

    done = tool(node, 'commit', body(
        item('text', put='new', keep_ttl=True, if_match=str(text['version'])),
        item('n', add=-large, min='0'), item('gone', delete=True, if_exists=True)), '--json')
    assert 'versions' not in json.loads(done.stdout)
    lines = [line.split('\t') for line in tool(node, 'snapshot', wanted, code=1).stdout.splitlines()]
    assert lines[1] == [r'\xff\x00\x09'] * 2 + [str(binary['version']), r'\xff\x00\x09']
    assert [lines[0][3], lines[2][3], *lines[3:]] == ['new', '0', ['b', 'gone', '0'], ['b', 'none', '0']]
    result, = json.loads(tool(node, 'snapshot', names('text'), '--json').stdout)['results']
    assert (result['value'], result['expires_ms']) == ('bmV3', text['expires_ms'])

    http(204, 'POST', '/v1/commit', body())
    assert http(200, 'POST', '/v1/snapshot', body()).json == {'results': []}
    assert tool(node, 'commit', body()).stdout == tool(node, 'snapshot', body()).stdout == ''


def test_a_conflict_has_its_index_and_the_status_of_a_single_write(cluster: Cluster) -> None:
    node, http = start(cluster)
    version = node.call('register_put', 'b', 'n', '0')['version']
    for status, failing in [
            (412, item('n', put='v', if_absent=True)), (412, item('n', if_match=version + 1)),
            (412, item('none', delete=True, if_exists=True)), (412, item('none', add=1, if_exists=True)),
            (412, item('n', add=-1, min=0, if_absent=True)), (409, item('n', add=-1, min=0)),
            (409, item('n', add=1, max=0, if_match=version)), (409, item('n', add=1, max=0, if_exists=True)),
            (409, item('none', add=-1, min=0, if_absent=True))]:
        sent = body(item('z', put='v', if_absent=True), failing, item('a', if_exists=True))
        wanted = {'code': 'conflict', 'index': 1, 'version': version * (failing['key'] == 'n'),
                  'may_apply': False}
        for headers in NO_KEY, *[{'Idempotency_Key': uuid7()}] * 2:
            assert wanted.items() <= http(status, 'POST', '/v1/commit', sent, **headers).json.items()
        error = json.loads(tool(node, 'commit', sent, '--json', code=4).stdout)['error']
        assert wanted.items() <= error.items()
    assert 'item 1' in tool(node, 'commit', sent, code=4).stderr
    assert values(node, 'z', 'n') == [None, b'0']


FAULTY_ITEMS = [
    (item('k', put='v', if_match=None), 'if_match'), (item('k', put='v', if_absent=None), 'if_absent'),
    (item('k', put='v', if_exists=False), 'if_exists'), (item('k', put='v', if_absent='true'), 'if_absent'),
    (item('k', put='v', if_match=''), 'if_match'), (item('k', put='v', if_match=-1), 'if_match'),
    (item('k', put='v', ifMatch=7), "unknown field 'ifMatch'"), (item('k', add=1, min=None), 'min'),
    (item('k', add=1.5), 'add'), (item('k', add=str(2 ** 63)), '64 bits'), (item('k', put=7), 'a string'),
    (item('k', put={'total': 3}), 'a string'), (item('k', put={'base64': '!'}), 'base64'),
    (item('k', put='v', delete=True), 'only one'), (item('k', put='v', min=0), "only with 'add'"),
    (item('k', if_match=7, if_exists=True), 'only one'), (item('k'), 'needs a change'),
    (item('k', put='v', keep_ttl=True, ttl_ms=0), 'keep_ttl'), ({'key': 'k', 'put': 'v'}, 'bucket'),
    (item('k', add=1, min=5, max=1), "more than its 'max'"), (item('', put='v'), 'key'), (None, 'object'),
    # Only a node finds these.
    (item('first', delete=True), 'same register'), (item('text', add=1), 'item 1')]


def test_the_parameter_base64_is_refused_because_it_would_decode_no_name(cluster: Cluster) -> None:
    _, http = start(cluster)
    for command, sent in ('commit', item('aw', put='v')), ('snapshot', item('aw')):
        error = http(400, 'POST', f'/v1/{command}?base64=true', body(sent)).json
        assert "no parameter 'base64'" in error['message']


def test_faulty_json_is_refused_with_its_cause(cluster: Cluster) -> None:
    node, http = start(cluster)
    node.call('register_put', 'b', 'text', 'no number')
    cases = [('commit', body(item('first', put='v'), faulty), words, 1) for faulty, words in FAULTY_ITEMS]
    cases += [('snapshot', body(item('k', if_match=7)), 'unknown', 0),
              ('commit', {**body(item('first', put='v')), 'if_match': 7}, 'no other member', None),
              ('commit', {'items': None}, 'items', None)]
    for command, sent, words, index in cases:
        error = http(400, 'POST', f'/v1/{command}', sent, **NO_KEY if command == 'commit' else {}).json
        assert words in error['message'] and error.get('index') == index, (sent, error)
        assert error['message'] in tool(node, command, sent, code=2).stderr
    twice = '{"items": [{"bucket": "b", "key": "first", "put": "v", "if_match": 7, "if_match": 0}]}'
    assert b'duplicate' in http(400, 'POST', '/v1/commit', twice, Content_Type='application/json').body
    assert 'duplicate' in shoal('commit', '-', '--node', node.address, stdin=twice).stderr
    assert 'names a file' in shoal('commit', twice, '--node', node.address).stderr
    http(400, 'POST', '/v1/commit/b', body(item('first', put='v')))
    assert values(node, 'first', 'k') == [None, None]


def test_the_tool_reads_files_as_editors_save_them(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    node, = cluster.start('a', n_max=1)
    text = json.dumps(body(item('é', add=1)), indent=1, ensure_ascii=False)
    path = tmp_path / 'commit.json'
    forms = [text.encode('utf-8-sig'), text.replace('\n', '\r\n').encode('utf-16'),
             f'\ufeff{text}'.encode('utf-16-be'), f'```json\n{text}\n```\n'.encode()]
    for form in forms:
        path.write_bytes(form)
        assert shoal('commit', path, '--node', node.address).returncode == 0, form
    for form, words in [(text.encode('latin-1'), 'line 5: the text is not UTF-8'), (b'', 'not valid JSON'),
                        (text[:-1].encode(), 'line 8'), (f'{text}\n{text}'.encode(), 'line 10'),
                        (b'[' + b'1,' * (8 << 20), '16 MiB')]:
        path.write_bytes(form)
        done = shoal('commit', path, '--node', node.address)
        assert done.returncode == 2 and words in done.stderr, done
    assert values(node, 'é') == [str(len(forms)).encode()]


def test_an_idempotency_key_covers_all_items(cluster: Cluster) -> None:
    node, http = start(cluster)
    other, key = Gateway(cluster, [node]).start().http(), uuid7()
    count = item('z', add=1)  # This register keeps the receipts, because its name is the last.
    firsts = [item('k', put='v'), item('k', put='w'), item('l', put='v'), item('k', 'a', put='v'),
              item('k', put='v', ttl_ms=10 ** 7), item('k', put='v', keep_ttl=True),
              item('k', put='v', if_exists=True), item('k', put=''), item('k', delete=True),
              item('k', put='v', if_absent=True), item('n', add=1), item('n', add=2),
              item('n', add=1, min=0), item('n', add=1, max=99)]
    for number, first in enumerate(firsts, 1):
        http(204, 'POST', '/v1/commit', body(first, count), Idempotency_Key=key)
        respelled = dict(reversed(item({'base64': 'eg'}, add='1').items()))
        other(204, 'POST', '/v1/commit?timeout_ms=29000', body(first, respelled), Idempotency_Key=key)
        assert values(node, 'z') == [str(number).encode()], first
    version = node.call('register_get', 'b', 'k')['version']
    for status, given in (204, version), (412, version + 1):
        http(status, 'POST', '/v1/commit', body(item('k', if_match=given), count), Idempotency_Key=key)


# Their homes are the last by name, the add that the gateway marks, and the last of the marked items.
SHAPES = [{'a': {'add': -1}, 'b': {'add': 1}, 'c': {'put': '0'}},
          {'a': {'add': -1}, 'b': {'put': '0'}, 'c': {'put': '0'}},
          {'a': {'add': -1, 'hot': True}, 'b': {'add': 1, 'hot': True}, 'c': {'put': '0'}}]


def test_a_commit_counts_once_in_any_order_of_its_items(cluster: Cluster) -> None:
    node, http = start(cluster)
    for number, shape in enumerate(SHAPES, 1):
        key = uuid7()
        for order in itertools.permutations(shape):
            sent = body(*(item(name, **shape[name]) for name in order))
            http(204, 'POST', '/v1/commit', sent, Idempotency_Key=key)
        assert values(node, 'a') == [str(-number).encode()], shape


def test_a_remembered_conflict_names_its_register_in_any_order(cluster: Cluster) -> None:
    node, http = start(cluster)
    for number, (shape, failing) in enumerate(itertools.product(SHAPES, 'abc')):
        items = {name: item(name, str(number), **fields) for name, fields in shape.items()}
        items[failing]['if_exists'] = True
        key = uuid7()
        for order in itertools.permutations('bca'):
            error = http(412, 'POST', '/v1/commit', body(*map(items.get, order)), Idempotency_Key=key).json
            index = order.index(failing)
            assert error['index'] == index and error['message'].startswith(f'item {index}:'), (shape, order)
            node.call('register_put', str(number), failing, '0')  # Now only the receipt can refuse it.


def lose_first_answers(result: Json) -> None:
    """The `edit` of a proxy. The node has committed, but the connection falls silent before it says so."""
    if result.get('versions'):
        raise ConnectionError


def lose_all_answers(result: Json) -> None:
    if 'versions' in result:
        raise ConnectionError


@pytest.mark.slow
def test_a_commit_whose_answer_is_lost_counts_once(cluster: Cluster) -> None:
    proxies = behind_proxies(cluster)
    node, http = proxies[0].node, Gateway(cluster, proxies).start().http()
    move = body(item('from', add=-1), item('to', add=1))
    for proxy in proxies:
        proxy.edit = lose_first_answers
    tool(proxies[0], 'commit', move, *node_flags(proxies[1:]))
    attempts = [(proxy, params[1]) for proxy in proxies for params in proxy.heard('register_commit')]
    assert len({proxy for proxy, _ in attempts}) > 1 and len({it['request_id'] for _, it in attempts}) == 1
    assert sum(not it.get('retry') for _, it in attempts) == 1
    http(204, 'POST', '/v1/commit', move, **NO_KEY)
    assert values(node, 'from', 'to') == [b'-2', b'2']

    for proxy in proxies:
        proxy.edit = lose_all_answers
    error = http(504, 'POST', '/v1/commit?timeout_ms=2000', move, **NO_KEY).json
    for proxy in proxies:
        proxy.edit = None
    wait_until('the first attempt has counted', lambda: values(node, 'to') == [b'3'])
    assert error['may_apply']
    http(204, 'POST', '/v1/commit', move, Idempotency_Key=error['idempotency_key'])
    assert values(node, 'from', 'to') == [b'-3', b'3']


@pytest.mark.slow
def test_broken_connections_and_wrong_answers(cluster: Cluster) -> None:
    proxies = behind_proxies(cluster)
    for proxy in proxies[:2]:
        proxy.faults['register_snapshot'] = WITHHOLD
    tool(proxies[0], 'snapshot', names('k'), *node_flags(proxies[1:]), code=1)
    absent = {'value': None, 'version': 0}
    for results in None, [absent], [absent] * 3, [absent, {'version': 7}], [absent, {'value': b'v'}]:
        proxies[0].faults['register_snapshot'] = {'results': results}
        assert 'malformed' in tool(proxies[0], 'snapshot', names('a', 'k'), '--no-route', code=2).stderr
    proxies[0].faults['register_commit'] = ['timeout', 'too late', {'may_apply': True}]
    said = tool(proxies[0], 'commit', body(item('k', put='v')), '--no-route', code=2).stderr
    assert 'may be stored' in said and 'all its changes or none' in said, said


def test_the_limits_are_those_that_the_node_tells(cluster: Cluster) -> None:
    def lower_limit(result: Json) -> None:
        result.get('limits', {})['transaction_items'] = 1

    def post(status: int, path: str, sent: Json, **headers: str) -> Any:
        """On a busy machine, megabytes can keep the node silent for so long that the gateway gives it up."""
        def answered() -> Any:
            answer = http(None, 'POST', path, sent, **headers)
            return not (answer.status >= 500 and b'for a second' in answer.body) and answer

        answer = wait_until('the node answers in time', answered)
        assert answer.status == status, answer
        return answer

    node, http = start(cluster)
    limits = node.call('hello')['limits']
    many = [item(str(number), put='v' * 41000) for number in range(limits['transaction_items'] + 1)]
    post(204, '/v1/commit', body(*many[1:]), Idempotency_Key=uuid7())
    results = post(200, '/v1/snapshot', names(*(each['key'] for each in many[1:]))).json['results']
    assert [each['value'] for each in results] == [each['put'] for each in many[1:]]
    for items in many, [item(key, put='v' * 2 ** 20) for key in 'abcdefghij'], [item('k', put='v' * 2 ** 21)]:
        assert not http(413, 'POST', '/v1/commit', body(*items), Idempotency_Key=uuid7()).json['may_apply']
    proxy = Proxy(node)
    proxy.edit = lower_limit
    assert 'the limit is 1' in tool(proxy, 'snapshot', names('k', 'l'), '--no-route', code=2).stderr


def test_a_token_must_allow_every_bucket(cluster: Cluster) -> None:
    (node,), tokens = start_with_tokens(cluster, 'a', n_max=1)
    gateway = Gateway(cluster, [node]).start()
    own, foreign = item('k', 'carts.a', put='v'), item('k', 'other', if_absent=True)
    for name, status, sent in [(None, 401, body(own)), ('reader', 403, body(own)),
                               ('app', 403, body(own, foreign))]:
        http = gateway.http(name and tokens.tokens[name])
        assert not http(status, 'POST', '/v1/commit', sent, Idempotency_Key=uuid7()).json['may_apply']
        flags = ['--token-file', tokens.file(name)] if name else []
        said = tool(node, 'commit', sent, *flags, code=2).stderr
        assert 'unauthorized' in said and 'may be stored' not in said, said
    both = body(item('k', 'carts.a'), item('k', 'other'))
    http(403, 'POST', '/v1/snapshot', both)
    done = tool(node, 'snapshot', both, '--token-file', tokens.file('reader'), code=1)
    assert done.stdout == 'carts.a\tk\t0\nother\tk\t0\n'
    http(204, 'POST', '/v1/commit', body(own, item('k', 'sessions.a', put='v')))


def test_a_transaction_may_name_the_keys_of_redis_clients(cluster: Cluster) -> None:
    (node,), gateway = start_redis(cluster, names='a', n_max=1)
    redis, watcher = gateway.connect(), gateway.connect()
    assert redis('SET', 'stock', 5, 'EX', 3600) == redis('SET', 'old', 'v') == watcher('WATCH', 'old') == 'OK'
    assert redis('INCR', 'stock') == 6
    tool(node, 'commit', body(item('stock', 'redis', add=-1, min=0), item('old', 'redis', delete=True),
                              item('order', 'redis.1', put='jam', if_absent=True)))
    assert [redis('GET', 'old'), redis('INCR', 'stock')] == [None, 6] and redis('TTL', 'stock') > 0
    assert [watcher('MULTI'), watcher('SET', 'old', 'w'), watcher('EXEC')] == ['OK', 'QUEUED', None]
    assert [redis('SELECT', 1), redis('GET', 'order')] == ['OK', b'jam']
    assert tool(node, 'snapshot', body(item('stock', 'redis'))).stdout.endswith('\t6\n')
