# SPDX-License-Identifier: Apache-2.0
"""deploy/cluster grows and shrinks. A copy of it runs here, whose build steps do nothing."""
import os
import pathlib
import shutil
import socket
import subprocess

from harness.cluster import SLOW_S, Client, environment, free_block, run


def test_nodes_are_added_and_removed_and_their_numbers_used_again(cluster):
    deploy, home, port = cluster.directory / 'deploy', cluster.directory / 'my nodes', free_block(204)
    deploy.mkdir()
    shutil.copy(pathlib.Path(__file__).resolve().parents[3] / 'deploy/cluster', deploy)
    (cluster.directory / 'build').symlink_to(os.environ['BUILD'])
    for name in 'build', 'install-packages', 'ninja':
        (deploy / name).symlink_to(shutil.which('true'))

    def script(words, code=0, **variables):
        done = subprocess.run([deploy / 'cluster', *words.split()], text=True, capture_output=True,
                              timeout=2 * SLOW_S, env={
                                  **environment(), 'PATH': f'{deploy}:{os.environ["PATH"]}', **variables,
                                  'CLUSTER_DIR': home, 'CLUSTER_BUILD': cluster.directory / 'build'})
        assert done.returncode == code, done
        return done.stdout + done.stderr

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
        script('up')
        with Client(port + 1) as client:
            assert client.call('status')['keys'] == 1 and client.call('get', 'b', 'k')['values'] == [b'v']
    finally:
        script('destroy')


if __name__ == '__main__':
    run(globals())
