# SPDX-License-Identifier: Apache-2.0
"""The output of the programs on terminals, full disks and closed pipes."""
import os
import pty
import re
import subprocess

from harness.cluster import SHOALD, SLOW_S, TOOL, environment, shoal, shoald, wait_until
from harness.proxy import Proxy
from harness.terminal import on_terminal, redirected


def test_lost_output_is_an_error(cluster):
    node, = cluster.start('a')
    tool = *TOOL, '--node', node.address
    large = bytes(range(256)) * 4096
    for key, value in ('large', large), ('two', 'a'), ('two', 'b'):
        node.call('put', 'b', key, value)
    for command in ('get b large', 'get b two', 'get b none --json', 'put b k v --json', 'status',
                    'del b k --json', 'health', 'locate b k', 'load b -', 'bench --requests 1',
                    '--help', '--version'):
        done = redirected('>/dev/full', *tool, *command.split())
        assert done.returncode == 2 and b'output: No space left' in done.stderr, done
    get = *tool, 'get', 'b', 'large'
    assert redirected('>&-', *get).returncode == 2
    assert redirected('2>/dev/full', *get, '--verbose').returncode == 2
    assert redirected('2>&-', *get, '--verbose').returncode == 0
    assert redirected('', *get, preexec_fn=lambda: os.set_blocking(1, False)).stdout == large
    reader, writer = os.pipe()
    os.close(reader)
    done = redirected('', *get, stdout=writer, restore_signals=False)  # SIGPIPE stays ignored
    os.close(writer)
    assert done.returncode == 2 and b'Broken pipe' in done.stderr, done

    node.stop()
    make_token = '--make-token', 'app', '--allow', 'read'
    for command in ['--version'], ['--help'], ['--check', node.data], make_token:
        done = redirected('>/dev/full', SHOALD, *command)
        assert done.returncode == 1 and b'cannot write' in done.stderr, done
    done = redirected('2>/dev/full', SHOALD, *make_token)
    assert done.returncode == 1 and not done.stdout, done


def test_control_characters_never_reach_a_terminal(cluster):
    node, = cluster.start('a')
    get = '--node', node.address, 'get', 'b'
    controls, escaped = b'\x1b[2J\r\x7f\x9b\xc2\x9b', r'\x1b[2J\x0d\x7f\x9b\xc2\x9b'
    text = 'ß€😀\t' * 5000  # stdio splits it inside characters
    node.call('put', 'b', 'k', text.encode() + controls + b'\xe2')
    assert on_terminal(*get, 'k') == text + escaped + '\\xe2\n'
    assert escaped in on_terminal(*get, controls)
    assert escaped in on_terminal(controls)

    key = controls + b"it's \\n"
    for value in 'ab':
        node.call('put', 'b', key, value)
    command = on_terminal(*get, key).splitlines()[-1]
    assert command.isprintable(), command
    pasted = redirected('', 'bash', '-c', 'shoal() { printf %s "$6"; }; ' + command)
    assert pasted.stdout == key, pasted


def test_a_key_cannot_pass_for_other_keys_on_a_terminal(cluster):
    node, = cluster.start('a')
    tool = '--node', node.address
    key, shown = 'a\nb\tc\u202ed\u2067', r'a\x0ab\x09c\xe2\x80\xaed\xe2\x81\xa7'
    node.call('put', 'b', key, 'v')
    assert shoal(*tool, 'set', 'add', 'sets', 'k', key).returncode == 0
    for command in 'list b', 'scan b', 'set get sets k':
        assert on_terminal(*tool, *command.split()) == shown + '\n', command
        assert shoal(*tool, *command.split()).stdout == key + '\n', command

    for value in 'ab':
        node.call('put', 'b', 'a\u202eb', value)
    command = on_terminal(*tool, 'get', 'b', 'a\u202eb').splitlines()[-1]
    pasted = redirected('', 'bash', '-c', 'shoal() { printf %s "$6"; }; ' + command)
    assert pasted.stdout == 'a\u202eb'.encode(), pasted


def test_help_is_grouped_and_lists_only_the_flags_that_a_command_uses():
    assert '\nBackups and exports:\n  backup ' in shoal('--help').stdout
    get, backups, health = (shoal(name, '--help').stdout for name in ('get', 'backups', 'health'))
    assert get.index('Prints the value') < get.index('shoal get fruit') < get.index('  --r QUORUM')
    assert '--ca-file' not in get and get.count('connection flags') == 1
    assert '--verbose' in get and '--verbose' not in health
    assert 'connection flags' not in backups


def test_help_begins_with_examples_that_work(cluster):
    node, = cluster.start('a')
    examples = shoal('--help').stdout.split('\n\n')[1].splitlines()[1:]
    put, get, status = (shoal('--node', node.address, *line.partition('#')[0].split()[1:])
                        for line in examples)
    assert put.returncode == status.returncode == 0 and get.stdout == 'red', (put, get, status)


def test_help_lists_the_common_flags_first():
    for command, common, others in (('put', 'consistency w ttl-ms json', 'n pr pw overwrite verbose'),
                                    ('get', 'consistency r context json', 'n pr at'),
                                    ('restore', 'at overwrite plan', 'r w pw')):
        before, after = (re.findall(r'(?m)^  --(\S+)', part)
                         for part in shoal(command, '--help').stdout.split('Less common flags:'))
        assert set(common.split()) <= set(before) and set(others.split()) <= set(after), (before, after)
        assert not set(before) & set(after)
    assert 'Less common' not in shoal('health', '--help').stdout


def test_help_describes_a_shared_flag_only_for_its_command():
    restore, bench, load = (shoal(name, '--help').stdout for name in ('restore', 'bench', 'load'))
    assert 'restore only this bucket' in restore and 'but keep new ones' in restore
    assert 'bench' not in restore + load and 'restore' not in bench and 'load' not in bench
    assert 'connection (16)' in bench and 'connection (512)' in load


def test_a_token_that_is_not_made_is_reported_at_the_terminal(cluster):
    for flags, words in ('--allow admn', 'read, write or admin'), ('--alow admin', 'alow'), ('', ''):
        screen, terminal = pty.openpty()
        # The leader of a new session gets the first terminal that it opens as its own.
        line = f'exec 3<>"$1"; "$0" --make-token ops {flags} >>clients 2>ops.token; echo end >&3'
        subprocess.run(['sh', '-c', line, os.path.abspath(SHOALD), os.ttyname(terminal)], check=True,
                       cwd=cluster.directory, env=environment(), start_new_session=True, timeout=SLOW_S)
        shown = ''
        while not shown.endswith('end\r\n'):
            shown += os.read(screen, 4096).decode()
        os.close(screen)
        os.close(terminal)
        assert words in shown if words else shown == 'end\r\n', shown


def test_help_and_version_have_their_usual_spellings():
    for program, short, long in ((shoal, '-h', '--help'), (shoal, 'help', '--help'),
                                 (shoal, 'help load', 'load --help'), (shoal, '-V', '--version'),
                                 (shoal, 'get -h', 'get --help'), (shoald, '-h', '--help'),
                                 (shoald, '-V', '--version')):
        done = program(*short.split())
        assert done.returncode == 0 and done.stdout == program(*long.split()).stdout != '', done


def test_advice_is_wrapped_on_a_terminal_and_its_command_is_not(cluster):
    def advice_and_screen():
        """The advice can change between two requests, while gossip about the other member arrives."""
        for advice in first.status()['advice']:
            if advice['command'].startswith('replace'):
                shown = on_terminal('status', '--node', first.address)
                return advice['text'] in ' '.join(shown.split()) and (advice, shown)

    first, _, last = cluster.start('abc', give_up_after='never')
    last.stop()
    advice, shown = wait_until("the tool shows the node's advice", advice_and_screen)
    assert advice['text'] not in shown
    assert f'shoal {advice["command"]} --node {first.address}' in map(str.strip, shown.splitlines())


def test_a_long_status_ends_with_the_members_that_are_away_only_on_a_terminal(cluster):
    node, = cluster.start('a')
    proxy, status = Proxy(node), node.status()
    proxy.faults['status'] = status
    command = 'status', '--node', proxy.address
    status['verdict'].update(title='Degraded', text='Not all members answer.')
    assert on_terminal(*command).count('Degraded') == 1
    status['members'] = members = [{**status['members'][0], 'name': f'n{i:02}'} for i in range(60)]
    members[1].update(state='removed', routed_around=True)
    members[2].update(state='dead', stray=True)
    assert 'Away' not in on_terminal(*command)
    members[3].update(state='dead')
    members[4].update(routed_around=True)
    assert on_terminal(*command).endswith('\n\nDegraded. Not all members answer.\nAway: n03, n04\n')
    assert shoal(*command).stdout.splitlines()[-1].startswith('  n59 ')
