# SPDX-License-Identifier: Apache-2.0
"""Makes the requests of overload.py through the Python client. `Caller` there describes the commands."""
import asyncio
import itertools
import json
import os
import pathlib
import sys
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[3] / 'proto/client/python'))
import shoal  # noqa: E402

CALLERS, WARM_UP_S, MEASURED_S = 128, 1, 3
DEADLINE_MS, PATIENT_MS = 1000, 20000
TICK_S = 0.005
VALUE = os.urandom(1000)

_, _, kind, client_count, *addresses = sys.argv
clients = [shoal.AsyncClient(addresses) for _ in range(int(client_count))]
serial = itertools.count()


async def write(timeout_ms: int) -> bool:
    number, begun = next(serial), time.monotonic()
    db, key = clients[number % len(clients)], f'python{number}'
    try:
        if kind == 'plain':
            await db.put('b', key, VALUE, lww=True, timeout_ms=timeout_ms)
        elif kind == 'counters':
            await db.add('b', key, 1, timeout_ms=timeout_ms)
        else:
            await db.registers.put('b', key, VALUE, timeout_ms=timeout_ms)
    except shoal.ShoalError:
        return False
    return time.monotonic() - begun <= timeout_ms / 1000


async def capacity() -> float:
    async def call_on() -> int:
        done = 0
        while time.monotonic() < end:
            done += await write(PATIENT_MS) and end - MEASURED_S <= time.monotonic() < end
        return done

    await asyncio.gather(*(write(PATIENT_MS) for _ in range(CALLERS)))  # connects
    end = time.monotonic() + WARM_UP_S + MEASURED_S
    return sum(await asyncio.gather(*(call_on() for _ in range(CALLERS)))) / MEASURED_S


async def offer(rates: list[int]) -> list[list[int]]:
    async def call(counts: list[int]) -> None:
        if await write(DEADLINE_MS):
            counts[1] += 1
            seconds[min(int(time.monotonic() - begun), len(rates) - 1)][2] += 1

    seconds = [[0, 0, 0] for _ in rates]
    tasks: set[asyncio.Task[None]] = set()
    begun = time.monotonic()
    while (now := time.monotonic() - begun) < len(rates):
        counts, rate = seconds[int(now)], rates[int(now)]
        # If this process falls behind, it leaves requests out, so that it still reads the answers.
        for _ in range(min(round(now % 1 * rate) - counts[0], 1 + int(4 * TICK_S * rate))):
            counts[0] += 1
            tasks.add(task := asyncio.create_task(call(counts)))
            task.add_done_callback(tasks.discard)
        await asyncio.sleep(TICK_S)
    await asyncio.gather(*tasks)
    return seconds


async def main() -> None:
    while words := (await asyncio.to_thread(sys.stdin.readline)).split():
        answer = await capacity() if words == ['capacity'] else await offer(list(map(int, words)))
        print(json.dumps(answer), flush=True)


asyncio.run(main())
