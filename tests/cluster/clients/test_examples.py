# SPDX-License-Identifier: Apache-2.0
"""The examples of the README, the tutorial and the client pages work when a reader follows them in
order, on the one cluster that `deploy/cluster up` starts.

The tutorial's commands for Compose are replaced as its own table says; test_compose.py runs them as
printed. harness/reader.py says how to write an example."""
import re

from harness.checkout import make_checkout
from harness.cluster import free_block
from harness.manual import CONTENTS, links, read, snippet
from harness.reader import ALIAS, CLIENT, TUTORIAL, Reader, matches_exactly, matches_loosely

PORT = free_block(207)
RECIPES = 'deploy/manual/use/recipes.md'
# Other tests run these, with the tokens, files and servers that they need.
TESTED_ELSEWHERE = {f'deploy/manual/use/{name}.md' for name in ('http', 'redis', 'files', 'moving-in')}


def reading_order():
    """The README, and then the pages for users as the contents list them."""
    listed = [path for page in CONTENTS for path, _ in links(page)
              if re.match(r'deploy/manual/(tutorial|use/)|proto/client/.*README', path)]
    return ['README.md', *(page for page in dict.fromkeys(listed) if page not in TESTED_ELSEWHERE)]


def moved(text):
    """Replaces the default ports, at which a developer's own cluster may be running."""
    return re.sub(r'\b7[456]\d\d\b', lambda found: str(int(found[0]) - 7400 + PORT), text)


class LocalReader(Reader):
    """Has no Docker, and types the examples into a checkout whose cluster has ports of its own."""

    def __init__(self, directory, nodes=None):
        super().__init__(directory, {
            **make_checkout(directory), 'CLUSTER_PORT': str(PORT), 'PYTHONPATH': str(CLIENT / 'python'),
            'SHOAL_NODES': nodes or moved('127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403')})
        (directory / 'node_modules').mkdir()
        (directory / 'node_modules/shoal-client').symlink_to(CLIENT / 'node')

    def adapt(self, text):
        for with_docker, without in re.findall(r'^\| `(.*)` \| `(.*)` \|$', read(TUTORIAL), re.M):
            text = text.replace(with_docker, without)
        return moved(re.sub(r'^## Split the network\n.*?(?=^## )', '', text, flags=re.M | re.S))


def test_the_examples_work_in_reading_order_on_one_cluster(cluster):
    reader = LocalReader(cluster.directory)
    try:
        for command in 'docker compose up --build -d', ALIAS:
            assert command in read('README.md')
            reader.must(reader.adapt(command))
        counts = {page: reader.follow(page) for page in reading_order()}
    finally:
        reader.must('deploy/cluster destroy')
    for page in 'README.md', TUTORIAL, RECIPES, 'proto/client/node/README.md':
        assert counts[page], f'no example of {page} was run'


def test_wrong_output_is_noticed():
    assert matches_exactly('map of ...\n...\nend\n', 'map of 2\n  a\n  b\nend\n')
    assert not matches_exactly('2\n', '3\n') and not matches_exactly('', 'a warning\n')
    assert matches_loosely('node2   b  dead  181 us\n...\n', 'first\n  node5 c dead 1.2 ms\n')
    assert not matches_loosely('node2  b  dead\n', 'node2  b  alive\n')


INTERRUPTED_TRANSFERS = """
import contextlib, itertools, types
import bank

real = bank.accounts

def before_write(number, action):
    writes = itertools.count()
    def modify(*arguments):
        if next(writes) == number:
            action()
        return real.modify(*arguments)
    bank.accounts = types.SimpleNamespace(get=real.get, modify=modify)

def die():
    raise InterruptedError

def expect(paid):
    ann, bob = real.get('ann').value, real.get('bob').value
    assert (ann['balance'], bob['balance'], ann['notes']) == (100 - paid, paid, []), (ann, bob)

for step in range(3):
    paid = real.get('bob').value['balance']
    before_write(step, die)
    with contextlib.suppress(InterruptedError):
        bank.transfer(f'dies {step}', 'ann', 'bob', 1)
    bank.finish('ann')
    expect(paid + (step > 0))
    bank.transfer(f'dies {step}', 'ann', 'bob', 1)
    expect(paid + 1)
    before_write(step, lambda: bank.transfer(f'overtakes {step}', 'ann', 'bob', 2))
    bank.transfer(f'pauses {step}', 'ann', 'bob', 4)
    expect(paid + 7)
for payee, amount in ('bob', 50), ('bob', -1), ('nobody', 1), ('ann', 1):
    with contextlib.suppress(ValueError):
        bank.transfer('moves nothing', 'ann', payee, amount)
    expect(51)
"""

RECIPES_IN_CONFLICT = """
import contextlib
from concurrent.futures import ThreadPoolExecutor
from baskets import add, carts, products
from locks import db, publish, reports

with ThreadPoolExecutor(3) as pool:
    list(pool.map(add, ['eve'] * 3, ['jam', 'milk', 'milk']))
ordered = carts.read('eve')
assert ordered.value == {b'jam': 1, b'milk': 2}
add('eve', 'milk')
carts.delete('eve', context=ordered.context)
assert products('eve') == {b'milk': 1}, 'the checkout took more or less than it saw'
with db.lock('locks', 'report') as lock:
    publish('newer', lock.token)
with contextlib.suppress(RuntimeError):
    publish('of an earlier holder', lock.token - 1)
assert reports.get('daily').value['text'] == 'newer'
"""

# `interrupted` runs the action just before the call with that number among the calls of the work.
INTERRUPTING = """
import contextlib, itertools, shoal

coming, run = [], shoal.Client._run  # what happens before each of the next calls

def run_after_action(*arguments):
    if coming:
        coming.pop(0)()
    return run(*arguments)

shoal.Client._run = run_after_action

def interrupted(number, action, work):
    coming[:] = [lambda: None] * number + [action]
    with contextlib.suppress(InterruptedError, RuntimeError):
        work()
    happened, coming[:] = not coming, []
    return happened

def die():
    raise InterruptedError
"""

INTERRUPTED_INDEX = INTERRUPTING + """
from index import living_in, save, users

def overtake():
    save('eve', {'city': 'Bern'})
    save('eve', {'city': 'Kiev'})

for user, action in itertools.product([{'city': 'Bern'}, None], [die, overtake]):
    for step in itertools.count():
        save('eve', {'city': 'Kiev'})
        happened = interrupted(step, action, lambda: save('eve', user))
        city = (users.get('eve').value or {}).get('city')
        assert all(living_in(each) == ['eve'] * (each == city) for each in ('Bern', 'Kiev')), step
        if not happened:
            break
    assert step >= 3
"""

INTERRUPTED_TABLE = INTERRUPTING + """
from table import price, replace

def load(night):
    replace({'tea': night, 'jam': night})

for action in die, lambda: load('other'):
    for step in itertools.count():
        load('old')
        happened = interrupted(step, action, lambda: load('new'))
        assert price('tea') == price('jam') != None, step
        if not happened:
            break
    assert step >= 5 and price('tea') == b'new'
read = []
interrupted(1, lambda: [load('next'), load('last')], lambda: read.append(price('tea')))
assert read == [b'last'], read

import table
def overtaken():
    load('second')
    yield 'tea', 'first'
def lists():
    return sum(any(True for _ in table.db.list(name, consistency='quorum')) for name in names)
names, put_many = set(), table.db.put_many
for dies in False, True:
    def put_and_end(name, rows, **options):
        names.add(name)
        put_many(name, rows, **options)
        if dies and not isinstance(rows, dict):
            raise RuntimeError('killed')
    table.db.put_many = put_and_end
    try:
        replace(overtaken())
    except RuntimeError:
        assert price('tea') == b'second' and (dies or lists() == 1)
    load('third'), load('fourth')
    assert lists() == 2, dies
"""

SYNCED_STEPS = """
import checkout, index, table
from shoal._request import Request

synced, written = [], Request.written

def note_syncs(request, answer):
    synced.append(answer['acks']['durable'])
    return written(request, answer)

checkout.db.change_map('baskets', 'eve', add={'tea': 1})
Request.written = note_syncs
index.save('eve', {'city': 'Bern'})
table.replace({'tea': '1', 'jam': '2'})
checkout.check_out('eve', 'order 3')
assert synced == [1] * 4, synced
"""


def test_the_recipes_hold_in_conflicts_and_on_a_lone_node(cluster):
    node, *others = cluster.start('abc')
    reader = LocalReader(cluster.directory, node.address)
    for name, heading in {'locks': '## Locks', 'rates': '## Rate limits', 'baskets': '## A cart'}.items():
        reader.program(f'{name}.py', snippet(RECIPES, 'python', heading))
    reader.program('conflict.py', RECIPES_IN_CONFLICT)
    assert node.call('get', 'rates', 'ann', {'typed': True})['expires_ms']
    for other in others:
        other.kill()
    cart = snippet(RECIPES, 'python', '## A cart').replace('ann', 'joe')
    reader.program('alone.py', cart.replace("'quorum'", "'any'"))


def test_the_recipes_sync_the_plain_writes_that_registers_rely_on(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    for name, heading in {'index': '## An index kept by hand', 'checkout': '### Checking out',
                          'table': '## A table that is replaced every night'}.items():
        reader.program(f'{name}.py', snippet(RECIPES, 'python', heading))
    reader.program('synced.py', SYNCED_STEPS)


def test_a_transfer_counts_once_if_its_client_dies_or_is_overtaken_at_any_step(cluster):
    node, = cluster.start('a')
    reader = LocalReader(cluster.directory, node.address)
    reader.program('bank.py', snippet(RECIPES, 'python', '## A transfer between two accounts'))
    reader.program('interrupted.py', INTERRUPTED_TRANSFERS)


def test_the_index_and_the_nightly_table_stay_right_if_a_writer_dies_or_is_overtaken(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    reader.program('index.py', snippet(RECIPES, 'python', '## An index kept by hand'))
    reader.program('table.py', snippet(RECIPES, 'python', '## A table that is replaced every night'))
    reader.program('interrupted_index.py', INTERRUPTED_INDEX)
    reader.program('interrupted_table.py', INTERRUPTED_TABLE)
