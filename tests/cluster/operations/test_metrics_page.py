# SPDX-License-Identifier: Apache-2.0
"""The manual's list of metrics is made of the HELP lines of real nodes and a gateway. With TESTS_WRITE=1,
the first test writes that page anew."""
import os
import re

from harness.admin import ask, with_admin
from harness.certificates import Authority
from harness.cluster import free_port, wait_until, wait_voting
from harness.gateway import Gateway
from harness.manual import ROOT
from harness.redis_port import Connection
from harness.tokens import Tokens

PAGE = ROOT / 'deploy/manual/reference/metrics.md'
INTRODUCTION = """\
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- Change a text in the C source, and then run `TESTS_WRITE=1 tests/run --quick metrics_page`. -->
# Metrics

This page lists every metric that a node serves at `/metrics` on its admin port, and that the gateway
serves on its HTTP port. [Monitoring](../operate/monitoring.md#metrics) says how to scrape them, how
to combine those of several nodes, and which alerts to load.

A histogram has the usual series with `_bucket`, `_sum` and `_count`. The metrics of tokens and
certificates appear only where those are in use, and those of backups only after a backup has been
reported to that node.
"""


def table(exposition):
    rows = []
    for name, text, kind in sorted(re.findall(r'^# HELP (\w+) (.*)\n# TYPE \w+ (\w+)', exposition, re.M)):
        series = ' '.join(re.findall(rf'^{name}(?:_count)?\{{(.*)\}}', exposition, re.M))
        labels = ', '.join(f'`{label}`' for label in dict.fromkeys(re.findall(r'(\w+)="[^"]*"', series)))
        rows.append(f'| `{name}` | {kind} | {labels} | {text} |\n')
    return '| metric | type | labels | meaning |\n|---|---|---|---|\n' + ''.join(rows)


def make_page(cluster):
    """Switches on everything that has metrics of its own: peers, tokens, TLS and backups."""
    authority, tokens = Authority(cluster.directory), Tokens(cluster)
    own = authority.issue()
    tokens.make('chief', 'admin')
    nodes = with_admin(cluster, 'ab', client_auth_file=tokens.path, tls='optional', **own.settings)
    for node in nodes:
        node.token = tokens.tokens['chief']
        node.start()
    wait_voting(nodes)
    node = nodes[0]
    node.call('put', 'b', 'k', 'v')
    node.call('get', 'b', 'k')
    for report in 'backup_done', 'backup_failed':
        node.call('ping', {report: True})
    wait_until('the metrics show all that', lambda: 'shoal_backup_failure_age' in ask(node, '/metrics')[1])
    port = free_port()
    gateway = Gateway(cluster, nodes, '--serve-certificate-file', own.file, '--serve-key-file', own.key,
                      '--redis', f'127.0.0.1:{port}').start(authority.context())
    assert Connection(port, authority.context())('hget').code == 'UNSUPPORTED'
    of_gateway = gateway.http(None, authority.context())(200, 'GET', '/metrics')
    return (f'{INTRODUCTION}\n## A node\n\n{table(ask(node, "/metrics")[1])}\n'
            f'## The gateway\n\n{table(of_gateway.body.decode())}')


def test_the_page_has_what_the_programs_serve(cluster):
    page = make_page(cluster)
    if os.environ.get('TESTS_WRITE'):
        PAGE.write_text(page)
    assert PAGE.read_text() == page, 'run TESTS_WRITE=1 tests/run --quick metrics_page'


def test_the_page_has_each_metric_that_the_source_names():
    """So it also notices a new metric that the cluster of `make_page` does not show."""
    sources = [path.read_text() for folder in ('node', 'proto') for path in (ROOT / folder).rglob('*.c')]
    text = ''.join(source for source in sources if re.search(r'exposition_(family|one)\(', source))
    names = {*re.findall(r'"((?:shoal|process)_\w*[a-z])"', text),
             *(f'shoal_gateway_{name}' for name in re.findall(r'\bNAME\("(\w+)"\)', text))}
    assert names == set(re.findall(r'^\| `(\w+)`', PAGE.read_text(), re.M))
