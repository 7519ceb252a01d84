# SPDX-License-Identifier: Apache-2.0
"""Secondary indexes and followed registers over HTTP. The harness checks each answer against the OpenAPI
file."""
import ast
import json
import re
import urllib.parse

from harness.client_rules import behind_proxies
from harness.cluster import wait_until, wait_voting
from harness.gateway import Gateway
from harness.tokens import start_with_tokens

ODD = 'a "quoted" \\ ? & + % é \n'
TICKETS = {f't{n}': {'status': 'open' if n % 2 else 'done', 'n': n} for n in range(9)} | {
    'odd': {'status': ODD, 'n': ODD + 'more'}, 'none': {'n': 1},
    'max': {'status': 2**64 - 1, 'n': 2**64 - 1}, 'near': {'status': 2**64 - 2, 'n': 2**64 - 2},
    'k' * 1024: {'status': 'long', 'n': 1}, 'l' * 1024: {'status': 'long', 'n': 2}}
OPEN = {'where': '{"status": "open"}', 'order_by': 'n'}


def scan(http, status, bucket='b', **parameters):
    return http(status, 'GET', f'/v1/scan/{bucket}?{urllib.parse.urlencode(parameters, doseq=True)}').json


def pages(http, **parameters):
    """Returns all entries. Each cursor goes into the URL as it came."""
    target, entries, cursor = f'/v1/scan/b?{urllib.parse.urlencode(parameters)}', [], ''
    while cursor is not None:
        page = http(200, 'GET', f'{target}&cursor={cursor}').json
        entries, cursor = entries + page['entries'], page.get('cursor')
    return entries


def keys(http, **parameters):
    return [entry['key'] for entry in pages(http, **parameters)]


def check_declarations(http):
    assert scan(http, 400, **OPEN)['reason'] == 'no_index'
    for fields in 'field=status&field=n', 'field=n', 'field=items[].sku', 'field=n':
        http(204, 'PUT', f'/v1/indexes/b?{fields}')
    http(204, 'PUT', '/v1/indexes/_w?field=n&base64=true')
    own = [{'bucket': 'b', 'fields': fields} for fields in (['status', 'n'], ['n'], ['items.sku[]'])]
    assert http(200, 'GET', '/v1/indexes/b').json == {'indexes': own}
    assert http(200, 'GET', '/v1/indexes').json == {
        'indexes': [*own, {'bucket': {'base64': '/w=='}, 'fields': ['n']}]}
    assert http(409, 'PUT', '/v1/indexes/b?field=items.sku').json['reason'] == 'index_conflict'
    http(204, 'DELETE', '/v1/indexes/b?field=items.sku[]')
    assert http(404, 'DELETE', '/v1/indexes/b?field=items.sku[]').json['code'] == 'not_found'
    assert http(200, 'GET', '/v1/indexes/b').json == {'indexes': own[:2]}
    for method in 'PUT', 'DELETE':
        for wrong in 'b', 'b?field', 'b?field=', 'b?field=a..b', 'b?field=n%00', 'b/n?field=n', '?field=n', (
                'b?field=a&field=b&field=c&field=d'):
            assert not http(400, method, f'/v1/indexes/{wrong}').json['may_apply']
        http(400, method, '/v1/indexes/b?field=n', '["status"]')
    http(400, 'GET', '/v1/indexes/')


def check_queries(http, **kind):
    assert keys(http, **OPEN, limit=3, **kind) == ['t1', 't3', 't5', 't7']
    assert keys(http, **OPEN, above=1, at_most=' 5.0 ', reverse='true', **kind) == ['t5', 't3']
    assert keys(http, **OPEN, at_least=3, below=7, **kind) == ['t3', 't5']
    assert keys(http, **OPEN, at_least='"3"', **kind) == []
    assert keys(http, missing='status', **kind) == ['none']
    assert keys(http, where=json.dumps({'status': ODD}), order_by='n', starts_with=ODD, **kind) == ['odd']
    assert keys(http, where=json.dumps({'status': 2**64 - 1}), **kind) == ['max']
    assert keys(http, order_by='n', above=2**64 - 3, below=2**64 - 1, **kind) == ['near']
    assert keys(http, where='{"status": "long"}', limit=1, **kind) == ['k' * 1024, 'l' * 1024]
    first, second, *_ = pages(http, **OPEN, return_body='true', **kind)
    assert json.loads(first['value'] if kind else first['values'][0]) == TICKETS['t1']
    assert ('version' in first) == bool(kind)
    assert scan(http, 200, **OPEN, cursor=second['cursor'], **kind)['entries'][0]['key'] == 't5'


def check_cursors(http):
    """Whether a query's cursor is valid base64 as a whole depends on its length."""
    cursors = [entry['cursor'] for entry in pages(http, order_by='n')]
    assert all(re.fullmatch(r'[\w-]+', each) for each in cursors)
    assert any(len(each) % 4 == 0 for each in cursors) and max(map(len, cursors)) > 1024
    for cursor in cursors:
        assert scan(http, 400, cursor=cursor)['reason'] == 'bad_cursor'
    assert http(400, 'GET', f'/v1/list/b?cursor={cursors[0]}').json['reason'] == 'bad_cursor'
    of_scan = scan(http, 200, prefix='t', limit=1)
    assert 'cursor' not in of_scan['entries'][0]
    for cursor in cursors[0], of_scan['cursor'], 'q' * 2049:
        assert scan(http, 400, **OPEN, cursor=cursor)['reason'] == 'bad_cursor'


def check_refusals(http):
    for name in 'where', 'missing', 'order_by', 'at_least', 'above', 'at_most', 'below', 'starts_with':
        others = urllib.parse.urlencode({key: value for key, value in OPEN.items() if key != name})
        for wrong in name, f'{name}=', f'{name}=%ff', f'{name}={"1" * 17000}':
            assert name in http(400, 'GET', f'/v1/scan/b?{others}&{wrong}').json['message']
    for where in ('{}', '[]', 'open', '{"status": null}', '{"status": {}}', '{"status": 1, "status": 2}',
                  '{"status": "open"}, "order_by": "n"', '{"status": "open"} {}', '[' * 9000):
        assert 'where' in scan(http, 400, where=where)['message']
    for bound in 'open', '1, "below": 5', '"a", "below": "b"', '1\0', 'true', 'null', '[1]', '01', '?':
        assert 'quotes' in scan(http, 400, **OPEN, above=bound)['message']
    assert '64 bits' in scan(http, 400, **OPEN, above=2**64)['message']
    assert 'order_by' in scan(http, 400, above=1)['message']
    assert keys(http, **OPEN, starts_with='", "below": "b') == []
    assert scan(http, 400, order_by='n", "above": "5')['reason'] == 'no_index'
    assert scan(http, 400, missing=['status', 'other'])['reason'] == 'no_index'
    for name in 'prefix', 'after', 'before':
        for value in '', 't':
            words = 'before is empty' if (name, value) == ('before', '') else 'starts_with'
            assert words in scan(http, 400, **OPEN, **{name: value})['message']


def test_indexes_are_declared_queried_and_dropped(cluster):
    nodes = cluster.start('abc')
    wait_voting(nodes)
    http = Gateway(cluster, nodes).start().http()
    for key, ticket in TICKETS.items():
        nodes[0].call('put', 'b', key, json.dumps(ticket), {'w': 3})
    check_declarations(http)
    check_queries(http)
    assert keys(http, **OPEN, registers='true') == []
    for key, ticket in TICKETS.items():
        nodes[0].call('register_put', 'b', key, json.dumps(ticket))
    check_queries(http, registers='true')
    check_cursors(http)
    check_refusals(http)


def test_the_advised_declaration_leads_to_the_documents(cluster):
    node, = cluster.start('a', n_max=1, partitions=16)
    http = Gateway(cluster, [node]).start().http()
    node.call('put', 'b', 'k', '{"tags": ["x"], "größe & co": 1}')
    query = {'where': '{"tags[]": "x"}', 'order_by': 'größe & co', 'above': 0}
    bucket, *fields = ast.literal_eval(scan(http, 400, **query)['message'].partition('declare_index')[2])
    http(204, 'PUT', f'/v1/indexes/{bucket}?{urllib.parse.urlencode({"field": fields}, doseq=True)}')
    assert keys(http, **query) == ['k']


def test_a_token_limits_indexes_and_queries_stay_out_of_the_log(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a')
    gateway = Gateway(cluster, nodes).start()
    chief, app = (gateway.http(tokens.tokens[name]) for name in ('chief', 'app'))
    gateway.http()(401, 'GET', '/v1/indexes')
    app(403, 'PUT', '/v1/indexes/carts.eu?field=owner')
    for bucket in 'carts.eu', 'other':
        chief(204, 'PUT', f'/v1/indexes/{bucket}?field=owner')
        chief(204, 'PUT', f'/v1/keys/{bucket}/k', '{"owner": "hidden"}')
    app(204, 'PUT', '/v1/indexes/carts.eu?field=owner')
    app(403, 'DELETE', '/v1/indexes/carts.eu?field=owner')
    assert [each['bucket'] for each in app(200, 'GET', '/v1/indexes').json['indexes']] == ['carts.eu']
    where = '{"owner": "hidden"}'
    cursor = scan(app, 200, 'carts.eu', where=where)['entries'][0]['cursor']
    scan(app, 403, 'other', where=where)
    scan(app, 400, 'carts.eu', where=where + ',')
    scan(chief, 400, 'other', where=where, cursor=cursor)
    nodes[0].stop()
    assert scan(app, None, 'carts.eu', where=where, cursor=cursor, timeout_ms=50)['code'] in (
        'unreachable', 'timeout')
    told = app(200, 'GET', '/metrics').body.decode() + gateway.log()
    assert 'hidden' not in told and cursor not in told


def test_what_a_node_reports_reaches_the_caller(cluster):
    proxy, = behind_proxies(cluster, 'a')
    http = Gateway(cluster, [proxy]).start().http()
    proxy.faults = {'declare_index': {'declared': False}, 'drop_index': {'dropped': False},
                    'scan': {'entries': [], 'cursor': b'qNext'},
                    'indexes': {'indexes': [{'bucket': b'b', 'fields': []}]}}
    for method in 'PUT', 'DELETE':
        late = http(504, method, '/v1/indexes/b?field=n&timeout_ms=300').json
        assert (late['code'], late['may_apply']) == ('timeout', True)
    assert scan(http, 200, **OPEN) == {'entries': [], 'cursor': 'qNext'}
    http(502, 'GET', '/v1/indexes')
    proxy.faults = {'scan': ['memory_full', 'the index does not fit', {}],
                    'declare_index': ['refused', 'b is down', {}]}
    assert scan(http, 507, **OPEN, timeout_ms=300)['code'] == 'memory_full'
    http(503, 'PUT', '/v1/indexes/b?field=n')


def test_registers_are_followed_with_their_versions(cluster):
    node, = cluster.start('a')
    wait_voting([node])
    http = Gateway(cluster, [node]).start().http()
    body = {}

    def follow(more=''):
        def is_caught_up():
            page = http(200, 'POST', f'/v1/follow/b?registers=true{more}', body).json
            body['cursor'] = page['cursor']
            entries.update({each.pop('key'): each for each in page['entries'] if each.pop('partition') >= 0})
            return page['caught_up']

        entries = {}
        wait_until('the follower has caught up', is_caught_up)
        return entries

    node.call('put', 'b', 'plain', 'v')
    node.call('register_put', 'b', 'lease', 'v', {'ttl_ms': 600_000})
    lease = node.call('register_get', 'b', 'lease')
    assert follow('&return_body=true') == {
        'lease': {'value': 'v', 'version': lease['version'], 'expires_ms': lease['expires_ms']}}
    node.call('register_delete', 'b', 'lease')
    version = node.call('register_put', 'b', 'new', 'v')['version']
    assert follow() == {'lease': {'deleted': True}, 'new': {'version': version}}
    assert http(400, 'POST', '/v1/follow/b', body).json['reason'] == 'bad_cursor'
    refusal = http(400, 'POST', '/v1/follow/b?registers=true&consistency=all', {}).json
    assert 'consistency' in refusal['message']
