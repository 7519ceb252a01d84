# SPDX-License-Identifier: Apache-2.0
"""Makes calls through the Python client of the tree SOURCE, or through gateways. ../calling.py describes
the lines.

    caller.py python SOURCE CLIENTS NODE...
    caller.py gateway HTTP_PORT:REDIS_PORT...

Either port may be empty. If a gateway has both, the call `register` takes the Redis port, and all others
go over HTTP."""
import asyncio
import contextlib
import dataclasses
import functools
import importlib
import json
import logging
import os
import sys
import time
import urllib.parse
from typing import Any


@dataclasses.dataclass
class Request:
    call: str
    bucket: str
    key: str
    value: str
    options: dict[str, Any]
    batch_size: int

    @property
    def keys(self) -> list[str]:
        """Those of a batch."""
        return [f'{self.key}{i}' for i in range(self.batch_size)]


def parse(call: str, level: str, bucket: str, key: str, timeout_ms: str, dw: str, size: str) -> Request:
    options = {'consistency': level != 'default' and level, 'timeout_ms': int(timeout_ms), 'dw': int(dw)}
    call, batch_size = ('put_many', 1000) if call == 'import' else (call, 10)
    return Request(call, bucket, key, 'new'.ljust(int(size), '.'),
                   {name: given for name, given in options.items() if given}, batch_size)


async def call_python(shoal: Any, db: Any, request: Request) -> str:
    bucket, key, value, options = request.bucket, request.key, request.value, request.options

    async def scan() -> None:
        async for _ in db.scan(bucket, limit=5, **options):
            pass

    calls = {
        'get': lambda: db.get(bucket, key, **options),
        'put': lambda: db.put(bucket, key, value, **options),
        'overwrite': lambda: db.put(bucket, key, value, overwrite=True, **options),
        'lww': lambda: db.put(bucket, key, value, lww=True, **options),
        'delete': lambda: db.delete(bucket, key, **options),
        'add': lambda: db.add(bucket, key, **options),
        'get_many': lambda: db.get_many(bucket, request.keys, **options),
        'put_many': lambda: db.put_many(bucket, dict.fromkeys(request.keys, value), lww=True, **options),
        'register': lambda: db.registers.put(bucket, key, value, **options),
        'register_get': lambda: db.registers.get(bucket, key, **options),
        'register_add': lambda: db.registers.add(bucket, key, **options),
        'scan': scan,
    }
    try:
        result = await calls[request.call]()
    except shoal.ShoalError as error:
        return error.code
    return 'ok' if request.call != 'get' or value.encode() in result.values else 'stale'


async def exchange(port: str, text: str) -> bytes:
    """The text must make the gateway close the connection."""
    reader, writer = await asyncio.open_connection('127.0.0.1', port)
    writer.write(text.encode())
    with contextlib.closing(writer):
        return await reader.read()


async def call_redis(port: str, request: Request) -> str:
    key = f'{request.bucket}:{request.key}'
    keys = [f'{request.bucket}:{each}' for each in request.keys]
    words = {'register': ['SET', key, request.value], 'register_get': ['GET', key],
             'register_add': ['INCR', key], 'delete': ['DEL', key], 'get_many': ['MGET', *keys],
             'put_many': ['MSET', *(word for each in keys for word in (each, request.value))]}[request.call]
    command = f'*{len(words)}\r\n' + ''.join(f'${len(word)}\r\n{word}\r\n' for word in words)
    first = (await exchange(port, f'{command}QUIT\r\n')).decode().split()[0]
    return first[1:].lower() if first.startswith('-') else 'ok'


async def call_http(port: str, request: Request) -> str:
    place, value, keys = f'{request.bucket}/{request.key}?', request.value, request.keys
    target, body = {
        'get': lambda: (f'GET /v1/keys/{place}', ''),
        'put': lambda: (f'PUT /v1/keys/{place}', value),
        'overwrite': lambda: (f'PUT /v1/keys/{place}', value),
        'lww': lambda: (f'PUT /v1/keys/{place}lww=true&', value),
        'delete': lambda: (f'DELETE /v1/keys/{place}', ''),
        'add': lambda: (f'POST /v1/counters/{place}', '{"add": 1}'),
        'get_many': lambda: (f'POST /v1/batch/{request.bucket}?',
                             json.dumps({'get': [{'key': key} for key in keys]})),
        'put_many': lambda: (f'POST /v1/batch/{request.bucket}?lww=true&',
                             json.dumps({'put': [{'key': key, 'value': value} for key in keys]})),
        'register': lambda: (f'PUT /v1/registers/{place}', value),
        'register_get': lambda: (f'GET /v1/registers/{place}', ''),
        'register_add': lambda: (f'POST /v1/registers/{place}', '{"add": 1}'),
        'scan': lambda: (f'GET /v1/scan/{request.bucket}?limit=5&', ''),
    }[request.call]()
    target = (target + urllib.parse.urlencode(request.options)).rstrip('?&')
    once = ''
    if request.call == 'register_add':  # A gateway of 0.15 would refuse the value `none`.
        once = f'Idempotency-Key: {time.time_ns() // 10**6:012x}{os.urandom(10).hex()}\r\n'
    answer = await exchange(port, f'{target} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n'
                            f'{once}Content-Type: application/json\r\n'
                            f'Content-Length: {len(body)}\r\n\r\n{body}')
    status, content = int(answer.split()[1]), answer.partition(b'\r\n\r\n')[2]
    if request.call == 'get' and status in (200, 300, 404):
        return 'ok' if status != 404 and b'new' in content else 'stale'
    if status in (207, 424):
        return next(each['error']['code'] for each in json.loads(content)['results'] if 'error' in each)
    return 'ok' if status < 300 or (request.call, status) == ('register_get', 404) \
        else json.loads(content)['code']


async def call_gateway(ports: str, request: Request) -> str:
    http_port, redis_port = ports.split(':')
    if redis_port and (request.call == 'register' or not http_port):
        return await call_redis(redis_port, request)
    return await call_http(http_port, request)


async def main(way: str, *words: str) -> None:
    if way == 'python':
        source, count, *nodes = words
        sys.path.insert(0, f'{source}/proto/client/python')
        shoal = importlib.import_module('shoal')
        logging.getLogger('shoal').setLevel(logging.ERROR)
        clients = [functools.partial(call_python, shoal, shoal.AsyncClient(nodes)) for _ in range(int(count))]
    else:
        clients = [functools.partial(call_gateway, ports) for ports in words]

    async def answer(number: str, client: str, *fields: str) -> None:
        *request, cancel_ms = fields
        if int(cancel_ms):
            asyncio.get_running_loop().call_later(int(cancel_ms) / 1000, asyncio.current_task().cancel)
        try:
            outcome = await clients[int(client)](parse(*request))
        except asyncio.CancelledError:
            outcome = 'cancelled'
        except Exception as error:  # Nobody awaits this task, so the outcome has to tell.
            outcome = type(error).__name__
        print(number, outcome, flush=True)

    lines, tasks = asyncio.StreamReader(), []
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        tasks.append(asyncio.create_task(answer(*line.decode().split())))


asyncio.run(main(*sys.argv[1:]))
