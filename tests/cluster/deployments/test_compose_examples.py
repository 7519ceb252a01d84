# SPDX-License-Identifier: Apache-2.0
"""The lines with which compose.md installs a client and gives it options. A shell stands in for Docker."""
import re
import sys
import textwrap

import pytest

from harness.client_rules import execute
from harness.compose import PAGE
from harness.go_client import go
from harness.manual import ROOT, read, snippet

JS = '''import { Client } from 'shoal-client';
%s
console.log(await db.put('b', 'k', 'v').catch((error) => error.message));
'''
GO = '''package main
import ("context"; "log"; "shoal.invalid/shoal")
func main() {
%s
log.Print(db.Bucket("b").Put(context.Background(), "k", nil))
}
'''
REFUSAL = 'the default consistency level "local_quorum" needs 2'


@pytest.fixture
def lone_node(cluster):
    """Its refusal shows that the program has found it."""
    node, *others = cluster.start('abc')
    for other in others:
        other.stop()
    return node.address


def install(folder, language):
    (folder / '.vendor').mkdir()
    (folder / '.vendor/shoal').symlink_to(ROOT)
    lines = snippet(PAGE, 'dockerfile', rf'/{language}/README.md\):').replace('/tmp/', f'{folder}/')
    execute(folder, 'sh', '-ec', lines.replace('COPY', 'cp -r').replace('RUN ', ''),
            npm_config_offline='true')


def test_python(cluster, tmp_path):
    node, = cluster.start('a')
    program = textwrap.dedent(re.search(r'^    import shoal\n\n.*?\n\n', read(PAGE), re.M | re.S)[0])
    assert execute(tmp_path, sys.executable, '-Bc', program, SHOAL_NODES=node.address,
                   PYTHONPATH=str(ROOT / 'proto/client/python')) == "[b'hello']\n"


def test_node_js(lone_node, tmp_path):
    (tmp_path / 'package.json').write_text('{}')
    (tmp_path / 'app.mjs').write_text(JS % snippet(PAGE, 'js'))
    install(tmp_path, 'node')
    assert not (tmp_path / 'node_modules/shoal-client').is_symlink(), 'a later stage could not copy it'
    assert REFUSAL in execute(tmp_path, 'node', 'app.mjs', SHOAL_NODES=lone_node)


def test_go(lone_node, tmp_path):
    go(tmp_path, 'mod', 'init', 'shop')
    (tmp_path / 'main.go').write_text(GO % snippet(PAGE, 'go'))
    install(tmp_path, 'go')
    assert REFUSAL in go(tmp_path, 'run', '.', SHOAL_NODES=lone_node)
