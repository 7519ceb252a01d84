# SPDX-License-Identifier: Apache-2.0
"""A Kubernetes control plane on loopback: etcd, the API server, the controller manager and the
scheduler. Its programs know only the kubeconfig that is made here. There is no kubelet, and the Node
objects have no address."""
import ctypes
import http.client
import json
import os
import secrets
import shutil
import signal
import ssl
import subprocess

from harness.cluster import PR_SET_PDEATHSIG, free_port, wait_until
from harness.engine import Missing, run

PROGRAMS = 'etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl', 'openssl'
CONTROLLERS = ('statefulset,disruption,endpointslice,garbagecollector,serviceaccount,'
               'persistentvolume-binder,pvc-protection')
CONTROLLER = 'system:serviceaccount:kube-system:statefulset-controller'  # as policies know it
ZONE = 'topology.kubernetes.io/zone'
START_S = 180

_prctl = ctypes.CDLL(None).prctl


class ApiError(OSError):
    def __init__(self, status, text):
        self.status = status
        super().__init__(f'{status}: {text}')


def find_programs():
    found = {name: shutil.which(name) for name in PROGRAMS}
    if missing := [name for name, path in found.items() if not path]:
        raise Missing(f'{", ".join(missing)} not found; conda-forge has etcd, kubernetes-server, '
                      'kubernetes-client and openssl: see tests/README.md, "Kubernetes"')
    return found


class ControlPlane:
    """Use as a context."""

    def __init__(self, directory, programs):
        self.directory, self.programs = directory, programs
        self.port = free_port()
        self.token, self.controller_token = secrets.token_hex(16), secrets.token_hex(16)
        self.kubeconfig = directory / 'kubeconfig'
        self.certificate = directory / 'apiserver.crt'
        self.variables = {'HOME': str(directory), 'KUBECONFIG': str(self.kubeconfig)}
        self.processes = {}

    def __enter__(self):
        try:
            self._start_api_server()
            common = f'--kubeconfig={self.directory}/controllers', '--secure-port=0', '--leader-elect=false'
            self._start('kube-controller-manager', *common, f'--controllers={CONTROLLERS}',
                        f'--flex-volume-plugin-dir={self.directory}/plugins')
            self._start('kube-scheduler', *common)
            self._wait('the controllers work', '/api/v1/namespaces/default/serviceaccounts/default')
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.processes.values():
            process.kill()
            process.wait()

    def _start(self, name, *arguments):
        with open(self.directory / f'{name}.log', 'wb') as log:
            self.processes[name] = subprocess.Popen(
                [self.programs[name], *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=self.variables, preexec_fn=lambda: _prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

    def _wait(self, what, path):
        def answers():
            for name, process in self.processes.items():
                assert process.poll() is None, (self.directory / f'{name}.log').read_text()[-2000:]
            return self.call('GET', path)
        wait_until(what, answers, START_S)

    def _start_api_server(self):
        directory, key = self.directory, self.directory / 'accounts.key'
        etcd, peers = (f'http://127.0.0.1:{free_port()}' for _ in range(2))
        run(self.programs['openssl'], 'genrsa', '-out', key, 2048)
        (directory / 'tokens').write_text(f'{self.token},test,test,system:masters\n'
                                          f'{self.controller_token},{CONTROLLER},controller,system:masters\n')
        for path, token in (self.kubeconfig, self.token), (directory / 'controllers', self.controller_token):
            path.write_text(json.dumps({
                'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'test',
                'contexts': [{'name': 'test', 'context': {'cluster': 'test', 'user': 'test'}}],
                'users': [{'name': 'test', 'user': {'token': token}}],
                'clusters': [{'name': 'test', 'cluster': {'server': f'https://127.0.0.1:{self.port}',
                                                          'certificate-authority': str(self.certificate)}}]}))
        self._start('etcd', f'--data-dir={directory}/etcd', '--unsafe-no-fsync',
                    f'--listen-client-urls={etcd}', f'--advertise-client-urls={etcd}',
                    f'--listen-peer-urls={peers}', f'--initial-advertise-peer-urls={peers}',
                    f'--initial-cluster=default={peers}')
        self._start('kube-apiserver', f'--etcd-servers={etcd}', f'--cert-dir={directory}',
                    '--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', f'--secure-port={self.port}',
                    '--endpoint-reconciler-type=none', '--service-cluster-ip-range=192.0.2.0/24',
                    f'--token-auth-file={directory}/tokens', '--authorization-mode=RBAC',
                    '--service-account-issuer=https://127.0.0.1', f'--service-account-key-file={key}',
                    f'--service-account-signing-key-file={key}',
                    '--disable-admission-plugins=TaintNodesByCondition',
                    '--feature-gates=PodTopologyLabelsAdmission=true')
        self._wait('the API server is ready', '/readyz')

    def call(self, method, path, body=None, token=None):
        context = ssl.create_default_context(cafile=os.fspath(self.certificate))
        connection = http.client.HTTPSConnection('127.0.0.1', self.port, timeout=60, context=context)
        kind = 'application/merge-patch+json' if method == 'PATCH' else 'application/json'
        try:
            connection.request(method, path, body and json.dumps(body),
                               {'Authorization': f'Bearer {token or self.token}', 'Content-Type': kind})
            answer = connection.getresponse()
            text = answer.read().decode()
        finally:
            connection.close()
        if answer.status >= 300:
            raise ApiError(answer.status, text)
        return json.loads(text) if text.startswith('{') else text

    def items(self, path):
        return self.call('GET', path)['items']

    def add_machine(self, name, zone):
        room = {'cpu': '8', 'memory': '32Gi', 'pods': '100'}
        self.call('POST', '/api/v1/nodes', {
            'metadata': {'name': name, 'labels': {'kubernetes.io/hostname': name, ZONE: zone}},
            'status': {'capacity': room, 'allocatable': room,
                       'conditions': [{'type': 'Ready', 'status': 'True'}]}})
