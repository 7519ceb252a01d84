#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Data that a released version stored opens whole.

Each folder in corpus/ is named after a commit and is never changed. It has the data directories of
three nodes, their throwaway cluster key, and the values that clients must find (expected.json, in
base64). node2 has no checkpoint. node3 was down during the last puts and deletes."""
import base64
import json
import pathlib
import tarfile

from cluster import free_block, run, shoald, wait_whole

RELEASE = pathlib.Path(__file__).parent / 'corpus' / '7dc81ca'
EXPECTED = json.loads((RELEASE / 'expected.json').read_text())


def unpacked(cluster):
    cluster.key_file.write_bytes((RELEASE / 'cluster.key').read_bytes())
    cluster.key_file.chmod(0o400)
    nodes = cluster.add_group(['node1', 'node2', 'node3'], ['z1', 'z2', 'z3'], partitions=16,
                              segment_bytes='1 MiB')
    for node in nodes:
        with tarfile.open(RELEASE / f'{node.name}.tar.xz') as archive:
            archive.extractall(node.directory)
        (node.directory / node.name).rename(node.data)
    return nodes


def start(nodes):
    for node in nodes:
        node.start()
    wait_whole(nodes)


def check_values(node, options):
    assert node.status()['catching_up'] is None, node.status()
    with node.connect() as client:
        answers = client.pipeline([('get', base64.b64decode(each['bucket']),
                                    base64.b64decode(each['key']), options)
                                   for each in EXPECTED['keys']])
    for each, answer in zip(EXPECTED['keys'], answers):
        assert isinstance(answer, dict), (node.name, each['note'], answer)
        assert sorted(answer['values']) == sorted(map(base64.b64decode, each['values'])), \
            (node.name, each['note'], each['key'])


def test_clients_find_every_value_and_an_old_context_still_works(cluster):
    nodes = unpacked(cluster)
    for node in nodes:
        checked = shoald('--check', node.data)
        assert checked.returncode == 0, checked
    start(nodes)
    for node in reversed(nodes):
        check_values(node, {'r': 'all'})
    nodes[0].call('put', 'plain', 'k0', b'new',
                  {'context': base64.b64decode(EXPECTED['context_of_plain_k0'])})
    assert nodes[1].call('get', 'plain', 'k0', {'r': 'all'})['values'] == [b'new']


def test_a_store_is_whole_without_its_peers_and_with_more_loops(cluster):
    for node in unpacked(cluster)[:2]:
        node.client_port = free_block(2)
        node.settings.update(listen_client=node.address, loop_port_step=1,
                             listen_node=f'127.0.0.1:{free_block(2)}')
        for loops in 1, 2:
            node.settings['loops'] = loops
            start([node])
            check_values(node, {'r': 1})
            node.kill()


if __name__ == '__main__':
    run(globals())
