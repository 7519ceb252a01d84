# SPDX-License-Identifier: Apache-2.0
"""The rarer tasks under Docker Compose: the manual's other files, the runbooks, and upgrades.

    tests/run compose-projects

The tests need what those of test_compose.py need, and take the same ports. Some share one cluster, but
none depends on another."""
import os
import re
import shutil
import subprocess
import sys
import urllib.request

import pytest

from harness.cluster import environment, shoal, wait_until
from harness.compose import (IMAGE, LABEL, NAMES, PAGE, PROJECT, SECOND_PAGE, ComposeReader, compose_project,
                             own_project)
from harness.engine import ROOT, compose_command, last_line, release_of, run, skipped_if_missing
from harness.last_release import GIT, LAST
from harness.manual import read, snippet
from harness.reader import ALIAS

pytestmark = [pytest.mark.compose_projects, pytest.mark.timeout(3600)]

SMALL_PAGE = 'deploy/manual/operate/install.md'
RESTORE_PAGE = 'deploy/manual/operate/restore.md'
# What a user may have added: a node that is removed, and services that wait for ours.
OVERRIDES = '''services:
  node4:
    scale: 0
  node2:
    environment: {SHOAL_LOG_LEVEL: debug}
  tests:
    image: shoal:for-${COMPOSE_PROJECT_NAME}
    pull_policy: never
    environment: {SHOAL_NODES: "node1:7401"}
    command: [sh, -c, "shoal get orders first --consistency quorum && exit 7"]
    depends_on:
      shoal-setup: {condition: service_completed_successfully}
      shoal-ready: {condition: service_completed_successfully}
'''


@pytest.fixture(scope='module')
def composed():
    with compose_project() as project:
        if not os.environ.get('TESTS_IMAGE'):
            project.compose('build')
        yield project


@pytest.fixture(scope='class')
def cluster(composed):
    composed.compose('up', '-d')
    composed.wait_healthy()
    yield
    composed.start_over()


def runbook(title):
    """The commands of that section, changed for Compose as the page's table says."""
    section = re.search(rf'^## {title}\n(.*?)^## ', read(RESTORE_PAGE), re.M | re.S)[1]
    restore, other = re.findall(r'^\| .* \| `(docker compose run [^`]*)`', read(RESTORE_PAGE), re.M)
    for line in ''.join(re.findall(r'```sh\n(.*?)```', section, re.S)).splitlines():
        line = line.replace('shoal restore /var/lib/shoal-backup', restore).replace('--at 41', '--at 1')
        if line.startswith('shoal ') and '/var/lib/shoal-backup' in line:
            line = line.replace('shoal', other, 1).replace('/var/lib/shoal-backup', '/var/lib/shoal/backups')
        yield line


@pytest.mark.usefixtures('cluster')
class TestTheSixNodes:
    def test_the_profile_regions_adds_a_second_region(self, composed):
        """The commands are those of deploy/manual/operate/compose-cluster.md."""
        names = ['west1', 'west2', 'west3']
        composed.compose('--profile', 'regions', 'up', '-d', *names)
        wait_until('all know them', lambda: all(
            {member['name'] for member in node.status()['members']} >= set(names)
            for node in composed.nodes))
        composed.tool('region', 'add', 'west', '--copies', '3', *names, '--wait')
        answer = composed.nodes[0].call('put', 'compose', 'far', 'value', {'w': 'each_quorum'})
        assert answer['regions'].keys() == {'west'}, answer
        get = shoal('get', 'compose', 'far', '--node', '127.0.0.1:7411')
        assert (get.returncode, get.stdout) == (0, 'value'), get
        composed.tool('region', 'remove', 'west', '--wait')
        composed.compose('--profile', 'regions', 'rm', '-sf', *names)
        run('docker', 'volume', 'rm', *(f'{PROJECT}_{name}' for name in names))

    def test_a_node_starts_after_a_prune_and_up_needs_no_build(self, composed):
        run('docker', 'container', 'prune', '--force', '--filter', LABEL)
        run('docker', 'stop', *composed.ids_of(['node2']))
        composed.compose('up', '-d', 'node2')
        composed.wait_healthy(['node2'])
        composed.compose('up', '-d', '--no-build')

    def test_the_runbooks_bring_the_keys_back_and_up_never_does(self, composed, tmp_path):
        def follow(lines):
            return [reader.must(line) for line in lines]
        reader = ComposeReader(tmp_path)
        reader.interactive = False  # At a terminal, --overwrite would ask.
        reader.must(ALIAS)
        composed.tool('put', 'carts', 'ann', 'tea', '--consistency', 'all')
        composed.tool('put', 'orders', 'acme/1', 'nails', '--consistency', 'all')
        reader.must('docker compose run --rm backup shoal backup /var/lib/shoal/backups')
        composed.tool('put', 'carts', 'ann', 'spoilt', '--consistency', 'all')
        follow(runbook('A bad deployment'))
        assert composed.tool('get', 'carts', 'ann') == 'tea'

        composed.tool('drop', 'orders', '--prefix', 'acme/')
        composed.compose('--profile', 'restore', 'up', '-d')
        assert 'restore' not in run('docker', 'ps', '-a', '--filter', LABEL, '--format', '{{.Names}}').stdout
        follow(runbook("One customer's keys were dropped"))
        assert composed.tool('get', 'orders', 'acme/1') == 'nails'

        composed.compose('down')
        run('docker', 'volume', 'rm', *(f'{PROJECT}_data{name[-1]}' for name in NAMES))
        composed.compose('up', '-d')
        follow(list(runbook('The whole cluster is lost'))[:3])  # The page replaces its `mv` for Compose.
        assert composed.tool('get', 'orders', 'acme/1') == 'nails'
        variable = re.search(r'`(SHOAL_BACKUP_DIR=\S+)`', read(RESTORE_PAGE))[1]
        reader.must(f'{variable} docker compose up -d backup')
        wait_until('the new cluster has a backup', lambda: 'backup 1:' in composed.log_of('backup'))

        # The copy is fetched to the host, where the script `shoal` sees it.
        run('docker', 'cp', f'{composed.ids_of(["backup"])[0]}:/var/lib/shoal/backups-2', tmp_path / 'copy')
        composed.tool('del', 'orders', 'acme/1', '--consistency', 'all')
        follow(line.replace('/var/tmp/shoal-copy', str(tmp_path / 'copy'))
               for line in runbook('Only the off-site copy is left') if line.startswith('shoal '))
        assert composed.tool('get', 'orders', 'acme/1') == 'nails'


@pytest.mark.parametrize('refusal', ['--client-auth-file /tmp/clients',
                                     '--tls required --tls-certificate-file /tmp/node.pem'])
def test_an_application_starts_if_the_nodes_refuse_the_service_that_waits(composed, refusal):
    said = run('docker', 'run', '--rm', '--network=none', '-e', 'SHOAL_NODES=127.0.0.1:7401', IMAGE, 'sh',
               '-ec', f'''shoal-secrets /tmp init && shoal-secrets /tmp tls >/dev/null
        shoald --insecure --accept lasting_store --name node1 {refusal} >/dev/null 2>&1 &
        shoal-wait-ready''').stdout
    assert 'the nodes run, but this service cannot ask them' in said, said


def vendor(composed, reader):
    """Puts the last release where the manual has the clone, as a link, and returns the link."""
    if run(*GIT, 'cat-file', '-e', LAST, check=False).returncode:
        pytest.skip("this needs git's history")
    old, clone = reader.directory / 'old', reader.cwd / '.vendor/shoal'
    old.mkdir()
    run(*GIT, 'archive', '--output', f'{old}.tar', LAST)
    run('tar', '-xf', f'{old}.tar', '-C', old)
    with skipped_if_missing():
        composed.engine.need_base(release_of(old))
    clone.parent.mkdir()
    clone.symlink_to(old)
    reader.seconds = 3000  # That release is compiled.
    return clone


def version_of(reader, service):
    return re.search(r'\d+\.\d+\.\d+', reader.must(f'docker compose exec {service} shoal --version'))[0]


def through_gateway(key, value=None):
    """Gets or puts a key of the bucket `orders`, at the gateway of the project `shop`."""
    request = urllib.request.Request(f'http://127.0.0.1:17480/v1/keys/orders/{key}', value,
                                     method='PUT' if value else 'GET')
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
        return answer.read()


def test_a_small_project_upgrades_with_one_command_and_runs_until_then(composed, tmp_path):
    with own_project(tmp_path, 'shop') as reader:
        clone = vendor(composed, reader)
        reader.environment.update(COMPOSE_FILE=f'{clone}/deploy/compose-small.yaml', SHOAL_PORT_PREFIX='1')
        reader.must('docker compose up -d && docker compose cp cluster:/host/shoal .')
        reader.must('./shoal put orders first nails --consistency all')

        def version_after(command):
            reader.must(command)
            wait_until('all nodes answer', lambda: reader.type(
                './shoal get orders first --consistency all') == (0, 'nails\n'), 120)
            assert through_gateway('first') == b'nails'
            return version_of(reader, 'node2')
        old = version_of(reader, 'node2')
        clone.unlink()
        clone.symlink_to(ROOT)
        assert version_after('docker compose up -d') == old  # the new file, with the old image
        if os.environ.get('TESTS_IMAGE'):
            run('docker', 'tag', IMAGE, f'{IMAGE}-shop')
        new = version_after(reader.adapt('docker compose up --build -d'))
        assert version_of(reader, 'gateway') == new != old


def test_a_project_of_the_last_release_upgrades_its_nodes_first_and_keeps_its_overrides(composed, tmp_path):
    names = [name for name in NAMES if name != 'node4']
    with own_project(tmp_path, 'shop') as reader:
        def compose(words):
            return reader.must(f'docker compose {words}')
        shop, clone = reader.cwd, vendor(composed, reader)
        (shop / 'shoal-settings').mkdir()
        (shop / 'shoal-settings/shoald.conf').write_text(snippet(PAGE, 'ini'))
        (shop / 'compose.yaml').write_text('include: [.vendor/shoal/deploy/compose.yaml]\n')
        (shop / '.env').write_text('SHOAL_SETTINGS_DIR=../../../shoal-settings\nSHOAL_PORT_PREFIX=1\n'
                                   'COMPOSE_PROFILES=backup,gateway\n')
        if compose_command() == ['docker-compose']:  # It lacks `include`.
            reader.environment.update(line.split('=') for line in (shop / '.env').read_text().split())
            reader.environment['COMPOSE_FILE'] = '.vendor/shoal/deploy/compose.yaml'
        compose('up -d')
        old = version_of(reader, 'node1')
        compose('exec cluster shoal put orders first nails --consistency all')
        compose('exec cluster shoal remove node4 --wait')
        (shop / 'compose.override.yaml').write_text(OVERRIDES)
        if 'COMPOSE_FILE' in reader.environment:
            reader.must('COMPOSE_FILE+=:compose.override.yaml')
        compose('up -d')

        clone.unlink()
        clone.symlink_to(ROOT)
        if os.environ.get('TESTS_IMAGE'):
            run('docker', 'tag', IMAGE, f'{IMAGE}-shop')
        else:
            compose('build')
        compose('run --rm shoal-check')
        assert 'compose-restore admin' in compose(
            "run -T --rm --entrypoint sh tokens -c 'while read -r a b c; do echo $a $b; done "
            "</etc/shoal/clients'")
        steps = re.search(r'for each node:\n\n(.*?)\n\n', read(SECOND_PAGE), re.S)[1]
        for name in names:
            for line in steps.replace('node1', name).splitlines():
                reader.must(line)
            through_gateway(name, b'upgraded')
        assert version_of(reader, 'gateway') == version_of(reader, 'backup') == old
        reader.must(re.search(r'At the end, `(.*?)`', read(SECOND_PAGE))[1])
        assert version_of(reader, 'gateway') == version_of(reader, 'backup') == version_of(reader, 'node1')
        assert old not in compose('exec cluster shoal status')
        assert wait_until('the new gateway serves', lambda: through_gateway('first'), 120) == b'nails'
        assert {through_gateway(name) for name in names} == {b'upgraded'}
        assert 'orders' in compose('exec cluster shoal buckets')
        assert 'debug' in compose("exec node2 sh -c 'echo $SHOAL_LOG_LEVEL'")
        running = run('docker', 'ps', '--filter', f'{LABEL}-shop', '--format', '{{.Names}}').stdout
        assert sorted(re.findall(r'node\d', running)) == names
        assert shoal('get', 'orders', 'first', '--node', '127.0.0.1:17401').stdout == 'nails'
        status, said = reader.type('docker compose run --rm tests')
        assert status == 7 and 'nails' in said, said


def start_own_cluster(reader, file, *lines):
    """Starts a copy of one of Shoal's files in the reader's project, with these lines in its `.env`."""
    run('docker', 'tag', IMAGE, f'{IMAGE}-shop')
    (reader.cwd / '.env').write_text('\n'.join(['SHOAL_PORT_PREFIX=1', *lines, '']))
    shutil.copy(ROOT / 'deploy' / file, reader.cwd / 'docker-compose.yaml')
    shutil.copytree(ROOT / 'deploy/compose', reader.cwd / 'compose')
    reader.must('docker compose up -d')


def test_backups_and_the_gateway_follow_a_change_of_env_and_of_the_image(composed, tmp_path):
    def wait_working():
        for service in 'backup', 'gateway':
            reader.must(f'docker compose exec -T {service} shoal health --seconds 60')
        wait_until("the container's first backup succeeds",  # The second would come in ten minutes.
                   lambda: re.search(r'backup \d+:', reader.must('docker compose logs backup')), 120)

    with own_project(tmp_path, 'shop') as reader:
        reader.interactive = False
        profiles = re.search(r'^ +(COMPOSE_PROFILES=backup.*)', read(SECOND_PAGE), re.M)[1]
        start_own_cluster(reader, 'compose.yaml', profiles)
        wait_working()
        section = read('deploy/manual/operate/tls.md').split('\n## Compose')[1]
        for line in re.findall(r'^    (.*)', section, re.M)[:2]:
            reader.must(line.replace(' --build', ''))
        wait_working()

        (tmp_path / 'Dockerfile').write_text(f'FROM {IMAGE}\nLABEL release=next\n')
        run('docker', 'build', '--quiet', '--tag', f'{IMAGE}-shop', tmp_path)
        reader.must(re.search(r'At the end, `(.*?)`', read(SECOND_PAGE))[1])
        releases = run('docker', 'ps', '--filter', f'{LABEL}-shop', '--format', '{{.Label "release"}}.')
        assert releases.stdout.split() == ['next.'] * 9
        wait_working()


@pytest.mark.parametrize('file', ['compose-small.yaml', 'compose.yaml'])
def test_doctor_is_brief_and_its_remedy_for_a_trial_works(composed, tmp_path, file):
    def report(failed):
        def has_them():
            said = reader.type('docker compose exec -T cluster shoal doctor')[1]
            return set(re.findall(r'^FAILED (\w+)', said, re.M)) == failed and said
        said = wait_until(f'only {failed} fail', has_them, 120)
        assert len(said.splitlines()) <= 35, said
        return said

    with own_project(tmp_path, 'shop') as reader:
        reader.interactive = False
        start_own_cluster(reader, file, 'SHOAL_ACCEPT=barriers')  # The tests' own engine ignores syncs.
        failed = {'machines', 'tokens', 'backup'}
        assert 'add machines to SHOAL_ACCEPT in .env' in report(failed)
        reader.must('docker compose stop node2')
        assert report(failed | {'status'}).count('could not be asked') == 1
        reader.must(f'echo SHOAL_ACCEPT=barriers,{",".join(failed)} >>.env && docker compose up -d')
        report(set())
        reader.must('docker compose exec -T cluster shoal doctor')


def test_only_a_change_of_the_source_reaches_the_compiler(composed, tmp_path):
    """Docker compiles again if any file differs that the stage `source` keeps."""
    def commit_and_list(*names):
        for name in names:
            with open(clone / name, 'a') as file:
                file.write('\n')
        run('git', '-c', 'user.name=Ann', '-c', 'user.email=ann@example.com', 'commit', '--all', '-m', 'Edit',
            cwd=clone)
        image = last_line(run('docker', 'build', '--quiet', '--target=source', '-f', 'deploy/Dockerfile',
                              f'--build-arg=BUILD_PGO={os.environ["BUILD_PGO"]}',
                              f'--build-arg=BUILD_TYPE={os.environ["SHOAL_BUILD_TYPE"]}', '.',
                              cwd=clone, timeout=3000).stdout)
        return run('docker', 'run', '--rm', image, 'sh', '-c',
                   'cat /src/commit; find /src -type f | sort | xargs sha256sum').stdout
    if not (ROOT / '.git').exists():
        pytest.skip('this needs a clone')
    clone = tmp_path / 'clone'
    run('git', '-c', 'safe.directory=*', 'clone', '--quiet', '--no-local', '--depth=5', ROOT, clone)
    before = commit_and_list('node/io/start/main.c')
    assert before.startswith(run('git', 'rev-parse', 'HEAD', cwd=clone).stdout)
    assert commit_and_list('README.md', 'node/DESIGN.md', 'deploy/compose.yaml', 'deploy/image/shoal-secrets',
                           'proto/client/python/shoal/__init__.py', 'tests/cluster/harness/compose.py',
                           'tests/run') == before


def test_one_container_survives_being_recreated_and_explains_a_folder_of_root(composed, tmp_path):
    def compose(*arguments, check=True):
        return run(*compose_command(), '-p', f'{PROJECT}-one', *arguments, cwd=tmp_path, check=check).stdout

    def recreate_and_ask(command):
        compose('up', '-d', '--no-build', '--force-recreate')
        return run('docker', 'run', '--rm', '--network', f'{PROJECT}-one_default', '-e',
                   'SHOAL_NODES=shoal:7401', IMAGE, 'sh', '-c',
                   f'shoal health --seconds 120 && shoal {command} --consistency quorum').stdout
    (tmp_path / '.vendor').mkdir()
    (tmp_path / '.vendor/shoal').symlink_to(ROOT)
    service = snippet(SMALL_PAGE, 'yaml')
    service = service.replace('    build:', f'    image: {IMAGE}\n    build:')  # spares a second build
    (tmp_path / 'compose.yaml').write_text(service)
    try:
        recreate_and_ask('put fruit apple red')
        assert recreate_and_ask('get fruit apple').endswith('red')
        (tmp_path / 'compose.yaml').write_text(service.replace('[shoal-data:', '[./shoal-data:'))
        assert 'chown -R 7400:7400' in compose('run', '-T', '--rm', 'shoal', check=False)
    finally:
        compose('down', '-v', check=False)


def test_the_fixture_for_pytest_runs_a_throwaway_cluster_from_the_image(composed, tmp_path):
    (tmp_path / 'test_app.py').write_text(snippet('deploy/manual/use/testing.md', 'python'))
    run(sys.executable, '-Bm', 'pytest', '-p', 'shoal.pytest_plugin', cwd=tmp_path,
        env={**environment(), 'SHOALD_IMAGE': IMAGE, 'PYTHONPATH': str(ROOT / 'proto/client/python')})


def test_a_throwaway_cluster_runs_inside_the_image_of_an_application(composed, tmp_path):
    recipe = snippet('deploy/manual/use/testing.md', 'dockerfile').replace('--from=shoal', f'--from={IMAGE}')
    with skipped_if_missing():
        base = composed.engine.need_base('bookworm')  # Its glibc is older than that of Shoal's image.
    (tmp_path / 'Dockerfile').write_text(
        f'FROM {base}\n{recipe}RUN ln -s $SHOALD /usr/local/bin/shoald\nUSER nobody\n')
    image = run('docker', 'build', '--quiet', tmp_path).stdout.split()[-1]
    try:
        with subprocess.Popen(['docker', 'run', '--rm', '--interactive', '--network=none', image,
                               'shoald', '--throwaway', '--until-eof'],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
            assert server.stdout.readline() == b'127.0.0.1:7401\n'
    finally:
        run('docker', 'rmi', '--force', image, check=False)
