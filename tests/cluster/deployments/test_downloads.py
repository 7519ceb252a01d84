# SPDX-License-Identifier: Apache-2.0
"""Runs deploy/release for the last commit, and uses each of its files as a user would. Needs Docker.

    tests/run downloads

BUILD_PGO=no and BUILD_TYPE=plain shorten the build. TESTS_DOWNLOADS names a folder that deploy/release
has made, which is then tested instead. The suite `debian` installs the Debian packages."""
import contextlib
import hashlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import urllib.request

import pytest

from harness.client_rules import LICENCE
from harness.cluster import SLOW_S, environment, wait_until
from harness.engine import ROOT, engine_or_skip, last_line, run
from harness.manual import read, snippet

pytestmark = [pytest.mark.downloads, pytest.mark.timeout(3600)]

VERSION = re.search(r"version: '(.*?)'", read('meson.build'))[1]
DEBIAN_PACKAGES = {'shoal-server', 'shoal-tools', 'libshoal0.1', 'libshoal-dev', 'python3-shoal'}
# With TESTS_ENGINE=install, the PATH later has only Debian's folders, whose Node.js is too old.
USERS_PATH = os.environ['PATH']


def only(folder, pattern):
    found, = folder.glob(pattern)
    return found


def shell(directory, script, **variables):
    return run('sh', '-ec', script, cwd=directory, env={**environment(), **variables}).stdout


def first_program(client, language, address):
    return snippet(f'proto/client/{client}/README.md', language).replace('127.0.0.1:7401', address)


@pytest.fixture(scope='module')
def checkout(tmp_path_factory):
    """A clone, because deploy/release refuses a tree that has changes."""
    with engine_or_skip():
        clone = tmp_path_factory.mktemp('release') / 'a clone'
        run('git', '-c', 'safe.directory=*', 'clone', '--quiet', ROOT, clone)
        run(clone / 'deploy/install-packages', 'release')
        yield clone


@pytest.fixture(scope='module')
def downloads(checkout):
    if given := os.environ.get('TESTS_DOWNLOADS'):
        return pathlib.Path(given).resolve()
    run(checkout / 'deploy/release', timeout=3500)
    assert sorted(os.listdir(checkout / 'build')) == ['downloads', 'downloads.log']
    return checkout / 'build/downloads'


@pytest.fixture(scope='module')
def programs(downloads, tmp_path_factory):
    """The unpacked archive, in a folder with an awkward name. Links to its programs are on the PATH."""
    home = tmp_path_factory.mktemp('home')
    place = home / 'my programs: [new]'
    place.mkdir()
    run('tar', '-xzf', only(downloads, f'shoal-{VERSION}*-linux-*.tar.gz'), cwd=place)
    folder = only(place, '*')
    for name in 'shoald', 'shoal':
        (home / name).symlink_to(folder / name)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv('PATH', str(home), prepend=':')
        yield folder


@contextlib.contextmanager
def throwaway():
    """Gives the process, the address of its nodes and the URL of its gateway."""
    with subprocess.Popen('shoald --throwaway --port 0 --http-port 0 --until-eof'.split(), text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment()) as server:
        yield server, server.stdout.readline().strip(), server.stdout.readline().strip()
    assert server.returncode == 0


@pytest.fixture
def address(programs):
    with throwaway() as (_, nodes, _):
        yield nodes


def test_an_interrupted_run_leaves_only_its_log(checkout, tmp_path):
    log, temporary = tmp_path / 'files.log', tmp_path / 'tmp'
    temporary.mkdir()
    # A script's background jobs ignore SIGINT, and so would their children.
    with subprocess.Popen([checkout / 'deploy/release', tmp_path / 'files'], text=True,
                          preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
                          stderr=subprocess.PIPE, env={**os.environ, 'TMPDIR': str(temporary)},
                          start_new_session=True) as script:
        try:
            # The client packages and the site are built first.
            wait_until('the image is being built', lambda: log.exists() and 'FROM ' in log.read_text(), 600)
        finally:
            os.killpg(script.pid, signal.SIGINT)
        said = script.communicate(timeout=4 * SLOW_S)[1]
    assert script.returncode != 0 and 'the build did not finish' in said, said
    assert sorted(tmp_path.iterdir()) == [log, temporary] and not list(temporary.glob('tmp.*'))
    assert f'shoal-release-{script.pid}-' not in run('docker', 'images').stdout


def test_the_checksums_cover_the_files_that_the_manual_lists(downloads):
    checked = re.findall(r'(.*): OK', shell(downloads, 'sha256sum --check --strict SHA256SUMS'))
    assert {*checked, 'SHA256SUMS'} == set(os.listdir(downloads))
    # GitHub renames a file that has other characters, and its checksum would then not be found.
    assert all(re.fullmatch(r'[\w.-]+', name) for name in checked), checked
    section = read('deploy/manual/reference/downloads.md').split('\n## ')[0]
    listed = set()
    for name in re.findall(r'^\| `(\S+)`', section, re.M):
        pattern = re.sub('PACKAGE|SYSTEM|ARCH', '*', name.replace('VERSION', VERSION + '*'))
        found = list(downloads.glob(pattern))
        assert found, name
        listed.update(path.name for path in found)
    assert listed == set(os.listdir(downloads))


def test_the_manual_is_a_whole_site(downloads, tmp_path):
    run('tar', '-xzf', only(downloads, 'shoal-manual-*'), cwd=tmp_path)
    for name in 'index.html', 'search/search_index.json', 'python/Client.html', 'typescript/index.html':
        assert only(tmp_path, f'shoal-manual-*/{name}').stat().st_size


def test_the_portable_programs_run_with_only_their_own_libraries(programs):
    with throwaway() as (server, nodes, gateway):
        shell('/', f'shoal put notes ann tea --consistency all --node {nodes}')
        assert b'tea' in urllib.request.urlopen(f'{gateway}/v1/keys/notes/ann').read()
        children = pathlib.Path(f'/proc/{server.pid}/task/{server.pid}/children').read_text().split()
        maps = ''.join(pathlib.Path(f'/proc/{pid}/maps').read_text() for pid in children)
    libraries = set(re.findall(r' (/.*\.so[.\d]*)$', maps, re.M))
    assert f'{programs}/usr/bin/shoal\n' in maps and f'{programs}/usr/bin/shoald\n' in maps
    assert libraries and all(name.startswith(f'{programs}/') for name in libraries), libraries


def test_the_portable_tool_converts_files_with_its_own_modules(programs, address, tmp_path):
    for encoding, town in ('UTF-16', 'Köln'), ('CP1252', 'Zürich'), ('EUC-JP', '東京'):
        (tmp_path / 'towns').write_bytes(f'{town};1\n'.encode(encoding))
        loader = shell(tmp_path, f'LD_DEBUG=libs shoal load b towns --encoding {encoding} 2>&1',
                       SHOAL_NODES=address)
        module = re.search(f'calling init: (.*/{encoding}.so)', loader)[1]
        assert module.startswith('/proc/self/fd/'), module
        assert shell(tmp_path, f'shoal get b {town}', SHOAL_NODES=address).strip() == f'{town};1'
    # The glibc of another program may be too old for those modules.
    other = 'env LD_DEBUG=libs iconv -f CP1252 -t UTF-8 /dev/null'
    loader = shell(tmp_path, f'shoal lock jobs one -- {other}', SHOAL_NODES=address)
    assert re.search('calling init: (/usr)?/lib.*/CP1252.so', loader), loader


def test_the_portable_programs_have_their_licences(programs):
    assert (programs / 'LICENSE').read_text() == LICENCE
    notices = list(programs.glob('usr/share/doc/*/copyright'))
    assert {'libc6', 'libev4t64', 'libssl3t64', 'libllhttp9.2'} <= {path.parent.name for path in notices}
    for notice in notices:
        for text in re.findall(r'/(usr/share/common-licenses/[\w.-]*\w)', notice.read_text()):
            assert (programs / text).exists(), (notice, text)


def test_the_sources_of_the_copyleft_parts_lie_beside_the_programs(downloads, programs, tmp_path):
    run('tar', '-xzf', only(downloads, 'shoal-third-party-sources-*'), '--strip-components=1', cwd=tmp_path)
    parts = (programs / 'usr/share/doc/shoal/PARTS').read_text()
    for name in 'glibc', 'libcsv', 'coreutils', 'dash', 'ca-certificates':
        version = re.search(f' {name}=(.*)', parts)[1]
        description = (tmp_path / f'{name}_{version.split(":")[-1]}.dsc').read_text()  # without the epoch
        files = re.findall(r'^ ([0-9a-f]{64}) \d+ (\S+)$', description, re.M)
        assert files, description
        for digest, file in files:
            assert hashlib.sha256((tmp_path / file).read_bytes()).hexdigest() == digest, file


def test_the_image_loads_and_serves(downloads):
    archive = only(downloads, 'shoal-image-*')
    name = 'shoal:' + re.fullmatch(r'shoal-image-(.*)-linux-\w+\.tar\.gz', archive.name)[1]
    assert run('docker', 'image', 'inspect', name, check=False).returncode, f'this would replace your {name}'
    with contextlib.ExitStack() as later:
        assert f'Loaded image: {name}\n' in run('docker', 'load', '--input', archive).stdout
        later.callback(run, 'docker', 'rmi', name)
        # The build has given this image no name in the engine.
        assert run('docker', 'image', 'inspect', '--format', '{{.RepoTags}}', name).stdout == f'[{name}]\n'
        created = run('docker', 'create', '--network=none', name, 'shoald', '--throwaway')
        container = last_line(created.stdout)
        later.callback(run, 'docker', 'rm', '--force', container)
        run('docker', 'start', container)
        wait_until('it serves', lambda: ':7401' in run('docker', 'logs', container).stdout)
        run('docker', 'exec', container, 'shoal', 'put', 'notes', 'ann', 'tea', '--consistency', 'all')
        assert run('docker', 'exec', container, 'shoal', 'get', 'notes', 'ann').stdout.strip() == 'tea'


def test_the_debian_packages_have_the_same_commit_as_the_portable_programs(downloads, programs, tmp_path):
    assert DEBIAN_PACKAGES <= {path.name.partition('_')[0] for path in downloads.glob('*.deb')}
    for package, program in ('shoal-server', 'shoald'), ('shoal-tools', 'shoal'):
        run('dpkg-deb', '--extract', only(downloads, f'{package}_*'), tmp_path)
        said = run(tmp_path / 'usr/bin' / program, '--version').stdout
        assert VERSION in said and said == run(programs / program, '--version').stdout


@pytest.mark.parametrize('suffix', ['-py3-none-any.whl', '.tar.gz'])
def test_the_python_package_installs_and_runs(downloads, address, tmp_path, suffix):
    """The system provides msgpack and setuptools, so that the test needs no network."""
    (tmp_path / 'first.py').write_text(first_program('python', 'python', address))
    run(sys.executable, '-m', 'venv', '--system-site-packages', '--without-pip', tmp_path / 'venv')
    shell(tmp_path, 'venv/bin/python -m pip install --no-index --no-build-isolation "$FILE"',
          FILE=str(downloads / f'shoal_client-{VERSION}{suffix}'))
    assert shell(tmp_path, 'venv/bin/python first.py') == "[b'bread milk tea']\n"
    assert only(tmp_path, 'venv/lib/*/site-packages/shoal_client-*/**/LICENSE').read_text() == LICENCE


def test_the_npm_package_installs_and_runs(downloads, address, tmp_path, monkeypatch):
    monkeypatch.setenv('PATH', USERS_PATH)
    (tmp_path / 'first.mjs').write_text(first_program('node', 'js', address))
    (tmp_path / 'package.json').write_text('{}')
    run('npm', 'install', '--offline', downloads / f'shoal-client-{VERSION}.tgz', cwd=tmp_path)
    assert shell(tmp_path, 'node first.mjs') == "[ 'bread milk tea' ]\n"
    assert (tmp_path / 'node_modules/shoal-client/LICENSE').read_text() == LICENCE


def test_the_go_module_unpacks_and_runs(downloads, address, tmp_path):
    program = first_program('go', 'go', address)
    (tmp_path / 'main.go').write_text(program)
    shell(tmp_path, '''go mod init shop && mkdir third_party && tar -xzf "$FILE" -C third_party
        go mod edit -require=shoal.invalid/shoal@v0.0.0 -replace=shoal.invalid/shoal=./third_party/shoal''',
          FILE=str(downloads / f'shoal-go-{VERSION}.tar.gz'))
    assert shell(tmp_path, 'go run .', GOPROXY='off') == re.search(r'// (\[.*\n)', program)[1]
    assert (tmp_path / 'third_party/shoal/LICENSE').read_text() == LICENCE
