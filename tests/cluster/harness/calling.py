# SPDX-License-Identifier: Apache-2.0
"""Programs that make many calls at once through one way in. They lie in callers/, and work with the
libraries of this tree and with those of earlier releases, from 0.8 on.

A caller reads lines that are filled with spaces to 64 bytes:

    NUMBER CLIENT CALL LEVEL BUCKET KEY TIMEOUT_MS DW SIZE CANCEL_MS

It answers each with `NUMBER OUTCOME`, in any order. The level `default`, and 0 for the timeout or for
`dw`, leave that option out. A write stores the word `new`, filled with dots to SIZE bytes. The outcome is
`ok`, the code of an error, or `stale` for a get that does not show that value.

Unless CANCEL_MS is 0, the caller gives the call up after that time, and answers `cancelled`. Python cancels
its task, Go its context, and a gateway's client hangs up. libshoal and Node.js cannot cancel these calls,
and ignore the field.

The calls are get, put, overwrite, lww, delete, add, scan, register (a put), register_get, register_add,
get_many and put_many. A batch has ten keys, which are KEY with each digit after it, and writes with `lww`.
The call `import` is a put_many of 1,000 keys, which Redis lacks."""
import dataclasses
import fcntl
import functools
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys

from harness.client_rules import execute
from harness.cluster import environment
from harness.go_client import BUILD, go

CALLERS = pathlib.Path(__file__).with_name('callers')
LINE_SIZE = 64


@dataclasses.dataclass(frozen=True)
class Tree:
    """The programs and libraries of one version of Shoal."""
    build: pathlib.Path

    @functools.cached_property
    def source(self) -> pathlib.Path:
        described = json.loads((self.build / 'meson-info/meson-info.json').read_text())
        return pathlib.Path(described['directories']['source'])

    @functools.cached_property
    def workshop(self) -> pathlib.Path:
        """Where its callers are compiled. That is always in this tree's build."""
        folder = BUILD / 'tests/cluster/callers' / hashlib.sha256(os.fsencode(self.build)).hexdigest()[:12]
        folder.mkdir(parents=True, exist_ok=True)
        return folder

    @functools.cached_property
    def c_caller(self) -> pathlib.Path:
        if self.build == BUILD:  # Meson has built it, with the sanitizers that the library needs.
            return BUILD / 'tests/cluster/caller'
        library = self.build / 'proto/client'
        with open(self.workshop / 'building', 'w') as turn:
            fcntl.flock(turn, fcntl.LOCK_EX)
            execute(self.workshop, 'cc', '-D_GNU_SOURCE', f'-I{self.source}/proto/client', '-o', 'c_caller',
                    CALLERS / 'caller.c', f'-L{library}', '-lshoal', f'-Wl,-rpath,{library}')
        return self.workshop / 'c_caller'

    @functools.cached_property
    def go_caller(self) -> pathlib.Path:
        package = json.dumps(f'{self.source}/proto/client/go', ensure_ascii=False)
        with open(self.workshop / 'building', 'w') as turn:
            fcntl.flock(turn, fcntl.LOCK_EX)
            shutil.copy(CALLERS / 'caller.go', self.workshop)
            (self.workshop / 'go.mod').write_text(
                'module caller\ngo 1.19\nrequire shoal.invalid/shoal v0.0.0\n'
                f'replace shoal.invalid/shoal => {package}\n')
            go(self.workshop, 'build', '-o', 'go_caller', '.')
        return self.workshop / 'go_caller'


THIS_TREE = Tree(BUILD)


def library_command(way: str, tree: Tree, clients: int, addresses: list[str]) -> list[object]:
    program = {'Python': lambda: [sys.executable, '-B', CALLERS / 'caller.py', 'python', tree.source],
               'Node.js': lambda: ['node', CALLERS / 'caller.mjs', tree.source],
               'Go': lambda: [tree.go_caller],
               'libshoal': lambda: [tree.c_caller]}[way]()
    return [*program, clients, *addresses]


def gateway_command(ports: list[str]) -> list[object]:
    """Each gateway is one client. caller.py says how its ports are written."""
    return [sys.executable, '-B', CALLERS / 'caller.py', 'gateway', *ports]


class Caller:
    """A running caller. `select` can wait for its answers."""

    def __init__(self, command: list[object]) -> None:
        self.process = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, bufsize=0, env=environment())
        self._partial = b''

    def fileno(self) -> int:
        return self.process.stdout.fileno()

    def send(self, number: int, client: int, call: str, level: str, bucket: str, key: str,
             timeout_ms: int = 0, dw: int = 0, size: int = 3, cancel_ms: int = 0) -> None:
        line = f'{number} {client} {call} {level} {bucket} {key} {timeout_ms} {dw} {size} {cancel_ms}'
        assert len(line) < LINE_SIZE - 1, line
        self.process.stdin.write(f'{line:{LINE_SIZE - 1}}\n'.encode())

    def receive(self) -> list[tuple[int, str]]:
        """The numbers and outcomes that have arrived. It blocks if nothing has."""
        data = self.process.stdout.read(1 << 16)
        assert data, f'{self.process.args} has ended'
        *lines, self._partial = (self._partial + data).split(b'\n')
        return [(int(number), outcome.decode()) for number, outcome in map(bytes.split, lines)]

    def close(self) -> None:
        with self.process:
            self.process.kill()
