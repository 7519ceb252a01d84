# SPDX-License-Identifier: Apache-2.0
"""SIGTERM ends a node in a container, also before it has started, and if nobody reads its log."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess

from harness.cluster import SLOW_S, Skipped, environment, wait_until
from harness.faults import Faults

AS_PROCESS_1 = ['unshare', '--pid', '--fork', '--kill-child']


@contextlib.contextmanager
def started(node, log, *wrapper):
    with subprocess.Popen([*wrapper, node.program, '--config', node.write_config()], stderr=log,
                          env={**environment(), **node.variables}) as process:
        try:
            yield process
        finally:
            process.kill()


def test_process_1_ends_while_it_waits_for_its_name(cluster):
    if subprocess.run([*AS_PROCESS_1, 'true'], capture_output=True, check=False).returncode:
        raise Skipped('a namespace of processes needs root')
    node = cluster.add('a', advertise_node='pod.test:7501')
    Faults(node).lookups_fail = 1000
    with open(node.log_path, 'wb') as log, started(node, log, *AS_PROCESS_1) as outer:
        wait_until('it waits', lambda: 'tries_left' in node.log())
        child = pathlib.Path(f'/proc/{outer.pid}/task/{outer.pid}/children').read_text()
        os.kill(int(child), signal.SIGTERM)
        assert outer.wait(SLOW_S) == 128 + signal.SIGTERM


def test_a_second_signal_ends_a_node_whose_log_is_full(cluster):
    def has_ended():
        process.terminate()
        return process.poll() is not None

    node = cluster.add('a')
    faults = Faults(node)
    reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(writer, bytes(4096))
    os.set_blocking(writer, True)
    with open(reader, 'rb'), open(writer, 'wb') as log, started(node, log) as process:
        wait_until('it serves', lambda: node.status()['state'] == 'serving')
        faults.sync_ms = 600000  # so the first signal cannot end it
        wait_until('it has ended', has_ended)
        assert process.returncode == 1


def test_a_terminal_that_nobody_reads_does_not_stop_a_node(cluster):
    """Unlike a pipe, a terminal reports room even if only a part of the line fits."""
    def reports_loss():
        node.call('reload')
        shown.extend(screen.read() or b'')
        return re.search(rb'\n\S+Z \w+ [^Z\n]* lost=\d', shown)

    node, shown = cluster.add('a'), bytearray()
    reader, writer = os.openpty()
    os.set_blocking(reader, False)
    with open(reader, 'rb', 0) as screen, open(writer, 'wb') as log, started(node, log) as process:
        wait_until('it serves', lambda: node.status()['state'] == 'serving')
        for number in range(200):
            node.call('list', f'{number:0200}', {'return_body': True})  # Each one is audited.
        wait_until('a line of its own counts the lost ones', reports_loss)
        process.terminate()
        assert process.wait(SLOW_S) == 0
