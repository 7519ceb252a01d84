# SPDX-License-Identifier: Apache-2.0
"""Real nodes on loopback, for the tests in the folders beside this one.

A test gets a Cluster from the fixture `cluster` (../conftest.py). Benchmarks make their own. The
executables come from SHOALD and SHOAL in the environment. Nothing here sleeps for a fixed time:
wait_until() polls a condition and gives up.

A slow machine must not fail a test. So each request gets a long timeout unless it names one, and
Node.call() sends it again if the node is overloaded or still starting. Any other refusal fails the test,
unless the test waits for its end with patiently(). Client.call() sends each request only once.
What is hidden from the tests in this way is counted, and tests/runner/ledger.py sets a limit to it."""
import collections
import contextlib
import ctypes
import itertools
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest

import msgpack

from harness import call_filter, seeds

SHOALD = os.environ.get('SHOALD', '')
SHOAL = os.environ.get('SHOAL', '')
QUICK = bool(os.environ.get('TESTS_QUICK'))
LOOPS = int(os.environ.get('TESTS_LOOPS') or 0) or None  # of each node for which its test names no number
# Two workers of pytest can share a core, because tests mostly wait. More of them slow each other down.
CROWDING = max(1., int(os.environ.get('PYTEST_XDIST_WORKER_COUNT', 1)) / (2 * len(os.sched_getaffinity(0))))
# No condition is waited for longer, unless a test says so. It does not exceed the nodes' timers of a
# minute, so that such a timer can hardly stand in for a quicker mechanism that is broken.
SLOW_S = min(30. * CROWDING, 60.)
REQUEST_TIMEOUT_MS = int(1000 * SLOW_S)  # nodes allow no more than a minute
ANSWER_S = 2 * SLOW_S  # for sockets, which must outlast a request's timeout
# Begins a command line of the tool. A later --timeout-ms wins.
TOOL = SHOAL, '--timeout-ms', str(REQUEST_TIMEOUT_MS)
# For one run of the tool. A backup obeys the pace of background work, which nearly stops while the
# disk is slow, for example because other tests use it.
TOOL_S = 4 * SLOW_S
# The settings that were the defaults until 0.15. `none` is the name that 0.15 has for `sloppy_quorum`.
SLOPPY_UNSYNCED = {'default_consistency': 'none', 'default_dw': 0}
# Programs that run at the same time have ports of their own: single ones, and blocks. All are below
# those that the system gives to connections that it makes.
LANES = 24
PORTS = range(20000, 32000)
LOOP_PORTS = range(10, 10 * max(LOOPS or 1, 4), 10)  # above the first loop's
BLOCKS = range(10000, 20000)
PR_SET_PDEATHSIG, PR_SET_DUMPABLE, PR_CAPBSET_DROP = 1, 4, 24
CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH = 1, 2

# The methods that can time out, with the number of parameters that come before their options.
PARAMETER_COUNTS = {
    'buckets': 0, 'list': 1, 'drop': 1, 'scan': 1, 'follow': 1, 'changes': 1, 'get': 2, 'put': 3, 'delete': 2,
    'change': 4, 'get_many': 2, 'put_many': 2, 'delete_many': 2, 'register_get': 2, 'register_put': 3,
    'register_delete': 2, 'register_touch': 2, 'register_add': 3, 'register_get_many': 2,
    'register_put_many': 2, 'register_delete_many': 2, 'register_commit': 1, 'register_snapshot': 1}

# The code `not_ready` has other causes too, and only its message tells them apart.
STARTING = re.compile('is still reading its store|does not serve yet|has just started|is building the')

# The answers that the current test has got, and how many of them were `overloaded` or `slow` unseen.
hidden = collections.Counter()

_prctl = ctypes.CDLL(None).prctl
_thread = threading.local()
# Ports have no seed, so that a run avoids those that the run before it has left in use. They decide no
# result: each is checked to be free, and the owners of a key do not depend on addresses.
_port_chance = random.Random()


class Refused(Exception):
    """An error of Shoal's: code, message, details."""

    def __init__(self, error):
        self.code, self.message, self.details = error
        super().__init__(f'{self.code}: {self.message} {self.details}')


def names_timeout(params):
    return bool(params) and isinstance(params[-1], dict) and 'timeout_ms' in params[-1]


def with_timeout(method, params):
    """Adds the long timeout to a request's options. A malformed request stays as it is."""
    count = PARAMETER_COUNTS.get(method)
    if count is None or len(params) not in (count, count + 1):
        return params
    options = params[count] if len(params) > count else {}
    if not isinstance(options, dict):
        return params
    return [*params[:count], {'timeout_ms': REQUEST_TIMEOUT_MS, **options}]


@contextlib.contextmanager
def without_repeats():
    """In this block, Node.call() sends each request once, even to a node that is busy or starting."""
    before, _thread.sends_once = getattr(_thread, 'sends_once', False), True
    try:
        yield
    finally:
        _thread.sends_once = before


def is_busy_or_starting(error):
    """Whether a slow machine can cause this refusal in a healthy cluster."""
    if error.code == 'overloaded':
        return error.details.get('reason') != 'rate_limit'
    return error.code == 'not_ready' and bool(STARTING.search(error.message))


def count_repeat(error):
    """A reload that follows another within 100 ms is refused even by an idle node, so it does not count."""
    if isinstance(error, Refused) and error.code == 'overloaded' and is_busy_or_starting(error):
        hidden['overloaded'] += 'the files were read a moment ago' not in error.message


@without_repeats()
def patiently(call, *arguments, despite='', wanted=None, seconds=SLOW_S):
    """Repeats a call while the node is busy or starting, or refuses it with one of the codes in `despite`,
    such as 'unavailable incomplete'. An error with the code `wanted`, or without `retry_after_ms`, is
    raised at once."""
    end = time.monotonic() + seconds
    while True:
        try:
            return call(*arguments)
        except Refused as error:
            later_ms = error.details.get('retry_after_ms')
            tolerated = is_busy_or_starting(error) or error.code in despite.split()
            if later_ms is None or not tolerated or error.code == wanted or time.monotonic() > end:
                raise
            count_repeat(error)
        time.sleep(later_ms / 1000)


@without_repeats()
def wait_until(what, condition, seconds=SLOW_S, steady=False):
    """Polls until the condition gives something true, and returns that. The pauses grow from 20 to
    200 ms, so that a long wait does not load the nodes. Use `steady` to keep them at 20 ms if the
    condition holds only briefly, or if its calls do the work that brings it about."""
    begun = time.monotonic()
    last = None
    while True:
        try:
            last = condition()
            if last:
                return last
        except (OSError, Refused) as error:
            last = error
            count_repeat(error)
        waited = time.monotonic() - begun
        if waited > seconds:
            raise AssertionError(f'after {seconds} s still not: {what} (last: {last!r})')
        time.sleep(0.02 if steady else min(max(waited / 20, 0.02), 0.2))


def hide_slowness(error, result):
    """A busy machine can make any node or its disk slow for some seconds, and all answers of the node say so
    in the key `unfit`. This removes the key for these two reasons, so that a test can compare whole
    answers, and a library behind a proxy keeps choosing the same node."""
    hidden['answers'] += 1
    told = error[2] if isinstance(error, list) else result
    if isinstance(told, dict) and told.get('unfit') in ('slow', 'disk_slow'):
        del told['unfit']
        hidden['slow'] += 1


class Client:
    """One connection that speaks MessagePack-RPC: send, then receive, or both as call."""
    shows_slowness = False

    def __init__(self, port, timeout=ANSWER_S, host='127.0.0.1'):
        self.socket = socket.create_connection((host, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.unpacker = msgpack.Unpacker(max_buffer_size=1 << 30)
        self.msgids = itertools.count(1)

    def send(self, method, *params):
        msgid = next(self.msgids)
        self.socket.sendall(msgpack.packb([0, msgid, method, with_timeout(method, params)]))
        return msgid

    def receive(self):
        """The next answer: (msgid, result), the result a Refused where the node refused."""
        while True:
            for message in self.unpacker:
                kind, msgid, error, result = message
                assert kind == 1, message
                if not self.shows_slowness:
                    hide_slowness(error, result)
                return msgid, Refused(error) if error is not None else result
            data = self.socket.recv(1 << 20)
            if not data:
                raise ConnectionError('the node closed the connection')
            self.unpacker.feed(data)

    def call(self, method, *params):
        msgid = self.send(method, *params)
        got, result = self.receive()
        assert got == msgid, (got, msgid)
        if isinstance(result, Refused):
            raise result
        return result

    def pipeline(self, requests):
        """Sends all, then reads all; the results in the order of the requests."""
        msgids = [next(self.msgids) for _ in requests]
        packed = b''.join(msgpack.packb([0, msgid, method, with_timeout(method, params)])
                          for msgid, (method, *params) in zip(msgids, requests))
        self.socket.sendall(packed)
        results = dict(self.receive() for _ in requests)
        return [results[msgid] for msgid in msgids]

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


def is_free(port):
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(socket.AF_INET, kind) as probe:
                if kind == socket.SOCK_STREAM:  # connections that linger after their end are no owners
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind(('127.0.0.1', port))
        return True
    except OSError:
        return False


def take_lane():
    """Its number, and a socket whose name holds it until this program ends."""
    for lane in range(LANES):
        holder = socket.socket(socket.AF_UNIX)
        try:
            holder.bind(f'\0shoal-tests-{lane}')
            return lane, holder
        except OSError:
            holder.close()
    sys.exit(f'{LANES} of these programs run already')


def part(ports):
    size = len(ports) // LANES
    return ports[size * _lane:][:size]


def draw_ports(ports):
    """A node's further loops listen above its own port. So those ports must be free too, and must not
    have been given to another node that has yet to start. The comparison starts twelve nodes at once, with
    two ports each."""
    recent = collections.deque(maxlen=32)
    for port in itertools.cycle(_port_chance.sample(ports, len(ports))):
        if all(abs(port - other) not in LOOP_PORTS for other in recent) and \
                all(is_free(port + step) for step in (0, *LOOP_PORTS)):
            recent.append(port)
            yield port


_lane, _holder = take_lane()
_ports = draw_ports(part(PORTS)[:-LOOP_PORTS[-1]])
_blocks = part(BLOCKS)
_next_block = _port_chance.choice(_blocks)


def free_port():
    """A port comes again only after all the other ports of this program."""
    return next(_ports)


def free_block(size):
    """The first of so many free ports in a row. The blocks follow each other, and then begin again."""
    global _next_block
    for first in [*range(_next_block, _blocks.stop - size), *_blocks[:-size]]:
        if all(is_free(first + i) for i in range(size)):
            _next_block = first + size
            return first
    raise AssertionError(f'no {size} ports in a row are free in {_blocks}')


def environment():
    """Without settings of whoever runs this; sanitizers keep little, so that memory can be told."""
    clean = {name: value for name, value in os.environ.items() if not name.startswith('SHOAL')}
    clean['ASAN_OPTIONS'] = 'quarantine_size_mb=1:malloc_context_size=4:' + \
        clean.get('ASAN_OPTIONS', '')
    clean['SHOAL_ACCEPT'] = 'lasting_store'  # /tmp may be in memory, and some tests mount a tmpfs
    clean['UBSAN_OPTIONS'] = 'halt_on_error=1:print_stacktrace=1'
    return clean


def obey_modes():
    """For a process that is about to start: file modes hold for it, even if it is root's."""
    for capability in CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH:
        _prctl(PR_CAPBSET_DROP, capability, 0, 0, 0)


def shoald(*arguments, variables=None, timeout=SLOW_S, prepare=None):
    """Runs shoald to its end."""
    return subprocess.run([SHOALD, *map(str, arguments)], stdin=subprocess.DEVNULL, text=True,
                          capture_output=True, timeout=timeout, preexec_fn=prepare,
                          env={**environment(), **(variables or {})})


def shoal(*arguments, variables=None, stdin='', timeout=TOOL_S):
    """Runs the tool to its end."""
    program = TOOL if arguments and 'gateway' not in arguments else [SHOAL]  # with its usual timeout
    return subprocess.run([*program, *map(str, arguments)], input=stdin, text=True,
                          capture_output=True, timeout=timeout,
                          env={**environment(), **(variables or {})})


class Node:
    """One shoald. `settings` are lines of its configuration; a list stands for several lines."""
    program = SHOALD
    token = None  # that connect() shows
    files_max = None  # descriptors that it may have
    stack_max = None  # bytes of stack that each thread may have
    forbidden = None  # a system call
    group = None  # the directory of a control group to start in
    user = None  # the number of another user to run as

    def __init__(self, directory, name, settings):
        self.directory = pathlib.Path(directory)
        self.name = name
        self.settings = {'name': name, 'data_dir': f'{directory}/data', **settings}
        self.client_port = int(self.settings['listen_client'].rpartition(':')[2])
        self.node_port = int(self.settings['listen_node'].rpartition(':')[2])
        self.log_path = self.directory / 'log'
        self.process = None
        self.client = None
        self.fate = None  # what it may end with, once it was asked to
        self.variables = {}
        self.accepted = environment()['SHOAL_ACCEPT']
        self.directory.mkdir(parents=True, exist_ok=True)

    def __hash__(self):
        """Not by its address in memory, so that a replay finds a set of nodes in the same order."""
        return hash(self.name)

    @property
    def address(self):
        return f'127.0.0.1:{self.client_port}'

    @property
    def data(self):
        return self.directory / 'data'

    def write_config(self):
        lines = []
        for key, value in self.settings.items():
            for each in value if isinstance(value, (list, tuple)) else [value]:
                lines.append(f'{key} = {each}')
        path = self.directory / 'shoald.conf'
        path.write_text('\n'.join(lines) + '\n')
        return path

    def start(self, *flags):
        """Only from the main thread: the node dies with the thread that started it."""
        assert not self.running()
        config = self.write_config()
        variables = {**environment(), 'SHOAL_ACCEPT': self.accepted, **self.variables}
        # Another user may not be able to read the build directory.
        library = shutil.copy(seeds.LIBRARY, self.directory) if self.user and seeds.LIBRARY.exists() \
            else seeds.LIBRARY
        variables = seeds.for_start(self.name, variables, library)
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen(
                [self.program, '--config', config, *flags], stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env=variables, preexec_fn=self._prepare)
        self.fate = None
        return self

    def _prepare(self):
        if self.user:  # first, because it clears the signal below
            os.setgroups([])
            os.setgid(self.user)
            os.setuid(self.user)
            _prctl(PR_SET_DUMPABLE, 1)
        _prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if self.group:
            (self.group / 'cgroup.procs').write_text(str(os.getpid()))
        if self.forbidden:
            call_filter.forbid(self.forbidden)
        if self.files_max:
            resource.setrlimit(resource.RLIMIT_NOFILE, (self.files_max, self.files_max))
        if self.stack_max:
            resource.setrlimit(resource.RLIMIT_STACK, (self.stack_max, self.stack_max))

    @property
    def pid(self):
        return self.process.pid

    def running(self):
        return self.process is not None and self.process.poll() is None

    def ask_to_end(self, number):
        """Only a paused process gets SIGCONT: during LeakSanitizer's check it would hang the process."""
        paused = self.running() and '\nState:\tT' in pathlib.Path(f'/proc/{self.pid}/status').read_text()
        self.fate = number
        self.process.send_signal(number)
        if paused:
            self.resume()

    def _end(self, number):
        self.drop_client()
        self.ask_to_end(number)
        return self.process.wait(SLOW_S)

    def kill(self):
        self._end(signal.SIGKILL)

    def stop(self):
        """An orderly stop; whatever a sanitizer has to say makes it fail."""
        code = self._end(signal.SIGTERM)
        assert code == 0, f'{self.name} stopped with {code}:\n{self.log_end()}'

    def pause(self):
        """Returns when it stands still: until then it may still answer."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def wipe(self):
        """Removes the store, not the identity."""
        assert not self.running()
        shutil.rmtree(self.data / 'store')

    def wait_ended(self, seconds=SLOW_S):
        code = self.process.wait(seconds)
        self.fate = 'ended'
        return code

    def log(self):
        return self.log_path.read_text(errors='replace') if self.log_path.exists() else ''

    def log_end(self, lines=12):
        return '\n'.join(self.log().splitlines()[-lines:])

    def rss(self):
        """Resident bytes."""
        status = pathlib.Path(f'/proc/{self.pid}/status').read_text()
        return int(re.search(r'VmRSS:\s+(\d+) kB', status)[1]) << 10

    def descriptors(self):
        return len(os.listdir(f'/proc/{self.pid}/fd'))

    def unread(self, port=None):
        """Bytes sent to its client port or to `port`, and connections made, that it has yet to take."""
        port, bytes_left = f'{port or self.client_port:04X}', 0
        for line in pathlib.Path('/proc/net/tcp').read_text().splitlines()[1:]:
            _, local, remote, _, queues = line.split()[:5]
            sent, received = (int(queue, 16) for queue in queues.split(':'))
            bytes_left += received * local.endswith(port) + sent * remote.endswith(port)
        return bytes_left

    def connect(self, timeout=ANSWER_S):
        client = Client(self.client_port, timeout)
        if self.token:
            client.call('hello', {'token': self.token})
        return client

    def call(self, method, *params):
        """Waits for a node that is busy or starting, unless the request names its own timeout."""
        if getattr(_thread, 'sends_once', False) or names_timeout(params):
            return self._call_once(method, *params)
        return patiently(self._call_once, method, *params)

    def _call_once(self, method, *params):
        """Over a connection that is kept; dialled again when it broke."""
        if self.client is None:
            self.client = self.connect()
        try:
            return self.client.call(method, *params)
        except OSError:
            self.drop_client()
            raise

    def drop_client(self):
        if self.client:
            self.client.close()
        self.client = None

    def status(self):
        return self.call('status')

    def epoch(self):
        """That part of the status. A node that has just started may serve for a moment before it has it."""
        return self.status()['epoch'] or wait_until('it shows its epoch', lambda: self.status()['epoch'])

    def serves(self):
        return self.running() and self.status()['state'] == 'serving'


class Cluster:
    """Some nodes, and a directory that goes when they do."""

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.key_file = self.directory / 'cluster.key'
        self.nodes = []
        self.forbidden = itertools.repeat(None)  # for each new node

    def key(self):
        if not self.key_file.exists():
            made = shoald('--make-key', self.key_file, variables=seeds.for_start('--make-key', {}))
            assert made.returncode == 0, made.stderr
        return self.key_file

    def next_directory(self, name):
        return self.directory / f'{len(self.nodes)}-{name}'

    def add(self, name, **settings):
        """A node that is not started yet. A setting of None is left out."""
        # draw_ports remembers only the latest ports, so none is drawn for an address that the caller names.
        addresses = {key: settings[key] if key in settings else f'127.0.0.1:{free_port()}'
                     for key in ('listen_client', 'listen_node')}
        given = {'zone': f'zone-{name}', 'cluster_key_file': self.key(), **addresses,
                 'segment_bytes': '16 MiB', 'listen_admin': '', 'loops': LOOPS, **settings}
        given = {key: value for key, value in given.items() if value is not None}
        node = Node(self.next_directory(name), name, given)
        node.forbidden = next(self.forbidden)
        self.nodes.append(node)
        return node

    def add_group(self, names, zones=None, **settings):
        """Nodes that expect each other and are each other's seeds."""
        ports = [free_port() for _ in names]
        addresses = [f'127.0.0.1:{port}' for port in ports[:3]]
        return [self.add(name, zone=zones[i] if zones else f'zone-{name}', expect=list(names),
                         seed=addresses, listen_node=f'127.0.0.1:{ports[i]}', **settings)
                for i, name in enumerate(names)]

    def start(self, names='abc', **settings):
        """A cluster that serves, also registers, and all of whose nodes have links to each other."""
        nodes = self.add_group(names, **settings)
        for node in nodes:
            node.start()
        wait_voting(nodes)
        return nodes

    def end(self):
        """Ends what runs. Raises if a node ended that nobody asked to."""
        faults = []
        for node in self.nodes:
            if node.process is None:
                continue
            if not node.running():
                if node.fate is None:
                    faults.append(f'{node.name} ended by itself ({node.process.returncode})')
                continue
            node.ask_to_end(signal.SIGTERM)
        for node in self.nodes:
            faults += self._end_one(node)
        return faults

    def _end_one(self, node):
        faults = []
        if node.process is None:
            return faults
        node.drop_client()
        try:
            code = node.process.wait(SLOW_S)
            if node.fate == signal.SIGTERM and code != 0:
                faults.append(f'{node.name} stopped with {code}')
        except subprocess.TimeoutExpired:
            node.process.kill()
            node.process.wait()
            faults.append(f'{node.name} did not stop and was killed')
        for line in node.log().splitlines():
            if re.search(r'Sanitizer|runtime error|Assertion', line):
                faults.append(f'{node.name}: {line}')
        return faults


@contextlib.contextmanager
def temporary_cluster():
    """For benchmarks. It fails at its end if a node has ended by itself."""
    with tempfile.TemporaryDirectory(prefix='shoal-bench-') as directory:
        cluster = Cluster(directory)
        try:
            yield cluster
        finally:
            faults = cluster.end()
        assert not faults, faults


def wait_whole(nodes, seconds=SLOW_S):
    """Until all serve and no one of them routes around another."""
    names = {node.name for node in nodes}

    def whole():
        for node in nodes:
            assert node.running(), f'{node.name} ended by itself: {node.log()[-500:]}'
        for node in nodes:
            status = node.status()
            usable = {member['name'] for member in status['members']
                      if member['state'] == 'alive' and not member['routed_around']}
            if status['state'] != 'serving' or not names <= usable:
                return False
        return True
    wait_until(f'{sorted(names)} serve and have links to each other', whole, seconds)


def wait_voting(nodes):
    """Until registers work too. A node refuses them until it has learned that all members have the
    feature, and clients do not repeat a request after that refusal."""
    def votes(node):
        hello = node.call('hello')
        if 'register_get' not in hello['methods']:  # a release without registers
            return True
        return 'registers' in hello['features'] and not node.status()['register_partitions_waiting']
    wait_whole(nodes)
    wait_until('all vote on registers', lambda: all(map(votes, nodes)))


def wait_delivered(nodes, seconds=SLOW_S):
    """Until no node keeps copies for another."""
    wait_until('hints_pending is 0 everywhere',
               lambda: all(node.status()['hints_pending'] == 0 for node in nodes), seconds)


def located(node, bucket, keys, owners=None, not_owners=None):
    """The first of the keys that all `owners` own, and none of `not_owners` does."""
    for key in keys:
        names = {owner['name'] for owner in node.call('locate', bucket, key)['owners']}
        if names >= set(owners or ()) and not names & set(not_owners or ()):
            return key
    raise AssertionError(f'no key with owners {owners} and without {not_owners}')


def refused(code, words, call, *arguments):
    """What must be refused, with words that name the offender. Returns the error."""
    try:
        result = patiently(call, *arguments, wanted=code)
    except Refused as error:
        assert error.code == code, error
        assert words in error.message, error
        return error
    raise AssertionError(f'{arguments} was not refused: {repr(result)[:1000]}')


class Skipped(unittest.SkipTest):
    """This machine lacks what a test or a benchmark needs. pytest reports the test as skipped."""


def not_installed(reason):
    """What to raise for lack of a program that tests/run should have installed. In CI that is a failure."""
    return AssertionError(reason) if os.environ.get('TESTS_MISSING') == 'fail' else Skipped(reason)


@contextlib.contextmanager
def mounted(where, *arguments):
    """A file system of its own at this directory."""
    if os.geteuid() != 0:
        raise Skipped('only root can mount')
    where.mkdir(parents=True, exist_ok=True)
    done = subprocess.run(['mount', *arguments, str(where)], capture_output=True, text=True)
    if done.returncode != 0:
        raise Skipped(f'mount {arguments}: {done.stderr.strip()}')
    try:
        yield where
    finally:
        subprocess.run(['umount', '--lazy', str(where)], check=False)
