# SPDX-License-Identifier: Apache-2.0
"""Every option of rpc_option_table.h reaches the node through each client, the tool and the gateway, unless
it is listed here as left out. The tool and the gateway are built on libshoal, so they stand for it.

Each case has a bucket of its own, named after its option. A proxy records what arrives for that bucket."""
import base64
import contextlib
import inspect
import json
import re
import urllib.parse

import pytest

from harness.client_rules import CLIENTS, behind_proxies, execute
from harness.cluster import shoal as tool
from harness.gateway import Gateway, uuid7
from harness.node_client import camel_case
from harness.python_client import shoal
from harness.ways import Go

pytestmark = pytest.mark.quick

NAMES = set(re.findall(r'^ +X\(\w+, (\w+),', (CLIENTS / '../wire/rpc_option_table.h').read_text(), re.M))
ID = bytes.fromhex(uuid7())
# For each option: a call, and the value to give it. None: the client must set that option by itself.
# `after_us` needs the write with `lww` before it.
CASES = {
    'n': ('get', 1), 'r': ('get', 1), 'pr': ('get', 0), 'w': ('put', 1), 'pw': ('put', 0), 'dw': ('put', 1),
    'consistency': ('get', 'one'), 'sloppy': ('get', False), 'lww': ('put', True), 'head': ('get', True),
    'notfound_ok': ('get', True), 'explain': ('get', True), 'return_body': ('put', True),
    'timeout_ms': ('get', None), 'context': ('get', 'of the key'), 'ttl_ms': ('put', 60000),
    'overwrite': ('put', True), 'request_id': ('put', ID), 'retry': ('put', True),
    'deadline_ms': ('put', None), 'sent_ms': ('put', None), 'after_us': ('put', None), 'force': ('put', True),
    'typed': ('read', None), 'key_ttl_ms': ('add', 60000), 'expires_ms': ('add', 2 ** 42),
    'wait_ms': ('watch', None), 'version': ('watch', None),
    'prefix': ('scan', 'k'), 'after': ('scan', 'a'), 'before': ('scan', 'z'), 'reverse': ('scan', True),
    'limit': ('scan', 7), 'registers': ('register_list', None), 'query': ('scan', None),
    'if_absent': ('register_put', True), 'if_exists': ('register_put', True), 'if_match': ('register_put', 7),
    'keep_ttl': ('register_put', True), 'after_version': ('register_put', 7),
    'min': ('register_add', -7), 'max': ('register_add', 7),
}
BESIDE = {'overwrite': {'lww': True},  # without lww, the client reads by itself
          'retry': {'request_id': ID}, 'query': {'order_by': 'k'}}
# No call of a program has these. The tests of the feature that needs each one cover it.
WITHOUT_A_CASE = {
    'token', 'string_errors', 'clock', 'regions', 'cursor',  # They serve connections and pages.
    'expired_calls',  # The libraries send it by themselves.
    'plan', 'lost', 'whole', 'deleted', 'backup_done', 'backup_failed'}  # They serve operators' commands.
LEFT_OUT = {
    'Python': {'force'},
    'Node.js': {'force'},
    'Go': {'force', 'explain', 'after_version'},
    'tool': {'force', 'after_version', 'expires_ms'},  # Only imports and restores set the first two.
    'HTTP': {'after_version', 'keep_ttl', 'if_absent'},  # `If-None-Match: *` becomes `if_match: 0`.
}


def through_python(cluster, proxy, cases):
    with shoal.Client(proxy.address) as db:
        for call, bucket, options in cases:
            method, *arguments = {
                'put': (db.put, 'k', 'v'), 'scan': (db.scan,), 'register_list': (db.registers.list,),
                'register_put': (db.registers.put, 'k', 'v'), 'register_add': (db.registers.add, 'k', 1),
            }.get(call) or (getattr(db, call), 'k')
            with contextlib.suppress(shoal.ShoalError, TypeError):
                result = method(bucket, *arguments, **options)
                if inspect.isgenerator(result) or call == 'watch':
                    next(result, None)


def through_node_js(cluster, proxy, cases):
    listed = json.dumps([(*names, camel_case(options)) for *names, options in cases], default=list)
    execute(cluster.directory, 'node', '--input-type=module', '-e', f'''
        import {{ Client }} from '{CLIENTS}/node/lib/client.js';
        const db = new Client('{proxy.address}');
        const parameters = {{ put: ['k', 'v'], add: ['k', 1], scan: [], list: [] }};
        const cases = JSON.parse('{listed}', (key, it) => isNaN(key) && it.map ? Buffer.from(it) : it);
        for (const [call, bucket, options] of cases) {{
          const name = call.replace('register_', '');
          try {{
            const calls = name === call ? db : db.registers;
            await (await calls[name](bucket, ...parameters[name] ?? ['k'], options)).next?.();
          }} catch {{}}
        }}
        await db.close();''')


def through_go(cluster, proxy, cases):
    with contextlib.closing(Go(proxy)) as way:
        for call, bucket, options in cases:
            if bucket not in LEFT_OUT['Go']:  # A program that names such an option does not compile.
                way(call, bucket, 'k', json.loads(json.dumps(options, default=list)))


def through_tool(cluster, proxy, cases):
    def flag(name, value):
        name = name.replace('_', '-')
        if isinstance(value, bool):
            return f'--{name}' if value else f'--no-{name}'
        return f'--{name}={base64.b64encode(value).decode() if isinstance(value, bytes) else value}'

    words = {'get': 'get {} k', 'put': 'put {} k v', 'read': 'counter get {} k', 'add': 'counter add {} k',
             'watch': 'watch {} k --wait-ms 1', 'scan': 'scan {}', 'register_list': 'list {} --registers',
             'register_put': 'register put {} k v', 'register_add': 'register add {} k 1'}
    for call, bucket, options in cases:
        if bucket == 'after_us':  # A new process has no earlier write to take it from.
            options = {'lww': True, 'after_us': 7}
        tool(*words[call].format(bucket).split(), *map(flag, options, options.values()),
             '--node', proxy.address)


def through_http(cluster, proxy, cases):
    requests = {'get': ('GET', 'keys/{}/k?', None), 'put': ('PUT', 'keys/{}/k?', 'v'),
                'read': ('GET', 'counters/{}/k?', None), 'add': ('POST', 'counters/{}/k?', {'add': 1}),
                'watch': ('GET', 'wait/{}/k?wait_ms=1&version=1', None), 'scan': ('GET', 'scan/{}?', None),
                'register_list': ('GET', 'list/{}?registers=true', None),
                'register_put': ('PUT', 'registers/{}/k?', 'v'),
                'register_add': ('POST', 'registers/{}/k?', {})}
    gateway = Gateway(cluster, [proxy]).start()
    for call, bucket, options in cases:
        method, path, body = requests[call]
        if bucket == 'head':
            method, options = 'HEAD', {}
        headers = {'if_absent': {'If_None_Match': '*'}, 'if_exists': {'If_Match': '*'},
                   'if_match': {'If_Match': '"7"'}, 'request_id': {'Idempotency_Key': ID.hex()},
                   'retry': {'Idempotency_Key': ID.hex()},
                   'context': {'Shoal_Context': base64.b64encode(options.get('context', b'')).decode()},
                   }.get(bucket, {})
        if call == 'register_add':
            body, headers = {'add': 1, **options}, {'Idempotency_Key': 'none', **headers}
        query = '' if headers or call == 'register_add' else urllib.parse.urlencode(options).lower()
        http = gateway.http()
        http.check = lambda *_: None  # other tests compare the answers with the OpenAPI file, which is slow
        with contextlib.closing(http.connection):
            http(None, method, f'/v1/{path.format(bucket)}{query}', body, **headers)


def test_each_option_has_a_case():
    assert NAMES == CASES.keys() | WITHOUT_A_CASE


@pytest.mark.parametrize('way', [
    'Python', 'Node.js', pytest.param('Go', marks=pytest.mark.slow), 'tool', 'HTTP'])
def test_each_option_reaches_the_node(cluster, way):
    def arrived(name):
        value = values[name]
        wanted = value.encode() if isinstance(value, str) and name != 'consistency' else value
        return any(name in params[-1] and (value is None or params[-1][name] == wanted)
                   for _, params in proxy.requests
                   if params and params[0] == name.encode() and isinstance(params[-1], dict))

    proxy, = behind_proxies(cluster, 'a')
    values = {name: value for name, (_, value) in CASES.items()}
    values['context'] = proxy.node.call('put', 'context', 'k', 'v')['context']
    cases = [(call, name, ({} if values[name] is None else {name: values[name]}) | BESIDE.get(name, {}))
             for name, (call, _) in CASES.items()]
    {'Python': through_python, 'Node.js': through_node_js, 'Go': through_go, 'tool': through_tool,
     'HTTP': through_http}[way](cluster, proxy, cases)
    assert {name for name in CASES if not arrived(name)} == LEFT_OUT[way]
