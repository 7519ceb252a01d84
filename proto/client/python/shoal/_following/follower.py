# SPDX-License-Identifier: Apache-2.0
"""Follows the changes of a bucket or a prefix, for both clients.

Any step that waits or calls the program's code may raise, and the program may then go on with the same
iterator. So such steps come first, and the cursor moves only when nothing can fail any more."""
import logging
import math
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from typing import Any, TypeVar

from .._base import BaseClient
from .._batches.many import get_many
from .._batches.registers import get_many as get_registers
from .._cluster import log
from .._errors import ShoalError, error_of, is_temporary
from .._options import check_options, to_bytes, to_flag
from .._request import Request
from .._steps import Returned, Steps, follow, follow_async, pauses
from .._system import now
from .._types import Answer, Data
from .._watch import AsyncCalls, outage_reporter
from .changes import ChangeBatch, Decode, KeyChange, change_of, entry_of_register
from .doubts import Doubts

Known = Callable[[], Iterable[Data] | Awaitable[Iterable[Data]]]
T = TypeVar('T')

_WAIT_S = 30
_PROGRESS_S = 1  # After so long, even a page without changes gives the program a cursor to save.
_SLOW_BATCH_S = 1
_NOW = b'now'
_STRICT_READ = {'head': True, 'r': 'quorum', 'pr': 'quorum', 'sloppy': False, 'notfound_ok': False}
_SILENT_S = 5  # A shorter outage is only logged.
# Errors of configuration, which waiting cannot cure if they occur from the start.
_MISTAKES = 'certificate', 'tls'


def _show(message: str) -> None:
    """Prints the message on standard error, unless the program has set up logging."""
    handlers = [*log.handlers, *logging.getLogger().handlers]
    if log.propagate and log.isEnabledFor(logging.WARNING) and logging.lastResort and all(
            isinstance(handler, logging.NullHandler) for handler in handlers):
        logging.lastResort.handle(logging.makeLogRecord({'msg': f'shoal: {message}'}))


class _Pace:
    """Makes the pages smaller if the program needs so long for one that a purge overtakes it."""

    def __init__(self, most: int) -> None:
        self.limit = self._most = most
        self._keys, self._seconds = 0, 0.0  # of the last batch, if more changes were waiting
        self._too_slow_s = math.inf

    def took(self, batch: ChangeBatch, seconds: float) -> None:
        self._keys, self._seconds = 0 if batch.caught_up else len(batch.changes), seconds
        if self._keys and seconds < self._too_slow_s / 16:
            self.limit = min(2 * self.limit, self._most)

    def was_overtaken(self) -> None:
        if not self._keys or self._seconds < _SLOW_BATCH_S:
            return
        if self._seconds < self._too_slow_s / 2:
            self.limit, self._too_slow_s = max(self._keys // 4, 1), self._seconds
        else:  # The program pauses after each batch, whatever its size.
            self.limit, self._too_slow_s = self._most, math.inf
        self._keys = 0


class Follower:
    def __init__(self, client: BaseClient, bucket: Data, prefix: Data, cursor: bytes | None,
                 known: Known | None, values: bool, given: Mapping[str, object],
                 decode: Decode | None = None, *, registers: bool = False) -> None:
        self._options = options = check_options('register_follow' if registers else 'follow', given)
        self._registers = registers
        self._from_now = bool(options.pop('from_now', False))
        if known is None and cursor is not None and not self._from_now:
            raise TypeError('a saved cursor needs known=, a function that returns the keys which you have; '
                            'without it, a key that was deleted long ago could stay in your copy. '
                            'If the cursor was made with from_now=True, pass that again instead')
        if known is not None and not callable(known):
            raise TypeError(f'known must be a function that returns keys, not {type(known).__name__}')
        if known is not None and self._from_now:
            raise TypeError('from_now and known exclude each other, because a reset then brings no keys')
        self._bucket, self._prefix = to_bytes('bucket', bucket, 1, 255), to_bytes('prefix', prefix, 0, 1024)
        self._wait_s = options.pop('wait_ms', math.inf) / 1000
        if self._wait_s < 0:
            raise error_of('bad_request', 'wait_ms must not be negative')
        self._client, self._known, self._decode = client, known, decode
        self._values = to_flag('values', values)
        self._subject = f'the follower of {bucket!r}'
        on_outage = options.pop('on_outage', None)
        self._report, self._shows_outages = outage_reporter(self._subject, on_outage), on_outage is None
        self._pace = _Pace(options.pop('limit', 1000))
        self._saved = to_bytes('cursor', cursor or b'', 0, 4 << 20)
        self._doubts = Doubts(known is not None)
        self._cursor: bytes | None = None  # the cursor that is sent to the nodes
        self._ready: deque[ChangeBatch] = deque()
        self._given: ChangeBatch | None = None  # the batch that the program is working on
        self._given_at = now()
        self._until = now() + self._wait_s
        # The changes of a page that has caught up, and the cursor before it, while doubts remain.
        self._held: tuple[list[KeyChange], bytes] | None = None
        self._has_page = self._caught_up = self._cut_off = False
        self._owes_batch = False  # After an outage, a batch tells the program that it has caught up again.

    def batches(self, run: Callable[[Request], Any]) -> Iterator[ChangeBatch]:
        return iter(lambda: follow(self._next(), run), None)

    def batches_async(self, run: Callable[[Request], Awaitable[Any]]) -> AsyncIterator[ChangeBatch]:
        return AsyncCalls(lambda: follow_async(self._next(), run))

    def _next(self) -> Steps[ChangeBatch | None]:
        if self._cursor is None:
            self._cursor = self._doubts.unwrap(self._saved) or (_NOW if self._from_now else b'')
        if given := self._given:
            self._given = None
            self._pace.took(given, now() - self._given_at)
            if given.changes or not given.caught_up:
                self._until = now() + self._wait_s
        while not self._ready:
            if self._caught_up and now() >= self._until:
                return None
            yield from self._settle(*self._held) if self._held else self._take_page(self._cursor)
        self._given, self._given_at = self._ready.popleft(), now()
        return self._given

    def _take_page(self, cursor: bytes) -> Steps[None]:
        page = yield from self._outlast(lambda: self._ask(cursor))
        self._check(page)
        known = (yield from self._known_keys()) if page['reset_all'] else []
        changes = [change_of(entry, self._decode) for entry in page['entries']]

        doubts, before, was_caught_up = self._doubts, self._doubts.wrap(cursor), self._caught_up
        if not self._from_now:
            if page['reset']:
                doubts.reset(page, known)
            for entry in page['entries']:
                doubts.note(entry)
        in_reset = doubts.in_reset or bool(page['reset'])
        self._has_page, self._cursor = True, page['cursor']
        self._caught_up = page['caught_up'] and not doubts
        if self._caught_up:
            doubts.end_reset()
            is_news = not was_caught_up or cursor != self._cursor or self._owes_batch
            self._owes_batch = False
        else:
            self._until = now() + self._wait_s
            is_news = (self._from_now and in_reset) or now() >= self._given_at + _PROGRESS_S
        if page['caught_up'] and doubts:
            self._held = changes, before
        elif changes or is_news:
            self._hand_out(changes, before, in_reset)

    def _ask(self, cursor: bytes) -> Steps[Answer]:
        waits = self._caught_up and not self._cut_off  # The end of an outage should show at once.
        new_request = self._client._register_request if self._registers else self._client._request
        request = new_request('follow', self._options).follow(self._bucket, {
            'prefix': self._prefix, 'cursor': cursor, 'return_body': self._values, 'limit': self._pace.limit})
        page: Answer = yield request.waiting(min(max(self._until - now(), 0), _WAIT_S) if waits else 0,
                                             0 if self._has_page else None)
        return page

    def _check(self, page: Answer) -> None:
        if page['from_now'] != self._from_now:
            raise error_of('bad_request', f'the cursor was made {"with" if page["from_now"] else "without"} '
                                          'from_now; do the same now, or leave the cursor out to begin anew',
                           {'reason': 'bad_cursor'})
        if page['reset_cause'] == 'purge':
            self._pace.was_overtaken()
            log.warning('%s gets a reset, because a deleted or expired key was purged before it had seen '
                        'that; the bucket setting keep_deletes prevents this', self._subject)
        elif page['reset_cause'] not in (None, 'start'):
            log.warning('%s gets a reset, with the cause %s', self._subject, page['reset_cause'])

    def _known_keys(self) -> Steps[list[bytes]]:
        known = (yield Returned(self._known())) if self._known else ()
        keys = (to_bytes('a known key', key, 1, 1024) for key in known)
        return [key for key in keys if key.startswith(self._prefix)]

    def _settle(self, changes: list[KeyChange], before: bytes) -> Steps[None]:
        """Adds the news of some doubtful keys to a page's changes. Each batch thus moves both the nodes'
        cursor and the doubts on, even if the program takes only one batch in each run."""
        doubts = self._doubts
        if doubts.unlisted_from:
            doubts.add_unlisted((yield from self._known_keys()))
        keys = doubts.lowest(self._pace.limit)
        in_page = {each.key for each in changes}
        read = self._read_registers if self._registers else self._find_deletes
        entries = yield from self._outlast(
            lambda: read({key: is_gone for key, is_gone in keys.items() if key not in in_page}))
        news = [change_of(entry, self._decode) for entry in entries]

        doubts.settle(keys)
        for entry in entries:
            doubts.note(entry)
        self._held, self._caught_up = None, not doubts
        if self._caught_up:
            doubts.end_reset()
        self._hand_out(changes + news, before, in_reset=True)

    def _find_deletes(self, keys: dict[bytes, bool]) -> Steps[list[Answer]]:
        unsure = [key for key, is_gone in keys.items() if not is_gone]
        options = {**_STRICT_READ, 'timeout_ms': self._options.get('timeout_ms')}
        reads = yield from get_many(self._client, self._bucket, unsure, options)
        present = {key for key, read in zip(unsure, reads) if read.siblings}
        return [{'bucket': self._bucket, 'key': key, 'deleted': True} for key in keys if key not in present]

    def _read_registers(self, keys: dict[bytes, bool]) -> Steps[list[Answer]]:
        """Even a register that has not come again may exist, because one of three regions may lack it. The
        program gets the state that is found, because its own may be older. No version goes back, since these
        gets begin after the last page has come, and end before the next is asked for."""
        options = {'timeout_ms': self._options.get('timeout_ms')}
        found = yield from get_registers(self._client, self._bucket, list(keys), options)
        return [entry_of_register(self._bucket, key, seen, self._values) for key, seen in zip(keys, found)]

    def _hand_out(self, changes: list[KeyChange], before: bytes, in_reset: bool) -> None:
        """A change that cannot be decoded gets a batch of its own, after the others, so that its error
        costs no other key. Only the last batch has the new cursor."""
        good = [change for change in changes if not change.error]
        parts = [good] * bool(good or not changes) + [[change] for change in changes if change.error]
        for number, part in enumerate(parts, 1):
            is_last = number == len(parts)
            self._ready.append(ChangeBatch(
                part, self._doubts.wrap(self._cursor or b'') if is_last else before,
                self._caught_up and is_last, in_reset and (number == 1 or not self._from_now)))

    def _outlast(self, attempt: Callable[[], Steps[T]]) -> Steps[T]:
        waits, failing_since, has_shown = pauses(), math.inf, False
        while True:
            try:
                result = yield from attempt()
            except ShoalError as error:
                is_mistake = not self._has_page and error.details.get('reason') in _MISTAKES
                if is_mistake or not is_temporary(error) or now() >= self._until:
                    raise
                if not self._cut_off:
                    self._cut_off = self._owes_batch = True
                    yield Returned(self._report(error))
                failing_since = min(failing_since, now())
                if self._shows_outages and not has_shown and now() >= failing_since + _SILENT_S:
                    has_shown = True
                    _show(f'{self._subject} is cut off, and keeps trying: {error}')
                pause = next(waits) + error.details.get('retry_after_ms', 0) / 1000
                yield max(min(pause, self._until - now()), 0)
            else:
                if has_shown:
                    _show(f'{self._subject} works again')
                if self._cut_off:
                    self._cut_off = False
                    yield Returned(self._report(None))
                return result
