# SPDX-License-Identifier: Apache-2.0
"""Real Redis clients work unchanged, with a token, while each node is killed in turn.

Each program gets REDIS_URL and NAME. It works in rounds, checks every answer, and counts the rounds
in the key NAME, until the key `stop` exists. `tests/run redis` installs the clients."""
import os
import shutil
import subprocess

import pytest

from harness.cluster import not_installed
from harness.redis_comparison import compare
from harness.redis_programs import BUILD, NEW_PYTHON, PROGRAMS, work_under_kills

pytestmark = pytest.mark.redis

CLI = '''n=0
while [ "$(redis-cli -u "$REDIS_URL" --no-auth-warning -3 exists stop)" = 0 ]; do
    n=$((n + 1))
    said=$(printf 'set cli:n "a b"\\nget cli:n\\nincr cli\\n' | redis-cli -u "$REDIS_URL" --no-auth-warning)
    [ "$(echo $said)" = "OK a b $n" ] || exit 1
done'''


def test_the_clients_of_debian(cluster):
    subprocess.run(['go', 'build', '-o', cluster.directory / 'client', PROGRAMS / 'client.go'], check=True,
                   env={**os.environ, 'GO111MODULE': 'off', 'GOPATH': '/usr/share/gocode',
                        'GOCACHE': BUILD / 'go-cache'})
    work_under_kills(cluster, {
        'cli': ['sh', '-c', CLI], 'python': ['/usr/bin/python3', '-I', PROGRAMS / 'client.py'],
        'php': ['php', PROGRAMS / 'client.php'], 'ruby': ['ruby', PROGRAMS / 'client.rb'],
        'go': [cluster.directory / 'client']})


def test_ioredis_and_connect_redis(cluster):
    if not (BUILD / 'npm/node_modules/connect-redis').exists():
        raise not_installed('connect-redis is missing; tests/run redis installs it from the npm registry')
    (cluster.directory / 'node_modules').symlink_to(BUILD / 'npm/node_modules')
    program = shutil.copy(PROGRAMS / 'client.mjs', cluster.directory)
    work_under_kills(cluster, {'ioredis': ['node', program], 'sessions': ['node', program, 'sessions']})


def test_django_and_a_recent_redis_py(cluster):
    if not NEW_PYTHON.exists():
        raise not_installed("Django's Redis cache is missing; with micromamba, tests/run redis installs it")
    program = [NEW_PYTHON, '-I', PROGRAMS / 'client.py']
    work_under_kills(cluster, {'django': [*program, 'django'], 'resp3': [*program, 'resp3']})


def test_the_answers_are_those_of_valkey(cluster):
    if not shutil.which('valkey-server'):
        raise not_installed('valkey-server is missing; with micromamba, tests/run redis installs it')
    compare(cluster, 2000)
