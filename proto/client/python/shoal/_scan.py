# SPDX-License-Identifier: Apache-2.0
"""Takes a scan from page to page, for the blocking and the asyncio client."""
from collections.abc import Mapping
from typing import Generic, TypeVar

from ._errors import error_of
from ._options import Options, to_bytes
from ._query import take_query
from ._request import Request
from ._types import Data, Entry, RegisterEntry

E = TypeVar('E', Entry, RegisterEntry)

_PAGE_MAX = 1000
_FIRST_PAGE_MAX = 100  # without a limit, the caller may stop after a few keys


class Scan(Generic[E]):
    def __init__(self, bucket: Data, prefix: Data, after: Data | None, before: Data | None, reverse: bool,
                 limit: int | None, values: bool, given: Mapping[str, object]) -> None:
        if limit is not None and not isinstance(limit, int):
            raise TypeError(f'limit must be int, not {type(limit).__name__}')
        if limit is not None and limit < 0:
            raise error_of('bad_request', f'limit is {limit}; it must not be negative')
        for name, flag in ('reverse', reverse), ('values', values):
            if flag not in (True, False, None):
                raise TypeError(f'{name} must be bool, not {type(flag).__name__}')
        self._bucket = to_bytes('bucket', bucket, 1, 255)
        self._left = limit
        self._page_max = _FIRST_PAGE_MAX if limit is None else _PAGE_MAX
        self.given = dict(given)  # what is left are the options of each request
        self._options: Options = {'reverse': bool(reverse), 'return_body': bool(values),
                                  **take_query(self.given)}
        for name, key in ('prefix', prefix), ('after', after), ('before', before):
            if key is not None:
                self._options[name] = to_bytes(name, key, 0, 1024)
        if 'query' in self._options:
            if isinstance(prefix, bytes) and not prefix:  # the default; nodes refuse a query with a prefix
                del self._options['prefix']
        elif self._options.get('before') == b'' and not reverse:  # in reverse, it asks for the first page
            raise error_of('bad_request', '`before` is empty; give a key, or None for no upper bound')
        self.done = limit == 0

    def next_page(self, request: Request) -> Request:
        limit = min(self._left or _PAGE_MAX, self._page_max)
        return request.scan(self._bucket, {**self._options, 'limit': limit})

    def take(self, page: tuple[list[E], bytes | None]) -> list[E]:
        entries, self._options['cursor'] = page
        self._page_max = _PAGE_MAX
        if self._left is not None:
            self._left = max(self._left - len(entries), 0)
        self.done = self._options['cursor'] is None or self._left == 0
        return entries
