# SPDX-License-Identifier: Apache-2.0
"""The checks of the set-up: in the status, in `shoal doctor`, and in the manual. A node looks at its files
every five seconds, so these tests do several things wrong at once, on several nodes."""
import contextlib
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import textwrap
import time

import pytest

from harness.admin import ask, metrics, with_admin
from harness.certificates import Authority, connect, replace, use_tls
from harness.cluster import SHOALD, mounted, shoal, shoald, wait_until, wait_voting, wait_whole
from harness.doctor import advice_on, check_at, doctor, wait_check
from harness.faults import Faults
from harness.manual import read, snippet
from harness.named_hosts import named_hosts
from harness.reloading import reload, write
from harness.tokens import Tokens, start_with_tokens

SMALL = {'partitions': 16, 'segment_bytes': '1 MiB'}
PRODUCTION = 'deploy/manual/operate/production.md'


def start_all(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        wait_until(f'{node.name} serves', node.serves)
    return nodes


def failures(checks):
    return {name for name, check in checks.items() if check['result'] == 'failed'}


def test_the_manual_and_the_table_name_the_same_checks(cluster):
    node, = with_admin(cluster, 'a', **SMALL)
    checks = start_all([node])[0].status()['checks']
    names = [check['name'] for check in checks]
    items = re.findall(r'^- \*\*.*(?:\n  .*)*', read('deploy/manual/operate/checklist.md'), re.M)
    marks = [re.search(r'\s\((`[^)]*`)\)$', item) for item in items]
    assert all(marks), [item for item, mark in zip(items, marks) if not mark]
    assert {name for mark in marks for name in re.findall(r'`(\w+)`', mark[1])} == set(names)

    in_status, others, by_hand = re.split(r'^## ', read('deploy/manual/reference/doctor.md'), flags=re.M)[2:5]
    shown = re.findall(r'shoal_check_failed\{check="(\w+)"', ask(node, '/metrics')[1])
    assert re.findall(r'^\| `(\w+)`', in_status, re.M) == shown
    unseen = [check['name'] for check in checks if check.get('by_hand')]
    assert shown + re.findall(r'^\| `(\w+)`', others, re.M) + unseen == names
    assert re.findall(r'`(\w+)`', by_hand) == unseen


@contextlib.contextmanager
def real_disk(*features):
    """The tests' own directories lie under /tmp, and perhaps in a container's layer."""
    with tempfile.TemporaryDirectory(prefix='shoal-test-', dir='/var/tmp') as folder:
        image = pathlib.Path(folder, 'image')
        image.touch()
        os.truncate(image, 4 << 30)
        subprocess.run(['mkfs.ext4', '-q', '-O', ','.join(['^has_journal', *features]), image], check=True)
        with mounted(pathlib.Path(folder, 'disk'), '-o', 'loop', image) as disk:
            yield disk


def give_own_boot_id(node):
    (node.directory / 'boot_id').write_text(f'boot of {node.name}\n')
    node.program = node.directory / 'shoald'
    node.program.write_text(
        f'#!/bin/sh\nexec unshare --mount sh -ec \'mount --bind {node.directory}/boot_id '
        f'/proc/sys/kernel/random/boot_id; exec "$0" "$@"\' {SHOALD} "$@"\n')
    node.program.chmod(0o755)


def add_as_on_the_page(site, number, secrets, disk):
    """The page's addresses end in 1 to 3, and those of the site in 11 to 13."""
    text = textwrap.dedent(snippet(PRODUCTION, 'ini'))
    settings = {}
    for key, value in re.findall(r'^(\w+) = (\S+)', text, re.M):
        if key not in ('seed', 'expect'):
            value = re.sub(r'(node|rack|10\.0\.0\.)1', rf'\g<1>{number}', value)
        value = value.replace('10.0.0.', site.address('default', 1)).replace('/etc/shoal', str(secrets))
        settings.setdefault(key, []).append(value.replace('/var/lib/shoal', f'{disk}/{number}'))
    settings = {key: values if len(values) > 1 else values[0] for key, values in settings.items()}
    node = site.add_node(**settings, advertise_client=None, advertise_node=None, client_open=None,
                         segment_bytes=None, listen_admin=None)
    node.accepted = ''
    give_own_boot_id(node)
    return node


def test_a_cluster_that_follows_the_manual_passes_every_check_that_can_be_seen(cluster):
    here = cluster.directory
    with real_disk() as disk, named_hosts(cluster) as site:
        commands = '\n'.join(re.findall(r'^ +(shoald --make-.*)', read(PRODUCTION), re.M))
        commands += '\n' + textwrap.dedent(snippet(PRODUCTION, 'sh', '## Three machines'))
        subprocess.run(['sh', '-ec', commands.replace('10.0.0.', site.address('default', 1))], cwd=here,
                       check=True, umask=0o077,
                       env={'PATH': f'{pathlib.Path(SHOALD).parent}:{os.environ["PATH"]}'})
        nodes = [add_as_on_the_page(site, number, here, disk).start() for number in (1, 2, 3)]
        flags = ['--node', nodes[0].settings['listen_client'], '--token-file', here / 'ops.token',
                 '--ca-file', here / 'ca.pem']
        wait_until('a put reaches all', lambda: not shoal('put', 'b', 'k', 'v', '--w', 3, *flags).returncode)
        wait_until('only the last steps are left', lambda: failures(doctor(*flags)[1]) == {'seeds', 'backup'})

        assert 'run `shoal reload`' in read(PRODUCTION)
        for node in nodes:
            write(node, expect=None)
        assert shoal('reload', *flags).returncode == 0
        assert shoal('backup', here / 'backups', *flags).returncode == 0
        wait_until('nothing fails', lambda: doctor(*flags)[0] == 0)
        for name, check in doctor(*flags)[1].items():
            assert check['result'] == 'passed' or check['by_hand'], name
        assert 'advice' not in shoal('status', *flags).stdout
        for node in nodes:
            node.stop()


def test_the_command_joins_the_members_results(cluster):
    a, b, c = nodes = cluster.add_group('abc', zones=['x', 'y', None], **SMALL)
    b.settings.update(value_bytes_max='2 MiB', give_up_after='never', memory_max='1 TiB')
    c.files_max = 1024
    wait_voting(start_all(nodes))
    reload(a, weight=50)
    wait_until('all have looked', lambda: doctor('--node', c.address)[1]['restart']['result'] == 'passed')
    code, checks = doctor('--node', c.address)
    assert code == 3
    for name, names, words in (
            ('zones', 'abc', 'c has no zone'), ('machines', 'abc', 'run on one machine'),
            ('zone_and_weight', 'a', 'the weight 50, but the cluster uses 100 (at a)'),
            ('status', 'a', 'the verdict is'), ('memory', 'b', 'memory_max is 1048576 MiB'),
            ('give_up', 'b', 'never'), ('open_files', 'c', 'only 512 of 10000'),
            ('same', 'abc', 'value_bytes_max is 1048576 B (at a, c) or 2097152 B (at b); give_up_after is'),
            ('seeds', 'abc', '`expect`'), ('data_dir', 'abc', ''), ('backup', 'abc', 'no backup'),
            ('tokens', 'abc', 'anyone'), ('tls', 'abc', 'TLS is off')):
        check = checks[name]
        if name == 'data_dir' and not str(a.data).startswith('/tmp/'):
            continue
        assert check['result'] == 'failed' and words in check['text'] and check['remedy'], check
        assert check['nodes'] == list(names) or name == 'status', check
    order = ['failed', 'accepted', 'unseen', 'passed']
    results = [check['result'] for check in checks.values()]
    assert results == sorted(results, key=order.index)
    text = shoal('doctor', '--node', c.address).stdout
    assert text.index('FAILED zones at a, b') < text.index(checks['zones']['remedy']) < text.index('Passed')
    assert checks['ntp']['result'] == 'unseen' and re.search(r'ntp, .*checklist\.md', text)
    assert 'checks' not in shoal('status', '--json', '--node', c.address).stdout
    assert [each['alarm'] for each in advice_on(a, 'zones')] == [False] and not advice_on(a, 'machines')

    accepted = [f'--accept={name}' for name in failures(checks) | {'status'}]
    done = shoal('doctor', '--node', c.address, *accepted, '--accept', 'nonsense')
    assert done.returncode == 0 and 'no such check' in done.stderr and 'FAILED' not in done.stdout, done
    b.call('ping', {'backup_done': True})  # The others may have restarted since.
    wait_until('one report is enough', lambda: doctor('--node', c.address)[1]['backup']['result'] == 'passed')

    code, checks = doctor('--node', c.address, '--no-route', *accepted)
    assert code == 0 and (checks['restart']['result'], checks['restart']['nodes']) == ('unseen', ['a', 'b'])
    b.stop()
    code, checks = doctor('--node', c.address, *accepted)
    assert code == 2 and (checks['memory']['result'], checks['memory']['nodes']) == ('unseen', ['b'])
    assert not any(check['result'] == 'passed' for check in checks.values())


def test_the_report_is_short_and_names_an_absent_member_once(cluster):
    nodes = cluster.add_group('abcdef', zones='xyzxyz', **SMALL)
    for node in nodes:
        node.accepted += ',data_dir,seeds'
    a, *_, away = start_all(nodes)
    for node in nodes:
        wait_check(node, 'restart', 'passed')
    names = doctor('--node', a.address)[1]

    def report():
        done = shoal('doctor', '--node', a.address)
        said = done.stdout + done.stderr
        assert len(said.splitlines()) <= 35 and all(re.search(rf'\b{name}\b', said) for name in names), said
        return said
    report()
    away.stop()
    said = report()
    assert said.count('could not be asked') == 1 and said.startswith('Nothing was checked at f. '), said


def test_under_compose_seeds_and_tls_are_accepted_too_and_the_remedies_name_its_variables(cluster):
    nodes = cluster.add_group('ab', accept=['tokens', 'lasting_store'], **SMALL)
    for node in nodes:
        node.accepted, node.variables = '', {'SHOAL_UNDER_COMPOSE': '1'}
    wait_whole(start_all(nodes))
    checks = doctor('--node', nodes[0].address)[1]
    results = [checks[name]['result'] for name in ('seeds', 'tls', 'tokens', 'settings', 'certificate')]
    assert results == ['accepted', 'accepted', 'accepted', 'passed', 'passed']
    files = read('deploy/compose-small.yaml') + read('deploy/manual/operate/compose-cluster.md')
    for name in 'machines', 'tokens', 'tls', 'backup':
        variables = re.findall(r'\b[A-Z]+_[A-Z_]+(?:=[\w/]+)?', checks[name]['remedy'])
        assert variables and all(variable in files for variable in variables), checks[name]


def test_a_cluster_in_one_zone_fails_only_the_command(cluster):
    a, *_ = start_all(cluster.add_group('abc', zones='xxx', **SMALL))
    wait_until('it is healthy', lambda: a.status()['verdict']['title'] == 'Healthy')
    check = doctor('--node', a.address)[1]['zones']
    assert check['result'] == 'failed' and 'all members lie in the zone x' in check['text'], check
    assert 'accept = zones' in check['remedy'] and not advice_on(a, 'zones')
    assert doctor('--node', a.address, '--accept', 'zones')[1]['zones']['result'] == 'accepted'


def test_a_restart_does_not_fail_the_check_of_backups(cluster):
    node, = start_all([cluster.add('a', **SMALL)])
    assert check_at(node, 'backup')['result'] == 'failed'
    node.call('ping', {'backup_done': True})
    assert check_at(node, 'backup')['result'] == 'passed'
    node.stop()
    assert check_at(start_all([node])[0], 'backup')['result'] == 'unseen'


def test_another_node_does_not_answer_for_a_member(cluster):
    a, b = cluster.add_group('ab', **SMALL)
    b.settings['advertise_client'] = a.address
    wait_whole(start_all([a, b]))
    done = shoal('doctor', '--node', a.address)
    assert done.returncode == 2 and 'b at' in done.stderr and 'another node answers' in done.stderr, done
    code, checks = doctor('--node', a.address, '--node', b.address)
    assert code == 3 and 'only 2 of three copies' in checks['copies']['text']

    assert check_at(a, 'give_up')['result'] == 'passed'
    assert shoal('hold', '1h', '--node', a.address).returncode == 0
    wait_until('the hold shows', lambda: check_at(b, 'give_up')['text'] == 'a hold is in force')
    reload(a, expect=None)
    assert check_at(a, 'seeds')['result'] == 'passed'
    reload(a, seed=None)
    assert 'no `seed`' in check_at(a, 'seeds')['text']


def test_a_loopback_address_for_clients_fails_only_among_remote_members(cluster):
    with named_hosts(cluster) as site:
        nodes = site.add_group(4, **SMALL)
        nodes[0].settings.update(listen_client='127.0.0.1:7401', advertise_client=[])
        nodes[1].settings.update(advertise_client='localhost:7401')
        nodes[2].settings.update(advertise_client='127.0.0.1:7401', listen_internal='0.0.0.0:7402')
        start_all(nodes)
        results = [check_at(node, 'client_address')['result'] for node in nodes]
        assert results == ['failed', 'failed', 'passed', 'passed']
        assert not advice_on(nodes[0], 'machines')  # as under Compose


def test_only_operators_see_the_checks(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a', **SMALL)
    done = shoal('doctor', '--node', node.address, '--token-file', tokens.file('reader'))
    assert done.returncode == 2 and 'admin or operate' in done.stderr and not done.stdout, done
    assert doctor('--node', node.address, '--token-file', tokens.file('chief'))[1]['tokens']['nodes'] == ['a']
    assert check_at(node, 'tokens')['result'] == 'passed'
    other, = start_all(with_admin(cluster, 'b', **SMALL))
    assert re.search(r'"checks": ?null', ask(other, '/status')[1])


def test_a_store_that_does_not_last_gets_advice_until_that_is_accepted(cluster):
    a, b, c = nodes = with_admin(cluster, 'abc', **SMALL)
    with real_disk() as disk, mounted(cluster.directory / 'memory', '-t', 'tmpfs', 'tmpfs') as memory:
        for node in nodes:
            node.accepted = ''
            node.settings['data_dir'] = disk / node.name
        b.settings['accept'] = 'lasting_store'  # only for its first start
        for path in disk / 'b', memory / 'b':
            path.mkdir()
        (disk / 'b/store').symlink_to(memory / 'b')
        (memory / 'c').symlink_to(disk)  # Only the link lies in memory.
        c.settings['data_dir'] = memory / 'c/c'
        wait_voting(start_all(nodes))
        reload(b, accept=None)
        advice, = wait_until('a hears of it', lambda: advice_on(a, 'lasting_store'))
        assert advice['name'] == 'b' and 'tmpfs' in advice['text'] and not advice['alarm']
        wait_until('the verdict stays', lambda: b.status()['verdict']['title'] == 'Healthy')
        wait_check(c, 'lasting_store', 'passed')
        assert [metrics(node)['shoal_check_failed{check="lasting_store"}'] for node in nodes] == [0, 1, 0]

        assert reload(b, accept=['lasting_store', 'of_a_later_release'])['applied'] == ['accept']
        wait_check(b, 'settings', 'failed', 'accept = of_a_later_release has no effect')
        assert not advice_on(b, 'lasting_store') and 'accept = of_a_later_release has no effect' in b.log()
        assert doctor('--node', a.address)[1]['lasting_store']['result'] == 'accepted'
        wait_until('a forgets it', lambda: not advice_on(a, 'lasting_store'))
        subprocess.run(['mount', '-o', 'remount,nobarrier', disk], check=True)
        wait_check(a, 'barriers', 'failed', 'nobarrier')
        for node in nodes:
            node.stop()


def segments_of(store):
    return sorted(store.glob('*.log'))


def replace_by_copy(path):
    shutil.copy(path, path.with_name('copy'))
    path.with_name('copy').replace(path)


def swap_for_copy(path):
    path.rename(path.with_name('former'))
    shutil.copytree(path.with_name('former'), path, copy_function=os.link)  # as `cp -al` does


LOSSES = {
    'directory': (1, shutil.rmtree),
    'moved': (1, lambda data: data.rename(data.with_name('moved'))),
    'store': (1, lambda data: swap_for_copy(data / 'store')),
    'oldest': (1, lambda data: segments_of(data / 'store')[0].unlink()),
    'newest': (1, lambda data: replace_by_copy(segments_of(data / 'store')[-1])),
    'identity': (1, lambda data: (data / 'identity').unlink()),
    'loop': (3, lambda data: segments_of(data / 'store/loop2')[0].unlink()),
}


def test_files_that_vanish_are_an_alarm_while_reads_and_probes_go_on(cluster):
    nodes = start_all([with_admin(cluster, [name], loops=loops, **SMALL)[0]
                       for name, (loops, _) in LOSSES.items()])
    for node in nodes:
        for key in range(30):
            node.call('put', 'b', str(key), os.urandom(50000), {'dw': 1})
        wait_check(node, 'store_in_place', 'passed')
    for node in nodes:
        LOSSES[node.name][1](node.data)
    for node in nodes:
        advice, = wait_until(f'{node.name} notices', lambda: advice_on(node, 'store_in_place'))
        assert advice['alarm'] and 'deleted' in advice['text'] and 'shoal export' in advice['text']
        assert node.status()['verdict']['title'] == 'Alarm' and node.log().count('files-vanished') == 1
        assert metrics(node)['shoal_check_failed{check="store_in_place"}'] == 1
        assert ask(node, '/readyz')[0] == 200 and shoal('health', '--node', node.address).returncode == 0
        assert all(node.call('get', 'b', str(key))['values'] for key in range(30))

    deleted, moved = nodes[:2]
    moved.data.with_name('moved').rename(moved.data)
    with contextlib.suppress(Exception):  # Its next segment cannot be made.
        for key in range(30):
            deleted.call('put', 'b', 'more', os.urandom(50000), {'timeout_ms': 1000, 'lww': True})
    wait_until('its disk counts as failed', lambda: 'disk_failed' in deleted.status()['members'][0]['unfit'])
    assert not any('stop the node' in each['text'] for each in deleted.status()['advice'])
    wait_until('the alarm ends', lambda: not advice_on(moved, 'store_in_place'))
    for node in nodes:
        node.kill()


def test_files_that_the_node_removes_itself_raise_no_alarm(cluster):
    """Compaction removes segments all the while, under links, and after a start that has copied the store."""
    node = cluster.add('a', loops=1, compression='true', **SMALL)
    for name in 'real', 'store':
        (node.directory / name).mkdir()
    node.data.symlink_to('real')
    (node.data / 'store').symlink_to(node.directory / 'store')
    start_all([node])[0].call('put', 'b', 'k', 'v')
    node.stop()
    node.settings['loops'] = 2
    start_all([node])
    wait_check(node, 'store_in_place', 'passed')
    end, seen = time.monotonic() + 7, set()  # Long enough for a look, and for the one that would confirm it.
    while time.monotonic() < end:
        for key in range(20):
            node.call('put', 'b', str(key), os.urandom(20000), {'lww': True})
        seen |= set(node.data.glob('store/*/*.log'))
        assert shoal('compact', '--wait', '--node', node.address).returncode == 0
    assert seen - set(node.data.glob('store/*/*.log'))
    assert check_at(node, 'store_in_place')['result'] == 'passed' and 'files-vanished' not in node.log()


def test_a_node_says_whether_it_could_start_again(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    nodes = [cluster.add(name, **SMALL) for name in ('touched', 'key', 'mode', 'tokens', 'edited', 'pipe')]
    touched, key, mode, listed, edited, pipe = nodes
    for node in nodes:
        node.settings['cluster_key_file'] = pathlib.Path(shutil.copy(cluster.key_file, node.directory))
    listed.settings['client_auth_file'], listed.token = tokens.path, tokens.tokens['chief']
    start_all(nodes)
    replace_by_copy(touched.write_config())
    key.settings['cluster_key_file'].unlink()
    mode.settings['cluster_key_file'].chmod(0o644)
    tokens.write('nonsense\n')
    write(edited, siblings_max='many')
    pipe.settings['cluster_key_file'].unlink()
    os.mkfifo(pipe.settings['cluster_key_file'])
    wait_check(key, 'restart', 'failed', 'cluster_key_file')
    wait_check(mode, 'restart', 'failed', 'others may open it')
    wait_check(listed, 'restart', 'failed', 'client_auth_file')
    wait_check(edited, 'restart', 'failed', 'shoald.conf has changed')
    wait_check(pipe, 'restart', 'unseen', 'no regular file')
    assert check_at(touched, 'restart')['result'] == 'passed'
    assert all(node.status()['verdict']['title'] == 'Healthy' for node in nodes)

    assert shoal('reload', '--node', edited.address).returncode == 2
    assert 'siblings_max = many' in check_at(edited, 'restart')['text']
    reload(edited, siblings_max=7)
    assert check_at(edited, 'restart')['result'] == 'passed'


def test_an_ignored_setting_fails_until_it_is_corrected(cluster):
    tokens = Tokens(cluster)
    tokens.make('chief', 'admin')
    node = cluster.add('a', client_open='true', client_auth_file=tokens.path, advertise_internal='a:7402',
                       **SMALL)
    node.token = tokens.tokens['chief']
    wait_check(start_all([node])[0], 'settings', 'failed', 'advertise_internal has no effect')
    reload(node, advertise_internal=None)
    assert check_at(node, 'settings')['result'] == 'passed' and 'client_open has no effect' in node.log()

    other = cluster.add('b', **SMALL)
    other.variables = {'SHOAL_MEMORY_MAXX': '1 GiB'}
    wait_check(start_all([other])[0], 'settings', 'failed', 'SHOAL_MEMORY_MAXX')


def test_a_seed_without_an_address_fails_until_it_is_removed(cluster):
    node, = start_all([cluster.add('a', **SMALL)])
    node.stop()
    node.settings['seed'] = 'pod.test:7501'
    Faults(node).lookups_fail = 1000
    wait_check(start_all([node])[0], 'settings', 'failed', 'seed = pod.test:7501 has no effect')
    reload(node, seed=None)
    assert check_at(node, 'settings')['result'] == 'passed'


def test_a_file_system_that_lacks_a_feature_does_not_pass(cluster):
    with real_disk('^extent,^64bit') as disk:  # ext4 needs extents to allocate in advance
        unreserved = cluster.add('a', data_dir=disk / 'a', **SMALL)
        waiting = cluster.add('b', **SMALL)
        Faults(waiting).no_nowait = 1
        start_all([unreserved, waiting])[1].call('put', 'b', 'k', b'v')
        waiting.stop()
        start_all([waiting])[0].call('get', 'b', 'k')
        wait_check(waiting, 'system', 'unseen', 'whether a read would wait')
        wait_check(unreserved, 'system', 'unseen', 'cannot allocate space in advance')
        unreserved.stop()


def test_a_key_that_every_user_may_open_fails_until_that_is_corrected(cluster):
    own = Authority(cluster.directory).issue('IP:127.0.0.1')
    own.key.chmod(0o644)
    node, = start_all([cluster.add('a', tls='optional', **own.settings, **SMALL)])
    wait_check(node, 'tls_key', 'failed', 'the mode 644')
    own.key.chmod(0o640)
    wait_check(node, 'tls_key', 'passed')


def test_a_relative_path_is_named_in_full(cluster, monkeypatch):
    monkeypatch.chdir(cluster.directory)
    node, = start_all([cluster.add('a', data_dir='data', **SMALL)])
    assert f'warning path-relative setting=data_dir path="{os.getcwd()}/data"' in node.log()
    assert 'data_dir = data is relative' in check_at(node, 'data_dir')['text']
    for flags in ['--data-dir=~/data', '--insecure'], ['--data-dir=other', '--cluster-key-file=~/key']:
        done = shoald(*flags)
        assert done.returncode == 1 and 'only a shell expands ~' in done.stderr, done


def refuse_with_alert(node, context):
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(node.client_port, context)


def refuse_by_closing(node, context):
    """As Node.js does, which compares the name after the handshake."""
    context.check_hostname = False
    context.wrap_socket(socket.create_connection(('127.0.0.1', node.client_port))).close()


@pytest.mark.parametrize('refuse', [refuse_with_alert, refuse_by_closing])
def test_a_certificate_without_the_nodes_name_gets_advice_once_it_is_refused(cluster, refuse):
    authority = Authority(cluster.directory)
    own = authority.issue('DNS:shoal.test')
    node, = start_all([cluster.add('a', tls='optional', **own.settings, **SMALL)])
    flags = ['--node', node.address, '--server-name', 'shoal.test', '--ca-file']
    assert shoal('health', *flags, Authority(cluster.directory).file).returncode != 0  # not for the name
    assert shoal('health', *flags, authority.file).returncode == 0
    context = authority.context()
    context.check_hostname = False
    context.wrap_socket(socket.create_connection(('127.0.0.1', node.client_port))).unwrap().close()  # a probe
    wait_until('they have left', lambda: node.status()['tls']['connections'] == 0)
    check = doctor(*flags, authority.file)[1]['certificate']
    assert check['result'] == 'failed' and check['text'].endswith('127.0.0.1, to which clients are sent')
    assert not advice_on(node, 'certificate')

    advice, = wait_until('the status shows it',
                         lambda: advice_on(node, 'certificate') or refuse(node, authority.context()))
    assert 'lacks the name 127.0.0.1' in advice['text'] and not advice['alarm']
    renewed = authority.issue('DNS:shoal.test,IP:127.0.0.1')
    replace(own.key, renewed.key.read_bytes())
    replace(own.file, renewed.file.read_bytes())
    wait_check(node, 'certificate', 'passed')


def test_a_connection_that_ends_for_another_reason_has_not_refused_the_certificate(cluster):
    authority = Authority(cluster.directory)
    own = authority.issue('DNS:shoal.test')
    by_name, idle, strict = nodes = [cluster.add(name, tls='optional', **own.settings, **SMALL)
                                     for name in ('by_name', 'idle', 'strict')]
    by_name.settings['advertise_client'] = f'localhost:{by_name.client_port}'
    strict.settings.update(tls='required', tls_client_ca_file=authority.file)
    known = authority.context(own)
    known.check_hostname = False
    use_tls(strict, known)
    start_all(nodes)

    unused = connect(idle.client_port, known)
    refuse_by_closing(by_name, authority.context())  # A health check does the same, and asks for no name.
    anonymous = authority.context()
    anonymous.check_hostname = False
    with pytest.raises(OSError):  # Here it is the node that refuses.
        connect(strict.client_port, anonymous).socket.recv(1)
    time.sleep(5.5)  # A refusal would have come by now (REFUSAL_MS).
    unused.socket.close()
    assert 'showed no client certificate' in strict.log()
    wait_until('it has left', lambda: idle.status()['tls']['connections'] == 0)
    assert [node.name for node in nodes if advice_on(node, 'certificate')] == []

    wait_until('an alert counts without a name too',
               lambda: advice_on(by_name, 'certificate') or refuse_with_alert(by_name, authority.context()))
