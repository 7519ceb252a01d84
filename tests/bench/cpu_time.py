# SPDX-License-Identifier: Apache-2.0
"""The CPU time of running processes. All benchmarks read it here, so that their figures can be compared."""
import contextlib
import ctypes
import os
import pathlib
import time
from collections.abc import Iterable

IDLE_S, IDLE_SHARE = 0.3, 0.1  # servers are idle if they use less than this share of a core for so long
PATIENCE_S = 15
_libc = ctypes.CDLL(None)


def _process_s(pid: int) -> float:
    clock = ctypes.c_int()
    if code := _libc.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(code, os.strerror(code))
    fields = pathlib.Path(f'/proc/{pid}/stat').read_text().rpartition(')')[2].split()
    total = time.clock_gettime(clock.value) + (int(fields[13]) + int(fields[14])) / os.sysconf('SC_CLK_TCK')
    with contextlib.suppress(OSError):  # a child has just ended
        total += cpu_s(map(int, pathlib.Path(f'/proc/{pid}/task/{pid}/children').read_text().split()))
    return total


def cpu_s(pids: Iterable[int]) -> float:
    """User and system time of all threads. Child processes count too, running or ended, because Valkey
    rewrites its log in one."""
    return sum(map(_process_s, pids))


def cpu_s_when_idle(pids: list[int]) -> float:
    """Waits for the work that goes on after the last request, such as compaction, and includes it.
    On a crowded machine the servers can seem idle while they only wait for a core."""
    last, end = cpu_s(pids), time.monotonic() + PATIENCE_S
    while True:
        time.sleep(IDLE_S)
        before, last = last, cpu_s(pids)
        if last - before < IDLE_S * IDLE_SHARE or time.monotonic() > end:
            return before
