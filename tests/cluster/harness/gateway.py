# SPDX-License-Identifier: Apache-2.0
"""`shoal gateway` as a process of a test's cluster, and an HTTP client that checks each answer against
the OpenAPI file. Needs Debian's python3-jsonschema and python3-yaml."""
import functools
import http.client
import json
import os
import pathlib
import re
import socket
import subprocess
import time
import urllib.parse

from harness.cluster import (ANSWER_S, REQUEST_TIMEOUT_MS, SHOAL, SLOW_S, Node, environment, free_port,
                             wait_until)

SPECIFICATION = pathlib.Path(__file__).parents[3] / 'proto/gateway/openapi.yaml'
METHODS = 'get', 'put', 'post', 'patch', 'delete'
NO_KEY = {'Idempotency_Key': 'none'}  # An add to a register needs this header, or a real key.
# Those that an answer may have although the file does not name them.
GENERAL_HEADERS = {'content-type', 'content-length', 'connection', 'date', 'cache-control', 'allow',
                   'x-content-type-options', 'cross-origin-resource-policy', 'www-authenticate'}


@functools.cache
def specification():
    """With its references resolved."""
    import yaml
    whole = yaml.load(SPECIFICATION.read_text(), yaml.CSafeLoader)

    def resolve(part):
        if isinstance(part, list):
            return [resolve(each) for each in part]
        if not isinstance(part, dict):
            return part
        if '$ref' in part:
            return resolve(functools.reduce(dict.get, part['$ref'].split('/')[1:], whole))
        return {name: resolve(each) for name, each in part.items()}
    return resolve(whole)


def operation_of(method, target):
    for template, item in specification()['paths'].items():
        pattern = template.replace('{bucket}', '[^/]+').replace('{key}', '.+')
        if re.fullmatch(pattern, target.partition('?')[0]):
            return item.get('get' if method == 'HEAD' else method.lower())
    return None


def check_answer(method, target, sent, answer):
    import jsonschema
    operation = operation_of(method, target)
    failure = specification()['components']['responses']['Failure']
    described = operation['responses'].get(str(answer.status), failure) if operation else failure
    assert answer.status >= 400 or described is not failure, answer
    if answer.status < 400 and sent is not None:
        jsonschema.Draft4Validator(
            operation['requestBody']['content']['application/json']['schema']).validate(sent)
    headers = {name.lower(): header for name, header in described.get('headers', {}).items()}
    for name, value in answer.headers.items():
        if name.lower() not in GENERAL_HEADERS:
            schema = headers[name.lower()]['schema']
            jsonschema.Draft4Validator(schema).validate(int(value) if schema['type'] == 'integer' else value)
    assert all(name in answer.headers for name, header in headers.items() if header.get('required')), answer
    assert ('Retry-After' in answer.headers) == (answer.status in (503, 504, 507)), answer
    kind = answer.headers.get('Content-Type', '').partition(';')[0]
    assert kind in described.get('content', ['']), answer
    if kind == 'application/json' and method != 'HEAD':
        jsonschema.Draft4Validator(described['content'][kind]['schema']).validate(answer.json)
        assert not (answer.status == 503 and answer.json.get('may_apply')), answer


def with_timeout(target):
    """Gives a request for data the long timeout, unless it names one."""
    path, _, query = target.partition('?')
    if not path.startswith('/v1/') or 'timeout_ms=' in query:
        return target
    return f'{path}?timeout_ms={REQUEST_TIMEOUT_MS}' + (query and f'&{query}')


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    @property
    def json(self):
        return json.loads(self.body)

    def __repr__(self):
        return f'{self.status} {self.headers.items()} {self.body[:400]!r}'


class Http:
    """One connection. Further keywords of a request are headers, with _ for -."""
    check = staticmethod(check_answer)

    def __init__(self, port, token=None, context=None):
        self.headers = {'Authorization': f'Bearer {token}'} if token else {}
        self.connection = (http.client.HTTPSConnection('127.0.0.1', port, timeout=ANSWER_S, context=context)
                           if context else http.client.HTTPConnection('127.0.0.1', port, timeout=ANSWER_S))

    def send(self, method, target, body=None, **headers):
        self.asked = method, target, body if isinstance(body, dict) else None
        headers = {name.replace('_', '-'): value for name, value in headers.items()}
        if isinstance(body, dict):
            body, headers = json.dumps(body), {'Content-Type': 'application/json', **headers}
        self.connection.request(method, with_timeout(target),
                                body.encode() if isinstance(body, str) else body, {**self.headers, **headers})
        return self

    def receive(self, status=None):
        answer = Answer(self.connection.getresponse())
        assert status in (None, answer.status), (self.asked[:2], answer)
        self.check(*self.asked, answer)
        return answer

    def __call__(self, status, method, target, body=None, **headers):
        """The answer must have this status, unless it is None."""
        return self.send(method, target, body, **headers).receive(status)

    def metric(self, name):
        text = self(200, 'GET', '/metrics').body.decode()
        return float(re.search(rf'^shoal_gateway_{name}(?:{{protocol="http"}})? (.*)', text, re.M)[1])


def quote(name):
    return urllib.parse.quote(name, safe='')


def uuid7():
    return f'{time.time_ns() // 10**6:012x}7{os.urandom(10).hex()[1:]}'


class Gateway(Node):
    """It is ended with the cluster, like a node."""

    def __init__(self, cluster, nodes, *flags, host='127.0.0.1'):
        self.port, self.program = free_port(), SHOAL
        self.flags = ['--http', f'{host}:{self.port}', *map(str, flags)]
        address = f'{host}:{self.port}'
        super().__init__(cluster.directory / f'gateway{self.port}', 'gateway',
                         {'listen_client': address, 'listen_node': address})
        self.variables = {'SHOAL_NODES': ','.join(node.address for node in nodes)}
        cluster.nodes.append(self)

    def start(self, context=None, ready=True):
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen(
                [self.program, 'gateway', *self.flags], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**environment(), **self.variables}, preexec_fn=self._prepare)
        self.fate = None
        if ready:
            wait_until('the gateway is ready',
                       lambda: self.http(None, context)(None, 'GET', '/readyz').status == 200)
        return self

    def http(self, token=None, context=None):
        return Http(self.port, token, context)

    def dial(self):
        return socket.create_connection(('127.0.0.1', self.port), SLOW_S)

    def exchange(self, data):
        """Sends these bytes and no more, and returns all that comes back."""
        with self.dial() as raw:
            raw.sendall(data)
            raw.shutdown(socket.SHUT_WR)
            return raw.makefile('rb').read()
