# SPDX-License-Identifier: Apache-2.0
"""Tells a context from a key or a value, which are bytes too. A delete that took one for the other would
remove values that nobody has read. The layout is that of proto/model/context_token.h."""

# A context that begins with this byte is read-only: only gets may use the token that follows it. No token
# begins so, and nodes refuse it.
READ_ONLY = b'\x80'

_TOKEN_BYTES_MIN, _MAC_BYTES = 25, 16
_MAC_ZEROS_MAX = 5  # a MAC is random, and one in 30 billion has more; packed numbers usually do

# The context of a write that may replace nothing. It equals b'', but is another object than an empty value.
# A subclass is only the last resort, because serializers such as yaml.safe_dump refuse it.
EMPTY = bytes(1) * 0
if EMPTY is bytes():
    EMPTY = type('Empty', (bytes,), {'__reduce__': lambda _: (bytes, ())})()


def is_context(data: object) -> bool:
    """Whether the counts in `data` add up to its size as those of a context do. For random bytes, the chance
    of that is below one in a billion."""
    if isinstance(data, memoryview):
        data = data.tobytes()
    if not isinstance(data, (bytes, bytearray)) or len(data) < _TOKEN_BYTES_MIN:
        return data is EMPTY
    token = data[1:] if data[0] == READ_ONLY[0] else data
    if not 1 <= token[0] <= 3 or token[-_MAC_BYTES:].count(0) > _MAC_ZEROS_MAX:
        return False
    end = 5  # the version, and the id of the cluster key
    if token[0] > 1:  # the counters of a data type
        end += 4 + int.from_bytes(token[end:end + 4], 'little')
    if not any(token[end:end + 2]):  # without a clock, it has no request ids and no timestamp either
        return token[end:-_MAC_BYTES] == bytes(4)
    for item_bytes in 20, 16:  # the clock, and the request ids
        end += 2 + item_bytes * int.from_bytes(token[end:end + 2], 'little')
    return len(token) - end - _MAC_BYTES in (0, 8)  # 8: a timestamp
