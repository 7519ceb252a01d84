#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The control of the benchmark `compaction`: the delays that this machine causes without Shoal.

Three bare processes each append 4,000 blocks of 4 KiB a second to a file, which is synced every 100 ms.
A latency counts from the time at which a block was due. In every second round they also do the file work
of compaction: they read an old segment, append a third of it again, and delete it."""
import concurrent.futures
import multiprocessing
import os
import statistics
import tempfile
import threading
import time

BLOCK, RATE, ROUND_S, ROUNDS, WRITERS = 4096, 4000, 4, 4, 3
BLOCKS, BATCH = RATE * ROUND_S, 48


def keep_syncing(log: int, over: threading.Event) -> None:
    while not over.wait(0.1):
        os.fdatasync(log)


def write_round(compacts: bool) -> list[float]:
    block, late_ms, over = os.urandom(BLOCK), [], threading.Event()
    with tempfile.TemporaryFile(buffering=0) as log, tempfile.TemporaryFile(buffering=0) as old, \
            concurrent.futures.ThreadPoolExecutor(2) as helpers:
        old.write(block * BLOCKS)
        os.fdatasync(old.fileno())
        os.posix_fallocate(log.fileno(), 0, 2 * BLOCK * BLOCKS)
        helpers.submit(keep_syncing, log.fileno(), over)
        begun = time.monotonic() + 1  # by then the other writers have made their files too
        for number in range(BLOCKS):
            due = begun + number / RATE
            if (pause := due - time.monotonic()) > 0:
                time.sleep(pause)
            log.write(block)
            late_ms.append(1000 * (time.monotonic() - due))
            if compacts and number < BLOCKS // 2 and number % (BATCH // 2) == 0:
                log.write(os.pread(old.fileno(), BATCH * BLOCK, 2 * number * BLOCK)[:BATCH * BLOCK // 3])
            if compacts and number == BLOCKS // 2:
                helpers.submit(old.close)
        over.set()
    return late_ms


def main() -> None:
    p99s: dict[bool, list[float]] = {False: [], True: []}
    with multiprocessing.Pool(WRITERS) as pool:
        for compacts in [False, True] * ROUNDS:
            late_ms = [ms for each in pool.map(write_round, [compacts] * WRITERS) for ms in each]
            p99s[compacts].append(statistics.quantiles(late_ms, n=100)[-1])
    for compacts, title in (False, 'only appending'), (True, 'with the file work of compaction'):
        print(f'{title}: p99 in ms', *(f'{ms:.1f}' for ms in p99s[compacts]))


if __name__ == '__main__':
    main()
