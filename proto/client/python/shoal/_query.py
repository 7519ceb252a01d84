# SPDX-License-Identifier: Apache-2.0
"""Makes the JSON text of a query from a scan's options. The nodes check its rules, so this module refuses
only what that text would lose, and sizes at which a node would close the connection."""
import json
import math
from collections.abc import Mapping
from typing import TYPE_CHECKING

from ._errors import ShoalError, error_of
from ._options import Options, to_bytes
from ._types import MISSING, Data, QueryOptions

if TYPE_CHECKING:
    from ._bucket import Codec

_MEMBERS = [name for name in QueryOptions.__annotations__ if name != 'cursor']
_QUERY_BYTES_MAX, _CURSOR_BYTES_MAX = 16384, 2048
_SAMPLE = '{"field": "value"}'


def take_query(options: Options) -> Options:
    """Removes a query's options from those of a scan, and returns them as the protocol wants them."""
    query = {name: options.pop(name) for name in _MEMBERS if name in options}
    if not query:
        if 'cursor' in options:  # Even None, because a loop over pages would get the first one for ever.
            raise error_of('bad_request', 'a cursor needs the `where` or `order_by` of its query; a scan '
                                          'of keys goes on with `after`', {'reason': 'bad_cursor'})
        return {}
    for name, value in list(query.items()):
        if name == 'where':
            query.update(_split_where(query.pop('where')))
        else:
            _check_scalar(f'option {name!r}', value, 'give a str or a number, or leave the option out')
    text = json.dumps(query, ensure_ascii=False, separators=(',', ':'))
    return {'query': to_bytes('the query as JSON', text, 1, _QUERY_BYTES_MAX),
            'cursor': _to_cursor(options.pop('cursor', None))}


def _to_cursor(cursor: Data | None) -> bytes:
    try:
        return to_bytes('cursor', b'' if cursor is None else cursor, 0, _CURSOR_BYTES_MAX)
    except ShoalError as error:
        error.details['reason'] = 'bad_cursor'
        raise


def _split_where(where: object) -> Options:
    if not isinstance(where, Mapping):
        raise TypeError(f"option 'where' must be a dict of fields and values, not {type(where).__name__}")
    if not where:
        raise error_of('bad_request', "option 'where' is empty; name a field, or leave the option out")
    parts: Options = {}
    for field, value in where.items():
        if not isinstance(field, str):
            raise TypeError(f"a field of 'where' must be str, not {type(field).__name__}")
        if value is MISSING:
            parts.setdefault('missing', []).append(field)
        else:
            _check_scalar(f"the field {field!r} of 'where'", value,
                          'it takes a str, a number, a bool, or shoal.MISSING for a null or missing field')
            parts.setdefault('where', {})[field] = value
    return parts


def _check_scalar(subject: str, value: object, advice: str) -> None:
    if not isinstance(value, (str, int, float)):
        raise TypeError(f'{subject} cannot be {"None" if value is None else type(value).__name__}; {advice}')
    if isinstance(value, float) and not math.isfinite(value):
        raise error_of('bad_request', f'{subject} is {value}, which JSON does not have')


def check_codec(codec: 'Codec | None', options: Mapping[str, object]) -> None:
    """Refuses a query that could never find what this codec writes. A codec that takes only the program's
    own classes cannot be tried, and one that passes text through may be given JSON."""
    if codec and ('where' in options or 'order_by' in options) and (
            _writes_json(codec, json.loads(_SAMPLE)) is False and not _writes_json(codec, _SAMPLE)):
        raise TypeError("a query finds only JSON objects, but this handle's codec writes something else")


def _writes_json(codec: 'Codec', sample: object) -> bool | None:
    """Returns None if the codec does not take the sample."""
    try:
        written = codec.dumps(sample)
    except Exception:
        return None
    if not isinstance(written, (str, bytes, bytearray, memoryview)):
        return None
    try:
        stored = written.encode() if isinstance(written, str) else bytes(written)
        return isinstance(json.loads(stored.decode('utf-8-sig')), dict)
    except ValueError:
        return False
