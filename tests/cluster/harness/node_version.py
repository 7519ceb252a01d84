# SPDX-License-Identifier: Apache-2.0
"""A test that starts Node.js needs the version that the library asks for, which Debian does not have.

conftest.py makes this check whenever a test starts `node` or `npm` itself, and the test ends there as
skipped. If a shell or another program starts them, call require_node_js() first."""
import functools
import json
import re
import shutil
import subprocess

from harness.client_rules import CLIENTS
from harness.cluster import not_installed

PROGRAMS = 'node', 'npm'
NEEDED = int(json.loads((CLIENTS / 'node/package.json').read_text())['engines']['node'].removeprefix('>='))


@functools.cache
def major_version(path: str) -> int:
    return int(re.findall(r'\d+', subprocess.check_output([path, '--version'], text=True))[0])


def require_node_js() -> None:
    path = shutil.which('node')
    if not path or major_version(path) < NEEDED:
        found = f'{path} is version {major_version(path)}' if path else 'none is installed'
        raise not_installed(f'needs Node.js {NEEDED} or later, but {found}')


def audit(event: str, arguments: tuple) -> None:
    """For sys.addaudithook."""
    if event == 'subprocess.Popen' and arguments[0] in PROGRAMS:
        require_node_js()
