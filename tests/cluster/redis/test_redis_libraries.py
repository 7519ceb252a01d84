# SPDX-License-Identifier: Apache-2.0
"""The locks and limiters of common libraries count exactly, through two gateways, while each node is
killed in turn. `tests/run redis` installs the libraries.

Each program runs twice, once for each gateway, in rounds as in test_redis_clients.py. In a round it
draws a number from the counter `tickets:LIBRARY` for each of its libraries, and then uses the library:

- With a lock, it reads the key LIBRARY and writes it back increased by one. So the key equals the
  number of tickets only if the lock has never had two holders.
- With a limiter, each ten tickets stand for one user, who may make four requests. It increments the
  key LIBRARY for each request that the limiter lets pass."""
import shutil
import subprocess

import pytest

from harness.cluster import SLOW_S, environment, not_installed
from harness.redis_port import start
from harness.redis_programs import BUILD, NEW_PYTHON, PROGRAMS, work_under_kills

pytestmark = pytest.mark.redis


def check_counts(cluster, program, libraries):
    redis = work_under_kills(cluster, {'first': program, 'second': program})
    for library in libraries:
        tickets, count = map(int, redis('mget', f'tickets:{library}', library))
        print(f'{library}: {tickets} tickets, {count} counted')
        assert count == (tickets if library.startswith('lock:') else tickets // 10 * 4 + min(tickets % 10, 4))


def test_redis_py_django_redis_and_flask(cluster, python='/usr/bin/python3'):
    check_counts(cluster, [python, '-I', PROGRAMS / 'limits.py'],
                 ['lock:redis-py', 'lock:django-redis', 'limiter:django-redis', 'limiter:Flask-Limiter'])


def test_recent_versions_of_those(cluster):
    if not NEW_PYTHON.exists():
        raise not_installed('with micromamba, tests/run redis installs recent Python libraries')
    test_redis_py_django_redis_and_flask(cluster, NEW_PYTHON)


def test_laravel_symfony_and_locked_sessions(cluster):
    check_counts(cluster, ['php', PROGRAMS / 'limits.php'],
                 ['lock:Laravel', 'limiter:Laravel', 'lock:PHP-sessions'])


def test_rack_attack(cluster):
    check_counts(cluster, ['ruby', PROGRAMS / 'limits.rb', cluster.directory / 'turn'],
                 ['limiter:Rack::Attack'])


def test_the_libraries_of_node_js(cluster):
    if not (BUILD / 'npm/node_modules/redlock').exists():
        raise not_installed('redlock is missing; tests/run redis installs it from the npm registry')
    (cluster.directory / 'node_modules').symlink_to(BUILD / 'npm/node_modules')
    check_counts(cluster, ['node', shutil.copy(PROGRAMS / 'limits.mjs', cluster.directory)],
                 ['limiter:rate-limiter-flexible', 'limiter:rate-limit-redis', 'limiter:fastify-rate-limit',
                  'lock:redlock', 'lock:redis-semaphore'])


def test_every_refusal_reaches_a_php_application_as_an_exception(cluster):
    _, gateway = start(cluster, names='a')
    variables = {**environment(), 'REDIS_URL': f'redis://127.0.0.1:{gateway.port}'}
    for case, code in {'putMany': 'LIMIT', 'tags': 'UNSUPPORTED', 'keys': 'UNSUPPORTED',
                       'large': 'LIMIT', 'runaway': 'LIMIT', 'exec': 'LIMIT'}.items():
        said = subprocess.check_output(['php', PROGRAMS / 'limits.php', case], env=variables, timeout=SLOW_S)
        assert said.decode() == code, (case, said)
