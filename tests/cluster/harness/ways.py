# SPDX-License-Identifier: Apache-2.0
"""The ways into a cluster, behind one interface: the protocol, the four libraries, the tool and HTTP.

way(call, bucket, key, options) makes one call, and returns its Outcome. `way.calls` names the calls that a
way has, and `way.recipes` further ones that the manual's recipes need. Each way but the tool keeps its
connections, and its process if it needs one."""
import asyncio
import collections
import contextlib
import inspect
import json
import os
import pathlib
import re
import subprocess
import urllib.parse

import msgpack

from harness.cluster import REQUEST_TIMEOUT_MS, SLOW_S, Refused, environment, shoal as tool, without_repeats
from harness.gateway import Gateway
from harness.go_client import driver
from harness.python_client import shoal

# `code` is 'ok' or that of the error. The counts are -1 if the result has none.
Outcome = collections.namedtuple('Outcome', 'code owners fallbacks message', defaults=(-1, -1, ''))
HOUR_MS = 3600000


class Protocol:
    PARAMETERS = {
        'get': lambda key: ('get', key, {}),
        'put': lambda key: ('put', key, 'v', {}),
        'overwrite': lambda key: ('put', key, 'v', {'overwrite': True}),
        'delete': lambda key: ('delete', key, {}),
        'read': lambda key: ('get', key, {'typed': True}),
        'add': lambda key: ('change', key, 'counter', {'add': 1}, {}),
        'set_add': lambda key: ('change', key, 'set', {'add': ['v']}, {}),
        'set_remove': lambda key: ('change', key, 'set', {'remove': ['v']}, {}),
        'map_set': lambda key: ('change', key, 'map', msgpack.packb({'set': {'v': 'v'}}), {}),
        'get_many': lambda key: ('get_many', [key], {}),
        'put_many': lambda key: ('put_many', [[key, 'v']], {'overwrite': True}),
        'delete_many': lambda key: ('delete_many', [key], {}),
        'watch': lambda key: ('get', key, {'wait_ms': 1, 'version': 0}),
        'list': lambda key: ('list', {'prefix': key}),
        'scan': lambda key: ('scan', {}),
        'follow': lambda key: ('follow', {}),
        'drop': lambda key: ('drop', {'prefix': key}),
    }
    RECIPES = {
        'lww': lambda key: ('put', key, 'v', {'lww': True}),
        'cache': lambda key: ('put', key, 'v', {'overwrite': True, 'ttl_ms': HOUR_MS}),
        'rate': lambda key: ('change', key, 'counter', {'add': 1}, {'ttl_ms': HOUR_MS}),
        'map_add': lambda key: ('change', key, 'map', {'add': {'n': 1}}, {}),
        'map_remove': lambda key: ('change', key, 'map', {'remove': ['n']}, {}),
        'register': lambda key: ('register_add', key, 1, {}),
    }
    calls, recipes = PARAMETERS.keys(), RECIPES.keys()

    def __init__(self, node):
        self.node = node

    @without_repeats()
    def __call__(self, call, bucket, key, options):
        method, *parameters, own = (self.PARAMETERS | self.RECIPES)[call](key)
        try:
            answer = self.node.call(method, bucket, *parameters, {**own, **options})
            while method in ('list', 'drop') and answer['cursor']:
                answer = self.node.call(method, bucket, {**own, **options, 'cursor': answer['cursor']})
            answer, = answer.get('results', [answer])
            if 'error' in answer:
                raise Refused(answer['error'])
        except Refused as error:
            return Outcome(error.code, message=error.message)
        counts = answer.get('answers') or answer.get('acks') or {}
        return Outcome('ok', counts.get('owners', -1), counts.get('fallbacks', -1))


class Python:
    """With `defaults`, the call goes through a bucket handle that has them. In a batch, spaces separate
    several keys."""
    ARGUMENTS = {
        'get': lambda key: ('get', key, {}),
        'put': lambda key: ('put', key, 'v', {}),
        'overwrite': lambda key: ('put', key, 'v', {'overwrite': True}),
        'update': lambda key: ('update', key, lambda _: 'v', {}),
        'delete': lambda key: ('delete', key, {}),
        'read': lambda key: ('read', key, {}),
        'add': lambda key: ('add', key, {}),
        'set_add': lambda key: ('change_set', key, {'add': 'v'}),
        'set_remove': lambda key: ('change_set', key, {'remove': 'v'}),
        'map_set': lambda key: ('change_map', key, {'set': {'v': 'v'}}),
        'get_many': lambda keys: ('get_many', keys.split(' '), {}),
        'put_many': lambda keys: ('put_many', [(key, 'v') for key in keys.split(' ')], {'overwrite': True}),
        'delete_many': lambda keys: ('delete_many', keys.split(' '), {}),
        'watch': lambda key: ('watch', key, {'wait_ms': 0}),
        'list': lambda key: ('list', {'prefix': key}),
        'scan': lambda key: ('scan', {}),
        'follow': lambda key: ('follow', {'wait_ms': 0}),
        'drop': lambda key: ('drop', {'prefix': key}),
    }
    RECIPES = {
        'lww': lambda key: ('put', key, 'v', {'lww': True}),
        'cache': lambda key: ('put', key, 'v', {'overwrite': True, 'ttl_ms': HOUR_MS}),
        'rate': lambda key: ('add', key, {'ttl_ms': HOUR_MS}),
        'map_add': lambda key: ('change_map', key, {'add': {'n': 1}}),
        'map_remove': lambda key: ('change_map', key, {'remove': 'n'}),
    }
    calls, recipes = ARGUMENTS.keys(), {*RECIPES, 'register', 'modify', 'lock'}

    def __init__(self, db, loop):
        self.db, self.loop = db, loop

    async def _lock(self, bucket, key):
        async with contextlib.AsyncExitStack() as stack:
            if isinstance(self.db, shoal.AsyncClient):
                await stack.enter_async_context(self.db.lock(bucket, key))
            else:
                stack.enter_context(self.db.lock(bucket, key))

    async def _result(self, call, bucket, key, options, defaults):
        if call == 'register':
            result = self.db.bucket(bucket, **defaults or {}).registers.add(key)
        elif call == 'register_gets':
            result = self.db.registers.get_many(bucket, key.split(' '))
        elif call == 'modify':
            result = self.db.registers.modify(bucket, key, lambda old: 'w' if old == b'v' else 'v')
        elif call == 'lock':
            result = self._lock(bucket, key)
        else:
            method, *arguments, own = (self.ARGUMENTS | self.RECIPES)[call](key)
            result = (getattr(self.db.bucket(bucket, **defaults), method)(*arguments, **own, **options)
                      if defaults else getattr(self.db, method)(bucket, *arguments, **own, **options))
        if inspect.iscoroutine(result):
            result = await result
        if hasattr(result, '__aiter__'):
            result = [each async for each in result]
        return [None, *result][-1] if hasattr(result, '__iter__') else result

    def __call__(self, call, bucket, key, options, defaults=None):
        try:
            result = self.loop.run_until_complete(self._result(call, bucket, key, options, defaults))
        except shoal.ShoalError as error:
            return Outcome(error.code, message=error.message)
        return Outcome('ok', getattr(result, 'owners', -1), getattr(result, 'fallbacks', -1))


class Program:
    """A process that answers each line with an outcome."""

    def __init__(self, node=None):
        words = (node.address, str(REQUEST_TIMEOUT_MS)) if node else ()
        self.process = subprocess.Popen([*self.COMMAND, *words], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment())

    def ask(self, line):
        print(line, file=self.process.stdin, flush=True)
        code, owners, fallbacks, message = self.process.stdout.readline().split(' ', 3)
        return Outcome(code, int(owners), int(fallbacks), message.strip())

    def close(self):
        try:
            self.process.communicate(timeout=SLOW_S)
        finally:
            self.process.kill()
        assert self.process.returncode == 0


class NodeJs(Program):
    COMMAND = 'node', pathlib.Path(__file__).parents[1] / 'clients/node_levels.mjs'
    calls, recipes = Python.calls, Python.recipes

    def __call__(self, call, bucket, key, options, defaults=None):
        return self.ask(json.dumps([call, bucket, key, options, defaults]))


class Go(NodeJs):
    """Without a node, its first call must be `open`, with a URL in place of the bucket. The message of a
    success is the client's region."""
    calls = Python.calls

    def __init__(self, node=None):
        self.COMMAND = driver(), 'calls'
        super().__init__(node)

    def ask(self, line):
        outcome = super().ask(line)
        self.may_apply = outcome.code.endswith('?')
        return outcome._replace(code=outcome.code.rstrip('?'))


class C(Program):
    """It takes no options but a level."""
    COMMAND = f'{os.environ["BUILD"]}/tests/cluster/libshoal_levels',
    calls, recipes = Protocol.calls, Python.recipes

    def __call__(self, call, bucket, key, options):
        level, = options.values() or ['quorum']
        return self.ask(f'{call} {level} {bucket} {key}')


class Handle:
    """Gives the options to a bucket handle of Python, Node.js or Go, and none to the call."""

    def __init__(self, way):
        self.way, self.calls, self.recipes = way, way.calls, way.recipes

    def __call__(self, call, bucket, key, options):
        return self.way(call, bucket, key, {}, options)


class Tool:
    """`import` and `restore` store what the last `export` and `backup` have saved."""
    ONCE = ' --retry-seconds 0'
    WORDS = {
        'get': 'get {bucket} {key}',
        'put': 'put {bucket} {key} v --sibling',
        'overwrite': 'put {bucket} {key} v',
        'delete': 'del {bucket} {key}',
        'add': 'counter add {bucket} {key}',
        'set_remove': 'set remove {bucket} {key} v',
        'map_set': 'map set {bucket} {key} v v',
        'get_many': 'get-many {bucket} {key}',
        'put_many': 'load {bucket} - --format keys' + ONCE,
        'watch': 'watch {bucket} {key} --wait-ms 0',
        'list': 'list {bucket} --prefix {key}' + ONCE,
        'scan': 'scan {bucket}' + ONCE,
        'follow': 'follow {bucket} --wait-ms 0' + ONCE,
        'drop': 'drop {bucket} --prefix {key}' + ONCE,
        'export': 'export {bucket} --prefix {key}' + ONCE,
        'import': 'import -' + ONCE,
        'backup': 'backup {backups} {bucket}' + ONCE,
        'restore': 'restore {backups} --prefix {key} --bucket {bucket} --exact' + ONCE,
    }
    RECIPES = {
        'set_add': 'set add {bucket} {key} v',
        'lww': 'put {bucket} {key} v --lww',
        'cache': f'put {{bucket}} {{key}} v --ttl-ms {HOUR_MS}',
        'rate': f'counter add {{bucket}} {{key}} --ttl-ms {HOUR_MS}',
        'map_add': 'map add {bucket} {key} n',
        'map_remove': 'map remove {bucket} {key} n',
        'register': 'register add {bucket} {key} 1',
        'lock': 'lock {bucket} {key}',
    }
    calls, recipes = WORDS.keys(), RECIPES.keys()

    def __init__(self, node):
        self.node, self.exported = node, ''

    def __call__(self, call, bucket, key, options):
        words = (self.WORDS | self.RECIPES)[call].format(bucket=bucket, key=key,
                                                         backups=self.node.directory / 'backups')
        done = tool(*words.split(), *(f'--{name}={value}' for name, value in options.items()), '--verbose',
                    '--node', self.node.address, *(('--', 'true') if call == 'lock' else ()),
                    stdin=self.exported if call == 'import' else key)
        if done.returncode == 2:
            code = re.search('bad_request|unavailable|incomplete', done.stderr)
            return Outcome(code[0] if code else 'other', message=done.stderr)
        assert done.returncode == 0, done
        if call == 'export':
            self.exported = done.stdout
        counts = re.search(r'owners (\d+), fallbacks (\d+)', done.stderr)
        return Outcome('ok', *map(int, counts.groups() if counts else ()))


class Http:
    REQUESTS = {
        'get': lambda key: ('GET', f'keys/{{}}/{key}?', None),
        'put': lambda key: ('PUT', f'keys/{{}}/{key}?overwrite=false&', 'v'),
        'overwrite': lambda key: ('PUT', f'keys/{{}}/{key}?', 'v'),
        'delete': lambda key: ('DELETE', f'keys/{{}}/{key}?', None),
        'read': lambda key: ('GET', f'counters/{{}}/{key}?', None),
        'add': lambda key: ('POST', f'counters/{{}}/{key}?', {'add': 1}),
        'set_add': lambda key: ('POST', f'sets/{{}}/{key}?', {'add': ['v']}),
        'set_remove': lambda key: ('POST', f'sets/{{}}/{key}?', {'remove': ['v']}),
        'map_set': lambda key: ('POST', f'maps/{{}}/{key}?', {'set': [{'name': 'v', 'value': 'v'}]}),
        'get_many': lambda key: ('POST', 'batch/{}?', {'get': [{'key': key}]}),
        'put_many': lambda key: ('POST', 'batch/{}?', {'put': [{'key': key, 'value': 'v'}]}),
        'delete_many': lambda key: ('POST', 'batch/{}?', {'delete': [{'key': key}]}),
        'watch': lambda key: ('GET', f'wait/{{}}/{key}?wait_ms=0&', None),
        'list': lambda key: ('GET', f'list/{{}}?prefix={key}&', None),
        'scan': lambda key: ('GET', 'scan/{}?', None),
        'follow': lambda key: ('POST', 'follow/{}?', {}),
    }
    calls, recipes = REQUESTS.keys(), ()  # test_long_use.py has its own requests, with Idempotency-Key

    def __init__(self, gateway):
        self.gateway = gateway

    def __call__(self, call, bucket, key, options):
        method, target, body = self.REQUESTS[call](key)
        target = f'/v1/{target.format(bucket)}{urllib.parse.urlencode(options)}'
        http = self.gateway.http()
        with contextlib.closing(http.connection):
            answer = http(None, method, target, body)
            while call == 'list' and 'cursor' in answer.json:
                answer = http(None, method, f'{target}&cursor={answer.json["cursor"]}')
        if answer.status in (200, 204):
            return Outcome('ok', *(int(answer.headers.get(f'Shoal-{name}', -1))
                                   for name in ('Owners', 'Fallbacks')))
        error = answer.json['results'][0]['error'] if answer.status in (207, 424) else answer.json
        return Outcome(error['code'], message=error['message'])


@contextlib.contextmanager
def ways_through(cluster, node):
    """All ways, by name. They begin at this node, which must stay up."""
    with contextlib.ExitStack() as stack:
        loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        awaited = shoal.AsyncClient(node.address)
        stack.callback(lambda: loop.run_until_complete(awaited.close()))
        node_js = stack.enter_context(contextlib.closing(NodeJs(node)))
        go = stack.enter_context(contextlib.closing(Go(node)))
        yield {'protocol': Protocol(node),
               'Python': Python(stack.enter_context(shoal.Client(node.address)), loop),
               'asyncio handle': Handle(Python(awaited, loop)),
               'Node.js': node_js, 'Node.js handle': Handle(node_js), 'Go': go, 'Go handle': Handle(go),
               'C': stack.enter_context(contextlib.closing(C(node))),
               'tool': Tool(node), 'HTTP': Http(Gateway(cluster, [node]).start())}
