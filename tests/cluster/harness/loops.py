# SPDX-License-Identifier: Apache-2.0
"""Clusters whose nodes have several event loops."""
import contextlib
import urllib.request

from harness.cluster import SLOW_S, Client, Node, free_block, wait_until, wait_voting

BUCKET = 'loops'
KEYS = [f'k{number}' for number in range(200)]
LOOPS_MAX = 4
TICK_MS = 50  # of node/peers/liveness.c


def add_with_loops(cluster, loops):
    """A node for each number of loops, with room for LOOPS_MAX of them at its ports."""
    names = 'abcde'[:len(loops)]
    nodes = cluster.add_group(names)
    ports = [(free_block(LOOPS_MAX), free_block(LOOPS_MAX)) for _ in nodes]
    for node, count, (client, peers) in zip(nodes, loops, ports):
        node.client_port, node.node_port = client, peers
        node.settings.update(loops=count, loop_port_step=1, listen_client=f'127.0.0.1:{client}',
                             listen_node=f'127.0.0.1:{peers}',
                             seed=[f'127.0.0.1:{port}' for _, port in ports])
    return nodes


def start_with_loops(cluster, loops):
    nodes = add_with_loops(cluster, loops)
    for node in nodes:
        node.start()
    wait_voting(nodes)
    return nodes


def connect_to_loops(node: Node, stack: contextlib.ExitStack) -> list[Client]:
    loops, step = node.settings.get('loops', 1), node.settings.get('loop_port_step', 10)
    clients = [stack.enter_context(Client(node.client_port + step * loop)) for loop in range(loops)]
    for client in clients if node.token else ():
        client.call('hello', {'token': node.token})
    return clients


def wait_current(nodes: list[Node]) -> None:
    """Until `status` and the metrics count all that the loops of these nodes have done before this call.

    At each tick, a loop tells the others its figures if they have changed, so there may be no report to wait
    for. Instead, each loop's clock must pass its next tick, and the loops must then take further turns.
    The connections and pings for this are counted too."""
    def clocks(clients: list[Client]) -> list[int]:
        return [client.call('ping', {'clock': True})['clock_ms'] for client in clients]

    for node in nodes:
        if address := node.settings.get('listen_admin'):  # A later request may get the previous snapshot.
            urllib.request.urlopen(f'http://{address}/metrics', timeout=SLOW_S).close()
        with contextlib.ExitStack() as stack:
            clients = connect_to_loops(node, stack)
            tick_ms = max(clocks(clients)) + TICK_MS
            if len(clients) > 1:
                wait_until('a tick is due in each loop', lambda: min(clocks(clients)) > tick_ms)
            for _ in 'the tick runs', 'its note is sent', 'the others take the note':
                clocks(clients)


def put_all(node, value, options=None):
    with node.connect() as client:
        answers = client.pipeline(
            [('put', BUCKET, key, value + key.encode(), {'overwrite': True, **(options or {})})
             for key in KEYS])
    for key, answer in zip(KEYS, answers):
        assert isinstance(answer, dict), (key, answer)
