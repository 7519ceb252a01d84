# SPDX-License-Identifier: Apache-2.0
"""Followers in Python, Node.js and Go, with one interface. Their values are JSON, and their cursors hex.

`next` takes the program's keys, or None to make `known` fail. It returns a batch, None at the end, or a
dict with the code of an error as `failed`."""
import contextlib
import itertools
import json
import logging
import pathlib
import subprocess

from harness.cluster import SLOW_S, wait_until, wait_whole
from harness.go_client import driver
from harness.loops import add_with_loops
from harness.proxy import Proxy
from harness.python_client import shoal


def behind_one_proxy(cluster, loops=1, **settings):
    """A node whose clients send all their requests through the proxy, although it has several loops."""
    def hide_loops(result):
        for member in result.get('members', ()):
            member.pop('ports', None)

    node, = add_with_loops(cluster, [loops])
    proxy = Proxy(node, splits=True)
    proxy.edit = hide_loops
    node.settings.update(advertise_client=proxy.address, **settings)
    wait_whole([node.start()])
    wait_until('followers work', lambda: 'follow' in node.call('hello')['features'])
    return proxy


class InPython(logging.Handler):
    outlives_errors = has_codec = True

    def __init__(self, address):
        super().__init__(logging.WARNING)
        self.db, self.lines = shoal.Client(address), []

    def __enter__(self):
        logging.getLogger('shoal').addHandler(self)
        return self

    def __exit__(self, *_):
        logging.getLogger('shoal').removeHandler(self)
        self.db.close()

    def emit(self, record):
        self.lines.append(record.getMessage())

    def open(self, bucket, cursor, has_known, registers=False, **options):
        handle = self.db.bucket(bucket, codec=json)
        self.batches = (handle.registers if registers else handle).follow(
            cursor=None if cursor is None else bytes.fromhex(cursor),
            known=self._known if has_known else None, **options)

    def _known(self):
        if self.keys is None:
            raise LookupError('known has failed')
        return self.keys

    @staticmethod
    def _describe(change):
        key = change.key.decode()
        try:
            return {'key': key, 'values': None if change.deleted else change.values,
                    'ends': [item.expires_ms for item in change.items],
                    **({} if change.version is None else {'version': change.version})}
        except shoal.ShoalError as error:
            return {'key': key, 'error': error.message}

    def next(self, keys):
        self.keys = keys
        try:
            batch = next(self.batches, None)
        except (shoal.ShoalError, LookupError) as error:
            return {'failed': getattr(error, 'code', str(error))}
        return batch and {'changes': [self._describe(change) for change in batch.changes],
                          'cursor': batch.cursor.hex(), 'caught_up': batch.caught_up, 'reset': batch.reset}

    def log(self):
        text, self.lines = '\n'.join(self.lines), []
        return text


class InNodeJs:
    outlives_errors, has_codec = False, True

    def __init__(self, address):
        self.process = subprocess.Popen([*self._program(), address], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)

    def _program(self):
        return 'node', pathlib.Path(__file__).parents[1] / 'clients/node_follow.mjs'

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self.process.communicate(timeout=SLOW_S)
        finally:
            self.process.kill()

    def _call(self, *command):
        print(json.dumps(command), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def open(self, bucket, cursor, has_known, **options):
        self._call('open', {'bucket': bucket, 'cursor': cursor, 'has_known': has_known, **options})

    def next(self, keys):
        return self._call('next', keys)

    def log(self):
        return self._call('log')


class InGo(InNodeJs):
    """The library gives only bytes, so a value that is not JSON gets no batch of its own."""
    has_codec = False

    def _program(self):
        return driver(), 'follow'


class InTurns(contextlib.ExitStack):
    """Each run is in the next library, which so goes on from the cursor of another."""

    def __init__(self, address: str) -> None:
        super().__init__()
        python, node_js, go = (self.enter_context(kind(address)) for kind in (InPython, InNodeJs, InGo))
        self.turns = itertools.cycle([go, python, node_js, go, node_js, python])  # each after each other one

    def open(self, *arguments, **options) -> None:
        self.current = next(self.turns)
        self.current.open(*arguments, **options)

    def __getattr__(self, name: str):
        return getattr(self.current, name)
