# SPDX-License-Identifier: Apache-2.0
"""Real nodes keep their secondary indexes through restarts, changes of loops and changes of members."""
import itertools
import json

from harness.admin import ask, give_admin_port, metrics, start_with_admin, wait_advice
from harness.cluster import SLOW_S, Client, Cluster, Node, refused, shoal, wait_until, wait_voting
from harness.compression import document, wait_compressed
from harness.loops import add_with_loops
from harness.tokens import needs, start_with_tokens

DOCUMENTS, TAGS = 600, 5


def declare(node: Node, bucket: str, field: str) -> None:
    wait_until('the index is declared', lambda: node.call('declare_index', bucket, [field])['declared'])


def fill(node: Node) -> None:
    value = json.dumps({'tags': [f'secret-{tag}' for tag in range(TAGS)]})
    with node.connect() as client:
        for at in range(0, DOCUMENTS, 100):
            client.pipeline([('put', 'b', f'k{i}', value, {'w': 'all'}) for i in range(at, at + 100)])


def entries(node: Node) -> int | None:
    """The entries that all loops of the node have in the first index, or None until that is ready."""
    parts = []
    for loop in range(node.settings['loops']):
        with Client(node.client_port + loop) as client:
            parts.append(client.call('indexes', 'b')['indexes'][0])
    ready = all(part['state'] == 'ready' for part in parts)
    return sum(part['entries'] for part in parts) if ready else None


def test_an_index_survives_a_change_of_loops_and_its_terms_stay_private(cluster: Cluster) -> None:
    node = give_admin_port(add_with_loops(cluster, [2])[0])
    node.settings['n_max'] = 1
    node.start()
    wait_voting([node])
    fill(node)
    declare(node, 'b', 'tags[]')
    for loops in 2, 3:
        node.stop()
        node.settings['loops'] = loops
        node.start()
        wait_voting([node])
        wait_until('the index is whole', lambda: entries(node) == DOCUMENTS * TAGS)
    page = node.call('scan', 'b', {'query': '{"where": {"tags": "secret-1"}}', 'limit': 10})
    assert len(page['entries']) == 10
    figures = metrics(node)
    assert 0 < figures['shoal_secondary_index_bytes'] < figures['shoal_sorted_index_bytes']
    assert figures['shoal_secondary_indexes_building'] == figures['shoal_secondary_indexes_memory_full'] == 0
    assert figures['shoal_sorted_indexes'] == 0
    shown = f'{node.log()} {figures} {node.call("top")} {node.status()}'
    cursor = page['cursor'].decode() if isinstance(page['cursor'], bytes) else page['cursor']
    assert 'secret-' not in shown and cursor not in shown


def test_a_new_member_takes_over_part_of_an_index_of_tags(cluster: Cluster) -> None:
    old, = cluster.start('a', n_max=1, loops=1)
    declare(old, 'b', 'tags[]')
    fill(old)
    before = old.call('indexes', 'b')['indexes'][0]['bytes']
    new = cluster.add('b', n_max=1, loops=1, seed=[f'127.0.0.1:{old.node_port}'])
    new.start()
    wait_until('the new node is seen', lambda: len(old.status()['members']) == 2)
    added = shoal('add', 'b', '--wait', '--node', old.address, timeout=SLOW_S)
    assert added.returncode == 0, added.stderr
    wait_until('each key is at one node', lambda: old.status()['keys'] + new.status()['keys'] == DOCUMENTS)
    kept, taken = old.status()['keys'], new.status()['keys']
    assert kept > 0 and taken > 0
    wait_until('the new node has indexed its keys', lambda: entries(new) == taken * TAGS)
    # A node sweeps an index when the keys erased since the last sweep exceed an eighth of those that are
    # left. So if a sweep ran late in the handover, the few keys that were erased after it keep their entries.
    wait_until('the old node has swept its index',
               lambda: kept * TAGS <= entries(old) <= (kept + kept // 8) * TAGS)
    assert old.call('indexes', 'b')['indexes'][0]['bytes'] < before
    for node, tag in itertools.product([old, new], range(TAGS)):
        query = json.dumps({'where': {'tags': f'secret-{tag}'}})
        page = node.call('scan', 'b', {'query': query, 'limit': 1000})
        assert [entry['key'] for entry in page['entries']] == sorted(b'k%d' % i for i in range(DOCUMENTS))


def test_a_build_reads_compressed_records(cluster: Cluster) -> None:
    count = 1500
    node, = cluster.start('a', n_max=1, loops=1, segment_bytes='1 MiB', compression='true')
    with node.connect() as client:
        for at in range(0, count, 100):
            client.pipeline([('put', 'b', str(i), document(i)) for i in range(at, at + 100)])
    wait_compressed([node])
    declare(node, 'b', 'number')
    wait_until('the index is whole', lambda: entries(node) == count)
    page = node.call('scan', 'b', {'query': '{"where": {"number": 7}}'})
    assert [entry['key'] for entry in page['entries']] == [b'7']


def test_an_index_that_outgrows_the_memory_refuses_no_write_and_comes_back(cluster: Cluster) -> None:
    node, = start_with_admin(cluster, 'a', n_max=1, loops=1, memory_max='24 MiB')
    declare(node, 'b', 'tags[]')
    for i in range(300):  # each takes more than 50 kB in the index
        node.call('put', 'b', f'{i:0500}', json.dumps({'tags': list(range(100))}))
    query = 'scan', 'b', {'query': '{"where": {"tags": 5}}', 'limit': 1000}
    wait_advice(node, 'lacks the memory for a secondary index')
    refused('memory_full', 'no room in memory_max for a secondary index', node.call, *query)
    assert metrics(node)['shoal_secondary_indexes_memory_full'] == 1
    wait_until('the dashboard has it', lambda: [
        (each['indexes_building'], each['indexes_memory_full'])
        for each in json.loads(ask(node, '/dashboard.json')[1])['cluster']['figures']] == [(0, 1)])
    wait_until('the need counts all keys',
               lambda: node.call('indexes', 'b')['indexes'][0]['bytes'] > 300 * 50_000)
    node.settings['memory_max'] = '200 MiB'
    node.write_config()
    node.call('reload')
    wait_until('the index is whole', lambda: entries(node) == 300 * 100)
    assert len(node.call(*query)['entries']) == 300


def test_a_token_sees_only_the_indexes_of_its_buckets(cluster: Cluster) -> None:
    (node,), tokens = start_with_tokens(cluster, 'a', n_max=1)
    for bucket in 'wages', 'carts.eu', 'carts.us':
        declare(node, bucket, 'owner')

    def buckets(client: Client, bucket: str | None) -> list[bytes]:
        return [index['bucket'] for index in client.call('indexes', bucket)['indexes']]

    with tokens.connect(node, 'reader') as reader, tokens.connect(node, 'app') as app:
        assert buckets(reader, None) == [b'wages', b'carts.eu', b'carts.us']
        assert buckets(app, None) == [b'carts.eu', b'carts.us']
        assert buckets(app, 'carts.us') == [b'carts.us']
        needs('bucket', app.call, 'indexes', 'wages')
