# SPDX-License-Identifier: Apache-2.0
"""deploy/kubernetes with a real control plane and pods in Docker. The commands are read from
deploy/kubernetes/README.md, and run in a copy of that folder.

    tests/run kubernetes

It builds an image, unless TESTS_IMAGE names one. Each test goes on where the one before it ended. They
are skipped without root, the programs of Kubernetes or a Docker engine; TESTS_ENGINE=install starts an
engine."""
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time

import pytest

from harness.cluster import ANSWER_S, SHOALD, Client, Node, refused, wait_delivered, wait_until, wait_whole
from harness.control_plane import ApiError, ControlPlane, find_programs
from harness.engine import ROOT, Missing, engine_or_skip, run, skipped_if_missing
from harness.pods import NETWORK, Runner
from harness.writers import Writer, check_present

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

FOLDER = ROOT / 'deploy/kubernetes'
IMAGE, NEXT_IMAGE = 'registry.example/shoal:1', 'registry.example/shoal:2'
FIRST = ['shoal-0', 'shoal-1', 'shoal-2']
MACHINES = 'aaaabbcc'  # their zones
STEP_S = 240
# A restarted pod needs some seconds for these keys, so an update that does not wait is noticed.
SLOW_REPAIR = 'repair_bytes_per_second = 256 KiB\n'
MISSED_KEYS, MISSED_VALUE = 1000, b'v' * 1500
KUBECTL = '''#!/bin/sh
if [ "$3" = exec ]; then pod=$5; shift 6; exec docker exec -i {network}-"$pod" "$@"; fi
exec {kubectl} --warnings-as-errors "$@"
'''


class Member(Node):
    """The node in the pods of one name, at the port that is published for them."""
    authority = None  # a context for TLS

    def __init__(self, runner, name):  # pylint: disable=super-init-not-called
        self.name = name
        self.client_port = runner.port(name, 'client')

    def running(self):
        return True

    def connect_without_token(self, timeout=ANSWER_S):
        client = Client(self.client_port, timeout)
        client.socket = self.authority.wrap_socket(client.socket, server_hostname='shoal.shoal.svc')
        return client

    def connect(self, timeout=ANSWER_S):
        client = self.connect_without_token(timeout)
        client.call('hello', {'token': self.token})
        return client

    def call(self, method, *params):
        """A connection of its own, because pods restart and several threads ask."""
        with self.connect() as client:
            return client.call(method, *params)


class SteadyWriter(Writer):
    """Leaves processor time for the control plane, and keeps the data small."""

    def call(self, *request):
        time.sleep(0.02)
        return super().call(*request)


class Site:
    """What the tests share."""

    def __init__(self, plane, runner, directory):
        self.plane, self.runner = plane, runner
        self.folder = shutil.copytree(FOLDER, directory / 'kubernetes',
                                      ignore=shutil.ignore_patterns('*.key', '*.crt', 'clients', '*.token'))
        pods = self.folder / 'statefulset.yaml'  # Their volumes lie in /tmp, which may be in memory.
        pods.write_text(pods.read_text().replace('"seeds,tls"', '"seeds,tls,lasting_store"'))
        self.programs = directory / 'bin'
        self.programs.mkdir()
        (self.programs / 'shoald').symlink_to(os.path.abspath(SHOALD))
        (self.programs / 'kubectl').write_text(
            KUBECTL.format(network=NETWORK, kubectl=shlex.quote(plane.programs['kubectl'])))
        (self.programs / 'kubectl').chmod(0o755)
        self.writers = []
        self.sections_run = set()

    def shell(self, script):
        """Returns the output. A fault of a pod ends the script early."""
        variables = {**os.environ, **self.plane.variables, 'PATH': f'{self.programs}:{os.environ["PATH"]}'}
        with tempfile.TemporaryFile('w+') as output:
            process = subprocess.Popen(['bash', '-exo', 'pipefail', '-c', script], cwd=self.folder,
                                       env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                       start_new_session=True)
            try:
                with contextlib.suppress(AssertionError):
                    self.wait('the commands have ended', lambda: process.poll() is not None)
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
            output.seek(0)
            said = output.read()
        assert process.wait() == 0, said
        return said

    def follow(self, heading):
        self.sections_run.add(heading)
        return self.shell(sections()[heading])

    def wait(self, what, condition):
        def checked():
            assert not self.runner.faults, 'a pod has failed'
            return condition()
        return wait_until(what, checked, STEP_S)

    def members(self, count=3):
        return [Member(self.runner, f'shoal-{number}') for number in range(count)]

    def wait_whole(self, count=3):
        """Until just these pods are members, and the client Service leads to all of them."""
        members = self.members(count)
        self.wait('all pods are in the Service', lambda: {
            endpoint['addresses'][0] for service, endpoint in self.runner.endpoints() if service == 'shoal'
        } == {self.runner.pods[member.name].ip for member in members})
        wait_whole(members)
        for member in members:
            names = [each['name'] for each in member.call('layout')['members'] if not each['removed']]
            assert sorted(names) == [each.name for each in members], names
        return members

    def zones(self):
        return {member['name']: member['zone'] for member in self.members()[0].call('layout')['members']}

    def add_setting(self, line):
        with open(self.folder / 'shoald.conf', 'a') as file:
            file.write(line)

    @contextlib.contextmanager
    def writing(self, count=3):
        """Afterwards `count` pods are members, and have every write that was ever acknowledged."""
        writers = [SteadyWriter(self.members(), len(self.writers) + number) for number in range(2)]
        self.writers += writers
        for writer in writers:
            writer.start()
        try:
            self.wait('the writers write', lambda: all(writer.acked or writer.fault for writer in writers))
            yield
        finally:
            for writer in writers:
                writer.over = True
                writer.join()
        for writer in writers:
            assert writer.fault is None, writer.fault
        self.check_nothing_lost(count)

    def check_nothing_lost(self, count=3):
        members = self.wait_whole(count)
        wait_delivered(members)
        print(f'# {check_present(members, self.writers, {"r": "quorum"})} acknowledged writes')


def sections():
    """The commands under each heading of the manual."""
    parts = re.findall(r'^## (.*?)\n(.*?)(?=^## |\Z)', (FOLDER / 'README.md').read_text(), re.M | re.S)
    return {heading: '\n'.join(re.findall(r'^    (.*)', text, re.M)) for heading, text in parts}


@pytest.fixture(scope='module')
def running_site():
    for variable in [name for name in os.environ if name.startswith(('SHOAL_', 'KUBE'))]:
        del os.environ[variable]
    os.umask(0o022)
    with contextlib.ExitStack() as stack:
        with skipped_if_missing():
            if os.geteuid() != 0:
                raise Missing('only root can give files to the group of a pod')
            programs = find_programs()
        stack.enter_context(engine_or_skip())
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix='shoal-kubernetes-')))
        if given := os.environ.get('TESTS_IMAGE'):
            run('docker', 'tag', given, IMAGE)
        else:
            run('docker', 'build', '-f', ROOT / 'deploy/Dockerfile', '--build-arg=BUILD_PGO=no', '-t', IMAGE,
                ROOT, timeout=1800)
        stack.callback(run, 'docker', 'rmi', IMAGE, NEXT_IMAGE, check=False)
        plane = stack.enter_context(ControlPlane(directory, programs))
        print(f'Kubernetes {plane.call("GET", "/version")["gitVersion"]}')
        for number, zone in enumerate(MACHINES):
            plane.add_machine(f'machine{number}', zone)
        yield Site(plane, stack.enter_context(Runner(plane, directory, 'shoal')), directory)


@pytest.fixture
def site(running_site):
    yield running_site
    for pod in running_site.runner.pods.values():
        print(f'--- {pod.name}, the end of its log:', *pod.log().splitlines()[-12:], sep='\n')
    assert not running_site.runner.faults


def test_three_pods_form_one_cluster(site):
    site.add_setting(SLOW_REPAIR)
    site.follow('Installing')
    Member.token = (site.folder / 'app.token').read_text().split()[-1]
    Member.authority = ssl.create_default_context(cafile=site.folder / 'ca.crt')
    for member in site.wait_whole():
        assert member.status()['memory_max'] == 768 << 20
    site.shell('kubectl apply -k . --validate=strict --dry-run=server')


def test_the_pods_are_in_three_zones_and_know_them(site):
    placed = {name: site.runner.zone_of(pod.spec['nodeName']) for name, pod in site.runner.pods.items()}
    assert sorted(placed.values()) == ['a', 'b', 'c'], placed
    assert site.zones() == placed, site.zones()
    site.follow('Zones')
    assert site.zones() == dict(zip(FIRST, 'abc')), site.zones()


def test_clients_need_tls_and_a_token_and_learn_names_that_resolve(site):
    member = site.members()[0]
    with Client(member.client_port) as client:
        refused('refused', 'TLS', client.call, 'ping')
    with member.connect_without_token() as client:
        refused('unauthorized', 'token', client.call, 'ping')
    addresses = sorted(owner['address'] for owner in member.call('locate', 'bucket', 'key')['owners'])
    assert addresses == [f'{name}.shoal-nodes.shoal.svc:7401' for name in FIRST], addresses
    for address in 'shoal.shoal.svc:7401', *addresses:
        site.shell('kubectl -n shoal exec -i shoal-0 -- shoal put bucket key value --w all '
                   f'--node {address} <app.token')


def test_a_rolling_update_under_load_waits_until_each_node_has_caught_up(site):
    members = site.members()
    needed, stopped = {}, []  # the keys that each restarted node must have

    def write_what_it_misses(pod):
        other = next(member for member in members if member.name != pod.name)
        with other.connect() as client:
            for number in range(MISSED_KEYS):
                client.call('put', 'missed', f'{pod.name}-{number}', MISSED_VALUE)
        needed[pod.name] = other.status()['keys']

    def check_the_others(pod):
        stopped.append(pod.name)
        for member in members:
            keys = member.status()['keys']
            assert keys >= needed.get(member.name, 0), f'{pod.name} stops, but {member.name} has {keys} keys'

    site.add_setting('slow_request = 2 s\n')
    with site.writing(), site.runner.hooks(write_what_it_misses, check_the_others):
        site.follow('Updates')
    assert stopped == FIRST[::-1], stopped
    site.shell('kubectl -n shoal exec -i shoal-0 -- shoal drop missed <ops.token')


def test_an_upgrade_restarts_each_pod_once(site):
    stopped = []
    run('docker', 'tag', IMAGE, NEXT_IMAGE)
    with site.writing(), site.runner.hooks(before_stop=lambda pod: stopped.append(pod.name)):
        site.follow('Upgrading')
    assert stopped == FIRST[::-1], stopped
    assert {pod.spec['containers'][0]['image'] for pod in site.runner.pods.values()} == {NEXT_IMAGE}


def test_all_pods_stop_before_one_starts_for_an_upgrade_from_an_old_release(site):
    events = []
    with site.runner.hooks(lambda _: events.append('start'), lambda _: events.append('stop')):
        site.follow('Upgrading from a release before 0.15')
    assert events == ['stop'] * 3 + ['start'] * 3, events
    site.check_nothing_lost()


def test_only_one_pod_is_evicted_at_a_time(site):
    def evict(name, query=''):
        try:
            return site.plane.call('POST', f'{site.runner.api}/pods/{name}/eviction{query}', {
                'apiVersion': 'policy/v1', 'kind': 'Eviction', 'metadata': {'name': name}})
        except ApiError as error:
            assert error.status == 429 and 'disruption budget' in str(error), error
            return None

    old = site.runner.pods['shoal-2']
    site.wait('the first is evicted', lambda: evict('shoal-2'))
    assert not evict('shoal-1')
    site.wait('the second may be evicted', lambda: evict('shoal-1', '?dryRun=All'))
    assert site.runner.pods['shoal-2'] is not old
    site.wait_whole()


def restart_all(site, crash):
    """No pod starts before all have stopped, and DNS has only the old addresses until all run."""
    runner = site.runner
    old = [runner.pods[name] for name in FIRST]
    all_stopped = threading.Barrier(len(old))
    runner.dns_is_stale = True
    for pod in old if crash else []:
        pod.kill()
    with runner.hooks(before_start=lambda _: all_stopped.wait(STEP_S)):
        site.shell('kubectl -n shoal delete pods --all --wait=false')  # it can hang if a name returns
        site.wait('all run again', lambda: all(runner.pods[pod.name] is not pod for pod in old) and all(
            member.status()['waiting_for'] for member in site.members()))
    runner.dns_is_stale = False
    assert not {pod.ip for pod in old} & {runner.pods[name].ip for name in FIRST}
    site.check_nothing_lost()


def test_pods_that_all_restart_at_new_addresses_find_each_other(site):
    restart_all(site, crash=False)


def test_so_do_pods_that_all_crashed(site):
    restart_all(site, crash=True)


def test_two_new_pods_join_by_themselves(site):
    with site.writing(5):
        site.follow('Scaling up')
        assert all(member.status()['keys'] > 0 for member in site.members(5))


def test_pods_that_were_stopped_without_a_removal_come_back(site):
    site.shell('kubectl -n shoal scale statefulset/shoal --replicas=4\n'
               'kubectl -n shoal wait pod/shoal-4 --for=delete --timeout=2m')
    site.follow('Scaling up')
    site.check_nothing_lost(5)


def test_scaling_down_loses_nothing(site):
    with site.writing():
        site.follow('Scaling down')
    claims = site.plane.items(f'{site.runner.api}/persistentvolumeclaims')
    assert [claim['metadata']['name'] for claim in claims] == [f'data-{name}' for name in FIRST]


def test_a_lost_volume_is_replaced(site):
    old = site.members()[1].status()['store_id']
    with site.writing():
        site.runner.pods['shoal-1'].kill()
        site.follow('A lost volume')
    first, replaced, _ = site.members()
    assert replaced.status()['store_id'] != old
    site.wait('it has all keys', lambda: replaced.status()['keys'] == first.status()['keys'])


def test_a_revoked_token_stops_working(site):
    site.shell("sed -i '/^app /d' clients")
    site.follow('Changing tokens or keys')
    for member in site.members():
        refused('unauthorized', 'token', member.call, 'ping')
    Member.token = (site.folder / 'ops.token').read_text().split()[-1]


def test_one_new_pod_joins_under_the_name_of_a_removed_one(site):
    with site.writing(4):
        site.shell(sections()['Scaling up'].replace('count: 5', 'count: 4'))


def test_every_command_of_the_manual_has_run(site):
    assert {heading for heading, commands in sections().items() if commands} == {
        'The image', *site.sections_run}
