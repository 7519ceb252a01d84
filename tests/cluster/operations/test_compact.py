# SPDX-License-Identifier: Apache-2.0
"""`shoal compact` on real nodes. The judge is a search through every byte of every file."""
import re
import socket

import pytest

from harness.changes import command, newcomers
from harness.cluster import Refused, shoal, wait_until, wait_voting, wait_whole
from harness.compression import document, put_documents, ratio, wait_compressed
from harness.loops import wait_current
from harness.manual import read
from harness.purging import FAST, restart, wait_purged
from harness.soak_faults import in_bursts

ERASING = 'deploy/manual/operate/erasing.md'
SECRET = b'PRIVATE-TO-ACME'


def holders(nodes):
    def holds(path):
        try:
            return SECRET in path.read_bytes()
        except (FileNotFoundError, IsADirectoryError):
            return False
    return [path for node in nodes for path in node.data.rglob('*') if holds(path)]


def send(node, requests):
    answers = list(in_bursts(node, requests))
    assert all(isinstance(answer, dict) for answer in answers), answers
    return answers


def put_secrets(node, keys, **options):
    send(node, [('put', 'b', key, SECRET * 700, options) for key in keys])


@pytest.mark.nightly
@pytest.mark.parametrize('loops', [1, 2])
def test_no_file_keeps_a_deleted_or_replaced_value(cluster, loops):
    nodes = first, *_, last = cluster.start('abcd', segment_bytes='1 MiB', loops=loops)
    keys = [str(number) for number in range(600)]  # enough to leave secrets in spare files
    put_secrets(first, keys, w=3)
    first.call('register_put', 'b', 'register', SECRET)
    last.stop()  # it misses the deletes, and the others keep hints for it
    put_secrets(first, ['hinted'], w=3)
    send(first, [('delete', 'b', key) for key in ['hinted', *keys[100:]]])
    send(first, [('put', 'b', key, b'public', {'overwrite': True}) for key in keys[:100]])
    first.call('register_put', 'b', 'register', b'public')
    if loops == 1:
        assert 'node d is down' in command(first, 'compact', code=2)
    last.start()
    assert holders(nodes)
    told = command(first, 'compact --wait')
    assert not holders(nodes)
    assert 'rewriting the files' in told and 'tombstones still hold the names' in told
    assert command(first, 'compact status --json')['state'] == 'done'
    for node in nodes:
        node.kill()
    wait_whole([node.start() for node in nodes])
    answers = send(first, [('get', 'b', key, {'r': 3}) for key in keys])
    assert [answer['values'] for answer in answers] == [[b'public']] * 100 + [[]] * 500


def test_an_owner_that_missed_a_delete_and_got_no_hint_loses_the_value(cluster):
    nodes = first, _, last = cluster.start('abc', segment_bytes='1 MiB', loops=1)
    keys = [str(number) for number in range(10)]
    put_secrets(first, keys, w=3)
    last.stop()
    send(first, [('delete', 'b', key) for key in keys])
    # Tombstones alone would be repaired at once, whether or not the run waits for that.
    send(first, [('put', 'b', key, bytes(3000)) for key in keys[1:]])
    last.settings['repair_bytes_per_second'] = '16 KiB'  # slower than the rewriting
    last.start()
    command(first, 'compact --wait')
    assert not holders(nodes)


def test_expired_values_are_erased(cluster):
    nodes = first, *_ = cluster.start('abc', segment_bytes='1 MiB', purge_delay='2 s', loops=1)
    put_secrets(first, ['plain'], w=3, ttl_ms=100)
    put_secrets(first, ['lww'], w=3, ttl_ms=100, lww=True)
    put_secrets(first, ['siblings'], w=3, ttl_ms=100)
    send(first, [('put', 'b', 'siblings', b'public', {'w': 3})])
    first.call('register_put', 'b', 'register', SECRET, {'ttl_ms': 100})
    command(first, 'set add b set PRIVATE-TO-ACME --key-ttl-ms 100')
    wait_until('the last one has expired', lambda: first.status()['purge']['waiting'] >= 3)
    assert holders(nodes)
    command(first, 'compact --wait')
    assert not holders(nodes)
    assert first.call('get', 'b', 'siblings')['values'] == [b'public']


@pytest.mark.nightly
def test_dictionaries_are_replaced(cluster):
    nodes = first, *_ = cluster.start('abc', compression='true', loops=1, segment_bytes='1 MiB')
    keys = [f'acme{number}' for number in range(1200)]
    send(first, [('put', 'orders', key, SECRET + document(number), {'w': 3})
                 for number, key in enumerate(keys)])
    put_documents(first, 1200)
    wait_compressed(nodes)
    assert any(path.suffix == '.dict' for path in holders(nodes))
    send(first, [('delete', 'orders', key) for key in keys])
    command(first, 'compact --wait')
    assert not holders(nodes)
    assert first.call('get', 'orders', '7', {'r': 3})['values'] == [document(7)]
    first.stop()
    first.settings['compression'] = 'false'
    first.start()
    wait_whole(nodes)
    command(first, 'compact --wait')
    assert not list(first.data.rglob('*.dict')) and ratio(first) == 1


def test_an_old_store_makes_it_fail(cluster):
    first, second = cluster.start('ab', segment_bytes='1 MiB', loops=2)
    assert 'has not led a shoal compact' in command(first, 'compact status', code=2)
    (second.data / 'store/loop1/aside.7').mkdir()
    assert 'node b keeps an old store in store/loop1/aside.7' in command(first, 'compact', code=2)
    assert 'keeps an old store' in command(first, 'compact status', code=2)
    (second.data / 'store/loop1/aside.7').rmdir()
    put_secrets(first, ['soon'], ttl_ms=30000)  # the run has to wait for this one
    assert 'the nodes go on by themselves' in command(first, 'compact')
    second.kill()
    second.start()
    assert 'node b has restarted' in command(first, 'compact status --wait', code=2)


def test_removed_elements_fields_and_registers_are_erased(cluster):
    nodes = first, _, last = cluster.start('abc', segment_bytes='1 MiB', purge_delay='1 s', loops=1)
    secret = SECRET.decode()
    for line in (f'set add b set public {secret}', f'set add b gone {secret}', 'map set b map kept public',
                 f'map set b map {secret} {secret}', f'map set b map replaced {secret}',
                 f'set add b set {secret}-brief --ttl-ms 1',
                 f'map set b map brief {secret} --ttl-ms 1'):
        command(first, f'{line} --w 3')
    first.call('register_put', 'b', 'register', SECRET)
    last.stop()
    for line in (f'set remove b set {secret}', 'del b gone', f'map remove b map {secret}',
                 'map set b map replaced public'):
        command(first, line)
    first.call('register_delete', 'b', 'register')
    last.start()
    assert holders(nodes)
    command(first, 'compact --wait')
    assert not holders(nodes)
    assert command(first, 'set get b set').split() == ['public']


def test_values_that_lost_by_their_timestamps_are_erased(cluster):
    nodes = first, second = cluster.start('ab', segment_bytes='1 MiB', loops=2, **FAST)
    alone = {'w': 1, 'pw': 0, 'r': 1, 'pr': 0}
    second.stop()
    put_secrets(first, ['deleted', 'replaced'], lww=True, w=1, pw=0)
    first.call('put', 'b', 'sibling', b'without lww', {'w': 1, 'pw': 0})
    command(first, f'map set b map field {SECRET.decode()} --w 1 --pw 0')
    first.stop()
    second.start()
    put = 'put b replaced public --lww --consistency any'.split()
    wait_until('it serves alone', lambda: shoal(*put, '--node', second.address).returncode == 0)
    for key in 'deleted', 'sibling':
        second.call('delete', 'b', key, {'lww': True, **alone})
    command(second, 'map set b map field public --w 1 --pw 0')
    first.start()
    wait_whole(nodes)

    def values(key):
        return first.call('get', 'b', key, {'r': 2, 'lww': False})['values']
    assert len(values('replaced')) == 2 and len(values('deleted')) == 1
    told = command(first, 'compact --wait', code=3)
    assert 'hidden values that a reader may still get, in 2 replicas' in told
    assert not holders(nodes)
    assert [values(key) for key in ('deleted', 'replaced', 'sibling')] == [[], [b'public'], [b'without lww']]
    assert 'public' in command(first, 'map get b map')


def test_a_late_attempt_of_a_replaced_put_is_reported_and_never_wins(cluster):
    nodes = first, second = cluster.start('ab', segment_bytes='1 MiB', purge_delay='1 h', loops=1)
    alone = {'w': 1, 'pw': 0}
    attempt = {'lww': True, 'request_id': b'0123456789abcdef', **alone}
    second.stop()
    # The two attempts replace different values, so the nodes do not take them for one write.
    first.call('put', 'b', 'k', b'oldest', {'lww': True, **alone})
    first.call('put', 'b', 'k', SECRET, {'retry': True, **attempt})
    first.call('put', 'b', 'k', b'without lww', {'overwrite': True, 'r': 1, 'pr': 0, **alone})
    first.stop()
    second.start()
    wait_until('it serves alone', lambda: shoal(
        *'put b other public --consistency any --node'.split(), second.address).returncode == 0)
    second.call('put', 'b', 'k', SECRET, attempt)
    first.start()
    wait_whole(nodes)

    def values(lww):
        return sorted(first.call('get', 'b', 'k', {'r': 2, 'lww': lww})['values'])
    assert 'hidden values that a reader may still get' in command(first, 'compact --wait', code=3)
    for node in nodes:
        assert 'compact-keeps-hidden-value bucket="b" key="k"' in node.log()
    assert values(lww=False) == [SECRET, b'without lww'] and values(lww=True) == [b'without lww']

    # A purge forgets the request id, which alone says that this attempt was replaced.
    wait_current(nodes)
    assert all(node.status()['purge']['waiting_strip'] == 1 for node in nodes)
    for node in nodes:
        node.settings.update(FAST)
    restart(nodes, nodes)
    wait_purged(nodes, 0)
    assert values(lww=True) == values(lww=False) == [b'without lww']
    command(first, 'compact --wait')
    assert not holders(nodes)


def test_the_recipe_leaves_nothing_of_a_customer(cluster):
    nodes = first, *_ = cluster.start('abc', segment_bytes='1 MiB', loops=2, **FAST)
    name = SECRET.decode()  # of the bucket, and in every key and value
    for line in ('put {0} {0}/plain {0}', 'put {0} {0}/lww {0} --lww', 'set add {0} {0}/set {0}',
                 'map set {0} {0}/map {0} {0}', 'map add {0} {0}/sums {0} 5', 'counter add {0} {0}/count 1',
                 'put {0} {0}/brief {0} --ttl-ms 3600000', 'scan {0}'):
        command(first, line.format(name))
    send(first, [('put', 'other', str(number), b'public') for number in range(40)])  # no store gets empty
    first.call('register_put', name, f'{name}/register', SECRET)
    first.stop()  # it writes a checkpoint, with the sorted index
    wait_whole([first.start(), *nodes[1:]])
    assert any(path.suffix == '.index' for path in holders(nodes))
    assert '--registers drops them' in command(first, f'drop {name}')
    command(first, f'drop {name} --registers')

    def is_done():
        done = shoal('compact', '--wait', '--node', first.address)
        return done.returncode == 0 and 'tombstones' not in str(done.stdout)
    wait_until('the command names nothing that is left', is_done)
    assert not holders(nodes)


@pytest.mark.nightly
def test_a_write_that_outlives_its_drop_is_found_as_the_manual_says(cluster):
    nodes = first, *_ = cluster.start('abc', segment_bytes='1 MiB', loops=1)
    page, = re.findall(r'## Writes during the delete.*?```sh\n(.*?)```', read(ERASING), re.S)

    def erase():
        command(first, 'drop orders --prefix acme/ --registers')
        command(first, 'drop orders --prefix acme/')

    def left():
        command(first, 'compact --wait')
        return [command(first, line.removeprefix('shoal ')).split() for line in page.splitlines()]
    context = first.call('put', 'orders', 'acme/plain', SECRET)['context']
    version = first.call('register_put', 'orders', 'acme/register', SECRET)['version']
    erase()
    first.call('put', 'orders', 'acme/plain', SECRET, {'context': context})
    with pytest.raises(Refused) as refusal:
        first.call('register_put', 'orders', 'acme/register', SECRET, {'if_match': version})
    assert refusal.value.code == 'conflict'
    first.call('register_put', 'orders', 'acme/again', SECRET)
    assert left() == [['acme/plain'], ['acme/again']] and holders(nodes)
    erase()
    assert left() == [[], []] and not holders(nodes)


def test_a_removed_node_erases_its_files(cluster):
    first, hindered, last = cluster.start('abc', segment_bytes='1 MiB', loops=2, n_max=1)
    with socket.socket() as closed:  # It is bound, but does not listen.
        closed.bind(('127.0.0.1', 0))
        newcomers(cluster, first, 'd', n_max=1, loops=1, advertise_client='%s:%d' % closed.getsockname())
        command(first, 'add d --wait')
        assert 'disk of d, which cannot be reached' in command(first, 'remove d --wait', code=3)
    put_secrets(first, [str(number) for number in range(900)])
    command(first, 'scan b --limit 1')
    assert holders([last]) and last.status()['erasure'] is None
    assert command(first, 'remove c --wait --json')['not_erased'] == {}
    last.kill()
    assert not holders([last]) and holders([first]) and holders([hindered])
    (hindered.data / 'store/loop1/aside.7').mkdir()
    told = command(first, 'remove b --wait', code=3)
    assert 'partly done' in told and 'disk of b, which keeps an old store in store/loop1/aside.7' in told


def test_a_hold_makes_it_fail(cluster):
    node, = cluster.start('a', segment_bytes='1 MiB', purge_delay='1 s', loops=1)
    command(node, 'hold 1h')
    command(node, 'set add b set PRIVATE-TO-ACME --key-ttl-ms 1')  # only a purge removes it
    assert 'on hold' in command(node, 'compact --seconds 10', code=2)
    command(node, 'hold 0')
    command(node, 'compact --wait')
    assert not holders([node])


def test_a_removed_counter_is_reported_until_it_is_erased(cluster):
    nodes = first, *_ = cluster.start('abc', segment_bytes='1 MiB', purge_delay='1 h', loops=2)
    secret = SECRET.decode()
    # Beside this field, the bytes that a purge saves would not be worth a write.
    for line in (f'map set b map large {"x" * 50000}', 'map add b map kept 7', f'map add b map {secret} 5',
                 f'map remove b map {secret}'):
        command(first, f'{line} --w 3')
    assert 'partly done' in command(first, 'compact --wait', code=3)
    assert all(each['kept_counters'] for each in command(first, 'compact status --json', code=3)['members'])
    wait_current([first])
    assert holders(nodes) and first.status()['purge']['waiting_strip'] == 1
    before = command(first, 'map get b map')
    for node in nodes:
        node.stop()
        node.settings.update(FAST)
    wait_whole([node.start() for node in nodes])
    wait_until('the counter is erased',
               lambda: shoal('compact', '--wait', '--node', first.address).returncode == 0)
    assert not holders(nodes)
    assert command(first, 'map get b map') == before


def test_status_shows_the_latest_run_of_the_given_nodes(cluster):
    first, second = cluster.start('ab', segment_bytes='1 MiB', loops=1)
    command(first, 'compact --wait')
    command(second, 'hold 1h')
    command(second, 'compact', code=2)
    for one, other in (first, second), (second, first):
        assert 'on hold' in command(one, f'compact status --node {other.address}', code=2)
    second.kill()
    assert 'may have led' in command(first, f'compact status --node {second.address}', code=2)


def test_no_file_keeps_the_terms_of_an_erased_value(cluster):
    node, = nodes = cluster.start('a', segment_bytes='1 MiB', loops=2, **FAST)

    def change(method, answer, field):
        wait_until(f'{method} is done', lambda: node.call(method, 'b', [field])[answer])

    def entries():
        query = {'query': '{"order_by": "owner", "at_least": ""}'}
        return [entry['key'] for entry in node.call('scan', 'b', query)['entries']]

    def save_terms():
        """A clean stop saves the indexes that were built since the last checkpoint."""
        entries()
        wait_until('no index is being built', lambda: all(
            index['state'] == 'ready' for index in node.call('indexes', 'b')['indexes']))
        node.stop()
        wait_voting([node.start()])
        assert any(path.suffix == '.index' for path in holders(nodes))

    value = b'{"owner": "%s", "tags": ["%s"]}' % (SECRET, SECRET)
    keys = [str(number) for number in range(40)]
    send(node, [('put', 'b', key, value) for key in keys])
    node.call('register_put', 'b', 'register', value)
    change('declare_index', 'declared', 'owner')
    change('declare_index', 'declared', 'tags[]')
    save_terms()
    change('drop_index', 'dropped', 'tags[]')
    send(node, [('delete', 'b', key) for key in keys[1:]])
    node.call('put', 'b', keys[0], b'{"owner": "public"}', {'overwrite': True})
    node.call('register_delete', 'b', 'register')
    # A purge removes this key without knowing its name, so only the sweep can find its terms.
    node.call('put', 'b', 'brief', value, {'ttl_ms': 1})
    command(node, 'compact --wait')
    assert not holders(nodes)
    node.kill()
    wait_voting([node.start()])
    assert entries() == [b'0']
