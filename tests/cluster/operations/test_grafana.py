# SPDX-License-Identifier: Apache-2.0
"""Each query of deploy/grafana-dashboard.json, answered by a real Prometheus that scrapes a cluster."""
import contextlib
import http.client
import json
import math
import re
import shutil
import subprocess
import urllib.parse

from harness.admin import ROOT, give_admin_port
from harness.cluster import SLOW_S, free_port, not_installed, wait_until
from harness.regions import found

BOARD = json.loads((ROOT / 'deploy/grafana-dashboard.json').read_text())
VARIABLE, = (each for each in BOARD['templating']['list'] if each['name'] == 'node')
QUERIES = {(panel['title'], target['refId']): target
           for panel in BOARD['panels'] for target in panel['targets']}
# These show only a trouble that this cluster does not have.
EMPTY_WHILE_HEALTHY = {'Memory and disk last while purging waits'}
NAMES, KEYS = ['eu1', 'eu2', 'us1', 'us2'], 20


@contextlib.contextmanager
def prometheus(directory, nodes):
    """Yields its port. It also scrapes itself, as a program with `process_` metrics of its own: once under
    its own name, and once under a node's, as happens where the label `instance` names the machine."""
    if not shutil.which('prometheus'):
        raise not_installed('needs Prometheus')
    port = free_port()
    targets = {'shoal': {node.name: node.admin_port for node in nodes},
               'other': {'stranger': port}, 'neighbour': {nodes[0].name: port}}
    (directory / 'prometheus.yml').write_text(json.dumps({
        'global': {'scrape_interval': '1s'},
        'scrape_configs': [
            {'job_name': job, 'static_configs': [
                {'targets': [f'127.0.0.1:{at}'], 'labels': {'instance': name}} for name, at in ports.items()]}
            for job, ports in targets.items()]}))
    with subprocess.Popen(['prometheus', '--config.file=prometheus.yml', '--storage.tsdb.path=samples',
                           f'--web.listen-address=127.0.0.1:{port}', '--log.level=warn'],
                          cwd=directory) as process:
        try:
            yield port
        finally:
            process.kill()


def ask(port, query, node=VARIABLE['allValue']):
    """Fills in the variables as Grafana does. Returns the labels and the value of each series."""
    query = query.replace('$node', node).replace('$__rate_interval', '10m')
    with contextlib.closing(http.client.HTTPConnection('127.0.0.1', port, timeout=SLOW_S)) as connection:
        connection.request('GET', '/api/v1/query?' + urllib.parse.urlencode({'query': query}))
        answer = connection.getresponse()
        if answer.status == 503:
            raise ConnectionError('Prometheus is still starting')
        body = json.load(answer)
    assert body['status'] == 'success', (query, body)
    return [(each['metric'], float(each['value'][1])) for each in body['data']['result']]


def check_series(port):
    """What holds for all panels: each line has a legend of its own, and belongs to the chosen nodes."""
    for (title, _), target in QUERIES.items():
        for chosen, names in (VARIABLE['allValue'], set(NAMES)), ('eu2', {'eu2'}):
            series = ask(port, target['expr'], chosen)
            legends = [re.sub('{{(.*?)}}', lambda label: labels[label[1]], target['legendFormat'])
                       for labels, _ in series]
            assert len(set(legends)) == len(legends), (title, legends)
            assert {labels.get('instance', 'eu2') for labels, _ in series} <= names, (title, series)
            assert not any(value < 0 or math.isinf(value) for _, value in series), (title, series)


def test_every_panel_shows_the_nodes_and_only_them(cluster):
    def shown(title, letter='A', by='instance'):
        return {labels.get(by): value for labels, value in ask(port, QUERIES[title, letter]['expr'])}

    def lacking():
        for number in range(KEYS):
            nodes[number % 4].call('put', 'b', f'k{number}', 'v', {'lww': True, 'consistency': 'each_quorum'})
            nodes[number % 4].call('get', 'b', f'k{number}', {'consistency': 'one'})
        return {key for key, target in QUERIES.items() if key[0] not in EMPTY_WHILE_HEALTHY and
                all(math.isnan(value) for _, value in ask(port, target['expr']))}

    nodes = [give_admin_port(cluster.add(name, region=name[:2], n_max=2, partitions=16,
                                         read_repair_chance='100 %')) for name in NAMES]
    with prometheus(cluster.directory, nodes) as port:
        found([nodes[:2], nodes[2:]])
        wait_until('all targets are scraped', lambda: ask(port, 'sum(up)') == [({}, 6)])
        with contextlib.suppress(AssertionError):
            wait_until('every panel has data', lambda: not lacking())
        assert not lacking()
        check_series(port)

        metric, label = re.fullmatch(r'label_values\((\w+), (\w+)\)', VARIABLE['query']).groups()
        assert sorted(labels[label] for labels, _ in ask(port, metric)) == NAMES
        wait_until('the figures are those of the cluster', lambda: (
            shown('Nodes that are ready') == shown('Nodes that are ready', 'B') == {None: 4} and
            shown('Keys') == dict.fromkeys(NAMES, KEYS)))
        assert shown('Lag of each region', by='region').keys() == {'eu', 'us'}
        assert all(0 < share <= 1 for share in shown('Free space').values())
        stale = shown('Gets that may have been stale (upper bound)', by='level')
        assert stale.keys() == {'one'} and 0 <= stale['one'] <= 1
        for key, metric in (('Memory', 'A'), 'resident_memory_bytes'), (('Connections', 'B'), 'open_fds'):
            own = f'process_{metric}{{job="shoal", instance="eu1"}}'
            assert ask(port, f'({QUERIES[key]["expr"]}) == on (instance) {own}'), key
