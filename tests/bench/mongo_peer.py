# SPDX-License-Identifier: Apache-2.0
"""Starts a replica set of MongoDB on loopback. The cluster that it is given ends its three servers."""
import shutil
import socket
import struct

from harness.cluster import Cluster, Skipped, wait_until
from harness.redis_port import Server

OP_MSG, START_S = 2013, 300
Value = int | str | list['Value'] | dict[str, 'Value']


def document(fields: dict[str, Value]) -> bytes:
    """In BSON."""
    body = b''
    for name, value in fields.items():
        if isinstance(value, int):
            kind, packed = 16, struct.pack('<i', value)
        elif isinstance(value, str):
            kind, packed = 2, struct.pack('<i', len(value) + 1) + value.encode() + b'\0'
        elif isinstance(value, dict):
            kind, packed = 3, document(value)
        else:
            kind, packed = 4, document({str(place): each for place, each in enumerate(value)})
        body += bytes([kind]) + name.encode() + b'\0' + packed
    return struct.pack('<i', len(body) + 5) + body + b'\0'


def command(server: Server, fields: dict[str, Value]) -> bytes:
    """Returns the answer as it comes."""
    body = document({**fields, '$db': 'admin'})
    with socket.create_connection(('127.0.0.1', server.port), START_S) as link, link.makefile('rb') as answer:
        link.sendall(struct.pack('<iiiiIB', 21 + len(body), 1, 0, OP_MSG, 0, 0) + body)
        return answer.read(int.from_bytes(answer.read(4), 'little') - 4)


def start_mongo(cluster: Cluster) -> list[Server]:
    """The primary comes first."""
    program = shutil.which('mongod')
    if not program:
        raise Skipped('there is no mongod on the PATH')
    servers = [Server(cluster, 'MongoDB') for _ in range(3)]
    for server in servers:
        server.program = program
        server.words = ['mongod', '--replSet', 'bench', '--bind_ip', '127.0.0.1', '--port', server.port,
                        '--nounixsocket', '--dbpath', server.directory, '--oplogSize', 500,
                        '--wiredTigerCacheSizeGB', 1, '--quiet', '--slowms', 60_000]
        server.start()
    members: list[Value] = [{'_id': place, 'host': server.address, 'priority': int(place == 0)}
                            for place, server in enumerate(servers)]
    answer = command(servers[0], {'replSetInitiate': {'_id': 'bench', 'members': members}})
    if b'errmsg' in answer:
        raise Skipped(f'MongoDB has formed no replica set: {answer!r}')
    for server, role in zip(servers, (b'isWritablePrimary', b'secondary', b'secondary')):
        wait_until('MongoDB has its roles', lambda: role + b'\0\1' in command(server, {'hello': 1}), START_S)
    return servers
