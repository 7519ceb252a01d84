# SPDX-License-Identifier: Apache-2.0
"""Makes the requests of ../mixed_load.py through the Python client, or through gateways. That file
describes the lines.

    caller.py python CLIENTS NODE...
    caller.py gateway HTTP_PORT:REDIS_PORT..."""
import asyncio
import functools
import json
import logging
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[4] / 'proto/client/python'))
import shoal  # noqa: E402


async def call_python(db: shoal.AsyncClient, call: str, level: str, bucket: str, key: str) -> str:
    consistency = None if level == 'default' else level
    try:
        if call == 'get':
            return 'ok' if b'new' in (await db.get(bucket, key, consistency=consistency)).values else 'stale'
        if call == 'put':
            await db.put(bucket, key, 'new', consistency=consistency)
        elif call == 'add':
            await db.add(bucket, key)
        elif call == 'register':
            await db.registers.put(bucket, key, 'new')
        else:
            async for _ in db.scan(bucket, limit=5):
                pass
    except shoal.ShoalError as error:
        return error.code
    return 'ok'


async def exchange(port: str, request: str) -> bytes:
    """The request must make the gateway close the connection."""
    reader, writer = await asyncio.open_connection('127.0.0.1', port)
    writer.write(request.encode())
    answer = await reader.read()
    writer.close()
    return answer


async def call_gateway(ports: str, call: str, level: str, bucket: str, key: str) -> str:
    """Registers are written as Redis clients do it, and the rest goes over HTTP."""
    http_port, redis_port = ports.split(':')
    if call == 'register':
        word = (await exchange(redis_port, f'SET {bucket}:{key} new\r\nQUIT\r\n')).split()[0]
        return word[1:].decode().lower()
    query = '' if level == 'default' else f'?consistency={level}'
    target, body = {'get': (f'GET /v1/keys/{bucket}/{key}{query}', ''),
                    'put': (f'PUT /v1/keys/{bucket}/{key}{query}', 'new'),
                    'add': (f'POST /v1/counters/{bucket}/{key}', '{"add": 1}'),
                    'scan': (f'GET /v1/scan/{bucket}?limit=5', '')}[call]
    answer = await exchange(http_port, f'{target} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n'
                            f'Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}')
    status, content = int(answer.split()[1]), answer.partition(b'\r\n\r\n')[2]
    if call == 'get' and status in (200, 300, 404):
        return 'ok' if status != 404 and b'new' in content else 'stale'
    return 'ok' if status < 300 else json.loads(content)['code']


async def main(way: str, *words: str) -> None:
    if way == 'python':
        clients = [functools.partial(call_python, shoal.AsyncClient(words[1:])) for _ in range(int(words[0]))]
    else:
        clients = [functools.partial(call_gateway, ports) for ports in words]

    async def answer(number: str, client: str, *request: str) -> None:
        print(number, await clients[int(client)](*request), flush=True)

    lines, tasks = asyncio.StreamReader(), []
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        tasks.append(asyncio.create_task(answer(*line.decode().split())))


logging.getLogger('shoal').setLevel(logging.ERROR)
asyncio.run(main(*sys.argv[1:]))
