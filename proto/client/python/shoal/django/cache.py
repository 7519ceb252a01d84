# SPDX-License-Identifier: Apache-2.0
"""A cache backend for Django. Each entry is a register."""
import contextlib
import hashlib
import pickle
from collections.abc import Iterable, Mapping
from typing import Any

from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache
from django.core.exceptions import ImproperlyConfigured

from .. import BadRequest, Conflict, Overloaded, ShoalError, Timeout, TooLarge, Unavailable
from .._cluster import log
from .._options import to_flag
from ._shared import CACHE_BUCKET, IGNORE_OUTAGES, client_options, connect, in_thread, sessions_bucket, ttl_ms

_KEY_BYTES_MAX, _VALUE_BYTES_MAX = 1024, 8 << 20


class NotAnInteger(BadRequest, ValueError, TypeError):
    """The value or the sum of `incr` is not a 64-bit integer. Other backends raise ValueError or TypeError
    for that."""


class _OutageAsMiss:
    """It is a class because `@contextmanager` assigns to a passing exception, and a frozen one forbids that.
    The user's code may raise one while it makes a key or pickles a value."""

    def __init__(self, is_wanted: bool) -> None:
        self._is_wanted = is_wanted

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> bool:
        is_miss = self._is_wanted and isinstance(error, (Unavailable, Timeout, Overloaded))
        if is_miss:
            log.warning('the cache ignores an outage: %s', error)
        return is_miss


def _dumps(value: object) -> bytes:
    """An integer is stored as digits, so that nodes can add to it."""
    if type(value) is int and -1 << 63 <= value < 1 << 63:
        return b'%d' % value
    return pickle.dumps(value, pickle.HIGHEST_PROTOCOL)


def _loads(data: bytes) -> Any:
    return pickle.loads(data) if data.startswith(pickle.PROTO) else int(data)


class ShoalCache(BaseCache):  # type: ignore[misc]
    """Django's cache API on registers. Name it as the `BACKEND` in `CACHES`. Nothing is evicted.

    `LOCATION` is a URL or a list of nodes. `OPTIONS` takes `bucket`, and the client's `token`, `cluster_id`,
    `timeout_ms`, `zone`, `region` and `failover`. A request that fails raises its `ShoalError`, but with the
    option `IGNORE_EXCEPTIONS` an outage counts as a miss.
    """

    def __init__(self, location: str | Iterable[str], params: Mapping[str, Any]) -> None:
        super().__init__(params)
        options = params.get('OPTIONS', {})
        bucket = options.get('bucket', CACHE_BUCKET)
        if bucket == sessions_bucket():
            raise ImproperlyConfigured(f'the cache and the sessions cannot share the bucket {bucket!r}, '
                                       'because cache.clear() would end all sessions')
        self._registers = connect(location, client_options(options), bucket)
        self._outage_as_miss = _OutageAsMiss(to_flag(IGNORE_OUTAGES, options.get(IGNORE_OUTAGES)))

    def get(self, key: object, default: Any = None, version: int | None = None) -> Any:
        """Returns the cached value, or `default` if there is none."""
        data = None
        with self._outage_as_miss:
            data = self._registers.get(self._key(key, version)).value
        return default if data is None else _loads(data)

    def get_many(self, keys: Iterable[object], version: int | None = None) -> dict[object, Any]:
        """Reads the keys in batches, and returns a dict of those that are cached."""
        keys, seen = list(keys), []
        with self._outage_as_miss:
            seen = self._registers.get_many([self._key(key, version) for key in keys])
        return {key: _loads(each.value) for key, each in zip(keys, seen) if each.value is not None}

    def has_key(self, key: object, version: int | None = None) -> bool:
        """Returns whether the key is cached and has not expired."""
        with self._outage_as_miss:
            return self._registers.get(self._key(key, version)).version > 0
        return False

    def set(self, key: object, value: object, timeout: Any = DEFAULT_TIMEOUT,
            version: int | None = None) -> None:
        """Caches a value for `timeout` seconds. One that is too large only removes the older entry."""
        with self._outage_as_miss:
            self._set(self._key(key, version), value, timeout)

    def set_many(self, data: Mapping[object, object], timeout: Any = DEFAULT_TIMEOUT,
                 version: int | None = None) -> list[object]:
        """Caches the values in batches, and returns the keys that were not stored."""
        names = {key: self._key(key, version) for key in data}
        failed, ttl = dict(names), self._ttl_ms(timeout)
        with self._outage_as_miss:
            if ttl is None:
                self._delete_all(names.values())
                return []
            self._put_all(failed, {key: _dumps(value) for key, value in data.items()}, ttl)
            for name in failed.values():
                log.warning('the entry %r is not cached, because it is too large', name)
            self._delete_all(failed.values())
        return list(failed)

    def add(self, key: object, value: object, timeout: Any = DEFAULT_TIMEOUT,
            version: int | None = None) -> bool:
        """Atomically caches a value unless the key has one, and returns whether it did."""
        name = self._key(key, version)
        with self._outage_as_miss, contextlib.suppress(Conflict):
            if (ttl := self._ttl_ms(timeout)) is None:
                return not self._registers.get(name).version
            return self._put(name, value, ttl_ms=ttl, if_absent=True)
        return False

    def touch(self, key: object, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        """Makes an entry expire in `timeout` seconds, and returns whether it was there."""
        if (ttl := self._ttl_ms(timeout)) is None:
            return self.delete(key, version)
        with self._outage_as_miss, contextlib.suppress(Conflict):
            self._registers.touch(self._key(key, version), ttl_ms=ttl)
            return True
        return False

    def delete(self, key: object, version: int | None = None) -> bool:
        """Removes an entry, and returns whether it was there."""
        with self._outage_as_miss:
            return self._delete(self._key(key, version))
        return False

    def delete_many(self, keys: Iterable[object], version: int | None = None) -> None:
        """Removes entries in batches. A missing one is no error."""
        with self._outage_as_miss:
            self._delete_all(self._key(key, version) for key in keys)

    def incr(self, key: object, delta: int = 1, version: int | None = None) -> int:
        """Atomically adds `delta`, keeps the expiry, and returns the sum. Raises `ValueError` if the key is
        missing, and `NotAnInteger` if it holds something else."""
        with self._outage_as_miss, contextlib.suppress(Conflict):
            try:
                return self._registers.add(self._key(key, version), delta, if_exists=True).value
            except BadRequest as error:
                wrong = NotAnInteger(*error.args)
                wrong.may_apply = error.may_apply
                raise wrong from None
        raise ValueError(f"Key '{key}' not found")

    def clear(self) -> None:
        """Drops all registers of the cache's bucket, whatever their `KEY_PREFIX`. It ignores no outage."""
        self._registers.drop()

    # Django has none of these before 4.0, and its own aincr is not atomic.
    aadd, aclear, aclose, adecr = map(in_thread, ['add', 'clear', 'close', 'decr'])
    adelete, adelete_many, aget, aget_many = map(in_thread, ['delete', 'delete_many', 'get', 'get_many'])
    aget_or_set, ahas_key, aincr, aset = map(in_thread, ['get_or_set', 'has_key', 'incr', 'set'])
    aset_many, atouch = map(in_thread, ['set_many', 'touch'])
    adecr_version, aincr_version = map(in_thread, ['decr_version', 'incr_version'])

    def _set(self, name: bytes, value: object, timeout: Any) -> bool:
        """An entry that is not stored still replaces the older one."""
        ttl = self._ttl_ms(timeout)
        if ttl is not None and self._put(name, value, ttl_ms=ttl):
            return True
        self._delete(name)
        return ttl is None

    def _put(self, name: bytes, value: object, **options: Any) -> bool:
        try:
            self._registers.put(name, _dumps(value), **options)
        except TooLarge as error:
            log.warning('the entry %r is not cached: %s', name, error)
            return False
        return True

    def _put_all(self, names: dict[object, bytes], values: dict[object, bytes], ttl: int) -> None:
        """Removes the keys that it stores from `names`. If it returns, the others are too large."""
        keys = [key for key in names if len(values[key]) <= _VALUE_BYTES_MAX]
        results: list[Any]
        try:
            results = self._registers.put_many([(names[key], values[key]) for key in keys], ttl_ms=ttl)
        except ShoalError as error:
            if not (results := error.results or []):
                raise
        for key, result in zip(keys, results):
            if not isinstance(result, ShoalError):
                del names[key]
        for result in results:
            if isinstance(result, ShoalError) and not isinstance(result, TooLarge):
                raise result

    def _delete_all(self, names: Iterable[bytes]) -> None:
        with contextlib.suppress(Conflict):
            self._registers.delete_many(names, if_exists=True)

    def _delete(self, name: bytes) -> bool:
        with contextlib.suppress(Conflict):
            self._registers.delete(name, if_exists=True)
            return True
        return False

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
