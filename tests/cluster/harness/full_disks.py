# SPDX-License-Identifier: Apache-2.0
"""Small file systems for nodes, and ways to fill them."""
import contextlib
import random
import re

from harness.cluster import Node, Refused, mounted
from harness.soak_faults import in_bursts

BUCKET = 'disk'
SETTINGS = {'partitions': 64, 'segment_bytes': '1 MiB'}
VALUE = b'v' * 20000


def fill_up(node, options):
    """Puts until one is refused; the keys that were taken, and the refusal."""
    taken = []
    with node.connect() as client:
        for number in range(2000):
            try:
                client.call('put', BUCKET, f'fill{number}', b'%d ' % number + random.randbytes(200000),
                            options)
                taken.append(f'fill{number}')
            except Refused as error:
                return taken, error
    raise AssertionError('it never filled up')


def disk(stack, cluster, name, mib):
    place = cluster.directory / f'disk-{name}'
    return stack.enter_context(mounted(place, '-t', 'tmpfs', '-o', f'size={mib}m', 'none')) / 'data'


def take_free_space(node: Node) -> None:
    """Fills the small disk of this node with a file, as another program might."""
    with contextlib.suppress(OSError), open(node.settings['data_dir'].parent / 'filler', 'wb') as file:
        while file.write(bytes(1 << 16)):
            pass


def failures(node, bucket, count, value, quorum=2):
    options = {'w': quorum}
    puts = [('put', bucket, str(number), value, options) for number in range(count)]
    return sum(isinstance(answer, Refused) for answer in in_bursts(node, puts))


def assert_too_large(said, name):
    found = re.search(name + r' must fetch ([0-9.]+) MiB but has room for ([0-9.]+) MiB', said)
    assert found and float(found[1]) > float(found[2]), said
