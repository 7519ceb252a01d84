# SPDX-License-Identifier: Apache-2.0
"""A directory of backups, and their keys beside those of an export."""
import io
import json
import os
import subprocess

import msgpack

from harness.cluster import SLOW_S, environment, shoal
from harness.proxy import Proxy

PRINT_KEYS = (os.environ.get('PRINT_KEYS')
              or os.path.join(os.environ.get('BUILD', ''), 'tests/cluster/print_keys'))
ALL = {'w': 'all'}


def printed(*arguments, stdin=b''):
    """By (bucket, key, whether it is a register): version, key_ttl_ms, damaged, values, items."""
    done = subprocess.run([PRINT_KEYS, *map(str, arguments)], input=stdin, capture_output=True,
                          timeout=SLOW_S, env=environment())
    assert done.returncode == 0, done.stderr
    rows = list(msgpack.Unpacker(io.BytesIO(done.stdout), max_buffer_size=1 << 30))
    keys = {(bucket, key, rest[0] > 0): rest for bucket, key, *rest in rows}
    assert len(keys) == sum(1 for row in rows if row[0]) + any(not row[0] for row in rows), 'a key came twice'
    return keys


def exported(node, *flags):
    done = shoal('export', '--node', node.address, *flags)
    is_limited = 'NOT an export of everything' in done.stderr
    assert done.returncode == (3 if is_limited else 0) and 'transaction' not in done.stderr, done.stderr
    return printed(stdin=done.stdout.encode())


def call_all(node, requests):
    with node.connect() as client:
        for at in range(0, len(requests), 200):
            for answer in client.pipeline(requests[at:at + 200]):
                assert isinstance(answer, dict), answer


def without_cuts(node):
    """A backup through this proxy gets the registers whose owners differ. Give it --no-route."""
    proxy = Proxy(node)
    proxy.faults['cut'] = ['unknown_method', 'as in 0.15', {}]
    return proxy


class Backups:
    def __init__(self, cluster, node, *flags, name='backups', key=None):
        self.path, self.node, self.flags, self.key = cluster.directory / name, node, flags, key

    def run(self, command, *arguments):
        key = ['--encryption-key-file', self.key] if self.key else []
        return shoal(command, self.path, *arguments, *key, '--node', self.node.address, *self.flags)

    def json(self, command, *arguments, code=0):
        done = self.run(command, '--json', *arguments)
        assert done.returncode == code, done
        return json.loads(done.stdout)

    def take(self, *arguments, code=0):
        return self.json('backup', *arguments, code=code)

    def refuses(self, words, command, *arguments):
        done = self.run(command, *arguments)
        assert done.returncode == 2 and words in done.stderr, done

    def numbers(self, *arguments):
        return [each['number'] for each in self.json('backups', *arguments)['backups']]

    def keys(self, number):
        return printed(self.path, number, *filter(None, [self.key]))

    def take_exact(self, *arguments):
        """Takes a backup of a cluster at rest, which must equal an export."""
        taken = self.take(*arguments)
        found, wanted = self.keys(taken['number']), exported(self.node, *self.flags)
        assert found == wanted, [(key, found.get(key), wanted.get(key)) for key in {*found, *wanted}
                                 if found.get(key) != wanted.get(key)][:5]
        return taken

    def manifest(self, number):
        path, = self.path.glob(f'manifests/{number:08}.*')
        return path

    def files(self):
        return {path: path.read_bytes() for path in self.path.rglob('*') if path.is_file()}

    def size(self):
        return sum(map(len, self.files().values()))
