# SPDX-License-Identifier: Apache-2.0
"""The dashboard's verdict on a cluster."""
import json
import subprocess

from harness.admin import ROOT, ask

SOURCE = ROOT / 'node/io/admin/dashboard'


def answer_of(node):
    return json.loads(ask(node, '/dashboard.json')[1])


def evaluated(answer, expression):
    code = ''.join((SOURCE / f'{name}.js').read_text()
                   for name in ('elements', 'cluster', 'links', 'nodes', 'ring'))
    code += f'const real = {json.dumps(answer)}; console.log(JSON.stringify({expression}));'
    return json.loads(subprocess.check_output(['node', '-'], input=code, text=True))


def verdict_on_page(node):
    """The title and the text. Every line of a warning must give a command."""
    tone, title, lines = evaluated(answer_of(node), 'verdictOf(real)')
    assert tone == 'good' or all(len(line) == 2 for line in lines), lines
    return title, ' '.join(sum(lines, []))
