# SPDX-License-Identifier: Apache-2.0
"""What the gateway's HTTP interface does. The harness checks each answer against the OpenAPI file."""
import base64
import concurrent.futures
import itertools
import re
import subprocess
import threading
import time

import pytest

from harness.cluster import SLOW_S, TOOL, refused, wait_until
from harness.gateway import METHODS, NO_KEY, SPECIFICATION, Gateway, quote, specification, uuid7
from harness.proxy import Proxy

ALL_BYTES = bytes(range(256))
BIG = str(2**63 - 1)


def start(cluster, names='a'):
    nodes = cluster.start(names)
    gateway = Gateway(cluster, nodes).start()
    return nodes, gateway, gateway.http()


def binary(data):
    return {'base64': base64.b64encode(data).decode()}


def test_keys_carry_bytes_contexts_and_siblings(cluster):
    (node, *_), _, http = start(cluster, 'abc')
    key = '/v1/keys/b/k'
    assert http(404, 'GET', key).json['code'] == 'not_found'
    http(204, 'PUT', key + '?w=all&dw=1', ALL_BYTES)
    assert node.call('get', 'b', 'k')['values'] == [ALL_BYTES]
    assert http(200, 'HEAD', key).headers['Content-Length'] == '256'
    assert http(204, 'PUT', key + '?w=3', 'red').headers['Shoal-Siblings'] == '1'
    seen = http(200, 'GET', key + '?r=all&explain=true')
    assert seen.body == b'red' and len(seen.headers.get_all('Shoal-Explain')) == 3, seen
    http(204, 'PUT', key + '?overwrite=false', b'\xff')
    http(204, 'PUT', key, 'grün', Shoal_Context=seen.headers['Shoal-Context'])
    both = http(300, 'GET', key).json
    assert sorted(both['values'], key=str) == ['grün', binary(b'\xff')], both
    http(300, 'HEAD', key)
    merged = http(200, 'PUT', key + '?return_body=true', '', Shoal_Context=both['context'])
    assert merged.json['values'] == ['']
    http(204, 'DELETE', key, Shoal_Context=seen.headers['Shoal-Context'])
    assert http(200, 'GET', key).body == b''
    http(204, 'DELETE', key)
    http(404, 'HEAD', key)
    for value in 'one', 'two':
        http(204, 'PUT', key + '?lww=true', value)
    assert http(200, 'GET', key + '?lww=true').body == b'two'
    http(204, 'PUT', key + '?ttl_ms=1', 'brief')
    wait_until('it expires', lambda: http(None, 'GET', key).status == 404)
    http(204, 'PUT', key, bytes(1 << 20))
    assert http(200, 'GET', key).body == bytes(1 << 20)
    assert http(413, 'PUT', key, bytes(1 << 20) + b'x').json['may_apply'] is False
    assert 'value_bytes_max' in http(413, 'PUT', key, bytes(9 << 20)).json['message']

    for name in b'a/b', b'..', b'%2F', b'a+b c?#', b'/', b'\xff\0', ALL_BYTES * 4:
        http(204, 'PUT', f'/v1/keys/{quote(name[:255])}/{quote(name)}', name)
        assert node.call('get', name[:255], name)['values'] == [name]
        wrapped = [base64.urlsafe_b64encode(each).decode().rstrip('=') for each in (name[:255], name)]
        assert http(200, 'GET', '/v1/keys/{}/{}?base64=true'.format(*wrapped)).body == name
    http(204, 'PUT', '/v1/keys/b/a/../b+c/', 'raw')
    assert node.call('get', 'b', 'a/../b+c/')['values'] == [b'raw']


def test_what_would_be_ignored_is_refused(cluster):
    _, _, http = start(cluster)
    key = '/v1/keys/b/k'
    http(204, 'PUT', key, 'kept')
    for query in 'W=1', 'w=0', 'w=9', 'w=1&w=1', 'w=most', 'lww=yes', 'ttl_ms=-1', 'ttl_ms=1e3', 'w=%':
        assert http(400, 'PUT', f'{key}?{query}', 'x').json['may_apply'] is False
    for header, value in (('If_Match', '"1"'), ('If_None_Match', '*'), ('Shoal_Context', ''),
                          ('Shoal_Context', 'AAAA'), ('Idempotency_Key', 'order-17'),
                          ('Idempotency_Key', '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d')):
        http(400, 'PUT', key, 'x', **{header: value})
    http(415, 'PUT', key, 'x', Content_Encoding='gzip')
    http(400, 'DELETE', key, 'body')
    for path in 'keys/b', 'keys/b/', 'keys//k', 'keys/b/' + 'k' * 1025, 'keys/b/%zz', 'list/b/k':
        http(400, 'GET', '/v1/' + path)
    assert http(405, 'POST', key).headers['Allow'] == 'GET, HEAD, PUT, DELETE'
    assert '/v1/keys' in http(405, 'DELETE', '/v1/sets/b/s').json['message']
    assert '/v1/registers' in http(400, 'POST', '/v1/counters/b/c', {'add': -1, 'min': 0}).json['message']
    assert http(404, 'GET', '/v2/keys/b/k').json['code'] == 'unknown_path'
    for body in ('', '[]', '{"add":1.5}', '{"add":1,"add":2}', '{"add":"9223372036854775808"}', '{"ad":1}',
                 '{"add":99999999999999999999}', b'{"\xff":1}', '[' * 5000, '{"add":1}'.encode('utf-16')):
        http(400, 'POST', '/v1/counters/b/c', body, Content_Type='application/json')
    http(413, 'POST', '/v1/sets/b/s', {'add': [[]] * 70000})
    http(200, 'POST', '/v1/counters/b/c', '\ufeff{"add": 1}\r\n',
         Content_Type='Application/JSON; charset=utf-8')
    assert http(200, 'GET', key).body == b'kept'


def test_registers_follow_the_conditions_of_http(cluster):
    _, _, http = start(cluster)
    path = '/v1/registers/b/k'
    http(404, 'GET', path, If_Match='*')
    http(404, 'PATCH', path + '?ttl_ms=5')
    for method, tag in itertools.product(('PUT', 'DELETE'), ('*', '"0"', '"1"')):
        http(412, method, path, If_Match=tag)
    first = http(204, 'PUT', path, 'one', If_None_Match='*').headers['ETag']
    assert http(412, 'PUT', path, 'two', If_None_Match='*').headers['ETag'] == first
    for tags in first, f'W/{first}', f'"a,b", {first}', '*':
        assert http(304, 'GET', path, If_None_Match=tags).headers['ETag'] == first
        http(412, 'PUT', path, 'two', If_None_Match=tags)
        http(412, 'DELETE', path, If_None_Match=tags)
    for tags in 'W/"1"', '"1", "2"', f'"0{first[1:]}', '"x"':
        http(412, 'GET', path, If_Match=tags)
        http(412, 'PUT', path, 'two', If_Match=tags)
    for tags in first.strip('"'), '', '"1', f'*, {first}':
        http(400, 'PUT', path, 'two', If_Match=tags)
    assert http(200, 'GET', path, If_None_Match='"1"').body == b'one'
    second = http(204, 'PUT', path, 'two', If_Match=f'W/{first}').headers['ETag']
    http(412, 'PUT', path, 'three', If_Match=first)
    http(204, 'PUT', path, 'three', If_Match=f'{first}, {second}')
    http(204, 'PUT', path, BIG, If_None_Match=first, If_Match='*')
    touched = http(204, 'PATCH', path + '?ttl_ms=600000').headers['ETag']
    assert 'Shoal-Expires-Ms' in http(200, 'HEAD', path, If_Match=touched).headers
    http(400, 'PATCH', path)
    assert http(200, 'POST', path, {'add': -1}, **NO_KEY).json['count'] == str(int(BIG) - 1)
    http(409, 'POST', path, {'add': '-1', 'min': BIG}, **NO_KEY)
    http(409, 'POST', path, {'add': '-1', 'min': BIG}, If_None_Match=first, **NO_KEY)
    http(412, 'POST', path, {'add': -1}, If_Match=touched, **NO_KEY)
    http(204, 'DELETE', path, If_Match='*')
    http(404, 'GET', path)


def test_data_types_batches_and_pages(cluster):
    _, _, http = start(cluster)
    assert http(200, 'GET', '/v1/counters/t/c').json['count'] == '0'
    assert http(200, 'POST', '/v1/counters/t/c', {'add': BIG}).json == {'count': BIG}
    assert http(200, 'GET', '/v1/counters/t/c').json['count'] == BIG
    assert http(200, 'POST', '/v1/sets/t/s', {'add': ['a', 'b\0', binary(b'\xfe')]}).json == {'size': 3}
    seen = http(200, 'GET', '/v1/sets/t/s').json
    assert seen['elements'] == ['a', 'b\0', binary(b'\xfe')], seen
    http(200, 'POST', '/v1/sets/t/s?key_ttl_ms=600000', {'add': ['a']})
    http(200, 'POST', '/v1/sets/t/s', {'remove': ['a', 'b\0'], 'context': seen['context']})
    change = {'set': [{'name': binary(b'\xff'), 'value': 'Oslo'}], 'add': [{'name': 'visits', 'amount': -2}]}
    assert http(200, 'POST', '/v1/maps/t/m', change).json == {
        'size': 2, 'fields': [{'name': 'visits', 'count': '-2'}]}
    fields = [{'name': binary(b'\xff'), 'value': 'Oslo'}, {'name': 'visits', 'count': '-2'}]
    assert http(200, 'GET', '/v1/maps/t/m').json['fields'] == fields
    assert http(409, 'GET', '/v1/sets/t/m').json['code'] == 'wrong_type'
    http(409, 'POST', '/v1/counters/t/m', {'add': 1})
    counter, a_map, a_set = http(200, 'GET', '/v1/scan/t?return_body=true').json['entries']
    assert (counter['count'], a_set['elements']) == (BIG, ['a', binary(b'\xfe')]), (counter, a_set)
    assert sorted(a_map['fields'], key=str) == sorted(fields, key=str), a_map

    names = [f'k {i:04}' for i in range(1100)]
    for part in names[:1000], names[1000:]:
        http(200, 'POST', '/v1/batch/b', {'put': [{'key': name, 'value': name} for name in part]})
    http(400, 'POST', '/v1/batch/b', {'get': [{'key': name} for name in names]})
    http(400, 'POST', '/v1/batch/b', {'put': [{'key': 'k 0000', 'value': 'x'}] * 2})
    http(400, 'POST', '/v1/batch/b', {'put': [{'key': 'k 0000', 'value': 'x'}, {'key': 'k 0001'}]})
    got = http(200, 'POST', '/v1/batch/b', {'get': [{'key': 'none'}, {'key': 'k 0000'}]}).json['results']
    assert [each['values'] for each in got] == [[], ['k 0000']], got

    def keys(target):
        page = {'cursor': ''}
        while 'cursor' in page:
            page = http(200, 'GET', f'{target}&cursor={page["cursor"]}').json
            yield from (entry['key'] for entry in page['entries'])
    assert sorted(keys('/v1/list/b?r=1')) == names
    assert list(keys('/v1/scan/b?prefix=k+00&after=k%200010&reverse=true&limit=40')) == names[99:10:-1]
    http(200, 'POST', '/v1/batch/b', {'delete': [{'key': 'k 0000', 'context': got[1]['context']}]})
    http(404, 'GET', '/v1/keys/b/k%200000')

    batch = '/v1/batch/b?registers=true'
    http(200, 'POST', batch, {'put': [{'key': 'r', 'value': '1'}]})
    taken, free = http(424, 'POST', batch, {'put': [{'key': key, 'value': '2', 'version': 0} for key in 'rs']}
                       ).json['results']
    assert taken['error']['code'] == 'conflict', taken
    http(200, 'POST', batch, {'delete': [{'key': 'r', 'version': taken['error']['version']}]})
    assert http(200, 'POST', batch, {'get': [{'key': 'r'}, {'key': 's'}]}).json['results'] == [
        {'version': 0}, {'value': '2', **free}]
    assert http(200, 'GET', '/v1/list/b?registers=true&return_body=true').json['entries'] == [
        {'key': 's', 'value': '2', **free}]


def test_waits_and_locks(cluster):
    (node,), gateway, http = start(cluster)
    assert http(200, 'GET', '/v1/wait/b/k?wait_ms=1').json['changed'] is False
    for query, write, member, value in (('', ('PUT', '/v1/keys/b/k', 'v'), 'values', ['v']),
                                        ('&registers=true', ('PUT', '/v1/registers/b/k', 'r'), 'value', 'r')):
        waiter = gateway.http().send('GET', '/v1/wait/b/k?wait_ms=60000' + query)
        http(204, *write)
        seen = waiter.receive(200).json
        assert seen['changed'] and seen[member] == value, seen
        again = http(200, 'GET', f'/v1/wait/b/k?wait_ms=1&version={seen["version"]}{query}')
        assert again.json['changed'] is False
    http(200, 'POST', '/v1/sets/b/s', {'add': ['x']})
    assert http(200, 'GET', '/v1/wait/b/s').json['elements'] == ['x']

    lock, name = '/v1/locks/b/l', uuid7()
    first = http(200, 'POST', lock + '?ttl_ms=600000&holder=ann', Idempotency_Key=name).json
    assert 500000 < first['valid_ms'] <= 540000, first
    assert http(200, 'POST', lock + '?ttl_ms=600000', Idempotency_Key=name).json['lease'] == first['lease']
    assert http(409, 'POST', lock + '?wait_ms=20').json['code'] == 'locked'
    assert subprocess.run([*TOOL, 'lock', '--node', node.address, '--wait-ms', '0', 'b', 'l', '--', 'true'],
                          capture_output=True, timeout=SLOW_S).returncode == 123
    leaves = f'POST {lock}?wait_ms=60000&ttl_ms=600000 HTTP/1.0\r\n\r\n'
    assert b'its client closes' in gateway.exchange(leaves.encode())
    waiter = gateway.http().send('POST', lock + '?wait_ms=60000&ttl_ms=600000')
    renewed = http(200, 'PATCH', f'{lock}?lease={first["lease"]}&ttl_ms=600000').json
    http(200, 'POST', f'{lock}?lease={first["lease"]}&ttl_ms=600000', Idempotency_Key=uuid7())
    http(400, 'POST', f'{lock}?lease={first["lease"]}&wait_ms=5')
    release = {'Idempotency_Key': uuid7()}
    http(204, 'DELETE', f'{lock}?lease={first["lease"]}', **release)
    second = waiter.receive(200).json
    http(204, 'DELETE', f'{lock}?lease={first["lease"]}', **release)  # a repeat leaves the successor alone
    http(409, 'DELETE', f'{lock}?lease={first["lease"]}', Idempotency_Key=uuid7())
    assert second['fencing_token'] > renewed['fencing_token'] > first['fencing_token']
    for method in 'POST', 'PATCH', 'DELETE':
        assert http(409, method, f'{lock}?lease={first["lease"]}').json['code'] == 'lost'
    http(400, 'DELETE', lock)
    http(200, 'PATCH', f'{lock}?lease={second["lease"]}&ttl_ms=100')
    http(200, 'POST', lock + '?wait_ms=60000')


def test_a_named_write_takes_effect_once_at_any_gateway(cluster):
    nodes, _, one = start(cluster, 'abc')
    second = Gateway(cluster, nodes).start()
    other, name = second.http(), uuid7()
    one(204, 'PUT', '/v1/keys/b/k?w=all', 'old', Idempotency_Key=name)
    newer = one(204, 'PUT', '/v1/keys/b/k?w=all', 'new').headers['Shoal-Context']
    other(204, 'PUT', '/v1/keys/b/k', 'old', Idempotency_Key=name)
    assert other(200, 'GET', '/v1/keys/b/k').body == b'new'
    one(400, 'DELETE', '/v1/keys/b/k', Idempotency_Key=uuid7())
    one(400, 'POST', '/v1/sets/b/s', {'remove': ['x']}, Idempotency_Key=uuid7())
    one(400, 'POST', '/v1/counters/b/c', {'add': 1}, Idempotency_Key=uuid7())
    one(204, 'DELETE', '/v1/keys/b/k', Idempotency_Key=uuid7(), Shoal_Context=newer)
    name = uuid7()
    assert len({http(204, 'PUT', '/v1/registers/b/r', 'v', If_None_Match='*', Idempotency_Key=name
                     ).headers['ETag'] for http in (one, other)}) == 1

    gateways, halfway = [node for node in cluster.nodes if isinstance(node, Gateway)], threading.Event()

    def count(first):
        for step in range(20):
            name = uuid7()
            for attempt in itertools.count(first + step):
                try:
                    answer = gateways[attempt % 2].http()(None, 'POST', '/v1/registers/b/n', {'add': 1},
                                                          Idempotency_Key=name)
                except OSError:
                    continue
                if answer.status == 200:
                    break
                assert answer.status in (503, 504) and attempt < 100, answer
            if step == 8:
                halfway.set()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        counters = [pool.submit(count, i) for i in range(4)]
        assert halfway.wait(SLOW_S)
        second.kill()
        nodes[0].kill()
        for each in counters:
            each.result()
    assert one(200, 'GET', '/v1/registers/b/n').body == b'80'
    failed = one(None, 'PUT', '/v1/keys/b/k?pw=3&overwrite=false&timeout_ms=500', 'v')
    assert failed.status in (503, 504), failed
    assert ('idempotency_key' in failed.json) == failed.json['may_apply'], failed


def test_503_means_that_nothing_was_written(cluster):
    proxy = Proxy(cluster.start('a')[0])
    http = Gateway(cluster, [proxy], '--no-route').start().http()
    writes = [('put', 'PUT', '/v1/keys/b/k?overwrite=false', 'v'), ('delete', 'DELETE', '/v1/keys/b/k', None),
              ('change', 'POST', '/v1/counters/b/n', {'add': 1}),
              ('register_add', 'POST', '/v1/registers/b/n', {'add': 1}),
              ('register_put', 'POST', '/v1/locks/b/job', None)]
    http(204, 'PUT', '/v1/keys/b/k', 'v')
    for code, statuses in {'unavailable': (503, 504), 'overloaded': (503, 504), 'disk_failed': (503, 504),
                           'timeout': (504, 504), 'disk_full': (507, 507)}.items():
        for (method, *request), may_apply in itertools.product(writes, (False, True)):
            proxy.faults = {method: [code, 'planted', {'may_apply': may_apply}]}
            error = http(statuses[may_apply], *request, **NO_KEY if method == 'register_add' else {}).json
            assert error['may_apply'] == may_apply, (code, request)
    proxy.faults = {'get': ['unavailable', 'planted', {}]}
    http(503, 'GET', '/v1/keys/b/k')


def test_a_batch_with_a_failed_write_has_an_error_status(cluster):
    def failures(status, query, method, *items):
        answer = http(status, 'POST', f'/v1/batch/b?{query}', {method: list(items)})
        return [result.get('error', {}).get('code') for result in answer.json['results']]

    def errors():
        return [http.metric(f'{side}_errors_total') for side in ('client', 'server')]

    (node,), _, http = start(cluster)
    good, large = {'key': 'a', 'value': 'v'}, {'key': 'b', 'value': 'v' * (2 << 20)}
    _, of_server = errors()
    for query in '', 'registers=true':
        assert failures(424, query, 'put', large, good) == ['too_large', None]
        assert failures(424, query, 'put', large) == ['too_large']
    assert failures(424, 'registers=true', 'delete', {'key': 'a', 'version': 1}) == ['conflict']
    assert errors() == [4, of_server]  # A conflict is nobody's error, as for a single write.
    node.kill()
    assert all(failures(424, 'timeout_ms=100', 'delete', {'key': 'a'}, {'key': 'b'}))
    assert errors() == [4, of_server + 1]
    assert all(failures(207, 'timeout_ms=100', 'get', {'key': 'a'}))


def test_an_add_to_a_register_needs_an_idempotency_key(cluster):
    _, _, http = start(cluster)
    items = [{'bucket': 'b', 'key': 'k', 'put': 'v'}, {'bucket': 'b', 'key': 'n', 'add': 1}]
    adds = [(200, '/v1/registers/b/n', {'add': 1}), (204, '/v1/commit', {'items': items}),
            (204, '/v1/commit', {'items': items[::-1]})]
    for number, (status, path, body) in enumerate(adds):
        error = http(400, 'POST', path, body)
        assert not error.json['may_apply'] and 'Idempotency-Key: none' in error.json['message']
        recipe, = re.findall('`(.*)`', error.body.decode())  # People copy it from the raw JSON.
        key = subprocess.check_output(['sh', '-c', recipe], text=True).strip()
        for header in key, key, 'none', '"none"':
            http(status, 'POST', path, body, Idempotency_Key=header)
        for header in '', 'null', 'None', 'none2':
            assert recipe in http(400, 'POST', path, body, Idempotency_Key=header).json['message']
        assert int(http(200, 'GET', '/v1/registers/b/n').body) == 3 * (number + 1)
    http(400, 'POST', '/v1/registers/b/n', {'add': 1}, If_Match='"1", "2"')
    http(204, 'POST', '/v1/commit', {'items': items[:1]})
    http(400, 'POST', '/v1/counters/b/c', {'add': 1}, **NO_KEY)  # The header would make Go repeat these.
    http(400, 'DELETE', '/v1/keys/b/k', **NO_KEY)


def test_another_write_with_the_same_name_is_no_repeat(cluster):
    (node,), _, http = start(cluster)
    path, named = '/v1/registers/b/k', {'Idempotency_Key': uuid7()}
    for value in '4', '5', '4':
        http(204, 'PUT', path, value, **named)
    for amount, count in (1, '6'), (2, '8'), (1, '6'):
        assert http(200, 'POST', path, {'add': amount}, **named).json['count'] == count
    assert http(200, 'GET', path).body == b'8'
    for value in 'a', 'b', 'a':
        http(200, 'POST', '/v1/batch/b?registers=true', {'put': [{'key': 'k', 'value': value}]}, **named)
    assert http(200, 'GET', path).body == b'b'
    http(204, 'DELETE', path, **named)
    http(404, 'GET', path)
    node.pause()
    failed = http(None, 'PUT', path + '?timeout_ms=100', 'v', **named).json
    node.resume()
    assert failed['idempotency_key'] == named['Idempotency_Key'], failed


def test_a_write_with_another_condition_bound_or_expiry_is_no_repeat(cluster):
    _, _, http = start(cluster)
    path, named = '/v1/registers/b/k', {'Idempotency_Key': uuid7()}
    first = http(204, 'PUT', path, '1', **named).headers['ETag']
    http(412, 'PUT', path, '1', If_None_Match='*', **named)
    assert http(204, 'PUT', path, '1', If_Match=first, **named).headers['ETag'] != first
    http(204, 'PUT', path + '?ttl_ms=600000', '1', **named)
    assert 'Shoal-Expires-Ms' in http(200, 'GET', path).headers
    http(409, 'POST', path, {'add': 1, 'max': 1}, **named)
    assert http(200, 'POST', path, {'add': 1, 'max': 2}, **named).json['count'] == '2'
    http(204, 'PUT', '/v1/keys/b/k', 'v', **named)
    http(204, 'PUT', '/v1/keys/b/k?ttl_ms=1', 'v', **named)
    wait_until('the second put expires', lambda: http(None, 'GET', '/v1/keys/b/k').status == 404)


def test_a_named_write_that_is_refused_outright_cannot_apply(cluster):
    _, _, http = start(cluster)
    http(200, 'POST', '/v1/counters/b/c', {'add': 1})
    for status, *request in ((413, 'PUT', '/v1/keys/b/k', bytes(2 << 20)),
                             (400, 'PUT', '/v1/keys/b/k?w=9', 'v'),
                             (413, 'PUT', '/v1/registers/b/k', bytes(2 << 20)),
                             (409, 'POST', '/v1/sets/b/c', {'add': ['a']})):
        failure = http(status, *request, Idempotency_Key=uuid7()).json
        assert failure['may_apply'] is False and 'idempotency_key' not in failure, (request[:2], failure)


def test_a_refusal_is_the_same_whichever_loop_has_the_key(cluster):
    node, = cluster.start('a', loops=2, value_bytes_max='1 KiB')
    options = {'retry': True, 'request_id': bytes.fromhex(uuid7().replace('-', ''))}
    for method in 'put', 'register_put':
        for number in range(20):
            error = refused('too_large', '', node.call, method, 'b', f'k{number}', bytes(2000), options)
            assert error.details == {'may_apply': True, 'outright': 1}


def test_a_busy_register_remembers_each_key_whatever_the_clocks_of_others(cluster):
    (node,), _, http = start(cluster)
    wait_until('all members keep many outcomes', lambda: 'receipts' in node.call('hello')['features'])

    def sell(name, status=200):
        return http(status, 'POST', '/v1/registers/b/stock', {'add': -1}, Idempotency_Key=name).json

    def off_by(seconds):
        return f'{int((time.time() + seconds) * 1000):012x}{uuid7()[12:]}'
    mine = uuid7()
    first = sell(mine)
    for _ in range(150):
        sell(off_by(30))
    assert sell(uuid7())['count'] == '-152'
    assert sell(mine) == first
    ahead, behind = sell(off_by(600), 422), sell(off_by(-600), 422)
    assert 'ahead' in ahead['message'] and 'clock' in behind['message'], (ahead, behind)
    assert http(200, 'GET', '/v1/registers/b/stock').body == b'-152'


def test_the_file_names_exactly_the_parameters_that_are_accepted(cluster):
    _, _, http = start(cluster)
    for template, item in specification()['paths'].items():
        for method in METHODS if template.startswith('/v1') else ():
            answer = http(None, method.upper(), template.format(bucket='b', key='k') + '?unknown=1')
            assert answer.status == (400 if method in item else 405), (template, method, answer)
            if method in item:
                accepted = answer.json['message'].partition('it takes')[2].split()
                assert sorted(accepted) == sorted(each['name'] for each in item[method]['parameters'])
    collections = re.findall(r'/v1/([a-z|]+)', http(404, 'GET', '/').json['message'])
    assert set('|'.join(collections).split('|')) == {
        path.split('/')[2] for path in specification()['paths'] if path.startswith('/v1')}


@pytest.mark.parametrize('repeats', [False, True])
def test_the_examples_of_the_manual_print_what_it_shows(cluster, repeats):
    """Also if a library sends each request twice. Only for increments does the page say that this counts."""
    _, gateway, _ = start(cluster)
    text = (SPECIFICATION.parents[2] / 'deploy/manual/use/http.md').read_text()
    steps = [step for block in re.findall(r'```console\n(.*?)```', text, re.S)
             for step in re.findall(r'^\$ (curl .*)\n((?:[^$].*\n)*)', block, re.M)]
    assert len(steps) > 8, steps
    functions = '\n'.join(re.findall(r'^new_key.*', text, re.M))
    for command, shown in steps:
        twice = repeats and not re.search('/counters/|"amount"', command)
        curl = 'curl() { command curl "$@" >/dev/null; command curl "$@"; }' if twice else ''
        done = subprocess.run(['bash', '-c', f'{functions}\n{curl}\n{command}'], capture_output=True,
                              text=True, timeout=SLOW_S, env={'S': f'http://127.0.0.1:{gateway.port}/v1'})
        pattern = re.escape(shown.strip()).replace(r'\.\.\.', '.*')
        assert re.fullmatch(pattern, done.stdout.strip()), (command, done)
