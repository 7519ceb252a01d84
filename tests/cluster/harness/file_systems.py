# SPDX-License-Identifier: Apache-2.0
"""Makes, fills and shuts down real file systems in image files. That needs root."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
from collections.abc import Callable

from harness.cluster import Skipped, not_installed

SHUT_DOWN, WITHOUT_FLUSH = 0x8004587d, 2  # the ioctl of ext4 and XFS, and its flag


def run(*words: object) -> str:
    program = shutil.which(str(words[0]), path=os.environ['PATH'] + ':/usr/sbin:/sbin')
    if not program:
        raise not_installed(f'{words[0]} is not installed')
    done = subprocess.run([program, *map(str, words[1:])], capture_output=True, text=True)
    if done.returncode != 0:
        raise Skipped(f'{words[0]}: {done.stderr.strip()}')
    return done.stdout


def take_blocks(directory: pathlib.Path) -> None:
    """As root, who may also use the blocks that ext4 reserves."""
    for size in 1 << 20, 4096, 4096:
        with contextlib.suppress(OSError), open(directory / 'filler', 'ab', buffering=0) as file:
            with contextlib.suppress(OSError):
                most = shutil.disk_usage(directory).free * 15 // 16
                os.posix_fallocate(file.fileno(), file.tell(), max(1, most))
            with contextlib.suppress(OSError):
                while file.write(b'x' * size):
                    pass
            os.fsync(file.fileno())


def cut_power(place: pathlib.Path, image: pathlib.Path, unmount: Callable[[], object]) -> pathlib.Path:
    """Drops all that is not synced. Returns a copy of the image, because another test's mount namespace can
    keep the dead file system alive, and the same image would get it."""
    root = os.open(place, os.O_RDONLY)
    fcntl.ioctl(root, SHUT_DOWN, struct.pack('I', WITHOUT_FLUSH))
    os.close(root)
    unmount()
    copy = image.with_name(f'{image.name}-after')
    subprocess.run(['cp', '--sparse=always', image, copy], check=True)
    return copy
