# SPDX-License-Identifier: Apache-2.0
"""oazapfts generates a TypeScript client from the OpenAPI file, and a typed program uses all its calls."""
import pathlib
import re
import shutil
import subprocess

import pytest

from harness.cluster import SLOW_S, not_installed, wait_until
from harness.gateway import SPECIFICATION, Gateway

PROGRAM = pathlib.Path(__file__).with_name('generated_client.ts')
MODULES = pathlib.Path(__file__).resolve().parents[3] / 'build/openapi/node_modules'


@pytest.mark.nightly
def test_a_generated_client_does_every_operation(cluster):
    if not (MODULES / 'oazapfts').exists():
        raise not_installed('oazapfts is missing; tests/run installs it from the npm registry')
    for operation in re.findall(r'operationId: (\w+)', SPECIFICATION.read_text()):
        assert f'api.{operation}' in PROGRAM.read_text(), operation
    node, = cluster.start('a')
    wait_until('registers work', lambda: node.call('register_get', 'b', 'ready'))
    gateway = Gateway(cluster, [node]).start()
    (cluster.directory / 'node_modules').symlink_to(MODULES)
    (cluster.directory / 'package.json').write_text('{"type": "module"}')
    shutil.copy(PROGRAM, cluster.directory)
    for command in ([MODULES / '.bin/oazapfts', '--argumentStyle', 'object', SPECIFICATION, 'api.ts'],
                    [MODULES / '.bin/tsc', '--strict', '--skipLibCheck', '--target', 'es2022', '--module',
                     'es2022', '--moduleResolution', 'bundler', PROGRAM.name],
                    ['node', 'generated_client.js', f'http://127.0.0.1:{gateway.port}']):
        done = subprocess.run(command, cwd=cluster.directory, capture_output=True, text=True,
                              timeout=3 * SLOW_S)
        assert done.returncode == 0, done
    assert done.stdout == 'done\n', done
