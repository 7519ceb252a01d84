# SPDX-License-Identifier: Apache-2.0
"""Carries out the events of a plan on real processes, and notes what each entitles the test to expect."""
import collections
import contextlib
import dataclasses
import signal
import socket
import time

from harness.calling import Tree
from harness.cluster import free_port, wait_until, wait_voting
from harness.gateway import Gateway
from harness.last_release import SHOALD, TOOL
from harness.named_hosts import NamedNode, Site, first_process
from harness.surroundings.logs import PipedLog
from harness.surroundings.plan import Event, Plan

STOP_S = 20  # Then Compose kills a node.


@dataclasses.dataclass
class Step:
    """An event that has begun, and the nodes on which clients can count from then on."""
    began: float
    event: Event
    intact: int  # nodes that have never been away
    findable: int  # those of them whose names resolve at once


def listens(node: NamedNode) -> bool:
    with contextlib.suppress(ConnectionError), node.connect():
        return True
    return False


class World:
    def __init__(self, site: Site, tree: Tree, plan: Plan) -> None:
        self.site = site
        self.nodes = {node.name: node for node in site.add_group(plan.nodes, segment_bytes='8 MiB')}
        self.steps: list[Step] = []
        self.starts_allowed: collections.Counter[str] = collections.Counter()
        self.misled: set[str] = set()  # nodes that may have started with a stale answer for their name
        self._intact = set(self.nodes)
        self._last_address = {name: node.host.addresses['default'] for name, node in self.nodes.items()}
        self._name_faults: dict[str, object] = {}
        self._redis_port = free_port()
        self.gateway = Gateway(site.cluster, self.nodes.values(), '--redis', f'127.0.0.1:{self._redis_port}')
        self.logs = {program.name: PipedLog(program, site.cleanup) for program in site.cluster.nodes}
        for program in site.cluster.nodes:
            program.program = tree.build / (TOOL if program is self.gateway else SHOALD)
        if plan.in_second_network:
            self.nodes[plan.in_second_network].host.connect('proxy')

    def start(self) -> None:
        for name in self.nodes:
            self._start_node(name)
        wait_voting(self.nodes.values())
        with self.logs['gateway'].attached():
            self.gateway.start(ready=False)

    def copy_logs(self) -> None:
        for log in self.logs.values():
            log.copy()

    def play(self, events: list[Event]) -> None:
        """An event that takes time puts the later ones off, so their order is always the same."""
        for event, before_s in zip(events, [0, *(each.at_s for each in events)]):
            time.sleep(event.at_s - before_s)
            self.carry_out(event)

    def carry_out(self, event: Event) -> None:
        self.copy_logs()
        began, names = time.monotonic(), self.site.names
        started = {name for name, node in self.nodes.items() if listens(node)}
        try:
            getattr(self, event.action)(*event.arguments)
        finally:
            findable = [name for name in self._intact
                        if names.look_up(name, self.site.here) and not names.delay_s]
            self.steps.append(Step(began, event, len(self._intact), len(findable)))
        for name, node in self.nodes.items():
            address = node.host.addresses.get('default')
            is_stale = names.answers.get(name) not in (None, [], [address])
            is_overtaken = names.delay_s and not address  # A slow answer may be on its way.
            if node.running() and name not in started and (is_stale or is_overtaken):
                self.misled.add(name)

    def _start_node(self, name: str) -> None:
        self.starts_allowed[name] += 1
        self.misled.discard(name)
        with self.logs[name].attached(), first_process():
            self.nodes[name].start()

    def _end_node(self, name: str, number: signal.Signals, repeats: bool = False) -> None:
        def has_ended() -> bool:
            if repeats:
                node.process.send_signal(number)
            return not node.running()

        node = self.nodes[name]
        self._intact.discard(name)
        assert node.running(), f'{name} has ended by itself'
        node.drop_client()
        node.ask_to_end(number)
        wait_until(f'{name} ends at {number.name}', has_ended, STOP_S)
        code = node.process.returncode
        assert code >= 0 or code == -number, f'{name} has crashed with signal {-code}'

    # The events. As a container does, a node that has ended gives up its address.

    def stop(self, name: str) -> None:
        self._end_node(name, signal.SIGTERM)
        self.disconnect(name)

    def force_stop(self, name: str) -> None:
        self._end_node(name, signal.SIGTERM, repeats=True)
        self.disconnect(name)

    def kill(self, name: str) -> None:
        self._end_node(name, signal.SIGKILL)
        self.disconnect(name)

    def disconnect(self, name: str) -> None:
        self._intact.discard(name)
        self.nodes[name].host.disconnect()

    def come_back(self, name: str, number: int) -> None:
        node = self.nodes[name]
        node.host.connect(number=number)
        if node.fate:
            self._start_node(name)
        elif node.host.addresses['default'] != self._last_address[name]:
            self.starts_allowed[name] += 1
        self._last_address[name] = node.host.addresses['default']

    def restart(self, name: str) -> None:
        """No plan has this event. It is what an operator does on the advice of the status."""
        self._end_node(name, signal.SIGTERM)
        self._start_node(name)

    def break_names(self, fault: str, detail: object = None) -> None:
        self._name_faults[fault] = dict(self._last_address) if fault == 'stale' else detail
        self._set_name_server()

    def mend_names(self, fault: str) -> None:
        del self._name_faults[fault]
        self._set_name_server()

    def _set_name_server(self) -> None:
        names, faults = self.site.names, self._name_faults
        names.silent, names.upstream_silent = 'silent' in faults, 'offline' in faults
        names.delay_s = faults.get('slow', 0)
        stale = {name: [address] for name, address in faults.get('stale', {}).items()}
        names.answers = stale | ({faults['denying']: []} if 'denying' in faults else {})

    def stall_log(self, name: str) -> None:
        self.logs[name].stall()
        self._cause_a_line(name)

    def close_log(self, name: str) -> None:
        self.logs[name].close()
        self._cause_a_line(name)

    def read_log(self, name: str) -> None:
        self.logs[name].resume()

    def _cause_a_line(self, name: str) -> None:
        """Nodes log the other events anyway. A gateway logs little, but does log a command that it lacks."""
        if name == 'gateway':
            connection = socket.create_connection(('127.0.0.1', self._redis_port))
            self.site.cleanup.enter_context(connection).sendall(b'LPUSH jobs one\r\n')
