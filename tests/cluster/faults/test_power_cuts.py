# SPDX-License-Identifier: Apache-2.0
"""All nodes share one ext4 file system, as under Compose, and the power fails while its syncs stall.
The nodes have the default settings."""
import contextlib
import shutil
import subprocess

import pytest

from harness.cluster import Refused, mounted, not_installed, patiently, wait_until, wait_voting
from harness.faults import Faults
from harness.file_systems import cut_power
from harness.ways import ways_through

STALL_MS, BRIEF = 600000, {'timeout_ms': 300}
# For each kind of write: its method and parameters behind the key, and the value that it leaves.
WRITES = {'put': (('put', 'new'), {}, [b'new', b'old']),
          'overwrite': (('put', 'new'), {'overwrite': True}, [b'new']),
          'delete': (('delete',), {}, []),
          'lww': (('put', 'new'), {'lww': True}, [b'new']),
          'w of 1': (('put', 'new'), {'w': 1}, [b'new', b'old']),
          'any': (('put', 'new'), {'consistency': 'any'}, [b'new', b'old']),
          'sloppy': (('put', 'new'), {'consistency': 'sloppy_quorum'}, [b'new', b'old'])}


class Machine:
    def __init__(self, cluster, stack):
        self.image, self.place, self.stack = cluster.directory / 'image', cluster.directory / 'disk', stack
        make = shutil.which('mkfs.ext4', path='/usr/sbin:/sbin')
        if not make:
            raise not_installed('needs e2fsprogs')
        subprocess.run([make, '-q', self.image, '256M'], check=True, capture_output=True)
        self.nodes = cluster.add_group('abc', segment_bytes='1 MiB', loops=1)
        for node in self.nodes:
            node.settings['data_dir'] = self.place / node.name
        self.boot()

    def boot(self):
        self.stack.enter_context(mounted(self.place, '-o', 'loop,commit=300', str(self.image)))
        self.faults = [Faults(node) for node in self.nodes]
        wait_voting([node.start() for node in self.nodes])

    def stall_syncs(self):
        for faults in self.faults:
            faults.sync_ms = STALL_MS

    def cut_power(self):
        for node in self.nodes:
            node.kill()
        self.image = cut_power(self.place, self.image, self.stack.close)
        self.boot()

    def values(self, key):
        return sorted(patiently(self.nodes[1].call, 'get', 'b', key, {'consistency': 'all'},
                                despite='unavailable')['values'])


@pytest.fixture
def machine(cluster):
    with contextlib.ExitStack() as stack:
        yield Machine(cluster, stack)


def write(node, kind, key, **more):
    (method, *value), options, _ = WRITES[kind]
    node.call(method, 'b', key, *value, {**options, **more})


def put_old(node, keys):
    for key in keys:
        node.call('put', 'b', key, 'old', {'consistency': 'all', 'lww': True})


def test_an_acknowledged_write_survives_and_only_an_unsynced_one_is_lost(machine):
    node = machine.nodes[0]
    put_old(node, [*WRITES, 'cache', *(f'late {kind}' for kind in WRITES)])
    for kind in WRITES:
        write(node, kind, kind)
    machine.stall_syncs()
    for kind in WRITES:
        with pytest.raises(Refused, match='waits for the syncs'):
            write(node, kind, f'late {kind}', **BRIEF)
    write(node, 'overwrite', 'cache', dw=0)
    machine.cut_power()
    assert {kind: machine.values(kind) for kind in WRITES} == {kind: row[2] for kind, row in WRITES.items()}
    assert machine.values('cache') == [b'old']  # So the cut does take back what is not synced.


def test_a_get_shows_nothing_that_the_cut_takes_back(machine):
    writer, reader, _ = machine.nodes
    put_old(writer, ['overwrite', 'delete', 'untouched'])
    machine.stall_syncs()
    for kind in 'overwrite', 'delete':
        write(writer, kind, kind, dw=0)
        wait_until('the reader has it',
                   lambda: reader.call('get', 'b', kind, {'r': 3})['values'] == WRITES[kind][2])
        with pytest.raises(Refused, match='those that synced it: 0'):
            reader.call('get', 'b', kind, BRIEF)
    assert reader.call('get', 'b', 'untouched')['values'] == [b'old']
    machine.cut_power()
    assert machine.values('overwrite') == machine.values('delete') == [b'old']


def test_through_every_client_only_dw_decides_whether_a_removal_waits_for_syncs(cluster, patient_clients):
    """The read before a removal waits for no sync. So a removal that finds its work done must wait itself."""
    nodes = cluster.add_group('abc', loops=1)
    faults = [Faults(node) for node in nodes]
    wait_voting([node.start() for node in nodes])
    with ways_through(cluster, nodes[0]) as ways:
        for call in 'put', 'set_add':  # The first write of a kind syncs small files too, and so would hang.
            assert ways['protocol'](call, 'b', call, {'consistency': 'all'}).code == 'ok'
        for each in faults:
            each.sync_ms = STALL_MS
        try:
            for name in 'protocol', 'Python', 'Node.js', 'Go', 'HTTP':  # The gateway uses libshoal.
                brief = {'timeoutMs' if name == 'Node.js' else 'timeout_ms': BRIEF['timeout_ms']}
                for call, before in ('delete', 'put'), ('delete_many', 'put'), ('set_remove', 'set_add'):
                    key = f'{name}-{call}'
                    assert ways['protocol'](before, 'b', key, {'dw': 0}).code == 'ok'
                    assert ways[name](call, 'b', key, {'dw': 0}).code == 'ok', key
                    outcome = ways[name](call, 'b', key, brief)
                    assert outcome.code in ('timeout', 'unknown'), (key, outcome)
        finally:
            for node in nodes:
                node.kill()
