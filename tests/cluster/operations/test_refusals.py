# SPDX-License-Identifier: Apache-2.0
"""What does not fit together is refused in words that name it, by both sides where there are two;
and the healthy cluster goes on."""
import errno
import os
import re
import shutil

import pytest

from harness.admin import wait_advice
from harness.cluster import Refused, free_port, mounted, obey_modes, refused, shoald, wait_until, wait_whole
from harness.faults import Faults

BUCKET = 'refusals'
SETTLED_MS = 5500  # who runs for so long does not give way to a copy


def check_serves(nodes):
    wait_whole(nodes)
    for number, node in enumerate(nodes):
        node.call('put', BUCKET, f'key{number}', b'v', {'overwrite': True, 'w': 'all'})
        answer = nodes[number - 1].call('get', BUCKET, f'key{number}', {'r': 'all'})
        assert answer['values'] == [b'v'], answer


def wait_logged(node, words):
    """Until the log, or the standard error of a node that ended, says it."""
    return wait_until(f'{node.name} says {words!r}', lambda: re.search(words, node.log()))


def joins(cluster, nodes, name, **settings):
    """One more node, that has the cluster's nodes as seeds."""
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    return cluster.add(name, **{'seed': seeds, **settings}).start()


def check_refused(cluster, nodes, words, name='x', **settings):
    """Both the newcomer and somebody of the cluster say it; the newcomer never serves."""
    marks = [len(node.log()) for node in nodes]
    newcomer = joins(cluster, nodes, name, **settings)
    wait_logged(newcomer, words)
    wait_until(f'the cluster says {words!r}', lambda: any(
        re.search(words, node.log()[mark:]) for node, mark in zip(nodes, marks)))
    if newcomer.running():
        status = newcomer.status()
        assert status['state'] == 'joining', status
        newcomer.stop()
    check_serves(nodes)


def test_another_cluster_name_is_named(cluster):
    check_refused(cluster, cluster.start('abc'), 'cluster_name', cluster_name='another')


def test_another_cluster_key_is_named(cluster):
    other = cluster.directory / 'other.key'
    assert shoald('--make-key', other).returncode == 0
    check_refused(cluster, cluster.start('abc'), 'cluster_key_file', cluster_key_file=other)


def test_other_partitions_are_named(cluster):
    check_refused(cluster, cluster.start('abc'), 'partitions', partitions=512)


def test_another_n_max_is_named(cluster):
    check_refused(cluster, cluster.start('abc'), 'n_max', n_max=2)


def test_a_name_that_is_taken_is_named(cluster):
    check_refused(cluster, cluster.start('abc'), "called 'b'|named b", name='b')


def test_lists_that_differ_are_named(cluster):
    nodes = cluster.add_group('abc')
    nodes[2].settings['expect'] = ['a', 'c', 'zoe']
    for node in nodes:
        node.start()
    wait_logged(nodes[0], 'expect')
    wait_logged(nodes[2], 'expect')
    waiting = wait_until('the state says why', lambda: nodes[0].status()['waiting_for'])
    assert 'expect' in waiting, waiting
    nodes[2].stop()
    nodes[2].settings['expect'] = ['a', 'b', 'c']
    nodes[2].start()
    check_serves(nodes)


def test_a_name_misspelt_everywhere_is_shown_beside_the_one_that_is_meant(cluster):
    nodes = cluster.add_group('abc')
    for node in nodes:
        node.settings['expect'] = ['a', 'b', 'x']
        node.start()
    wait_logged(nodes[0], 'missing: x; known, but not expected: c')
    wait_logged(nodes[2], '`expect` does not name this node')


def test_a_node_that_lost_its_data_directory_is_told_what_it_needs(cluster):
    nodes = cluster.start('abc')
    nodes[1].kill()
    kept = nodes[1].data.rename(nodes[1].directory / 'kept')
    nodes[1].start()
    wait_logged(nodes[0], "called 'b': if the member has lost .*`identity` back")
    wait_logged(nodes[1], 'the peer says: .*`identity` back')
    wait_logged(nodes[1], 'not a member yet.*`shoal replace b b`')
    wait_advice(nodes[0], 'b does not answer, and a new node with its name runs without its data_dir')
    nodes[1].stop()
    shutil.rmtree(nodes[1].data)
    nodes[1].data.mkdir()
    shutil.copy(kept / 'identity', nodes[1].data)
    nodes[1].start()
    wait_until('b is back', lambda: any(
        member['name'] == 'b' and member['state'] == 'alive' and not member['routed_around']
        for member in nodes[0].status()['members']))


def test_nobody_serves_in_a_cluster_that_another_node_formed_alone(cluster):
    nodes = cluster.add_group('abc')
    alone, others = nodes[0], nodes[1:]
    right = dict(alone.settings)
    del alone.settings['expect'], alone.settings['seed']
    wait_until('a serves alone', alone.start().serves)
    for node in [*[other.start() for other in others], joins(cluster, nodes, 'd')]:
        wait_logged(node, 'not a member yet.*if a formed a cluster alone')
        wait_logged(node, 'link-up .*name=a')
    alone.stop()
    (alone.data / 'cluster').unlink()
    alone.wipe()
    alone.settings = right
    alone.start()
    check_serves(nodes)


def check_lines(node):
    """A line is a time, a level, an event and key=value, where " begins and ends a value."""
    pair = r'[a-z_-]+=("[^"]*"|[^\s"]*)'
    for line in node.log().splitlines():
        assert re.fullmatch(rf'\S+ (error|warning|info|debug) \S+( {pair})*', line), line
        assert 'name=?' not in line, line


def test_every_line_of_a_log_can_be_parsed(cluster):
    nodes = cluster.start('abc')
    refused('bad_request', '"one"', nodes[0].call, 'get', BUCKET, 'key', {'r': 'two'})
    refused('unknown_method', '', nodes[0].call, 'x" y="z')
    wait_logged(joins(cluster, nodes, 'x', cluster_name='another'), 'cluster_name')
    joins(cluster, nodes, 'y', partitions=512)
    wait_logged(nodes[0], r'link-refused peer=[0-9a-f]{16} name=\w* address=127.0.0.1:|'
                          'peer-refused peer=[0-9a-f]{16} name=y')
    for node in cluster.nodes:
        check_lines(node)


def check_forming_names(cluster, setting, value):
    nodes = cluster.add_group('abc')
    right = nodes[2].settings.get(setting)
    nodes[2].settings[setting] = value
    for node in nodes:
        node.start()
    for node in nodes:
        wait_until(f'{node.name} names it', lambda at=node: setting in (
            at.status()['waiting_for'] or ''))
    assert any(setting in member['differs'] for member in nodes[0].status()['members'])
    wait_logged(nodes[0], f'member-differs name=c setting={setting}')
    nodes[2].stop()
    del nodes[2].settings[setting]
    if right:
        nodes[2].settings[setting] = right
    shutil.rmtree(nodes[2].data)
    return nodes


def test_settings_that_differ_are_named_before_the_cluster_forms(cluster):
    check_forming_names(cluster, 'partitions', 512)


def test_an_n_max_that_differs_is_named_before_the_cluster_forms(cluster):
    check_forming_names(cluster, 'n_max', 2)


def test_a_list_without_the_node_itself_is_named(cluster):
    node = cluster.add('a', expect=['b', 'c']).start()
    wait_logged(node, '`expect` does not name this node')
    assert node.status()['state'] == 'joining'


def test_a_node_with_seeds_alone_waits_and_says_for_what(cluster):
    node = cluster.add('a', seed=['127.0.0.1:1']).start()
    wait_until('it says so', lambda: node.status()['waiting_for'])
    assert node.status()['state'] == 'joining'
    assert node.call('ping') == {}


def test_a_node_that_finds_nobody_says_why(cluster):
    expect = ['a', 'b']
    other = cluster.add('b', expect=expect).start()
    wait_logged(other, 'missing: a; no `seed` is set here')
    for seed, words in ((other.address, 'no `seed` answers: are they node ports'),
                        ('nowhere.invalid:7501', 'no `seed` has an address yet'),
                        ('192.0.2.1:7501', '`listen_node` is an address of this machine only')):
        joins(cluster, [], 'a', expect=expect, seed=[seed])
        wait_logged(cluster.nodes[-1], words)
        cluster.nodes[-1].stop()
    alone = cluster.add('a', expect=expect)
    alone.settings['seed'] = [f'127.0.0.1:{alone.node_port}']
    wait_logged(alone.start(), '`seed` names this node alone')
    alone.stop()
    alone.settings['seed'] = [f'127.0.0.1:{other.node_port}']
    check_serves([alone.start(), other])


def test_a_peer_that_takes_no_connection_is_told_once_with_the_reason(cluster):
    nodes = cluster.add_group('abc')
    faults = Faults(nodes[0])
    faults.refused_port = nodes[2].node_port  # gossip passes
    for node in nodes:
        node.start()
    why = f'no connection to 127.0.0.1:{nodes[2].node_port}: Connection refused'
    wait_logged(nodes[0], f'peer-unreachable .* name=c reason="{why}')
    assert any(why == member['refusal'] for member in nodes[0].status()['members'])
    faults.refused_port = 0
    wait_whole(nodes)
    assert nodes[0].log().count(why) == 1


def test_a_node_that_serves_alone_says_whom_it_misses(cluster):
    nodes = cluster.start('abc')
    for node in nodes:
        node.stop()
    nodes[0].start()
    for name in 'bc':
        wait_logged(nodes[0], f'name={name} reason="not heard of since .*no `seed` answers')


def answer_code(node):
    try:
        node.call('get', BUCKET, 'key0')
        return 'ok'
    except Refused as refusal:
        return refusal.code


def test_a_copied_data_directory_is_told_from_its_original(cluster):
    nodes = cluster.start('abc')
    nodes[1].stop()
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    copy = cluster.add('b', seed=seeds, expect=['a', 'b', 'c'])
    shutil.copytree(nodes[1].data, copy.data)
    nodes[1].start()
    wait_whole(nodes)
    wait_until('the original has settled', lambda: nodes[1].status()['uptime_ms'] > SETTLED_MS)
    copy.start()
    wait_until('the copy stays out', lambda: 'identity' in (copy.status()['waiting_for'] or ''))
    assert re.search('identity', copy.log())
    wait_until('the cluster says it', lambda: any(
        re.search('identity', node.log()) for node in nodes))
    wait_until('so do its clients', lambda: answer_code(copy) == 'refused')
    check_serves(nodes)
    copy.stop()
    check_serves(nodes)


def test_a_node_that_moves_to_another_address_is_no_copy(cluster):
    nodes = cluster.start('abc')
    nodes[1].kill()
    nodes[1].settings['listen_node'] = f'127.0.0.1:{free_port()}'
    nodes[1].start()
    check_serves(nodes)


def test_a_second_process_on_one_data_directory_does_not_start(cluster):
    node = cluster.start('a')[0]
    second = shoald('--config', node.write_config(), '--listen-client',
                    f'127.0.0.1:{free_port()}', '--listen-node', f'127.0.0.1:{free_port()}')
    assert second.returncode == 1, second
    assert re.search('lock|in use|another', second.stderr), second.stderr
    check_serves([node])


def test_a_data_directory_of_another_node_is_refused(cluster):
    node = cluster.start('a')[0]
    node.stop()
    result = shoald('--config', node.write_config(), '--name', 'b')
    assert result.returncode == 1 and "'a'" in result.stderr and "'b'" in result.stderr, result
    node.start()
    check_serves([node])


def test_only_a_node_that_runs_alone_keeps_its_name_on_a_host_of_another_name(cluster):
    node = cluster.add('first-host')
    for key in 'seed', 'expect':
        node.settings.pop(key, None)
    wait_until('it serves', node.start().serves)
    node.stop()
    del node.settings['name']
    clone = shoald('--config', node.write_config(), '--seed', f'127.0.0.1:{free_port()}')
    assert clone.returncode == 1 and "named 'first-host'" in clone.stderr, clone
    wait_until('it serves again', node.start().serves)
    assert node.status()['node'] == 'first-host'
    assert not node.call('reload')['needs_restart']


def test_a_layout_of_another_cluster_is_refused(cluster):
    node, other = cluster.add('a').start(), cluster.add('b').start()
    for each in node, other:
        wait_until('it serves', each.serves)
        each.stop()
    shutil.copy(other.data / 'cluster', node.data)
    result = shoald('--config', node.write_config())
    assert result.returncode == 1 and 'move "cluster" away' in result.stderr, result
    kept = (node.data / 'store').rename(node.directory / 'kept')
    result = shoald('--config', node.write_config())
    assert result.returncode == 1 and 'leaves this node out' in result.stderr, result
    shutil.rmtree(node.data / 'store')
    kept.rename(node.data / 'store')
    (node.data / 'cluster').unlink()
    node.start()
    check_serves([node])


def test_a_store_of_other_settings_is_refused(cluster):
    node = cluster.start('a')[0]
    node.stop()
    for setting, value in (('cluster-name', 'other'), ('partitions', '256')):
        result = shoald('--config', node.write_config(), f'--{setting}', value)
        assert result.returncode == 1 and value in result.stderr, result


def test_what_a_layout_keeps_as_it_was_is_told(cluster):
    node = cluster.start('a')[0]
    assert 'settings-ignored' not in node.log()
    node.stop()
    node.settings.update(zone='new', weight=7, expect=['a', 'b'])
    wait_until('it serves', node.start().serves)
    assert 'settings-ignored reason="expect, zone, weight: this differs' in node.log()
    assert "zone 'zone-a' and weight 100" in node.log()


@pytest.mark.one_loop('it expects the files of one loop in the folder `store`')
def test_a_store_of_another_format_is_refused_and_kept(cluster):
    node = cluster.start('a')[0]
    node.call('put', BUCKET, 'key', b'v')
    node.stop()
    path = node.data / 'store/FORMAT'
    text = path.read_text()
    path.write_text(re.sub(r'store \d+', 'store 1', text))
    files = sorted(path.parent.iterdir())
    result = shoald('--config', node.write_config())
    assert result.returncode == 1 and 'shoal store 1' in result.stderr, result
    assert 'move it away' in result.stderr, result
    assert sorted(path.parent.iterdir()) == files
    path.write_text(text)
    node.start()
    wait_until('it serves', node.serves)
    assert node.call('get', BUCKET, 'key')['values'] == [b'v']


def test_rival_first_layouts_are_recognised(cluster):
    nodes, rivals = cluster.start('abc'), cluster.start('def')
    for node in rivals:
        node.call('put', BUCKET, 'rival', b'v', {'overwrite': True})
    rivals[0].stop()
    rivals[0].settings['seed'] = nodes[0].settings['seed']
    rivals[0].start()
    words = 'formed apart'
    wait_until('both sides say it', lambda: any(re.search(words, node.log()) for node in nodes) and
               any(re.search(words, node.log()) for node in rivals))
    wait_until('status says it', lambda: any(
        words in member['refusal'] for node in nodes for member in node.status()['members']))
    for each in (nodes, rivals):
        check_serves(each)
    assert rivals[1].call('get', BUCKET, 'rival')['values'] == [b'v']


def key_error(cluster, *flags):
    result = shoald('--name', 'a', '--data-dir', cluster.directory / 'data', *flags)
    assert result.returncode == 1, result
    assert len(result.stderr.splitlines()) == 1, result.stderr
    assert not (cluster.directory / 'data').exists() or 'data' not in result.stderr
    return result.stderr


def test_a_cluster_key_that_protects_nothing_is_refused(cluster):
    key = cluster.directory / 'key'
    assert 'insecure = true' in key_error(cluster)
    assert '--make-key' in key_error(cluster)
    assert 'No such file or directory: copy it' in key_error(cluster, '--cluster-key-file', key)
    assert 'name the file in it' in key_error(cluster, '--cluster-key-file', cluster.directory)
    assert shoald('--make-key', key).returncode == 0
    assert 'exists' in shoald('--make-key', key).stderr  # it is never written over
    assert oct(key.stat().st_mode & 0o777) in ('0o400', '0o600')
    os.chmod(key, 0o644)
    error = key_error(cluster, '--cluster-key-file', key)
    assert 'chmod' in error or 'permission' in error or 'read by others' in error, error
    os.chmod(key, 0o600)
    right = key.read_text()
    for text in (right[1:], f' {right}', f'\ufeff{right}', f'"{right.strip()}"\n'):
        key.write_text(f'# a comment\n{text}')
        size = len(text.encode()) - 1
        assert f'line 2, of {size} char' in key_error(cluster, '--cluster-key-file', key), text
    key.write_text('abc')
    assert '32 bytes' in key_error(cluster, '--cluster-key-file', key)
    key.write_bytes(b'x' * 33)
    assert '32 bytes' in key_error(cluster, '--cluster-key-file', key)
    assert 'only one' in key_error(cluster, '--cluster-key-file', key, '--insecure')


def data_error(cluster, path, prepare=None):
    result = shoald('--name', 'a', '--insecure', '--data-dir', path, '--listen-client',
                    f'127.0.0.1:{free_port()}', '--listen-node', f'127.0.0.1:{free_port()}', prepare=prepare)
    assert result.returncode == 1 and str(path) in result.stderr, result
    return result.stderr.splitlines()[-1]


def test_a_data_directory_that_cannot_be_one_is_named_with_what_to_do(cluster):
    path = cluster.directory / 'file'
    path.write_text('')
    assert 'a file in its place' in data_error(cluster, path)
    assert 'a file in its place' in data_error(cluster, path / 'data')
    assert 'make the directory' in data_error(cluster, cluster.directory / 'no' / 'data')
    place = cluster.directory / 'mounted'
    with mounted(place, '-t', 'tmpfs', '-o', 'ro', 'none'):
        assert 'can write' in data_error(cluster, place / 'data')
        assert 'can write' in data_error(cluster, place)


@pytest.mark.skipif(os.geteuid() != 0, reason='only root can give a directory away')
@pytest.mark.parametrize('mode', [0o755, 0o700])
def test_a_data_directory_of_another_user_is_named_with_both_users(cluster, mode):
    path = cluster.directory / 'bound'
    path.mkdir(mode)
    os.chown(path, 12345, 12345)
    error = data_error(cluster, path, obey_modes)
    assert 'the user 12345, but shoald runs as 0' in error and 'chown -R 0:' in error and 'lock' not in error


def test_an_identity_that_others_can_read_is_closed_to_them(cluster):
    node = cluster.start('a')[0]
    node.stop()
    os.chmod(node.data / 'identity', 0o644)
    node.start()
    check_serves([node])
    assert 'mode-corrected file=identity from=644' in node.log()


@pytest.mark.parametrize('lack, error, words', [
    ('no_locks', errno.ENOLCK, 'cannot lock files'),
    ('no_directory_syncs', errno.EINVAL, 'cannot sync a directory'),
    ('no_links', errno.EPERM, 'has no hard links'),
    ('no_file_syncs', errno.EINVAL, 'cannot sync files'),
    ('no_file_syncs', errno.EOPNOTSUPP, 'cannot sync files'),
    ('no_modes', errno.EPERM, 'keeps no permissions')])
def test_a_file_system_that_lacks_something_is_named(cluster, lack, error, words):
    node = cluster.add('a')
    faults = Faults(node)
    has_data = lack not in ('no_links', 'no_file_syncs')  # The first start notices these two.
    if has_data:
        check_serves([node.start()])
        node.stop()
        os.chmod(node.data / 'identity', 0o777)
    setattr(faults, lack, error)
    assert node.start().wait_ended() == 1
    said = node.log_end(1)
    assert f'its file system {words}' in said
    assert ('with all its files to a local disk' if has_data else 'choose a local disk') in said
    assert 'another shoald' not in said and 'away' not in said
    setattr(faults, lack, 0)
    check_serves([node.start()])


def test_two_processes_that_start_with_one_identity_are_both_told(cluster):
    nodes = cluster.start('abc')
    nodes[1].stop()
    seeds = [f'127.0.0.1:{node.node_port}' for node in nodes]
    copy = cluster.add('b', seed=seeds, expect=['a', 'b', 'c'])
    shutil.copytree(nodes[1].data, copy.data)
    mark = len(nodes[1].log())
    nodes[1].start()
    copy.start()
    wait_until('both say it', lambda: all(
        'identity-refused' in log for log in (nodes[1].log()[mark:], copy.log())))
    copy.stop()
    nodes[1].stop()
    nodes[1].start()
    check_serves(nodes)


def test_a_client_port_that_other_machines_do_not_reach_is_told(cluster):
    node = cluster.add('a', client_open='true')
    wait_until('it serves', node.start().serves)
    assert 'settings-ignored reason="client_open has no effect' in node.log()
    assert 'clients-misled' not in node.log()
    for setting, told in (('advertise_node', 1), ('advertise_client', 1)):
        node.stop()
        node.settings[setting] = f'192.0.2.1:{free_port()}'
        wait_until('it serves', node.start().serves)
        assert node.log().count(f'clients-misled listen_client={node.address}') == told, node.log()


def test_an_address_that_is_taken_or_open_to_all_is_refused(cluster):
    node = cluster.start('a')[0]
    other = cluster.add('b')
    result = shoald('--config', other.write_config(), '--listen-client', node.address)
    assert result.returncode == 1 and 'listen_client' in result.stderr, result
    assert 'choose another port' in result.stderr, result
    result = shoald('--config', other.write_config(), '--listen-client', f'0.0.0.0:{free_port()}')
    assert result.returncode == 1 and 'client_open' in result.stderr, result
    result = shoald('--config', other.write_config(), '--advertise-node', f'[::]:{free_port()}')
    assert result.returncode == 1 and 'advertise_node' in result.stderr, result
