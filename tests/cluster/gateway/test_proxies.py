# SPDX-License-Identifier: Apache-2.0
"""Two gateways behind nginx and HAProxy: with the configurations of the manual, and with the proxies'
default settings and compression."""
import contextlib
import gzip
import os
import pathlib
import re
import shutil
import socket
import subprocess

from harness.cluster import free_port, not_installed, wait_until, wait_voting
from harness.gateway import Gateway, Http, uuid7
from harness.redis_port import Connection

MANUAL = pathlib.Path(__file__).parents[3] / 'deploy/manual/operate/gateway.md'
NGINX_MAIN = """daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http { access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
       uwsgi_temp_path uwsgi; scgi_temp_path scgi; %s }"""
BARE = {
    'nginx': """upstream shoal { server 10.0.0.11:7480; server 10.0.0.12:7480; }
        server { listen 127.0.0.1:8080; gzip on; gzip_types *; location / { proxy_pass http://shoal; } }""",
    'haproxy': """listen shoal
        mode http
        bind 127.0.0.1:8080
        compression algo gzip
        server one 10.0.0.11:7480
        server two 10.0.0.12:7480
    """}


class ProxiedHttp(Http):
    """A proxy adds and changes headers, so its answers are not compared with the OpenAPI file."""
    check = staticmethod(lambda *_: None)


@contextlib.contextmanager
def proxy(cluster, name, configuration, *flags):
    """Yields the gateways, and the proxy's ports for HTTP and Redis."""
    program = shutil.which(name, path=os.environ['PATH'] + ':/usr/sbin')
    if not program:
        raise not_installed(f'needs {name}')
    nodes, gateways, ports = cluster.start('a'), [], {}
    wait_voting(nodes)
    for host in '10.0.0.11', '10.0.0.12':
        ports[f'{host}:7479'] = redis = free_port()
        gateways.append(Gateway(cluster, nodes, '--redis', f'127.0.0.1:{redis}', *flags).start())
        ports[f'{host}:7480'] = gateways[-1].port
        configuration = configuration.replace(f'{host}:7479 check port 7480',
                                              f'{host}:7479 check port {gateways[-1].port}')
    ports |= {'127.0.0.1:8080': free_port(), '127.0.0.1:6379': free_port()}
    configuration = re.sub(r'[\d.]+:\d+', lambda found: f'127.0.0.1:{ports[found[0]]}', configuration)
    path = cluster.directory / 'proxy.conf'
    path.write_text(NGINX_MAIN % configuration if name == 'nginx' else configuration.rstrip() + '\n')
    words = {'nginx': ['-e', 'stderr', '-p', cluster.directory, '-c'],
             'haproxy': ['-q', '-db', '-n', 100, '-f']}[name]
    port = ports['127.0.0.1:8080']
    with subprocess.Popen([program, *map(str, words), path], stdin=subprocess.DEVNULL) as process:
        try:
            wait_until('it listens', lambda: socket.create_connection(('127.0.0.1', port)).close() or 1)
            yield gateways, port, ports['127.0.0.1:6379']
        finally:
            process.kill()


def check_requests(http):
    for cart in 'ann', 'bob', 'cy':  # two answers with long headers would make nginx drop both gateways
        articles = [{'name': f'sku-{i:06}', 'amount': 1} for i in range(100)]
        http(200, 'POST', f'/v1/maps/carts/{cart}', {'add': articles})
        seen = http(200, 'GET', f'/v1/keys/carts/{cart}?explain=true').headers['Shoal-Context']
        assert seen == 'too-large' and 'JSON' in http(400, 'DELETE', f'/v1/keys/carts/{cart}',
                                                      Shoal_Context=seen).json['message']
        http(204, 'DELETE', f'/v1/keys/carts/{cart}')
        assert http(200, 'GET', f'/v1/maps/carts/{cart}').json['fields'] == []
    http(204, 'PUT', '/v1/keys/b/a//b%2Fc', bytes(1 << 20), Idempotency_Key=uuid7())
    assert http(200, 'GET', '/v1/scan/b').json['entries'] == [{'key': 'a//b/c'}]
    lease = http(200, 'POST', '/v1/locks/jobs/report?ttl_ms=600000').json['lease']
    http(200, 'POST', f'/v1/locks/jobs/report?lease={lease}&ttl_ms=600000')
    http(204, 'DELETE', f'/v1/locks/jobs/report?lease={lease}')


def check_defaults(cluster, name, *flags):
    with proxy(cluster, name, BARE[name], *flags) as (_, port, _):
        http, path = ProxiedHttp(port), '/v1/registers/sessions/ann'
        check_requests(http)
        http(204, 'PUT', path, 'old ' * 100)
        read = http(200, 'GET', path, Accept_Encoding='gzip')
        assert gzip.decompress(read.body) == b'old ' * 100 and read.headers['ETag'].startswith('W/'), read
        http(204, 'PUT', path, 'new', If_Match=read.headers['ETag'], Idempotency_Key=uuid7())
        http(412, 'PUT', path, 'newer', If_Match=read.headers['ETag'])


def check_manual(cluster, name):
    configuration, = re.findall(rf'```{name}\n(.*?)```', MANUAL.read_text(), re.S)
    with proxy(cluster, name, configuration) as (gateways, port, redis_port):
        http = ProxiedHttp(port)
        check_requests(http)
        http(200, 'POST', '/v1/batch/large', {'put': [{'key': key, 'value': 'v' * 900_000} for key in 'abc']})
        http(421, 'GET', '/v1/keys/b/k', Host='rebound.example')
        gateways[0].stop()
        for count in range(1, 5):
            added = http(200, 'POST', '/v1/registers/ids/n', {'add': 1}, Idempotency_Key=uuid7())
            assert added.json['count'] == str(count)
            assert name == 'nginx' or Connection(redis_port)('incr', 'n') == count


def test_nginx_works_with_its_defaults_and_compression(cluster):
    check_defaults(cluster, 'nginx', '--hosts', 'shoal')


def test_haproxy_works_with_its_defaults_and_compression(cluster):
    check_defaults(cluster, 'haproxy')


def test_nginx_works_as_the_manual_configures_it(cluster):
    check_manual(cluster, 'nginx')


def test_haproxy_works_as_the_manual_configures_it(cluster):
    check_manual(cluster, 'haproxy')
