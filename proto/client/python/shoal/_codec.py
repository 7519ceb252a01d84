# SPDX-License-Identifier: Apache-2.0
"""Applies the codec of a bucket handle."""
import json
from typing import TYPE_CHECKING, Any, cast

from ._errors import undecodable
from ._options import to_bytes
from ._types import Data

if TYPE_CHECKING:
    from ._bucket import Codec

# `json.dumps` writes NaN and Infinity, which are not JSON, so no index or other language could read them.
_STRICT_JSON = json.JSONEncoder(allow_nan=False)


def encode(codec: 'Codec | None', value: Any) -> Data:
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
