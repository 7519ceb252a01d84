# SPDX-License-Identifier: Apache-2.0
"""Monitoring leaves out no method, and no node's trouble."""
import re

import pytest

from harness.admin import ask, metrics, start_with_admin
from harness.cluster import Refused, refused, wait_until
from harness.reloading import reload, write
from harness.verdict import answer_of, verdict_on_page


def total(intervals, field):
    return sum(each[field] for each in intervals)


def test_failed_scans_listings_and_batches_count(cluster):
    node, *others = start_with_admin(cluster, 'abc')
    for other in others:
        other.kill()
    calls = [('scan', 'b', {'timeout_ms': 100}), ('list', 'b', {'timeout_ms': 100}),
             ('get_many', 'b', ['k'] * 1001), ('drop', 'b', {'timeout_ms': 100}), ('weight', {'z': 1}),
             ('no_such_method',)]
    for call in calls * 3:
        assert isinstance(node.client.pipeline([call])[0], Refused), call[0]
    wait_until('all are errors', lambda: total(answer_of(node)['history'], 'errors') == 18)
    answer = answer_of(node)
    for intervals in answer['history'], answer['day']:
        assert [total(intervals, field) for field in ('gets', 'writes', 'errors')] == [9, 3, 18]
        assert total(intervals, 'others') >= 6 and total(intervals, 'cpu_us') > 0


def test_pages_and_batches_have_latencies_and_are_logged_when_slow(cluster):
    node, *others = start_with_admin(cluster, 'abc', slow_request='50 ms')
    node.call('pace', 'normal')
    for other in others:
        other.pause()
    node.client.pipeline([('list', 'b', {'timeout_ms': 300}), ('get_many', 'b', ['k'], {'timeout_ms': 300})])
    for other in others:
        other.resume()
    timed = 'shoal_request_duration_seconds_count{method="%s"}'
    wait_until('each has a latency', lambda: all(metrics(node).get(timed % method) == 1
                                                 for method in ('list', 'get_many', 'pace')))
    series = metrics(node)
    for method in 'list', 'get_many':
        assert series[f'shoal_request_duration_seconds_sum{{method="{method}"}}'] >= .05
        assert re.search(f'request-slow method={method} bucket="b" ms=', node.log())


@pytest.mark.nightly
def test_the_trouble_of_one_node_shows_on_the_others(cluster):
    a, b = start_with_admin(cluster, 'ab')

    def says(words):
        return wait_until(words, lambda: words in ' '.join(verdict_on_page(a)))
    write(b, siblings_max='many')
    refused('refused', 'siblings_max', b.call, 'reload')
    says('configuration file of b cannot be used')

    reload(b, siblings_max=None, connections_max=4)
    held = [b.connect() for _ in range(3)]  # the connection that asks is the fourth
    assert [client.call('ping') for client in held] == [{}] * 3
    full = 503, 'it has reached connections_max, and refuses new clients\n'
    wait_until('it is not ready', lambda: ask(b, '/readyz') == full)
    with b.connect() as surplus:
        refused('overloaded', 'connections_max of 4', surplus.call, 'ping')
    says('b is not ready: it has reached connections_max')

    reload(b, connections_max=None)
    wait_until('it is ready', lambda: ask(b, '/readyz')[0] == 200)
    says('Healthy')
