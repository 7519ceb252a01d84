# SPDX-License-Identifier: Apache-2.0
"""Many registers at once: on the wire, and in each client."""
import time

from clients import test_auth
from clients.test_batches import KEYS, PATIENT, codes, results
from harness.cluster import refused, run, wait_until
from operations.test_loops import started


def request_id(caller):
    return (int(time.time() * 1000) << 16).to_bytes(8, 'big') + caller


def check_conditions(one, other):
    done = results(one, 'register_put_many', 'b', [[key, key] for key in KEYS], PATIENT)
    seen = results(other, 'register_get_many', 'b', KEYS[:999] + ['absent'], PATIENT)
    assert [each['value'] for each in seen] == [key.encode() for key in KEYS[:999]] + [None]
    versions = [each['version'] for each in done]
    assert [each['version'] for each in seen] == versions[:999] + [0]
    done = results(one, 'register_put_many', 'b', [
        ['k0', 'new', {'if_match': versions[0]}], ['k1', 'new', {'if_match': 1}],
        ['k2', 'new', {'if_absent': True}], 'k3', [], ['k4', 'new', {'w': 1}]], {'ttl_ms': 600000})
    assert codes(done) == ['ok', 'conflict', 'conflict'] + ['bad_request'] * 3
    assert done[1]['error'][2] == {'may_apply': False, 'version': versions[1]}
    assert 'expires_ms' in other.call('register_get', 'b', 'k0')
    done = results(other, 'register_delete_many', 'b', ['k0', ['k1', {'if_match': 1}]])
    assert codes(done) == ['ok', 'conflict']
    done = results(one, 'register_put_many', 'b', [['k0', 'v'], ['k1', 'v']], {'if_absent': True})
    assert codes(done) == ['ok', 'conflict']
    refused('bad_request', 'for one key', one.call, 'register_delete_many', 'b', ['k'], {'if_match': 1})
    refused('bad_request', 'only registers', one.call, 'delete_many', 'b', ['k'], {'if_match': 1})
    refused('too_large', 'may have 1000 keys', one.call, 'register_get_many', 'b', ['k'] * 1001)


def test_each_register_has_its_own_condition_and_result(cluster):
    nodes = started(cluster, [2, 1, 1, 2])
    with nodes[0].connect() as one, nodes[1].connect() as other:
        wait_until('all owners vote', lambda: set(codes(results(one, 'register_get_many', 'b', KEYS, PATIENT))) == {'ok'})
        check_conditions(one, other)

        once = {'request_id': request_id(b'a caller')}
        items = [[key, 'once', once] for key in KEYS[:20]]
        first = results(one, 'register_put_many', 'once', items, {'if_absent': True, **PATIENT})
        again = results(other, 'register_put_many', 'once', items, {'if_absent': True, 'retry': True})
        assert [each['version'] for each in again] == [each['version'] for each in first]

        items = [[key, str(turn)] for turn in range(5) for key in KEYS[:20]]
        done = results(one, 'register_put_many', 'repeated', items, PATIENT)
        assert all(early['version'] < late['version'] for early, late in zip(done, done[20:]))
        assert {each['value'] for each in results(other, 'register_get_many', 'repeated', KEYS[:20])} == {b'4'}


def test_tokens_hold_for_batches_of_registers(cluster):
    (node,), tokens = test_auth.start(cluster, 'a')
    with tokens.connect(node, 'reader') as reader, tokens.connect(node, 'app') as app:
        assert len(results(reader, 'register_get_many', 'b', ['k'])) == 1
        error = test_auth.needs('write', reader.call, 'register_put_many', 'b', [['k', 'v']])
        assert error.details['may_apply'] is False
        test_auth.needs('write', reader.call, 'register_delete_many', 'b', ['k'])
        test_auth.needs('bucket', app.call, 'register_get_many', 'b', ['k'])


if __name__ == '__main__':
    run(globals())
