# SPDX-License-Identifier: Apache-2.0
"""A name that gets no answer holds up neither libshoal, the tool, the gateway nor the Node.js client."""
import concurrent.futures
import json
import os
import pathlib
import re
import select
import subprocess
import time

import pytest

from harness.c_programs import run_program
from harness.cluster import ANSWER_S, SHOAL, environment, shoal, wait_until
from harness.gateway import Gateway
from harness.named_hosts import NAME_SERVER, named_hosts

HERE = pathlib.Path(__file__).parent
BUILD = pathlib.Path(os.environ['BUILD'])
ENDLESS = 'timeout:30 attempts:5'  # a silent lookup then outlasts every wait of a test
COMMANDS = '''get b k, put b k v, del b k, get-many b k, watch b k, counter add b k 1, set add b k x,
    map get b k, register get b k, lock b k -- true, list b, scan b, follow b --retry-seconds 0,
    load b @/rows.csv, drop b, backup @/new, restore @/old --yes, export, import @/export, status, health,
    locate b k, top, buckets, group, consistency, bench --seconds 1, add n, remove n, replace n m, identity n,
    weight n=2, zone n=z, replicas, region remove r, cancel, hold 1m, repair, compact, reload, doctor,
    index, index b f, scan b --order-by f, key add @/copy.key,
    commit @/commit.json, snapshot @/snapshot.json'''


def configure(site, options, search='.'):
    (site.etc / 'resolv.conf').write_text(f'nameserver {NAME_SERVER}\nsearch {search}\noptions {options}\n')


@pytest.mark.parametrize('part', ['no_thread', 'close', 'child', 'parent', 'late'])
def test_the_threads_of_libshoal(part):
    run_program(BUILD / 'tests/cluster/libshoal_lookups', part)


def test_dlclose_leaves_the_code_of_a_running_lookup():
    assert 'NODELETE' in run_program('readelf', '-d', BUILD / 'proto/client/libshoal.so').stdout


@pytest.mark.timed
def test_every_command_keeps_its_timeout(cluster):
    folder = cluster.directory
    commands = [line.replace('@', str(folder)).split() for line in COMMANDS.split(',')]
    listed = re.findall(r'^  (?!shoal)([a-z][a-z-]+) ', shoal('--help').stdout, re.M)
    assert set(listed) - {words[0] for words in commands} == {'backups', 'gateway'}

    def run(words):
        begun = time.monotonic()
        done = run_program(SHOAL, '--node', node.address, '--timeout-ms', 200, *words, code=None)
        cause = 'errors: timeout' if words[0] == 'bench' else 'the lookup of n1:7401 has not ended'
        assert done.returncode != 0 and cause in done.stderr + done.stdout, done
        assert time.monotonic() - begun < 3, words  # Some commands make several requests.

    with named_hosts(cluster) as site:
        node, = site.start(1)
        node.call('put', 'b', 'k', 'v')
        assert shoal('--node', node.address, 'backup', folder / 'old').returncode == 0
        with open(folder / 'export', 'wb') as file:
            subprocess.run([SHOAL, '--node', node.address, 'export'], stdout=file, check=True)
        (folder / 'rows.csv').write_text('a,b\n')
        (folder / 'commit.json').write_text('{"items": [{"bucket": "b", "key": "k", "put": "v"}]}')
        (folder / 'snapshot.json').write_text('{"items": [{"bucket": "b", "key": "k"}]}')
        (folder / 'copy.key').touch(0o600)
        (folder / 'copy.key').write_bytes(pathlib.Path(node.settings['cluster_key_file']).read_bytes())
        site.names.silent = True
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(run, commands))


@pytest.mark.timed
def test_a_short_timeout_leaves_a_reload_time_to_connect(cluster):
    with named_hosts(cluster) as site:
        node, = site.start(1)
        site.names.delay_s = 0.6  # as long as a new connection to a far region can take
        run_program(SHOAL, '--node', node.address, '--no-route', '--timeout-ms', 200, 'reload')


def test_the_tool_passes_silent_names_and_awaits_a_slow_one(cluster):
    with named_hosts(cluster) as site:
        site.start(1)
        configure(site, ENDLESS)
        site.names.upstream_silent, site.names.delay_s = True, 2.5
        done = shoal('lock', 'b', 'k', '--', 'printenv', 'SHOAL_FENCING_TOKEN',
                     variables={'SHOAL_NODES': 'a,b,c,n1'})
        assert done.returncode == 0 and int(done.stdout) > 0, done


def test_the_gateway_serves_while_the_name_of_a_stopped_node_is_silent(cluster):
    with named_hosts(cluster) as site:
        nodes = site.start(seed=[f'{site.address("default", 11)}:7501'])  # so only the gateway asks for n3
        configure(site, ENDLESS)
        gateway = Gateway(cluster, nodes).start()
        site.names.upstream_silent = True
        nodes[2].stop()
        site.names.queries.clear()
        wait_until('the gateway waits for the name', lambda: site.names.queries['n3'] or
                   len(os.listdir(f'/proc/{gateway.pid}/task')) > 1)
        http = gateway.http()
        for key in range(20):
            assert http(None, 'PUT', f'/v1/keys/b/{key}', 'tea').status < 300
        gateway.stop()


def ask_nodejs(*words):
    """Node.js would not exit before its lookups have ended."""
    with subprocess.Popen(['node', HERE / 'node_lookups.mjs', *words], stdout=subprocess.PIPE,
                          env=environment()) as process:
        try:
            assert select.select([process.stdout], [], [], ANSWER_S)[0]
            return json.loads(process.stdout.readline())
        finally:
            process.kill()


@pytest.mark.parametrize('ndots', [1, 5])
def test_nodejs_finds_what_the_system_would_while_two_names_are_silent(cluster, ndots):
    with named_hosts(cluster) as site:
        site.start(1)
        configure(site, f'{ENDLESS} ndots:{ndots}', search='one.test two.test')
        (site.etc / 'hosts').write_text('# 10.0.0.1 listed\n10.0.0.2\tother Listed # db\n')
        known = 'listed', 'db', 'db.two.test', 'db.svc', 'db.svc.one.test', 'db.svc.two.test'
        site.names.answers = {'a': None, 'b': None, 'six': ['fd77::6'],
                              **{name: [f'10.0.1.{i + 1}'] for i, name in enumerate(known)}}
        found, expected = ask_nodejs('overtake', 'listed', 'db', 'db.', 'db.svc', 'six')
        assert found == expected


def test_nodejs_finds_a_name_beside_silent_lookups_of_its_program(cluster):
    with named_hosts(cluster) as site:
        configure(site, ENDLESS)
        site.names.answers = {'a': None, 'b': None, 'db': ['10.0.1.1']}
        assert ask_nodejs('beside') == ['10.0.1.1']


def test_silent_names_leave_room_for_the_other_lookups_of_a_nodejs_program(cluster):
    with named_hosts(cluster) as site:
        configure(site, 'timeout:1 attempts:1')
        site.names.silent = True
        assert ask_nodejs('room') == ['EAI_AGAIN', ['a']]
