# SPDX-License-Identifier: Apache-2.0
"""The dashboard in Chromium. SCREENSHOTS=DIRECTORY saves a picture of each state."""
import json
import random
import re
import shutil

import pytest
from selenium.webdriver import Keys

from harness.admin import ROOT, ask, give_admin_port, start_with_admin, with_admin
from harness.browser import Page
from harness.cluster import Cluster, Node, shoal, wait_until, wait_voting
from harness.faults import Faults

MARKUP = '<img/src>'


def links_in(page: Page, part: str) -> dict[str, str]:
    return dict(page.value(f'[...document.querySelectorAll("{part} a")].map((a) => [a.innerText, a.href])'))


def link_to(*nodes: Node) -> dict[str, str]:
    return {node.name: f'http://127.0.0.1:{node.admin_port}/' for node in nodes}


def looks_old(page: Page) -> bool:
    """Whether the figures are dimmed, and their age is in view even at the end of the page."""
    dimmed, told = page.execute_script('''scrollTo(0, document.body.scrollHeight);
        const { top, height } = document.getElementById('age').getBoundingClientRect();
        scrollTo(0, 0);
        return [getComputedStyle(document.querySelector('main > :last-child')).opacity < 1,
          top >= 0 && height > 0];''')
    assert dimmed == told
    return told


def use_the_keyboard(page):
    assert not looks_old(page)
    page.press(Keys.TAB, Keys.ENTER)
    page.wait_for(':focus', 'Resume')
    assert page.text('#verdict .state') == 'Paused' and page.title.startswith('Paused')
    assert page.text('#age').startswith(f'Paused. The figures below are from {page.text("#updated")}, ')
    assert looks_old(page)
    page.check('paused')
    page.press(Keys.ENTER, Keys.TAB, Keys.ENTER)
    page.wait_for('#verdict .state', 'Healthy')
    assert not looks_old(page)
    page.wait_for('#charts', '1\xa0d ago')
    page.wait_for('#charts', 'cores')
    page.check('day')
    page.press(Keys.ENTER, *[Keys.TAB] * 6)  # past the events, a chart, the table of nodes and its links
    page.wait_for('#charts .chart', '\xa0s ago', lambda: page.press(Keys.LEFT))
    assert 's ago · reads' in page.value('document.activeElement.ariaValueText')
    page.press(Keys.END)


def check_changed_answers(page):
    """Member b sends no figures. Node a has hints, and refills at a known rate. It has run for 5 min.
    Two members have unready indexes. There is a second region."""
    page.execute_script('''window.realJson = Response.prototype.json;
        Response.prototype.json = async function () {
          const answer = await realJson.call(this);
          const { id } = answer.status.members.find(({ name }) => name === 'b');
          answer.cluster.figures = answer.cluster.figures.filter((figures) => figures.id !== id);
          const { id: full } = answer.status.members.find(({ name }) => name === 'c');
          Object.assign(answer.cluster.figures.find((figures) => figures.id === full),
            { indexes_memory_full: 1, uptime_ms: 70000, age_ms: 1000 });
          Object.assign(answer.cluster.levels.find(({ level }) => level === 'one'),
            { reads: 900000, sampled: 90000, stale_after_one: 3 });
          Object.assign(answer.status.repairs,
            { hints_pending: 7, left_out: [{ name: 'b', reason: 'starting' }] });
          answer.status.regions.push({ ...answer.status.regions[0], name: '<img/src>', lag_ms: 80,
            owner_count: 2 });
          Object.assign(answer.status.members.find(({ name }) => name === 'a').repair,
            { behind: 1, left_ms: 79000 });
          Object.assign(answer.cluster.figures.find((figures) => figures.id === answer.status.id),
            { ms: 2000, moved_records: 60, moved_bytes: 4096, indexes_building: 2, uptime_ms: 300000 });
          Object.assign(answer.cluster.recent, { ms: 10010, gets: 0, writes: 0, others: 90, errors: 1 });
          answer.events = Array(20).fill(answer.events[0]);
          return answer;
        };''')
    page.wait_for('#nodes', 'waiting for its figures')
    page.wait_for('#coverage', '2 of 3 nodes, without b')
    page.wait_for('#tiles', 'Requests per second\n0\n0 reads · 0 writes\nErrors per second\n0.1\n')
    assert page.text('#levels-coverage') == (
        'last 5 min · without b · may lack the requests before the start of c (1\xa0min 11\xa0s ago)')
    page.wait_for('#levels', '≤\xa00.003% (3 of 90,000)\tnone of 90,000')
    page.wait_for('#movement', '30 records/s · 2\xa0KiB/s · about 1\xa0min 19\xa0s left')
    page.wait_for('#movement', 'All owners answer')
    page.wait_for('#movement', 'Secondary indexes are being built on a\n')
    page.wait_for('#movement', 'Secondary indexes have no room on c\n')
    page.wait_for('#repairs', 'Hints waiting\n7\n')
    page.wait_for('#repairs-coverage', 'without b (starting)')
    page.wait_for('#regions', f'{MARKUP}\n80\xa0ms lag\nserving · 3 copies · 3 of 3 nodes up')
    page.wait_for('#links', f'{MARKUP} → default\tno figures')
    page.wait_for('#layout', f'5 replicas of each key: 3 in default, 2 in {MARKUP} (3 wanted)')
    page.check('regions')
    page.execute_script('Response.prototype.json = realJson')


def check_fields(node):
    """The node sends each field that the page declares, also those of states that pass quickly."""
    types = (ROOT / 'node/io/admin/dashboard/types.d.ts').read_text().partition('type Tone')[0]
    declared = set(re.findall(r"'(\w+)'", re.sub('`.*`', '', types)))
    node.call('get', 'b', 'k')
    wait_until('all fields are sent',
               lambda: declared <= set(re.findall(r'"(\w+)":', ask(node, '/dashboard.json')[1])))


def test_the_page_follows_a_failure_and_the_recovery(cluster):
    first, wiped, dead = start_with_admin(cluster, 'abc', zones=['east', MARKUP, 'w' * 30],
                                          admin_shows_names='true')
    first.call('put', 'b', 'k', 'v', {'w': 'all'})
    with Page(first) as page:
        page.wait_for('#verdict', 'Healthy')
        page.wait_for('#nodes', MARKUP)
        assert page.value('[...document.querySelectorAll("#ring, #movement, #nodes, #charts")]'
                          '.map(({ id }) => id)') == ['ring', 'movement', 'nodes', 'charts']
        page.wait_for('#ring', 'owns 100% of keys')
        page.wait_for('#tiles', 'estimated\n1\n3 copies')
        assert page.text('#layout') == '1,024 partitions · 3 replicas of each key'
        assert links_in(page, '#nodes') == link_to(wiped, dead)
        keys = f'{MARKUP}\u202e', b'\xff' + b'k' * 200
        for shown in f'b / {MARKUP}\\u{{202e}}', 'b / \\xffkk':
            page.wait_for('#keys', shown, lambda: [first.call('get', 'b', key) for key in keys])
        page.wait_for('#clients', f':{first.client.socket.getsockname()[1]}',
                      lambda: first.call('get', 'b', 'k'))
        page.wait_for('#levels', '\nquorum\t', lambda: first.call('get', 'b', 'k', {'consistency': 'quorum'}))
        page.wait_for('#levels', 'no level: waits for 3\t–\t–\t–\t1 (100%)\tnone of 1')
        use_the_keyboard(page)
        assert sum(each['writes'] for each in json.loads(ask(first, '/dashboard.json')[1])['history']) == 1
        page.check('healthy')
        check_changed_answers(page)
        for part, shown in ('#tiles', ' of them for registers'), ('#levels', '\nregisters\t'):
            page.wait_for(part, shown, lambda: first.call('register_get', 'b', 'r'))

        dead.kill()
        page.wait_for('#verdict', 'c does not answer')
        page.wait_for('#verdict', 'Degraded')
        page.wait_for('#verdict', f'shoal replace c c --node {first.address}')
        page.wait_for('#verdict', 'c stays a member. Too few members are left')
        page.wait_for('#events', 'c went down')
        page.wait_for('#ring', '1,024 with an owner away')
        page.wait_for('#coverage', '2 of 3 nodes, without c')
        first.call('delete', 'b', 'k')
        first.call('weight', {'a': 50})
        page.wait_for('#movement', 'a has 1 deleted or expired key to purge')
        page.wait_for('#movement', 'Member change')
        page.wait_for('#verdict', 'waits for c: ')
        page.wait_for('#events', 'A member change began')
        assert page.value('document.getElementById("verdict").innerText').count('c does not answer') == 1
        check_fields(first)
        page.check('dead')

        wiped.kill()
        wiped.wipe()
        wiped.start()
        page.wait_for('#movement', 'b refills its store')
        page.wait_for('#movement', 'time left')
        page.wait_for('#verdict', 'Alarm')
        page.wait_for('#verdict', 'b does not vote on registers')
        page.wait_for('#ring', '1,024 behind')
        page.check('recovering')

        first.kill()
        page.wait_for('#verdict', 'No data from this node')
        assert page.text('#age').startswith(f'The figures below are old: from {page.text("#updated")}, ')
        assert looks_old(page)
        assert link_to(wiped).items() <= links_in(page, '#verdict').items()
        assert f'shoal status --node {wiped.address}' in page.text('#verdict')
        first.settings['admin_shows_names'] = 'false'
        first.start()
        dead.start()
        page.wait_for('#verdict', 'Healthy')
        page.wait_for('#keys', 'hidden', lambda: first.call('get', 'b', 'k'))
        assert not looks_old(page)
        assert page.value('document.activeElement.role') == 'slider', 'updates took the focus'

        dead.kill()
        shutil.rmtree(dead.data)
        dead.start()
        page.wait_for('#nodes', 'not added')
        page.wait_for('#verdict', 'a new node with its name runs without its data_dir')
        assert 'shoal add' not in page.value('document.getElementById("verdict").innerText')


@pytest.mark.nightly
def test_the_last_five_minutes_count_the_nodes_that_their_heading_says(cluster: Cluster) -> None:
    def wait_for_register_gets(count: int) -> None:
        page.wait_for('#levels', f'\nregisters\t{count} (100%)\t')

    first, other, _ = start_with_admin(cluster, ['a', 'b', 'node-' * 12], zones='abc')
    with Page(first) as page:
        for node in first, other, other:
            node.call('register_get', 'b', 'r')
        wait_for_register_gets(3)
        page.check('long-name')
        other.kill()
        page.wait_for('#levels-coverage', 'without b')
        wait_for_register_gets(1)
        other.start()
        for part in '#levels-coverage', '#charts-coverage':
            page.wait_for(part, 'before the start of b (')
        wait_for_register_gets(1)
        assert 'without' not in page.text('#levels-coverage')


@pytest.mark.nightly
def test_a_dead_nodes_page_links_only_to_checked_addresses(cluster: Cluster) -> None:
    """The members' names and addresses come from other nodes. Here they are changed, and d is away."""
    first, _, third, _ = start_with_admin(cluster, 'abcd')
    with Page(first) as page:
        page.execute_script('''const realJson = Response.prototype.json;
            Response.prototype.json = async function () {
              const answer = await realJson.call(this);
              const [b, c, d] = [...'bcd'].map((name) => answer.status.members.find((m) => m.name === name));
              for (const m of [b, c, d]) Object.assign(m, { state: 'alive', routed_around: m === d });
              Object.assign(b, { address: '<img/src> x' });
              Object.assign(c, { name: '<img/src>' });
              Object.assign(answer.cluster.figures.find(({ id }) => id === b.id) ?? {},
                { admin: '127.0.0.1:1@example.invalid:80' });
              return answer;
            };''')
        page.wait_for('#nodes a', MARKUP)
        first.kill()
        page.wait_for('#verdict', 'No data from this node')
        assert links_in(page, '#verdict') == {MARKUP: f'http://127.0.0.1:{third.admin_port}/'}
        assert f"shoal status --node '{MARKUP} x'" in page.text('#verdict')
        told = page.text('#age')
        wait_until('the age grows', lambda: page.text('#age') != told)
        page.check('outage', expected='ERR_CONNECTION')
        page.execute_script('document.querySelector("#verdict a").click()')
        wait_until('the page of c is open', lambda: page.text('#node').startswith('c · up'))


@pytest.mark.nightly
def test_the_page_tells_of_an_index_that_is_built_and_of_one_without_room(cluster: Cluster) -> None:
    node, = with_admin(cluster, 'a', n_max=2, loops=1, memory_max='24 MiB')
    faults = Faults(node)
    faults.no_nowait = 1
    wait_voting([node.start()])
    for i in range(300):  # Each takes more than 50 kB in the index.
        node.call('put', 'b', f'{i:0500}', json.dumps({'tags': list(range(100))}))
    with Page(node) as page:
        page.wait_for('#layout', '1 replica of each key (2 wanted)')
        faults.read_ms = 2000
        wait_until('the index is declared', lambda: node.call('declare_index', 'b', ['tags[]'])['declared'])
        page.wait_for('#movement', 'Secondary indexes are being built on a\n')
        faults.read_ms = 0
        page.wait_for('#movement', 'Secondary indexes have no room on a\n')
        assert 'being built' not in page.text('#movement')
        page.check('index')
        reload(node, memory_max='200 MiB')
        page.wait_for('#movement', 'Nothing is in progress.')


def reload(node: Node, **settings: str) -> None:
    node.settings.update(settings)
    node.write_config()
    node.call('reload')


def follow_bar(page: Page, node: Node, title: str) -> None:
    """The node copies slowly. The task's bar must match its percentage, grow, and go at the end."""
    def progress() -> float:
        found = page.execute_script('''const task = [...document.querySelectorAll('#movement li')]
              .find((each) => each.innerText.startsWith(arguments[0]));
            const bar = task?.querySelector('.bar');
            return bar && [task.innerText, 100 * bar.firstChild.offsetWidth / bar.offsetWidth];''', title)
        if not found:
            return 0
        percent = float(re.search(r'([\d.]+)%', found[0])[1])
        assert abs(percent - found[1]) < 1, found
        return percent

    first = wait_until(f'"{title}" has begun', progress)
    wait_until('its bar grows', lambda: first + 2 < progress() < 100)
    page.check(title.split()[1].strip(':'))
    reload(node, repair_bytes_per_second='0 B')
    page.wait_for('#movement', 'Nothing is in progress.')


@pytest.mark.nightly
def test_bars_show_the_progress_of_a_refill_and_of_a_move(cluster: Cluster) -> None:
    slow = {'repair_bytes_per_second': '32 KiB'}
    first, wiped, _ = start_with_admin(cluster, 'abc', partitions=64)
    for batch in range(20):
        values = [[f'{batch}/{i}', random.randbytes(2000)] for i in range(100)]
        first.call('put_many', 'b', values, {'w': 'all'})
    with Page(first) as page:
        wiped.kill()
        wiped.wipe()
        wiped.settings.update(slow)
        wiped.start()
        follow_bar(page, wiped, 'b refills its store')

        new = give_admin_port(cluster.add('d', seed=first.settings['seed'], partitions=64, **slow)).start()
        page.wait_for('#nodes', 'not added')
        added = shoal('add', 'd', '--node', first.address)
        assert added.returncode == 0, added
        follow_bar(page, new, 'Member change: new owners fetch their data')
