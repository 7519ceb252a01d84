# SPDX-License-Identifier: Apache-2.0
"""The Node.js client, driven from Python."""
import fcntl
import json
import os
import pathlib
import queue
import re
import shutil
import subprocess
import threading
import types

from harness.client_rules import CLIENTS, execute
from harness.cluster import REQUEST_TIMEOUT_MS, SLOW_S
from harness.proxy import spawn

PACKAGE = pathlib.Path(os.environ['BUILD']) / 'node-client'
# TypeScript 7 lacks the functions with which our scripts parse declarations, such as createSourceFile.
TYPESCRIPT_PARSER = PACKAGE / 'node_modules/typescript6'
NPM = 'npm', '--prefer-offline', '--no-audit', '--no-fund', '--ignore-scripts'


def install_tools():
    """Several test programs may call this at once."""
    PACKAGE.mkdir(exist_ok=True)
    lock, installed = CLIENTS / 'node/package-lock.json', PACKAGE / 'node_modules/installed.json'
    with open(PACKAGE / 'installing', 'w') as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        if not installed.exists() or installed.read_bytes() != lock.read_bytes():
            for file in lock, lock.with_name('package.json'):
                shutil.copy(file, PACKAGE)
            execute(PACKAGE, *NPM, 'ci')
            shutil.copy(lock, installed)


def camel(name):
    return re.sub('_(.)', lambda m: m[1].upper(), name)


def camel_case(options):
    return {camel(name): value for name, value in options.items()}


class NodeClient:
    """The Node.js client in a process of its own, with the interface of the Python client."""
    script = pathlib.Path(__file__).parents[1] / 'clients/node_client.mjs'

    def __init__(self, nodes, **options):
        options.setdefault('timeout_ms', REQUEST_TIMEOUT_MS)
        self.process = subprocess.Popen(
            ['node', self.script, json.dumps([nodes, camel_case(options)])],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.inboxes = {}  # by thread
        self.registers = types.SimpleNamespace(
            **{name: getattr(self, f'registers.{name}')
               for name in ('get', 'put', 'add', 'get_many', 'put_many', 'delete_many')})
        spawn(self._receive)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        try:
            assert self.process.wait(SLOW_S) == 0  # an idle client lets its process end
        finally:
            self.process.kill()

    def __getattr__(self, method):
        return lambda *arguments, **options: self._call(camel(method), *arguments, camel_case(options))

    def list(self, bucket, **options):
        return self._entries('list', bucket, options)

    def scan(self, bucket, **options):
        return self._entries('scan', bucket, options)

    def _entries(self, method, bucket, options):
        step = self._call(method, bucket, camel_case(options))
        while not step.done:
            yield types.SimpleNamespace(**step.value)
            step = self._call('next')

    def _receive(self):
        for line in self.process.stdout:
            thread, *message = json.loads(
                line, object_hook=lambda it: bytes.fromhex(it['hex']) if 'hex' in it else it)
            self.inboxes[thread].put(message)

    def _send(self, *message):
        line = json.dumps([threading.get_native_id(), *message],
                          default=lambda it: None if callable(it) else {'hex': it.hex()})
        self.process.stdin.write(f'{line}\n'.encode())
        self.process.stdin.flush()

    def _call(self, method, *arguments):
        inbox = self.inboxes[threading.get_native_id()] = queue.Queue()
        self._send(method, *arguments)
        while True:
            kind, content = inbox.get(timeout=2 * SLOW_S)
            if kind == 'done':
                return types.SimpleNamespace(**content) if isinstance(content, dict) else content
            if kind == 'failed':
                raise type(content['name'], (Exception,), content)(content['message'])
            self._send('merged', arguments[2](content))
