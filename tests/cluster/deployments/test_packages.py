# SPDX-License-Identifier: Apache-2.0
"""Follows the manuals with the Debian packages, on a fresh system that runs systemd. Needs root.

    tests/run debian

It builds the packages, unless TESTS_PACKAGES names a directory in which deploy/package or deploy/release
has put them. The system is a container without a network, whose base is kept in build/debian. Each test
goes on where the one before it ended."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import textwrap

import pytest

from harness.cluster import SLOW_S, wait_until
from harness.engine import MIRROR, ROOT, run
from harness.manual import read, snippet

pytestmark = [pytest.mark.debian, pytest.mark.timeout(3600)]

BASE = ROOT / 'build/debian'
PACKAGES = 'shoal-server', 'shoal-tools', 'libshoal0.1', 'libshoal-dev', 'python3-shoal'
FILES = [f'/root/{name}.deb' for name in PACKAGES]
NSPAWN = 'systemd-nspawn', '--quiet', '--register=no', '--keep-unit', '--link-journal=no'


def make_system(root, packages):
    """The packages' dependencies are downloaded, and not installed."""
    if not BASE.exists():
        run('unshare', '--mount', 'debootstrap', '--variant=minbase', '--include=systemd,dbus',
            'bookworm', root, MIRROR)
        shutil.move(root, BASE)
    run('cp', '-a', BASE, root)
    for name in PACKAGES:
        file, = *packages.glob(f'{name}.deb'), *packages.glob(f'{name}_*.deb')
        shutil.copy(file, root / f'root/{name}.deb')
    (root / 'etc/apt/apt.conf.d/99host').write_text(run('apt-config', 'dump', 'Acquire').stdout)
    (root / 'etc/dpkg/dpkg.cfg.d/unsafe-io').write_text('force-unsafe-io\n')
    for name in 'hosts', 'resolv.conf':
        shutil.copy(f'/etc/{name}', root / 'etc')
    run('chroot', root, 'apt-get', 'update')
    run('chroot', root, 'apt-get', 'install', '-y', '--download-only', '--no-install-recommends', *FILES,
        'gcc', 'libc6-dev', 'pkg-config')


@contextlib.contextmanager
def booted(root):
    """Gives a function that runs a script in the container."""
    def find_init():
        assert container.poll() is None, 'the container did not start'
        children = pathlib.Path(f'/proc/{container.pid}/task/{container.pid}/children').read_text()
        return [pid for pid in children.split()
                if pathlib.Path(f'/proc/{pid}/comm').read_text() == 'systemd\n'
                and pathlib.Path(f'/proc/{pid}/root/run/dbus/system_bus_socket').exists()]

    def shell(script):
        return run('nsenter', '--all', '--target', init, 'sh', '-exc', f'cd /root\n{script}',
                   env={'PATH': '/usr/sbin:/usr/bin', 'DEBIAN_FRONTEND': 'noninteractive'}).stdout

    container = subprocess.Popen([*NSPAWN, '--private-network', '--boot', '--directory', root],
                                 stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    try:
        init, = wait_until('systemd runs', find_init)
        yield shell
    finally:
        container.terminate()
        container.wait(4 * SLOW_S)


@pytest.fixture(scope='module')
def root():
    run(ROOT / 'deploy/install-packages', 'container')
    packages = os.environ.get('TESTS_PACKAGES')
    if not packages:
        run(ROOT / 'deploy/package', timeout=3600)
    BASE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=BASE.parent) as directory:
        system = pathlib.Path(directory, 'shoal-test')
        make_system(system, pathlib.Path(packages or ROOT / 'build/packages'))
        yield system


@pytest.fixture(scope='module')
def shell(root):
    with booted(root) as running:
        yield running


def test_installing_starts_nothing(shell):
    shell('''apt-get install -y --no-install-recommends ./shoal-server.deb ./shoal-tools.deb
        [ $(systemctl is-active shoald) = inactive ]
        [ $(systemctl is-enabled shoald) = disabled ]
        commit=$(shoald --version | sed 's/.*commit \\([0-9a-z]*\\).*/\\1/')
        dpkg-query --show shoal-server | grep -F ".$commit"
        cd /usr/share
        ls man/man1/shoal-get.1.gz man/man8/shoald.8.gz bash-completion/completions/shoal
        ls -L doc/shoal-server/manual/README.md doc/shoal-tools/CHANGELOG.md''')
    newest_heading = re.search(r'^### (.*)', read('deploy/CHANGELOG.md'), re.M)[1]
    assert newest_heading in shell('zcat /usr/share/doc/shoal-server/changelog.gz')


def test_the_manual_finds_the_pages_and_examples_that_it_links_to(root):
    manual = root / 'usr/share/doc/shoal-tools/manual'
    targets = [page.parent / link for page in manual.rglob('*.md') if not page.is_symlink()
               for link in re.findall(r'\]\(([^)#:]+)[)#]', page.read_text())
               if link.endswith('.md') or 'examples/' in link]
    assert {'convert.py', 'FAILOVER.md', 'DESIGN.md'} <= {file.name for file in targets}
    assert [file for file in targets if not file.exists()] == []


def test_three_nodes_form_a_cluster(shell, root):
    """The first runs as the package's service, the others as copies of it."""
    sample = textwrap.dedent(snippet('deploy/manual/operate/production.md', 'ini', '## Three machines'))
    sample = re.sub(r'client_auth_file|tls_', '#', sample).replace('10.0.0.', '127.0.0.')
    unit = (root / 'lib/systemd/system/shoald.service').read_text()
    (root / 'etc/shoal/shoald.conf').write_text(f'{sample}accept = lasting_store\n')  # build/ may be a layer
    for n in 2, 3:
        (root / f'etc/systemd/system/shoald{n}.service').write_text(
            f'{unit}[Service]\nStateDirectory=\nStateDirectory=shoal{n}\n'
            f'Environment=SHOAL_NAME=node{n} SHOAL_ZONE=rack{n} SHOAL_DATA_DIR=/var/lib/shoal{n} '
            f'SHOAL_LISTEN_NODE=127.0.0.{n}:7501 SHOAL_LISTEN_CLIENT=127.0.0.{n}:7401\n')
    shell('''shoald --make-key cluster.key
        install -o shoal -g shoal -m 400 cluster.key /etc/shoal/
        systemctl enable --now shoald shoald2 shoald3
        shoal health --seconds 30 --node 127.0.0.1:7401 --node 127.0.0.2:7401 --node 127.0.0.3:7401
        shoal repair --wait --seconds 30
        systemctl reload shoald
        shoal put fruit apple red --pw 3
        [ $(pgrep --count --euid shoal shoald) = 3 ]''')


def test_the_timer_takes_backups(shell):
    shell('''[ $(systemctl is-enabled shoal-backup.timer) = disabled ]
        systemctl enable --now shoal-backup.timer
        systemctl start shoal-backup
        shoal drop fruit
        shoal restore /var/lib/shoal-backup --at 1 --bucket fruit
        [ $(shoal get fruit apple) = red ]''')


def test_the_examples_run_while_a_node_is_down(shell, root):
    (root / 'root/program.c').write_text(snippet('proto/client/README.md', 'c'))
    (root / 'root/cart.py').write_text(snippet('proto/client/python/README.md', 'python'))
    shell('''apt-get install -y --no-install-recommends ./lib*.deb ./python3*.deb gcc libc6-dev pkg-config
        systemctl stop shoald3
        cc program.c $(pkg-config --cflags --libs shoal) -o program
        [ "$(./program)" = '1 value: milk, bread' ]
        cc -static program.c $(pkg-config --static --cflags --libs shoal) -o program
        [ "$(./program)" = '1 value: milk, bread' ]
        [ "$(python3 cart.py)" = "[b'bread milk tea']" ]''')


def test_the_gateway_runs_as_a_service(shell):
    shell('''[ $(systemctl is-active shoal-gateway) = inactive ]
        echo 'GATEWAY_FLAGS=--http 127.0.0.1:7481' >/etc/default/shoal-gateway
        systemctl enable --now shoal-gateway''')
    get = '''python3 -c "import urllib.request as u; print(u.urlopen('%s').read())" || true'''
    wait_until('it serves', lambda: 'red' in shell(get % 'http://127.0.0.1:7481/v1/keys/fruit/apple'))
    shell('systemctl stop shoal-gateway; [ $(systemctl is-active shoal-gateway) = inactive ]')


def test_an_upgrade_keeps_the_node_running(shell):
    shell('''before=$(systemctl show --property MainPID shoald)
        dpkg --install shoal-server.deb
        [ $(systemctl show --property MainPID shoald) = $before ]
        [ $(systemctl is-enabled shoald) = enabled ]
        systemctl restart shoald
        shoal health --seconds 30
        [ $(shoal get fruit apple) = red ]''')


def test_a_purge_stops_the_node_and_keeps_its_data(shell):
    shell('''apt-get purge -y shoal-server
        [ $(systemctl is-active shoald) = inactive ]
        ls /var/lib/shoal/identity /var/lib/shoal/store /etc/shoal/cluster.key''')
