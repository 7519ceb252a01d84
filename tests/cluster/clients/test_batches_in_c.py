# SPDX-License-Identifier: Apache-2.0
"""Counts the batches that the tool and the gateway send, and with them libshoal."""
import itertools

import pytest

from harness.batches import KEYS, forget, heard
from harness.client_rules import behind_proxies
from harness.cluster import REQUEST_TIMEOUT_MS, shoal, wait_until
from harness.gateway import Gateway

FEW = 16


def batches(proxies, method='get_many'):
    """The node and the number of keys of each since the last call."""
    found = [(proxy.node.name, len(params[1])) for proxy in proxies for params in proxy.heard(method)]
    forget(proxies)
    return found


def items(keys, **more):
    return [{'key': key, **more} for key in keys]


def test_a_few_gets_go_to_one_node(cluster):
    def get_many(keys, *flags, code=0):
        done = shoal('--node', proxies[0].address, 'get-many', 'b', *keys, *flags,
                     '--timeout-ms', REQUEST_TIMEOUT_MS)
        assert done.returncode == code, done
        assert code or done.stdout == ''.join(f'{key}\tv\n' for key in keys)

    def post(keys, query=''):
        results = http(200, 'POST', f'/v1/batch/b?{query}', {'get': items(keys)}).json['results']
        assert [each['values'] for each in results] == [['v']] * len(keys)

    def expect(holds, get, *arguments):
        """On a busy machine, a new client may not wait until it is connected to an owner."""
        wait_until('the batches are as expected', lambda: get(*arguments) or holds(batches(proxies)))

    proxies = behind_proxies(cluster, 'abcdef')
    owners = {key: {each['name'] for each in proxies[0].node.call('locate', 'b', key)['owners']}
              for key in KEYS[:100]}
    strangers = [next(key for key in owners if proxy.node.name not in owners[key]) for proxy in proxies]
    keys = list(dict.fromkeys([*strangers, *owners]))[:FEW]  # No node owns them all.
    http = Gateway(cluster, proxies[:1]).start().http()
    http(200, 'POST', '/v1/batch/b?w=all', {'put': items(owners, value='v')})
    forget(proxies)

    for get, first in itertools.product((get_many, post), range(3)):
        expect(lambda sent: sent in ([(owner, FEW)] for owner in owners[keys[first]]),
               get, keys[first:] + keys[:first])
    for flags in ('--r', 1), ('--r', 'one'), ('--consistency', 'one'), ('--consistency', 'local_one'):
        expect(lambda sent: len(sent) > 1, get_many, keys, *flags)
    expect(lambda sent: len(sent) > 1, post, keys, 'r=1')
    get_many(keys, '--registers', code=1)
    assert len(batches(proxies, 'register_get_many')) == 1
    post(KEYS[:FEW + 1])
    assert len(heard(proxies, 'get')) == FEW + 1 and not batches(proxies)


@pytest.mark.parametrize('budget_mib, joint', [(128, 1), (512, 4)])
def test_the_gateway_keeps_its_callers_gets_apart_and_few(cluster, budget_mib, joint):
    proxy, = behind_proxies(cluster, 'a')
    gateway = Gateway(cluster, [proxy], '--max-memory-mib', budget_mib).start()
    callers = [gateway.http() for _ in range(6)]
    for http in callers:
        http(404, 'GET', '/v1/keys/b/k')
    for _ in range(2):
        forget([proxy])
        gateway.pause()  # so that it finds all requests at once
        for http in callers:
            http.send('POST', '/v1/batch/b', {'get': items(KEYS[:3])})
        wait_until('the requests have arrived', lambda: gateway.unread(gateway.port) > 0)
        gateway.resume()
        assert all(len(http.receive(200).json['results']) == 3 for http in callers)
        assert len(proxy.heard('get')) == 3 * (len(callers) - joint)
        assert batches([proxy]) == [('a', 3)] * joint


def test_load_keeps_its_batches_large(cluster):
    rows = 6000
    proxies = behind_proxies(cluster)
    done = shoal('--node', proxies[0].address, 'load', 'b', '-', '--timeout-ms', REQUEST_TIMEOUT_MS,
                 stdin=''.join(f'k{number};v\n' for number in range(rows)))
    assert done.returncode == 0, done
    for method in 'get_many', 'put_many':  # Each row is read first.
        sizes = [len(params[1]) for params in heard(proxies, method)]
        assert sum(sizes) == rows and len(sizes) < rows / 60, sizes
