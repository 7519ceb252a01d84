# SPDX-License-Identifier: Apache-2.0
"""Data that a released version stored opens whole.

Each folder in corpus/ is named after a commit and is never changed. It has the data directories of
three nodes, their throwaway cluster key, and the values that clients must find (expected.json, in
base64). node2 has no checkpoint. node3 was down during the last puts and deletes. export.jsonl, where
there is one, is that version's export from before node3 went down."""
import base64
import json
import pathlib
import tarfile

from harness.cluster import free_block, patiently, refused, run, shoal, shoald, wait_until, wait_whole

CORPUS = pathlib.Path(__file__).parents[1] / 'corpus'
RELEASES = FIRST, FIRST_WITH_EXPORT = CORPUS / '7dc81ca', CORPUS / '6925da1'


def expected(release):
    return json.loads((release / 'expected.json').read_text())


def unpacked(cluster, release=FIRST):
    key_file = cluster.directory / f'{release.name}.key'
    key_file.write_bytes((release / 'cluster.key').read_bytes())
    key_file.chmod(0o400)
    nodes = cluster.add_group(['node1', 'node2', 'node3'], ['z1', 'z2', 'z3'], partitions=16,
                              segment_bytes='1 MiB', cluster_key_file=key_file)
    for node in nodes:
        with tarfile.open(release / f'{node.name}.tar.xz') as archive:
            archive.extractall(node.directory)
        (node.directory / node.name).rename(node.data)
    return nodes


def start(nodes):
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


def test_clients_find_every_value_and_an_old_context_still_works(cluster):
    for release in RELEASES:
        nodes = unpacked(cluster, release)
        for node in nodes:
            checked = shoald('--check', node.data)
            assert checked.returncode == 0, checked
        start(nodes)
        for node in reversed(nodes):
            check_values(node, {'r': 'all'}, release)
        nodes[0].call('put', 'plain', 'k0', b'new',
                      {'context': base64.b64decode(expected(release)['context_of_plain_k0'])})
        assert nodes[1].call('get', 'plain', 'k0', {'r': 'all'})['values'] == [b'new']


def test_a_store_is_whole_without_its_peers_and_with_more_loops(cluster):
    for release in RELEASES:
        for node in unpacked(cluster, release)[:2]:
            node.client_port = free_block(2)
            node.settings.update(listen_client=node.address, loop_port_step=1,
                                 listen_node=f'127.0.0.1:{free_block(2)}')
            for loops in 1, 2:
                node.settings['loops'] = loops
                start([node])
                check_values(node, {'r': 1}, release)
                node.kill()


def test_registers_and_data_types_work_once_the_last_member_was_upgraded(cluster):
    def features(node):
        return node.call('hello')['features']

    nodes = first, second, last = unpacked(cluster, FIRST_WITH_EXPORT)
    for node in first, second:
        node.start()
    wait_until('two nodes serve', lambda: first.serves() and second.serves())
    wait_until('they have met', lambda: 'node2' not in str(
        refused('refused', '', first.call, 'register_get', 'jobs', 'lock')))
    refused('refused', 'node3', first.call, 'register_put', 'jobs', 'lock', b'ann')
    refused('refused', 'node3', first.call, 'change', 'hits', 'home', 'counter', {'add': 1})
    assert features(first) == []

    start([last])
    wait_until('all have the feature',
               lambda: all(features(n) == ['registers', 'types', 'regions'] for n in nodes))
    assert 'features' not in (first.data / 'store/FORMAT').read_text()
    patiently(first.call, 'register_put', 'jobs', 'lock', b'ann')
    assert second.call('register_get', 'jobs', 'lock')['value'] == b'ann'
    wait_until('FORMAT names registers',
               lambda: (first.data / 'store/FORMAT').read_text().endswith('features registers\n'))
    assert second.call('change', 'hits', 'home', 'counter', {'add': 1})['value'] == 1
    wait_until('FORMAT names data types', lambda: all(
        (node.data / 'store/FORMAT').read_text().endswith(' types\n') for node in nodes))

    for node in nodes:
        node.stop()
    checked = shoald('--check', first.data)
    assert checked.returncode == 0, checked
    first.start()
    wait_until('it serves', first.serves)
    assert features(first) == ['registers', 'types', 'regions']


def exported_keys(text):
    """With the expiry in hours: an import moves it by the time that its put takes."""
    lines = [json.loads(line) for line in text.split('\n')[1:-2]]
    for line in lines:
        del line['check']
        for value in line['values']:
            value['expires_ms'] = value.get('expires_ms', 0) // 3600000
        line['values'].sort(key=repr)
    return sorted(lines, key=repr)


def test_an_export_file_imports_whole(cluster):
    release = FIRST_WITH_EXPORT
    nodes = cluster.start('abc')
    imported = shoal('import', release / 'export.jsonl', '--json', '--node', nodes[0].address)
    assert imported.returncode == 0, imported
    in_file = exported_keys((release / 'export.jsonl').read_text())
    assert json.loads(imported.stdout)['stored'] == len(in_file), imported
    check_values(nodes[1], {'r': 'all'}, release, [
        each for each in expected(release)['keys'] if 'while node3 was down' not in each['note']])
    assert exported_keys(shoal('export', '--node', nodes[2].address).stdout) == in_file


if __name__ == '__main__':
    run(globals())
