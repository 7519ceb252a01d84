# SPDX-License-Identifier: Apache-2.0
"""A get of a few keys goes to one node in Python and Go (use/batches.md, "In the libraries")."""
import asyncio
import contextlib

from harness.batches import KEYS, forget
from harness.client_rules import behind_proxies
from harness.python_client import shoal
from harness.ways import Go, Python

FEW = 16
# The options of a call, and those of its handle.
AT_ONE_NODE = [({}, {}), ({'consistency': 'quorum'}, {}), ({'consistency': 'sloppy_quorum'}, {}),
               ({'r': 2}, {}), ({'r': 2}, {'consistency': 'one'}), ({'consistency': 'two'}, {'r': 1})]
AT_THEIR_OWNERS = [({'r': 1}, {}), ({'r': 'one'}, {}), ({'n': 1}, {}), ({'consistency': 'any'}, {}),
                   ({'consistency': 'one'}, {}), ({'consistency': 'local_one'}, {}), ({}, {'r': 1}),
                   ({}, {'consistency': 'one'}), ({'r': 1}, {'consistency': 'quorum'})]


def check(way, proxies, owners):
    def batches(call, keys, options=(), defaults=(), method='get_many'):
        """The node and the number of keys of each."""
        forget(proxies)
        assert way(call, 'b', ' '.join(keys), dict(options), dict(defaults)).code == 'ok'
        return [(proxy.node.name, len(params[1])) for proxy in proxies for params in proxy.heard(method)]

    keys = list(owners)
    assert len(batches('put_many', KEYS[:100], method='put_many')) > 1  # It also connects to all nodes.
    for first, options in enumerate(AT_ONE_NODE):
        few = keys[first:FEW] + keys[:first]
        (node, count), = batches('get_many', few, *options)
        assert node in owners[few[0]] and count == FEW, options
    assert len(batches('register_gets', keys[:FEW], method='register_get_many')) == 1
    assert len(batches('get_many', keys[:FEW + 1])) > 1
    for options in AT_THEIR_OWNERS:
        assert len(batches('get_many', keys[:FEW], *options)) > 1, options
    for call in 'put_many', 'delete_many':
        assert len(batches(call, keys[:FEW])) > 1, 'the read before a write goes to the owners'


def test_a_few_keys_go_to_an_owner_of_the_first_unless_one_replica_may_answer(cluster, patient_clients):
    proxies = behind_proxies(cluster, 'abcdef')
    seed = proxies[0]
    owners = {key: {each['name'] for each in seed.node.call('locate', 'b', key)['owners']}
              for key in KEYS[:100]}
    # No node owns all of the first six keys.
    strangers = [next(key for key in owners if proxy.node.name not in owners[key]) for proxy in proxies]
    owners = {key: owners[key] for key in [*strangers, *owners]}
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        with shoal.Client(seed.address) as db:
            check(Python(db, loop), proxies, owners)
        db = shoal.AsyncClient(seed.address)
        check(Python(db, loop), proxies, owners)
        loop.run_until_complete(db.close())
    with contextlib.closing(Go(seed)) as way:
        check(way, proxies, owners)
