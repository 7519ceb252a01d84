# SPDX-License-Identifier: Apache-2.0
"""The tool `shoal` as a script would use it: its exit codes, and what it prints for programs."""
import base64
import json
import os
import pathlib
import shlex
import subprocess

import pytest

from harness.cluster import located, obey_modes, shoal, wait_until

pytestmark = pytest.mark.quick

DONE, NOT_FOUND, ERROR, SIBLINGS = 0, 1, 2, 3


class Tool:
    def __init__(self, nodes):
        self.nodes = ','.join(node.address for node in nodes)

    def __call__(self, code, *arguments, stdin=''):
        result = shoal(*arguments, variables={'SHOAL_NODES': self.nodes}, stdin=stdin)
        assert result.returncode == code, result
        assert code != ERROR or result.stderr or result.stdout, result
        return result

    def json(self, code, *arguments):
        return json.loads(self(code, *arguments, '--json').stdout)


def test_values_are_put_got_and_deleted(cluster):
    tool = Tool(cluster.start('abc'))
    tool(NOT_FOUND, 'get', 'b', 'k')
    tool(DONE, 'put', 'b', 'k', 'hello')
    assert tool(DONE, 'get', 'b', 'k').stdout.rstrip('\n') == 'hello'
    tool(DONE, 'put', 'b', 'k', '-', stdin='from standard input')
    assert tool(DONE, 'get', 'b', 'k').stdout.rstrip('\n') == 'from standard input'
    tool(DONE, 'del', 'b', 'k')
    tool(NOT_FOUND, 'get', 'b', 'k')
    tool(DONE, 'delete', 'b', 'k')


def test_siblings_are_numbered_and_resolved_with_their_context(cluster):
    tool = Tool(cluster.start('abc'))
    tool(DONE, 'put', 'b', 's', 'one', '--sibling')
    tool(DONE, 'put', 'b', 's', 'two', '--sibling')
    shown = tool(SIBLINGS, 'get', 'b', 's').stdout
    assert 'one' in shown and 'two' in shown, shown
    seen = tool.json(SIBLINGS, 'get', 'b', 's')
    assert sorted(base64.b64decode(value) for value in seen['values']) == [b'one', b'two'], seen
    tool(DONE, 'put', 'b', 's', 'three', '--context', seen['context'])
    assert tool(DONE, 'get', 'b', 's').stdout.rstrip('\n') == 'three'
    tool(DONE, 'put', 'b', 's', 'four', '--sibling')
    tool(DONE, 'put', 'b', 's', 'set', '--w', 'all')  # overwrites, as people expect
    assert tool(DONE, 'get', 'b', 's').stdout.rstrip('\n') == 'set'


def test_the_command_that_resolves_siblings_can_be_pasted_into_a_shell(cluster):
    tool = Tool(cluster.start('a'))
    for key in ("it's two words", '$HOME', 'plain', '-5'):
        tool(DONE, 'put', '--sibling', '--', 'b', key, 'one')
        tool(DONE, 'put', '--sibling', '--', 'b', key, 'two')
        command = tool(SIBLINGS, 'get', '--', 'b', key).stderr.splitlines()[-1]
        words = shlex.split(command)
        assert words[0] == 'shoal' and words[-3:] == ['b', key, 'VALUE'], command
        tool(DONE, *words[1:])
        tool(DONE, 'get', '--', 'b', key)
    assert 'put -- before' in tool(ERROR, 'get', 'b', '-5').stderr


def test_a_quorum_that_cannot_be_met_is_named(cluster):
    nodes = cluster.start('abc')
    tool = Tool(nodes[:1])
    for node in nodes[1:]:
        node.kill()
    wait_until('both are routed around', lambda: sum(
        member['routed_around'] for member in nodes[0].status()['members']) == 2)
    for words in ('put', 'b', 'k', 'v'), ('put', 'b', 'k', 'v', '--w', '1'), ('get', 'b', 'k'):
        assert '"local_quorum" needs 2 nodes, but only 1 answered' in tool(ERROR, *words).stderr
    tool(DONE, 'put', 'b', 'k', 'v', '--consistency', 'one')
    tool(DONE, 'put', 'b', 'k', 'v', '--w', '1', '--r', '1')
    tool(DONE, 'get', 'b', 'k', '--r', '1')
    tool(DONE, 'set', 'add', 'b', 's', 'x', '--w', '1')
    for words in ('del', 'b', 'k'), ('set', 'remove', 'b', 's', 'x'):
        assert tool(ERROR, *words, '--w', '1').stderr.endswith('ask for less: --consistency one\n')
        tool(DONE, *words, '--w', '1', '--r', '1')


def test_sloppy_quorum_serves_a_key_that_has_lost_its_majority(cluster):
    first, second, *victims = cluster.start('abcd')
    key = located(first, 'b', (f'k{number}' for number in range(1000)), owners='cd')
    tool, level = Tool([first, second]), ('--consistency', 'sloppy_quorum')
    for node in victims:
        node.kill()
    wait_until('both are routed around', lambda: all(
        sum(member['routed_around'] for member in node.status()['members']) == 2 for node in (first, second)))
    assert 'sloppy_quorum' in tool(ERROR, 'put', 'b', key, 'refused').stderr
    acks = tool.json(DONE, 'put', 'b', key, 'old', *level)['acks']
    assert (acks['owners'], acks['fallbacks'], acks['durable']) == (1, 1, 2)
    tool(DONE, 'load', 'b', '-', '--format', 'jsonl', '--key', 'id', *level, stdin=f'{{"id":"{key}"}}\n')
    read = shoal('get', 'b', key, variables={'SHOAL_NODES': tool.nodes,
                                             'SHOAL_CLIENT_CONSISTENCY': 'sloppy_quorum'})
    assert read.returncode == DONE and json.loads(read.stdout) == {'id': key}, read
    tool(DONE, 'delete', 'b', key, *level)
    tool(NOT_FOUND, 'get', 'b', key, '--notfound-ok', *level)


def test_json_is_one_object_whatever_comes_of_it(cluster):
    nodes = cluster.start('abc')
    tool = Tool(nodes)
    done = tool.json(DONE, 'put', 'b', 'k', 'hello', '--explain')
    assert done['siblings'] == 1 and done['acks']['owners'] >= 2, done
    assert tool.json(NOT_FOUND, 'get', 'b', 'none')['values'] == []
    assert tool.json(ERROR, 'get', 'b', 'k', '--r', '7')['error']['code'] == 'bad_request'
    status = tool.json(DONE, 'status')
    assert {member['name'] for member in status['members']} == {'a', 'b', 'c'}
    assert len(tool.json(DONE, 'locate', 'b', 'k')['owners']) == 3
    tool.json(DONE, 'health')
    bench = tool.json(DONE, 'bench', '--requests', '500', '--keys', '100')
    assert isinstance(bench, dict) and bench


def test_bench_replaces_what_its_own_puts_stored(cluster):
    nodes = cluster.start('abc')
    tool = Tool(nodes)
    runs = ('--mode insert --requests 50', '--mode update --requests 200 --depth 1',
            '--mode get --requests 100', '--mode none')
    lines = ''.join(f'{run} --keys 50 --json\n' for run in runs)
    done = tool(ERROR, 'bench', '--runs', '--node', nodes[0].address, stdin=lines)
    assert '--mode' in done.stderr, done  # there is no mode none
    insert, update, get = map(json.loads, done.stdout.splitlines())
    assert insert['puts']['requests'] == 50 and not insert['all']['errors'], insert
    # The context of every key is known from its put, so nothing is read first.
    assert update['puts']['requests'] == 200 and not update['all']['errors'], update
    assert get['gets']['requests'] == 100 and not get['not_found'] + get['siblings'], get
    tool(DONE, 'bench', '--mode', 'insert', '--requests', '50', '--keys', '1000000000')
    fresh = tool.json(DONE, 'bench', '--mode', 'update', '--requests', '200', '--keys', '20', '--depth', '1')
    assert fresh['gets']['requests'] >= 1 and fresh['all'] == fresh['puts'], fresh


def test_bench_keeps_a_rate_and_counts_latency_from_the_due_time(cluster):
    node, = cluster.start('a')
    lines = ''.join(f'--mode get --depth 1 --requests {count} --rate {rate} --json\n'
                    for count, rate in ((101, 200), (2000, 10**7)))
    done = Tool([node])(DONE, 'bench', '--runs', '--node', node.address, stdin=lines)
    paced, behind = map(json.loads, done.stdout.splitlines())
    assert paced['seconds'] >= 0.5 and paced['all']['requests'] == 101, paced
    assert behind['all']['max_us'] > behind['seconds'] * 1e6 / 4, behind


def test_usual_mistakes_are_answered_with_the_right_command(cluster):
    tool, path = Tool(cluster.start('a')), cluster.directory / 'all.jsonl'
    assert '--ttl-ms' in tool(ERROR, 'put', 'b', 'k', 'v', '--ttl=5').stderr
    assert '--ttl-ms' not in tool(ERROR, 'get', 'b', 'k', '--ttl=5').stderr
    exported = tool(DONE, 'export', 'all.jsonl')
    assert 'shoal export >FILE' in exported.stderr, exported
    path.write_text(exported.stdout)
    assert 'shoal import' in tool(ERROR, 'load', 'b', str(path)).stderr
    assert tool(DONE, 'list', 'b').stdout == ''


def test_errors_are_told_and_end_with_two(cluster):
    nodes = cluster.start('abc')
    tool = Tool(nodes)
    tool(ERROR, 'get', 'b')
    tool(ERROR, 'frobnicate')
    tool(ERROR, 'get', 'b', 'k', '--colour')
    tool(ERROR, 'put', 'b', 'k', 'v', '--r', 'many')
    tool(ERROR, 'put', 'b', 'k', 'v', '--context', 'no base64!')
    assert 'Exit codes' in tool(DONE, '--help').stdout
    nobody = Tool([])
    nobody.nodes = '127.0.0.1:1'
    assert 'client port' in nobody(ERROR, 'get', 'b', 'k', '--timeout-ms', '500').stderr
    nobody.nodes = f'127.0.0.1:{nodes[0].node_port}'
    assert 'client port' in nobody(ERROR, 'get', 'b', 'k').stderr
    nobody.nodes = 'localhost:'
    assert "'localhost:'" in nobody(ERROR, 'get', 'b', 'k').stderr
    nobody.nodes = '127.0.0.1:1 127.0.0.1:2'
    assert 'a comma in SHOAL_NODES' in nobody(ERROR, 'get', 'b', 'k').stderr
    # Nobody who listens may be sent the cluster's key in place of a token.
    done = tool(ERROR, 'get', 'b', 'k', '--token-file', cluster.key())
    assert f'{cluster.key()} holds no token' in done.stderr, done
    empty = cluster.directory / 'empty.key'
    empty.touch(0o600)
    assert f'{empty} holds no key' in tool(ERROR, 'key', 'add', empty).stderr
    nobody.nodes = f'127.0.0.1:1, {nodes[0].address},'
    nobody(NOT_FOUND, 'get', 'b', 'k')
    nodes[0].pause()
    assert 'within 300 ms' in tool(ERROR, 'health', '--timeout-ms', '300').stdout
    nodes[0].kill()
    tool(ERROR, 'health')  # not all of them
    tool(DONE, 'put', 'b', 'k', 'v')  # the first of its nodes is gone: it asks another


def test_a_file_is_loaded_line_by_line(cluster):
    tool = Tool(cluster.start('abc'))
    path = cluster.directory / 'lines'
    path.write_text(''.join(f'{number:04X};name {number};more\n' for number in range(2000)))
    tool(DONE, 'load', 'unicode', str(path))
    assert tool(DONE, 'get', 'unicode', '07CF').stdout.rstrip('\n') == '07CF;name 1999;more'
    tool(ERROR, 'load', 'unicode', '/nonexistent/lines')
    path.write_text('one\n\ntwo\n')
    assert '2 stored, 0 failed, 0 skipped' in tool(DONE, 'load', 'unicode', str(path)).stdout
    path.write_text('one\n;two\n')
    assert 'first field' in tool(ERROR, 'load', 'unicode', str(path)).stderr


SCRIPT = pathlib.Path(__file__).resolve().parents[3] / 'deploy/cluster'


def script(cluster, *words, path=SCRIPT, prepare=None, **variables):
    clean = {name: value for name, value in os.environ.items() if not name.startswith('CLUSTER_')}
    return subprocess.run([path, *words], capture_output=True, text=True, check=False,
                          preexec_fn=prepare,
                          env={**clean, 'CLUSTER_DIR': str(cluster.directory), **variables})


def test_the_script_destroys_its_own_clusters_only(cluster):
    (cluster.directory / 'precious').write_text('')
    for words, code, message in (('destroy', 1, 'left alone'), ('destroy now', 2, 'too many'),
                                 ('kill 1 2', 2, 'too many'), ('kill 7', 1, 'no cluster yet')):
        done = script(cluster, *words.split())
        assert done.returncode == code and message in done.stderr, done
    assert (cluster.directory / 'precious').exists()


def test_the_script_remembers_the_port_of_its_cluster(cluster):
    assert '127.0.0.1:7401 to 7406' in script(cluster).stdout
    (cluster.directory / 'node1').mkdir()
    (cluster.directory / 'node1/shoald.conf').write_text('listen_client = 127.0.0.1:17401\n')
    assert '127.0.0.1:17401 to 17406' in script(cluster).stdout
    assert '127.0.0.1:18401 to 18406' in script(cluster, CLUSTER_PORT='18400').stdout


def test_the_script_finds_its_tree_and_says_what_it_cannot_do(cluster):
    link = cluster.directory / 'a link'
    link.symlink_to(SCRIPT)
    assert f'{SCRIPT.parents[1]}/build/release/' in script(cluster, path=link).stdout
    assert script(cluster, SCRIPT, path='sh').stdout == script(cluster).stdout != ''
    for port in ('abc', '70000'):
        done = script(cluster, 'status', CLUSTER_PORT=port)
        assert done.returncode == 1 and f"not '{port}'" in done.stderr, done
    cluster.directory.chmod(0o500)
    done = script(cluster, 'status', prepare=obey_modes)
    assert done.returncode == 1 and 'run this as that user' in done.stderr, done
    cluster.directory.chmod(0o700)
