# SPDX-License-Identifier: Apache-2.0
"""deploy/cluster grows, shrinks and cuts regions. A copy of it runs here, whose build steps do nothing."""
import re
import socket
import subprocess

import pytest

from harness.checkout import make_checkout
from harness.cluster import SLOW_S, Client, free_block, is_free, wait_until

PORT = free_block(207)


def copy_of_the_script(cluster, home):
    environment = make_checkout(cluster.directory)

    def script(words, code=0, **variables):
        done = subprocess.run([cluster.directory / 'deploy/cluster', *words.split()], text=True,
                              capture_output=True, timeout=2 * SLOW_S,
                              env={**environment, **variables, 'CLUSTER_DIR': home})
        assert code in (done.returncode, None), done
        return done.stdout + done.stderr
    return script


@pytest.mark.nightly
def test_nodes_are_added_and_removed_and_their_numbers_used_again(cluster):
    home, port = cluster.directory / 'my nodes', PORT
    script = copy_of_the_script(cluster, home)
    try:
        assert 'room for 16' in script('up 17', code=1)
        assert 'CLUSTER_DIR' in script('up --help')
        with socket.create_server(('127.0.0.1', port + 1)):
            for words in 'up 1', 'demo':
                said = script(words, code=1, CLUSTER_PORT=str(port))
                assert 'something listens' in said and 'building' not in said, said
        script('up 1', CLUSTER_PORT=str(port))
        with Client(port + 1) as client:
            client.call('put', 'b', 'k', b'v')
        assert 'the change is complete' in script('add')
        assert 'add a node first' in script('remove 1', code=2) and (home / 'node1/data').exists()
        assert "not '--plan'" in script('remove 2 --plan', code=1)
        assert 'node2 runs already' in script('start node2')
        assert 'one of: 1 2' in script('remove 3', code=1)
        assert f'SHOAL_NODES=127.0.0.1:{port + 2}\n' in script('remove 1 --force')
        assert 'node1 started' in script('add')
        script('down')
        assert is_free(port + 80)
        line, = re.findall(r'curl .*', script('up'))
        subprocess.run([*line.replace('fruit/apple', 'b/k').replace('red', 'v').split(), '-f'], check=True)
        with Client(port + 1) as client:
            assert client.call('status')['keys'] == 1 and client.call('get', 'b', 'k')['values'] == [b'v']
    finally:
        script('destroy')


@pytest.mark.nightly
def test_a_region_is_cut_off_and_healed(cluster):
    port = PORT
    script = copy_of_the_script(cluster, cluster.directory / 'my nodes')

    def routed_around():
        with Client(port + 1) as client:
            return {each['name'] for each in client.call('status')['members'] if each['routed_around']}

    try:
        for words, message in (('up --regions 6', 'from 2 to 5'), ('up --delay-ms 70', 'need --regions'),
                               ('up --regions=2 --delay-ms 70ms', "not '70ms'"), ('up --regions', 'a value'),
                               ('up 2 --regions 2', 'three nodes'), ('up 6 --regions 3', 'room for 5'),
                               ('up --region 3', 'takes --regions'), ('cut eu', 'no cluster with regions')):
            assert message in script(words, code=1)
        said = script('up --regions 2 --delay-ms 20', CLUSTER_PORT=str(port))
        assert f'in region us: export SHOAL_NODES=127.0.0.1:{port + 4},' in said, said
        assert 'one of: eu us' in script('cut ue', code=1)
        assert 'other regions' in script('up --regions 3', code=1)
        wait_until('all have links', lambda: not routed_around())
        script('cut us')
        wait_until('the cut shows', lambda: routed_around() == {'node4', 'node5', 'node6'})
        assert 'region us is cut off' in script('status', code=None)
        script('heal')
        wait_until('all have links again', lambda: not routed_around())
        script('down')
        assert is_free(port + 101) and 'does not run' in script('heal', code=1)
    finally:
        script('destroy')
