# SPDX-License-Identifier: Apache-2.0
"""The fixture `cluster`, and the build that is tested.

    BUILD=build/quick pytest-3 tests/cluster/clients/test_tool.py -k status

BUILD is a build directory, by default build/quick. SHOALD and SHOAL can name other executables.
CLUSTER_KEEP=1 keeps the directory of each test, with the nodes' logs and stores.
TESTS_SEED replaces the fixed seed of the tests' random choices, and of their nodes'.
TESTS_LOOPS gives nodes this many loops, up to seven, unless their test names a number. It leaves out the
tests that have the mark `one_loop`, or do not use the fixture `cluster`.
TESTS_LEDGER names a file that gets a line for each test, which tests/runner/ledger.py sums up."""
import fcntl
import gc
import itertools
import json
import os
import pathlib
import random
import shlex
import shutil
import signal
import sys
import tempfile
import threading
import time

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# These files take much longer than their size suggests, mostly because they run compilers or wait.
LONGEST = {'test_node_client', 'test_python_client', 'test_examples', 'test_node_registers',
           'test_foreign_clients', 'test_tls_clients', 'test_throwaway', 'test_backup_history',
           'test_http_generated', 'test_dashboard', 'test_local_cluster', 'test_build_scripts',
           'test_levels_table', 'test_client_choices', 'test_go_client', 'test_slow_start'}


def describe_build():
    """Tells the harness where the programs are, and how to compile C programs that link with them."""
    build = pathlib.Path(os.environ.get('BUILD') or ROOT / 'build/quick').resolve()
    if not (build / 'meson-info').is_dir():
        raise pytest.UsageError(f'{build} is not a build directory; set BUILD, or use tests/run. '
                                f"To leave out Shoal's own tests, run pytest with --ignore={ROOT}")

    def introspect(part):
        return json.loads((build / f'meson-info/intro-{part}.json').read_text())

    options = {option['name']: option['value'] for option in introspect('buildoptions')}
    compiler = next(source['compiler'] for target in introspect('targets')
                    for source in target['target_sources'] if source.get('language') == 'c')
    sanitizers = options['b_sanitize']  # a list from meson 1.8 on
    os.environ.update(BUILD=str(build), CC=shlex.join(compiler),
                      SANITIZE=sanitizers if isinstance(sanitizers, str) else ','.join(sanitizers) or 'none')
    for name, path in ('SHOALD', 'node/io/shoald'), ('SHOAL', 'proto/client/shoal'), \
                      ('FAULTS', 'tests/cluster/faults.so'):
        os.environ.setdefault(name, str(build / path))


describe_build()
os.environ.setdefault('PYTHONHASHSEED', '0')  # the order of sets in workers, and in programs that tests start
pytest.register_assert_rewrite('harness')
# These modules read the variables set above.
from harness import call_filter, node_version, package_lists, seeds  # noqa: E402
from harness.cluster import LOOPS, Cluster, hidden  # noqa: E402

sys.addaudithook(node_version.audit)


def pytest_sessionstart():
    # A run that is terminated still removes its containers, mounts and directories.
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """What is collected stays until the end, so the garbage collector need not look at it."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    """All workers import all files at the same time. With this lock, only the first compiles each one, and
    the others find it in __pycache__."""
    if not isinstance(collector, pytest.Module) or sys.dont_write_bytecode:
        yield
        return
    with collector.path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def keep_tests_for_several_loops(config, items):
    def fits(item):
        return 'cluster' in item.fixturenames and not item.get_closest_marker('one_loop')

    config.hook.pytest_deselected(items=[item for item in items if not fits(item)])
    items[:] = filter(fits, items)


def pytest_collection_modifyitems(config, items):
    """Workers take whole files in this order. A long file that began last would run alone at the end.
    Apart from the known ones, the size of a file is a fair guess at its duration."""
    def rank(item):
        return item.path.stem not in LONGEST, -item.path.stat().st_size, item.path

    if LOOPS and LOOPS > 1:
        keep_tests_for_several_loops(config, items)
    if hasattr(config, 'workerinput'):
        items.sort(key=rank)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    """The times include the test's fixtures, and the processes that have ended meanwhile."""
    hidden.clear()
    began, processor_s = time.monotonic(), sum(os.times()[:4])
    yield
    if ledger := os.environ.get('TESTS_LEDGER'):
        entry = {'suite': os.environ.get('TESTS_SUITE'), 'file': f'{item.path.parent.name}/{item.path.name}',
                 'test': item.name[:200], 'seconds': round(time.monotonic() - began, 2),
                 'processor_s': round(sum(os.times()[:4]) - processor_s, 2), **dict(hidden)}
        with open(ledger, 'a') as file:  # One write, so the lines of several workers do not mix.
            file.write(json.dumps(entry) + '\n')


def pytest_terminal_summary(terminalreporter, config):
    reports = terminalreporter.getreports('failed') + terminalreporter.getreports('error')
    if tests := sorted({config.cwd_relative_nodeid(report.nodeid) for report in reports}):
        terminalreporter.section('to replay')
        if sys.flags.hash_randomization and not config.getoption('numprocesses', 0):
            terminalreporter.line('Sets had a random order, because pytest began without PYTHONHASHSEED=0.')
        if not seeds.LIBRARY.exists():
            terminalreporter.line(f'The nodes had no seeds, because {seeds.LIBRARY} is missing.')
        for test in tests:
            terminalreporter.line(seeds.replay_command(test))


def socket_paths(test_name):
    """Every second node of a test may not use io_uring; the test's name decides about the first.
    TESTS_SOCKETS=plain or io_uring puts all nodes on one path."""
    paths = {'io_uring': None, 'plain': call_filter.IO_URING_SETUP}
    if chosen := os.environ.get('TESTS_SOCKETS'):
        return itertools.repeat(paths[chosen])
    return itertools.islice(itertools.cycle(paths.values()), len(test_name) % 2, None)


@pytest.fixture(autouse=True)
def seeded(request):
    """A test and its nodes draw the same numbers, whichever tests have run before it."""
    random.seed(f'{seeds.SEED} {request.node.name}')
    seeds.begin(f'{request.path.name} {request.node.name}')


@pytest.fixture(autouse=True)
def only_listed_packages(request):
    """A test fails if it uses a module or a program that tests/run would not have installed for it."""
    yield
    list_name = package_lists.list_for({mark.name for mark in request.node.iter_markers()})
    if findings := package_lists.findings(request.path, package_lists.take_started_programs(), list_name):
        pytest.fail('\n'.join(findings), pytrace=False)


@pytest.fixture
def patient_clients(monkeypatch):
    """The Python and Node.js clients wait for a silent node, which they usually give up after a second.
    With sanitizers on a busy machine, one large request can keep a node silent for longer. Nor do they
    avoid a node as slow, so a test may rely on which node they choose."""
    from harness.python_client import shoal
    for name in '_PING_TICKS', '_DOUBT_TICKS', '_SILENT_TICKS_MAX', '_GREETING_TICKS_MAX', 'LATE_LOOKS':
        monkeypatch.setattr(shoal._router, name, 100 * getattr(shoal._router, name))
    script = ROOT / 'tests/cluster/harness/patient_clients.cjs'
    monkeypatch.setenv('NODE_OPTIONS', f'--require "{script}"', prepend=' ')


@pytest.fixture
def cluster(request):
    """A cluster without nodes. Afterwards the nodes that still run are stopped, and the test fails if
    one has ended by itself or a sanitizer has complained. A failed test shows the end of each log."""
    directory = tempfile.mkdtemp(prefix='shoal-test-')
    made = Cluster(directory)
    made.forbidden = socket_paths(request.function.__name__)
    yield made
    ends = [node.log_end() for node in made.nodes]  # now, because a stop adds many lines
    faults = made.end()
    for node, end in zip(made.nodes, ends):
        print(f'--- {node.name}, the end of its log:\n{node.log_end() if faults else end}')
    if os.environ.get('CLUSTER_KEEP'):
        print(f'kept {directory}')
    else:
        shutil.rmtree(directory, ignore_errors=True)
    # Ctrl-C reaches the nodes too, so they have not ended by themselves then.
    if faults and request.session.exitstatus != pytest.ExitCode.INTERRUPTED:
        pytest.fail('\n'.join(faults), pytrace=False)
