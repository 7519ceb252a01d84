# SPDX-License-Identifier: Apache-2.0
"""Stands in for the kubelet, DNS and a storage driver: runs the scheduled pods of one namespace as
Docker containers, probes them, and reports their state to the API server. A pod with a field that is
not known here fails the test, so that nothing in a manifest is silently left out."""
import base64
import contextlib
import http.client
import ipaddress
import json
import os
import re
import subprocess
import threading
import time
import traceback

from harness.cluster import free_port
from harness.control_plane import ZONE, ApiError
from harness.engine import run

NETWORK = 'shoal-test-pods'
STEP_S = 0.2
HOSTS_BYTES = 4096
# These are followed here, are for the control plane, or have no effect on the process.
POD_FIELDS = set('''containers volumes securityContext hostname terminationGracePeriodSeconds restartPolicy
    enableServiceLinks automountServiceAccountToken dnsPolicy subdomain affinity topologySpreadConstraints
    nodeName schedulerName serviceAccount serviceAccountName tolerations priority preemptionPolicy'''.split())
CONTAINER_FIELDS = set('''image command env ports resources securityContext volumeMounts lifecycle
    startupProbe readinessProbe livenessProbe name imagePullPolicy terminationMessagePath
    terminationMessagePolicy'''.split())


def variables_of(pod, ip):
    metadata, found = pod['metadata'], {}
    fields = {'metadata.name': metadata['name'], 'metadata.namespace': metadata['namespace'],
              'status.podIP': ip, f"metadata.labels['{ZONE}']": metadata['labels'].get(ZONE, '')}
    for variable in pod['spec']['containers'][0]['env']:
        found[variable['name']] = (
            fields[variable['valueFrom']['fieldRef']['fieldPath']] if 'valueFrom' in variable else
            re.sub(r'\$\((\w+)\)', lambda match: found.get(match[1], match[0]), variable['value']))
    return found


def confinement_of(spec):
    """Docker's options for the security contexts and the limits. Its seccomp profile is the default."""
    container, = spec['containers']
    assert set(spec) <= POD_FIELDS and set(container) <= CONTAINER_FIELDS, (set(spec), set(container))
    assert not spec['enableServiceLinks'] and not spec['automountServiceAccountToken']
    context = {**spec['securityContext'], **container['securityContext']}
    assert context['seccompProfile'] == {'type': 'RuntimeDefault'}
    limits = container['resources']['limits']
    memory = limits['memory'].removesuffix('i')
    return [f'--user={context["runAsUser"]}:{context["runAsGroup"]}', f'--group-add={context["fsGroup"]}',
            f'--read-only={context["readOnlyRootFilesystem"]}',
            f'--security-opt=no-new-privileges:{not context["allowPrivilegeEscalation"]}',
            *(f'--cap-drop={name}' for name in context['capabilities']['drop']),
            f'--cpus={min(float(limits["cpu"]), os.cpu_count())}', f'--memory={memory}',
            f'--memory-swap={memory}']


def project(directory, files, mode, group):
    """A Secret or a ConfigMap as a kubelet lays it out: root's files behind symbolic links."""
    (directory / '..data').mkdir(parents=True)
    for name, content in files.items():
        path = directory / '..data' / name
        path.write_bytes(content)
        os.chown(path, 0, group)
        path.chmod(mode | 0o440)
        (directory / name).symlink_to(f'..data/{name}')
    return directory


def no_hook(_pod):
    pass


class Probe:
    def __init__(self, spec, port):
        self.spec, self.port = spec, port
        self.due = time.monotonic() + spec.get('initialDelaySeconds', 0)
        self.failures = 0
        self.passes = False

    def step(self):
        if time.monotonic() < self.due:
            return
        self.due = time.monotonic() + self.spec['periodSeconds']
        connection = http.client.HTTPConnection('127.0.0.1', self.port, self.spec['timeoutSeconds'])
        self.failures += 1
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request('GET', self.spec['httpGet']['path'])
            if connection.getresponse().status < 400:
                self.failures, self.passes = 0, True
        self.passes &= not self.gave_up()

    def gave_up(self):
        return self.failures >= self.spec['failureThreshold']


class Pod(threading.Thread):
    """One pod, from its scheduling to its deletion. Only kill() may end its container early."""

    def __init__(self, runner, pod):
        super().__init__(daemon=True)
        self.runner, self.pod, self.spec = runner, pod, pod['spec']
        self.name, self.uid = pod['metadata']['name'], pod['metadata']['uid']
        self.container, = self.spec['containers']
        self.path = f'{runner.api}/pods/{self.name}'
        self.ip = str(next(runner.addresses))
        self.directory = runner.directory / self.uid
        self.directory.mkdir()
        self.deleted = threading.Event()
        self.process = None
        self.killed = self.ready = False

    def run(self):
        with self.runner.guarded():
            self.runner.before_start(self)
            self._start()
            self._probe()
            self.runner.before_stop(self)
            self._stop()
            self.runner.plane.call('DELETE', self.path,
                                   {'gracePeriodSeconds': 0, 'preconditions': {'uid': self.uid}})

    def kill(self):
        """Like a machine that fails: the container stays down."""
        self.killed = True
        run('docker', 'kill', f'{NETWORK}-{self.name}')

    def log(self):
        path = self.directory / 'log'
        return path.read_text(errors='replace') if path.exists() else ''

    def _volume(self, volume):
        get, api = self.runner.plane.call, self.runner.api
        group = self.spec['securityContext']['fsGroup']
        if source := volume.get('secret'):
            data = get('GET', f'{api}/secrets/{source["secretName"]}')['data']
            items = source.get('items') or [{'key': key, 'path': key} for key in data]
            files = {item['path']: base64.b64decode(data[item['key']]) for item in items}
        elif source := volume.get('configMap'):
            data = get('GET', f'{api}/configmaps/{source["name"]}')['data']
            files = {name: text.encode() for name, text in data.items()}
        else:
            claim = get('GET', f'{api}/persistentvolumeclaims/{volume["persistentVolumeClaim"]["claimName"]}')
            directory = self.runner.directory / claim['spec']['volumeName']
            for path in directory, directory / 'lost+found':
                path.mkdir(exist_ok=True)
                os.chown(path, 0, group)
                path.chmod(0o2775)
            return directory
        return project(self.directory / volume['name'], files, source['defaultMode'], group)

    def _start(self):
        volumes = {volume['name']: self._volume(volume) for volume in self.spec['volumes']}
        ports = {port['name']: port['containerPort'] for port in self.container['ports']}
        command = [
            'docker', 'run', '--rm', '--pull=never', f'--name={NETWORK}-{self.name}', f'--network={NETWORK}',
            f'--ip={self.ip}', f'--hostname={self.spec["hostname"]}', *confinement_of(self.spec),
            *(f'--env={name}={value}' for name, value in variables_of(self.pod, self.ip).items()),
            *(f'--publish=127.0.0.1:{self.runner.port(self.name, name)}:{ports[name]}'
              for name in ('client', 'admin')),
            *(f'--volume={volumes[mount["name"]]}:{mount["mountPath"]}:'
              f'{"ro" if mount.get("readOnly") else "rw"}' for mount in self.container['volumeMounts']),
            *(f'--volume={self.runner.directory / name}:/etc/{name}:ro'
              for name in ('hosts', 'host.conf', 'resolv.conf')),
            f'--entrypoint={self.container["command"][0]}', self.container['image'],
            *self.container['command'][1:]]
        with open(self.directory / 'log', 'wb') as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while not self.log():
            time.sleep(STEP_S)
        self._report(False)

    def _report(self, ready):
        self.runner.plane.call('PATCH', f'{self.path}/status', {'status': {
            'phase': 'Running', 'podIP': self.ip, 'podIPs': [{'ip': self.ip}],
            'conditions': [{'type': 'Ready', 'status': str(ready),
                            'lastTransitionTime': time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}]}})
        self.ready = ready

    def _probe(self):
        startup, readiness, liveness = (
            Probe(spec, self.runner.port(self.name, spec['httpGet']['port']))
            for spec in (self.container[f'{kind}Probe'] for kind in ('startup', 'readiness', 'liveness')))
        while not self.deleted.wait(STEP_S):
            if not self.killed:
                for probe in (readiness, liveness) if startup.passes else (startup,):
                    probe.step()
            failed = self.process.poll() is not None or startup.gave_up() or liveness.gave_up()
            assert self.killed or not failed, f'a kubelet would restart {self.name}'
            if self.ready != (readiness.passes and not self.killed):
                self._report(not self.ready)

    def _stop(self):
        if not self.killed:
            pause = self.container['lifecycle']['preStop']['sleep']['seconds']
            time.sleep(pause)
            run('docker', 'stop', '-t', self.spec['terminationGracePeriodSeconds'] - pause,
                f'{NETWORK}-{self.name}')
        code = self.process.wait()
        assert self.killed or code == 0, f'{self.name} stopped with {code}'


class Runner(threading.Thread):
    """Use as a context."""

    def __init__(self, plane, directory, namespace):
        super().__init__(daemon=True)
        self.plane, self.directory, self.namespace = plane, directory, namespace
        self.api = f'/api/v1/namespaces/{namespace}'
        self.before_start = self.before_stop = no_hook
        self.dns_is_stale = False
        self.pods = {}  # the latest of each name
        self.faults = []
        self.over = threading.Event()
        self._ports = {}
        self._lock = threading.Lock()

    def __enter__(self):
        # Docker chooses a free subnet, but gives fixed addresses only in one that was named.
        run('docker', 'network', 'create', NETWORK)
        subnet = json.loads(run('docker', 'network', 'inspect', NETWORK).stdout)[0]['IPAM']['Config'][0]
        run('docker', 'network', 'rm', NETWORK)
        run('docker', 'network', 'create', f'--subnet={subnet["Subnet"]}', NETWORK)
        self.addresses = ipaddress.ip_network(subnet['Subnet']).hosts()  # none is used twice
        next(self.addresses)  # the gateway
        # Names come from `hosts` alone: nothing listens at this name server.
        (self.directory / 'resolv.conf').write_text('nameserver 127.0.0.1\n')
        (self.directory / 'host.conf').write_text('multi on\n')
        (self.directory / 'hosts').touch()
        self.plane.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
            'metadata': {'name': 'test',
                         'annotations': {'storageclass.kubernetes.io/is-default-class': 'true'}},
            'provisioner': 'shoal.test/directory', 'volumeBindingMode': 'WaitForFirstConsumer'})
        self.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.join()
        run('docker', 'rm', '-f', *(f'{NETWORK}-{name}' for name in self.pods), check=False)
        run('docker', 'network', 'rm', NETWORK, check=False)

    def port(self, pod, name):
        """Where a named port of the pods of this name is published on loopback."""
        with self._lock:
            if (pod, name) not in self._ports:
                self._ports[pod, name] = free_port()
            return self._ports[pod, name]

    @contextlib.contextmanager
    def hooks(self, before_start=no_hook, before_stop=no_hook):
        """Each is called with the pod, on its thread."""
        self.before_start, self.before_stop = before_start, before_stop
        try:
            yield
        finally:
            self.before_start = self.before_stop = no_hook

    @contextlib.contextmanager
    def guarded(self):
        try:
            yield
        except Exception:  # pylint: disable=broad-except
            self.faults.append(traceback.format_exc())

    def run(self):
        with self.guarded():
            while not self.over.wait(STEP_S):
                self._make_volumes()
                self._follow_pods()
                if not self.dns_is_stale:
                    self._publish_names()

    def _follow_pods(self):
        for pod in self.plane.items(f'{self.api}/pods'):
            metadata = pod['metadata']
            known = self.pods.get(metadata['name'])
            if known and known.uid == metadata['uid']:
                if 'deletionTimestamp' in metadata:
                    known.deleted.set()
            elif pod['spec'].get('nodeName'):
                self.pods[metadata['name']] = Pod(self, pod)
                self.pods[metadata['name']].start()

    def zone_of(self, machine):
        return self.plane.call('GET', f'/api/v1/nodes/{machine}')['metadata']['labels'][ZONE]

    def _make_volumes(self):
        """Each stays in the zone of the machine that the scheduler chose first."""
        for claim in self.plane.items(f'{self.api}/persistentvolumeclaims'):
            metadata, spec = claim['metadata'], claim['spec']
            machine = metadata.get('annotations', {}).get('volume.kubernetes.io/selected-node')
            if not machine or 'volumeName' in spec:
                continue
            name = f'volume-{metadata["uid"]}'
            in_zone = {'key': ZONE, 'operator': 'In', 'values': [self.zone_of(machine)]}
            try:
                self.plane.call('POST', '/api/v1/persistentvolumes', {'metadata': {'name': name}, 'spec': {
                    'claimRef': {key: metadata[key] for key in ('namespace', 'name', 'uid')},
                    'capacity': spec['resources']['requests'], 'accessModes': spec['accessModes'],
                    'storageClassName': spec['storageClassName'],
                    'hostPath': {'path': str(self.directory / name)},
                    'nodeAffinity': {'required': {'nodeSelectorTerms': [{'matchExpressions': [in_zone]}]}}}})
            except ApiError as error:
                assert error.status == 409, error  # it exists, and is not bound yet

    def endpoints(self):
        """(service, endpoint) for each endpoint that Kubernetes publishes."""
        for part in self.plane.items(f'/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices'):
            for endpoint in part['endpoints'] or []:
                if endpoint['conditions']['ready']:
                    yield part['metadata']['labels']['kubernetes.io/service-name'], endpoint

    def _publish_names(self):
        """The name of a Service leads straight to its pods, as there is no kube-proxy."""
        lines = []
        for service, endpoint in self.endpoints():
            names = [service] + ([f'{endpoint["hostname"]}.{service}'] if 'hostname' in endpoint else [])
            lines += [f'{endpoint["addresses"][0]} {name} {name}.{self.namespace}.svc\n' for name in names]
        with open(self.directory / 'hosts', 'r+') as hosts:  # in place, because the file is mounted
            hosts.write(''.join(lines).ljust(HOSTS_BYTES, '\n'))
