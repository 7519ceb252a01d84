# SPDX-License-Identifier: Apache-2.0
"""Control groups of the kernel, which limit the memory or the processor time of a node.

Give a group's directory to `Node.group` before the node starts, and end the node before the group."""
import contextlib
import itertools
import os
import pathlib
from collections.abc import Iterator

from harness.cluster import Skipped

GROUPS = pathlib.Path('/sys/fs/cgroup')
QUOTA_US = 1000  # the least that the kernel allows, so that a process pauses often and briefly
Limits = dict[str, object]  # the files of a group, and what to write into them

_numbers = itertools.count()


@contextlib.contextmanager
def control_group(controller: str, version_1: Limits, version_2: Limits) -> Iterator[pathlib.Path]:
    """Makes a group inside that of this process. Cgroups 1 and 2 name their limits differently."""
    own = dict(line.split(':', 2)[1:] for line in pathlib.Path('/proc/self/cgroup').read_text().splitlines())
    names = next((names for names in own if controller in names.split(',')), '')
    group = GROUPS / names / own[names].lstrip('/') / f'shoal-test-{os.getpid()}-{next(_numbers)}'
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            for name, value in (version_1 if names else version_2).items():
                (group / name).write_text(str(value))
        except OSError as error:
            raise Skipped(f'no {controller} control group can be made: {error}') from error
        yield group


def memory_group(limit: int) -> contextlib.AbstractContextManager[pathlib.Path]:
    return control_group('memory', {'memory.limit_in_bytes': limit}, {'memory.max': limit})


def processor_group(percent: float) -> contextlib.AbstractContextManager[pathlib.Path]:
    """Its processes together get this share of one core."""
    period_us = round(QUOTA_US * 100 / percent)
    return control_group('cpu', {'cpu.cfs_period_us': period_us, 'cpu.cfs_quota_us': QUOTA_US},
                         {'cpu.max': f'{QUOTA_US} {period_us}'})
