# SPDX-License-Identifier: Apache-2.0
"""The tool and the gateway obey SIGTERM as a container's first process, which has no default actions."""
import os
import pathlib
import signal
import subprocess

import pytest

from harness.cluster import SLOW_S, TOOL, environment, wait_until
from harness.named_hosts import named_hosts


@pytest.mark.parametrize('command', ['get b k', 'follow b', 'backup new', 'gateway --http silent:7480'])
def test_sigterm_ends_a_command_that_waits(cluster, command):
    def ends():
        """A backup puts off the first signal."""
        for child in pathlib.Path(f'/proc/{parent.pid}/task/{parent.pid}/children').read_text().split():
            os.kill(int(child), signal.SIGTERM)
        return parent.poll() is not None

    with named_hosts(cluster) as site:
        site.names.silent = True
        words = ['unshare', '--pid', '--kill-child', *TOOL, '--node', 'silent', *command.split()]
        with subprocess.Popen(words, cwd=cluster.directory, env=environment()) as parent:
            try:
                wait_until('it waits for the name', lambda: site.names.queries['silent'])
                wait_until('it ends', ends, SLOW_S / 2)
            finally:
                parent.kill()
        assert parent.returncode == 128 + signal.SIGTERM
