# SPDX-License-Identifier: Apache-2.0
"""What the calls share that change values with a user's function: `update`, `modify` and `transact`."""
from collections.abc import Callable, Iterable
from contextvars import ContextVar

from ._errors import error_of
from ._options import Options

# For each function that this thread or task is in, the client and the registers that its call has read.
_RUNNING: ContextVar[tuple[list[tuple[object, bytes, bytes]], ...]] = ContextVar('shoal', default=())


def check_result(call: str, result: object, exists: bool) -> None:
    if result is None and exists:
        raise TypeError(f'the function of {call} has returned None; return the new value, or shoal.DELETE to '
                        'delete the key')


def choose_expiry(call: str, key: bytes, options: Options, exists: bool, expires: bool) -> Options:
    """Returns the one option that decides the new value's expiry, if it needs any. There is no default for a
    value that expires: a session should keep its expiry, but a confirmed reservation must lose it."""
    if options.get('keep_ttl') and (exists or 'ttl_ms' not in options):
        return {'keep_ttl': True}
    if 'ttl_ms' in options:
        return {'ttl_ms': options['ttl_ms']}
    if expires:
        raise error_of('bad_request', f'the value of {key!r} expires, so tell {call} what becomes of that '
                       'expiry: pass keep_ttl=True to keep it, ttl_ms=0 to remove it, or a new ttl_ms')
    return {}


class RunningOn:
    """Surrounds a function that gets these registers. A task that the function starts inherits the mark, and
    may outlive the function. So the mark is emptied at the end, which a reset would not do for that task.

    It is a class because `@contextmanager` assigns to a passing exception, and a frozen one forbids that."""

    def __init__(self, client: object, names: Iterable[tuple[bytes, bytes]]) -> None:
        self._mark = [(client, *name) for name in names]

    def __enter__(self) -> None:
        _RUNNING.set((*filter(None, _RUNNING.get()), self._mark))

    def __exit__(self, *_: object) -> None:
        self._mark.clear()


def refuse_own_write(client: object, writes: Callable[[bytes, bytes], bool]) -> None:
    """Such a write would take effect at once, and make the function run again until the time is over."""
    for mark in _RUNNING.get():
        for owner, bucket, key in mark:
            if owner is client and writes(bucket, key):
                raise error_of('bad_request', f'the function of a transact or modify may not write its own '
                               f'register {key!r}, because it would then run again; return the op or the new '
                               'value instead')
