# SPDX-License-Identifier: Apache-2.0
"""Stores that a node has set aside: the warning, and the manual's way to get their data out."""
import shutil

from harness.cluster import shoal, shoald, wait_until


def wait_warned(nodes, keeper):
    wait_until('all warn of the store', lambda: all(
        any((each['about'], each['name']) == ('aside', keeper.name) and 'shoal export' in each['text']
            for each in node.status()['advice']) for node in nodes))


def import_aside(cluster, keeper, others, **settings):
    own_key = cluster.directory / 'own.key'
    assert shoald('--make-key', own_key).returncode == 0
    copy = cluster.add(keeper.name, **{**settings, 'cluster_key_file': own_key})
    copy.data.mkdir(exist_ok=True)
    min(keeper.data.glob('store/aside.*')).rename(copy.data / 'store')
    shutil.copy(keeper.data / 'identity', copy.data)
    wait_until('the copy serves', copy.start().serves)
    names = [node.name for node in others]
    removed = shoal('remove', *names, '--lost', '--force', '--wait', '--node', copy.address)
    assert removed.returncode == 0, removed.stderr
    exported = shoal('export', '--node', copy.address)
    assert exported.returncode == 0, exported.stderr
    assert shoal('import', '-', '--node', others[0].address, stdin=exported.stdout).returncode == 0
