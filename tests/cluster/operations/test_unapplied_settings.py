# SPDX-License-Identifier: Apache-2.0
"""What the operator has written is in effect, or the plan, the reload and the status say that it is not."""
import pathlib
import re
import shlex
import shutil
import subprocess

import pytest

from harness.certificates import Authority, replace
from harness.cluster import SHOAL, refused, shoal, wait_until, wait_whole
from harness.reloading import reload, write
from harness.tokens import Tokens


def commands(node):
    return [each['command'] for each in node.status()['advice'] if each['about'] in ('zone', 'weight')]


def advice(node):
    return ' '.join(each['text'] for each in node.status()['advice'])


def wait_status(node, title, wanted):
    wait_until(f'{title}, with {wanted}',
               lambda: (node.status()['verdict']['title'], commands(node)) == (title, wanted))


def run(node, command, code=0):
    done = shoal(*shlex.split(command), '--node', node.address)
    assert done.returncode == code, done
    return done.stdout


def test_an_edited_zone_or_weight_leads_to_its_command(cluster):
    node, = cluster.start('a')
    wanted = ["zone a='$two'", 'weight a=200']
    write(node, zone='$two', weight=200)
    for _ in range(2):
        said = run(node, 'reload', 3)
        assert all(f'shoal {command} --node' in said for command in wanted) and 'restart' not in said
    wait_status(node, 'Needs attention', wanted)
    assert 'restart' not in run(node, 'status') and 'settings-need-restart' not in node.log()
    assert node.call('reload')['needs_restart'] == ['zone', 'weight']  # for a tool before 0.13

    node.stop()
    wait_status(node.start(), 'Healthy', wanted)
    assert 'shoal zone' in run(node, 'reload')
    for command in wanted:
        run(node, f'{command} --wait')
    wait_status(node, 'Healthy', [])


@pytest.mark.parametrize('name', ["it's$HOME", '-x'])
def test_advised_commands_can_be_pasted_whatever_a_node_is_called(cluster, name):
    def paste(command):
        done = subprocess.run(['sh', '-c', f'shoal() {{ "$TOOL" "$@"; }}; {command}'], capture_output=True,
                              text=True, env={'TOOL': SHOAL, 'SHOAL_NODES': member.address})
        assert done.returncode == 0, done

    def printed(verb):
        return wait_until(f'the status advises `{verb}`', lambda: re.search(
            f'(?m)shoal {verb} .*--node.*$', shoal('status', '--node', member.address).stdout))[0]

    member, = cluster.start('a', partitions=16)
    node = cluster.add(name, partitions=16, seed=[member.settings['listen_node']]).start()
    paste(wait_until('the new node names its command', lambda: re.search(
        '`(shoal add .*?)`', str(node.status()['waiting_for'])))[1].replace(' add ', ' add --plan ', 1))
    paste(printed('add'))
    write(node, weight=200)
    run(node, 'reload', 3)
    paste(printed('weight'))


def test_a_difference_from_a_command_or_a_default_changes_no_verdict(cluster):
    node = cluster.add('a', zone=None).start()
    wait_status(node, 'Healthy', [])
    run(node, 'zone a=one --wait')
    run(node, 'weight a=200 --wait')
    wait_status(node, 'Healthy', [])
    write(node, zone='one', weight=200)
    run(node, 'reload')
    wait_status(node, 'Healthy', [])
    run(node, 'weight a=50 --wait')
    run(node, 'reload')
    wait_status(node, 'Healthy', ['weight a=200'])


def test_no_command_is_advised_for_a_deleted_zone(cluster):
    node = cluster.add('a', zone='one').start()
    wait_status(node, 'Healthy', [])
    write(node, zone=None)
    said = run(node, 'reload', 3)
    assert 'cannot be removed' in said and 'shoal' not in said
    wait_status(node, 'Healthy', [''])


def test_no_restart_is_advised_that_the_store_would_refuse(cluster):
    member, = cluster.start('a', partitions=16)
    new = cluster.add('b', partitions=32, seed=[member.settings['listen_node']]).start()
    wait_until('it answers', new.status)
    write(member, cluster_name='other')
    write(new, partitions=16)
    for node, words in (member, 'made with cluster_name = shoal'), (new, 'made with partitions = 32'):
        for said in run(node, 'reload --no-route', 3), advice(node), node.log():
            assert words in said and ('an empty data_dir' in said) == (node is new)
            assert 'needs a restart' not in said and 'need-restart' not in said
        assert not node.status()['needs_restart']
    reload(member, cluster_name=None)
    assert 'made with' not in advice(member)
    new.stop()
    shutil.rmtree(new.data)
    wait_until('it answers again', new.start().status)


def test_a_replacement_in_another_zone_is_named(cluster):
    a, _, c = nodes = cluster.add_group('abc', partitions=16)
    for node in nodes:
        node.settings['zone'] = f'rack-{node.name}'
    wait_whole([node.start() for node in nodes])
    c.stop()
    new = cluster.add('d', partitions=16, zone='rack-a', weight=50, seed=[f'127.0.0.1:{a.node_port}']).start()
    wait_until('it is known', lambda: 'd runs, but' in advice(a))
    write(new, weight=60)
    assert 'needs a restart for weight' in run(new, 'reload --no-route', 3)
    reload(new, weight=50)

    said = run(a, 'replace c d --wait')
    assert '`shoal zone d=rack-a`' in said and '`shoal weight d=50`' in said
    assert 'some partitions get two owners in one zone' in said
    wait_until('the status has the commands', lambda: commands(a) == ['zone d=rack-a', 'weight d=50'])
    assert new.status()['zone'] == 'rack-c'
    for command in 'weight a=200', 'zone b=other':
        assert 'no partition gets two' not in run(a, f'{command} --plan')
    assert 'no partition gets two' in run(a, 'zone d=other --plan')


@pytest.mark.parametrize('setting', ['cluster_key_file', 'client_auth_file', 'tls_certificate_file',
                                     'tls_key_file', 'tls_client_ca_file'])
def test_the_status_names_a_file_until_it_is_applied(cluster, setting):
    tokens, authority = Tokens(cluster), Authority(cluster.directory)
    tokens.make('ops', 'admin')
    node = cluster.add('a', client_auth_file=tokens.path, tls='optional', tls_client_ca_file=authority.file,
                       **authority.issue().settings).start()
    node.token = tokens.tokens['ops']
    wait_status(node, 'Healthy', [])
    path = pathlib.Path(node.settings[setting])
    good = path.read_bytes()
    replace(path, b'nonsense\n')
    refused('refused', '', node.call, 'reload')
    wait_until('it is named', lambda: setting in advice(node))
    assert node.status()['verdict']['title'] != 'Healthy' and node.serves()
    replace(path, good)
    node.call('reload')
    wait_status(node, 'Healthy', [])


def test_the_status_names_all_settings_that_wait_or_are_overridden(cluster):
    node = cluster.add('a')
    node.variables['SHOAL_SIBLINGS_MAX'] = '9'
    wait_status(node.start(), 'Healthy', [])
    reload(node, siblings_max=4)
    assert "overrides its file's siblings_max" in advice(node)
    wait_status(node, 'Healthy', [])
    reload(node, nodes_per_machine=2, assume_no_rollback='true')
    assert 'a needs a restart for nodes_per_machine, assume_no_rollback' in advice(node)
