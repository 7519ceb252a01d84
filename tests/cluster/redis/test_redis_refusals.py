# SPDX-License-Identifier: Apache-2.0
"""The gateway's log and metrics show which commands it has refused, and why."""
import itertools
import re
import string
import urllib.request

import pytest

from harness.cluster import SLOW_S, free_port
from harness.manual import read
from harness.redis_port import add_gateway, start
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick

LARGE = 'secret' * 200000


def script(text):
    return ['eval', text, 1, 'secret']


# The command and the cause, and what a client sends for them.
REFUSALS = [
    ('hmget', 'unknown_command', ['HMGET secret f']),
    ('hset', 'unknown_command', ['multi', 'hset secret f v', 'exec']),
    ('other', 'unknown_command', ['app.secret0123']),
    ('config', 'server_command', ['config get secret']),
    ('client', 'unknown_subcommand', ['client secret']),
    ('hget', 'in_script', [script('return redis.pcall("HGET", KEYS[1], "f")')]),
    ('sadd', 'in_script', ['multi', script('return redis.call("sadd", KEYS[1], 1)'), 'exec']),
    ('eval', 'script_keys', [script('return redis.call("get", "secret2")')]),
    ('eval', 'script_library', [script('return cjson.encode(1)')]),
    ('eval', 'script_limit', [script('while true do end')]),
    ('exec', 'several_keys', ['multi', ['del', 'secret', *range(100)], 'exec']),
    ('watch', 'watched_keys', [['watch', 'secret', *range(100)], 'unwatch']),
    ('select', 'in_transaction', ['multi', 'select 1', 'exec']),
    ('get', 'key_size', [['get', 'secret' * 200]]),
    ('set', 'value_size', [['set', 'secret', LARGE]]),
    ('mset', 'value_size', [['mset', 'secret', 1, 'secret2', LARGE]]),
    ('keys', 'limit', [['keys', 'secret' * 1000]]),
    ('script', 'script_limit', [['script', 'load', '--' + 'secret' * 12000]]),
    ('eval_ro', 'script_limit', [['eval_ro', 'local t = {} for i = 1, 99 do t = {t} end return t', 0]]),
    ('script', 'in_transaction', ['multi', 'script flush', 'exec']),
    ('strlen', 'key_size', ['multi', ['strlen', 'secret' * 200], 'exec']),
    ('setrange', 'value_size', ['setrange secret 9000000 v']),
    ('eval', 'value_size', [script('return redis.call("setrange", KEYS[1], 9000000, "v")')]),
    ('exec', 'value_size', ['multi', ['set', 'secret', LARGE], 'exec']),
]


def logged(gateway):
    return re.findall(r'refused a Redis command \(command=(\S+) cause=(\w+)\)', gateway.log())


def counted(port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f'http://127.0.0.1:{port}/metrics', timeout=SLOW_S) as answer:
        rows = re.findall(r'redis_refusals_total{command="(.*)",cause="(.*)"} (\d+)', answer.read().decode())
    return {(command, cause): int(count) for command, cause, count in rows}


def test_each_command_and_cause_is_logged_once_and_counted_without_its_arguments(cluster):
    port = free_port()
    _, gateway = start(cluster, '--http', f'127.0.0.1:{port}', names='a', partitions=16)
    redis = gateway.connect()
    redis.pipeline('set k v', 'incr k', 'get', 'multi', 'get k', 'exec')  # Redis has these errors too.
    redis.pipeline(script('return redis.error_reply("LIMIT of this script")'))  # not the gateway's refusal
    assert 'unknown subcommand' in str(redis.pipeline('CLIENT MAINT_NOTIFICATIONS ON'))  # only an offer
    for _, _, commands in REFUSALS:
        redis.pipeline(*commands)
        for command in commands:  # A client that waits gets the refusals of a transaction from EXEC.
            redis.pipeline(command)
    assert logged(gateway) == [row[:2] for row in REFUSALS] and 'secret' not in gateway.log()
    assert counted(port) == {row[:2]: 2 for row in REFUSALS}
    assert 'time or memory' not in gateway.log()  # A script has other limits, too.
    assert [cause for _, cause, _ in REFUSALS if f'`{cause}`' not in read('deploy/manual/use/redis.md')] == []


def test_invented_names_fill_neither_the_log_nor_the_metrics(cluster):
    nodes, tokens = start_with_tokens(cluster, 'a', partitions=16)
    port = free_port()
    gateway = add_gateway(cluster, nodes, '--http', f'127.0.0.1:{port}').start()
    redis = gateway.connect()
    names = ['x' + ''.join(letters) for letters in itertools.product(string.ascii_lowercase, repeat=2)]
    assert redis('get', 'k').code == 'NOAUTH'
    redis.pipeline(*names)
    assert counted(port) == {('other', 'unknown_command'): len(names)}
    redis.pipeline(['auth', tokens.tokens['chief']], *names, ['set', 'k', LARGE])
    counts = counted(port)
    assert len(counts) == len(logged(gateway)) == 101 and sum(counts.values()) == 2 * len(names) + 1
    assert counts['other', 'value_size'] == 1
