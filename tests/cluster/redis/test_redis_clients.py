# SPDX-License-Identifier: Apache-2.0
"""Real Redis clients work unchanged, with a token, while each node is killed in turn.

Each program gets REDIS_URL and NAME. It works in rounds, checks every answer, and counts the rounds
in the key NAME, until the key `stop` exists. `tests/run redis` installs the clients."""
import itertools
import os
import pathlib
import shutil
import subprocess

from clients.test_auth import start as start_with_tokens
from harness.cluster import SLOW_S, Skipped, environment, run, wait_until
from harness.redis_port import add_gateway, wait_voting
from test_redis_answers import compare

HERE = pathlib.Path(__file__).resolve().parent
BUILD = HERE.parents[2] / 'build'
NEW_PYTHON = BUILD / 'conda/bin/python3'
CLI = '''n=0
while [ "$(redis-cli -u "$REDIS_URL" --no-auth-warning -3 exists stop)" = 0 ]; do
    n=$((n + 1))
    said=$(printf 'set cli:n "a b"\\nget cli:n\\nincr cli\\n' | redis-cli -u "$REDIS_URL" --no-auth-warning)
    [ "$(echo $said)" = "OK a b $n" ] || exit 1
done'''


def work_under_kills(cluster, programs, *flags):
    """The programs use two gateways in turn. Returns a connection to one of them."""
    nodes, tokens = start_with_tokens(cluster)
    wait_voting(nodes)
    gateways = [add_gateway(cluster, nodes, '--redis-bucket', 'sessions.web', *flags).start() for _ in 'ab']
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


def test_the_clients_of_debian(cluster):
    subprocess.run(['go', 'build', '-o', cluster.directory / 'client', HERE / 'client.go'], check=True,
                   env={**os.environ, 'GO111MODULE': 'off', 'GOPATH': '/usr/share/gocode',
                        'GOCACHE': BUILD / 'go-cache'})
    work_under_kills(cluster, {
        'cli': ['sh', '-c', CLI], 'python': ['/usr/bin/python3', '-I', HERE / 'client.py'],
        'php': ['php', HERE / 'client.php'], 'ruby': ['ruby', HERE / 'client.rb'],
        'go': [cluster.directory / 'client']})


def test_ioredis_and_connect_redis(cluster):
    if not (BUILD / 'npm/node_modules/connect-redis').exists():
        raise Skipped('connect-redis is missing; tests/run redis installs it from the npm registry')
    (cluster.directory / 'node_modules').symlink_to(BUILD / 'npm/node_modules')
    program = shutil.copy(HERE / 'client.mjs', cluster.directory)
    work_under_kills(cluster, {'ioredis': ['node', program], 'sessions': ['node', program, 'sessions']})


def test_django_and_a_recent_redis_py(cluster):
    if not NEW_PYTHON.exists():
        raise Skipped("Debian's Django has no Redis cache; with micromamba, tests/run redis installs one")
    program = [NEW_PYTHON, '-I', HERE / 'client.py']
    work_under_kills(cluster, {'django': [*program, 'django'], 'resp3': [*program, 'resp3']},
                     '--redis-non-atomic')


def test_the_answers_are_those_of_valkey(cluster):
    if not shutil.which('valkey-server'):
        raise Skipped('valkey-server is missing; with micromamba, tests/run redis installs it')
    compare(cluster, 2000)


if __name__ == '__main__':
    run(globals())
