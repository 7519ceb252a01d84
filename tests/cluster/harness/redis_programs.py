# SPDX-License-Identifier: Apache-2.0
"""Runs programs that use Redis libraries against two gateways, while nodes are killed."""
import itertools
import pathlib
import subprocess

from harness.cluster import SLOW_S, environment, wait_until, wait_voting
from harness.redis_port import add_gateway
from harness.tokens import start_with_tokens

PROGRAMS = pathlib.Path(__file__).resolve().parents[1] / 'redis'
BUILD = PROGRAMS.parents[2] / 'build'
NEW_PYTHON = BUILD / 'conda/bin/python3'


def work_under_kills(cluster, programs):
    """The programs use two gateways in turn. Returns a connection to one of them."""
    nodes, tokens = start_with_tokens(cluster)
    wait_voting(nodes)
    gateways = [add_gateway(cluster, nodes, '--redis-bucket', 'sessions.web').start() for _ in 'ab']
    urls = [f'redis://default:{tokens.tokens["app"]}@127.0.0.1:{gateway.port}' for gateway in gateways]
    redis = gateways[0].connect()
    assert redis('auth', tokens.tokens['app']) == 'OK'
    running = {name: subprocess.Popen(words, env={**environment(), 'REDIS_URL': url, 'NAME': name})
               for (name, words), url in zip(programs.items(), itertools.cycle(urls))}

    def rounds():
        assert all(process.poll() is None for process in running.values()), running
        return [int(count or 0) for count in redis('mget', *running)]

    def wait_for_progress():
        before = rounds()
        wait_until('all go on', lambda: all(new > old + 3 for new, old in zip(rounds(), before)), 4 * SLOW_S)
    try:
        for node in nodes:
            wait_for_progress()
            node.kill()
            wait_for_progress()
            node.start()
            wait_voting(nodes)
        print(dict(zip(running, rounds())))
        assert redis('set', 'stop', 1) == 'OK'
        assert all(process.wait(SLOW_S) == 0 for process in running.values()), running
    finally:
        for process in running.values():
            process.kill()
            process.wait()
    return redis
