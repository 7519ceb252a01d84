# SPDX-License-Identifier: Apache-2.0
"""Observes the gets that wait for a change."""
import re
import urllib.request

from harness.cluster import wait_until


def metric(node, name):
    with urllib.request.urlopen(f'http://{node.settings["listen_admin"]}/metrics') as page:
        return int(re.search(rf'^{name} (\d+)$', page.read().decode(), re.M)[1])


def wait_for_waiters(node, count):
    wait_until(f'{count} requests wait', lambda: metric(node, 'shoal_requests_waiting') == count)
