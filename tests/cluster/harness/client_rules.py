# SPDX-License-Identifier: Apache-2.0
"""What the tests of the Python and the Node.js client share."""
import os
import pathlib
import re
import shutil
import subprocess

from harness.cluster import SLOW_S, environment, wait_voting
from harness.proxy import Proxy

CLIENTS = pathlib.Path(__file__).resolve().parents[3] / 'proto/client'
# For the caches of compilers and type checkers, and for the base image of Compose. All clones share it.
CACHE = pathlib.Path(os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache', 'shoal-tests')
LICENCE = (CLIENTS.parents[1] / 'deploy/LICENSE').read_text()


def execute(directory, *command, **variables):
    result = subprocess.run(command, cwd=directory, text=True, capture_output=True,
                            timeout=8 * SLOW_S, env={**environment(), **variables})
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout + result.stderr


def publish(package, directory):
    """Commits the package to a new repository. Returns the commands of its manual, with that URL."""
    shutil.copytree(package, directory / 'proto/client' / package.name,
                    ignore=shutil.ignore_patterns('node_modules'))
    execute(directory, 'sh', '-c', 'git init && git add . && '
            'git -c user.name=test -c user.email=test@localhost commit -m test')
    manual = (package / 'README.md').read_text().replace('&&\n', '&& ')  # A command may have several lines.
    commands = re.findall(r'^    ((?:git |npm |pip |\w+=\$).*)', manual, re.M)
    return [command.replace('URL', directory.as_uri()) for command in commands]


def examples(package, node):
    """The programs of a manual, each with the output that its comment promises."""
    programs = re.findall(r'```\w+\n(.*?)```', (package / 'README.md').read_text(), re.S)
    assert programs
    return [(text.replace('127.0.0.1:7401', node.address), re.search(r'[#/] (\[.*\n)', text)[1])
            for text in programs]


def fails(kind, words, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except Exception as error:
        assert type(error).__name__ == kind and words in str(error), repr(error)
        return error
    raise AssertionError(f'no {kind}: {words}')


def behind_proxies(cluster, names='abc'):
    """The proxies are in the order in which writes of b/k prefer their nodes."""
    nodes = cluster.add_group(names, loops=1)
    proxies = {node.name: Proxy(node) for node in nodes}
    for node in nodes:
        node.settings['advertise_client'] = proxies[node.name].address
        node.settings['[bucket latest]\nlww'] = 'true'
        node.start()
    wait_voting(nodes)
    place = nodes[0].call('locate', 'b', 'k')
    return [proxies[each['name']] for each in place['owners'] + place['fallbacks']]


def adding(word):
    return lambda values: b' '.join(sorted({word, *b' '.join(values).split()}))
