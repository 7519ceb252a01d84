# SPDX-License-Identifier: Apache-2.0
"""A cluster that holds counters, sets and maps, for tests of the tool."""
import time

from harness.cluster import wait_until
from harness.exports import HOUR_MS, pages

LATER = int(time.time()) * 1000 + HOUR_MS


def with_types(nodes):
    wait_until('types work', lambda: all('types' in node.call('hello')['features'] for node in nodes))
    return nodes


def listed(nodes, bucket='b', **options):
    return {entry.pop('key'): entry for page in pages(nodes, bucket, **options) for entry in page}
