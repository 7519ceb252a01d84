#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures three nodes on loopback beside a floor, and prints a table.

Starts three shoald (one loop each, sealed, data in a temporary directory of TMPDIR) and the three
processes of tests/bench/floor.c, which exchange the same messages, sealed, and do the same
read-modify-write in a log, and nothing else. One load generator for each (`shoal bench --runs`)
makes them take turns, round by round, so that both see the same machine. All share its cores, the
generators too.
The nodes have the level `sloppy_quorum`, and sync only for a row with `dw`, as the floor does.

The figure to trust is CPU us/op: user and system time of all threads of the three servers in the
measured window, divided by the operations answered in it. Operations/s
and latencies depend on what else the machine does: the load average stands beside them.

    tests/bench/run [--quick] [--markdown] [--keys N] [--seconds S] [--rounds N] [--only ROW,ROW]
                    [--peers] [--before SHOALD] [--profile DIRECTORY] [--build DIRECTORY]

--quick takes seconds instead of minutes. --profile records the nodes with perf during the rows (perf
record -g; perf report -i DIRECTORY/ROW.perf shows where the time goes). --build measures what was
built elsewhere. --peers adds Valkey, with two replicas, WAIT 1 and no log, to the rows "put w=2".
--before adds three nodes of another build to all rows.

The row "open loop" sends puts at fixed times, at 30 % of the rate that the nodes reached in "put w=2"
at depth 1. Its latencies count from the time at which a put was due."""
import argparse
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

from cpu_time import cpu_s
from rounds import undisturbed

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests' / 'cluster'))
CONNECTIONS = 17  # to each of three nodes
VALUE_SIZE = 100
OPEN_LOAD = 0.3
# name, flags of the run, depths
ROWS = [
    ('first insert', '--mode insert', (16, 1)),
    ('put w=2', '--mode update', (1, 16)),
    ('open loop', '--mode update', (16,)),
    ('get r=2', '--mode get', (1, 16)),
    ('put w=2, lww', '--mode mixed --gets 0 --lww', (1, 16)),
    ('put w=2 dw=2', '--mode update --dw 2', (1, 16)),
]


def figures(result, servers_s, generator_s):
    return {'cpu': servers_s / result['requests'] * 1e6,
            'generator': generator_s / result['requests'] * 1e6, 'rate': result['per_second'],
            **{key: result[f'{key}_us'] for key in ('p50', 'p99', 'p999')}}


class System:
    """Servers and the generator that drives them."""

    def __init__(self, pids, shoal, ports, flags):
        self.pids, self.errors = pids, 0
        nodes = [f'--node=127.0.0.1:{port}' for port in ports]
        self.generator = subprocess.Popen(
            [shoal, 'bench', '--runs', f'--connections={CONNECTIONS}', *nodes, *flags],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run(self, flags):
        """One run: what the generator says, and the CPU us/op of servers and generator."""
        before, own = cpu_s(self.pids), cpu_s([self.generator.pid])
        self.generator.stdin.write(f'{flags} --json\n')
        self.generator.stdin.flush()
        line = self.generator.stdout.readline()
        after = cpu_s(self.pids)
        if not line:
            sys.exit('the generator ended')
        result = json.loads(line)['all']
        self.errors += sum(result['errors'].values())
        if result['errors']:
            print(f'errors: {result["errors"]}', file=sys.stderr)
        return figures(result, after - before, cpu_s([self.generator.pid]) - own)

    def end(self):
        self.generator.stdin.close()
        self.generator.wait()


def start_floor(build, directory, keys, cluster):
    while True:
        port = cluster.free_port()
        if all(cluster.is_free(port + i) for i in (0, 1, 2, 10, 11, 12)):
            break
    processes = []
    for i in range(3):
        processes.append(subprocess.Popen(
            [build / 'tests/bench/floor', str(i), str(port), str(keys * 2),
             directory / f'floor{i}.log']))
        if i < 2:  # who comes later dials; the last one's partners wait in accept
            cluster.wait_until('the floor listens', lambda at=port + i: not cluster.is_free(at))
    return processes, [port + 10 + i for i in range(3)]


def wait_connected(port, cluster):
    def connect():
        with cluster.Client(port) as client:
            return client.call('ping') is not None
    cluster.wait_until(f'port {port} answers', connect)


def profiled(arguments, name, pids):
    """perf beside a row, or nothing."""
    if not arguments.profile:
        return None
    directory = pathlib.Path(arguments.profile)
    directory.mkdir(parents=True, exist_ok=True)
    return subprocess.Popen(
        ['perf', 'record', '-q', '-g', '-F', '997', '-o', directory / f'{name}.perf',
         '-p', ','.join(map(str, pids))], stderr=subprocess.DEVNULL)


def measure(arguments, systems, redis):
    """[(row, depth, {system: [result of each round]})]"""
    inserts = arguments.keys // arguments.rounds
    measured = []
    for name, flags, depths in ROWS:
        insert = name == 'first insert'
        if arguments.only and name not in arguments.only and not insert:
            continue
        if name == 'open loop':
            peak = next(middle(results['shoal'], 'rate') for row, _, results in measured
                        if row.startswith('put w=2'))
            flags += f' --rate {round(peak * OPEN_LOAD)}'
        for depth in depths:
            # The first of all rows fills the stores.
            fills = insert and depth == 16
            bound = f'--requests {inserts}' if fills else f'--seconds {arguments.seconds}'
            line = f'{flags} {bound} --depth {depth} --keys {arguments.keys} ' \
                   f'--value-size {VALUE_SIZE}'
            perf = profiled(arguments, f'{name}-{depth}'.replace(' ', '-'),
                            systems['shoal'].pids)

            def one_round():
                each = {system: systems[system].run(line) for system in systems}
                if arguments.peers and name == 'put w=2':
                    each['redis'] = redis.run('updates', depth, arguments.seconds)
                return each

            # Further inserts would change the number of keys.
            rounds, note = undisturbed(one_round, arguments.rounds,
                                       arguments.rounds * (1 if insert else 3))
            results = {system: [each[system] for each in rounds] for system in rounds[0]}
            if perf:
                perf.terminate()
                perf.wait()
            measured.append((name + note, depth, results))
            show(name, depth, results, note)
    return measured


def middle(results, key):
    return statistics.median(result[key] for result in results)


def cells(results):
    return (f'{middle(results, "cpu"):.2f}', f'{middle(results, "rate"):,.0f}',
            *(f'{middle(results, key):,.0f}' for key in ('p50', 'p99', 'p999')))


def ratio_to(results, other):
    return f'{middle(results["shoal"], "cpu") / middle(results[other], "cpu"):.2f}'


def show(name, depth, results, note):
    for system, rounds in results.items():
        cpu, rate, *latencies = cells(rounds)
        ratio = ''
        if system == 'shoal':
            ratio = ''.join(f'  {ratio_to(results, other)} x {other}' for other in results
                            if other != system) + note
        spread = '..'.join(f'{edge(r["cpu"] for r in rounds):.1f}' for edge in (min, max))
        print(f'{name:14} depth {depth:2} {system:6} CPU us/op {cpu:>7} ({spread})  {rate:>9}/s  '
              f'p50 {latencies[0]:>7} p99 {latencies[1]:>7} p99.9 {latencies[2]:>7} us  '
              f'generator {middle(rounds, "generator"):.1f}{ratio}', flush=True)


def markdown(measured, conditions):
    print(f'\n{conditions}\n')
    print('| | depth | CPU us/op | floor | ratio | operations/s | p50 | p99 | p99.9 us |')
    print('|---|---|---|---|---|---|---|---|---|')
    for name, depth, results in measured:
        cpu, rate, *latencies = cells(results['shoal'])
        floor = cells(results['floor'])[0]
        ratio = ratio_to(results, 'floor')
        print(f'| {name} | {depth} | {cpu} | {floor} | {ratio} | {rate} | '
              f'{" | ".join(latencies)} |')
    for other in 'before', 'redis':
        rows = [row for row in measured if other in row[2]]
        if rows:
            print(f'\n| | depth | CPU us/op | {other} | ratio |\n|---|---|---|---|---|')
        for name, depth, results in rows:
            print(f'| {name} | {depth} | {cells(results["shoal"])[0]} | '
                  f'{cells(results[other])[0]} | {ratio_to(results, other)} |')


def arguments_parse():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--quick', action='store_true')
    parser.add_argument('--markdown', action='store_true')
    parser.add_argument('--peers', action='store_true')
    parser.add_argument('--before', type=os.path.abspath)
    parser.add_argument('--keys', type=int)
    parser.add_argument('--seconds', type=int)
    parser.add_argument('--rounds', type=int)
    parser.add_argument('--only', type=lambda text: text.split(','))
    parser.add_argument('--profile')
    parser.add_argument('--build', type=pathlib.Path, default=os.environ.get('BUILD', ROOT / 'build/release'))
    arguments = parser.parse_args()
    if 'open loop' in (arguments.only or []):
        arguments.only.append('put w=2')
    arguments.keys = arguments.keys or (50000 if arguments.quick else 1000000)
    arguments.seconds = arguments.seconds or (1 if arguments.quick else 3)
    arguments.rounds = arguments.rounds or (1 if arguments.quick else 3)
    return arguments


def start_nodes(nodes, cluster, program=None):
    for node in nodes:
        node.program = program or node.program
        node.settings['segment_bytes'] = '64 MiB'
        node.start()
    cluster.wait_whole(nodes)
    return nodes


def main():
    arguments = arguments_parse()
    directory = arguments.build.resolve()
    os.environ['SHOALD'] = str(directory / 'node/io/shoald')
    os.environ['SHOAL'] = str(directory / 'proto/client/shoal')
    os.environ['BUILD'] = str(directory)
    from harness import cluster  # It reads the variables.
    from page_cache import printing_reads
    from redis_peer import Peer, start_valkey
    data = pathlib.Path(tempfile.mkdtemp(prefix='shoal-bench-'))
    shoal_cluster = cluster.Cluster(data)
    floor, systems = [], {}
    begun = time.monotonic()
    load = os.getloadavg()[0]
    try:
        floor, ports = start_floor(directory, data, arguments.keys, cluster)
        for port in ports:
            wait_connected(port, cluster)
        systems['floor'] = System([process.pid for process in floor], os.environ['SHOAL'], ports,
                                  ['--no-route'])
        for name, program in ('before', arguments.before), ('shoal', cluster.SHOALD):
            if program:
                nodes = start_nodes(shoal_cluster.add_group('abc', **cluster.SLOPPY_UNSYNCED), cluster,
                                    program)
                systems[name] = System([node.pid for node in nodes], os.environ['SHOAL'],
                                       [node.client_port for node in nodes], [])
        redis = arguments.peers and Peer(start_valkey(shoal_cluster, None), arguments.keys, VALUE_SIZE)
        stores = {**systems, 'redis': redis} if redis else systems
        with printing_reads({name: store.pids for name, store in stores.items()}):
            measured = measure(arguments, systems, redis)
        conditions = (
            f'{arguments.keys:,} keys, {VALUE_SIZE}-byte values, {3 * CONNECTIONS} connections, '
            f'median of {arguments.rounds} rounds of {arguments.seconds} s; {os.cpu_count()} cores '
            f'shared by all; load average {load:.1f} before, {os.getloadavg()[0]:.1f} after '
            f'({time.monotonic() - begun:.0f} s)')
        if arguments.markdown:
            markdown(measured, conditions)
        else:
            print(conditions)
    finally:
        for system in systems.values():
            system.end()
        for process in floor:
            process.terminate()
        for process in floor:
            process.wait()
        faults = shoal_cluster.end()
        for node in shoal_cluster.nodes:
            faults += [f'{node.name}: {line}' for line in node.log().splitlines()
                       if ' warning ' in line or ' error ' in line]
        shutil.rmtree(data, ignore_errors=True)
    sys.exit('\n'.join(faults) or 0)


if __name__ == '__main__':
    main()
