# SPDX-License-Identifier: Apache-2.0
"""The calls of interfaces.py over HTTP. Only the gateway's time counts, so this need not be fast."""
import http.client
import json
import os
import ssl
import threading
import time
from typing import Any
from urllib.parse import quote

from turns import ADDRESS, CA_FILE, VALUE, Call, Operation, serve, whole

TEXT = VALUE.decode()
local = threading.local()


def exchange(method: str, path: str, body: Any = None, **headers: str) -> tuple[bytes, Any]:
    if not hasattr(local, 'link'):
        local.link = (http.client.HTTPSConnection(ADDRESS, context=ssl.create_default_context(cafile=CA_FILE))
                      if CA_FILE else http.client.HTTPConnection(ADDRESS))
    if isinstance(body, dict):
        body, headers['Content-Type'] = json.dumps(body).encode(), 'application/json'
    if method != 'GET' and path.startswith(('registers', 'locks', 'commit')):
        headers['Idempotency-Key'] = f'{time.time_ns() // 1_000_000:012x}{os.urandom(10).hex()}'
    local.link.request(method, f'/v1/{path}', body, headers)
    answer = local.link.getresponse()
    content = answer.read()
    if answer.status >= 300:
        raise ValueError(f'{answer.status} {content!r}')
    return content, answer.headers


def ask(method: str, path: str, body: Any = None, **headers: str) -> Any:
    content, told = exchange(method, path, body, **headers)
    return json.loads(content) if told.get_content_type() == 'application/json' else content


def items(call: Call, **more: str) -> list[dict[str, Any]]:
    return [{'bucket': 'registers', 'key': key, **more} for key in call.registers]


def modify(call: Call) -> None:
    path = f'registers/registers/{call.own}'
    try:
        condition = {'If-Match': exchange('GET', path)[1]['ETag']}
    except ValueError:
        condition = {'If-None-Match': '*'}
    ask('PUT', path, call.new.encode(), **condition)


def lock(call: Call) -> None:
    path = f'locks/locks/{call.own}'
    ask('DELETE', f'{path}?lease={ask("POST", path)["lease"]}')


def transact(call: Call) -> None:
    seen = ask('POST', 'snapshot', {'items': items(call)})['results']
    ask('POST', 'commit', {'items': [item | {'if_match': register['version']}
                                     for item, register in zip(items(call, put=TEXT), seen)]})


def scan(call: Call, query: str) -> list[Any]:
    entries, page = [], {}
    while len(entries) < call.size and page.get('cursor', True):
        cursor = f'&cursor={page["cursor"]}' if page else ''
        limit = min(call.size - len(entries), 1000)
        page = ask('GET', f'scan/documents?return_body=true&limit={limit}{query}{cursor}')
        entries += page['entries']
    return entries


def follow(_: Call) -> list[Any]:
    entries, page = [], {}
    while not page.get('caught_up'):
        page = ask('POST', 'follow/documents?return_body=true&wait_ms=0', page and {'cursor': page['cursor']})
        entries += page['entries']
    return entries


def batch(verb: str, call: Call, **more: str) -> list[Any]:
    """A request may have a thousand keys."""
    elements = [{'key': key, **more} for key in call.keys]
    return [result for first in range(0, call.size, 1000)
            for result in ask('POST', 'batch/keys', {verb: elements[first:first + 1000]})['results']
            if 'error' not in result]


serve({
    'get': Operation(lambda call: ask('GET', f'keys/keys/value:{call.size}'), whole),
    'put': Operation(lambda call: ask('PUT', f'keys/written/{call.new}?overwrite=false', call.value)),
    'overwrite': Operation(lambda call: ask('PUT', f'keys/written/{call.own}', call.value)),
    'delete': Operation(lambda call: ask('DELETE', f'keys/written/{call.new}')),
    'get_many': Operation(lambda call: batch('get', call), whole),
    'put_many': Operation(lambda call: batch('put', call, value=TEXT), whole),
    'add': Operation(lambda call: ask('POST', f'counters/counters/{call.own}', {'add': 1})),
    'change_set': Operation(lambda call: ask('POST', f'sets/sets/{call.size}', {'add': [call.item]})),
    'read_set': Operation(lambda call: ask('GET', f'sets/sets/{call.size}'), lambda read: read['elements']),
    'change_map': Operation(
        lambda call: ask('POST', f'maps/maps/{call.size}', {'set': [{'name': call.item, 'value': 'field'}]})),
    'read_map': Operation(lambda call: ask('GET', f'maps/maps/{call.size}'), lambda read: read['fields']),
    'register_put': Operation(lambda call: ask('PUT', f'registers/registers/{call.own}', call.value)),
    'register_get': Operation(lambda call: ask('GET', f'registers/registers/{call.own}'), whole),
    'modify': Operation(modify), 'lock': Operation(lock),
    'commit': Operation(lambda call: ask('POST', 'commit', {'items': items(call, put=TEXT)})),
    'transact': Operation(transact),
    'scan': Operation(lambda call: scan(call, ''), whole),
    'query': Operation(lambda call: scan(call, '&where=' + quote('{"half":1}')), whole),
    'follow': Operation(follow, whole),
})
