# SPDX-License-Identifier: Apache-2.0
"""Makes the overwrites and deletes of one key take effect in the order of their calls, however fast they
come. They wait in a line, and one at a time has the turn. proto/client/ORDER.md explains the rule, which is
the same in all four libraries."""
import dataclasses
import threading
import weakref
from collections.abc import Callable, Hashable
from typing import Any

from ._errors import ShoalError, error_of
from ._request import Name, Request
from ._steps import Returned, Steps
from ._system import now
from ._turns import Bell
from ._types import Written


def not_sent() -> ShoalError:
    return error_of('timeout', 'the write was not sent, because it waited behind other writes of its key')


class Place:
    """One write in the line of its key. A write of a batch is dormant until the batch reaches it."""
    outcome: Written | ShoalError | None = None
    line: '_Line | None' = None
    dormant = True
    pulled = False  # it is being sent beside its batch
    leads = False  # a delete with only such deletes before it; they all have the turn
    in_round = False
    overtaken = False  # a later write may have taken effect, so this one must not be sent

    def __init__(self, call: 'Call', row: Any) -> None:
        self.call, self.row = call, row

    def covers(self, earlier: 'Place') -> bool:
        """Whether the earlier write may be left out for this one."""
        mine, its = self.call, earlier.call
        return mine.terms is not None and mine.terms == its.terms and (mine.deletes or not its.deletes)

    def is_left_out(self, sent: list['Place']) -> bool:
        """`sent` has the later writes that will be sent, the nearest last. One that takes its place must
        not give up much sooner. A delete must come before the next overwrite, which cannot replace a counter,
        set or map."""
        half_time = self.call.half_time
        for later in reversed(sent):
            if later.covers(self) and (self.dormant or later.dormant or later.call.deadline >= half_time):
                return True
            if self.call.deletes and not later.call.deletes:
                break
        return False

    def is_too_late(self, newest: 'Place', usual_s: float, time: float) -> bool:
        """Whether it has too little time left for a turn of the usual length, while the newest write has
        much. If it were sent, each of the following would begin too late as well."""
        timeout_s = self.call.deadline - self.call.submitted
        needed_s = max(min(2 * usual_s, timeout_s / 2), timeout_s / 8)
        return not self.dormant and self.call.deadline - needed_s < time < newest.call.half_time

    def end(self, outcome: Written | ShoalError) -> None:
        self.outcome, self.line = outcome, None
        if not self.dormant:
            self.call.note_end()


class _Line:
    holder: Place | None = None  # it has the turn
    _begun_at = _last_s = _usual_s = 0.0
    _failed = False

    def __init__(self, lines: dict[Name, '_Line'], name: Name) -> None:
        self._lines, self._name = lines, name
        self.places: list[Place] = []

    def leave(self, place: Place, outcome: Written | ShoalError) -> None:
        index = self.places.index(place)
        if place is self.holder:
            took_s = now() - self._begun_at
            self._last_s, self._usual_s = took_s, min(took_s, self._last_s)
            self.holder, self._failed = None, isinstance(outcome, ShoalError)
            self.places[:index + 1] = [it for it in self.places[:index] if self._stays(it, place, outcome)]
        else:
            del self.places[index]
        place.end(outcome)
        self.pass_turn()

    def may_lead(self, place: Place) -> bool:
        if not place.call.deletes or place.overtaken:
            return False
        index = len(self.places) - 1 if self.places[-1] is place else self.places.index(place)
        return self.places[index - 1].leads if index else not self.holder

    def pass_turn(self) -> None:
        """Dormant writes get a turn only if a later write waits for them."""
        if not self.holder and self.places and self.places[0].leads:
            self.holder, self._begun_at = self.places[0], now()
        while not self.holder and (newest := self._newest()):
            self.holder = newest if len(self.places) == 1 and not newest.overtaken else self._choose(newest)
            if self.holder:
                self._begun_at = now()
                self.holder.call.grant(self.holder)
        if not self.places:
            del self._lines[self._name]

    def _newest(self) -> Place | None:
        for place in reversed(self.places):
            if not place.dormant:
                return place
        return None

    @staticmethod
    def _stays(earlier: Place, holder: Place, outcome: Written | ShoalError) -> bool:
        if isinstance(outcome, Written) and holder.covers(earlier):
            # The context would cover a value that the earlier caller has not seen.
            earlier.end(dataclasses.replace(outcome, context=b''))
            return False
        earlier.overtaken |= isinstance(outcome, Written) or outcome.may_apply
        return True

    def _round(self, newest: Place) -> list[Place]:
        """The writes of the present round, or of a new one."""
        anew = self._failed or not self.places[0].in_round
        places = []
        for place in self.places:
            if not (anew or place.in_round):
                break
            place.in_round = True
            places.append(place)
            if place is newest or place.call.terms is None:
                break
        return places

    def _choose(self, newest: Place) -> Place | None:
        """Goes through a round from its end, and fails the writes that can be neither left out nor sent.
        Returns the first that is to be sent, or None if all have failed."""
        places, time = self._round(newest), now()
        sent: list[Place] = []
        for place in reversed(places):
            if place.is_left_out(sent):
                continue
            if place.overtaken or place.is_too_late(newest, self._usual_s, time):
                place.end(not_sent())
            else:
                sent.append(place)
        self.places[:len(places)] = [place for place in places if place.line]
        return sent[-1] if sent else None


class Order:
    """The lines of one blocking client, or of one event loop of an asyncio client. `spawn` runs steps in a
    new thread or task."""

    def __init__(self, bell: Callable[[], Bell], spawn: Callable[[Steps[None]], object],
                 identify: Callable[[], Hashable]) -> None:
        self.bell, self.spawn, self.identify = bell, spawn, identify
        self.lines: dict[Name, _Line] = {}
        self.callers: set[Hashable] = set()  # the threads or tasks that have a call under way
        self.lock = threading.RLock()  # guards the lines, their places and their calls


class Orders:
    """Keeps an Order only while a call uses it, so that it holds on to no client and no event loop."""

    def __init__(self) -> None:
        self._orders: weakref.WeakValueDictionary[Hashable, Order] = weakref.WeakValueDictionary()
        self._lock = threading.RLock()

    def __reduce__(self) -> tuple[object, ...]:
        return Orders, ()

    def of(self, name: Hashable, make: Callable[[], Order]) -> Order:
        with self._lock:
            return self._orders.get(name) or self._orders.setdefault(name, make())


class Call:
    """The writes of one call, for `with`. `send` makes the request for some of their rows, with a timeout
    that has begun at the given time. `like` is a request with the call's options."""
    submitted = half_time = deadline = 0.0  # of the writes that `run` waits for

    def __init__(self, order: Order, like: Request, send: Callable[[list[Any], float], Request]) -> None:
        self._order, self._send, self._bell = order, send, order.bell()
        self._timeout_s = like.deadline - like.submitted
        self.terms, self.deletes = like.terms(), like.method.startswith('delete')
        self._places: list[Place] = []
        self._granted: list[Place] = []  # they have their turns
        self._pulled: list[Place] = []  # they have their turns while they are dormant
        self._open = 0  # how many of the writes that `run` waits for have no outcome
        self._caller = order.identify()
        # A call from a signal handler or from `on_request` takes no turn, because it might wait for itself.
        self._nested = self._caller in order.callers

    def __enter__(self) -> 'Call':
        self._order.callers.add(self._caller)
        return self

    def __exit__(self, *_: object) -> None:
        try:
            with self._order.lock:
                self._fail(self._places)
        finally:
            self._places, self._granted = [], []
            if not self._nested:
                self._order.callers.discard(self._caller)

    def add(self, row: Any, name: Name | None) -> Place:
        """A write without a name takes no turn."""
        place, lines = Place(self, row), self._order.lines
        self._places.append(place)
        if name and not self._nested:
            with self._order.lock:
                line = place.line = lines.get(name) or lines.setdefault(name, _Line(lines, name))
                line.places.append(place)
        return place

    def run(self, places: list[Place], submitted: float,
            unsent: ShoalError | None = None) -> Steps[list[Any]]:
        """Sends these writes in their turns, and returns the result or the error of each. With `unsent`,
        those that have not begun fail with that."""
        with self._order.lock:
            if unsent:
                self._fail(places, unsent)
            self._awaken(places, submitted)
        while self._open:
            with self._order.lock:
                if now() >= self.deadline:
                    self._fail(self._granted, error_of('timeout', 'the write was not sent in time'))
                    self._fail(places)
                granted, self._granted = self._take(self._granted), []
            if granted:
                yield from self._write(granted, submitted)
            elif self._open:
                left_s = self.deadline - now()
                yield Returned(self._bell.sleep(left_s if left_s > 0 else 0.1))
        return [place.outcome for place in places]

    def grant(self, place: Place) -> None:
        """A dormant write is sent beside its batch, so that the later one need not wait for all of that."""
        if not place.dormant:
            self._granted.append(place)
            self._bell.wake()
            return
        self._pulled.append(place)
        if len(self._pulled) == 1:
            self._order.spawn(self._write_pulled())

    def note_end(self) -> None:
        self._open -= 1
        if not self._open:
            self._bell.wake()

    def _awaken(self, places: list[Place], submitted: float) -> None:
        self.submitted, self.deadline = submitted, submitted + self._timeout_s
        self.half_time = submitted + self._timeout_s / 2
        for place in places:
            if place.outcome is not None:
                continue
            place.dormant = False
            self._open += 1
            if not place.line:
                self._granted.append(place)
                continue
            place.leads = place.line.may_lead(place)
            if place.leads:
                self._granted.append(place)
            place.line.pass_turn()

    def _fail(self, places: list[Place], error: ShoalError | None = None) -> None:
        for place in places:
            if place.outcome is None and not place.pulled:
                self._end(place, error or not_sent())

    @staticmethod
    def _end(place: Place, outcome: Written | ShoalError) -> None:
        if place.line:
            place.line.leave(place, outcome)
        else:
            place.end(outcome)

    @staticmethod
    def _take(places: list[Place]) -> list[Place]:
        return [place for place in places if place.outcome is None]

    def _write_pulled(self) -> Steps[None]:
        caller = self._order.identify()
        self._order.callers.add(caller)
        try:
            with self._order.lock:
                pulled, self._pulled = self._take(self._pulled), []
                for place in pulled:
                    place.pulled = True
            if pulled:
                yield from self._write(pulled, now())
        finally:
            self._order.callers.discard(caller)

    def _write(self, places: list[Place], submitted: float) -> Steps[None]:
        outcome: Any = None
        try:
            outcome = yield self._send([place.row for place in places], submitted)
        except ShoalError as error:
            outcome = error
        finally:
            if outcome is None:  # the call was interrupted or cancelled
                outcome = error_of('unknown', 'the write was interrupted')
                outcome.may_apply = True
            outcomes = outcome if isinstance(outcome, list) else [outcome] * len(places)
            with self._order.lock:
                for place, each in zip(places, outcomes):
                    self._end(place, each)
