# SPDX-License-Identifier: Apache-2.0
"""Faults of a node's disk and clock, while it runs: what faults.c makes of system calls. Needs
FAULTS, the path of what is built from it, in the environment."""
import mmap
import os
import struct

NAMES = ('syncs_fail', 'sync_ms', 'reads_fail', 'no_nowait', 'clock_s', 'refused_port', 'syncs',
         'reads_waited', 'reads_failed', 'lookups_fail', 'write_ms', 'suspended_s', 'missing_ip',
         'lookup_ms', 'lookups_stale', 'only_port', 'writes_fail', 'fsyncs_fail',
         'no_space', 'read_ms', 'gvisor', 'no_locks', 'no_directory_syncs', 'no_links', 'no_modes',
         'no_file_syncs')


def preloading(library, variables=os.environ):
    """The variables that preload it, after what `variables` preload. LD_PRELOAD splits a path at spaces, but
    LD_LIBRARY_PATH does not."""
    def appended(variable, value):
        return {variable: ':'.join(filter(None, [variables.get(variable), value]))}

    folder, name = os.path.split(library)
    if ' ' not in folder:
        return appended('LD_PRELOAD', str(library))
    return {**appended('LD_PRELOAD', name), **appended('LD_LIBRARY_PATH', folder)}


class Faults:
    """For one node, before it is started: faults.syncs_fail = 1, and so on; reading gives what is
    left, or was counted."""

    def __init__(self, node):
        path = node.directory / 'faults'
        path.write_bytes(bytes(8 * len(NAMES)))
        with open(path, 'r+b') as file:
            object.__setattr__(self, '_map', mmap.mmap(file.fileno(), 0))
        node.variables = {**preloading(os.environ['FAULTS']), 'FAULTS_FILE': str(path)}

    def __getattr__(self, name):
        return struct.unpack_from('q', self._map, 8 * NAMES.index(name))[0]

    def __setattr__(self, name, value):
        struct.pack_into('q', self._map, 8 * NAMES.index(name), value)
