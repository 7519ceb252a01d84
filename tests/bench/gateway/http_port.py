#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The CPU time of the gateway beside that of three nodes under wrk, and its memory with idle connections.
`tests/bench/run http` builds and starts this."""
import argparse
import pathlib
import re
import resource
import signal
import subprocess
import sys
import tempfile

sys.path[:0] = (str(pathlib.Path(__file__).parents[2] / folder) for folder in ('cluster', 'bench'))
from cpu_time import cpu_s  # noqa: E402
from harness.cluster import Cluster, Node, wait_until  # noqa: E402
from harness.gateway import Gateway  # noqa: E402

KEYS = 10000
SCRIPT = '''local requests, at = {}, 0
function init()
  for i = 1, %d do requests[i] = wrk.format("%s", "/v1/%s/b/key-" .. i, nil, %s) end
end
function request() at = at %% #requests + 1; return requests[at] end
'''


def load(gateway: Gateway) -> None:
    http = gateway.http()
    for first in range(1, KEYS, 1000):
        items = [{'key': f'key-{i}', 'value': 'v' * 100} for i in range(first, first + 1000)]
        for registers in 'false', 'true':
            http(200, 'POST', f'/v1/batch/b?registers={registers}&timeout_ms=30000', {'put': items})


def measure(gateway: Gateway, nodes: list[Node], what: str, connections: int, seconds: int) -> None:
    method, collection = what.split()
    script = gateway.directory / 'wrk.lua'
    body = 'string.rep("v", 100)' if method == 'PUT' else 'nil'
    script.write_text(SCRIPT % (KEYS, method, collection, body))
    groups = [gateway.pid], [node.pid for node in nodes]
    before = [cpu_s(pids) for pids in groups]
    said = subprocess.run(['wrk', '-t1', f'-c{connections}', f'-d{seconds}', '--timeout', '10', '--latency',
                           '-s', str(script), f'http://127.0.0.1:{gateway.port}'],
                          text=True, capture_output=True, check=True).stdout
    found = re.search(r' 50% +(\S+).* 99% +(\S+)\s+(\d+) requests in.*Requests/sec:\s+(\d+)', said, re.S)
    assert found and 'Non-2xx' not in said and 'Socket errors' not in said, said
    own, theirs = ((cpu_s(pids) - then) / int(found[3]) * 1e6 for pids, then in zip(groups, before))
    print(f'{what:<14}{connections:12}{found[4]:>10}{found[1]:>10}{found[2]:>10}{own:12.1f}{theirs:10.1f}'
          f'{own / theirs:8.2f}', flush=True)


def hold(gateway: Gateway, count: int) -> None:
    """Each connection has made a request. Then each waits for a change, and one put ends all waits."""
    connections = [gateway.dial() for _ in range(count)]

    def ask(target: str) -> None:
        for each in connections:
            each.sendall(f'GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n'.encode())

    def take() -> None:
        for each in connections:
            answer = each.recv(4096)
            assert answer.startswith(b'HTTP/1.1 200'), answer

    for each in connections:
        each.sendall(b'GET /v1/keys/b/key-1 HTTP/1.1\r\nHost: localhost\r\n\r\n')
        assert each.recv(4096).startswith(b'HTTP/1.1 200')
    print(f'{count} idle connections: {gateway.rss() / 2**20:.1f} MiB in all')
    ask('/v1/wait/b/later?wait_ms=60000')
    wait_until('all wait', lambda: gateway.unread() == 0)
    print(f'{count} waits: {gateway.rss() / 2**20:.1f} MiB in all')
    gateway.http()(204, 'PUT', '/v1/keys/b/later', 'v')
    take()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--seconds', type=int, default=5, help='of each row')
    parser.add_argument('--idle', type=int, default=10000, help='connections')
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit('terminated'))
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            nodes = cluster.start('abc', segment_bytes=None)
            wait_until('registers work', lambda: all(node.call('register_get', 'b', 'k') for node in nodes))
            gateway = Gateway(cluster, nodes).start()
            load(gateway)
            print('request        connections  a second    median       p99  gateway us  nodes us   ratio')
            for what in 'GET keys', 'PUT keys', 'GET registers', 'PUT registers':
                for connections in 1, 50:
                    measure(gateway, nodes, what, connections, arguments.seconds)
            hold(Gateway(cluster, nodes).start(), arguments.idle)
        finally:
            cluster.end()


if __name__ == '__main__':
    main()
