# SPDX-License-Identifier: Apache-2.0
"""A log that goes through a pipe, as in a container, and whose reader can stall or go away."""
import contextlib
import io
import os
import select
from collections.abc import Iterator

from harness.cluster import Node

FILLER = b'\0'


class PipedLog:
    """copy() brings the lines to the program's usual file."""

    def __init__(self, program: Node, cleanup: contextlib.ExitStack) -> None:
        self._program, self._cleanup, self._pipe = program, cleanup, program.directory / 'pipe'
        os.mkfifo(self._pipe)
        self._reader, self._stalled = self._open('rb'), False

    def _open(self, mode: str) -> io.FileIO:
        return self._cleanup.enter_context(
            io.FileIO(self._pipe, mode, opener=lambda path, flags: os.open(path, flags | os.O_NONBLOCK)))

    @contextlib.contextmanager
    def attached(self) -> Iterator[None]:
        """Start the program in this block."""
        file, self._program.log_path = self._program.log_path, self._pipe
        try:
            with self._open('rb'):  # A pipe without a reader cannot be opened for writing.
                yield
        finally:
            self._program.log_path = file

    def copy(self) -> None:
        if not self._stalled and not self._reader.closed and (text := self._reader.read()):
            with open(self._program.log_path, 'ab') as file:
                file.write(text.replace(FILLER, b''))

    def stall(self) -> None:
        """Also fills the pipe, which the program alone would take hours to do."""
        self.copy()
        self._stalled = True
        with self._open('wb') as writer:
            while writer.write(FILLER * select.PIPE_BUF) or writer.write(FILLER):
                pass

    def close(self) -> None:
        self.copy()
        self._reader.close()

    def resume(self) -> None:
        self._stalled = False
        if self._reader.closed:
            self._reader = self._open('rb')
        self.copy()
