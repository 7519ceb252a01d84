# SPDX-License-Identifier: Apache-2.0
"""The cluster of deploy/compose.yaml as a project of its own, and a reader who types commands beside it."""
import contextlib
import datetime
import io
import ipaddress
import json
import os
import re
import shlex
import shutil
import subprocess
import tarfile
import time

from harness.cluster import Node, wait_delivered, wait_until, wait_whole
from harness.engine import ROOT, compose_command, engine_or_skip, run
from harness.manual import read
from harness.reader import Reader
from harness.writers import WRITERS, Writer, check_present

PROJECT = 'shoal-test'
LABEL = f'label=com.docker.compose.project={PROJECT}'
IMAGE = f'shoal:for-{PROJECT}'
FILE = ROOT / 'deploy/compose.yaml'
TOOL = ROOT / 'deploy/shoal'  # where the tutorial puts it
PAGE = 'deploy/manual/operate/compose.md'
SECOND_PAGE = 'deploy/manual/operate/compose-cluster.md'
NUMBERS = range(1, 7)
NAMES = [f'node{number}' for number in NUMBERS]
ACKS_PER_STEP = 300
# Stands in for `docker compose` where there is only docker-compose 1.29. That has no `cp`, and takes a
# second to start, so the question that comes before each call of the tool goes straight to the engine.
OLD_COMPOSE = '''#!/bin/sh
[ "$1" = compose ] || exec {docker} "$@"
shift
cluster="$COMPOSE_PROJECT_NAME"_cluster_1
case $* in
version) ;;
"cp cluster:"*) exec {docker} cp "$cluster:${{2#*:}}" "$3" ;;
"ps -q cluster") exec {docker} inspect --format '{{{{.Id}}}}' "$cluster" ;;
*) exec docker-compose "$@" ;;
esac
'''


def stamp(text):
    """Seconds since the epoch, from what the engine prints; no finer than microseconds."""
    return datetime.datetime.fromisoformat(text[:26].rstrip('Z') + '+00:00').timestamp()


class Container(Node):
    """A node in a container, at the port that is published for it."""

    def __init__(self, number):  # pylint: disable=super-init-not-called
        self.name = f'node{number}'
        self.client_port = 7400 + number
        self.client = None

    def running(self):
        """Whether it answers shows; that it ended would be the engine's to say."""
        return True


class ComposeReader(Reader):
    """Types into the folder deploy/."""
    seconds = 600
    interactive = True  # Compose gives a container a terminal only if it has one as its input

    def __init__(self, directory):
        variables = {**os.environ, 'XDG_CACHE_HOME': str(directory / 'cache')}
        variables['PATH'] = f'{directory}:{variables["PATH"]}'
        super().__init__(directory, variables, FILE.parent)
        if compose_command() == ['docker-compose']:
            self.pretend('docker', OLD_COMPOSE.format(docker=shutil.which('docker')))

    def pretend(self, program, script):
        (self.directory / program).write_text(script)
        (self.directory / program).chmod(0o755)

    def adapt(self, text):
        text = text.replace('deploy_default', f'{PROJECT}_default')
        return text.replace(' --build', '') if os.environ.get('TESTS_IMAGE') else text


class Composed:
    """What the tests share."""

    def __init__(self, engine):
        self.engine = engine
        self.has_built = False  # Until then, IMAGE may be that of an earlier run.
        self.command = [*compose_command(), '-p', PROJECT, '-f', FILE]
        self.nodes = [Container(number) for number in NUMBERS]
        self.writers = []
        self.key = None

    def compose(self, *arguments, check=True):
        return run(*self.command, *arguments, check=check).stdout

    def tool(self, *arguments):
        return run('docker', 'exec', *self.ids_of(['cluster']), 'shoal', *arguments).stdout

    def log_of(self, name):
        return run('docker', 'logs', *self.ids_of([name])).stdout

    def start_over(self):
        command = re.search(r'^ +docker compose (.* down)$', read(PAGE), re.M)[1]
        self.compose(*shlex.split(command), '-v')

    def ids_of(self, names):
        """Container ids; quicker than compose tells them."""
        format_ = '{{.Label "com.docker.compose.service"}} {{.ID}}'
        told = run('docker', 'ps', '-a', '--filter', LABEL, '--format', format_).stdout
        ids = dict(line.split() for line in told.splitlines())
        return [ids[name] for name in names]

    def inspect(self, *names):
        return json.loads(run('docker', 'inspect', *self.ids_of(names)).stdout)

    def health_of(self, name):
        return self.inspect(name)[0]['State']['Health']['Status']

    def wait_healthy(self, names=tuple(NAMES)):
        """Returns how long it took from when the first of them was started."""
        states = self.inspect(*names)
        ids = [state['Id'] for state in states]
        begun = min(stamp(state['State']['StartedAt']) for state in states)

        def healthy():
            said = run('docker', 'inspect', '--format', '{{.State.Health.Status}}', *ids).stdout
            return said.split() == ['healthy'] * len(ids)
        wait_until(f'{", ".join(names)} are healthy', healthy)
        took = time.time() - begun
        wait_whole(self.nodes)
        return took

    def read_key(self, name):
        """The key file as one container has it: what tar says of it, and what it holds."""
        packed = subprocess.run(
            ['docker', 'cp', f'{self.ids_of([name])[0]}:/etc/shoal/cluster.key', '-'],
            capture_output=True, check=True).stdout
        with tarfile.open(fileobj=io.BytesIO(packed)) as archive:
            entry = archive.getmembers()[0]
            return entry, archive.extractfile(entry).read()

    def address_of(self, container):
        networks = json.loads(run('docker', 'inspect', container).stdout)[0]['NetworkSettings']
        return ipaddress.ip_address(networks['Networks'][f'{PROJECT}_default']['IPAddress'])

    # --- writers on the host ---

    def start_writers(self, sloppy=False):
        first = len(self.writers)
        for number in range(first, first + WRITERS):
            writer = Writer(self.nodes, number, sloppy)
            self.writers.append(writer)
            writer.start()

    def acks(self):
        for writer in self.writers:
            assert writer.fault is None, writer.fault
        return sum(len(writer.acked) for writer in self.writers)

    def wait_acks(self, what):
        goal = self.acks() + ACKS_PER_STEP
        wait_until(what, lambda: self.acks() >= goal)

    def stop_writers(self):
        for writer in self.writers:
            writer.over = True
        for writer in self.writers:
            if writer.is_alive():
                writer.join()
        self.acks()

    def check_nothing_lost(self):
        """Returns how many acknowledged writes were looked for."""
        check_present(self.nodes, self.writers, {'r': 'all'})
        wait_delivered(self.nodes)
        return check_present(self.nodes, self.writers, {'r': 'quorum'})


@contextlib.contextmanager
def compose_project():
    """Gives a project that has not started yet, and removes it afterwards."""
    build_type = os.environ.get('SHOAL_BUILD_TYPE', 'plain')
    # The caller's variables would change what compose.yaml says.
    for variable in [name for name in os.environ if name.startswith(('SHOAL_', 'COMPOSE_'))]:
        del os.environ[variable]
    # Optimising takes minutes, and the suite `release` builds with it.
    os.environ.setdefault('BUILD_PGO', 'no')
    os.environ.update(SHOAL_BUILD_TYPE=build_type, COMPOSE_PROJECT_NAME=PROJECT)
    with engine_or_skip() as engine:
        if given := os.environ.get('TESTS_IMAGE'):
            run('docker', 'tag', given, IMAGE)
        composed = Composed(engine)
        yield composed
        for writer in composed.writers:
            writer.over = True
        composed.compose('--profile', '*', 'down', '-v', '--remove-orphans', check=False)
        TOOL.unlink(missing_ok=True)


@contextlib.contextmanager
def own_project(folder, name):
    """Gives a reader in the folder of a new project, and afterwards removes that project and its image."""
    reader = ComposeReader(folder)
    reader.cwd = folder / name
    reader.cwd.mkdir()
    reader.environment['COMPOSE_PROJECT_NAME'] = f'{PROJECT}-{name}'
    try:
        yield reader
    finally:
        reader.type("docker compose --profile '*' down -v -t 0")
        run('docker', 'rmi', '--no-prune', f'{IMAGE}-{name}', check=False)
