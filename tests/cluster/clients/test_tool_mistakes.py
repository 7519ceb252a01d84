# SPDX-License-Identifier: Apache-2.0
"""Mistakes in the tool's command line are refused, or get a warning if a script may rely on them."""
import re
import shlex

import pytest

from harness.cluster import shoal

pytestmark = pytest.mark.quick
ANY_TEXT = '--value', '--prefix', '--after', '--before', '--key'


@pytest.fixture
def tool(cluster):
    node, = cluster.start('a')

    def run(line, code=0, **variables):
        done = shoal(*shlex.split(line), variables={'SHOAL_NODES': node.address, **variables})
        assert done.returncode == code, done
        return done
    return run


def flags_with_values(*command):
    return re.findall(r'^  (--[a-z-]+) [A-Z]', shoal(*command, '--help').stdout, re.MULTILINE)


def test_no_flag_takes_the_next_flag_for_its_value_in_silence():
    commands = re.findall(r'^  ([a-z-]+) +[a-z]', shoal('--help').stdout.split('Plain keys')[1], re.MULTILINE)
    flags = {flag: command for command in ['get', *commands] if command[0] != '-'
             for flag in flags_with_values(command)} | dict.fromkeys(flags_with_values(), 'get')
    assert {'--zone', '--as', '--holder', '--hosts', *ANY_TEXT} <= flags.keys()
    for flag, command in flags.items():
        done = shoal(command, flag, '--json', '--help')  # With --help, nothing else is done.
        assert (done.returncode == 0) == (flag in ANY_TEXT) and 'variable unset' in done.stderr, done


def test_an_unset_variable_deletes_nothing(cluster, tool):
    backups = cluster.directory / 'backups'
    tool('put b old v')
    tool(f'backup {backups}')
    tool('put b new v')
    restore = f'restore {backups} --exact --bucket b'
    for line in ('drop b --zone --prefix=tmp/', 'drop b --zone --registers', 'drop b --zone -registers',
                 'drop b --zone --plan', '--zone --registers drop b', 'del --zone -- b new',
                 'drop b --node --registers', f'{restore} --zone --plan', f'{restore} --zone --dry-run',
                 f'{restore} --as --plan', f'--as --diff {restore}'):
        assert 'needs a value' in tool(line, code=2).stderr
    assert tool('scan b').stdout.split() == ['new', 'old']


def test_keys_values_and_names_may_still_look_like_flags(cluster, tool):
    for text, warns in ('--json', True), ('--', True), ('--plan', False), ('--x', False), ('-', False):
        assert bool(tool(f'put --value {text} -- --odd {text}').stderr) == warns
        assert tool(f'get -- --odd {text}').stdout == text
        assert not tool(f'put --value={text} -- --odd {text}').stderr
    assert tool('scan --prefix --json -- --odd').stdout == '--json\n'
    assert tool('scan --after --json --before --x -- --odd').stdout == '--plan\n'
    tool(f'backup -- {cluster.directory}/backups --odd')
    tool(f'restore {cluster.directory}/backups --bucket --odd --as=--plan')
    assert tool('get -- --plan --x').stdout == '--x'
    assert tool('register add b n -3 --min -5').stdout == '-3\n'
