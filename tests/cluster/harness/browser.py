# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium, which may reach nothing but 127.0.0.1, and a node's dashboard in it."""
import os
import shutil

from selenium import webdriver
from selenium.webdriver import ActionChains
from selenium.webdriver.chrome.service import Service

from harness.cluster import wait_until

VIEWS = (1200, 'light'), (340, 'dark')
CUT_EVENTS = '''[...document.querySelectorAll('#events li > *')].filter((text) => {
    const { top, bottom } = text.getBoundingClientRect();
    const edge = text.closest('ul').getBoundingClientRect().bottom;
    return top < edge - 1 && bottom > edge + 1;
  }).map((text) => text.innerText)'''

# Scrolls each table to its end. The first cell of each row must stay, and leave room for the others.
HIDDEN_CELLS = '''[...document.querySelectorAll(':is(#nodes, #links, #levels) tr')].filter((row) => {
    const card = row.closest('.card');
    const before = row.firstChild.getBoundingClientRect().left;
    card.scrollLeft = card.scrollWidth;
    const { left, right } = row.firstChild.getBoundingClientRect();
    card.scrollLeft = 0;
    return Math.abs(left - before) > 1 || right > 0.6 * innerWidth;
  }).map((row) => row.innerText)'''


class Browser(webdriver.Chrome):
    def __init__(self, url):
        options = webdriver.ChromeOptions()
        for flag in ('--headless', '--disable-gpu', '--disable-dev-shm-usage', '--disable-component-update',
                     '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-sync',
                     '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
                     *['--no-sandbox'] * (os.geteuid() == 0)):
            options.add_argument(flag)
        options.ignore_local_proxy_environment_variables()
        super().__init__(service=Service(shutil.which('chromedriver')), options=options)
        self.get(url)

    def value(self, expression):
        return self.execute_script(f'return {expression}')

    def wait_for(self, selector, words, meanwhile=lambda: None):
        script = '''const [selector, words, done] = arguments;
            setTimeout(() => done(document.querySelector(selector)?.innerText.includes(words)), 200);'''
        wait_until(f'{selector} shows {words}',
                   lambda: [meanwhile()] and self.execute_async_script(script, selector, words))

    def text(self, selector):
        return self.execute_script('return document.querySelector(arguments[0]).innerText', selector)

    def press(self, *keys):
        ActionChains(self).send_keys(*keys).perform()

    def resize(self, width, height):
        self.execute_cdp_cmd('Emulation.setDeviceMetricsOverride',
                             {'width': width, 'height': height, 'deviceScaleFactor': 1, 'mobile': True})

    def prefer(self, scheme):
        self.execute_cdp_cmd('Emulation.setEmulatedMedia',
                             {'features': [{'name': 'prefers-color-scheme', 'value': scheme}]})


class Page(Browser):
    def __init__(self, node):
        super().__init__(f'http://127.0.0.1:{node.admin_port}/')

    def check(self, state, expected=None):
        """The log may have only errors with the words in `expected`."""
        for width, scheme in VIEWS:
            self.resize(width, 700)
            self.prefer(scheme)
            assert self.value('document.documentElement.scrollWidth') == width
            red = self.value('parseInt(getComputedStyle(document.body).backgroundColor.slice(4))')
            assert (red < 128) == (scheme == 'dark')
            assert not self.value(CUT_EVENTS)
            assert not self.value(HIDDEN_CELLS)
            if directory := os.environ.get('SCREENSHOTS'):
                self.resize(width, self.value('document.body.scrollHeight'))
                self.save_screenshot(f'{directory}/{state}-{scheme}.png')
        assert not self.value('/undefined|NaN|null|∞/.exec(document.body.innerText)')
        assert not self.value('document.images.length')
        errors = self.get_log('browser')  # also each external resource, which the page's policy forbids
        assert all(expected and expected in error['message'] for error in errors), errors
