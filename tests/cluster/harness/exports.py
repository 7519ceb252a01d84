# SPDX-License-Identifier: Apache-2.0
"""Fills a cluster, and lists, exports and imports its keys with the tool."""
import itertools
import json

from harness.cluster import shoal

HOUR_MS = 3600 * 1000


def tool(node, *arguments, code=0, **options):
    done = shoal('--node', node.address, *arguments, **options)
    assert done.returncode == code, done.stderr
    return done


def imported(node, text, *flags, code=0):
    """The counts that are not 0."""
    report = json.loads(tool(node, 'import', '-', '--json', *flags, stdin=text, code=code).stdout)
    return {name: count for name, count in report.items() if count and name != 'complete'}


def export_of(*keys):
    """A file without checksums, for the bucket b."""
    lines = [{'bucket': 'b', 'key': key, 'values': values} for key, *values in keys]
    return ''.join(json.dumps(line) + '\n' for line in [{'shoal_export': 1}, *lines, {'end': True}])


def pages(nodes, bucket, **options):
    """Each from another node."""
    for node in itertools.cycle(nodes):
        page = node.call('list', bucket, options)
        yield page['entries']
        options['cursor'] = page['cursor']
        if not page['cursor']:
            return


def contents(nodes):
    """Sorted (bucket, key, value, lww, expires_ms)."""
    return sorted((entry['bucket'], entry['key'], each['value'], 'lww' in each, each.get('expires_ms', 0))
                  for page in pages(nodes, None, return_body=True)
                  for entry in page for each in entry['values'])


def fill(node, count, size=1):
    keys = [f'k{i}' for i in range(count)]
    assert imported(node, export_of(*((key, {'value': 'v' * size}) for key in keys))) == {'stored': count}
    return sorted(keys)
