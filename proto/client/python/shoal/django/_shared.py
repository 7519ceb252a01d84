# SPDX-License-Identifier: Apache-2.0
"""What the cache and the sessions share: their settings, their clients, and expiry."""
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from .. import BucketRegisters, Client, ShoalError
from .._options import AnyTtl

CACHE_BUCKET, SESSIONS_BUCKET = 'django-cache', 'django-sessions'
IGNORE_OUTAGES = 'IGNORE_EXCEPTIONS'  # as django-redis names it; only for the cache
_CLIENT_OPTIONS = 'cluster_id', 'failover', 'region', 'timeout_ms', 'token', 'zone'
_IGNORED_OPTIONS = 'CULL_FREQUENCY', 'MAX_ENTRIES'  # Django allows them for every backend
_TTL_MAX_MS = 3_155_760_000_000

# Django makes a cache object for each thread or request. All of them share one client.
_clients: dict[object, Client] = {}


def connect(location: str | Iterable[str] | None, options: Mapping[str, Any], bucket: str) -> BucketRegisters:
    for name in options.keys() - {'bucket', *_CLIENT_OPTIONS, *_IGNORED_OPTIONS}:
        raise ImproperlyConfigured(
            f'Shoal has no option {name!r}; known: bucket, {", ".join(_CLIENT_OPTIONS)}, '
            f'and for a cache {IGNORE_OUTAGES}')
    where = location if isinstance(location, str) else ','.join(location or ())
    arguments: dict[str, Any] = {name: options.get(name) for name in _CLIENT_OPTIONS}
    key = where, *map(repr, arguments.values())  # `failover` may be a list
    try:
        if key not in _clients:
            _clients.setdefault(key, Client.from_url(where, **arguments) if '://' in where
                                else Client(where or None, **arguments))
        return _clients[key].bucket(bucket).registers
    except (ShoalError, TypeError, ValueError) as error:
        raise ImproperlyConfigured(f'the settings for Shoal are wrong: {error}') from None


def client_options(cache_options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in cache_options.items() if name != IGNORE_OUTAGES}


def sessions_bucket() -> str:
    return str(getattr(settings, 'SHOAL_SESSIONS', {}).get('OPTIONS', {}).get('bucket', SESSIONS_BUCKET))


def ttl_ms(seconds: float) -> int:
    """Django allows any timeout, even one that looks like a Unix time."""
    return AnyTtl(math.ceil(min(seconds * 1000, _TTL_MAX_MS)))


def in_thread(name: str) -> Callable[..., Awaitable[Any]]:
    """The async variant of a method."""
    async def method(self: object, *arguments: object, **options: object) -> Any:
        return await sync_to_async(getattr(self, name), thread_sensitive=True)(*arguments, **options)
    return method
