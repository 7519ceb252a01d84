# SPDX-License-Identifier: Apache-2.0
"""The programs of earlier releases (last_release.py), for the tests of upgrades."""
import functools
import os
import pathlib

from harness import last_release
from harness.cluster import Node, Skipped


@functools.cache
def old_tree(commit: str = last_release.LAST) -> pathlib.Path:
    tree = last_release.built(os.environ['BUILD'], commit)
    if not tree:
        raise Skipped(f"git's history with the commit {commit[:7]} is missing")
    return tree


def old_shoald(commit: str = last_release.LAST) -> str:
    return str(old_tree(commit) / 'build' / last_release.SHOALD)


def old_tool() -> str:
    return str(old_tree() / 'build' / last_release.TOOL)


def switch(node: Node, program: str) -> None:
    """Stops the node if it runs, and starts this program on its data."""
    if node.running():
        node.stop()
    node.program = program
    node.start()
