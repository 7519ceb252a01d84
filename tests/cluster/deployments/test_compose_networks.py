# SPDX-License-Identifier: Apache-2.0
"""The nodes of both Compose files, when users reconnect them or give them other networks and addresses.

    tests/run compose-projects

The tests need what those of test_compose.py need, and take its ports with a 1 before them."""
import json
import os
import re

import pytest
import yaml

from harness.cluster import wait_until
from harness.compose import IMAGE, LABEL, NAMES, PROJECT, SECOND_PAGE, compose_project, own_project
from harness.engine import ROOT, run
from harness.manual import snippet

pytestmark = [pytest.mark.compose_projects, pytest.mark.timeout(3600)]

SMALL, LARGE = 'compose-small.yaml', 'compose.yaml'
NETWORK = f'{PROJECT}-net_default'
THREE = NAMES[:3]


@pytest.fixture(scope='module')
def image():
    with compose_project() as project:
        if not os.environ.get('TESTS_IMAGE'):
            project.compose('build')
        yield


@pytest.fixture
def reader(image, tmp_path):
    with own_project(tmp_path, 'net') as reader:
        run('docker', 'tag', IMAGE, f'{IMAGE}-net')
        reader.environment['SHOAL_PORT_PREFIX'] = '1'
        yield reader


def start(reader, names=THREE, file=SMALL, **override):
    (reader.cwd / 'override.yaml').write_text(yaml.safe_dump({'services': {'node1': {}}, **override}))
    reader.must(f'export COMPOSE_FILE={ROOT}/deploy/{file}:override.yaml')
    reader.must(f'docker compose up -d {" ".join(names)}')


def container(name):
    return run('docker', 'ps', '-aq', '--filter', f'{LABEL}-net',
               '--filter', f'label=com.docker.compose.service={name}').stdout.strip()


def inside(name, command, check=True):
    return run('docker', 'exec', container(name), 'sh', '-c', command, check=check)


def address(name):
    return run('docker', 'inspect', '--format', '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}',
               container(name)).stdout.strip()


def wait_healed(names=THREE):
    command = 'shoal status --no-route && shoal put probes "$SHOAL_NAME" v --no-route --consistency all'
    for name in names:
        def healed():
            done = inside(name, command, check=False)
            if done.returncode or not done.stdout.startswith('Healthy'):
                raise OSError(done.stdout)  # wait_until tries again, and shows the last one
            return True
        wait_until(f'{name} reaches all nodes', healed, 120)


def swap_addresses(with_alias):
    before = {name: address(name) for name in ('node2', 'node3')}
    for name in before:
        run('docker', 'network', 'disconnect', NETWORK, container(name))
    # Free addresses are given out in order.
    for name in sorted(before, key=before.get, reverse=True):
        run('docker', 'network', 'connect', *['--alias', name] * with_alias, NETWORK, container(name))
    assert [address('node3'), address('node2')] == list(before.values())


def advertised(name):
    said = inside(name, 'shoal-start-node ${SETTINGS_DIR:+--config /settings/shoald.conf} --print-config',
                  check=False).stdout
    return re.search(r'^advertise_node = (\S+)', said, re.M)[1]


@pytest.mark.parametrize('file, names', [(SMALL, THREE), (LARGE, NAMES)], ids=['small', 'large'])
def test_running_nodes_that_swap_addresses_heal_with_or_without_their_aliases(reader, file, names):
    start(reader, names, file)
    wait_healed(names)
    inside('node1', 'shoal put fruit apple red --consistency all')
    for with_alias in True, False:
        swap_addresses(with_alias)
        wait_healed(names)
        assert inside('node1', 'shoal get fruit apple --consistency all').stdout == 'red'


@pytest.mark.parametrize('file, names', [(SMALL, THREE), (LARGE, NAMES)], ids=['small', 'large'])
def test_the_cluster_serves_and_heals_in_a_network_that_has_ipv6_too(reader, file, names):
    network = {'enable_ipv6': True, 'ipam': {'config': [{'subnet': 'fd77:5::/64'}]}}
    start(reader, ['cluster', 'gateway'], file, networks={'default': network})
    wait_healed(names)
    assert 'fd77:5:' in inside('cluster', 'getent ahosts node1').stdout
    inside('cluster', 'shoal put fruit apple red --consistency all')
    request = r'GET /readyz HTTP/1.1\r\nHost: gateway\r\nConnection: close\r\n\r\n'
    wait_until('the gateway serves', lambda: 'HTTP/1.1 200' in inside(
        'cluster', f'printf "{request}" | nc -w 3 gateway 7480', check=False).stdout)
    swap_addresses(with_alias=False)
    wait_healed(names)


def test_up_succeeds_soon_after_an_unpause(reader):
    def health():
        return json.loads(run('docker', 'inspect', container('gateway')).stdout)[0]['State']['Health']

    start(reader, ['cluster'])
    wait_until('a check waits', lambda: 'sleep 40' in run('docker', 'top', container('gateway')).stdout)
    reader.must('docker compose pause && docker compose unpause')
    wait_until('a check has passed without waiting', lambda: health()['Status'] == 'healthy', 30)
    reader.must('docker compose up -d cluster')


@pytest.mark.parametrize('network', [NETWORK, f'{PROJECT}.Renamed'])
def test_a_node_restarts_without_its_alias_while_the_name_server_is_silent(reader, network):
    # node1 is the others' name server, and ignores their questions.
    silent = {'sysctls': {'net.ipv4.ip_unprivileged_port_start': 0}}
    networks = {'default': {'name': network}}
    start(reader, ['node1'], services={'node1': silent}, networks=networks)
    run('docker', 'exec', '-d', container('node1'), 'nc', '-dklu', '53')
    start(reader, services={'node1': silent, 'node3': {'dns': address('node1')}}, networks=networks)
    wait_healed()
    for step in 'disconnect', 'connect':
        run('docker', 'network', step, network, container('node3'))
    run('docker', 'restart', container('node3'))
    wait_healed()
    owners = json.loads(inside('node1', 'shoal locate fruit apple --json').stdout)['owners']
    assert sorted(owner['address'] for owner in owners) == [f'{name}:7401' for name in THREE]


def test_nodes_that_share_only_a_second_network_meet_there(reader):
    """So do the nodes of two projects, each of which has its own network `default`."""
    networks = {'node1': ['default', 'common'], 'node2': ['other', 'common'], 'node3': ['common']}
    start(reader, services={name: {'networks': networks[name]} for name in THREE},
          networks={'common': {}, 'other': {}})
    wait_healed()
    assert advertised('node1') == 'node1:7501'


def test_a_node_in_the_network_of_a_proxy_works_as_the_manual_says(reader):
    override = snippet(SECOND_PAGE, 'yaml', '## Other networks').replace('shop_default', NETWORK)
    start(reader, **yaml.safe_load(override))
    wait_healed()


def test_addresses_that_the_user_has_chosen_stay(reader):
    (reader.cwd / 'shoald.conf').write_text('advertise_internal = mine:7401\n')
    start(reader, services={
        'node1': {'environment': {'SETTINGS_DIR': 'mine'}, 'volumes': [f'{reader.cwd}:/settings:ro']},
        'node2': {'environment': {'SHOAL_ADVERTISE_NODE': f'node2.{NETWORK}:7501'}}})
    wait_healed()
    owners = json.loads(inside('node3', 'shoal locate fruit apple --json --no-route').stdout)['owners']
    assert {owner['address'] for owner in owners} == {'mine:7401', f'node2.{NETWORK}:7401', 'node3:7401'}
    start(reader, ['node3'], services={'node3': {'extra_hosts': [f'node3:{address("node3")}']}})
    assert advertised('node3') == 'node3:7501'


def test_a_temporary_container_does_not_join_in_place_of_its_node(reader):
    start(reader, ['node1'])
    reader.must('docker compose rm -sf node1 && docker compose run -d node1')
    try:
        wait_until('it waits for the name', lambda: 'setting=advertise_node value=node1:7501' in run(
            'docker', 'logs', container('node1')).stdout, 120)
    finally:
        run('docker', 'rm', '-f', container('node1'))
