# SPDX-License-Identifier: Apache-2.0
"""A Docker engine for the tests: the one that answers, or Debian's, started by hand with a directory
of its own and stopped again. If asked to, it installs what is missing: engine, compose, mmdebstrap.

What dockerd would leave in the machine is put back: packet filter, forwarding, bridge."""
import contextlib
import ctypes
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time

import pytest

from harness.client_rules import CACHE
from harness.cluster import Skipped, mounted

ROOT = pathlib.Path(__file__).resolve().parents[3]
MIRROR = 'http://deb.debian.org/debian/'
SECURITY_MIRROR = MIRROR.rstrip('/') + '-security/'
TABLES = ['filter', 'nat']
FORWARDING = pathlib.Path('/proc/sys/net/ipv4/ip_forward')
BRIDGE = 'docker0'
START_S = 30
STOP_S = 30
PR_SET_PDEATHSIG = 1

# On tmpfs: dpkg syncs every file. Mount and processes go with their namespaces, whatever happens.
MAKE_BASE = r'''set -e
mount -t tmpfs tmpfs "$TMPDIR"
apt-config dump | grep '^Acquire::' >"$TMPDIR/99host"
mmdebstrap --variant=apt --format=tar --aptopt="$TMPDIR/99host" --dpkgopt=force-unsafe-io "$@"
'''

_prctl = ctypes.CDLL(None).prctl


class Missing(Exception):
    """There is no engine, or not all that goes with it."""


def run(*command, check=True, timeout=600, **options):
    """Runs it to its end; what it said is in the result, and in the error."""
    done = subprocess.run(list(map(str, command)), stdin=subprocess.DEVNULL, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=timeout,
                          check=False, **options)
    if check and done.returncode != 0:
        end = '\n'.join(done.stdout.splitlines()[-30:])
        raise AssertionError(f'{" ".join(done.args)[:300]} ended with {done.returncode}:\n{end}')
    return done


def last_line(text):
    return (text.strip().splitlines() or [''])[-1]


def answers():
    """Whether an engine does; else what was said instead."""
    if not shutil.which('docker'):
        return False, 'there is no docker command'
    done = run('docker', 'version', '--format', '{{.Server.Version}}', check=False, timeout=20)
    return done.returncode == 0, last_line(done.stdout)


def compose_command():
    """`docker compose` where there is one, else docker-compose, the older program."""
    if run('docker', 'compose', 'version', check=False).returncode == 0:
        return ['docker', 'compose']
    if shutil.which('docker-compose'):
        return ['docker-compose']
    raise Missing('there is neither docker compose nor docker-compose')


def release_of(tree: pathlib.Path) -> str:
    """The release of Debian with which this tree's image begins, such as trixie."""
    return re.search(r'^FROM debian:(\w+)-slim', (tree / 'deploy/Dockerfile').read_text(), re.M)[1]


def mirror(label: str, usual: str) -> str:
    """This machine's own mirror of an archive of Debian, which has the other releases too."""
    uris = run('apt-get', 'indextargets', '--format', '$(REPO_URI)', f'Label: {label}', check=False).stdout
    return next((uri for uri in uris.splitlines() if re.match(r'[\w+]+:/', uri)), usual)


def make_base_archive(release: str, archive: pathlib.Path) -> None:
    # Debian's own image has the security updates too, and only they bring clang 22 to Debian 12.
    sources = [f'deb {mirror("Debian", MIRROR)} {release} main',
               f'deb {mirror("Debian-Security", SECURITY_MIRROR)} {release}-security main']
    CACHE.mkdir(parents=True, exist_ok=True)
    unfinished = archive.with_suffix('.new')
    with tempfile.TemporaryDirectory(prefix='shoal-base-') as directory:
        run('unshare', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc', 'sh', '-c',
            MAKE_BASE, 'sh', release, unfinished, *sources, env={**os.environ, 'TMPDIR': directory})
    unfinished.replace(archive)


@contextlib.contextmanager
def scratch_disk(place):
    """Mounts a file system there that lies in one sparse file and ignores syncs. The layers of an image are
    tens of thousands of files, and some disks need minutes to delete them one by one. Where the kernel
    gives no loop device, the place stays an ordinary directory."""
    file = place.with_suffix('.ext4')
    file.touch()
    os.truncate(file, shutil.disk_usage(file).free)
    run('mkfs.ext4', '-q', '-O', '^has_journal', file)
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(Skipped):
            stack.enter_context(mounted(place, '-o', 'loop,nobarrier', file))
        yield place


class Engine:
    """Use as a context; inside, `docker` reaches it."""

    def __init__(self, install):
        self.install = install
        self.daemon = None
        self.directory = None
        self.mounts = contextlib.ExitStack()
        self.bases_made = []
        self.saved = {}

    def __enter__(self):
        there, why = answers()
        if not there and not self.install:
            raise Missing(f'no Docker engine answers ({why}); TESTS_ENGINE=install brings one')
        try:
            if self.install:
                run(ROOT / 'deploy/install-packages', 'engine')
            if not there:
                self._bring()
            self.need_base(release_of(ROOT))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.bases_made and not self.daemon:
            run('docker', 'rmi', *self.bases_made, check=False)
        if self.daemon:
            self.daemon.terminate()
            try:
                self.daemon.wait(STOP_S)
            except subprocess.TimeoutExpired:
                self.daemon.kill()
                self.daemon.wait()
            self._put_back()
        self.mounts.close()
        if self.directory:
            shutil.rmtree(self.directory, ignore_errors=True)

    def _bring(self):
        assert os.geteuid() == 0, 'TESTS_ENGINE=install starts dockerd, which only root can'
        # /tmp may be in memory, where a new node does not start.
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix='shoal-engine-', dir='/var/tmp'))
        self._keep()
        # Debian's client, for other ones may refuse to talk to Debian's engine.
        os.environ['PATH'] = '/usr/sbin:/usr/bin:/sbin:/bin'
        os.environ['DOCKER_HOST'] = f'unix://{self.directory}/socket'
        for variable in ('DOCKER_CONTEXT', 'DOCKER_TLS_VERIFY', 'COMPOSE_FILE', 'DOCKER_BUILDKIT'):
            os.environ.pop(variable, None)
        data = self.mounts.enter_context(scratch_disk(self.directory / 'data'))
        with open(self.directory / 'log', 'wb') as log:
            self.daemon = subprocess.Popen(
                ['dockerd', '--data-root', data, '--exec-root', self.directory / 'exec', '--pidfile',
                 self.directory / 'pid', '--host', os.environ['DOCKER_HOST']],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
                preexec_fn=lambda: _prctl(PR_SET_PDEATHSIG, signal.SIGTERM))
        end = time.monotonic() + START_S
        while not answers()[0]:
            log = (self.directory / 'log').read_text(errors='replace').splitlines()[-10:]
            assert self.daemon.poll() is None, 'dockerd ended:\n' + '\n'.join(log)
            assert time.monotonic() < end, 'dockerd does not answer:\n' + '\n'.join(log)
            time.sleep(0.1)

    def _keep(self):
        self.saved = {table: run('iptables-save', '-t', table).stdout for table in TABLES}
        self.forwarding = FORWARDING.read_text()
        self.bridge = pathlib.Path('/sys/class/net', BRIDGE).exists()

    def _put_back(self):
        for table, rules in self.saved.items():
            # Where the table was not there at all, nothing is said of it.
            rules = rules if '*' in rules else f'*{table}\nCOMMIT\n'
            subprocess.run(['iptables-restore', '-T', table], input=rules, text=True, check=False)
        FORWARDING.write_text(self.forwarding)
        if not self.bridge and shutil.which('ip'):
            run('ip', 'link', 'delete', BRIDGE, check=False)

    def need_base(self, release: str) -> str:
        """Pulls the image of this release of Debian, or makes it if that fails. Returns its name."""
        base, archive = f'debian:{release}-slim', CACHE / f'{release}-with-updates.tar'
        if run('docker', 'image', 'inspect', base, check=False).returncode == 0:
            return base
        pulled = run('docker', 'pull', base, check=False)
        if pulled.returncode == 0:
            return base
        if not archive.exists():
            if os.geteuid() != 0 or not shutil.which('mmdebstrap'):
                raise Missing(f'{base} cannot be pulled ({last_line(pulled.stdout)}), '
                              'and making it takes root and mmdebstrap')
            make_base_archive(release, archive)
        run('docker', 'import', archive, base)
        self.bases_made.append(base)
        return base


def may_install():
    return os.environ.get('TESTS_ENGINE') == 'install'


@contextlib.contextmanager
def skipped_if_missing():
    """With TESTS_ENGINE=install nothing may be missing, so then the tests fail instead."""
    try:
        yield
    except Missing as error:
        if may_install():
            raise
        pytest.skip(str(error))


@contextlib.contextmanager
def engine_or_skip():
    with skipped_if_missing(), Engine(may_install()) as engine:
        yield engine
