# SPDX-License-Identifier: Apache-2.0
"""Tells a context from a key or a value, which are bytes too. A delete that took one for the other would
remove values that nobody has read. The layout is that of proto/model/context_token.h."""

# A context that begins with this byte is read-only: only gets may use the token that follows it. No token
# begins so, and nodes refuse it.
READ_ONLY = b'\x80'

_TOKEN_BYTES_MIN, _MAC_BYTES = 25, 16


class _Empty(bytes):
    def __reduce__(self) -> tuple[type[bytes], tuple[()]]:
        return bytes, ()


EMPTY: bytes = _Empty()  # the context that covers nothing; it equals b'', but is not an empty value


def is_context(data: object) -> bool:
    """Whether the counts in `data` add up to its size as those of a context do. For random bytes, the chance
    of that is below one in a billion."""
    if not isinstance(data, (bytes, bytearray, memoryview)) or len(data) < _TOKEN_BYTES_MIN:
        return data is EMPTY
    token = data[1:] if data[0] == READ_ONLY[0] else data
    if not 1 <= token[0] <= 3:
        return False
    end = 5  # the version, and the id of the cluster key
    if token[0] > 1:  # the counters of a data type
        end += 4 + int.from_bytes(token[end:end + 4], 'little')
    for item_bytes in 20, 16:  # the clock, and the request ids
        end += 2 + item_bytes * int.from_bytes(token[end:end + 2], 'little')
    return len(token) - end - _MAC_BYTES in (0, 8) and any(token[-_MAC_BYTES:])  # 8: a timestamp
