# SPDX-License-Identifier: Apache-2.0
"""The example in Java, against a throwaway cluster with a gateway, as a user would test it."""
import contextlib
import http.client
import http.server
import os
import subprocess
import threading

import pytest

from harness.cluster import SLOW_S, environment
from harness.gateway import Gateway, Http
from harness.manual import ROOT
from harness.proxy import Proxy

pytestmark = pytest.mark.java

KEY = '/v1/keys/java-carts/ann%20lee'
CART = ROOT / 'proto/client/examples/Cart.java'
APACHE = [f'/usr/share/java/{name}.jar'
          for name in ('httpclient5', 'httpcore5', 'httpcore5-h2', 'slf4j-api', 'slf4j-nop')]


class LosesAnswers(http.server.BaseHTTPRequestHandler):
    """A proxy that loses the answer to the first attempt of each put, after the gateway has stored it."""

    def forward(self):
        body = self.rfile.read(int(self.headers.get('Content-Length', 0)))
        with contextlib.closing(http.client.HTTPConnection('127.0.0.1', self.server.gateway)) as gateway:
            gateway.request(self.command, self.path, body, dict(self.headers))
            answer = gateway.getresponse()
            text = answer.read()
        assert self.path.endswith('?consistency=quorum')
        if self.command == 'PUT':
            self.server.keys.append(self.headers['Idempotency-Key'])
            if self.server.keys.count(self.server.keys[-1]) == 1:
                return
        self.send_response(answer.status)
        self.send_header('Shoal-Context', answer.getheader('Shoal-Context', ''))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = forward


def java(port, *words):
    done = subprocess.run(['java', *map(str, words)], text=True, capture_output=True, timeout=4 * SLOW_S,
                          env={**environment(), 'SHOAL_GATEWAY': f'http://127.0.0.1:{port}'})
    assert (done.returncode, done.stderr) == (0, ''), done
    return done.stdout.splitlines()


@pytest.fixture(scope='module')
def with_apache(tmp_path_factory):
    """Compiles the example so that it sends with Apache HttpClient, and returns the flags for `java`."""
    folder = tmp_path_factory.mktemp('apache')
    before, call, after = CART.read_text().partition('= sendOnce(request)')
    assert call
    (folder / 'Cart.java').write_text(f'{before}= Apache.send(request){after}')
    flags = '-cp', ':'.join([str(folder), *APACHE])
    subprocess.run(['javac', *flags, '-d', folder, folder / 'Cart.java',
                    ROOT / 'tests/cluster/gateway/Apache.java'], check=True, timeout=4 * SLOW_S)
    return flags


@pytest.fixture(params=['jdk', 'apache'])
def cart(request):
    program = [*request.getfixturevalue('with_apache'), 'Cart'] if request.param == 'apache' else [CART]
    return lambda port, *words: java(port, *program, 'ann lee', *words)


@pytest.fixture
def port(tmp_path):
    with subprocess.Popen([f'{os.environ["BUILD"]}/node/io/shoald', '--throwaway', '--port=0', '--until-eof',
                           '--http-port=0'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env={**environment(), 'TMPDIR': str(tmp_path)}) as process:
        process.stdout.readline()
        yield int(process.stdout.readline().rpartition(':')[2])
        process.communicate(timeout=SLOW_S)


def test_the_cart_merges_siblings_repeats_safely_and_stays_writable(port, cart):
    gateway = Http(port)
    for sibling in 'tea:1:1 jam:1:2', 'tea:2:0 milk:1:1':
        gateway(204, 'PUT', f'{KEY}?overwrite=false&consistency=all', sibling)
    with http.server.HTTPServer(('127.0.0.1', 0), LosesAnswers) as proxy:
        proxy.gateway, proxy.keys = port, []
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        shown = cart(proxy.server_port, 'rye "bread": [1]', 3, 'jam', 0)
        proxy.shutdown()
    assert shown == ['milk: 1', 'rye "bread": [1]: 3']
    assert len(proxy.keys) == 4 and len(set(proxy.keys)) == 2
    gateway(200, 'GET', f'{KEY}?consistency=all')  # no siblings are left

    assert 'milk: 150' in cart(port, *(word for count in range(1, 151) for word in ('milk', count)))


@pytest.mark.parametrize('may_apply, status, attempts', [(True, '504', 1), (False, '503', 2)])
def test_apache_repeats_an_increment_only_if_it_has_not_counted(cluster, with_apache, may_apply, status,
                                                                attempts):
    proxy = Proxy(cluster.start('a')[0])
    gateway = Gateway(cluster, [proxy], '--no-route').start()
    proxy.faults['change'] = ['overloaded', 'planted', {'may_apply': may_apply}]
    url = f'http://127.0.0.1:{gateway.port}/v1/counters/hits/k'
    assert java(gateway.port, *with_apache, 'Apache', url) == [status]
    assert len(proxy.heard('change')) == attempts
