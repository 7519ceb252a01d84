# SPDX-License-Identifier: Apache-2.0
"""Ordinary uses of libshoal and of the tool neither lose data in silence, nor hang."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import threading
import urllib.request

from harness.cluster import SHOAL, SLOW_S, environment, free_port, shoal, wait_until
from harness.reloading import reload

PROGRAM = pathlib.Path(os.environ['BUILD']) / 'tests/cluster/libshoal_mistakes'


def one_node(cluster):
    node = cluster.start('a', listen_admin=f'127.0.0.1:{free_port()}')[0]
    wait_until('registers work', lambda: node.call('register_get', 'b', 'k'))
    wait_until('types work', lambda: 'types' in node.call('hello')['features'])

    def tool(*words, code=0, **more):
        done = shoal('--node', node.address, *words, **more)
        assert done.returncode == code, done
        return done
    return node, tool


@contextlib.contextmanager
def running(*command):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True, env=environment()) as process:
        limit = threading.Timer(2 * SLOW_S, process.kill)
        limit.start()
        try:
            yield process
        finally:
            limit.cancel()
            process.kill()


def output_of(process):
    output, errors = process.stdout.read(), process.stderr.read()
    assert process.wait() == 0, (output[-200:], errors)
    return output


def test_repeated_keys_listed_versions_and_cancelled_watches_in_c(cluster):
    node, tool = one_node(cluster)
    reload(node, '[bucket latest]\nlww = true\n')
    for part in 'repeats', 'refused', 'default', 'listed', 'cancel':
        with running(PROGRAM, part, node.address) as process:
            output_of(process)
    listed = json.loads(tool('list', 'listed', '--registers', '--json').stdout)
    with node.connect() as client:  # the reload has closed the earlier connection
        assert listed['version'] == client.call('register_get', 'listed', 'k')['version']


def test_a_replaced_put_with_a_larger_quorum_does_not_fail_the_last_one(cluster):
    nodes = cluster.start()
    nodes[2].pause()
    with running(PROGRAM, 'quorums', nodes[0].address) as process:
        output_of(process)
    nodes[2].kill()


def test_the_locks_of_one_handle_take_turns(cluster):
    node, _ = one_node(cluster)
    with running(PROGRAM, 'turns', node.address) as one, running(PROGRAM, 'turns', node.address) as other:
        for process, count in (other, 50), (one, 500):
            process.stdin.write('x' * count)
            process.stdin.close()
        tokens = [[int(word) for word in output_of(process).split()] for process in (one, other)]
    assert [*map(len, tokens)] == [500, 50] and all(own == sorted(own) for own in tokens)
    assert tokens[1][-1] < tokens[0][-1], 'the other process had to wait for all 500'
    with urllib.request.urlopen(f'http://{node.settings["listen_admin"]}/metrics') as page:
        counts = re.findall(r'^shoal_requests_total{.*"register_.*} (\d+)$', page.read().decode(), re.M)
    assert 2 * 550 <= sum(map(int, counts)) <= 4 * 550, counts


def test_commands_point_to_the_other_kind_of_key(cluster):
    node, tool = one_node(cluster)
    node.call('register_put', 'r', 'k', 'ann')
    node.call('put', 'p', 'k', 'bob')
    for command, code, hint in (
            ('del r k', 0, 'shoal register del'), ('get r k', 1, 'shoal register get'),
            ('get-many r k', 1, 'shoal register get'), ('counter get r k', 1, 'shoal register get'),
            ('scan r', 0, '--registers scans'), ('watch r k --wait-ms 1', 0, '--registers'),
            ('register del p k', 0, 'shoal del'), ('register get p k', 1, 'shoal get'),
            ('watch p k --registers --wait-ms 1', 0, 'leave out --registers')):
        assert hint in tool(*command.split(), code=code).stderr, command
        elsewhere = ['empty' if word in ('r', 'p') else word for word in command.split()]
        assert hint not in tool(*elsewhere, code=code).stderr, command
    assert tool('register', 'get', 'r', 'k').stdout + tool('get', 'p', 'k').stdout == 'annbob'


def test_the_tool_takes_as_many_words_as_xargs_gives(cluster):
    _, tool = one_node(cluster)
    words = [f'w{i}' for i in range(20000)]
    assert tool('set', 'add', 'b', 's', *words[:2000] * 4, *words[:4000]).stdout == '4000\n'
    assert tool('set', 'remove', 'b', 's', *reversed(words[1:])).stdout == '1\n'
    assert tool('map', 'set', 'b', 'm', *words[:4000]).stdout == '2000\n'
    assert tool('map', 'get', 'b', 'm', 'w3998').stdout == 'w3999'
    assert 'only the first 8192' in tool('set', 'add', 'b', 't', *['w'] * 8192, *words, code=2).stderr
    tool('put', 'b', words[-1], 'v')
    assert tool('get-many', 'b', *words[-3000:], code=1).stdout == f'{words[-1]}\tv\n'


def test_a_value_can_be_taken_literally(cluster):
    node, tool = one_node(cluster)
    for kind in [], ['register']:
        for value in '-', '--json', '--', '':
            tool(*kind, 'put', f'--value={value}', '--', 'b', '-k', stdin='the next line')
            assert tool(*kind, 'get', '--', 'b', '-k').stdout == value
        assert 'one value' in tool(*kind, 'put', 'b', 'k', 'v', '--value', 'w', code=2).stderr
    tool('register', 'del', 'b', 'k', '--value', 'w', code=2)
    rows = node.directory / 'rows'
    rows.write_text('k -\nnext row\n')
    loop = subprocess.run(['bash', '-c', 'while read k v; do "$0" put b "$k" "$v" --node "$1"; done <"$2"',
                           SHOAL, node.address, rows], capture_output=True, text=True, timeout=SLOW_S,
                          env=environment())
    assert '--value -' in loop.stderr and tool('get', 'b', 'next').stdout == 'row', loop
    tool('get', 'b', 'k', code=1)


def test_a_watch_ends_with_its_reader(cluster):
    node, _ = one_node(cluster)
    with running(SHOAL, 'watch', 'b', 'k', '--node', node.address) as watch:
        assert watch.stdout.readline() == 'not found\n'
        watch.stdout.close()
        assert watch.wait() == -signal.SIGPIPE


def test_a_watch_reports_an_outage_and_ends_with_its_cluster(cluster):
    node, _ = one_node(cluster)
    with running(SHOAL, 'watch', 'b', 'k', '--node', node.address) as watch:
        assert watch.stdout.readline() == 'not found\n'
        node.stop()
        assert 'cut off' in watch.stderr.readline()
        node.start()
        assert 'connected again' in watch.stderr.readline()
        node.stop()
        shutil.rmtree(node.data)
        node.start()
        assert watch.wait() == 2
        said = watch.stderr.read()
        assert 'belongs to another cluster' in said and 'restart the program' in said, said


def test_a_lock_without_its_key_is_refused(cluster):
    _, tool = one_node(cluster)
    assert 'no key stands before --' in tool('lock', 'b', '--', 'env', 'true', code=125).stderr
    assert not tool('lock', 'b', '--', 'k', '--', 'true').stderr
    assert not tool('lock', 'b', 'k', '--', 'true').stderr + tool('lock', 'b', '--', '-k', 'true').stderr
