# SPDX-License-Identifier: Apache-2.0
"""deploy/kubernetes with a real control plane, but without containers: the test says which pods are
ready. The suite `kubernetes` runs the pods too."""
import contextlib
import json
import os
import pathlib
import random
import shutil
import subprocess

import pytest
import yaml

from harness.admin import ask, start_with_admin
from harness.cluster import SHOAL, SLOW_S, not_installed, shoald, wait_until
from harness.control_plane import START_S, ApiError, ControlPlane, find_programs
from harness.engine import Missing
from harness.soak_absences import FAST, PATIENCE_S, wait_given_up
from harness.soak_faults import wait_recovered

pytestmark = pytest.mark.manifests

FOLDER = pathlib.Path(__file__).resolve().parents[3] / 'deploy/kubernetes'
PODS = '/api/v1/namespaces/shoal/pods'
SET = '/apis/apps/v1/namespaces/shoal/statefulsets/shoal'
NAMES = ['shoal-0', 'shoal-1', 'shoal-2']
# There is no kubelet, so `kubectl -n shoal exec -i POD -- shoal ...` runs the tool here.
KUBECTL = '''#!/bin/sh
[ "$3" = exec ] || exec "{kubectl}" "$@"
node=$(cat "$HOME/$5.address"); shift 7
SHOAL_TOKEN_FILE=/dev/stdin exec "{shoal}" --node "$node" "$@"
'''


@contextlib.contextmanager
def control_plane(cluster):
    try:
        programs = find_programs()
    except Missing as error:
        raise not_installed(error) from None
    with ControlPlane(cluster.directory, programs) as plane:
        plane.call('POST', '/api/v1/namespaces', {'metadata': {
            'name': 'shoal', 'labels': {'pod-security.kubernetes.io/enforce': 'restricted'}}})
        yield plane


def kubectl(plane, *arguments):
    done = subprocess.run([plane.programs['kubectl'], '--warnings-as-errors', *arguments], text=True,
                          env=plane.variables, capture_output=True, timeout=4 * SLOW_S)
    assert done.returncode == 0, done
    return done.stdout


def warnings_of(plane, *arguments):
    return subprocess.run([plane.programs['kubectl'], '-n', 'shoal', *arguments], text=True,
                          env=plane.variables, capture_output=True, timeout=4 * SLOW_S).stderr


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


def check_tls_reaches_every_part(plane, directory):
    """Without the component, the programs that listen must accept plain text."""
    def render(text):
        (folder / 'kustomization.yaml').write_text(text)
        parts = list(yaml.safe_load_all(kubectl(plane, 'kustomize', folder)))
        templates = {part['metadata']['name']: part['spec'].get('jobTemplate', part)['spec']['template']
                     for part in parts if part['kind'] in ('StatefulSet', 'Deployment', 'CronJob')}
        return parts, {name: template['spec'] for name, template in templates.items()}

    def variables(pod):
        return {each['name']: each.get('value') for each in pod['containers'][0]['env']}

    folder = shutil.copytree(FOLDER, directory / 'with-tls')
    plain = (folder / 'kustomization.yaml').read_text().replace('  # - ', '  - ')
    pods = render(plain)[1]
    assert 'tls' in variables(pods['shoal'])['SHOAL_ACCEPT'].split(',')
    assert '--accept tls' in ' '.join(pods['shoal-gateway']['containers'][0]['command'])

    with_tls = plain.replace('# components:', 'components:')
    parts, pods = render(with_tls)
    assert variables(pods['shoal'])['SHOAL_TLS'] == 'required' and len(pods) == 4
    for name, pod in pods.items():
        container, = pod['containers']
        secret, = [volume['secret'] for volume in pod['volumes'] if volume['name'] == 'tls']
        assert {'name': 'tls', 'mountPath': '/etc/shoal/tls', 'readOnly': True} in container['volumeMounts']
        assert '/etc/shoal/tls/ca.crt' in str(container)
        if name in ('shoal', 'shoal-gateway'):
            assert '/etc/shoal/tls/tls.key' in str(container) and secret['defaultMode'] == 0o440
        else:
            assert variables(pod)['SHOAL_NODES'].startswith('shoals://')
            assert [item['key'] for item in secret['items']] == ['ca.crt']
    assert [part['spec']['podMetricsEndpoints'][0]['scheme'] for part in parts
            if part['kind'] == 'PodMonitor'] == ['https'] * 2
    render(with_tls.replace('  - pod-monitor.yaml', ''))
    kubectl(plane, 'apply', '-k', folder, '--validate=strict', '--dry-run=server')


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
        check_tls_reaches_every_part(plane, cluster.directory)
        kubectl(plane, 'apply', '-k', FOLDER, '--validate=strict')
        wait_until('there are three pods', lambda: sorted(pods()) == NAMES, START_S)
        check_optional_parts(plane, cluster.directory)
        old = pods()
        for name in NAMES:
            report(name, name != 'shoal-0')
        wait_ready(2)
        wait_until('the policy is in force', is_in_force)
        plane.call('DELETE', f'{PODS}/shoal-2?dryRun=All')  # people may

        warnings_of(plane, 'rollout', 'restart', 'statefulset/shoal')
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


class Site:
    """Stands in for the kubelets of four pods, whose nodes are plain processes."""

    def __init__(self, cluster, plane):
        self.plane, self.home = plane, cluster.directory
        self.nodes = start_with_admin(cluster, [*NAMES, 'shoal-3'], **{**FAST, 'give_up_after': '1 h'})
        (self.home / 'ops.token').write_text(shoald('--make-token', 'ops', '--allow', 'admin').stderr)
        (self.home / 'kubectl').write_text(KUBECTL.format(kubectl=plane.programs['kubectl'], shoal=SHOAL))
        (self.home / 'kubectl').chmod(0o755)
        for number in range(5):
            plane.add_machine(f'machine{number}', 'a')
        kubectl(plane, 'apply', '-k', FOLDER)
        plane.call('PATCH', SET, {'spec': {'replicas': 4}})
        wait_recovered(self.nodes)
        for node in self.nodes:
            (self.home / f'{node.name}.address').write_text(node.address)
            self.place(node, f'machine{node.name[-1]}')
            self.probe(node)

    def pod(self, node):
        return self.plane.call('GET', f'{PODS}/{node.name}')

    def place(self, node, machine):
        wait_until('the pod has a machine', lambda: self.plane.call('POST', f'{PODS}/{node.name}/binding', {
            'metadata': {'name': node.name}, 'target': {'name': machine}}), START_S)

    def report(self, node, ready):
        self.plane.call('PATCH', f'{PODS}/{node.name}/status', {'status': {
            'phase': 'Running', 'conditions': [{'type': 'Ready', 'status': str(ready)}]}})

    def probe(self, node):
        container = self.pod(node)['spec']['containers'][0]
        for probe in 'startupProbe', 'readinessProbe':
            wait_until(probe, lambda: ask(node, container[probe]['httpGet']['path'])[0] == 200)
        self.report(node, True)

    def stopping(self):
        """The pods of running nodes that were told to stop."""
        return [node for node in self.nodes
                if node.running() and 'deletionTimestamp' in self.pod(node)['metadata']]

    def expect_restart(self, node, machine):
        assert wait_until('a pod is deleted', self.stopping, PATIENCE_S) == [node]
        assert 'restoring' not in ask(node, '/caught-up')[1]
        node.stop()
        self.plane.call('DELETE', f'{PODS}/{node.name}?gracePeriodSeconds=0')
        self.place(node, machine)
        node.start()
        wait_until('it serves', node.serves)
        assert not self.stopping()
        self.probe(node)

    def reload(self, **settings):
        for node in self.nodes[:3]:
            node.settings.update(settings)
            node.write_config()
            node.call('reload')

    @contextlib.contextmanager
    def restart_pods(self, *arguments):
        variables = {**self.plane.variables, 'PATH': f'{self.home}:{os.environ["PATH"]}'}
        with open(self.home / 'ops.token') as token, open(self.home / 'said', 'w') as said:
            script = subprocess.Popen([FOLDER / 'restart-pods', *arguments], env=variables, stdin=token,
                                      stdout=said)
        try:
            yield
            assert script.wait(SLOW_S) == 0
        finally:
            script.kill()
            script.wait()
            print((self.home / 'said').read_text())

    def expect_words(self, words):
        wait_until(f'the script says "{words}"', lambda: words in (self.home / 'said').read_text())
        assert not self.stopping()


def test_one_command_updates_and_drains_without_a_pod_that_was_given_up(cluster):
    if not shutil.which('jq'):
        raise not_installed('jq not found')
    with control_plane(cluster) as plane:
        site = Site(cluster, plane)
        *others, victim = site.nodes
        values = {f'k{number}': random.randbytes(4000) for number in range(200)}
        for key, value in values.items():
            victim.call('put', 'b', key, value, {'w': 3, 'pw': 3})
        with site.restart_pods():
            site.expect_words('Kubernetes goes on by itself')
        victim.kill()
        site.report(victim, False)
        wait_until('the update names the command', lambda: '`./restart-pods <ops.token`' in warnings_of(
            plane, 'set', 'image', 'statefulset/shoal', 'shoald=shoal:2', '--dry-run=server'))
        warnings_of(plane, 'set', 'image', 'statefulset/shoal', 'shoald=shoal:2')
        wait_until('the update hangs at that pod', lambda: site.pod(victim)['metadata'].get(
            'deletionTimestamp'))

        with site.restart_pods():
            site.expect_words('shoal-3 is not ready, and Shoal has not given it up')
            site.reload(repair_bytes_per_second='2 KiB', give_up_after='1 s')
            wait_given_up(victim, others)
            site.expect_words('Shoal is restoring')
            site.reload(repair_bytes_per_second='100 MiB', give_up_after='1 h')
            for node in reversed(others):
                site.expect_restart(node, f'machine{node.name[-1]}')
            site.expect_words('The update is done, except for shoal-3.')
        assert {site.pod(node)['spec']['containers'][0]['image'] for node in others} == {'shoal:2'}

        said = warnings_of(plane, 'drain', 'machine1', '--timeout=4s')
        assert 'disruption budget' in said and '`./restart-pods shoal-1 <ops.token`' in said, said
        site.report(others[0], False)
        with site.restart_pods('shoal-1'):
            site.expect_words('fewer than three pods are ready')
            plane.call('DELETE', f'{PODS}/shoal-3?gracePeriodSeconds=0')
            site.probe(others[0])
            site.expect_words('shoal-3 has no machine')
            site.place(victim, 'machine3')
            site.expect_restart(others[1], 'machine4')
        assert 'drained' in kubectl(plane, 'drain', 'machine1')
        for key, value in values.items():
            assert others[1].call('get', 'b', key)['values'] == [value]
