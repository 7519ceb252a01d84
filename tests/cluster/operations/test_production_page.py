# SPDX-License-Identifier: Apache-2.0
"""The certificates that the page on setting up a cluster makes are accepted by nodes and clients."""
import subprocess
import textwrap

from harness.cluster import shoal, wait_until
from harness.manual import snippet


def test_the_commands_for_tls_work_as_written(cluster):
    here = cluster.directory
    commands = textwrap.dedent(snippet('deploy/manual/operate/production.md', 'sh', '## Three machines'))
    subprocess.run(['sh', '-ec', commands.replace('10.0.0.', '127.0.0.')], cwd=here, check=True)
    node = cluster.add('a', tls_certificate_file=here / 'node1.pem', tls_key_file=here / 'node1.key',
                       tls='optional').start()
    variables = {'SHOAL_NODES': f'shoals://{node.address}', 'SHOAL_CA_FILE': str(here / 'ca.pem')}
    wait_until('a put works', lambda: shoal('put', 'b', 'k', 'red', variables=variables).returncode == 0)
    assert shoal('get', 'b', 'k', variables=variables).stdout.strip() == 'red'
