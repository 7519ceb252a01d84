# SPDX-License-Identifier: Apache-2.0
"""The settings default_consistency and default_dw, as operators and clients meet them. Their rules are
tested in tests/unit/node/requests/test_levels.c."""
import json

import pytest

from harness.cluster import located, shoal, shoald, wait_until
from harness.reloading import differing, reload
from harness.ways import ways_through

SECTIONS = '[bucket expiring]\nttl_ms = 600000\n[bucket fast]\nr = 1\nw = 1\n'


def test_no_client_overwrites_after_a_read_that_missed_the_general_level(cluster, patient_clients):
    """With `w = 1` the write itself could succeed, and would leave the values that the read has missed."""
    node, *others = nodes = cluster.start('abc', loops=1)
    for each in nodes:
        reload(each, SECTIONS)
    keys = {bucket: located(node, bucket, map(str, range(100)), owners='a')
            for bucket in ('b', 'expiring', 'fast')}
    with ways_through(cluster, node) as ways:
        del ways['C']  # It takes no `w`. The tool and the gateway use the same library.
        for other in others:
            other.kill()
        wait_until('it knows', lambda: sum(each['routed_around'] for each in node.status()['members']) == 2)
        for name, way in ways.items():
            for call in {'overwrite', 'put_many'} & way.calls:
                codes = {bucket: way(call, bucket, key, {'w': 1}).code for bucket, key in keys.items()}
                assert codes == {'b': 'unavailable', 'expiring': 'unavailable', 'fast': 'ok'}, (name, call)


def test_a_reload_of_a_level_closes_no_connection(cluster):
    node, = cluster.start('a')
    with node.connect() as other:
        other.call('ping')
        for sections, settings in (('', {'default_dw': 0}),
                                   ('[bucket b]\nw = 1\n', {}),
                                   ('[bucket b]\nw = 1\n', {'default_consistency': 'quorum'}),
                                   ('[bucket b]\nconsistency = sloppy_quorum\n', {}),
                                   ('', {'default_consistency': 'sloppy_quorum'})):
            assert reload(node, sections, **settings)['applied']
            other.call('ping')


def test_hello_says_what_applies(cluster):
    def told():
        defaults = node.call('hello')['defaults']
        return ({name: defaults['options'].get(name) for name in ('consistency', 'pr', 'pw', 'dw')},
                defaults['buckets'])

    node, = cluster.start('a')
    reload(node, '[bucket three]\nw = 3\n[bucket carts]\nconsistency = sloppy_quorum\n')
    assert told() == ({'consistency': 'local_quorum', 'pr': 'quorum', 'pw': 'quorum', 'dw': 1},
                      {'three': {'consistency': 'local_quorum', 'w': 3},
                       'carts': {'consistency': 'sloppy_quorum'}})
    reload(node, '[bucket three]\nw = 3\n', default_consistency='sloppy_quorum', default_dw=0)
    assert told() == ({'consistency': None, 'pr': 1, 'pw': 1, 'dw': 0}, {'three': {'w': 3}})


@pytest.mark.parametrize('setting', [{'default_consistency': 'quorum'}, {'default_dw': 2}])
def test_the_status_names_a_member_with_other_general_defaults(cluster, setting):
    a, b = cluster.start('ab')
    assert reload(a, **setting)['applied'] == list(setting)
    wait_until('both see it', lambda: (differing(a), differing(b)) == ({'b'}, {'a'}))
    assert next(iter(setting)) in shoal('status', '--node', b.address).stdout
    reload(b, **setting)
    wait_until('they agree', lambda: not differing(a) and not differing(b))


def test_the_tool_shows_the_defaults_that_each_bucket_has(cluster):
    def shown(*flags):
        return shoal('buckets', '--node', node.address, *flags).stdout

    node, = cluster.start('a')
    node.call('put', 'b', 'k', 'v')
    assert 'Any other bucket' not in wait_until('it has figures', shown)
    reload(node, SECTIONS, default_consistency='Quorum', default_dw=2)
    general = {'consistency': 'quorum', 'dw': 2}
    told = json.loads(shown('--json'))
    assert told['defaults'] == general
    assert [row['settings'] for row in told['buckets']] == [general, {**general, 'ttl_ms': 600000},
                                                            {**general, 'r': 1, 'w': 1, 'dw': 1}]
    assert 'Any other bucket  (dw = 2, consistency = quorum)' in shown()


@pytest.mark.parametrize('variable, value, accepted, words', [
    ('SHOAL_DEFAULT_CONSISTENCY', 'LOCAL_QUORUM', True, 'default_consistency = local_quorum'),
    ('SHOAL_DEFAULT_CONSISTENCY', 'None', True, 'default_consistency = sloppy_quorum'),
    ('SHOAL_DEFAULT_CONSISTENCY', 'sloppy_quorum', True, 'default_consistency = sloppy_quorum'),
    ('SHOAL_DEFAULT_CONSISTENCY', '', True, 'default_consistency = local_quorum'),
    ('SHOAL_DEFAULT_CONSISTENCY', 'strong', False, 'any, one'),
    ('SHOAL_DEFAULT_DW', '', True, 'default_dw = 1'),
    ('SHOAL_DEFAULT_DW', '4', True, 'default_dw = 4 has no effect: n_max is 3'),
    ('SHOAL_DEFAULT_DW', 'quorum', False, 'number')])
def test_a_value_is_taken_or_its_mistake_is_named(cluster, variable, value, accepted, words):
    done = shoald('--config', cluster.add('a').write_config(), '--print-config', variables={variable: value})
    assert (done.returncode == 0) == accepted and words in done.stdout + done.stderr, done
