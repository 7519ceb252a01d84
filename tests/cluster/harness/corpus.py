# SPDX-License-Identifier: Apache-2.0
"""Starts nodes on the data that releases have written, which lies in ../corpus."""
import base64
import functools
import json
import pathlib
import tarfile

from harness.cluster import wait_whole

CORPUS = pathlib.Path(__file__).parents[1] / 'corpus'
RELEASES = FIRST, FIRST_WITH_EXPORT, *WITH_REGIONS = [
    CORPUS / commit
    for commit in ('7dc81ca', '6925da1', '7520a05', '8311efd', '3a33c82', '2efc47d', '4287676', 'e7dbcc7',
                   '4fc1306', '00e2aa6', 'b14a0dd', 'a885da3', 'd1f9b6f', 'a83c775', 'ba50398')]


@functools.lru_cache(1)
def expected(release):
    """Returns the release's expected.json, with the plain keys that it shares with other releases."""
    shared = map(json.loads, (CORPUS / 'keys.jsonl').read_text().splitlines())
    so_far = {each.name for each in RELEASES[:RELEASES.index(release) + 1]}
    keys = [each for each in shared if each.pop('since') in so_far]
    return {'keys': keys, **json.loads((release / 'expected.json').read_text())}


def unpacked(cluster, release=FIRST):
    key_file = cluster.directory / f'{release.name}.key'
    key_file.write_bytes((release / 'cluster.key').read_bytes())
    key_file.chmod(0o400)
    settings = {'partitions': 16, 'segment_bytes': '1 MiB', 'cluster_key_file': key_file}
    nodes = cluster.add_group(['node1', 'node2', 'node3'], ['z1', 'z2', 'z3'], **settings)
    if release in WITH_REGIONS:
        seeds = nodes[0].settings['seed']
        nodes.append(cluster.add('node4', zone='z4', region='far', seed=seeds, **settings))
    for node in nodes:
        with tarfile.open(release / f'{node.name}.tar.xz') as archive:
            archive.extractall(node.directory)
        (node.directory / node.name).rename(node.data)
    return nodes


def start_unpacked(nodes):
    for node in nodes:
        node.start()
    wait_whole(nodes)


def check_values(node, options, release=FIRST, keys=None):
    assert node.status()['catching_up'] is None, node.status()
    keys = keys or expected(release)['keys']
    with node.connect() as client:
        answers = client.pipeline([('get', base64.b64decode(each['bucket']),
                                    base64.b64decode(each['key']), options) for each in keys])
    for each, answer in zip(keys, answers):
        assert isinstance(answer, dict), (release.name, node.name, each['note'], answer)
        assert sorted(answer['values']) == sorted(map(base64.b64decode, each['values'])), \
            (release.name, node.name, each['note'], each['key'])
