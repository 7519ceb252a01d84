# SPDX-License-Identifier: Apache-2.0
"""deploy/kubernetes with a real control plane, but without containers: the test says which pods are
ready. The suite `kubernetes` runs the pods too."""
import contextlib
import json
import pathlib
import shutil
import subprocess

import pytest

from harness.cluster import SLOW_S, Skipped, wait_until
from harness.control_plane import START_S, ApiError, ControlPlane, find_programs
from harness.engine import Missing

pytestmark = pytest.mark.manifests

FOLDER = pathlib.Path(__file__).resolve().parents[3] / 'deploy/kubernetes'
PODS = '/api/v1/namespaces/shoal/pods'
SET = '/apis/apps/v1/namespaces/shoal/statefulsets/shoal'
NAMES = ['shoal-0', 'shoal-1', 'shoal-2']


@contextlib.contextmanager
def control_plane(cluster):
    try:
        programs = find_programs()
    except Missing as error:
        raise Skipped(error) from None
    with ControlPlane(cluster.directory, programs) as plane:
        plane.call('POST', '/api/v1/namespaces', {'metadata': {
            'name': 'shoal', 'labels': {'pod-security.kubernetes.io/enforce': 'restricted'}}})
        yield plane


def kubectl(plane, *arguments):
    done = subprocess.run([plane.programs['kubectl'], '--warnings-as-errors', *arguments], text=True,
                          env=plane.variables, capture_output=True, timeout=4 * SLOW_S)
    assert done.returncode == 0, done
    return done.stdout


def check_optional_parts(plane, directory):
    """The definition of a PodMonitor belongs to the Prometheus Operator, so that one is only rendered."""
    folder = shutil.copytree(FOLDER, directory / 'optional')
    kustomization = folder / 'kustomization.yaml'
    kustomization.write_text(kustomization.read_text().replace('# - network-policy', '- network-policy'))
    assert 'networkpolicy' in kubectl(plane, 'apply', '-k', folder, '--validate=strict', '--dry-run=server')
    of_nodes = folder / 'nodes-monitor.yaml'  # the second document is for the gateways
    of_nodes.write_text((folder / 'pod-monitor.yaml').read_text().partition('\n---\n')[0])
    monitor = json.loads(kubectl(plane, 'label', '--local', f'-f{of_nodes}', 'a=b', '-ojson'))
    pod = plane.call('GET', f'{PODS}/shoal-0')
    assert monitor['spec']['selector']['matchLabels'].items() <= pod['metadata']['labels'].items()
    assert pod['metadata']['labels'][monitor['spec']['jobLabel']] == 'shoal'
    ports = {port['name']: port['containerPort'] for port in pod['spec']['containers'][0]['ports']}
    assert [ports[each['port']] for each in monitor['spec']['podMetricsEndpoints']] == [7601]
    assert [item['key'] for volume in pod['spec']['volumes'] if 'secret' in volume
            for item in volume['secret']['items']] == ['cluster.key', 'clients']


def test_an_update_takes_no_pod_down_while_another_is_away(cluster):
    def pods():
        return {pod['metadata']['name']: pod['metadata']['uid'] for pod in plane.items(PODS)}

    def report(name, ready):
        plane.call('PATCH', f'{PODS}/{name}/status', {'status': {
            'phase': 'Running', 'conditions': [{'type': 'Ready', 'status': str(ready)}]}})

    def wait_ready(count):
        wait_until('they count', lambda: plane.call('GET', SET)['status'].get('readyReplicas') == count)

    def refusals(name):
        return sum(event['count'] for event in plane.items('/api/v1/namespaces/shoal/events')
                   if f' {name} ' in event['message'] and 'the update waits' in event['message'])

    def is_in_force():
        try:
            plane.call('DELETE', f'{PODS}/shoal-2?dryRun=All', token=plane.controller_token)
        except ApiError as error:
            return 'the update waits' in str(error)
        return False

    def wait_replaced(name):
        wait_until(f'{name} is replaced', lambda: pods().get(name, old[name]) != old[name])

    with control_plane(cluster) as plane:
        kubectl(plane, 'apply', '-k', FOLDER, '--validate=strict')
        wait_until('there are three pods', lambda: sorted(pods()) == NAMES, START_S)
        check_optional_parts(plane, cluster.directory)
        old = pods()
        for name in NAMES:
            report(name, name != 'shoal-0')
        wait_ready(2)
        wait_until('the policy is in force', is_in_force)
        plane.call('DELETE', f'{PODS}/shoal-2?dryRun=All')  # people may

        kubectl(plane, '-n', 'shoal', 'rollout', 'restart', 'statefulset/shoal')
        wait_until('the controller is refused again and again', lambda: refusals('shoal-2') > 3)
        assert pods() == old
        report('shoal-0', True)
        wait_replaced('shoal-2')

        report('shoal-0', False)  # in the middle of the update
        wait_ready(1)
        report('shoal-2', True)
        wait_ready(2)
        assert is_in_force() and pods()['shoal-1'] == old['shoal-1']
        report('shoal-0', True)
        wait_replaced('shoal-1')
        report('shoal-0', False)  # a pod that is away may be updated
        report('shoal-1', True)
        wait_replaced('shoal-0')

        plane.call('PATCH', SET, {'spec': {'replicas': 2}})  # scaling down does not wait
        wait_until('the last pod is gone', lambda: 'shoal-2' not in pods())
