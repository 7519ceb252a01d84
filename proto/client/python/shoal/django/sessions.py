# SPDX-License-Identifier: Apache-2.0
"""A session engine for Django. Each session is a register, and no request can bring a deleted one back."""
import contextlib
import hashlib
from typing import Any

from django.conf import settings
from django.contrib.sessions.backends.base import CreateError, SessionBase, UpdateError
from django.core.exceptions import ImproperlyConfigured

from .. import BucketRegisters, Conflict
from ._shared import client_options, connect, in_thread, sessions_bucket, ttl_ms

# After cycle_key, a register with this prefix names the new session, for logouts that are under way.
_MOVED, _MOVED_MS = b'moved:', 300_000


def _connect() -> BucketRegisters:
    own = getattr(settings, 'SHOAL_SESSIONS', {})
    for name in own.keys() - {'LOCATION', 'OPTIONS'}:
        raise ImproperlyConfigured(f'SHOAL_SESSIONS has no setting {name!r}; known: LOCATION, OPTIONS')
    cache = settings.CACHES.get(settings.SESSION_CACHE_ALIAS, {})
    if 'LOCATION' in own or cache.get('BACKEND') != 'shoal.django.cache.ShoalCache':
        cache = {}
    options = {**client_options(cache.get('OPTIONS', {})), **own.get('OPTIONS', {})}
    return connect(own.get('LOCATION', cache.get('LOCATION')), options, sessions_bucket())


def _name(session_key: str) -> bytes:
    """A hash, because operators can see the names of registers, and a cookie can hold anything."""
    return hashlib.sha256(session_key.encode(errors='surrogatepass')).hexdigest().encode()


class SessionStore(SessionBase):  # type: ignore[misc]
    """Django's sessions on registers. Set `SESSION_ENGINE = 'shoal.django.sessions'` to use it.

    The setting `SHOAL_SESSIONS` may give a `LOCATION` and `OPTIONS`, as for the cache. A request that fails
    raises its `ShoalError`, so that an outage does not look like a logout.
    """
    _session_key: str | None
    _seen_key: str | None = None  # the key of the session that this object has last loaded or saved

    def exists(self, session_key: str | None) -> bool:
        """Returns whether a session with this key is stored and has not expired."""
        return bool(session_key and _connect().get(_name(session_key)).version)

    def load(self) -> Any:
        """Returns the session's data, or an empty dict if it was deleted or has expired."""
        data = _connect().get(_name(self._session_key)).value if self._session_key else None
        if data is None:
            self._session_key = None
            return {}
        self._seen_key = self._session_key
        return self.decode(data.decode(errors='replace'))

    def create(self) -> None:
        """Saves the session under a new key that no other session has."""
        while True:
            self._session_key = self._get_new_session_key()
            with contextlib.suppress(CreateError):
                self.save(must_create=True)
                self.modified = True
                return

    def save(self, must_create: bool = False) -> None:
        """Stores the session. Raises `UpdateError` if it was deleted or has expired, and with `must_create`
        raises `CreateError` if its key is taken."""
        if self._session_key is None:
            return self.create()
        name = _name(self._session_key)  # before a load, which forgets the key of a deleted session
        data, age = self._get_session(no_load=must_create), self.get_expiry_age()
        try:
            if age > 0:
                condition: dict[str, Any] = {'if_absent' if must_create else 'if_exists': True}
                _connect().put(name, self.encode(data), ttl_ms=ttl_ms(age), **condition)
                self._seen_key = self._session_key
            elif not must_create:
                _connect().delete(name, if_exists=True)
        except Conflict:
            raise (CreateError if must_create else UpdateError) from None

    def delete(self, session_key: str | None = None) -> None:
        """Ends a session, by default this one. It follows a concurrent `cycle_key` to the new key only if
        this object has seen the session before that."""
        key = self._session_key if session_key is None else session_key
        registers, name = _connect(), _name(key) if key else None
        while name:
            try:
                registers.delete(name, if_exists=True)
                return
            except Conflict:
                name = registers.get(_MOVED + name).value if key == self._seen_key else None

    def cycle_key(self) -> None:
        """Moves the session to a new key. After a concurrent logout the new session is empty, whereas
        Django's own method would copy the deleted one."""
        data, old = self._session, self._session_key
        self.create()
        self._session_cache = data
        if not old:
            return
        registers = _connect()
        try:
            registers.put(_MOVED + _name(old), _name(self.session_key), ttl_ms=_MOVED_MS, if_absent=True)
            registers.delete(_name(old), if_exists=True)
        except Conflict:  # a logout or another cycle_key was first
            self.flush()
            self.create()

    acycle_key = in_thread('cycle_key')

    @classmethod
    def clear_expired(cls) -> None:
        """Does nothing, because the nodes remove expired sessions."""
