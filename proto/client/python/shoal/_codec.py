# SPDX-License-Identifier: Apache-2.0
"""Applies the codec of a bucket handle."""
import enum
import json
from typing import TYPE_CHECKING, Any, cast

from ._errors import undecodable
from ._options import to_bytes
from ._types import Data

if TYPE_CHECKING:
    from ._bucket import Codec

# `json.dumps` writes NaN and Infinity, which are not JSON, so no index or other language could read them.
_STRICT_JSON = json.JSONEncoder(allow_nan=False)


class Placeholder(enum.Enum):
    """Stands for a value that a listing has not fetched. None would not do, because a codec can store it."""
    NOT_LISTED = enum.auto()

    def __bool__(self) -> bool:
        return False


NOT_LISTED = Placeholder.NOT_LISTED


def encode(codec: 'Codec | None', value: Any) -> Data:
    if value is NOT_LISTED:
        raise TypeError('this entry has no value, because it was listed without values=True; pass that to '
                        'list or scan')
    if cast(object, codec) is json:
        return _STRICT_JSON.encode(value)
    return codec.dumps(value) if codec else cast(Data, value)


def decode(codec: 'Codec', bucket: bytes, key: Data, data: bytes, wrote: bool = False) -> Any:
    """`wrote` says that `data` is from the answer to a write, which has taken effect in any case."""
    try:
        return codec.loads(data)
    except Exception as cause:
        error = undecodable(bucket, to_bytes('key', key, 1, 1024), cause)
        error.may_apply = wrote
        raise error from cause
