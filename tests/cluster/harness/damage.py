# SPDX-License-Identifier: Apache-2.0
"""Damages chosen values in a node's store, or a chosen byte of any file."""

ODD = 'odd\nkey \x1b[2J'
KEYS = [f'key-{i:03}' for i in range(100)] + [ODD]


def fill_for_damage(node):
    with node.connect() as client:
        client.pipeline([('put', 'b', key, f'value of {key[::-1]}', {'w': 'all', 'dw': 1}) for key in KEYS])
    node.call('put', 'other', 'k', 'v', {'w': 'all'})


def flip_bits(path, at, bits=1):
    data = bytearray(path.read_bytes())
    data[at] ^= bits
    path.write_bytes(data)


def replace(node, old, new):
    for path in (node.data / 'store').rglob('*.log'):
        path.write_bytes(path.read_bytes().replace(old.encode(), new.encode()))


def harm_value(node, key):
    replace(node, f'value of {key[::-1]}', f'VALUE of {key[::-1]}')
