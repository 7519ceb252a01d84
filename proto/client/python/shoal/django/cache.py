# SPDX-License-Identifier: Apache-2.0
"""A cache backend for Django. Each entry is a register."""
import hashlib
import pickle
from collections.abc import Iterable, Mapping
from typing import Any

from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache
from django.core.exceptions import ImproperlyConfigured

from .. import Conflict
from ._shared import CACHE_BUCKET, connect, in_thread, sessions_bucket, ttl_ms

_KEY_BYTES_MAX = 1024


def _dumps(value: object) -> bytes:
    """An integer is stored as digits, so that nodes can add to it."""
    if type(value) is int and -1 << 63 <= value < 1 << 63:
        return b'%d' % value
    return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)


def _loads(data: bytes) -> Any:
    return pickle.loads(data) if data.startswith(pickle.PROTO) else int(data)


class ShoalCache(BaseCache):  # type: ignore[misc]
    def __init__(self, location: str | Iterable[str], params: Mapping[str, Any]) -> None:
        super().__init__(params)
        options = params.get('OPTIONS', {})
        bucket = options.get('bucket', CACHE_BUCKET)
        if bucket == sessions_bucket():
            raise ImproperlyConfigured(f'the cache and the sessions cannot share the bucket {bucket!r}, '
                                       'because cache.clear() would end all sessions')
        self._registers = connect(location, options, bucket)

    def get(self, key: object, default: Any = None, version: int | None = None) -> Any:
        data = self._registers.get(self._key(key, version)).value
        return default if data is None else _loads(data)

    def has_key(self, key: object, version: int | None = None) -> bool:
        return self._registers.get(self._key(key, version)).version > 0

    def set(self, key: object, value: object, timeout: Any = DEFAULT_TIMEOUT,
            version: int | None = None) -> None:
        if (ttl := self._ttl_ms(timeout)) is None:
            self.delete(key, version)
        else:
            self._registers.put(self._key(key, version), _dumps(value), ttl_ms=ttl)

    def add(self, key: object, value: object, timeout: Any = DEFAULT_TIMEOUT,
            version: int | None = None) -> bool:
        if (ttl := self._ttl_ms(timeout)) is None:
            return not self.has_key(key, version)
        try:
            self._registers.put(self._key(key, version), _dumps(value), ttl_ms=ttl, if_absent=True)
        except Conflict:
            return False
        return True

    def touch(self, key: object, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        if (ttl := self._ttl_ms(timeout)) is None:
            return self.delete(key, version)
        try:
            self._registers.touch(self._key(key, version), ttl_ms=ttl)
        except Conflict:
            return False
        return True

    def delete(self, key: object, version: int | None = None) -> bool:
        try:
            self._registers.delete(self._key(key, version), if_exists=True)
        except Conflict:
            return False
        return True

    def incr(self, key: object, delta: int = 1, version: int | None = None) -> int:
        try:
            return self._registers.add(self._key(key, version), delta, if_exists=True).value
        except Conflict:
            raise ValueError(f"Key '{key}' not found") from None

    def clear(self) -> None:
        self._registers.drop()

    # Django has none of these before 4.0, and its own aincr is not atomic.
    aadd, aclear, aclose, adecr = map(in_thread, ['add', 'clear', 'close', 'decr'])
    adelete, adelete_many, aget, aget_many = map(in_thread, ['delete', 'delete_many', 'get', 'get_many'])
    aget_or_set, ahas_key, aincr, aset = map(in_thread, ['get_or_set', 'has_key', 'incr', 'set'])
    aset_many, atouch = map(in_thread, ['set_many', 'touch'])
    adecr_version, aincr_version = map(in_thread, ['decr_version', 'incr_version'])

    def _key(self, key: object, version: int | None) -> bytes:
        """A key that is too long keeps its beginning, and ends with a hash."""
        text = self.make_key(key, version=version)
        self.validate_key(text)
        name: bytes = text.encode(errors='surrogatepass')
        if len(name) < _KEY_BYTES_MAX:
            return name
        return name[:_KEY_BYTES_MAX - 64] + hashlib.sha256(name).hexdigest().encode()

    def _ttl_ms(self, timeout: Any) -> int | None:
        """0 means for ever, and None that the entry has expired already."""
        seconds = self.default_timeout if timeout is DEFAULT_TIMEOUT else timeout
        if seconds is None:
            return 0
        return ttl_ms(seconds) if seconds > 0 else None
