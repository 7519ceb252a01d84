# SPDX-License-Identifier: Apache-2.0
"""The dashboard in Chromium. SCREENSHOTS=DIRECTORY saves a picture of each state."""
import json
import re
import shutil

from selenium.webdriver import Keys

from harness.admin import ROOT, ask, start_with_admin
from harness.browser import Page
from harness.cluster import wait_until

MARKUP = '<img/src>'


def use_the_keyboard(page):
    page.press(Keys.TAB, Keys.ENTER)
    page.wait_for(':focus', 'Resume')
    page.press(Keys.ENTER, Keys.TAB, Keys.ENTER)
    page.wait_for('#charts', '1\xa0d ago')
    page.wait_for('#charts', 'cores')
    page.check('day')
    page.press(Keys.ENTER, *[Keys.TAB] * 6)  # past the events, a chart, the table of nodes and its links
    page.wait_for('#charts .chart', '\xa0s ago', lambda: page.press(Keys.LEFT))
    assert 's ago · reads' in page.value('document.activeElement.ariaValueText')
    page.press(Keys.END)


def check_changed_answers(page):
    """Member b sends no figures. Node a has hints, and refills at a known rate.
    Two members have unready indexes. There is a second region."""
    page.execute_script('''window.realJson = Response.prototype.json;
        Response.prototype.json = async function () {
          const answer = await realJson.call(this);
          const { id } = answer.status.members.find(({ name }) => name === 'b');
          answer.cluster.figures = answer.cluster.figures.filter((figures) => figures.id !== id);
          const { id: full } = answer.status.members.find(({ name }) => name === 'c');
          Object.assign(answer.cluster.figures.find((figures) => figures.id === full),
            { indexes_memory_full: 1 });
          Object.assign(answer.cluster.levels.find(({ level }) => level === 'one'),
            { reads: 900000, sampled: 90000, stale_after_one: 3 });
          Object.assign(answer.status.repairs,
            { hints_pending: 7, left_out: [{ name: 'b', reason: 'starting' }] });
          answer.status.regions.push({ ...answer.status.regions[0], name: '<img/src>', lag_ms: 80 });
          Object.assign(answer.status.members.find(({ name }) => name === 'a').repair,
            { behind: 1, left_ms: 79000 });
          Object.assign(answer.cluster.figures.find((figures) => figures.id === answer.status.id),
            { ms: 2000, moved_records: 60, moved_bytes: 4096, indexes_building: 2 });
          Object.assign(answer.cluster.recent, { ms: 10010, gets: 0, writes: 0, others: 90, errors: 1 });
          answer.events = Array(20).fill(answer.events[0]);
          return answer;
        };''')
    page.wait_for('#nodes', 'waiting for its figures')
    page.wait_for('#coverage', '2 of 3 nodes, without b')
    page.wait_for('#tiles', 'Requests per second\n0\n0 reads · 0 writes\nErrors per second\n0.1\n')
    page.wait_for('#levels-coverage', 'without b')
    page.wait_for('#levels', '≤\xa00.003% (3 of 90,000)\tnone of 90,000')
    page.wait_for('#movement', '30 records/s · 2\xa0KiB/s · about 1\xa0min 19\xa0s left')
    page.wait_for('#movement', 'All owners answer')
    page.wait_for('#movement', 'Secondary indexes are being built on a\n')
    page.wait_for('#movement', 'Secondary indexes have no room on c\n')
    page.wait_for('#repairs', 'Hints waiting\n7\n')
    page.wait_for('#repairs-coverage', 'without b (starting)')
    page.wait_for('#regions', f'{MARKUP}\n80\xa0ms lag\nserving · 3 copies · 3 of 3 nodes up')
    page.wait_for('#links', f'{MARKUP} → default\tno figures')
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
        assert set(page.value('[...document.querySelectorAll("#nodes a")].map((a) => a.href)')) == {
            f'http://127.0.0.1:{node.admin_port}/' for node in (wiped, dead)}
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
        first.settings['admin_shows_names'] = 'false'
        first.start()
        dead.start()
        page.wait_for('#verdict', 'Healthy')
        page.wait_for('#keys', 'hidden', lambda: first.call('get', 'b', 'k'))
        assert page.value('document.activeElement.role') == 'slider', 'updates took the focus'

        dead.kill()
        shutil.rmtree(dead.data)
        dead.start()
        page.wait_for('#nodes', 'not added')
        page.wait_for('#verdict', 'a new node with its name runs without its data_dir')
        assert 'shoal add' not in page.value('document.getElementById("verdict").innerText')
