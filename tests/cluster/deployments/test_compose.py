# SPDX-License-Identifier: Apache-2.0
"""deploy/compose.yaml, with a real engine: the image is built from source, a reader follows the
tutorial, and then the six containers are stopped, killed and changed while writers on the host go on.

    tests/run compose           # without the tests marked `nightly`
    tests/run compose-whole

Each test goes on where the one before it ended. Where an engine, compose or the base image is missing
they are skipped; with TESTS_ENGINE=install that is installed, and if it is not enough they fail.
Takes the ports that deploy/compose.yaml publishes, 7401 to 7407, 7411 to 7413, 7470, 7479, 7480 and
7601. With TESTS_IMAGE, that image is used instead of a new one. test_compose_projects.py has the rarer
tasks, which are tested at night."""
import concurrent.futures
import http.client
import json
import os
import re
import shlex
import socket
import ssl
import tempfile
import threading
import time

import pytest
import yaml

from harness.cluster import (Client, free_port, is_free, refused, shoal, shoald, wait_delivered, wait_until,
                             wait_whole)
from harness.compose import (FILE, IMAGE, LABEL, NAMES, PAGE, PROJECT, SECOND_PAGE, TOOL, ComposeReader,
                             Container, compose_project, stamp)
from harness.engine import ROOT, compose_command, run
from harness.image_cache import cached_image
from harness.manual import read, snippet
from harness.memory_load import MEMORY_MAX, bear_crowds, load
from harness.reader import ALIAS, TUTORIAL
from harness.soak_absences import given_up, wait_given_up

pytestmark = [pytest.mark.compose, pytest.mark.timeout(3600)]

VICTIMS = ['node2', 'node6']  # of different zones, so that every key keeps an owner
USER = 7400
IMAGE_BYTES_MAX = 27_800_000  # OpenSSL takes 8.7 MB, iconv's modules 8.1, zstd 0.8, and the licences 0.7
UNOPTIMISED_BYTES = 500_000  # what SHOAL_BUILD_TYPE=plain may add


@pytest.fixture(scope='module')
def project(request):
    def has_passed():
        return (composed.has_built and not request.session.testsfailed and
                request.session.exitstatus != pytest.ExitCode.INTERRUPTED)

    with compose_project() as composed, cached_image(IMAGE, has_passed):
        yield composed


@pytest.fixture
def composed(project, request):
    yield project
    if request.session.testsfailed:
        print(project.compose('ps', check=False))
        print(project.compose('logs', '--tail=8', check=False))


def test_the_file_is_short_and_begins_with_the_nodes():
    assert len(FILE.read_text().splitlines()) <= 150
    assert list(yaml.safe_load(FILE.read_text())['services'])[:6] == NAMES


def test_every_setting_is_passed_on_from_the_variables_or_named_as_fixed():
    variables = yaml.safe_load(read('deploy/compose/settings.yaml'))['services']['settings']['environment']
    fixed = re.search(r'belong to `compose.yaml`:(.*?)\. ', read(SECOND_PAGE), re.S)[1]
    settings = re.findall(r'^(?:; )?(\w+) (?:=|is) ', shoald('--print-config').stdout, re.M)
    assert len(settings) > 50, settings
    for setting in settings:
        variable = f'SHOAL_{setting.upper()}'
        passed = variables.get(variable, '').startswith(f'${{{variable}:-')
        assert passed != (f'`{setting}`' in fixed or setting.startswith(('listen_', 'advertise_'))), setting


def test_the_gateway_of_the_small_file_is_recreated_with_every_setting_of_the_nodes():
    """Otherwise `up` trusts its last health, and succeeds although no node can start."""
    def variables(part):
        return set(re.findall(r'\$\{(\w+)', json.dumps(part)))

    model = yaml.safe_load(read('deploy/compose-small.yaml'))
    assert set() < variables(model['x-settings']) <= variables(model['services']['gateway'])


def test_the_manual_keeps_the_profile_of_each_lasting_service_in_env():
    """`up` skips a running service whose profile is not enabled, and --profile replaces those of .env."""
    for name, service in yaml.safe_load(FILE.read_text())['services'].items():
        if 'profiles' in service and f'run --rm {name}' not in read(SECOND_PAGE):
            row = rf'^\| [^|]*`{name}`[^|]* \| `{service["profiles"][0]}` \|'
            assert name in ('tls', 'tokens') or re.search(row, read(SECOND_PAGE), re.M), name
    for page in (ROOT / 'deploy/manual').rglob('*.md'):
        assert not re.search(r'compose --profile \S+ up\b', page.read_text()), page


def test_the_page_lists_the_names_that_a_project_must_avoid():
    model = yaml.safe_load(FILE.read_text())
    assert [name for name in [*model['services'], *model['volumes']]
            if f'`{name}`' not in read(SECOND_PAGE) and not re.fullmatch(r'(node|data)[2-6]', name)] == []


def test_the_tutorial_works_as_printed_with_an_image_built_from_source(composed, tmp_path):
    for node in composed.nodes:
        assert is_free(node.client_port), f'something listens on 127.0.0.1:{node.client_port}'
    reader = ComposeReader(tmp_path)
    with concurrent.futures.ThreadPoolExecutor() as pool:  # both builds begin with a wait for apt
        cart = pool.submit(composed.compose, '--profile', 'cart', 'build', 'cart')
        reader.must(reader.adapt('docker compose up --build -d'))  # in the README
        composed.has_built = True
        assert reader.follow(TUTORIAL) > 10
    cart.result()
    composed.wait_healthy()
    repairs = json.loads(composed.tool('status', '--json'))['repairs']  # The reader ignores numbers.
    assert all(repairs[kind] for kind in ('hints_delivered', 'read_repairs', 'records_fetched')), repairs


@pytest.mark.parametrize('system', ['Linux', 'Darwin'])
def test_the_tutorials_tool_takes_pipes_files_and_the_dashboards_commands(composed, tmp_path, system):
    reader = ComposeReader(tmp_path)
    reader.pretend('uname', f'#!/bin/sh\necho {system}\n')
    reader.must(ALIAS)
    reader.cwd = tmp_path / 'my data'
    reader.cwd.mkdir()
    (reader.cwd / 'towns.csv').write_text('id,country\nrome,it\n')
    reader.must(f"""echo '{{"id": "oslo"}}' | shoal load {system} - --key id""")
    reader.must(f'shoal load {system} towns.csv --key id')
    reader.must(f'printf "a\\nb\\n" | while read -r key; do shoal put --value - {system} $key; done')
    reader.must(f'shoal list {system} | shoal get-many {system} --file - >found')
    found = (reader.cwd / 'found').read_text()
    assert sorted(line.split()[0] for line in found.splitlines()) == ['a', 'b', 'oslo', 'rome'], found
    reader.must(f'shoal backup saved {system}')
    assert any((reader.cwd / 'saved').iterdir())
    assert 'node3 of cluster' in reader.must('shoal status --node 127.0.0.1:7403')
    if system == 'Linux':
        reader.must('shoal lock jobs one -- cp towns.csv copy.csv && cmp towns.csv copy.csv')
        # As if the command ran under `shoal lock` of a project that has another cluster.
        other = f'SHOAL_NODES=127.0.0.1:{free_port()}'
        reader.must(f"(export {other} DEFAULTS_OF_SHOAL='<{other}>'; shoal health)")
    else:
        status, said = reader.type(f'shoal backup /tmp/unseen {system}')
        assert status == 2, f'a backup went into the container, and is lost: {said}'


def test_a_healthy_node_is_seldom_checked(composed):
    def gap():
        checks = composed.inspect('node1')[0]['State']['Health']['Log'][-2:]
        return [check['ExitCode'] for check in checks] == [0, 0] and (
            stamp(checks[1]['End']) - stamp(checks[0]['End']))
    wait_until('two checks have passed', gap, 120)
    assert gap() > 40


def test_the_image_knows_its_commit(composed):
    if os.environ.get('TESTS_IMAGE') or not (ROOT / '.git').is_dir():
        pytest.skip('the image was not built from a clone in this run')
    said = run('docker', 'run', '--rm', IMAGE, 'shoald', '--version').stdout
    commit = re.search(r'\b[0-9a-f]{12}\b', said)[0]
    # Later commits may have changed other files.
    run('git', 'diff', '--exit-code', commit, 'HEAD', '--', 'node/*.[ch]', 'proto/tool/*.[ch]', cwd=ROOT)


def test_one_variable_moves_every_port_of_the_host(composed):
    profiles = {name for service in yaml.safe_load(FILE.read_text())['services'].values()
                for name in service.get('profiles', ())}
    model = run(*composed.command, *(f'--profile={name}' for name in profiles), 'config',
                env={**os.environ, 'SHOAL_PORT_PREFIX': '1'}).stdout
    ports = re.findall(r'(?:127\.0\.0\.1:|published: "?)(\d+)', model)
    assert len(set(ports)) == 14 and all(re.fullmatch(r'17[46]\d\d', port) for port in ports), ports


def test_the_image_is_small_and_runs_as_nobody_of_note(composed):
    image = json.loads(run('docker', 'image', 'inspect', IMAGE).stdout)[0]
    print(f'# image of {image["Size"]:,} bytes')
    allowed = IMAGE_BYTES_MAX + (UNOPTIMISED_BYTES if os.environ['SHOAL_BUILD_TYPE'] == 'plain' else 0)
    assert image['Size'] <= allowed, image['Size']
    assert image['Config']['User'] == f'{USER}:{USER}', image['Config']
    licence = run('docker', 'exec', *composed.ids_of(['node1']), 'sh', '-c',
                  'while read -r line; do echo "$line"; done </usr/share/doc/shoal/LICENSE').stdout
    assert 'Apache License' in licence, licence[:200]
    parts = run('docker', 'exec', *composed.ids_of(['node1']), 'sh', '-ec', '''cd /usr/share
        for text in GPL-2 GPL-3 LGPL-2.1; do [ -s common-licenses/$text ]; done
        while read -r name rest; do [ -s doc/$name/copyright ]; echo $name $rest; done <doc/shoal/PARTS''')
    assert re.search(r'^libc6 \S+ glibc=2\.', parts.stdout, re.M), parts.stdout


def test_the_tool_in_the_image_converts_files(composed, tmp_path):
    """The tool stops at the missing column, and shows the header, so it needs no cluster."""
    path = tmp_path / 'towns.csv'
    for encoding, town in ('UTF-16', 'Köln'), ('CP1252', 'Köln'), ('EUC-JP', '東京'):
        path.write_bytes(f'{town},1\n'.encode(encoding))
        path.chmod(0o644)
        done = run('docker', 'run', '--rm', '--network=none', f'--volume={path}:/towns.csv:ro', IMAGE,
                   *f'shoal load b /towns.csv --key id --encoding {encoding}'.split(), check=False)
        assert f"no column 'id': {town},1" in done.stdout, done


def test_the_key_is_made_once_and_the_nodes_cannot_change_it(composed):
    entry, composed.key = composed.read_key('node1')
    assert (entry.mode & 0o7777, entry.uid) == (0o400, USER), entry.get_info()
    assert composed.read_key('node6')[1] == composed.key
    for state in composed.inspect(*NAMES):
        mounts = {mount['Destination']: mount['RW'] for mount in state['Mounts']}
        assert mounts == {'/etc/shoal': False, '/settings': False, '/var/lib/shoal': True}, mounts
        assert state['HostConfig']['ReadonlyRootfs'] and state['HostConfig']['Init']
        assert state['HostConfig']['LogConfig']['Config'] == {'max-size': '10m', 'max-file': '3'}
    composed.compose('up', '-d', '--no-deps', '--force-recreate', 'shoal-setup')
    wait_until('it has ended', lambda: composed.inspect('shoal-setup')[0]['State']['Status'] == 'exited')
    assert composed.inspect('shoal-setup')[0]['State']['ExitCode'] == 0
    assert composed.read_key('node1')[1] == composed.key


def test_a_client_on_the_host_is_sent_to_nodes_that_it_reaches(composed):
    ports = {node.name: node.client_port for node in composed.nodes}
    for number in range(8):
        for owner in composed.nodes[0].call('locate', 'compose', f'key{number}')['owners']:
            assert owner['address'] == f'127.0.0.1:{ports[owner["name"]]}', owner
    for node in composed.nodes:
        assert node.status()['node'] == node.name, node.status()
    put = shoal('put', 'compose', 'key', 'value', '--w', 'all', '--node', '127.0.0.1:7401')
    assert put.returncode == 0, put.stderr
    for port in ports.values():
        get = shoal('get', 'compose', 'key', '--node', f'127.0.0.1:{port}')
        assert (get.returncode, get.stdout) == (0, 'value'), (port, get)
    # Knowing one node, and a second later all of them.
    bench = shoal('bench', '--seconds', '1', '--node', '127.0.0.1:7401', '--json')
    assert bench.returncode == 0, bench.stderr


def fetch(port, method, path):
    connection = http.client.HTTPConnection('127.0.0.1', port, timeout=30)
    connection.request(method, path)
    with connection.getresponse() as answer:
        body = answer.read().decode()
    assert answer.status == 200, body
    return body


def test_the_dashboard_opens_and_all_ports_are_published_on_loopback_only(composed):
    assert '<title>' in fetch(7601, 'GET', '/')
    assert {binding['HostIp'] for state in composed.inspect(*NAMES)
            for bindings in state['HostConfig']['PortBindings'].values()
            for binding in bindings} == {'127.0.0.1'}


def test_the_nodes_share_the_memory_of_the_machine(composed):
    machine = int(run('docker', 'info', '--format', '{{.MemTotal}}').stdout)
    assert sum(node.status()['memory_max'] for node in composed.nodes) <= 0.75 * machine


class Shopper:
    """Changes one product of a cart that it shares with others, so that their changes must be merged."""

    def __init__(self, product, pool, over):
        self.product, self.quantity = product, 0
        self.running = pool.submit(self.shop, over)

    def shop(self, over):
        while not over.wait(0.05):
            path = f'/carts/user{self.quantity % 8}'  # so that every node owns some
            fetch(7470, 'PUT', f'{path}/{self.product}/{self.quantity + 1}')
            assert json.loads(fetch(7470, 'GET', path))[self.product] == self.quantity + 1
            self.quantity += 1

    def wait_served(self):
        goal = self.quantity + 8
        wait_until('the application serves',
                   lambda: self.running.done() or self.quantity >= goal)
        assert not self.running.done(), self.running.exception()


def test_no_request_of_the_example_fails_while_each_node_stops_in_turn(composed):
    # It is given only one node, and must learn the addresses of the others.
    composed.compose('run', '-d', '--no-deps', '--service-ports', '-e', 'SHOAL_NODES=node1:7401', 'cart')
    wait_until('it is healthy', lambda: composed.health_of('cart') == 'healthy')
    for change in 'tea/1', 'jam/2', 'tea/0', 'milk/1':
        fetch(7470, 'PUT', f'/carts/ann/{change}')
    for query in 'r=3', 'r=all', 'consistency=all':
        assert json.loads(fetch(7470, 'GET', f'/carts/ann?{query}')) == {'jam': 2, 'milk': 1}
    cart, *containers = composed.ids_of(['cart', *NAMES])
    logged = run('docker', 'logs', cart).stdout.splitlines()
    assert all('"GET ' in line or '"PUT ' in line for line in logged), f'a warning: {logged}'
    over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        shoppers = [Shopper(product, pool, over) for product in ('tea', 'milk')]
        try:
            for container in containers:
                run('docker', 'stop', container)
                shoppers[0].wait_served()
                run('docker', 'start', container)
                wait_whole(composed.nodes)
                wait_delivered(composed.nodes)
        finally:
            over.set()
    for shopper in shoppers:
        shopper.running.result()
    run('docker', 'rm', '-f', cart)
    print(f'# {2 * sum(shopper.quantity for shopper in shoppers)} requests')


def test_two_that_are_killed_and_come_back_at_other_addresses_lose_nothing(composed):
    composed.start_writers(sloppy=True)
    composed.wait_acks('the writers write')
    before = {victim: composed.address_of(victim) for victim in composed.ids_of(VICTIMS)}
    run('docker', 'kill', *before)
    composed.wait_acks('writes go on without the killed')
    # Free addresses are given out in order, so they come back under each other's.
    for victim in sorted(before, key=before.get, reverse=True):
        run('docker', 'start', victim)
    assert all(composed.address_of(victim) != before[victim] for victim in before), before
    composed.wait_healthy(VICTIMS)
    composed.wait_acks('writes go on with all')
    composed.stop_writers()
    print(f'# {composed.check_nothing_lost()} acknowledged writes')


@pytest.mark.nightly
def test_an_application_starts_without_a_node_that_has_lost_its_volume(composed, tmp_path):
    composed.compose('rm', '-sf', 'node3')
    run('docker', 'volume', 'rm', f'{PROJECT}_data3')
    run('docker', 'rm', '-f', *composed.ids_of(['cluster']))
    composed.compose('up', '-d', 'cart')
    assert 'node3' in composed.log_of('shoal-ready')
    assert wait_until('the application serves', lambda: fetch(7470, 'GET', '/carts/ann?consistency=quorum'))
    run('docker', 'rm', '-f', *composed.ids_of(['cart']))
    reader = ComposeReader(tmp_path)
    reader.must(ALIAS)
    cure = re.search(r'^ +(shoal replace .*) --wait$', read(SECOND_PAGE), re.M)[1]
    wait_until('the status names the cure', lambda: cure in reader.must('shoal status --node 127.0.0.1:7401'))
    reader.must(f'{cure} --wait')
    composed.wait_healthy()
    composed.check_nothing_lost()


@pytest.mark.nightly
def test_a_seventh_container_joins_and_leaves_under_load(composed):
    """The commands are those of deploy/manual/operate/compose-cluster.md."""
    seventh = Container(7)
    composed.start_writers()
    composed.compose('--profile', 'grow', 'up', '-d', 'node7')
    composed.compose('exec', '-T', 'node7', 'shoal', 'health', '--seconds', '30')
    composed.compose('exec', '-T', 'node7', 'shoal', 'status', '--wait')
    assert seventh.status()['keys'] > 0
    composed.tool('remove', 'node7', '--wait')
    wait_until('it knows of its removal', lambda: seventh.status()['state'] == 'removed')
    composed.compose('--profile', 'grow', 'rm', '-sf', 'node7')
    run('docker', 'volume', 'rm', f'{PROJECT}_data7')
    composed.stop_writers()
    print(f'# {composed.check_nothing_lost()} acknowledged writes')


def test_stopping_under_load_drains(composed):
    composed.start_writers()
    composed.wait_acks('the writers write')
    begun = time.monotonic()
    composed.compose('stop')
    took = time.monotonic() - begun
    composed.stop_writers()
    for name, state in zip(NAMES, composed.inspect(*NAMES)):
        assert state['State']['ExitCode'] == 0, (name, state['State'])
        log = run('docker', 'logs', '--tail', '3', state['Id']).stdout
        assert 'end exit_code=0' in log, (name, log)
    print(f'# stopped in {took:.1f} s')


def test_the_tool_asks_nobody_while_its_project_has_no_nodes(composed, tmp_path):
    for words in 'the cluster is not running', 'no node is running':
        status, said = ComposeReader(tmp_path).type(f'{shlex.quote(str(TOOL))} status')
        assert status == 2 and words in said, said
        run('docker', 'start', *composed.ids_of(['cluster']))


@pytest.mark.nightly
def test_the_gateway_is_healthy_only_once_a_node_answers(composed):
    """The nodes are still stopped."""
    composed.compose('up', '-d', '--no-deps', 'gateway')
    wait_until('a check has found it not ready', lambda: any(
        ' 503 ' in check['Output'] for check in composed.inspect('gateway')[0]['State']['Health']['Log']))
    assert composed.health_of('gateway') != 'healthy'
    run('docker', 'start', *composed.ids_of(NAMES))
    wait_until('it is healthy', lambda: composed.health_of('gateway') == 'healthy')
    run('docker', 'rm', '-f', *composed.ids_of(['gateway']))


@pytest.fixture(scope='module')
def settings(tmp_path_factory):
    """The user's own file, in a folder that the nodes may read."""
    folder = tmp_path_factory.mktemp('shoal-settings')
    folder.chmod(0o755)
    return folder / 'shoald.conf'


def save(path, text):
    """As editors do, with a new file in place of the old one."""
    fresh = path.with_suffix('.new')
    fresh.write_text(text)
    fresh.chmod(0o644)
    fresh.replace(path)


@pytest.mark.nightly
def test_settings_that_would_stop_the_nodes_or_have_no_effect_are_refused(composed, settings):
    def check(service, **variables):
        return run(*composed.command, 'run', '-T', '--rm', service, check=False,
                   env={**os.environ, 'SHOAL_SETTINGS_DIR': str(settings.parent), **variables})
    for text, words in ((None, 'no shoald.conf in it'),
                        ('\ufefftls = required\r\n', 'shoald.conf:1: under Compose, set SHOAL_TLS'),
                        ('weight = 50\nseed = node4:7501', 'shoald.conf:2: seed would have no effect'),
                        ('sibling_max = 5\n', "did you mean 'siblings_max'"),
                        ('n_max = 5\n', 'the cluster was formed with'),
                        ('client_auth_file = /home/ann/tokens\n', 'the folder /settings')):
        if text:
            save(settings, text)
        done = check('shoal-check')
        assert done.returncode == 1 and words in done.stdout, done.stdout
    if compose_command() == ['docker-compose']:  # Its `run` ignores a failed dependency, but its `up` stops.
        before = composed.ids_of(NAMES)
        done = run(*composed.command, 'up', '-d', check=False,
                   env={**os.environ, 'SHOAL_SETTINGS_DIR': str(settings.parent)})
        assert done.returncode != 0 and composed.ids_of(NAMES) == before, done.stdout
    else:
        assert check('shoal-setup').returncode != 0
    done = check('shoal-check', SHOAL_SETTINGS_DIR='', SHOAL_MEMORY_MAX='512')
    assert done.returncode == 1 and 'give a unit' in done.stdout, done.stdout
    save(settings, snippet(PAGE, 'ini'))
    assert [check(service).returncode for service in ('shoal-check', 'shoal-setup')] == [0, 0]


def test_what_was_stored_is_there_after_down_and_up_with_tokens_and_another_port(composed, settings):
    composed.compose('down')
    save(settings, 'value_bytes_max = 1 KiB\n')
    made = composed.compose('run', '-T', '--rm', 'tokens', 'add', 'app', '--allow', 'write')
    Container.token = re.search(r'app\.[0-9a-f]{64}', made)[0]
    composed.nodes[0].client_port = free_port()
    os.environ.update(SHOAL_CLIENT_AUTH_FILE='/etc/shoal/clients', SHOAL_SETTINGS_DIR=str(settings.parent),
                      SHOAL_GIVE_UP_AFTER='5 s', SHOAL_PURGE_DELAY='2 s',  # for a later test
                      SHOAL_PORT_1=str(composed.nodes[0].client_port))
    composed.compose('up', '-d')
    took = composed.wait_healthy()
    assert composed.read_key('node1')[1] == composed.key
    print(f'# {composed.check_nothing_lost()} acknowledged writes; healthy in {took:.1f} s')


def test_the_users_settings_hold_and_are_reloaded(composed, settings, tmp_path):
    node = composed.nodes[0]
    refused('too_large', '1024', node.call, 'put', 'orders', 'k', bytes(2000))
    save(settings, snippet(PAGE, 'ini'))
    said = ComposeReader(tmp_path).must(f'{shlex.quote(str(TOOL))} reload')  # with a token, at another port
    assert all(re.search(f'{name}: applied .*siblings_max.*bucket', said) for name in NAMES), said
    node.call('put', 'orders', 'k', bytes(2000))


@pytest.mark.nightly
def test_a_stopped_container_is_given_up_and_comes_back_with_nobody_acting(composed):
    victim, others = composed.nodes[3], composed.nodes[:3] + composed.nodes[4:]
    container, = composed.ids_of([victim.name])
    composed.start_writers()
    run('docker', 'stop', container)
    wait_given_up(victim, others)
    composed.wait_acks('writes go on without it')
    run('docker', 'start', container)
    wait_until('it has returned', lambda: not any(map(given_up, others)) and victim.serves(), 90)
    wait_whole(composed.nodes)
    composed.stop_writers()
    assert 'old-store-deleted' in run('docker', 'logs', container).stdout
    assert composed.inspect(victim.name)[0]['RestartCount'] == 0
    print(f'# {composed.check_nothing_lost()} acknowledged writes')


def test_the_profile_backup_saves_what_the_service_restore_brings_back(composed):
    node = composed.nodes[0]
    node.call('put', 'dropped', 'k', 'v')
    index = 'run', '-T', '--rm', '--entrypoint', 'shoal', 'keys', 'index', 'dropped', 'field'
    composed.compose(*index)
    composed.compose('--profile', 'backup', 'up', '-d', 'backup')
    wait_until('a backup follows that of the tutorial', lambda: 'backup 2:' in composed.log_of('backup'))
    composed.compose('--profile', 'backup', 'rm', '-sf', 'backup')
    node.call('delete', 'dropped', 'k')
    composed.compose(*index, '--drop')
    composed.compose('run', '-T', '--rm', 'restore', '--bucket', 'dropped', '--exact')
    assert node.call('get', 'dropped', 'k')['values'] == [b'v']
    assert len(node.call('indexes', 'dropped')['indexes']) == 1


@pytest.mark.nightly
def test_the_key_is_replaced_by_the_service_that_is_for_it(composed):
    path = '/etc/shoal/cluster.key'
    old = composed.nodes[0].status()['members'][0]['keys'][0]

    def key(*words):
        return composed.compose('run', '-T', '--rm', 'keys', *words)

    new = re.search(r'([0-9a-f]{8}) is in ', key('add', path))[1]
    for words, keys in ((('use', path, new), [int(new, 16), old]),
                        (('remove', path, f'{old:08x}'), [int(new, 16)])):
        key(*words)
        wait_until(f'all did {words}', lambda now=keys: all(
            member['keys'] == now for node in composed.nodes
            for member in node.status()['members']))
    entry, composed.key = composed.read_key('node1')
    assert (entry.mode & 0o7777, entry.uid) == (0o400, USER), entry.get_info()


def test_a_token_is_needed_and_can_be_revoked(composed):
    node = composed.nodes[0]
    with Client(node.client_port) as client:
        refused('unauthorized', 'token', client.call, 'ping')
    composed.compose('run', '-T', '--rm', 'tokens', 'remove', 'app')
    composed.tool('reload')
    wait_until('it has reloaded', lambda: 'tokens-changed tokens=4' in run(
        'docker', 'logs', *composed.ids_of([node.name])).stdout)
    refused('unauthorized', 'token', node.call, 'ping')


def test_starting_over_leaves_nothing_of_the_optional_services(composed):
    """At night, the next test shows that a new cluster forms."""
    composed.compose('up', '-d', '--no-deps', 'west1', 'gateway', 'backup')
    composed.start_over()
    for kind in (['ps', '-a'], ['volume', 'ls'], ['network', 'ls']):
        left = run('docker', *kind, '-q', '--filter', LABEL).stdout
        assert not left.strip(), f'{kind}: {left}'


def check_gateway(composed, authority):
    """It serves both protocols with the nodes' certificate, and has no secret of theirs."""
    context = ssl.create_default_context(cafile=authority)

    def ask(port, request):
        with context.wrap_socket(socket.create_connection(('127.0.0.1', port), 30),
                                 server_hostname='localhost') as connection:
            connection.sendall(request)
            return connection.recv(4096)
    composed.compose('--profile', 'gateway', 'up', '-d', '--no-deps', 'gateway')
    wait_until('the gateway is healthy', lambda: composed.health_of('gateway') == 'healthy')
    assert ask(7479, b'SET greeting hello\r\n') == b'+OK\r\n'
    answer = ask(7480, b'GET /v1/keys/compose/key HTTP/1.1\r\nHost: localhost\r\n\r\n')
    assert answer.startswith(b'HTTP/1.1 200') and answer.endswith(b'value'), answer
    files = run('docker', 'exec', *composed.ids_of(['gateway']), 'sh', '-c', 'cd /etc/shoal; echo *').stdout
    assert files.split() == ['ca.pem', 'node.pem'], files
    composed.compose('--profile', 'gateway', 'rm', '-sf', 'gateway')


@pytest.mark.nightly
def test_switching_tls_on_makes_certificates_that_clients_verify(composed, tmp_path):
    """The commands are those of deploy/manual/operate/tls.md."""
    os.environ.update(SHOAL_TLS='required', SHOAL_CLIENT_AUTH_FILE='', SHOAL_PORT_1='7401')
    composed.compose('run', '-T', '--rm', 'shoal-check')  # makes the data volumes before the nodes do
    composed.compose('up', '-d')
    ids = composed.ids_of(NAMES)
    wait_until('all are healthy', lambda: run(
        'docker', 'inspect', '--format', '{{.State.Health.Status}}', *ids).stdout.split() == ['healthy'] * 6)
    with tempfile.NamedTemporaryFile('w') as authority:
        authority.write(composed.compose('run', '-T', '--rm', '--no-deps', 'tls'))
        authority.flush()
        put = shoal('put', 'compose', 'key', 'value', '--w', 'all', '--ca-file', authority.name)
        assert put.returncode == 0, put.stderr
        check_gateway(composed, authority.name)
    assert 'requires TLS' in shoal('get', 'compose', 'key').stderr
    wait_until('the renewed certificate is in use',
               lambda: 'certificate-loaded' in run('docker', 'logs', ids[0]).stdout)
    assert 'node6' in composed.compose('run', '-T', '--rm', '--entrypoint', 'shoal', 'keys', 'status')
    assert 'node6' in ComposeReader(tmp_path).must(f'{shlex.quote(str(TOOL))} status')
    composed.start_over()


@pytest.mark.nightly
def test_a_node_serves_in_a_container_of_128_mib(composed):
    node = Container(1)
    node.client_port = free_port()
    container = run('docker', 'run', '-d', '--memory=128m', '--memory-swap=128m', '-p',
                    f'127.0.0.1:{node.client_port}:7401', IMAGE, 'shoald', '--insecure', '--name=node1',
                    '--listen-node=127.0.0.1:7501', '--listen-client=0.0.0.0:7401', '--accept=lasting_store',
                    '--client-open').stdout.split()[-1]
    node.log = lambda: run('docker', 'logs', container).stdout
    try:
        wait_until('it serves', node.serves)
        assert node.status()['memory_max'] == MEMORY_MAX
        load([node], 60, 3)
        bear_crowds(node)
        state = json.loads(run('docker', 'inspect', container).stdout)[0]['State']
        assert state['Running'] and not state['OOMKilled'], state
    finally:
        run('docker', 'rm', '-f', container, check=False)
