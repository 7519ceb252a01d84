# SPDX-License-Identifier: Apache-2.0
"""A new project that includes deploy/compose-small.yaml, as the manual makes it.

    tests/run compose-projects

The tests need what those of test_compose.py need, and take its ports with a 1 before them."""
import re

import pytest
import yaml

from harness.cluster import Client, shoal
from harness.compose import IMAGE, LABEL, PAGE, PROJECT, SECOND_PAGE, compose_project, own_project
from harness.engine import ROOT, compose_command, run
from harness.manual import read, snippet

pytestmark = [pytest.mark.compose_projects, pytest.mark.timeout(3600)]

TESTING_PAGE = 'deploy/manual/use/testing.md'
# The first requests need every node, and the gateway.
PASSING = """shoal put fruit apple red --consistency all
printf 'GET /v1/keys/fruit/apple HTTP/1.0\\r\\nHost: gateway\\r\\n\\r\\n' | nc gateway 7480"""


@pytest.fixture(scope='module')
def engine():
    with compose_project():
        yield


@pytest.fixture
def reader(engine, tmp_path):
    with own_project(tmp_path, 'small') as reader:
        (reader.cwd / '.vendor').mkdir()
        (reader.cwd / '.vendor/shoal').symlink_to(ROOT)
        reader.environment['SHOAL_PORT_PREFIX'] = '1'
        reader.seconds = 3000  # Shoal may be compiled.
        write_project(reader, PASSING)
        yield reader


def write_project(reader, script, included='compose-small.yaml'):
    """Shoal's own image stands for that of the application."""
    project = yaml.safe_load(snippet(TESTING_PAGE, 'yaml'))
    assert project['include'] == yaml.safe_load(snippet(PAGE, 'yaml'))['include']
    project['include'] = [project['include'][0].replace('compose-small.yaml', included)]
    del project['services']['tests']['build']
    project['services']['tests'].update(image=f'{IMAGE}-small', pull_policy='never',
                                        command=['sh', '-ec', script])
    if compose_command() == ['docker-compose']:  # It lacks `include`.
        reader.must(f'export COMPOSE_FILE={project.pop("include")[0]}:compose.yaml')
    (reader.cwd / 'compose.yaml').write_text(yaml.safe_dump(project))


def test_one_command_runs_the_tests_from_nothing_and_ends_with_their_code(reader):
    command = re.search(r'^ +(docker compose up --exit-code-from .*)', read(TESTING_PAGE), re.M)[1]
    for _ in range(3):
        assert run('docker', 'inspect', f'{IMAGE}-small', check=False).returncode
        assert '200 OK' in reader.must(command)
        reader.must('docker compose down -v')
        run('docker', 'rmi', '--no-prune', f'{IMAGE}-small')
    write_project(reader, f'{PASSING}\nexit 7')
    assert reader.type(command)[0] == 7


def test_the_host_reaches_everything_and_a_node_starts_after_a_prune(reader):
    (reader.cwd / 'shoal-settings').mkdir()
    (reader.cwd / 'shoal-settings/shoald.conf').write_text('siblings_max = 50\n')
    reader.environment['SHOAL_SETTINGS_DIR'] = str(reader.cwd / 'shoal-settings')
    reader.must('docker compose up -d cluster')
    reader.must('docker compose cp cluster:/host/shoal . && ./shoal put fruit apple red --consistency all')
    assert Client(17403).call('status')['limits']['siblings'] == 50
    assert '<title>' in reader.must('curl http://127.0.0.1:17601/')
    run('docker', 'container', 'prune', '--force', '--filter', f'{LABEL}-small')
    reader.must('docker compose stop node2')
    assert reader.must('curl http://127.0.0.1:17480/v1/keys/fruit/apple?consistency=quorum') == 'red'
    reader.must('docker compose start node2')
    assert shoal('health', '--seconds', '60', '--node', '127.0.0.1:17402').returncode == 0
    reader.must('docker compose down && docker compose up -d cluster')
    assert shoal('get', 'fruit', 'apple', '--consistency', 'all', '--node', '127.0.0.1:17402').stdout == 'red'


@pytest.mark.parametrize('included', ['compose-small.yaml', 'compose.yaml'])
def test_two_lines_in_env_change_the_defaults_of_all_buckets(reader, included):
    lines = re.findall(r'SHOAL_DEFAULT_\w+=\w+', read(PAGE))
    write_project(reader, PASSING, included)
    (reader.cwd / '.env').write_text('\n'.join(lines) + '\n')
    reader.must('docker compose --env-file .env up -d cluster')
    for port in 17401, 17402, 17403:
        with Client(port) as node:
            defaults = node.call('hello')['defaults']['options']
            assert (defaults['consistency'], defaults['dw']) == ('one', 0)


def test_up_fails_with_wrong_settings_and_succeeds_once_they_are_corrected(reader):
    reader.must('docker compose up -d cluster')
    settings = reader.cwd / 'shoald.conf'
    settings.write_text('siblings_max = many\n')
    up = 'docker compose up -d cluster'
    reader.must(f'export SHOAL_SETTINGS_DIR={reader.cwd}')
    assert reader.type(up)[0] != 0
    assert 'siblings_max' in reader.must('docker compose logs node1')
    settings.write_text('siblings_max = 50\n')
    reader.must(up)
    assert shoal('health', '--seconds', '90', '--node', '127.0.0.1:17403').returncode == 0
    assert Client(17403).call('status')['limits']['siblings'] == 50

    # A gateway that has served is not restarted for a change, even while no node runs.
    started = 'docker inspect --format {{.State.StartedAt}} $(docker compose ps -q gateway)'
    before = reader.must(started)
    reader.must('docker compose stop node1 node2 node3')
    settings.write_text('siblings_max = 60\n')
    reader.must('docker compose start node1 node2 node3')
    reader.must('docker compose exec node3 shoal health --seconds 60')
    assert reader.must(started) == before


def test_an_early_correction_does_not_restart_the_gateway_for_which_up_waits(reader):
    settings = reader.cwd / 'shoald.conf'
    settings.write_text('siblings_max = many\n')
    reader.environment['SHOAL_SETTINGS_DIR'] = str(reader.cwd)
    reader.must('docker compose up -d gateway')
    checking = 'until [ -e /dev/shm/shoal-healthy-watched ]; do sleep 0.1; done'
    reader.must(f'docker compose exec gateway sh -c "{checking}"')
    settings.write_text('siblings_max = 50\n')
    reader.must('docker compose up -d cluster')
    restarts = reader.must('docker inspect --format {{.RestartCount}} $(docker compose ps -q gateway)')
    assert restarts.strip() == '0'


def test_an_override_can_mount_a_file_into_the_settings_of_the_gateway(reader):
    (reader.cwd / 'token').write_text('secret')
    mount = f'--volume {reader.cwd}/token:/settings/token:ro'
    reader.must('docker compose up -d node1')  # This builds the image.
    reader.must(f'docker compose run --rm --no-deps {mount} gateway sh -c "test -s /settings/token"')


def test_a_temporary_container_does_not_take_the_name_of_its_node(reader):
    reader.must('docker compose up -d cluster')
    reader.must('docker compose run --rm --no-deps node1 shoal health --node node1:7401')
    for file in 'compose-small.yaml', 'compose.yaml', 'compose/node.yaml', 'compose/west.yaml':
        assert 'hostname:' not in read(f'deploy/{file}'), file


def test_up_fails_if_the_gateway_cannot_start(reader):
    project = yaml.safe_load((reader.cwd / 'compose.yaml').read_text())
    override = {'services': {'gateway': {'command': 'shoal gateway --mistyped'}}}
    (reader.cwd / 'compose.override.yaml').write_text(yaml.safe_dump(override))
    if 'include' not in project:
        reader.must('export COMPOSE_FILE=$COMPOSE_FILE:compose.override.yaml')
    status, said = reader.type('docker compose up -d cluster')
    assert status != 0 and 'unhealthy' in said, said


def test_a_node_restarts_after_a_cut_and_the_cluster_grows_into_the_larger_file(reader):
    reader.must('docker compose up -d cluster && docker compose cp cluster:/host/shoal .')
    reader.must('alias shoal=./shoal && ./shoal put fruit apple red --consistency all')
    for step in 'disconnect', 'connect --alias node3':
        reader.must(f'docker network {step} {PROJECT}-small_default $(docker compose ps -q node3)')
    reader.must('docker compose restart node3 && docker compose exec node3 shoal health --seconds 60')

    reader.must('docker compose down')
    write_project(reader, PASSING, 'compose.yaml')
    steps = re.search(r'^## Coming from the small file\n(.*?)^## ', read(SECOND_PAGE), re.M | re.S)[1]
    for step in re.findall(r'^    (.*)', steps, re.M):
        reader.must(step.replace('up -d', 'up -d cluster'))
    members = Client(17401).call('status')['members']
    assert sorted(member['zone'] for member in members if member['partitions']) == list('aabbcc')
    assert reader.must('shoal get fruit apple --consistency all').strip() == 'red'


@pytest.mark.parametrize('variable, value, refusal', [
    ('SHOAL_TLS', 'required', 'tls = required needs tls_certificate_file'),
    ('SHOAL_CLIENT_AUTH_FILE', '/etc/shoal/clients', 'client_auth_file: /etc/shoal/clients cannot be')])
def test_no_node_serves_without_the_protection_that_was_asked_for(reader, variable, value, refusal):
    reader.environment[variable] = value
    status, said = reader.type('docker compose run --rm --use-aliases node1')
    assert status != 0 and refusal in said, said
