# SPDX-License-Identifier: Apache-2.0
"""What a seed draws: a few faults around a cluster, which may overlap, as a row of events."""
import dataclasses
import itertools
import random
from collections.abc import Iterator

LEAVING = 'stop', 'force_stop', 'kill', 'disconnect'
FIRST_NUMBER, FIRST_NEW_NUMBER = 11, 21  # The number ends an address. n1 begins with the first.


@dataclasses.dataclass(order=True)
class Event:
    """`action` is a method of World in world.py, which gets the arguments."""
    at_s: float
    action: str
    arguments: tuple[object, ...] = ()

    def __str__(self) -> str:
        return ' '.join(map(str, (self.action, *self.arguments)))


@dataclasses.dataclass
class Plan:
    nodes: int
    ipv6: bool
    in_second_network: str | None
    events: list[Event]

    def __str__(self) -> str:
        second = f', {self.in_second_network} also in a second network' if self.in_second_network else ''
        return f'{self.nodes} nodes, IPv{6 if self.ipv6 else 4}{second}'


def draw_absences(chance: random.Random, name: str) -> Iterator[Event]:
    """Some are too short to be noticed, and some long enough for the peers to declare the node dead."""
    now = chance.uniform(0, 4)
    for longest_s in chance.choice([[3], [10], [10], [22], [3, 8], [8, 3]]):
        yield Event(now, chance.choices(LEAVING, (2, 1, 1, 4))[0], (name,))
        now += chance.uniform(longest_s / 4, longest_s)
        yield Event(now, 'come_back', (name,))
        now += chance.uniform(1, 4)


def draw_addresses(chance: random.Random, names: list[str], absences: list[Event]) -> None:
    """A node comes back with its old address, a new one, or one that another node has left."""
    numbers, new = dict(zip(names, itertools.count(FIRST_NUMBER))), itertools.count(FIRST_NEW_NUMBER)
    free = []
    for event in absences:
        name, = event.arguments
        if event.action in LEAVING:
            free.append(numbers[name])
            continue
        weights = [1 if number == numbers[name] else 3 for number in free]
        numbers[name], = chance.choices([*free, next(new)], [*weights, 1])
        free = [number for number in free if number != numbers[name]]
        event.arguments = name, numbers[name]


def draw(seed: int) -> Plan:
    chance = random.Random(seed)
    names = [f'n{i + 1}' for i in range(chance.choice((3, 3, 3, 4)))]
    absent = chance.sample(names, chance.choice((1, 1, 1, 2, 2, 2, 3)))
    events = sorted(event for name in absent for event in draw_absences(chance, name))
    draw_addresses(chance, names, events)
    last_s = events[-1].at_s
    # A node that starts in two networks may take either address, so this is one that keeps running.
    ending = {event.arguments[0] for event in events if event.action not in ('disconnect', 'come_back')}
    second = absent[0] if absent[0] not in ending and chance.random() < 0.5 else None

    def add_fault(begin: str, end: str, subject: str, *details: object) -> None:
        events.append(Event(chance.choice((0, chance.uniform(0, last_s / 2))), begin, (subject, *details)))
        events.append(Event(chance.uniform(last_s * 0.7, last_s + 6), end, (subject,)))

    name_faults = [('silent',), ('offline',), ('stale',), ('slow', chance.choice((1, 3, 7))),
                   ('denying', chance.choice(absent + names))]
    for fault in chance.sample(name_faults, chance.choice((0, 1, 1, 1, 2, 2))):
        add_fault('break_names', 'mend_names', *fault)
    for name in 'gateway', *absent:
        if chance.random() < 0.3:
            add_fault(chance.choice(('stall_log', 'stall_log', 'close_log')), 'read_log', name)
    ipv6 = chance.random() < 0.2
    # Being offline silences only the names of absent nodes, so it often lasts for all absences.
    if all(event.action != 'break_names' for event in events) and chance.random() < 0.7:
        events += [Event(0, 'break_names', ('offline',)), Event(last_s + 1, 'mend_names', ('offline',))]
    return Plan(len(names), ipv6, second, sorted(events))
