# SPDX-License-Identifier: Apache-2.0
"""No reader takes a deleted register for a live one, even while only outdated owners answer."""
import shutil

import pytest

from harness.backups import Backups
from harness.cluster import Refused, patiently, refused, wait_until, wait_voting, wait_whole
from harness.exports import tool

REGISTERS = {'registers': True, 'return_body': True}
QUERY = {**REGISTERS, 'query': '{"where": {"n": 1}}'}
EXPORT = {**REGISTERS, 'deleted': True}
QUICKLY = '--retry-seconds', '0'


def states(page):
    """The protocol puts `unsettled` beside the value, and not beside the key."""
    return [state for entry in page['entries'] for state in entry['values']]


def forget_a_delete(a, b, c):
    """Only a keeps the tombstone, and stays away: c misses the delete, and b returns from an older copy."""
    c.stop()
    b.stop()
    older = shutil.copytree(b.data, b.data.with_name('older'))
    b.start()
    patiently(a.call, 'register_delete', 'b', 'k', despite='unavailable timeout')  # b needs its links
    a.kill()
    b.kill()
    shutil.rmtree(b.data)
    older.rename(b.data)
    b.start()
    c.start()
    wait_until('b and c answer', lambda: c.call('list', 'b', EXPORT))


def test_every_reader_marks_or_refuses_a_deleted_value(cluster):
    nodes = a, b, c = cluster.start('abc', partitions=16)
    wait_voting(nodes)
    tool(a, 'index', 'b', 'n')
    a.call('register_put', 'b', 'k', '{"n": 1}')
    wait_whole(nodes)
    wait_until('the query works', lambda: states(c.call('scan', 'b', QUERY)))
    forget_a_delete(a, b, c)

    assert [(state['value'], state['unsettled']) for state in states(c.call('list', 'b', EXPORT))] == \
        [(b'{"n": 1}', True)]
    for method, options in ('list', REGISTERS), ('scan', REGISTERS), ('scan', QUERY):
        with pytest.raises(Refused, match='unavailable|timeout|not_ready'):
            c.call(method, 'b', {**options, 'timeout_ms': 1000})
    error = refused('unavailable', 'too few owners', c.call, 'list', 'b', REGISTERS)
    assert error.details['retry_after_ms'] == 100  # After so short a pause, the libraries keep trying.
    refused('unavailable', 'too few owners', c.call, 'follow', 'b', REGISTERS)
    assert '"b" "k": unsettled' in tool(c, 'export', *QUICKLY, code=2).stderr
    tool(c, 'drop', 'b', '--registers', *QUICKLY, code=2)
    backups = Backups(cluster, c)
    taken = backups.run('backup', *QUICKLY)
    assert taken.returncode == 3 and 'or have outdated ones' in taken.stderr, taken
    assert 'outdated or deleted ones' in tool(c, 'export', '--backup', backups.path, code=3).stderr

    wait_voting([a.start(), b, c])
    for method, options in ('list', REGISTERS), ('scan', REGISTERS), ('scan', QUERY):
        assert states(patiently(c.call, method, 'b', options, despite='timeout')) == []  # a builds its index
    backups.take()
    assert [values for _, _, _, values, _ in backups.keys(2).values()] == [[]]
