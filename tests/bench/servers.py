# SPDX-License-Identifier: Apache-2.0
"""Gives the servers of a comparison their directories, on this machine's disk or on modelled volumes."""
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / 'cluster'))
from harness.cluster import SHOALD, Cluster, Node, Skipped, mounted, wait_voting  # noqa: E402
from harness.file_systems import run  # noqa: E402

LATENCY_US, IOPS, MB_PER_S = 1000, 3000, 125  # of an ordinary cloud volume
BEGUN = time.monotonic()


def tell_step(step: str) -> None:
    minutes, seconds = divmod(round(time.monotonic() - BEGUN), 60)
    print(f'{minutes:2}:{seconds:02} {step}', file=sys.stderr, flush=True)


@contextlib.contextmanager
def volume(place: pathlib.Path) -> Iterator[pathlib.Path]:
    """An ext4 with a journal, on a loop device whose file compare/volume.c serves."""
    if os.geteuid() != 0:
        raise Skipped('modelled volumes need root; leave them out with --disk here')
    file = place.with_suffix('.device')
    file.touch()
    words = [f'{os.environ["BUILD"]}/tests/bench/volume', *map(str, (file, LATENCY_US, IOPS, MB_PER_S))]
    # It has a session of its own, because it must outlive a Ctrl-C until the file system is unmounted.
    server = subprocess.Popen(words, stdout=subprocess.PIPE, start_new_session=True)
    with server, contextlib.ExitStack() as stack:
        stack.callback(server.kill)
        if not server.stdout or not server.stdout.readline():
            raise Skipped('modelled volumes need /dev/fuse; leave them out with --disk here')
        stack.callback(run, 'umount', '--lazy', file)
        device = run('losetup', '--find', '--show', '--direct-io=on', file).strip()
        stack.callback(run, 'losetup', '--detach', device)
        run('mkfs.ext4', '-q', '-N', 20_000, '-E', 'nodiscard,lazy_journal_init=1', device)
        yield stack.enter_context(mounted(place, '-o', 'noinit_itable', device))


class ClusterOnVolumes(Cluster):
    """The three servers of each store get a volume each, which they share with those of the other stores."""

    def __init__(self, directory: str, stack: contextlib.ExitStack) -> None:
        super().__init__(directory)
        self.volumes = [stack.enter_context(volume(self.directory / name)) for name in 'abc']

    def next_directory(self, name: str) -> pathlib.Path:
        return self.volumes[len(self.nodes) % len(self.volumes)] / f'{len(self.nodes)}-{name}'


@contextlib.contextmanager
def servers_of_its_own(on_volumes: bool = False) -> Iterator[Cluster]:
    """The servers are killed, because their data is of no further use."""
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory, contextlib.ExitStack() as stack:
        cluster = ClusterOnVolumes(directory, stack) if on_volumes else Cluster(directory)
        try:
            yield cluster
        finally:
            for server in cluster.nodes:
                if server.running():
                    server.kill()


def start_shoal(cluster: Cluster, program: str = SHOALD) -> list[Node]:
    """Another build gets this one's defaults, because those of 0.15 were weaker."""
    settings = {} if program == SHOALD else {'default_consistency': 'local_quorum', 'default_dw': 1}
    nodes: list[Node] = cluster.add_group('abc', segment_bytes=None, loops=1, **settings)
    for node in nodes:
        node.program = program
        node.start()
    wait_voting(nodes)
    return nodes
