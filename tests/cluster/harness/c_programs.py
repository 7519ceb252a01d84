# SPDX-License-Identifier: Apache-2.0
"""The compiler and flags with which tests build C programs against libshoal."""
import os
import shlex
import subprocess

from harness.cluster import TOOL_S, environment

CC = shlex.split(os.environ.get('CC', 'cc'))
SANITIZE = os.environ.get('SANITIZE', 'none')
FLAGS = [] if SANITIZE == 'none' else [f'-fsanitize={SANITIZE}']
# Settings for the nodes. The part `options` of libshoal_user.c expects its second put to count the first
# as a sibling. But a new client sends the first put to the node that it knows, and the second to the key's
# first owner. So each write must reach all owners before it is answered.
WRITES_REACH_ALL = {'[bucket b]\nw': 'all'}


def run_program(*command, variables=None, stdin='', code=0):
    result = subprocess.run([*map(str, command)], input=stdin, text=True, capture_output=True,
                            timeout=TOOL_S, env={**environment(), **(variables or {})})
    assert code is None or result.returncode == code, result
    return result
