# SPDX-License-Identifier: Apache-2.0
"""Follows the changes of a bucket or a prefix, for both clients.

When the nodes cannot tell what has changed, they answer with a reset, and send the keys again. The program
never sees that. This module notes which of the program's keys have not come again, and reports those as
deleted."""
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, cast

from ._base import BaseClient
from ._errors import error_of
from ._options import check_options, to_bytes
from ._request import Request, entry_of
from ._steps import Returned, Steps, follow, follow_async
from ._system import now
from ._types import Answer, Data, Entry
from ._watch import AsyncCalls, State, Watch, outage_reporter

Known = Callable[[], Iterable[Data] | Awaitable[Iterable[Data]]]


@dataclass(frozen=True, slots=True)
class KeyChange(Entry):
    """The latest state of a key. `expires_ms` is the Unix time at which all of it expires, if it does."""
    values: list[Any]
    deleted: bool = False
    expires_ms: int | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class ChangeBatch:
    """Apply the changes, and then save the cursor. After a batch with `caught_up`, the copy is complete."""
    changes: list[KeyChange]
    cursor: bytes = field(repr=False)
    caught_up: bool


class _Pages(Watch):
    """Waits and outlasts outages as a watch does, but takes every answer as news."""

    def _differs(self, state: State, request: Request) -> bool:
        self._version = self._content = 0
        return True


class Follower:
    def __init__(self, client: BaseClient, bucket: Data, prefix: Data, cursor: bytes | None,
                 known: Known | None, values: bool, given: Mapping[str, object]) -> None:
        if known is None and cursor is not None:
            raise TypeError('a saved cursor needs known=, a function that returns the keys which you have; '
                            'without it, a key that was deleted long ago could stay in your copy')
        if known is not None and not callable(known):
            raise TypeError(f'known must be a function that returns keys, not {type(known).__name__}')
        options = check_options('follow', given)
        self._bucket, self._prefix = to_bytes('bucket', bucket, 1, 255), to_bytes('prefix', prefix, 0, 1024)
        self._wait_s = options.pop('wait_ms', math.inf) / 1000
        if self._wait_s < 0:
            raise error_of('bad_request', 'wait_ms must not be negative')
        report = outage_reporter(f'the follower of {bucket!r}', options.pop('on_outage', None))
        self._pages = _Pages(lambda _: client._request('follow', options).follow(self._bucket, {
            'prefix': self._prefix, 'cursor': self._cursor, 'return_body': bool(values)}), report=report)
        self._cursor = to_bytes('cursor', cursor or b'', 0, 4 << 20)
        self._known = known
        # The partition of each key of the program that is not doubtful. With `known`, it is kept only
        # until the follower has caught up, so that a large copy takes no memory here.
        self._partitions: dict[bytes, int] | None = None if known else {}
        self._doubtful: set[bytes] = set()
        self._until, self._caught_up = now() + self._wait_s, False

    def batches(self, run: Callable[[Request], Any]) -> Iterator[ChangeBatch]:
        return iter(lambda: follow(self._next(), run), None)

    def batches_async(self, run: Callable[[Request], Awaitable[Any]]) -> AsyncIterator[ChangeBatch]:
        return AsyncCalls(lambda: follow_async(self._next(), run))

    def _next(self) -> Steps[ChangeBatch | None]:
        while not (self._caught_up and now() >= self._until):
            answer = cast(Answer, (yield from self._pages.next(self._until)))
            if answer['reset'] and not (yield from self._doubt(answer)):
                self._cursor, self._caught_up = b'', False
                continue
            before = self._cursor, self._caught_up
            changes = self._take(answer)
            if changes or not self._caught_up:
                self._until = now() + self._wait_s
            if changes or (self._caught_up and before != (self._cursor, True)):
                # The doubts would not survive a crash, so until they are settled, a restart begins anew.
                return ChangeBatch(changes, b'' if self._doubtful else self._cursor, self._caught_up)
        return None

    def _doubt(self, answer: Answer) -> Steps[bool]:
        """Returns False if it cannot tell which keys the reset means. The follower then begins anew."""
        if self._partitions is not None:
            reset = set(answer['reset'])
            self._doubtful.update(key for key, partition in self._partitions.items()
                                  if answer['reset_all'] or partition in reset)
            self._partitions = {key: at for key, at in self._partitions.items() if key not in self._doubtful}
        elif answer['reset_all'] and self._known:
            known = yield Returned(self._known())
            keys = (to_bytes('a known key', key, 1, 1024) for key in known)
            self._doubtful, self._partitions = {key for key in keys if key.startswith(self._prefix)}, {}
        return self._partitions is not None

    def _take(self, answer: Answer) -> list[KeyChange]:
        changes = [_change_of(entry) for entry in answer['entries'] if self._note(entry)]
        self._cursor, self._caught_up = answer['cursor'], answer['caught_up']
        if self._caught_up:
            changes += [KeyChange(self._bucket, key, [], deleted=True) for key in self._doubtful]
            self._doubtful = set()
            if self._known:
                self._partitions = None
        return changes

    def _note(self, entry: Answer) -> bool:
        """Returns False for the delete of a key that the program is known not to have."""
        if self._partitions is None:
            return True
        key = entry['key']
        had = self._partitions.pop(key, None) is not None or key in self._doubtful
        self._doubtful.discard(key)
        if entry.get('deleted'):
            return had
        self._partitions[key] = entry['partition']
        return True


def _change_of(answer: Answer) -> KeyChange:
    entry = entry_of(answer)
    return KeyChange(entry.bucket, entry.key, entry.values, entry.type, entry.value,
                     bool(answer.get('deleted')), answer.get('expires_ms'))
