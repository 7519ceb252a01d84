# SPDX-License-Identifier: Apache-2.0
"""Compares the options of the Python and Node.js packages with the node's table. The table gives the
names, and a node says which of them each method accepts."""
import json
import re
import subprocess

from harness.client_rules import CLIENTS
from harness.cluster import refused
from harness.node_client import camel
from harness.python_client import shoal

NAMES = set(re.findall(r'^ +X\(\w+, (\w+),', (CLIENTS / '../wire/rpc_option_table.h').read_text(), re.M))
# The packages set these themselves, or leave them to the tool.
NOT_OFFERED = {'deadline_ms', 'sent_ms', 'after_us', 'cursor', 'clock', 'typed', 'wait_ms', 'version',
               'registers', 'deleted', 'force', 'whole', 'plan', 'backup_done', 'backup_failed',
               'expired_calls', 'query'}
KEY = 'b', 'k'
# A method, its parameters, and the calls of the two packages that send it.
METHODS = [
    ('ping', (), 'ping', 'ping'),
    ('get', KEY, 'get', 'get'),
    ('put', (*KEY, 'v'), 'put', 'put'),
    ('delete', KEY, 'delete', 'delete'),
    ('change', (*KEY, 'counter', {'add': 1}), 'change', 'changeMap'),
    ('list', ('b',), 'list', 'list'),
    ('drop', ('b',), 'drop', 'drop'),
    ('scan', ('b',), 'scan', 'scan'),
    ('get_many', ('b', ['k']), 'get_many', 'getMany'),
    ('put_many', ('b', [['k', 'v']]), 'put_many', 'putMany'),
    ('delete_many', ('b', ['k']), 'delete_many', 'deleteMany'),
    ('register_get', KEY, 'register_get', 'register_get'),
    ('register_put', (*KEY, 'v'), 'register_put', 'register_put'),
    ('register_delete', KEY, 'register_delete', 'register_delete'),
    ('register_touch', KEY, 'register_touch', 'register_touch'),
    ('register_add', (*KEY, 1), 'register_add', 'register_add'),
]
# Neither package offers these for the method. They call `return_body` of a scan `values`.
MISSING = {'scan': {'return_body'}, 'change': {'explain'}, 'put_many': {'retry'}, 'delete_many': {'retry'},
           'register_delete': {'after_version'}, 'drop': {'limit'}}


def accepted(node, method, parameters):
    """No option takes an array, so the node refuses either the option or its value."""
    said = {name: refused('bad_request', name, node.call, method, *parameters, {name: []}).message
            for name in NAMES}
    return {name for name in NAMES if not re.search('has no meaning for|is for one key', said[name])}


def known_to_node_js():
    program = "console.log(JSON.stringify((await import('./lib/options.js')).KNOWN))"
    return json.loads(subprocess.check_output(['node', '--input-type=module', '-e', program],
                                              cwd=CLIENTS / 'node'))


def test_the_packages_offer_the_options_of_the_node(cluster):
    node, = cluster.start('a', n_max=1)
    python, node_js = shoal._options, known_to_node_js()
    declared = (CLIENTS / 'node/lib/argument_types.d.ts').read_text()
    wrong = []
    assert {'n', 'notfound_ok', 'key_ttl_ms'} < NAMES
    for method, parameters, in_python, in_node_js in METHODS:
        wanted = accepted(node, method, parameters) - NOT_OFFERED - MISSING.get(method, set())
        offers = {'Python': {*python.KNOWN[in_python], *python._PARAMETERS.get(in_python, ())} & NAMES,
                  'Node.js': {name for name in NAMES if camel(name) in node_js[in_node_js]}}
        for package, offered in offers.items():
            wrong += [f'{package}: {method} lacks {name}' for name in wanted - offered]
            wrong += [f'{package}: {method} has {name}, which the node refuses'
                      for name in offered - wanted - NOT_OFFERED - MISSING.get(method, set())]
        wrong += [f'TypeScript lacks {camel(name)}' for name in wanted if f'{camel(name)}?:' not in declared]
    assert not wrong, sorted(wrong)
