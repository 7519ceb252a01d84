# SPDX-License-Identifier: Apache-2.0
"""Tests the client libraries against client_settings.txt, client_token_files.txt and client_locks.txt,
through the programs in the folder choices. Beside the lines of test_client_choices.py, those answer:

    configure JSON   Makes a client from {url, variables}. The answer is `ok`, or `refused` and the message.
    take TTL_MS      Tries once to take the lock b/k.
    release          Frees it.
    check            The answer is `lock_lost` if the lock is lost.
"""
import contextlib
import json
import math
import subprocess
import sys
import time
from urllib.parse import unquote

import pytest

from harness.client_tables import HERE, rows, scripts
from harness.cluster import SLOW_S, TOOL, environment, wait_until, wait_voting
from harness.go_client import driver
from harness.mock_nodes import MockNodes

pytestmark = pytest.mark.quick

SECRET = '5a' * 32
TOKEN = f'app.{SECRET}'


class Library:
    def __init__(self, stack, nodes, *command):
        self.stack, self.nodes = stack, nodes
        if command:
            self.start(command, {})

    def start(self, command, variables, **more):
        self.process = self.stack.enter_context(subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env={**environment(), **variables}, **more))
        self.stack.callback(self.process.kill)

    def answer(self):
        deadline = time.monotonic() + SLOW_S
        while not self.nodes.serve(self.process.stdout):
            assert time.monotonic() < deadline
        return self.process.stdout.readline().decode().strip()

    def ask(self, *words):
        self.process.stdin.write(f'{" ".join(words)}\n'.encode())
        return self.answer()

    def configure(self, url, variables):
        text = json.dumps({'url': url, 'variables': variables}, separators=(',', ':'))
        return self.ask('configure', text.replace(' ', r'\u0020'))


class Tool(Library):
    """Gives the answers of a library, but runs once for each put or lock."""

    def configure(self, url, variables):
        self.variables = variables
        return 'ok'

    def ask(self, name, *words):
        if name == 'put':
            self.run('put', 'b', 'k', 'v', '--sibling')
            self.answer()
        elif name == 'take':
            work = 'sh', '-c', 'echo ok; exec cat'  # until its input ends
            self.run('lock', 'b', 'k', '--ttl-ms', *words, '--wait-ms=0', '--', *work)
            if self.answer() == 'ok':
                return 'ok'
        elif name == 'check':
            return 'ok' if self.process.poll() is None else 'lock_lost'
        said = self.process.communicate(timeout=SLOW_S)[1].decode()
        if self.process.returncode == 0:
            return 'ok'
        codes = {'another holder': 'conflict', 'lost': 'lock_lost', 'ttl': 'bad_request'}
        return next((code for words, code in codes.items() if words in said), f'refused {said}')

    def run(self, *words):
        self.start([*TOOL, *words], self.variables, stderr=subprocess.PIPE)


@pytest.fixture(params=['tool', 'python', 'node_js', pytest.param('go', marks=pytest.mark.slow)])
def client(request):
    command = {'tool': lambda: (), 'python': lambda: (sys.executable, '-B', HERE / 'choices/python.py'),
               'node_js': lambda: ('node', HERE / 'choices/node.mjs'),
               'go': lambda: (driver(), 'choices')}[request.param]()
    with contextlib.closing(MockNodes()) as nodes, contextlib.ExitStack() as stack:
        yield (Library if command else Tool)(stack, nodes, *command)


def meets(said, result, options):
    code, _, rest = result.partition(' ')
    if code == 'refused':
        return said.startswith(code) and rest in said and SECRET[:16] not in said
    if said != code or not rest:
        return said == code
    name, value = rest.split('=')
    if name == 'timeout_ms':  # a request has the time that is left
        return math.ceil(options[name] / 10000) * 10000 == int(value)
    return options.get(name) == value


def try_settings(client, url, variables, result):
    said = client.configure(url, variables)
    if said == 'ok' and (isinstance(client, Tool) or not result.startswith('refused')):
        return client.ask('put')
    return said


def test_settings(client, tmp_path):
    (tmp_path / 'token').write_text(TOKEN)
    (tmp_path / 'key').write_text(SECRET)
    for file in tmp_path.iterdir():
        file.chmod(0o600)
    names = {**client.nodes.addresses, 'token': TOKEN, 'escaped': f'app%2E{SECRET}', 'long': 'n' * 64,
             'files': tmp_path}
    wrong = []
    for url, settings, result in rows('client_settings.txt'):
        if url and isinstance(client, Tool):
            continue
        pairs = (each.split('=') for each in ['NODES={a}', *settings.split()])
        variables = {f'SHOAL_{name}': unquote(value).format(**names) for name, value in pairs}
        client.nodes.token = TOKEN if '@' in url or 'TOKEN' in settings else None
        client.nodes.options = {}
        said = try_settings(client, url.format(**names), variables, result)
        if not meets(said, result, client.nodes.options):
            wrong.append(f'{url} | {settings} | {result}: got {said} {client.nodes.options}')
    assert not wrong, '\n'.join(wrong)


def test_token_files(client, tmp_path):
    file = tmp_path / 'file'
    file.touch(0o600)
    client.nodes.token = TOKEN
    variables = {'SHOAL_NODES': client.nodes.addresses['a'], 'SHOAL_TOKEN_FILE': str(file)}
    wrong = []
    for encoding, text, result in rows('client_token_files.txt'):
        content = text.encode().decode('unicode_escape').format(token=TOKEN, secret=SECRET)
        file.write_bytes(content.encode(encoding))
        said = try_settings(client, '', variables, result)
        if not meets(said.replace(str(file), 'FILE'), result, {}):
            wrong.append(f'{encoding} | {text} | {result}: got {said}')
    assert not wrong, '\n'.join(wrong)


def take_step(client, node, name, *words):
    def register():
        return node.call('register_get', 'b', 'k')

    if name in ('take', 'release'):
        return client.ask(name, *words[:-1])
    if name == 'holder':
        return {None: 'nobody', b'other': 'other'}.get(register().get('value'), 'client')
    if name == 'renewed':
        first = register()['version']
        wait_until('the lock is renewed', lambda: register()['version'] > first)
    elif name == 'lost':
        wait_until('the loss is reported', lambda: client.ask('check') == 'lock_lost')
    elif name == 'put':
        node.call('register_put', 'b', 'k', 'other')
    else:
        node.call(f'register_{name}', 'b', 'k')


def test_locks(client, cluster):
    node, = cluster.start('a', loops=1)
    wait_voting([node])
    assert client.configure('', {'SHOAL_NODES': node.address}) == 'ok'
    for title, steps in scripts('client_locks.txt'):
        for name, *words in [['delete'], *steps]:
            assert take_step(client, node, name, *words) == (words[-1] if words else None), (title, name)
