# SPDX-License-Identifier: Apache-2.0
"""Which nodes own a key, and their addresses (PROTOCOL.md, "Routing")."""
import re
import struct
from typing import Any

_MASK = (1 << 64) - 1
_ADDRESS = re.compile(r'(?:\[([\w:.%-]+)\]|([\w.-]+)):(\d{1,5})', re.ASCII)


def split_address(address: str) -> tuple[str, int]:
    match = _ADDRESS.fullmatch(address)
    if not match or not 0 < int(match[3]) < 65536:
        raise ValueError(f'a node is written HOST:PORT or [IPv6]:PORT, not {address!r}')
    return match[1] or match[2], int(match[3])


def _sip_rounds(count: int, a: int, b: int, c: int, d: int) -> tuple[int, int, int, int]:
    for _ in range(count):
        a = (a + b) & _MASK
        b = (b << 13 | b >> 51) & _MASK ^ a
        c = (c + d) & _MASK
        d = (d << 16 | d >> 48) & _MASK ^ c
        a = ((a << 32 | a >> 32) + d) & _MASK
        d = (d << 21 | d >> 43) & _MASK ^ a
        c = (c + b) & _MASK
        b = (b << 17 | b >> 47) & _MASK ^ c
        c = (c << 32 | c >> 32) & _MASK
    return a, b, c, d


def _siphash(seed: bytes, data: bytes) -> int:
    """SipHash-2-4, which the standard library does not offer."""
    low, high = struct.unpack('<QQ', seed)
    a, b = low ^ 0x736f6d6570736575, high ^ 0x646f72616e646f6d
    c, d = low ^ 0x6c7967656e657261, high ^ 0x7465646279746573
    padded = data + bytes(7 - len(data) % 8) + bytes([len(data) & 0xff])
    for word, in struct.iter_unpack('<Q', padded):
        a, b, c, d = _sip_rounds(2, a, b, c, d ^ word)
        a ^= word
    a, b, c, d = _sip_rounds(4, a, b, c ^ 0xff, d)
    return int(a ^ b ^ c ^ d)


def _loop_addresses(member: dict[str, Any]) -> list[str]:
    address, ports = member['address'], member.get('ports', [])
    if not address or len(ports) < 2:
        return [address]
    return [f'{address.rpartition(":")[0]}:{port}' for port in ports]


class Layout:
    """The answer to `layout`. An address that the node did not know is empty."""

    def __init__(self, answer: dict[str, Any]) -> None:
        self.version = int(answer['version'])
        self.digest = int(answer['digest'])
        self._seed: bytes = answer['seed']
        self._members = [_loop_addresses(member) for member in answer['members']]
        self._partitions: int = answer['partitions']
        self._count: int = answer['owner_count']
        size = self._partitions * self._count
        if len(self._seed) != 16 or len(answer['owners']) != 2 * size:
            raise ValueError('the sizes in the layout do not fit')
        self._owners = struct.unpack(f'>{size}H', answer['owners'])
        if max(self._owners) >= len(self._members):
            raise ValueError('an owner is no member of the layout')
        self.addresses = {address for loops in self._members for address in loops}
        # In a small cluster all keys have the same owners, so a read needs no hash.
        small = len(self._members) == self._count == len(self.addresses)
        self.owners_of_all = sorted(self.addresses) if small else None

    def owners(self, bucket: bytes, key: bytes) -> list[str]:
        """Their addresses, the best for writes first."""
        position = _siphash(self._seed, bytes([len(bucket)]) + bucket + key)
        partition = position * self._partitions >> 64
        first = partition * self._count
        members = (self._members[index] for index in self._owners[first:first + self._count])
        return [loops[partition % len(loops)] for loops in members]
