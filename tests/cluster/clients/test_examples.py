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
RECIPES, TRANSACTIONS = 'deploy/manual/use/recipes.md', 'deploy/manual/use/transactions.md'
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
    for page in 'README.md', TUTORIAL, RECIPES, TRANSACTIONS, 'proto/client/node/README.md':
        assert counts[page], f'no example of {page} was run'


def test_wrong_output_is_noticed():
    assert matches_exactly('map of ...\n...\nend\n', 'map of 2\n  a\n  b\nend\n')
    assert not matches_exactly('2\n', '3\n') and not matches_exactly('', 'a warning\n')
    assert matches_loosely('node2   b  dead  181 us\n...\n', 'first\n  node5 c dead 1.2 ms\n')
    assert not matches_loosely('node2  b  dead\n', 'node2  b  alive\n')


RECIPES_IN_CONFLICT = """
import contextlib
from concurrent.futures import ThreadPoolExecutor
from baskets import add, carts, products
from locks import db, publish, sql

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
assert sql.execute('SELECT text FROM report').fetchall() == [('newer',)]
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

# `at_each_step` interrupts the work before its first call, then before its second, and so on.
AT_EACH_STEP = INTERRUPTING + """
def at_each_step(prepare, action, work, check):
    for step in itertools.count():
        prepare()
        happened = interrupted(step, action, work)
        check(happened)
        if not happened:
            assert step >= 2, step
            return

def refused(call, *arguments):
    try:
        call(*arguments)
    except ValueError:
        return True
"""

INTERRUPTED_TRANSFERS = AT_EACH_STEP + """
from bank import accounts, balances, transfer, transfers

def prepare():
    accounts.put_many({'ann': {'balance': 100}, 'bob': {'balance': 0}})
    transfers.delete_many(['mine', 'other'])

def pay():
    transfer('mine', 'ann', 'bob', 60)

for action, other in (die, 0), (pay, 0), (lambda: transfer('other', 'ann', 'bob', 7), 7):
    def check(happened):
        assert sum(balances('ann', 'bob')) == 100
        pay()
        assert balances('ann', 'bob') == [40 - other * happened, 60 + other * happened]
    at_each_step(prepare, action, pay, check)
for payee, amount in ('bob', 50), ('bob', -1), ('nobody', 1), ('ann', 1):
    assert refused(transfer, 'moves nothing', 'ann', payee, amount)
assert balances('ann', 'bob') == [40, 60]
"""

INTERRUPTED_ADDRESSES = AT_EACH_STEP + """
from address import change_email, emails, members
from signup import sign_up

def prepare():
    members.delete_many(['u1', 'u2'])
    emails.delete_many([entry.key for entry in emails.scan()])
    assert [sign_up('u1', 'old'), sign_up('u1', 'old')] == ['signed up', 'signed up before']

def check(happened):
    assert ({entry.key.decode(): entry.value for entry in emails.scan(values=True)} ==
            {entry.value['email']: entry.key.decode() for entry in members.scan(values=True)})
    assert len(list(emails.scan())) == len(list(members.scan()))

for action in (die, lambda: sign_up('u2', 'new'), lambda: change_email('u1', 'other'),
               lambda: change_email('u1', 'new')):
    at_each_step(prepare, action, lambda: refused(change_email, 'u1', 'New'), check)
"""

REPEATED_ORDERS = AT_EACH_STEP + """
from concurrent.futures import ThreadPoolExecutor
from orders import place_order, stock

stock.put('jam', 3)
with ThreadPoolExecutor(4) as pool:
    answers = list(pool.map(lambda number: place_order(f'o{number // 2}', {'jam': 1}), range(10)))
assert answers[::2] == answers[1::2] and answers.count('ordered') == 6, answers
assert refused(place_order, 'order 17', {'jam': 1}) and refused(place_order, 'negative', {'jam': -1})
assert stock.get('jam').value == 0 and place_order('new', {'bread': 1, 'tea': 1}) == 'too little tea'
"""

SOLD_OUT = """
from concurrent.futures import ThreadPoolExecutor
from sale import buy, events, inventory, purchases

inventory.put('hat', 10)
with ThreadPoolExecutor(8) as pool:
    answers = list(pool.map(lambda number: buy(f'hat {number // 2}', 'eve', 'hat'), range(40)))
assert answers[::2] == answers[1::2] and answers.count('bought') == 20, answers
assert inventory.get('hat').value == 0 and buy('no hat', 'eve', 'misspelt') == 'sold out'
assert len(list(purchases.scan(prefix='hat'))) == len(list(events.scan(prefix='hat'))) == 10
"""

LOST_LOCK = INTERRUPTING + """
from fenced import db, publish, reports

for step in 0, 1:
    db.registers.delete('locks', 'report')
    with contextlib.suppress(shoal.LockLost), db.lock('locks', 'report', ttl_ms=600_000) as lock:
        assert interrupted(step, lambda: db.registers.touch('locks', 'report', ttl_ms=600_000),
                           lambda: publish(lock, f'renewed {step}'))
        assert interrupted(step, lambda: db.registers.put('locks', 'report', 'the next holder'),
                           lambda: publish(lock, 'too late'))
    assert reports.get('daily').value == f'renewed {step}'
"""

INTERRUPTED_WORKER = AT_EACH_STEP + """
import worker
from worker import buy, outbox, points

mails, sales = [], itertools.count()
worker.send_mail = lambda key, user: mails.append(key)

def prepare():
    mails.clear()
    points.delete('eve')
    for price in 1, 10:
        buy(f'to eve {next(sales)}', 'eve', price)

def work():
    worker.work(wait_ms=0)

def check(happened):
    work()
    assert points.get('eve').value == 11 and not list(outbox.scan())
    assert len(set(mails)) == 2 and (happened or len(mails) == 2), mails

for action in die, work:
    at_each_step(prepare, action, work, check)
"""

INTERRUPTED_BACKFILL = AT_EACH_STEP + """
import migration
from migration import backfill, change, customers, load

def prepare():
    migration.WRITE_NEW_FORM = False
    change('eve', lambda _: {'address': {'city': 'Kiev'}})
    assert customers.get('eve').value == {'city': 'Kiev'}
    migration.WRITE_NEW_FORM = True

def move():
    change('eve', lambda customer: {**customer, 'address': {'city': 'Bern'}})

for action, result in ((die, {'address': {'city': 'Kiev'}}), (move, {'address': {'city': 'Bern'}}),
                       (lambda: customers.delete('eve'), None)):
    def check(happened):
        expected = result if happened else {'address': {'city': 'Kiev'}}
        assert load('eve') == expected
        backfill()
        assert backfill() == 0 and customers.get('eve').value == expected
    at_each_step(prepare, action, backfill, check)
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
    reader.program('alone.py', cart.replace("'baskets',", "'baskets', consistency='any',"))


def test_the_recipes_sync_the_plain_writes_that_registers_rely_on(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    for name, heading in {'index': '## An index kept by hand', 'checkout': '### Checking out',
                          'table': '## A table that is replaced every night'}.items():
        reader.program(f'{name}.py', snippet(RECIPES, 'python', heading))
    reader.program('synced.py', SYNCED_STEPS)


def test_the_transactions_stay_right_if_a_client_dies_or_is_overtaken_at_any_step(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    for name, heading in {'signup': 'a unique name', 'orders': 'an idempotency key',
                          'address': 'change an email address', 'bank': 'between two accounts',
                          'fenced': '## A write that is fenced by a lock'}.items():
        reader.program(f'{name}.py', snippet(TRANSACTIONS, 'python', heading))
    for program in INTERRUPTED_TRANSFERS, INTERRUPTED_ADDRESSES, REPEATED_ORDERS, LOST_LOCK:
        reader.program('interrupted.py', program)


def test_the_flash_sale_sells_each_item_once(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    reader.program('sale.py', snippet(RECIPES, 'python', '## A flash sale'))
    reader.program('sold_out.py', SOLD_OUT)


def test_the_outbox_and_the_backfill_stay_right_if_they_die_or_are_overtaken_at_any_step(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    reader.program('worker.py', snippet(RECIPES, 'python', '## An outbox and its worker'))
    reader.program('migration.py', snippet(RECIPES, 'python', 'the form of stored values'))
    for program in INTERRUPTED_WORKER, INTERRUPTED_BACKFILL:
        reader.program('interrupted.py', program)


def test_the_index_and_the_nightly_table_stay_right_if_a_writer_dies_or_is_overtaken(cluster):
    node, = cluster.start('a', partitions=16)
    reader = LocalReader(cluster.directory, node.address)
    reader.program('index.py', snippet(RECIPES, 'python', '## An index kept by hand'))
    reader.program('table.py', snippet(RECIPES, 'python', '## A table that is replaced every night'))
    reader.program('interrupted_index.py', INTERRUPTED_INDEX)
    reader.program('interrupted_table.py', INTERRUPTED_TABLE)
