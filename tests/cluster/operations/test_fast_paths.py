# SPDX-License-Identifier: Apache-2.0
"""A node uses io_uring and AES where it can, and works without them."""
from harness import call_filter, node_port
from harness.cluster import Skipped, shoal, wait_whole
from harness.crowds import REQUIRED_FEATURES, hello_of

FEATURES, AES = 17, 2


def test_a_node_shows_whether_it_uses_io_uring(cluster):
    nodes = cluster.add_group('abcd')
    nodes[1].settings['io_uring'] = 'false'
    for node, call in zip(nodes, (None, None, call_filter.IO_URING_SETUP, call_filter.IO_URING_ENTER)):
        node.forbidden = call
        node.start()
    wait_whole(nodes)
    for node in nodes:
        usable = call_filter.allows_io_uring() and 'built without liburing' not in node.log()
        path = 'io_uring' if node is nodes[0] and usable else 'plain'
        assert node.status()['sockets'] == path and f'sockets={path}' in node.log(), node.name
        assert not node.forbidden or 'io_uring is not available' in node.log()
    done = shoal('bench', '--requests', 200, '--connections', 4, '--depth', 1, '--node', nodes[0].address)
    assert done.returncode == 0, done


def test_aes_is_sent_only_to_a_peer_that_offers_it(cluster):
    if not node_port.HAS_AES:
        raise Skipped('this processor has no AES instructions')
    node = cluster.start('abc')[0]
    for features in 0, AES:
        with node_port.Link(node.node_port, node_port.keys_of(cluster.key_file)) as link:
            link.send_message(hello_of(link, {FEATURES: REQUIRED_FEATURES | features}))
            assert link.receive_message()[FEATURES] & AES
            for ping in 1, 2, 3:
                link.send_message({0: 3, 1: ping})
                assert link.receive_message()[1] == ping
                link.switch_to_aes()
            assert (link.receiving.kind == 'aes256gcm') == (features == AES)
