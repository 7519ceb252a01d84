# SPDX-License-Identifier: Apache-2.0
"""The context of a put that the gateway has left out (proto/client/ORDER.md) is good for every read, and lets
no write replace the later value."""
import pytest

from harness.exports import tool
from harness.gateway import Gateway, uuid7

pytestmark = pytest.mark.quick

KEY = '/v1/keys/b/k'


def leave_a_put_out(cluster):
    """Returns the node, a connection to the gateway, and the context of the second of three puts."""
    node, = cluster.start('a')
    gateway = Gateway(cluster, [node]).start()
    http, puts = gateway.http(), []
    http(204, 'PUT', KEY, 'before')
    node.pause()
    try:
        for value in 'first', 'second', 'third':
            puts.append(gateway.http())
            puts[-1](200, 'GET', '/healthz')
            puts[-1].send('PUT', KEY, value)
            http(200, 'GET', '/healthz')  # so that the gateway reads the puts in their order
    finally:
        node.resume()
    return node, http, [put.receive(204).headers['Shoal-Context'] for put in puts][1]


def test_the_routes_take_the_context_of_a_put_that_was_left_out(cluster):
    node, http, context = leave_a_put_out(cluster)
    item = {'key': 'k', 'context': context}
    assert http(200, 'GET', KEY, Shoal_Context=context).body == b'third'
    assert http(200, 'POST', '/v1/batch/b', {'get': [item]}).json['results'][0]['values'] == ['third']
    http(400, 'GET', '/v1/keys/b/other', Shoal_Context=context)  # the node gets the context, and checks it

    for query, headers in ('', {}), ('?lww=true', {}), ('', {'Idempotency_Key': uuid7()}):
        undone = http(204, 'DELETE', KEY + query, Shoal_Context=context, **headers)
        assert (undone.headers['Shoal-Siblings'], undone.headers['Shoal-Context']) == ('1', context)
    assert http(200, 'DELETE', KEY + '?return_body=true', Shoal_Context=context).json['values'] == ['third']
    assert http(200, 'POST', '/v1/batch/b', {'delete': [item]}).json['results'][0]['siblings'] == 1
    http(400, 'DELETE', KEY + '?w=9', Shoal_Context=context)
    http(400, 'PUT', KEY + '?overwrite=true', 'refused', Shoal_Context=context)
    http(204, 'PUT', KEY, 'fourth', Shoal_Context=context)
    http(200, 'POST', '/v1/batch/b', {'put': [{**item, 'value': 'fifth'}]})
    assert sorted(node.call('get', 'b', 'k')['values']) == [b'fifth', b'fourth', b'third']

    http(204, 'DELETE', KEY)
    http(200, 'POST', '/v1/sets/b/k', {'add': ['kept']})
    assert http(200, 'POST', '/v1/sets/b/k', {'remove': ['kept'], 'context': context}).json['size'] == 1


def test_the_tool_takes_the_context_of_a_put_that_was_left_out(cluster):
    node, _, context = leave_a_put_out(cluster)
    tool(node, 'del', 'b', 'k', '--context', context)
    assert tool(node, 'get', 'b', 'k', '--context', context).stdout == 'third'
    tool(node, 'put', 'b', 'k', 'fourth', '--context', context)
    assert sorted(node.call('get', 'b', 'k')['values']) == [b'fourth', b'third']
