# SPDX-License-Identifier: Apache-2.0
"""Mistakes in the tool's command line are refused."""
import re
import shlex
import time

import pytest

from harness.cluster import free_port, shoal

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
        assert done.returncode != 0 and 'variable unset' in done.stderr, done


def test_an_unset_variable_deletes_nothing(cluster, tool):
    backups = cluster.directory / 'backups'
    tool('put b old v')
    tool(f'backup {backups}')
    tool('put b new v')
    restore = f'restore {backups} --exact --bucket b'
    for line in ('drop b --zone --prefix=tmp/', 'drop b --zone --registers', 'drop b --zone -registers',
                 'drop b --zone --plan', '--zone --registers drop b', 'del --zone -- b new',
                 'drop b --node --registers', f'{restore} --zone --plan', f'{restore} --zone --dry-run',
                 f'{restore} --as --plan', f'{restore} --as --dry-run', f'--as --diff {restore}',
                 f'{restore} --as --dryrun', 'register put b r --value --if-absent'):
        assert 'needs a value' in tool(line, code=2).stderr
    assert tool('scan b').stdout.split() == ['new', 'old']


def test_keys_values_and_names_may_still_look_like_flags(cluster, tool):
    for text in '--json', '--', '--plan', '--x', '-', '-n', '-h', '-json', '---':
        for joint in '=' if text == '--json' else ' =':
            assert not tool(f'put --value{joint}{text} -- --odd {text}').stderr
            assert tool(f'get -- --odd {text}').stdout == text
    assert tool('scan --prefix=--json -- --odd').stdout == '--json\n'
    assert tool('scan --after=--json --before --x -- --odd').stdout == '--plan\n'
    tool(f'backup -- {cluster.directory}/backups --odd')
    tool(f'restore {cluster.directory}/backups --bucket=--odd --as=--plan')
    assert tool('get -- --plan --x').stdout == '--x'
    assert tool('register add b n -3 --min -5').stdout == '-3\n'


def test_an_empty_value_that_lifts_a_limit_is_refused(tool):
    tool('put b k v')
    gateway = f'gateway --http 127.0.0.1:{free_port()}'
    for line in ('list b --prefix', 'scan b --prefix', 'export b --prefix',
                 'drop b --prefix', 'follow b --wait-ms 0 --prefix', 'list b --region', 'get b k --ca-file',
                 f'{gateway} --serve-client-ca-file'):
        done = tool(f'{line} ""', code=2)
        assert f'shoal: {line.split()[-1]} is empty' in done.stderr and not done.stdout, done
    said = tool(f'{gateway} --serve-certificate-file ""', code=2).stderr
    assert '--serve-certificate-file is empty' in said
    for line in 'scan b --after ""', 'scan b --reverse --before ""':  # A loop over pages begins like this.
        done = tool(line)
        assert (done.stdout, done.stderr) == ('k\n', '')


def test_a_unix_time_as_a_ttl_is_refused(tool):
    now, day = int(time.time() * 1000), 86400_000
    for line in ('put b k v --ttl-ms', 'register put b k v --ttl-ms', 'register touch b k --ttl-ms',
                 'set add b s x --ttl-ms', 'map set b m f v --key-ttl-ms', 'load b - --ttl-ms'):
        assert f'{line.split()[-1]} takes a duration' in tool(f'{line} {now + 60_000}', code=2).stderr
    for ttl in now - day // 2, now + 364 * day:
        assert 'takes a duration' in tool(f'put b k v --ttl-ms {ttl}', code=2).stderr
    for ttl in now - 2 * day, now + 366 * day, 0, 21 * day, 36500 * day:
        assert not tool(f'put b k v --ttl-ms {ttl}').stderr


def test_a_level_that_another_flag_turns_off_is_warned_of(tool):
    for line, lacking in (('put b k v --r 1', '--w'), ('put b k v --pw 1', '--w'), ('get b k --n 1', '--r'),
                          ('set add b s x --r 1', '--w'), ('del b x --r 1', '--w'), ('drop c --r 1', '--w'),
                          ('put b k v', ''), ('put b k v --w 1', ''), ('put b k v --dw 1', ''),
                          ('get b k --r 1', ''), ('set get b s --r 1', ''), ('list b --r 1', ''),
                          ('bench --mode get --r 1 --requests 1 --keys 1', '')):
        said = tool(line, SHOAL_CLIENT_CONSISTENCY='all').stderr
        assert f'give {lacking} too' in said if lacking else 'warning' not in said, (line, said)
    assert not tool('put b k v --r 1').stderr


def test_a_flag_without_its_effect_is_refused(cluster, tool):
    backups = cluster.directory / 'backups'
    version = int(tool('register put b r 1').stdout)
    assert '--if-match' in tool(f'register del b r --version {version}', code=2).stderr
    assert 'no arguments' in tool('put b k -V', code=2).stderr
    for line in 'put b k -h localhost', 'put b k v -h localhost', 'del -h localhost b', 'drop b -h localhost':
        assert 'with --node' in tool(line, code=2).stderr
    for line in '-h register', 'register put -h', 'register put b k -h --json', 'register --help put':
        assert tool(line).stdout == tool('help register').stdout
    assert tool('put --version').stdout.startswith('shoal ')
    tool('put b k v')
    tool(f'backup {backups}')
    for line, cause in (('put b k v --sibling --lww', 'exclude each other'),
                        (f'get b k --backup {backups} --head', '--backup excludes'),
                        ('drop b --prefix x --prefix k', 'give --prefix once'),
                        ('export b --prefix k --prefix x --prefix x', 'give --prefix once'),
                        ('register add b r -5 --min 0 --min -10', 'give --min once'),
                        (f'register put b r 2 --if-match 0 --if-match {version}', 'give --if-match once')):
        assert cause in tool(line, code=2).stderr, line
    for line in ('put b k v --w all --w 1 --timeout-ms 1 --timeout-ms 20000', 'list b --prefix k --prefix=k',
                 f'list b --backup {backups} --registers'):
        assert 'warning' not in tool(line).stderr, line
