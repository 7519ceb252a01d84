# SPDX-License-Identifier: Apache-2.0
"""Starts three members of etcd on loopback. The cluster that they are given ends them."""
import http.client
import shutil

from harness.cluster import Cluster, Skipped, free_port, wait_until
from harness.redis_port import Server

QUOTA_BYTES = 8 << 30  # etcd keeps every revision, and refuses writes once they fill its quota


def leads(server: Server) -> bool:
    connection = http.client.HTTPConnection('127.0.0.1', server.port, timeout=5)
    try:
        connection.request('GET', '/metrics')
        return b'\netcd_server_is_leader 1' in connection.getresponse().read()
    finally:
        connection.close()


def start_etcd(cluster: Cluster) -> list[Server]:
    """The leader comes first."""
    program = shutil.which('etcd')
    if not program:
        raise Skipped('there is no etcd on the PATH')
    peers = {name: f'http://127.0.0.1:{free_port()}' for name in 'abc'}
    servers = [Server(cluster, 'etcd') for _ in peers]
    for server, (name, peer) in zip(servers, peers.items()):
        client = f'http://127.0.0.1:{server.port}'
        server.program = program
        server.words = ['etcd', '--name', name, '--data-dir', server.data,
                        '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer,
                        '--listen-client-urls', client, '--advertise-client-urls', client,
                        '--initial-cluster', ','.join(f'{name}={peer}' for name, peer in peers.items()),
                        '--quota-backend-bytes', QUOTA_BYTES]
        server.start()
    leader = wait_until('etcd has a leader', lambda: next(filter(leads, servers), None))
    return sorted(servers, key=lambda server: server is not leader)
