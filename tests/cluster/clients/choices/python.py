# SPDX-License-Identifier: Apache-2.0
"""Lets test_client_choices.py and test_client_tables.py call the Python client, or with an argument its
AsyncClient."""
import asyncio
import inspect
import json
import os
import pathlib
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

sys.path.insert(0, str(pathlib.Path(__file__).parents[4] / 'proto/client/python'))
import shoal  # noqa: E402

REQUESTS = {
    'get': lambda db: db.get('b', 'k', r=1), 'put': lambda db: db.put('b', 'k', 'v'),
    'add': lambda db: db.add('b', 'k'), 'register': lambda db: db.registers.put('b', 'k', 'v'),
    'scan': lambda db: db.scan('b'), 'watch': lambda db: db.watch('b', 'k'),
    'get_many': lambda db: db.get_many('b', ['k', 'l']),
    'put_many': lambda db: db.put_many('b', {'k': 'v', 'l': 'v'})}


async def finish(call):
    """Takes up to two items of a scan or a watch."""
    if inspect.isawaitable(call):
        await call
    for _ in range(2):
        if hasattr(call, '__anext__'):
            await anext(call, None)
        elif hasattr(call, '__next__'):
            next(call, None)


def word_for(result):
    return result.code + '?' * result.may_apply if isinstance(result, shoal.ShoalError) else 'ok'


async def flood(db, kind, count, size, timeout_ms):
    def put(number):
        key, options = ('k', {'overwrite': True}) if kind == 'overwrite' else (str(number), {})
        return db.put('b', key, values[number], timeout_ms=timeout_ms, **options)

    values = [(b'%d' % number).ljust(size, b'\0') for number in range(count)]
    if kind == 'put_many':
        try:
            await finish(db.put_many('b', [(str(number), values[number]) for number in range(count)],
                                     timeout_ms=timeout_ms))
            return values
        except shoal.ShoalError as error:
            return error.results
    if isinstance(db, shoal.AsyncClient):
        return await asyncio.gather(*map(put, range(count)), return_exceptions=True)
    with ThreadPoolExecutor(700 if count <= 700 else 200) as threads:
        calls = []
        for number in range(count):
            calls.append(threads.submit(put, number))
            if kind == 'overwrite':  # so that the calls enter the library in their order
                time.sleep(0.02)
    return [call.exception() for call in calls]


def configure(url, variables):
    with mock.patch.dict(os.environ, variables):
        return shoal.Client.from_url(url) if url else shoal.Client()


async def main():
    lines, db = asyncio.StreamReader(), None
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async for line in lines:
        name, *words = line.decode().split()
        try:
            if name == 'open':
                await finish(db and db.close())
                db = (shoal.AsyncClient if sys.argv[1:] else shoal.Client)(words[0], zone=words[1].strip('-'))
            elif name == 'configure':
                await finish(db and db.close())
                try:
                    db = configure(**json.loads(words[0]))
                except (ValueError, shoal.ShoalError) as error:
                    print('refused', error, flush=True)
                    continue
            elif name == 'flood':
                print(*map(word_for, await flood(db, words[0], *map(int, words[1:]))), flush=True)
                continue
            elif name == 'take':
                lock = db.lock('b', 'k', ttl_ms=int(words[0]), wait_ms=0).acquire()
            elif name == 'release':
                lock.release()
            elif name == 'check':
                if lock.lost:
                    raise shoal.LockLost('lock_lost', '')
            else:
                await finish(REQUESTS[name](db))
            print('ok', flush=True)
        except shoal.ShoalError as error:
            print(error.code, flush=True)


asyncio.run(main())
