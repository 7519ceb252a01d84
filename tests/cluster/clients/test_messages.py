# SPDX-License-Identifier: Apache-2.0
"""Messages about a user's mistake name its cause, and never repeat a secret."""
import os
import re
import subprocess
import sys

import pytest

from harness.client_rules import CLIENTS
from harness.cluster import (SLOW_S, TOOL, Refused, environment, free_port, refused, shoal, shoald,
                             wait_until, wait_whole)
from harness.node_version import require_node_js

pytestmark = pytest.mark.quick

SECRET = '5a' * 32
TOKEN = f'app.{SECRET}'
MISPLACED = [{'SHOAL_NODES': f'shoal://{TOKEN}@127.0.0.1:1'}, {'SHOAL_NODES': f'shoals://{TOKEN}'},
             {'SHOAL_NODES': f'127.0.0.1:1,{TOKEN}:1'},
             {'SHOAL_NODES': '127.0.0.1:1', 'SHOAL_TOKEN_FILE': TOKEN}]


def refuses_silently(done):
    return done.returncode != 0 and done.stderr and SECRET[:16] not in done.stdout + done.stderr


def test_the_tool_and_the_gateway_do_not_repeat_a_misplaced_token():
    for variables in MISPLACED:
        done = shoal('get', 'b', 'k', variables=variables)
        assert refuses_silently(done) and 'into a file' in done.stderr, done
    assert refuses_silently(shoal('gateway', '--http', f'127.0.0.1:{free_port()}', variables=MISPLACED[0]))
    for word in f'--token={TOKEN}', f'--node={TOKEN}@127.0.0.1:1', f'--token-file={TOKEN}', TOKEN:
        assert refuses_silently(shoal('status', '--node=127.0.0.1:1', word)), word


def test_a_node_does_not_repeat_a_secret_that_is_given_in_place_of_its_file(cluster):
    start = '--data-dir', cluster.directory / 'data', '--print-config'
    for flags in (('--cluster-key-file', SECRET), ('--insecure', '--client-auth-file', TOKEN), (TOKEN,)):
        done = shoald(*start, *flags)
        assert done.returncode != 0 and '[hidden]' in done.stderr and SECRET[:16] not in done.stderr, done
    docker = f'/nowhere/volumes/{SECRET}/cluster.key'
    assert docker in shoald(*start, '--cluster-key-file', docker).stderr


def test_a_token_is_made_into_its_file_and_its_absence_is_named(cluster):
    clients, token = cluster.directory / 'clients', cluster.directory / 'token'
    made = shoald('--make-token', 'app', '--token-file', token)
    kept = token.read_text()
    assert made.returncode == 0 and not made.stderr and token.stat().st_mode & 0o077 == 0, made
    again = shoald('--make-token', 'app', '--token-file', token)
    assert again.returncode != 0 and not again.stdout and token.read_text() == kept, again
    clients.write_text(made.stdout)
    clients.chmod(0o644)  # as the shell's >> makes it
    node = cluster.add('a', client_auth_file=clients).start()
    node.token = kept.strip()
    wait_whole([node])
    assert shoal('get', 'b', 'k', '--node', node.address, '--token-file', token).returncode == 1
    said = shoal('get', 'b', 'k', '--node', node.address).stderr
    assert 'asks for a token' in said and '--token-file' in said, said
    assert not re.search('reached|hello', said), said
    assert 'feature-on' not in node.log()


def in_libraries(python, javascript, prefix=(), **variables):
    """What each library says when a program fails."""
    require_node_js()
    start = f'import {{ Client }} from "{(CLIENTS / "node/lib/client.js").as_uri()}"; '
    for program in ([sys.executable, '-Bc', f'import shoal; {python}'],
                    ['node', '--input-type=module', '-e', start + javascript]):
        done = subprocess.run([*prefix, *program], cwd=CLIENTS / 'python', capture_output=True, text=True,
                              env={**environment(), **variables}, timeout=SLOW_S)
        assert done.returncode != 0, done
        yield done.stderr


@pytest.mark.nightly
def test_a_huge_value_is_refused_with_the_limit_that_applies(cluster):
    node, = cluster.start('a')
    nodes, huge = {'SHOAL_NODES': node.address}, cluster.directory / 'huge'
    for size in 17 << 19, 10 << 20:  # within and beyond the longest line
        huge.write_text('k;' + 'v' * size)
        for command in ('put', 'b', 'k', '--file'), ('register', 'put', 'b', 'k', '--file'), ('load', 'b'):
            assert 'value_bytes_max' in shoal(*command, huge, variables=nodes).stderr, command
    for said in in_libraries("shoal.Client().put('b', 'k', bytes(10 << 20))",
                             "await new Client().put('b', 'k', Buffer.alloc(10 << 20));", **nodes):
        assert '10485760 bytes' in said and 'value_bytes_max' in said and '8388608' not in said, said
    for size, limit in (2 << 20, '262144'), (10 << 20, '256 KiB'):  # from the node, and from the library
        for said in in_libraries(f"shoal.Client().change_map('b', 'k', set={{'f': bytes({size})}})",
                                 f"await new Client().changeMap('b', 'k', "
                                 f'{{set: {{f: Buffer.alloc({size})}}}});', **nodes):
            assert f'a set or map may have {limit}' in said.replace('only ', ''), said
    refused('too_large', 'the limit is 8388608', node.call, 'put', 'b', 'k', bytes(17 << 19), {'force': True})


def test_a_member_that_restarts_does_not_doubt_its_cluster(cluster):
    node, _ = cluster.start('ab')
    node.stop()
    node.start()

    def serves():
        try:
            return node.call('get', 'b', 'k')
        except Refused as error:
            assert not re.search('formed|added', str(error)), error
    wait_until('it serves again', serves)


def test_a_token_that_cannot_be_read_names_the_user(cluster):
    token = cluster.directory / 'token'
    token.write_text(TOKEN)
    token.chmod(0)
    # Without these two capabilities, root obeys the mode too.
    plain = ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] * (os.geteuid() == 0)
    variables = {'SHOAL_NODES': '127.0.0.1:1', 'SHOAL_TOKEN_FILE': str(token)}
    tool = subprocess.run([*plain, *TOOL, 'status'], env={**environment(), **variables}, text=True,
                          capture_output=True, timeout=SLOW_S)
    for said in tool.stderr, *in_libraries('shoal.Client()', 'new Client();', plain, **variables):
        assert f'runs as user {os.geteuid()}, so give the file' in said, said


def test_a_mistake_of_usage_points_to_what_was_meant():
    for words, said in (('stauts', "there is 'status'; see shoal --help"), ('ls', "there is 'list'"),
                        ('list', 'shoal buckets'), ('get b', 'see shoal get --help')):
        done = shoal(*words.split())
        assert done.returncode == 2 and said in done.stderr, done


def test_the_help_of_shoald_fits_and_names_the_kind_of_each_value():
    text = shoald('--help').stdout
    assert max(map(len, text.splitlines())) <= 100 and 'VALUE' not in text
    for flag in '--data-dir DIR', '--memory-max SIZE', '--give-up-after TIME', '--cluster-key-file FILE':
        assert flag in text
