# SPDX-License-Identifier: Apache-2.0
"""A temporary cluster for the tests of an application."""
import os
import shutil
import socket
import subprocess
from typing import Self

from ._steps import follow
from ._sync import Client

_INDEXES_KEPT = 64  # of the oldest, and of the newest


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(('127.0.0.1', 0))
        return int(probe.getsockname()[1])


def _command() -> list[str]:
    if image := os.environ.get('SHOALD_IMAGE'):
        port = _free_port()
        return ['docker', 'run', '--rm', '--interactive', f'--publish=127.0.0.1:{port}:{port}', image,
                'shoald', '--client-open', f'--port={port}']
    return [os.environ.get('SHOALD') or 'shoald', '--port=0']


class Throwaway:
    """Runs `shoald --throwaway` with these `flags` at a free port, and waits until it is ready. The cluster
    ends with `stop`, or at the latest with this process.

    The variable SHOALD names the program if it is not on the PATH. With SHOALD_IMAGE, Docker runs it from
    that image.

    Raises:
        FileNotFoundError: The program is not installed.
        RuntimeError: It did not start. The reason is on standard error.
    """

    def __init__(self, *flags: str) -> None:
        command = [*_command(), '--throwaway', '--until-eof', *flags]
        if not shutil.which(command[0]):
            raise FileNotFoundError(f'cannot run {command[0]}; set SHOALD to the path of shoald, or '
                                    'SHOALD_IMAGE to a Docker image of Shoal. Inside a container, '
                                    'only SHOALD works: see manual/use/testing.md')
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self._process.stdout
        self.address: str = self._process.stdout.readline().strip()
        """Where clients connect, as 'host:port'."""
        if not self.address:
            self.stop()
            raise RuntimeError(f'`{" ".join(command)}` has failed; the reason is on standard error')

    def client(self) -> Client:
        """A new client, which the caller closes. It ignores the variables that name regions, because
        they are meant for the real cluster."""
        return Client(self.address, region='', failover=())

    def clear(self) -> None:
        """Deletes the keys and the registers of all buckets.

        Secondary indexes stay, because an application declares them only at its start. But a cluster may
        have only 256, so this keeps just the 64 oldest and the 64 newest.
        """
        with self.client() as db:
            for bucket in {entry.bucket for entry in db.list(r='all')}:
                db.drop(bucket, r='all', w='all')
            for bucket in follow(db.registers._calls.buckets(), db._run):
                db.registers.drop(bucket)
            for index in db.indexes()[_INDEXES_KEPT:-_INDEXES_KEPT]:
                db.drop_index(index.bucket, *index.fields)

    def stop(self) -> None:
        """Ends the nodes, and deletes their data."""
        with self._process:
            self._process.terminate()  # a forked process may keep its input open

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
