# SPDX-License-Identifier: Apache-2.0
"""Three nodes of etcd on loopback, and conditional puts at their leader, for registers.py."""
import asyncio
import pathlib
import random
import subprocess
import time

import grpc

from harness.cluster import free_port, wait_until

MOD_REVISION = 2  # what a comparison looks at


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields: dict[int, int | bytes]) -> bytes:
    """A protocol buffer. The field numbers are those of etcd's rpc.proto."""
    return b''.join(bytes([number << 3]) + varint(value) if isinstance(value, int)
                    else bytes([number << 3 | 2]) + varint(len(value)) + value
                    for number, value in fields.items())


def decode(data: bytes) -> dict[int, int | bytes]:
    fields: dict[int, int | bytes] = {}
    at = 0
    while at < len(data):
        tag, value, shift = data[at], 0, 0
        while shift == 0 or data[at] & 128:
            at += 1
            value, shift = value | (data[at] & 127) << shift, shift + 7
        at += 1
        fields[tag >> 3] = data[at:at + value] if tag & 2 else value
        at += value if tag & 2 else 0
    return fields


class Etcd:
    def __init__(self, directory: pathlib.Path, keys: int) -> None:
        peers = {name: f'http://127.0.0.1:{free_port()}' for name in 'abc'}
        self.addresses = [f'127.0.0.1:{free_port()}' for _ in peers]
        self.revisions = [0] * keys
        self.processes = [subprocess.Popen(
            ['etcd', '--name', name, '--data-dir', str(directory / name),
             '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer,
             '--listen-client-urls', f'http://{address}', '--advertise-client-urls', f'http://{address}',
             '--initial-cluster', ','.join(f'{name}={peer}' for name, peer in peers.items())],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            for (name, peer), address in zip(peers.items(), self.addresses)]

    def leader(self) -> str | None:
        for address in self.addresses:
            with grpc.insecure_channel(address, [('grpc.enable_http_proxy', 0)]) as channel:
                try:
                    status = decode(channel.unary_unary('/etcdserverpb.Maintenance/Status')(b'', timeout=1))
                except grpc.RpcError:
                    continue
            if decode(bytes(status[1]))[2] == status.get(4):
                return address
        return None

    async def _put(self, address: str, writers: int, value: bytes, seconds: float) -> int:
        async def write(keys: range) -> int:
            count, unwritten = 0, [number for number in keys if not self.revisions[number]]
            while unwritten or time.monotonic() < end:
                number = unwritten.pop() if unwritten else random.choice(keys)
                key = b'key%013d' % number
                answer = decode(await txn(encode({
                    1: encode({2: MOD_REVISION, 3: key, 6: self.revisions[number]}),
                    2: encode({2: encode({1: key, 2: value})})})))
                assert answer.get(2), 'each key has one writer, so its condition holds'
                self.revisions[number] = int(decode(bytes(answer[1]))[3])
                count += 1
            return count

        async with grpc.aio.insecure_channel(address, [('grpc.enable_http_proxy', 0)]) as channel:
            txn = channel.unary_unary('/etcdserverpb.KV/Txn')
            end = time.monotonic() + seconds
            return sum(await asyncio.gather(*(write(range(first, len(self.revisions), writers))
                                              for first in range(writers))))

    def put(self, writers: int, value: bytes, seconds: float) -> int:
        """Puts values if their keys' revisions are the known ones, until each has one. Returns how many."""
        return asyncio.run(self._put(wait_until('etcd has a leader', self.leader), writers, value, seconds))

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
