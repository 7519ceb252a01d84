# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/site, and uses the site in Chromium. SCREENSHOTS may name a folder for pictures of it."""
import html.parser
import inspect
import os
import re
import subprocess
import typing
import urllib.parse

import pytest

from harness.browser import Browser
from harness.cluster import wait_until
from harness.manual import ROOT, read
from harness.python_client import shoal

pytestmark = pytest.mark.site

HTML, DOCS = ROOT / 'build/site/html', ROOT / 'build/site/docs'
SEARCHES = {
    'compare-and-swap': 'use/registers', 'eventual consistency': 'concepts', 'rebalancing': 'operate/members',
    'decommission': 'operate/members', 'change feed': 'use/following', 'retention': 'operate/backup',
    'backpressure': 'operate/overload', 'pagination': 'use/ranges', 'disaster recovery': 'operate/restore',
    'high availability': 'concepts', 'durability': 'reference/guarantees', 'TTL': 'use/plain-keys',
    'rolling upgrade': 'operate/upgrade', 'vector clock': 'concepts', 'upgrading': 'operate/upgrade',
    'remove a node': 'operate/members', 'TypeScript': '../../proto/client/node/index',
    'secondary index': 'use/indexes', 'auto increment': 'use/recipes', 'count keys': 'reference/tool',
    'list buckets': 'reference/tool', 'queue': 'use/ranges', 'audit log': 'reference/status-and-log',
    'OpenTelemetry': 'use/tracing', 'optimistic locking': 'use/registers', 'conflict resolution': 'concepts',
    'capacity planning': 'operate/sizing', 'sharding': 'concepts',
    'atomic update two keys': 'use/transactions', 'transaction': 'use/transactions',
    'exactly once': 'use/transactions', 'idempotency key': 'use/transactions', 'outbox': 'use/recipes',
    'schema migration': 'use/recipes', 'count': 'use/indexes', 'change email': 'use/transactions',
    # These come from the contents of DynamoDB's, Redis's and etcd's manuals.
    'condition expression': 'use/coming-from', 'atomic counter': 'use/data-types',
    'batch write': 'use/batches', 'time to live': 'use/plain-keys', 'global tables': 'use/coming-from',
    'point-in-time recovery': 'operate/restore', 'read consistency': 'use/quorums',
    'error handling': 'use/clients', 'data modeling': 'use/choosing', 'large items': 'use/coming-from',
    'many-to-many relationships': 'use/indexes', 'change data capture': 'use/following',
    'pipelining': 'use/batches', 'pub/sub': 'use/coming-from', 'keyspace notifications': 'use/following',
    'distributed lock': 'use/registers', 'key eviction': 'use/coming-from', 'bulk loading': 'use/files',
    'client-side caching': 'use/following', 'leaderboard': 'use/indexes',
    'leader election': 'use/registers', 'lease': 'use/coming-from', 'service discovery': 'use/feeds',
    'get keys by prefix': 'use/ranges', 'role-based access control': 'operate/security',
    'defragmentation': 'use/coming-from', 'ACID': 'use/transactions', 'isolation level': 'use/transactions',
    'unique constraint': 'use/transactions', 'hot key': 'use/transactions', 'upsert': 'use/coming-from',
    'encryption at rest': 'operate/security', 'connection pooling': 'use/clients',
    'exponential backoff': 'use/clients', 'time series': 'use/ranges', 'job queue': 'use/recipes',
    'watch a key': 'use/waiting', 'hardware': 'operate/sizing', 'multi-tenancy': 'operate/tenants',
    'race condition': 'use/registers', 'lost update': 'use/registers', 'read-modify-write': 'use/registers',
    'multi-key': 'use/transactions', 'prevent overselling': 'use/transactions', 'webhook': 'use/recipes',
    'two-phase commit': 'use/transactions', 'dead letter queue': 'use/recipes', 'foreign key': 'use/indexes',
    'GDPR': 'operate/erasing', 'rollback': 'use/transactions', 'saga': 'use/transactions',
    'soft delete': 'use/coming-from', 'rename a key': 'use/coming-from'}
RESULTS = "[...document.querySelectorAll('.md-search-result__item > a:first-child')].map((a) => a.pathname)"
DRAWN = "document.querySelectorAll('.diagram > svg:has(.node, .actor)').length"
# The whole query arrives at once, so that no result belongs to a part of it.
PASTE = '''const box = document.querySelector('.md-search__input');
    box.focus(); box.value = arguments[0]; box.dispatchEvent(new KeyboardEvent('keyup'));'''
# The id of each call in Python's reference, with the names in its tables.
OPTIONS = '''Object.fromEntries([...document.querySelectorAll('.doc-function')].map((call) => [
    call.querySelector('.doc-heading').id,
    [...call.querySelectorAll('td:first-child > code')].map((name) => name.textContent)]))'''
# Takes a screenshot of a picture, and tells the brightness of its top edge, from 0 to 1, and the contrast
# within each of its labels, as WCAG defines it. An image counts as one label.
MEASURE = '''const [picture, png, done] = arguments;
    const image = new Image();
    image.onload = () => {
      const canvas = new OffscreenCanvas(image.width, image.height)
        .getContext('2d', { willReadFrequently: true });
      canvas.drawImage(image, 0, 0);
      const whole = picture.getBoundingClientRect();
      const shades = ({ x, y, width, height }) => {
        const { data } = canvas.getImageData(x - whole.x, y - whole.y, Math.ceil(width), Math.ceil(height));
        const linear = (i) => (data[i] / 255) ** 2.2;
        return Float64Array.from({ length: data.length / 4 },
          (_, i) => 0.2126 * linear(4 * i) + 0.7152 * linear(4 * i + 1) + 0.0722 * linear(4 * i + 2)).sort();
      };
      const labels = [...picture.querySelectorAll('text, span')].filter((label) => label.textContent.trim());
      done([shades({ x: whole.x + 20, y: whole.y + 2, width: 1, height: 1 })[0],
        (labels.length ? labels : [picture]).map((label) => {
          const sorted = shades(label.getBoundingClientRect());
          return [label.textContent, (sorted.at(-1) + 0.05) / (sorted[0] + 0.05)];
        })]);
    };
    image.src = `data:image/png;base64,${png}`;'''


class Document(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.ids, self.links = {''}, set()
        self.feed(path.read_text())

    def handle_starttag(self, tag, attributes):
        self.ids.update(value for name, value in attributes if name == 'id')
        self.links.update((tag, value) for name, value in attributes if name in ('href', 'src'))


@pytest.fixture(scope='module')
def site():
    with subprocess.Popen([ROOT / 'deploy/site', '0'], stdout=subprocess.PIPE, text=True) as server:
        try:
            said = ''
            while not (found := re.search(r'The manual is at (\S+)', said)):
                assert (line := server.stdout.readline()), said
                said += line
            yield found[1]
        finally:
            server.terminate()


@pytest.fixture(scope='module')
def chromium(site):
    with Browser(site) as opened:
        opened.set_window_size(1400, 1100)
        yield opened


@pytest.fixture
def browser(chromium, request):
    yield chromium
    if directory := os.environ.get('SCREENSHOTS'):
        chromium.save_screenshot(f'{directory}/{request.node.name.replace("/", "-")}.png')
    assert not chromium.get_log('browser')  # A request to another host would have failed, and be here.


def search(browser, words):
    browser.execute_script(PASTE, '')
    wait_until('the search is ready', lambda: 'Type to start' in browser.value(
        "document.querySelector('.md-search-result__meta').textContent"))
    browser.execute_script(PASTE, words)
    return wait_until('there are results', lambda: browser.value(RESULTS))


def pages_with(pattern):
    """Maps their addresses to their Markdown."""
    return {str(page.relative_to(DOCS)).replace('README', 'index').replace('.md', '.html'): text
            for page in sorted(DOCS.rglob('*.md')) if re.search(pattern, text := page.read_text())}


@pytest.mark.parametrize('words', SEARCHES)
def test_a_search_has_the_right_page_among_its_first_three(browser, words):
    found = search(browser, words)
    assert os.path.normpath(f'/deploy/manual/{SEARCHES[words]}.html') in found[:3], found


@pytest.mark.parametrize('words, last', [
    ('Merkle', '/repair/index.html'), ('changelog', '/deploy/CHANGELOG.html'),
    ('Paxos', '/node/REGISTERS.html')])
def test_the_pages_for_users_rank_above_the_design_pages_and_the_changelog(browser, words, last):
    def has_loaded():  # The list grows as the reader scrolls.
        browser.execute_script("document.querySelector('.md-search__scrollwrap').scrollBy(0, 10000)")
        return last in browser.value(RESULTS)

    search(browser, words)
    wait_until(f'{last} is found', has_loaded)
    for_users = [bool(re.match(r'/(index|python/|deploy/(manual|kubernetes)/|proto/client/.*index)', page))
                 for page in browser.value(RESULTS)]
    assert for_users[0] and for_users == sorted(for_users, reverse=True), browser.value(RESULTS)


def test_the_copy_button_takes_the_commands_without_prompts_and_output(site, browser):
    browser.execute_cdp_cmd('Browser.grantPermissions', {'permissions': ['clipboardReadWrite']})
    pages = pages_with('```console')
    assert 'deploy/manual/tutorial.html' in pages
    for page, text in pages.items():
        browser.get(site + page)
        sessions = re.findall(r'```console\n(.*?)```', text, re.S)
        blocks = browser.find_elements('css selector', 'pre:has(.gp)')
        for session, block in zip(sessions, blocks, strict=True):
            browser.execute_script("arguments[0].scrollIntoView({ block: 'center' })", block)
            button, = wait_until('it has its button', lambda: block.find_elements('tag name', 'button'))
            button.click()
            copied = browser.execute_async_script('navigator.clipboard.readText().then(arguments[0])')
            commands = re.findall(r'^ *\$ ((?:.*\\\n)*.*)', session, re.M)
            assert re.findall('.+', copied) == '\n'.join(commands).splitlines(), page


def test_each_call_of_python_shows_all_its_options(site, browser):
    checked = set()
    for name in sorted(name for name in shoal.__all__ if (HTML / f'python/{name}.html').exists()):
        browser.get(f'{site}python/{name}.html')
        shown = {anchor.rpartition('.')[2]: names for anchor, names in browser.value(OPTIONS).items()}
        for call, function in inspect.getmembers(getattr(shoal, name), inspect.isfunction):
            if not call.startswith('_') and (rest := inspect.getfullargspec(function).varkw):
                hint = function.__annotations__[rest]
                hint = eval(hint, function.__globals__) if isinstance(hint, str) else hint
                options, = typing.get_args(hint)
                assert all(shown[call].count(it) == 1 for it in options.__annotations__), (name, call, shown)
                checked.add(f'{name}.{call}')
    assert {'Client.put', 'AsyncClient.bucket', 'Bucket.scan', 'AsyncBucketRegisters.add'} <= checked


def test_all_links_resolve_and_no_page_loads_from_another_host(site):
    documents = {str(path): Document(path) for path in HTML.rglob('*.html')}
    assert len(documents) > 100
    broken = []
    for page, document in documents.items():
        for tag, link in document.links:
            url = urllib.parse.urlsplit(urllib.parse.urljoin(urllib.parse.quote(page), link))
            path, anchor = urllib.parse.unquote(url.path), urllib.parse.unquote(url.fragment)
            path += 'index.html' * path.endswith('/')
            if url.scheme or url.netloc:
                good = tag == 'a' or url.scheme == 'data'
            elif path in documents:
                good = anchor in documents[path].ids
            else:
                good = path.startswith(str(HTML)) and os.path.isfile(path)
            if not good:
                broken.append(f'{page}: {link}')
    assert not broken, '\n'.join(broken[:50])


def test_all_diagrams_and_charts_are_drawn_and_readable_in_the_readers_theme(site, browser):
    pages = pages_with(r'```mermaid|\.svg\)')
    assert pages['index.html'].count('```mermaid') == read('README.md').count('```mermaid') > 0
    for page, text in pages.items():
        browser.get(site + page)
        wait_until(f'{page} has its diagrams', lambda: browser.value(DRAWN) == text.count('```mermaid'))
        pictures = browser.value("[...document.querySelectorAll('.diagram > svg, article img[src$=svg]')]")
        assert pictures, page
        for scheme in 'light', 'dark':
            browser.prefer(scheme)
            wait_until(f'the page is {scheme}', lambda: (scheme == 'dark') == browser.value(
                'parseInt(getComputedStyle(document.body).backgroundColor.slice(4)) < 128'))
            for picture in pictures:
                browser.execute_script("arguments[0].scrollIntoView({ block: 'center' })", picture)
                edge, labels = browser.execute_async_script(MEASURE, picture, picture.screenshot_as_base64)
                assert edge < 0.1 if scheme == 'dark' else edge > 0.7, (page, scheme)
                assert not [label for label, contrast in labels if contrast < 4.5], (page, scheme, labels)
    browser.refresh()
    assert browser.value('document.body.dataset.mdColorScheme') == 'slate'
    browser.prefer('light')


@pytest.mark.parametrize('page, selector, words', [
    ('python/Client.html', 'article', 'notfound_ok'),
    ('python/Client.html', 'article', 'SHOAL_NODES'),  # The constructor is inherited.
    ('typescript/classes/index.Client.html', '.col-content', 'PutOptions'),
    ('typescript/index.html', '#tsd-toolbar-links', 'Manual'),
    ('deploy/manual/operate/production.html', 'article li pre', 'shoald --make-key'),
    ('deploy/manual/reference/guarantees.html', 'ol[start="13"]', 'linearizable'),
    ('proto/client/shoal.h.html', 'pre', '#include <stdint.h>')])
def test_a_page_shows_its_source(site, browser, page, selector, words):
    browser.get(site + page)
    browser.wait_for(selector, words)
