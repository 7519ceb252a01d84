#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What registers cost, beside plain keys; how one register takes many writers; and how long it pauses
when its proposer fails. `tests/bench/run registers` builds and starts this, and `tests/bench/run compare`
measures registers beside etcd."""
import argparse
import signal
import sys
import tempfile
import threading
from collections.abc import Callable

from steady_load import Load, Result  # first, because it adds the folder of the harness to the path
from cpu_time import cpu_s
from harness.cluster import Cluster, Node, wait_until, wait_whole
from rounds import Figures, print_medians

VALUE_SIZE = 100
CONNECTIONS = 21  # to each of three nodes


class Bench:
    def __init__(self, nodes: list[Node], keys: int, seconds: int) -> None:
        self.nodes, self.seconds = nodes, seconds
        flags = f'--keys {keys} --value-size {VALUE_SIZE} --depth 3'
        self.plain, self.registers = (Load(nodes[0], flags, CONNECTIONS) for _ in range(2))
        self.plain.run(f'--mode insert --requests {keys}')
        self.registers.run(f'--mode register-put --requests {8 * keys}')  # nearly all keys get a value

    def shoal_us(self, load: Load, flags: str) -> float:
        pids = [node.pid for node in self.nodes]
        before = cpu_s(pids)
        result = load.run(f'{flags} --seconds {self.seconds}')
        assert not result['errors'], result
        return (cpu_s(pids) - before) / result['requests'] * 1e6

    def costs(self) -> Figures:
        return {'conditional put': self.shoal_us(self.registers, '--mode register-put'),
                'put with dw=2': self.shoal_us(self.plain, '--mode update --dw 2'),
                'get of a register': self.shoal_us(self.registers, '--mode register-get'),
                'get with r=2': self.shoal_us(self.plain, '--mode get')}

    def one_key(self, node: Node, mode: str, writers: int, seconds: int) -> Result:
        """Each writer has a connection of its own."""
        load = Load(node, f'--keys 1 --bucket {mode} --mode {mode} --depth 1', writers)
        result = load.run(f'--seconds {seconds}')
        load.close()
        assert not result['errors'], result
        return result

    def rates(self) -> Figures:
        return {f'{mode}, {writers}': self.one_key(self.nodes[0], mode, writers, self.seconds)['per_second']
                for mode in ('register-add', 'register-put') for writers in (1, 64)}

    def pause_s(self, fail: Callable[[Node], None], recover: Callable[[Node], object]) -> float:
        """The slowest of the adds of 64 writers, while the register's first owner fails."""
        name = (b'register-add', b'key%013d' % 0)
        first = self.nodes[0].call('locate', *name, {'registers': True})['owners'][0]['name']
        proposer, other, _ = sorted(self.nodes, key=lambda node: node.name != first)
        before = int(other.call('register_get', *name)['value'])
        timer = threading.Timer(1, fail, [proposer])
        timer.start()
        result = self.one_key(other, 'register-add', 64, 5)
        timer.join()
        assert int(other.call('register_get', *name)['value']) == before + result['requests']
        recover(proposer)
        wait_whole(self.nodes)
        wait_until('it votes', lambda: not proposer.status()['register_partitions_waiting'])
        return result['max_us'] / 1e6


def report(bench: Bench, rounds: int) -> None:
    print_medians('CPU us of three nodes per operation', bench.costs, rounds,
                  [('conditional put', 'put with dw=2'), ('get of a register', 'get with r=2')])
    bench.plain.close()
    bench.registers.close()
    print_medians('successful writes a second to one register, by writers', bench.rates, rounds,
                  [('register-add, 64', 'register-add, 1'), ('register-put, 64', 'register-put, 1')])
    print('longest pause in s, without an error or a double count')
    for name, fail, recover in (('killed', Node.kill, Node.start), ('frozen', Node.pause, Node.resume)):
        pause_s = max(bench.pause_s(fail, recover) for _ in range(rounds))
        print(f'  {f"the proposer is {name}":<48}{pause_s:10.2f}', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--keys', type=int, default=20000)
    parser.add_argument('--rounds', type=int, default=5)
    parser.add_argument('--seconds', type=int, default=2)
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            nodes = cluster.start('abc', segment_bytes=None)
            report(Bench(nodes, arguments.keys, arguments.seconds), arguments.rounds)
        finally:
            cluster.end()


if __name__ == '__main__':
    main()
