# SPDX-License-Identifier: Apache-2.0
"""What the tests of restores share: keys of every kind, and a cluster's content."""
import json
import time

from harness.cluster import Refused, shoal, wait_until

HOUR_MS = 3600 * 1000
LATER = int(time.time()) * 1000 + HOUR_MS
KINDS = 8  # keys that each_kind() makes


def started(cluster, names, **settings):
    nodes = cluster.start(names, **{'partitions': 16, **settings})
    wait_until('key_ttl_ms works', lambda: all('key_ttl' in node.call('hello')['features'] for node in nodes))
    return nodes


def tool(node, *words, code=0):
    """The JSON that the tool prints."""
    done = shoal('--node', node.address, *words, '--json')
    assert done.returncode == code, done
    return json.loads(done.stdout)


def restored(node, directory, *flags, code=0):
    """The counts that are not 0."""
    report = tool(node, 'restore', directory, *flags, code=code)
    return {name: count for name, count in report.items()
            if count and name not in ('complete', 'plan', 'backup', 'ended_ms')}


def each_kind(bucket, name, number=1):
    """Requests. Most of their keys cannot be made in one ordinary write."""
    text = str(number)
    return [
        ('put', bucket, f'{name}plain', text, {'overwrite': True, 'ttl_ms': HOUR_MS}),
        *[('put', bucket, f'{name}siblings', value) for value in (text, text, 'other')],
        ('put', bucket, f'{name}lww', text, {'lww': True}),
        *[('change', bucket, f'{name}counter', 'counter', {'add': number}, {'expires_ms': expiry})
          for expiry in (0, LATER)],
        *[('change', bucket, f'{name}set', 'set', {'add': [f'{text}-{expiry}']}, {'expires_ms': expiry})
          for expiry in (0, LATER)],
        ('change', bucket, f'{name}map', 'map', {'set': {'f': text}, 'add': {'n': number}},
         {'key_ttl_ms': HOUR_MS}),
        ('register_put', bucket, f'{name}plain', text),
        ('register_put', bucket, f'{name}lease', text, {'ttl_ms': HOUR_MS}),
    ]


def send(node, requests):
    with node.connect() as client:
        for first in range(0, len(requests), 200):
            for answer in client.pipeline(requests[first:first + 200]):
                assert not isinstance(answer, Refused), answer


def entries(node, bucket, **options):
    while True:
        page = wait_until('a page', lambda: node.call('list', bucket, {'return_body': True, **options}))
        yield from page['entries']
        options['cursor'] = page['cursor']
        if not page['cursor']:
            return


def content(node, bucket=None):
    """By (bucket, key, is a register). Registers lack their versions, and only say whether they expire."""
    found = {}
    for entry in entries(node, bucket):
        entry['values'].sort(key=repr)
        found[entry.pop('bucket').decode(), entry.pop('key').decode(), False] = entry
    for entry in entries(node, bucket, registers=True):
        value, = entry['values']
        found[entry['bucket'].decode(), entry['key'].decode(), True] = value['value'], 'expires_ms' in value
    return found


def versions(node):
    return {(entry['bucket'].decode(), entry['key'].decode()): entry['values'][0]['version']
            for entry in entries(node, None, registers=True, deleted=True)}
