# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/site, and uses the site in Chromium. SCREENSHOTS may name a folder for pictures of it."""
import html.parser
import os
import re
import subprocess
import urllib.parse

import pytest

from harness.browser import Browser
from harness.cluster import wait_until
from harness.manual import ROOT, read

pytestmark = pytest.mark.site

HTML = ROOT / 'build/site/html'
SEARCHES = {
    'compare-and-swap': 'use/registers', 'eventual consistency': 'concepts', 'rebalancing': 'operate/members',
    'decommission': 'operate/members', 'change feed': 'use/following', 'retention': 'operate/backup',
    'backpressure': 'operate/overload', 'pagination': 'use/ranges', 'disaster recovery': 'operate/restore',
    'high availability': 'concepts', 'durability': 'reference/guarantees', 'TTL': 'use/plain-keys',
    'rolling upgrade': 'operate/upgrade', 'vector clock': 'concepts', 'upgrading': 'operate/upgrade',
    'remove a node': 'operate/members', 'TypeScript': '../../proto/client/node/index'}
RESULTS = "[...document.querySelectorAll('.md-search-result__item > a:first-child')].map((a) => a.pathname)"
# The whole query arrives at once, so that no result belongs to a part of it.
PASTE = '''const box = document.querySelector('.md-search__input');
    box.focus(); box.value = arguments[0]; box.dispatchEvent(new KeyboardEvent('keyup'));'''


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


@pytest.mark.parametrize('words', SEARCHES)
def test_a_search_has_the_right_page_among_its_first_three(browser, words):
    browser.execute_script(PASTE, '')
    wait_until('the search is ready', lambda: 'Type to start' in browser.value(
        "document.querySelector('.md-search-result__meta').textContent"))
    browser.execute_script(PASTE, words)
    found = wait_until('there are results', lambda: browser.value(RESULTS))
    assert os.path.normpath(f'/deploy/manual/{SEARCHES[words]}.html') in found[:3], found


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


def test_all_diagrams_are_drawn(site, browser):
    docs = HTML.with_name('docs')
    counts = {str(page.relative_to(docs)): count for page in docs.rglob('*.md')
              if (count := page.read_text().count('```mermaid'))}
    assert counts['README.md'] == read('README.md').count('```mermaid')
    drawn = "document.querySelectorAll('.diagram > svg:has(.node, .actor)').length"
    for page in sorted(counts, reverse=True):
        browser.get(site + page.replace('README', 'index').replace('.md', '.html'))
        wait_until(f'{page} has its diagrams', lambda: browser.value(drawn) == counts[page])
    browser.wait_for('.diagram', 'stands in')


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
