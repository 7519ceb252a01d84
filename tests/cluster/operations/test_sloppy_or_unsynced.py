# SPDX-License-Identifier: Apache-2.0
"""`shoal doctor` and `shoal buckets` name the settings that are sloppy or unsynced. The node judges for the
first and the tool for the second, so each case is put to both."""
import json
import re

import pytest

from harness.cluster import Cluster, Node, shoal, wait_until
from harness.doctor import buckets, check_at, doctor, marks
from harness.reloading import reload
from harness.tokens import start_with_tokens

pytestmark = pytest.mark.quick

CHECKS = {'sloppy': 'strict_quorums', 'unsynced': 'synced_writes'}
# Each section, and its marks with three copies: under Shoal's defaults, and under those of 0.15.
SECTIONS = {
    'ttl_ms = 600000': ('', 'sloppy unsynced'),
    'consistency = sloppy_quorum': ('sloppy', 'sloppy unsynced'),
    'consistency = any': ('sloppy', 'sloppy unsynced'),
    'consistency = one': ('sloppy', 'sloppy unsynced'),
    'consistency = local_one': ('sloppy', 'sloppy unsynced'),
    'consistency = two': ('', 'unsynced'),
    'consistency = three': ('', 'unsynced'),
    'consistency = each_quorum': ('', 'unsynced'),
    'consistency = all, dw = quorum': ('', ''),
    'consistency = local_quorum, dw = 1': ('', ''),
    'dw = 0': ('unsynced', 'sloppy unsynced'),
    'w = 3': ('', 'sloppy unsynced'),
    'w = 1': ('sloppy', 'sloppy unsynced'),
    'r = one': ('sloppy', 'sloppy unsynced'),
    'pw = 1': ('sloppy', 'sloppy unsynced'),
    'pr = 0': ('sloppy', 'sloppy unsynced'),
    'pr = 2': ('', 'sloppy unsynced'),
    'pr = 2, pw = quorum': ('', 'unsynced'),
    'w = 1, pw = 2': ('', 'sloppy unsynced'),
    'pw = 1, sloppy = false': ('', 'unsynced'),
    'w = 1, sloppy = false': ('sloppy', 'sloppy unsynced'),
    'n = 1': ('sloppy', 'sloppy unsynced'),
    'n = 2': ('', 'sloppy unsynced'),
    'n = 2, pw = 1': ('sloppy', 'sloppy unsynced'),
}


def sections_of(settings: dict[str, str]) -> str:
    return ''.join(f'[bucket {name}]\n' + lines.replace(', ', '\n') + '\n'
                   for name, lines in settings.items())


def marks_of_doctor(node: Node, names: list[str]) -> dict[str | None, list[str]]:
    texts = {mark: check_at(node, check)['text'] for mark, check in CHECKS.items()}
    words = {None: 'default_', **{name: f'[bucket {name}]' for name in names}}
    return {name: [mark for mark, text in texts.items() if word in text] for name, word in words.items()}


def test_both_commands_judge_a_section_with_what_it_takes_from_the_defaults(cluster: Cluster) -> None:
    node, *_ = cluster.start('abc')
    cases = list(SECTIONS)
    for column, general, settings in (
            (0, [], {}), (1, ['sloppy', 'unsynced'], {'default_consistency': 'none', 'default_dw': 0})):
        for half in cases[:12], cases[12:]:  # The doctor's text has no room for all.
            named = {f'b{cases.index(lines)}': lines for lines in half}
            reload(node, sections_of(named), **settings)
            wanted = {None: general, **{name: SECTIONS[each][column].split() for name, each in named.items()}}
            assert marks(node) == wanted, named
            assert marks_of_doctor(node, list(named)) == wanted, named


def test_a_majority_depends_on_the_number_of_copies(cluster: Cluster) -> None:
    node, *_ = cluster.start('abcd', n_max=4, partitions=16, loops=1)
    named = {'half': 'w = 2', 'most': 'w = 3', 'fewer': 'n = 3, w = 2'}
    reload(node, sections_of(named))
    wanted = {None: [], 'half': ['sloppy'], 'most': [], 'fewer': ['sloppy']}
    assert marks(node) == marks_of_doctor(node, list(named)) == wanted


def test_such_settings_are_named_but_fail_nothing(cluster: Cluster) -> None:
    a, *_ = nodes = cluster.start('abc')
    a.call('put', 'plain', 'k', 'v')
    checks = doctor('--node', a.address)[1]
    assert [checks[name]['result'] for name in CHECKS.values()] == ['passed', 'passed']
    assert buckets(a).endswith(' plain\n')

    for node in nodes:
        reload(node, sections_of({'carts': 'consistency = sloppy_quorum', 'orders': 'dw = 1'}), default_dw=0)
    wait_until('all are healthy', lambda: all(
        node.status()['verdict']['title'] == 'Healthy' for node in nodes))
    assert not re.search('sloppy|unsynced', shoal('status', '--node', a.address).stdout)
    others = [f'--accept={name}' for name in checks if name not in CHECKS.values()]
    done = shoal('doctor', '--node', a.address, *others)
    assert done.returncode == 0, done
    assert re.search(r'Unseen +strict_quorums: .* sloppy, .*: \[bucket carts\]\n', done.stdout), done
    assert re.search(r'Unseen +synced_writes: .*: default_dw = 0, \[bucket carts\]\n', done.stdout), done
    shown = buckets(a)
    for line in (' plain  (dw = 0)  unsynced\n', ' orders  (dw = 1)\n',
                 ' carts  (consistency = sloppy_quorum, dw = 0)  sloppy, unsynced\n',
                 '\nAny other bucket  (dw = 0)  unsynced\n', 'Neither applies to registers'):
        assert line in shown, shown


def test_json_has_the_level_and_the_dw_of_each_bucket(cluster: Cluster) -> None:
    node, = cluster.start('a')
    assert json.loads(buckets(node, '--json'))['defaults'] == {'consistency': 'local_quorum', 'dw': 1}
    reload(node, sections_of({'a': 'w = 1', 'b': 'consistency = one', 'c': 'w = 3', 'd': 'w = quorum'}),
           default_consistency='none', default_dw=2)
    told = json.loads(buckets(node, '--json'))
    assert told['defaults'] == {'consistency': 'sloppy_quorum', 'dw': 2}
    assert [(row['settings']['consistency'], row['settings']['dw']) for row in told['buckets']] == [
        ('sloppy_quorum', 1), ('one', 1), ('sloppy_quorum', 2), ('sloppy_quorum', 2)]


def test_the_doctor_shows_only_whole_names_and_counts_the_others(cluster: Cluster) -> None:
    node, = cluster.start('a')
    names = ['100%s %n', *(f'{number}' + 'ä' * 18 for number in range(8)), 'last']
    reload(node, sections_of({f'"{name}"': 'dw = 0' for name in names}))
    text = doctor('--node', node.address)[1]['synced_writes']['text']
    assert re.findall(r'\[bucket (.*?)\]', text) == [*names[:6], 'last'] and text.endswith('], and 3 more')
    assert marks(node) == {None: [], **dict.fromkeys(names, ['unsynced'])}


def test_a_token_learns_nothing_about_other_buckets(cluster: Cluster) -> None:
    (node,), tokens = start_with_tokens(cluster, 'a')
    tokens.make('shop', 'admin', 'carts.')
    reload(node, sections_of({'carts.eu': 'dw = 0', 'secret': 'dw = 0'}))
    shop = ['--token-file', tokens.file('shop')]
    assert marks(node, *shop) == {None: [], 'carts.eu': ['unsynced']}
    for command in ['doctor'], ['doctor', '--json'], ['buckets'], ['status', '--json']:
        done = shoal(*command, '--node', node.address, *shop)
        assert 'secret' not in done.stdout + done.stderr, done
    checks = doctor('--node', node.address, '--token-file', tokens.file('chief'))[1]
    assert '[bucket secret]' in checks['synced_writes']['text']
