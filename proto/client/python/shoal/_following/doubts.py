# SPDX-License-Identifier: Apache-2.0
"""Which of the program's keys may have been deleted unnoticed (node/FOLLOWING.md, "Doubts").

After a reset, a key that does not come again is gone. But a program that starts from a saved cursor cannot
know which keys came again before, so its remaining keys are read, in their byte order. It does no I/O."""
import hashlib
from collections.abc import Iterable

from .._errors import error_of
from .._types import Answer

_FIRST_KEY = b'\0'
_IN_RESET = b'\x80'  # No cursor of a node begins with this byte.
_CHECK_SIZE = 4
_REMEMBERED_MAX = 1_000_000
_ANY_PARTITION = -1  # A get does not tell the partition, so every reset makes such a key doubtful again.


class Doubts:
    def __init__(self, has_known: bool) -> None:
        self.in_reset = False
        # If set, the program's keys from this one on have yet to be marked as doubtful.
        self.unlisted_from = b''
        self._has_known = has_known
        # The partition of each key that has come. With `known` that only saves some reads, so it is kept
        # only during a reset, and only up to a limit.
        self._partitions: dict[bytes, int] = {}
        self._keys: dict[bytes, bool] = {}  # True: it is certainly gone unless it comes again.
        self._queue: list[bytes] | None = None  # the same keys, the lowest last, once they are being settled

    def __bool__(self) -> bool:
        return bool(self._keys or self.unlisted_from)

    def reset(self, page: Answer, known: Iterable[bytes]) -> None:
        """`known` is needed only for a reset of all partitions."""
        everything, partitions = page['reset_all'], {*page['reset'], _ANY_PARTITION}
        affected = [key for key, at in self._partitions.items() if everything or at in partitions]
        self._keys.update(dict.fromkeys([*known, *affected, *(self._keys if everything else ())], True))
        for key in affected:
            del self._partitions[key]
        self.unlisted_from = _FIRST_KEY if self._has_known and not everything else b''
        self.in_reset, self._queue = True, None

    def note(self, entry: Answer) -> None:
        self._keys.pop(entry['key'], None)
        if entry.get('deleted'):
            self._partitions.pop(entry['key'], None)
        elif not self._has_known or (self.in_reset and len(self._partitions) < _REMEMBERED_MAX):
            self._partitions[entry['key']] = entry.get('partition', _ANY_PARTITION)

    def add_unlisted(self, known: Iterable[bytes]) -> None:
        for key in known:
            if key >= self.unlisted_from and key not in self._partitions:
                self._keys.setdefault(key, False)
        self.unlisted_from = b''

    def lowest(self, count: int) -> dict[bytes, bool]:
        """The next keys to settle, and for each whether it is certainly gone."""
        if self._queue is None:
            self._queue = sorted(self._keys, reverse=True)
        self.settle(())
        return {key: self._keys[key] for key in self._queue[-count:] if key in self._keys}

    def settle(self, keys: Iterable[bytes]) -> None:
        for key in keys:
            del self._keys[key]
        while self._queue and self._queue[-1] not in self._keys:
            self._queue.pop()

    def end_reset(self) -> None:
        self.in_reset, self._queue = False, None
        if self._has_known:
            self._partitions = {}

    def wrap(self, cursor: bytes) -> bytes:
        """The cursor for the program. During a reset it also has the lowest key that may be doubtful."""
        if not self.in_reset:
            return cursor
        key = self._queue[-1] if self._queue else _FIRST_KEY if self._keys else self.unlisted_from
        head = _IN_RESET + len(key).to_bytes(2, 'big') + key
        return head + _check(head) + cursor

    def unwrap(self, saved: bytes) -> bytes:
        """Takes over the doubts of a saved cursor, and returns the part that is for the nodes."""
        if not saved.startswith(_IN_RESET):
            return saved
        end = 3 + int.from_bytes(saved[1:3], 'big')
        if saved[end:end + _CHECK_SIZE] != _check(saved[:end]):
            raise error_of('bad_request', 'the cursor is damaged; follow without a cursor to get all keys '
                                          'again', {'reason': 'bad_cursor'})
        self.in_reset, self.unlisted_from = True, saved[3:end]
        return saved[end + _CHECK_SIZE:]


def _check(head: bytes) -> bytes:
    return hashlib.sha256(head).digest()[:_CHECK_SIZE]
