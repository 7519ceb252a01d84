# SPDX-License-Identifier: Apache-2.0
"""`shoald --throwaway`, and what the Python and Node.js packages offer for an application's tests."""
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys

import pytest

from harness.client_rules import CLIENTS, execute
from harness.cluster import SLOW_S, environment, free_port, not_installed, shoal as tool, shoald
from harness.doctor import doctor
from harness.gateway import Http
from harness.manual import ROOT, snippet

PAGE = 'deploy/manual/use/testing.md'
SHOALD = str(pathlib.Path(os.environ['BUILD'], 'node/io/shoald').resolve())
JEST = ROOT / 'build/jest/node_modules/.bin/jest'
REAL_REGIONS = {'SHOAL_CLIENT_REGION': 'eu', 'SHOAL_FAILOVER': 'us'}  # the helpers must ignore them

MORE_FOR_PYTEST = """
import asyncio, pytest

def test_drop(shoal_client):
    bucket = shoal_client.bucket('b', r='each_quorum', overwrite=True)
    shoal_client.put_many('b', {key: 'v' for key in ('a1', 'a2', 'a3', 'b1')})
    shoal_client.add('b', 'counter')
    shoal_client.put('other', 'a1', 'stays')
    bucket.registers.put('a1', 'stays')
    pytest.raises(TypeError, bucket.drop, prefix=None)
    pytest.raises(shoal.BadRequest, bucket.drop, prefix='')
    shoal_client.put_many('b', {f'a/{i}': 'v' for i in range(1000)})  # more than one page
    assert bucket.drop(prefix='a', w=3) == 1003

    async def rest():
        async with shoal.AsyncClient() as db:
            return await db.bucket('b').drop()
    assert asyncio.run(rest()) == 2
    assert [entry.bucket for entry in shoal_client.list()] == [b'other']
    assert bucket.registers.get('a1').value == b'stays'

def test_keep_ttl(shoal_client):
    registers = shoal_client.bucket('b', ttl_ms=900000).registers
    registers.put('a1', 'old', ttl_ms=600000, if_absent=True)
    expires_ms = registers.get('a1').expires_ms
    registers.put('a1', 'new', keep_ttl=True)
    assert registers.get('a1').expires_ms == expires_ms
"""
MORE_FOR_JEST = """
test('drop', async () => {
  const bucket = cluster.client.bucket('b');
  for (const key of ['a1', 'a2', 'b1']) await bucket.put(key, 'v');
  await bucket.registers.put('a1', 'stays');
  await expect(bucket.drop({ prefix: undefined })).rejects.toThrow(TypeError);
  await expect(bucket.drop({ prefix: '' })).rejects.toThrow('prefix');
  await bucket.putMany(Array.from({ length: 1000 }, (_, i) => [`a/${i}`, 'v'])); // more than one page
  expect(await bucket.drop({ prefix: 'a', w: 3 })).toBe(1002);
  expect((await bucket.get('b1')).values).toStrictEqual([Buffer.from('v')]);
  expect(await bucket.registers.drop()).toBe(1);
});

test('results have the classes of the test', async () => {
  const { counters } = await cluster.client.changeMap('b', 'b1', { add: { milk: 1 } });
  expect(counters).toBeInstanceOf(Map);
});

test('a closed client leaves no timer', async () => {
  const set = jest.spyOn(globalThis, 'setTimeout');
  const db = new (require('shoal-client').Client)(cluster.address, { region: '', failover: [] });
  await db.put('b', 'k', 'v');
  await db.registers.put('b', 'k', 'v');
  db.close();
  const timers = set.mock.results.map(({ value }) => value);
  expect(timers.length).toBeGreaterThan(0);
  expect(timers.filter((timer) => !timer._destroyed)).toHaveLength(0);
  jest.restoreAllMocks();
});

test('keepTtl', async () => {
  const { registers } = cluster.client.bucket('b', { ttlMs: 900000 });
  await registers.put('k', 'old', { ttlMs: 600000 });
  const { expiresMs } = await registers.get('k');
  await registers.put('k', 'new', { keepTtl: true });
  expect(await registers.get('k')).toMatchObject({ expiresMs });
});
"""


@pytest.mark.parametrize('is_open', [False, True])
def test_the_readme_runs_against_it_and_nothing_is_left(tmp_path, is_open):
    variables = {**environment(), 'TMPDIR': str(tmp_path), 'SHOAL_DATA_DIR': str(tmp_path / 'real'),
                 'SHOAL_CONFIG': 'missing.conf', 'SHOAL_ACCEPT': 'tls'}
    flags = ['--client-open', f'--port={free_port()}'] if is_open else ['--port=0']
    with subprocess.Popen([SHOALD, '--throwaway', '--until-eof', *flags], env=variables, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        address = process.stdout.readline().strip()
        assert address, process.stderr.read()
        example = snippet('README.md', 'python')
        said = execute(CLIENTS / 'python', sys.executable, '-Bc', 2 * example, SHOAL_NODES=address)
        assert said == 2 * ''.join(re.findall(r'print\(.*  # (.*\n)', example))
        for flag in '--ttl-ms=600000', '--keep-ttl':
            assert tool('register', 'put', 'b', 'k', 'v', flag, '--node', address).returncode == 0
        assert re.search(r'expires_ms": ?[1-9]', tool('register', 'get', 'b', 'k', '--json', '--node',
                                                      address).stdout)
        assert tool('buckets', '--node', address).returncode == 0
        assert doctor('--node', address)[1]['tls']['result'] == 'accepted'
        if is_open:
            process.send_signal(signal.SIGINT)
            process.wait(SLOW_S)
        assert process.communicate(timeout=SLOW_S) == ('', '')  # the nodes have these pipes too
    assert process.returncode == 0 and not list(tmp_path.iterdir())


@pytest.mark.parametrize('flags', [[], ['--client-open']])
def test_it_can_have_a_gateway_which_ends_with_it(tmp_path, flags):
    variables = {**environment(), **REAL_REGIONS, 'TMPDIR': str(tmp_path), 'SHOAL_TOKEN_FILE': 'missing'}
    with subprocess.Popen([SHOALD, '--throwaway', '--until-eof', '--port=0', '--http-port=0', *flags],
                          env=variables, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        address, url = process.stdout.readline().strip(), process.stdout.readline()
        port = int(re.fullmatch(r'http://127.0.0.1:(\d+)\n', url)[1])
        Http(port)(204, 'PUT', '/v1/keys/fruit/apple?consistency=all', 'red')
        assert tool('get', 'fruit', 'apple', '--node', address).stdout.strip() == 'red'
        process.communicate(timeout=SLOW_S)
    assert process.returncode == 0 and not list(tmp_path.iterdir())
    pytest.raises(ConnectionRefusedError, socket.create_connection, ('127.0.0.1', port))


def test_it_names_what_keeps_it_from_starting(tmp_path):
    with socket.create_server(('127.0.0.1', 0)) as taken:
        for flags, words in [([f'--port={taken.getsockname()[1]}'], '--port 0 chooses a free one'),
                             ([f'--http-port={taken.getsockname()[1]}'], '--http-port 0 chooses a free one'),
                             (['--http-port=7401'], 'serve clients at that port'),
                             (['--port=0', '--http-port=0'], 'set SHOALD_TOOL'),
                             (['--port=65536'], 'from 0 to 65535'),
                             (['--port=0', f'--data-dir={tmp_path}'], 'data_dir cannot be set'),
                             (['--port=0', '--partitions=100'], 'power of two')]:
            done = shoald('--throwaway', *flags, variables={'TMPDIR': str(tmp_path), 'SHOALD_TOOL': 'none'})
            assert (done.returncode, done.stdout) == (1, '') and words in done.stderr
    assert not list(tmp_path.iterdir())
    assert 'need --throwaway' in shoald('--port=0').stderr
    assert 'needs --throwaway' in shoald('--http-port=0').stderr


def test_pytest_finds_the_fixtures_of_the_installed_package(tmp_path):
    shutil.copytree(CLIENTS / 'python', tmp_path / 'source')
    execute(tmp_path, sys.executable, '-m', 'pip', 'install', '--no-index', '--no-deps', '--target=site',
            '--no-build-isolation', './source')
    examples = snippet(PAGE, 'python') + snippet(PAGE, 'python', '## What to test')
    (tmp_path / 'test_app.py').write_text(examples + MORE_FOR_PYTEST)
    said = execute(tmp_path, sys.executable, '-m', 'pytest', 'test_app.py', PYTHONPATH='site', SHOALD=SHOALD,
                   **REAL_REGIONS)
    assert '5 passed in' in said


@pytest.mark.nightly
def test_jest_loads_the_package_with_its_default_settings(tmp_path):
    if not JEST.exists():
        raise not_installed('npm has not installed Jest')
    shutil.copytree(CLIENTS / 'node', tmp_path / 'node_modules/shoal-client',
                    ignore=shutil.ignore_patterns('node_modules'))
    (tmp_path / 'package.json').write_text('{}')
    (tmp_path / 'app.test.js').write_text(snippet(PAGE, 'js') + MORE_FOR_JEST)
    said = execute(tmp_path, JEST, '--testTimeout=60000', SHOALD=SHOALD, TMPDIR=str(tmp_path), **REAL_REGIONS)
    assert '6 passed' in said
    forgetful = "import('shoal-client/testing').then(({ throwaway }) => throwaway())"
    execute(tmp_path, 'node', '-e', forgetful, SHOALD=SHOALD, TMPDIR=str(tmp_path))
    assert not list(tmp_path.glob('shoal-throwaway-*'))
