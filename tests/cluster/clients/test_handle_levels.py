# SPDX-License-Identifier: Apache-2.0
"""A call that names a quorum on a handle with a level gets what it would get if that level were in the
bucket's settings. Python, Node.js and Go spell the level out themselves, so this compares their requests
with the node's own rule, for all combinations. They always spell out `sloppy_quorum`."""
import asyncio
import contextlib
import importlib
import itertools
import json
import os
import subprocess
import types

import msgpack
import pytest

from harness.client_rules import CLIENTS, behind_proxies
from harness.go_client import run_own_tests
from harness.python_client import shoal
from harness.ways import Go, NodeJs, Python

levels = importlib.import_module('shoal._levels')

pytestmark = pytest.mark.quick

LEVELS = ('any', 'one', 'two', 'three', 'quorum', 'all', 'local_one', 'local_quorum', 'each_quorum',
          'sloppy_quorum')
COUNTS = None, 1, 2, 3, 4, 'one', 'quorum', 'all', 'global_quorum', 'each_quorum'
OWNERS = None, 0, 1, 2, 'quorum', 'all'
NAMES = {'get': ('n', 'r', 'pr'), 'put': ('n', 'w', 'pw')}
READS, WRITES = {'r': 'quorum', 'pr': 1}, {'w': 'quorum', 'pw': 1}
# The numbers of `sloppy_quorum` for each method. They are for a put that does not overwrite, and for a delete
# that has a context.
SLOPPY = {'get': READS, 'put': WRITES, 'delete': WRITES, 'change': READS | WRITES, 'list': {'r': 'quorum'},
          'scan': {'r': 'quorum'}, 'drop': {'r': 'quorum'} | WRITES, 'follow': {}}
NODE_JS = """
import { readFileSync } from 'node:fs';
const { spellOutLevel } = await import(process.argv[1]);
console.log(JSON.stringify(JSON.parse(readFileSync(0)).map(([method, replicas, consistency, named]) => {
  const options = { ...named, consistency };
  spellOutLevel(method, options, replicas);
  return options;
})));
"""


def combinations():
    """The method, the number of replicas, the handle's level, and the call's own options."""
    for method, replicas, level, *values in itertools.product(
            NAMES, (1, 2, 3, 4, 7), LEVELS, (None, 2, 'quorum'), COUNTS, OWNERS):
        yield method, replicas, level, {name: value for name, value in zip(NAMES[method], values)
                                        if value is not None}


def in_python(cases):
    for method, replicas, level, named in cases:
        options = {**named, 'consistency': level}
        levels.spell_out_level(method, options, types.SimpleNamespace(replicas=replicas))
        yield options


def in_node_js(cases):
    return json.loads(subprocess.run(
        ['node', '--input-type=module', '-e', NODE_JS, CLIENTS / 'node/lib/levels.js'],
        input=json.dumps(cases), stdout=subprocess.PIPE, text=True, check=True).stdout)


def at_node(requests, has_regions):
    """For each request: what it demands."""
    text = ''.join(
        f'{replicas} {has_regions:d} {level} '
        f'{msgpack.packb([0, 1, method, ["b", "k", *["v"] * (method == "put"), options]]).hex()}\n'
        for method, replicas, level, options in requests)
    lines = subprocess.run([f'{os.environ["BUILD"]}/tests/cluster/print_quorums'], input=text,
                           stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    assert len(lines) == len(requests) > 2 * lines.count('refused')
    return lines


def test_a_spelled_out_level_means_what_the_node_makes_of_it():
    cases = list(combinations())
    spelled = list(in_python(cases))
    assert in_node_js(cases) == spelled
    sent = [(*case[:2], 'none', options) for case, options in zip(cases, spelled)]
    wanted_alone = at_node(cases, False)
    for has_regions, all_wanted in (False, wanted_alone), (True, at_node(cases, True)):
        for case, wanted, alone, got in zip(cases, all_wanted, wanted_alone, at_node(sent, has_regions)):
            method, _, level, named = case
            # The manual's exception: naming only `pr` or `pw` limits `all` to the client's region.
            if level == 'all' and named.keys() - {'n'} == {NAMES[method][2]}:
                wanted = alone
            assert got == wanted, (case, has_regions)


@pytest.mark.slow
def test_go_spells_out_a_level_as_python_does(tmp_path):
    cases = [case for case in combinations() if 'one' not in case[3].values()]  # Go writes 1 for that word.
    (tmp_path / 'cases').write_text(json.dumps([
        dict(zip(('method', 'replicas', 'level', 'named', 'spelled'), (*case, spelled)))
        for case, spelled in zip(cases, in_python(cases))]))
    said = run_own_tests('-test.v', '-test.run=SpelledOut', LEVEL_CASES=str(tmp_path / 'cases'))
    assert '--- PASS: TestSpelledOutLevels' in said


def test_a_quorum_that_spans_regions_works_on_a_handle_with_a_level(cluster):
    node, = cluster.start('a')
    with shoal.Client(node.address) as db:
        handle = db.bucket('b', consistency='all')
        assert handle.put('k', 'v', w='each_quorum').owners == 1
        assert handle.get('k', r='global_quorum').values == [b'v']


@pytest.fixture(params=['Python', 'Node.js', pytest.param('Go', marks=pytest.mark.slow)])
def library(request, cluster, patient_clients):
    """A way in, and the proxy that records its requests."""
    proxy, = behind_proxies(cluster, 'a')
    if request.param == 'Python':
        with shoal.Client(proxy.address, timeout_ms=30000) as db, \
                contextlib.closing(asyncio.new_event_loop()) as loop:
            yield Python(db, loop), proxy
    else:
        with contextlib.closing({'Node.js': NodeJs, 'Go': Go}[request.param](proxy)) as way:
            yield way, proxy


def sent_quorums(library, call, bucket, *options):
    """Yields the method of each request of the call, and its level and quorums."""
    way, proxy = library
    proxy.requests.clear()
    assert way(call, bucket, 'k', *options).code == 'ok', call
    for method, params in proxy.requests:
        if method.removesuffix('_many') in SLOPPY:
            given = params[-1] if isinstance(params[-1], dict) else params[1][0][-1]
            yield method.removesuffix('_many'), {name: value for name, value in given.items()
                                                 if name in ('consistency', *levels.OF_LEVEL)}


def test_the_sloppy_level_is_sent_as_the_numbers_that_each_method_takes(library):
    level, methods = {'consistency': 'sloppy_quorum'}, set()
    for call, options in itertools.product(Python.calls, [(level,), ({}, level)]):
        if call.startswith('delete'):
            library[1].node.call('put', call, 'k', 'v')
        for method, sent in sent_quorums(library, call, call, *options):
            assert sent == SLOPPY[method], (call, method)
            methods.add(method)
    assert methods == SLOPPY.keys()
    assert dict(sent_quorums(library, 'overwrite', 'b', {'w': 1}, level)) == {
        'get': READS, 'put': {'w': 1, 'pw': 1}}


def test_a_write_that_leaves_its_read_to_the_node_gives_that_read_a_weak_level_too(library):
    for call in 'overwrite', 'delete':  # The bucket `latest` has `lww`.
        (_, sent), = sent_quorums(library, call, 'latest', {'consistency': 'sloppy_quorum'})
        assert sent == READS | WRITES, call
        (_, sent), = sent_quorums(library, call, 'latest', {'w': 1}, {'consistency': 'one'})
        assert sent == {'r': 1, 'pr': 1, 'w': 1, 'pw': 1}, call
