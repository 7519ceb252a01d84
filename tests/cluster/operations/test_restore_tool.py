# SPDX-License-Identifier: Apache-2.0
"""shoal restore, and the jobs that take backups."""
import itertools
import json
import os
import pathlib
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import yaml
import pytest

from harness.admin import metrics, start_with_admin
from harness.changes import command, newcomers, repeating
from harness.cluster import SHOAL, SLOW_S, TOOL_S, environment, shoal, wait_until, wait_whole
from harness.purging import FAST
from harness.restoring import HOUR_MS, KINDS, content, each_kind, restored, send, started, tool, versions
from harness.tokens import start_with_tokens

DEPLOY = pathlib.Path(__file__).resolve().parents[3] / 'deploy'


def saved(cluster, node, *buckets):
    tool(node, 'backup', cluster.directory / 'backups', *buckets)
    return cluster.directory / 'backups'


def drop(node, bucket):
    tool(node, 'drop', bucket, '--registers')
    tool(node, 'drop', bucket)


def complaint(node, *words):
    done = shoal('--node', node.address, 'restore', *words)
    assert done.returncode == 2, done
    return done.stderr


def test_a_dropped_bucket_returns_and_newer_writes_stay(cluster):
    node, _, away = started(cluster, 'abc')
    send(node, each_kind('carts', 'a-') + each_kind('carts', 'b-') + each_kind('other', ''))
    before, directory = content(node), saved(cluster, node)
    drop(node, 'carts')
    dropped = versions(node)
    assert 'choose an earlier backup' in complaint(node, saved(cluster, node), '--bucket', 'carts')
    send(node, each_kind('carts', 'b-', 2))
    newer = content(node)
    away.kill()

    words = directory, '--at', 1, '--bucket', 'carts'
    assert restored(node, *words, '--plan') == {'added': KINDS, 'kept': KINDS} and content(node) == newer
    assert restored(node, *words) == {'added': KINDS, 'kept': KINDS}
    assert restored(node, *words) == {'unchanged': KINDS, 'kept': KINDS}
    assert content(node) == before | newer
    assert all(versions(node)[name] >= version for name, version in dropped.items())
    assert restored(node, *words, '--prefix', 'b-', '--as', 'old') == {'added': KINDS}
    assert content(node, 'old') == {('old', key, kind): entry for (bucket, key, kind), entry in before.items()
                                    if key.startswith('b-')}


def test_a_key_that_has_lost_a_part_is_not_absent(cluster):
    node, = started(cluster, 'a')
    send(node, each_kind('b', ''))
    directory = saved(cluster, node)
    node.call('put', 'b', 'siblings', 'other', {'overwrite': True})
    node.call('change', 'b', 'set', 'set', {'remove': ['1-0']})
    changed = content(node)
    assert restored(node, directory) == {'kept': 2, 'unchanged': KINDS - 2} and content(node) == changed


def test_exact_makes_only_the_chosen_keys_as_they_were(cluster):
    node, = started(cluster, 'a')
    send(node, [request for name in ('a-', 'b-', 'c-') for request in each_kind('b', name)])
    before, directory = content(node), saved(cluster, node)
    node.call('drop', 'b', {'prefix': 'b-'})
    send(node, each_kind('b', 'a-', 2) + each_kind('b', 'a-new') + each_kind('b', 'd-'))
    send(node, each_kind('new', ''))
    node.call('put', 'b', 'c-plain', '1', {'overwrite': True, 'ttl_ms': 2 * HOUR_MS})  # the same value
    node.call('register_touch', 'b', 'c-lease', {'ttl_ms': 0})
    changed, earlier = content(node), versions(node)

    words = directory, '--exact', '--bucket', 'b', '--prefix', 'a-'
    assert restored(node, *words, '--plan') == {'replaced': KINDS, 'deleted': KINDS}
    assert content(node) == changed
    assert restored(node, *words) == {'replaced': KINDS, 'deleted': KINDS}
    rest = {'added': KINDS - 2, 'replaced': 2, 'deleted': KINDS, 'unchanged': 2 * KINDS}
    words = directory, '--exact', '--bucket', 'b'
    assert restored(node, *words, '--plan') == restored(node, *words) == rest
    assert content(node, 'b') == before and len(content(node, 'new')) == KINDS
    raised = versions(node)
    assert all(raised[name] >= version for name, version in earlier.items())
    assert restored(node, *words) == {'unchanged': 3 * KINDS}
    assert versions(node) == raised

    assert "no keys in the bucket 'new'" in complaint(node, directory, '--exact', '--bucket', 'new')
    assert len(content(node, 'new')) == KINDS
    assert restored(node, directory, '--exact', '--bucket', 'b', '--as', 'new') == {
        'added': 3 * KINDS, 'deleted': KINDS}
    assert content(node, 'b') == before


def test_exact_spares_a_prefix_of_which_the_backup_has_no_key(cluster):
    node, = started(cluster, 'a')
    send(node, each_kind('b', 'old-'))
    directory = saved(cluster, node)
    send(node, each_kind('b', 'new-'))
    before = content(node)
    assert 'nothing is deleted' in complaint(node, directory, '--exact', '--bucket', 'b', '--prefix', 'new-')
    assert content(node) == before


def test_overwrite_puts_changed_keys_back_and_keeps_new_ones(cluster):
    node, = started(cluster, 'a')
    send(node, each_kind('b', 'a-') + each_kind('b', 'b-') + each_kind('b', 'c-'))
    node.call('register_put', 'b', 'freed', 'old')
    node.call('register_delete', 'b', 'freed')
    before, directory = content(node), saved(cluster, node)
    send(node, each_kind('b', 'a-', 2) + each_kind('b', 'new-') + [('register_put', 'b', 'freed', 'new')])
    for flags in [], ['--registers']:
        tool(node, 'drop', 'b', '--prefix', 'b-', *flags)
    changed = content(node)
    *lines, summary = shoal('--node', node.address, 'restore', directory, '--diff').stdout.splitlines()
    assert f': {KINDS} absent, {KINDS} changed, {KINDS + 1} new, {KINDS} unchanged, ' in summary, summary
    words = {'a-': 'changed', 'b-': 'absent', 'ne': 'new', 'fr': 'new'}
    assert sorted(lines) == sorted(f'{words[key[:2]]:7} "b" "{key}"' + ' (register)' * is_register
                                   for _, key, is_register in before | changed if key[:2] in words)
    assert 'give only one' in complaint(node, directory, '--overwrite', '--exact')
    assert content(node) == changed
    assert restored(node, directory, '--overwrite') == {
        'added': KINDS, 'replaced': KINDS, 'unchanged': KINDS, 'kept': 1}
    assert content(node) == changed | before


def test_a_restore_into_its_own_cluster_leaves_no_record_for_ever(cluster):
    node, = start_with_admin(cluster, 'a', partitions=16, **FAST)
    for ttl_ms in (500 << doubled for doubled in range(7)):  # until the backup is faster
        ends = time.monotonic() + ttl_ms / 1000
        node.call('register_put', 'b', 'session', 'v', {'ttl_ms': ttl_ms})
        node.call('register_put', 'b', 'lasting', 'v')
        directory = saved(cluster, node)
        if time.monotonic() < ends:
            break
    version = versions(node)['b', 'lasting']
    node.call('register_delete', 'b', 'lasting')
    wait_until('both are purged', lambda: metrics(node)['shoal_store_keys'] == 0, 2 * SLOW_S)
    assert restored(node, directory) == {'added': 1, 'expired': 1}
    assert node.call('register_get', 'b', 'lasting')['version'] > version
    node.call('register_delete', 'b', 'lasting')
    wait_until('no record is left', lambda: metrics(node)['shoal_store_keys'] == 0)


def test_a_backup_can_be_listed_read_and_exported_without_a_cluster(cluster):
    def look(*words, code=0):
        done = shoal(*words, '--backup', directory, '--node', node.address)
        assert done.returncode == code, done
        return done.stdout

    node, = started(cluster, 'a')
    send(node, each_kind('b', 'a-') + each_kind('b', 'b-', 2) + each_kind('other', ''))
    directory = saved(cluster, node)
    listings = [('list', 'b'), ('list', 'b', '--registers', '--json'),
                ('list', 'b', '--prefix', 'a-', '--count')]
    live, before = [shoal(*words, '--node', node.address).stdout for words in listings], content(node, 'b')
    node.stop()
    assert [look(*words) for words in listings] == live
    assert look('get', 'b', 'b-plain') == '2' and look('get', 'b', 'a-lease') == '1'
    assert len(json.loads(look('get', 'b', 'a-siblings', code=3))['values']) == 3
    assert json.loads(look('get', 'b', 'a-set'))['type'] == 'set'
    assert look('get', 'b', 'a-', code=1) == ''
    assert 'need --backup' in shoal('get', 'b', 'k', '--at', 1, '--node', node.address).stderr
    new, = started(cluster, 'x')
    assert shoal('import', '-', '--node', new.address, stdin=look('export', 'b')).returncode == 0
    found = content(new)
    for keys in found, before:  # an import begins their lifetime anew
        for name in 'a-map', 'b-map':
            del keys['b', name, False]['key_expires_ms']
    assert found == before


def test_exact_deletes_nothing_that_a_damaged_backup_lacks(cluster):
    node, = started(cluster, 'a')
    send(node, [('put', 'b', f'k{i}', 'a value that gets damaged' if i == 0 else 'v') for i in range(200)])
    node.stop()
    for path in (node.data / 'store').rglob('*'):
        if path.is_file() and (at := path.read_bytes().find(b'gets damaged')) >= 0:
            with open(path, 'r+b') as file:
                file.seek(at)
                file.write(b'G')
    wait_until('it serves', node.start().serves)
    directory = cluster.directory / 'backups'
    assert tool(node, 'backup', directory, code=3)['damaged'] == 1
    new, = started(cluster, 'x', partitions=64)
    send(new, [('put', bucket, key, 'live') for bucket in 'bc' for key in ('k0', 'newer')])
    for flags in [], ['--as', 'c']:
        counts = restored(new, directory, '--exact', '--bucket', 'b', *flags, code=3)
        assert (counts['added'], counts['deleted'], counts['damaged']) == (199, 1, 1), counts
    assert [new.call('get', bucket, 'k0')['values'] for bucket in 'bc'] == [[b'live']] * 2

    whole = content(new)
    for path in sorted(directory.rglob('*.data'))[::4]:
        path.write_bytes(path.read_bytes()[:-3] + b'bad')
    assert 'damaged' in complaint(new, directory, '--exact') and content(new) == whole
    drop(new, 'b')
    assert 0 < restored(new, directory, code=2)['added'] < 199  # the other files are of use


def test_what_has_expired_since_stays_expired(cluster):
    node, = started(cluster, 'a')
    for ttl_ms in (500 << doubled for doubled in range(7)):  # until the backup is faster
        short, ends = {'ttl_ms': ttl_ms}, time.monotonic() + ttl_ms / 1000
        drop(node, 'b')
        send(node, [('put', 'b', 'plain', 'v', short), ('put', 'b', 'half', 'v', short),
                    ('put', 'b', 'half', 'w'), ('change', 'b', 'set', 'set', {'add': ['e']}, short),
                    ('register_put', 'b', 'lock', 'v', short),
                    ('change', 'b', 'map', 'map', {'add': {'n': 1}}, {'key_ttl_ms': ttl_ms})])
        directory, held = saved(cluster, node), versions(node)
        if time.monotonic() < ends:
            break
    wait_until('they expire', lambda: len(content(node)) == 1 and content(node)['b', 'half', False] == {
        'values': [{'value': b'w'}]}, 2 * SLOW_S)
    new, = started(cluster, 'x')
    assert restored(new, directory) == {'added': 1, 'expired': 4} and content(new) == content(node)
    assert new.call('register_put', 'b', 'lock', 'next', {'if_absent': True})['version'] > held['b', 'lock']
    new.call('put', 'b', 'map', 'newer')
    assert restored(new, directory, '--exact') == {'deleted': 2, 'expired': 2, 'unchanged': 1}


def without_repeats(keys):
    """Two nodes that store a plain key at the same moment leave its values twice, as siblings."""
    return {name: entry if name[2] else {**entry, 'values': set(map(repr, entry['values']))}
            for name, entry in keys.items()}


def test_restores_run_beside_each_other_and_beside_an_application(cluster):
    nodes = started(cluster, 'abc')
    send(nodes[0], [request for name in range(100) for request in each_kind('b', f'{name}-')])
    nodes[0].call('change', 'b', 'hot', 'counter', {'add': -10 ** 9})
    before, directory = content(nodes[0]), saved(cluster, nodes[0])
    drop(nodes[0], 'b')
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: restored(node, directory, '--no-route'), nodes))
    assert without_repeats(content(nodes[0])) == without_repeats(before)
    restored(nodes[0], directory, '--exact')
    assert content(nodes[0]) == before

    nodes[0].call('change', 'b', 'hot', 'counter', {'add': 10 ** 9})
    with nodes[1].connect() as client, \
            repeating(lambda: client.call('change', 'b', 'hot', 'counter', {'add': 1}), pace_s=0) as counts:
        wait_until('the application counts', lambda: counts[0] > 10)
        assert restored(nodes[0], directory, '--exact') == {'replaced': 1, 'unchanged': 100 * KINDS}
        since = counts[0]
        wait_until('it goes on', lambda: counts[0] > since + 10)
    added = nodes[0].call('get', 'b', 'hot', {'typed': True, 'r': 'all'})['value'] + 10 ** 9
    assert counts[0] - since <= added <= counts[0] - 10


def test_a_node_dies_during_a_restore_into_two_regions(cluster):
    old, = started(cluster, 'o')
    send(old, [request for name in range(300) for request in each_kind('b', f'{name}-')])
    before, directory = content(old), saved(cluster, old)
    node, victim, _ = started(cluster, 'abc')
    far, = newcomers(cluster, node, 'w', loops=2, region='west')
    command(node, 'region add west --copies 1 w --wait')
    with ThreadPoolExecutor() as pool:
        restoring = pool.submit(restored, node, directory, '--r', 'each_quorum', '--w', 'each_quorum')
        wait_until('it has begun', lambda: victim.status()['keys'] > 100, steady=True)
        victim.kill()
        assert sum(restoring.result().values()) == len(before)
    victim.start()
    wait_whole([node, victim])
    command(node, 'repair --wait')
    assert content(node) == content(far) == before
    assert restored(far, directory, '--exact') == {'unchanged': len(before)}


@pytest.mark.nightly
def test_keys_past_the_size_of_one_request_and_past_the_limits(cluster):
    node, = started(cluster, 'a', value_bytes_max='5 MiB', object_bytes_max='16 MiB')
    send(node, [('put', 'b', 'huge', bytes([i]) * (5 << 20)) for i in range(2)])
    node.call('put', 'b', 'small', 'v')
    before, directory = content(node), saved(cluster, node)
    strict, = started(cluster, 'x')
    assert '"b" "huge": too_large' in complaint(strict, directory)
    assert restored(strict, directory, '--force', '--plan') == {'added': 1, 'unchanged': 1}
    assert restored(strict, directory, '--force') == {'added': 1, 'unchanged': 1}
    assert content(strict) == before
    strict.call('put', 'b', 'huge', 'newer', {'overwrite': True})
    assert restored(strict, directory, '--force') == {'kept': 1, 'unchanged': 1}
    assert restored(strict, directory, '--force', '--exact') == {'replaced': 1, 'unchanged': 1}
    assert content(strict) == before


def test_the_backup_is_chosen_by_time_and_mistakes_are_refused(cluster):
    node, = started(cluster, 'a')
    directory, ends = cluster.directory / 'backups', []
    for value, buckets in ('1', []), ('2', []), ('3', ['other']):
        node.call('put', 'b', 'k', value, {'overwrite': True})
        ends.append(tool(node, 'backup', directory, *buckets)['ended_ms'])
    for number, *flags in ((2,), (2, '--bucket', 'b'), (1, '--at', ends[1] - 1),
                           (2, '--at', '2100-01-01 00:00Z')):
        assert tool(node, 'restore', directory, '--plan', *flags)['backup'] == number
    for words, *flags in (('had ended by', '--at', '1d'), ('--at takes', '--at', 'noon'),
                          ('no backup 4', '--at', 4),
                          ('needs --bucket', '--as', 'c'), ('needs --bucket', '--prefix', 'k'),
                          ('1 to 255', '--bucket', ''), ('is empty', '--bucket', 'b', '--prefix', '')):
        assert words in complaint(node, directory, '--exact', *flags)
    assert node.call('get', 'b', 'k')['values'] == [b'3']


def test_tokens_and_the_key_of_the_files_are_needed(cluster):
    (node,), tokens = start_with_tokens(cluster, 'a')
    with tokens.connect(node, 'app') as app:
        app.call('put', 'carts.a', 'k', 'v')
    key = cluster.directory / 'backup.key'
    key.touch(0o600)
    key.write_text('k' * 43 + '=\n')
    words = cluster.directory / 'backups', '--encryption-key-file', key
    tool(node, 'backup', *words, '--token-file', tokens.file('chief'))
    app = '--token-file', tokens.file('app')
    assert 'encrypted' in complaint(node, words[0], *app)
    assert 'unauthorized' in complaint(node, *words, *app, '--bucket', 'carts.a', '--as', 'secrets')
    assert restored(node, *words, *app, '--exact') == {'unchanged': 1}


def jobs():
    """The variables and the script with which systemd, Kubernetes and Compose take one backup."""
    unit = (DEPLOY / 'shoal-backup.service').read_text()
    yield (dict(pair.split('=', 1) for pair in re.search(r'^Environment=(.*)', unit, re.M)[1].split()),
           '\n'.join(re.findall(r'^ExecStart=/usr/local/bin/(.*)', unit, re.M)))
    cron = next(yaml.safe_load_all((DEPLOY / 'kubernetes/backup.yaml').read_text()))
    container, = cron['spec']['jobTemplate']['spec']['template']['spec']['containers']
    yield {each['name']: each['value'] for each in container['env']}, container['command'][-1]
    service = yaml.safe_load((DEPLOY / 'compose/backup.yaml').read_text())['services']['backup']
    _, loop = service['command'][-1].split('shoal-wait-ready 2>/dev/null\n')  # only the image has that script
    yield ({name: re.sub(r'\$\{\w+:-(.*?)\}', r'\1', text) for name, text in service['environment'].items()},
           'sleep() { exit; }\n' + loop.replace('$$', '$'))


def test_the_shipped_jobs_take_backups_whose_age_is_a_metric(cluster):
    nodes = start_with_admin(cluster, 'ab', partitions=16)
    wait_until('a put', lambda: nodes[0].call('put', 'b', 'k', 'v', {'overwrite': True}))
    assert not any('shoal_backup_age_seconds' in metrics(node) for node in nodes)
    tool(nodes[0], 'backup', cluster.directory / 'mistyped', 'c')
    assert not any('shoal_backup_age_seconds' in metrics(node) for node in nodes)
    directory, begun = cluster.directory / 'backups', time.monotonic()
    for number, (variables, script) in zip(itertools.count(1), jobs()):
        variables = {name: value for name, value in variables.items() if name.startswith('BACKUP_')}
        done = subprocess.run(['sh', '-ec', script], capture_output=True, timeout=TOOL_S, env={
            **environment(), **variables, 'BACKUP_DIR': str(directory), 'SHOAL_NODES': nodes[0].address,
            'PATH': f'{os.path.dirname(SHOAL)}:{os.environ["PATH"]}'})
        assert done.returncode == 0 and not done.stderr, done
        assert len(json.loads(shoal('backups', directory, '--json').stdout)['backups']) == number
    for node in nodes:
        wait_until('the metric', lambda node=node: metrics(node).get('shoal_backup_age_seconds', 1e9) <=
                   time.monotonic() - begun)


def test_the_shipped_jobs_report_a_failed_copy_or_check(cluster):
    def fails(script, variables, words):
        node.stop()
        wait_whole([node.start()])
        done = subprocess.run(['sh', '-ec', script], capture_output=True, text=True, timeout=TOOL_S, env={
            **environment(), **variables, 'BACKUP_DIR': str(directory), 'SHOAL_NODES': node.address,
            'PATH': os.path.dirname(SHOAL)}, executable='/bin/sh')
        assert done.returncode == 2 and words in done.stderr, done
        wait_until('the metric', lambda: 'shoal_backup_failure_age_seconds' in metrics(node))
        assert 'shoal_backup_age_seconds' not in metrics(node)

    node, = start_with_admin(cluster, 'a', partitions=16)
    wait_until('a put', lambda: node.call('put', 'b', 'k', 'v', {'overwrite': True}))
    for number, (variables, script) in enumerate(jobs()):
        variables = {name: value for name, value in variables.items() if name.startswith('BACKUP_')}
        directory = cluster.directory / f'backups{number}'
        fails(script, {**variables, 'BACKUP_COPY': f'rclone:{cluster.directory}/copy'}, 'cannot run rclone')
        path, = directory.glob('data/*.data')
        path.write_bytes(path.read_bytes()[:-3] + b'bad')
        if number == 0:  # the first run has checked, and a day has not passed
            tool(node, 'backup', directory, '--verify-every', '1d')
        fails(script, {**variables, 'BACKUP_VERIFY_EVERY': '0s'}, f'{path} is damaged')
    fails(script, variables, 'the last check')
