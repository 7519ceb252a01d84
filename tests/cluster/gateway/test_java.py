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
from harness.gateway import Http
from harness.manual import ROOT

pytestmark = pytest.mark.java

KEY = '/v1/keys/java-carts/ann%20lee'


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


def cart(port, *words):
    done = subprocess.run(['java', 'Cart.java', 'ann lee', *map(str, words)], text=True, capture_output=True,
                          cwd=ROOT / 'proto/client/examples', timeout=4 * SLOW_S,
                          env={**environment(), 'SHOAL_GATEWAY': f'http://127.0.0.1:{port}'})
    assert (done.returncode, done.stderr) == (0, ''), done
    return done.stdout.splitlines()


@pytest.fixture
def port(tmp_path):
    with subprocess.Popen([f'{os.environ["BUILD"]}/node/io/shoald', '--throwaway', '--port=0', '--until-eof',
                           '--http-port=0'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env={**environment(), 'TMPDIR': str(tmp_path)}) as process:
        process.stdout.readline()
        yield int(process.stdout.readline().rpartition(':')[2])
        process.communicate(timeout=SLOW_S)


def test_the_cart_merges_siblings_repeats_safely_and_stays_writable(port):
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
