# SPDX-License-Identifier: Apache-2.0
"""libshoal as somebody gets it who installs Shoal: the header, pkg-config, both libraries, the
examples and the C of the manual, against three nodes and against servers that mean harm.

CC, SANITIZE and BUILD say which compiler, which sanitizers, and which build directory."""
import atexit
import functools
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import threading

import pytest

from harness.c_programs import CC, FLAGS, SANITIZE, WRITES_REACH_ALL, run_program
from harness.certificates import Authority, use_tls
from harness.cluster import SLOW_S, environment, free_port, wait_until, wait_voting
from harness.proxy import Proxy

HERE = pathlib.Path(__file__).parent
ROOT = HERE.parents[2]
CLIENT = ROOT / 'proto' / 'client'
STRICT = ['-Wall', '-Wextra', '-pedantic', '-Wshadow', '-Werror']
CXX = shutil.which('clang++-22') or shutil.which('clang++') or shutil.which('g++')

without_coverage = pytest.mark.skipif('LLVM_PROFILE_FILE' in os.environ,
                                      reason='measuring coverage adds symbols and counters to the library')


class Installed:
    """What `ninja install` leaves under a DESTDIR, and programs compiled against it."""

    def __init__(self):
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix='shoal-installed-'))
        destination = self.directory / 'root'
        run_program('meson', 'install', '-C', os.environ['BUILD'], '--no-rebuild', '--quiet',
                    '--destdir', destination)
        self.pc = next(destination.rglob('pkgconfig/shoal.pc'))
        self.libraries = self.pc.parent.parent
        self.header = next(destination.rglob('shoal.h'))
        self.programs = [path.name for path in destination.rglob('bin/*')]
        self.files = {'/'.join(path.parts[-3:]) for path in destination.rglob('*')}
        self.sysroot = {'PKG_CONFIG_PATH': str(self.pc.parent),
                        'PKG_CONFIG_SYSROOT_DIR': str(destination)}

    def flags(self, *options):
        return shlex.split(run_program('pkg-config', *options, 'shoal', variables=self.sysroot).stdout)

    def compile(self, source, *flags, libraries=None):
        program = self.directory / f'{source.stem}-{len(os.listdir(self.directory))}'
        run_program(*CC, *FLAGS, '-g', *flags, *self.flags('--cflags'), source, '-o', program,
                    *(libraries or self.flags('--libs')))
        return program

    def static(self):
        """What a program links to have the library in itself."""
        found = self.flags('--libs', '--static')
        return [str(self.libraries / 'libshoal.a') if flag == '-lshoal' else flag for flag in found]

    def run(self, program, *arguments, variables=None, **rest):
        return run_program(program, *arguments, **rest,
                           variables={'LD_LIBRARY_PATH': str(self.libraries), **(variables or {})})


@functools.cache
def installed():
    library = Installed()
    atexit.register(shutil.rmtree, library.directory, ignore_errors=True)
    return library


def declared():
    """The functions of the headers, without those that are written out in them."""
    text = ''.join(header.read_text() for header in CLIENT.glob('shoal*.h'))
    text = re.sub(r'/\*.*?\*/', '', text, flags=re.S)
    text = re.sub(r'static inline.*?\n}\n', '', text, flags=re.S)
    return set(re.findall(r'\b(shoal_\w+)\(', text))


def is_of_sanitizer(symbol):
    return symbol.startswith(('___asan_', '__odr_asan_', '__unnamed_'))


def symbols(*command):
    rows = [line.split() for line in run_program('nm', *command).stdout.splitlines()]
    return {row[2] for row in rows if len(row) == 3 and not is_of_sanitizer(row[2])}


@without_coverage
def test_the_api_is_exported_and_nothing_else():
    library = installed().libraries / 'libshoal.so'
    assert symbols('-D', '--defined-only', library) == declared()
    assert symbols('-g', '--defined-only', installed().libraries / 'libshoal.a') == declared()
    dynamic = run_program('readelf', '-d', library).stdout
    assert re.search(r'SONAME.*\[libshoal\.so\.\d+\.\d+\]', dynamic), dynamic


@without_coverage
def test_the_library_has_no_state_of_its_own():
    """The table of lookups is used only after shoal_allow_threads."""
    listed = run_program('nm', '-f', 'sysv', installed().libraries / 'libshoal.a').stdout
    rows = [[cell.strip() for cell in line.split('|')] for line in listed.splitlines()]
    found = [row[0] for row in rows if len(row) == 7 and not is_of_sanitizer(row[0]) and
             re.match(r'\.t?(data|bss)(?!\.rel\.ro)|\*COM\*', row[6])]
    assert len(rows) > 100 and found == ['lookups'], found


def test_what_is_installed_is_complete():
    assert {'shoal', 'shoald'} <= set(installed().programs), installed().programs
    assert {'man/man1/shoal.1', 'man/man1/shoal-get.1', 'man/man5/shoald.conf.5', 'man/man8/shoald.8',
            'bash-completion/completions/shoal', 'bash-completion/completions/shoald'} <= installed().files
    version = run_program('pkg-config', '--modversion', 'shoal', variables=installed().sysroot).stdout
    assert re.fullmatch(r'\d+\.\d+\.\d+\n', version), version
    assert not re.search(r'#\s*include\s*"', installed().header.read_text())


def test_the_header_is_c99_and_cxx():
    source = installed().directory / 'header.c'
    source.write_text('#include <shoal.h>\n#include <shoal_register.h>\n#include <shoal_types.h>\n'
                      '#include <shoal_batch.h>\n'
                      '#include <shoal_scan.h>\n#include <shoal_follow.h>\n'
                      '#include <shoal_watch.h>\n#include <shoal_index.h>\n#include <shoal_transaction.h>\n'
                      'int main(void) { return shoal_version()[0] == 0 || shoal_text(0).size; }\n')
    installed().run(installed().compile(source, '-std=c99', *STRICT, '-Wstrict-prototypes'))
    for standard in ('c++11', 'c++20'):
        run_program(CXX, f'-std={standard}', *STRICT, '-fsyntax-only', '-x', 'c++', source,
                    *installed().flags('--cflags'))


def test_each_installed_header_compiles_by_itself():
    names = {header.name for header in installed().header.parent.glob('shoal*.h')}
    assert names == {header.name for header in CLIENT.glob('shoal*.h')}
    sources = [installed().directory / f'only_{name}.c' for name in sorted(names)]
    for source, name in zip(sources, sorted(names)):
        source.write_text(f'#include <{name}>\n')
    for compiler in ([*CC, '-std=c99'], [CXX, '-std=c++11', '-x', 'c++']):
        run_program(*compiler, *STRICT, '-fsyntax-only', *installed().flags('--cflags'), *sources)


def user(part, node, libraries=None, **rest):
    program = installed().compile(HERE / 'libshoal_user.c', '-std=c99', *STRICT,
                                  libraries=libraries)
    result = installed().run(program, part, node, **rest)
    # A sanitizer that was asked to refuse memory says so.
    said = re.sub(r'==\d+==WARNING: AddressSanitizer failed to allocate.*\n', '', result.stderr)
    assert result.stdout.endswith('passed\n') and not said, result
    return result


def test_mistakes_are_answered_with_errors():
    user('arguments', '127.0.0.1:7401')


def test_options_go_out_and_answers_come_in(cluster):
    user('options', cluster.start('abc', **WRITES_REACH_ALL)[0].address)


def test_registers_are_modified_and_locked(cluster):
    node = cluster.start('a')[0]
    wait_until('registers work', lambda: node.call('register_get', 'b', 'k'))
    user('modify', node.address)
    user('locks', node.address)


def test_a_handle_outlives_an_exception_or_a_jump_out_of_decide(cluster):
    node = cluster.start('a')[0]
    wait_until('registers work', lambda: node.call('register_get', 'b', 'k'))
    compiled = cluster.directory / 'throw.o'
    run_program(CXX, '-c', '-fPIC', *installed().flags('--cflags'), HERE / 'libshoal_throw.cc',
                '-o', compiled)
    for libraries in installed().flags('--libs'), installed().static():
        program = installed().compile(compiled, libraries=[*libraries, '-lstdc++'])
        installed().run(program, node.address)


def test_counters_sets_and_maps_are_changed_and_read(cluster):
    node = cluster.start('a')[0]
    wait_until('types work', lambda: 'types' in node.call('hello')['features'])
    user('types', node.address)
    user('batches', node.address)


def test_indexes_are_queried_and_registers_followed(cluster):
    node, = cluster.start('a')
    wait_voting([node])
    proxy = Proxy(node)
    program = installed().compile(HERE / 'libshoal_indexes.c', '-std=c99', *STRICT)
    for part in 'arguments', 'queries', 'follow':
        installed().run(program, part, node.address)
    proxy.faults['declare_index'] = {'declared': False}
    installed().run(program, 'late', proxy.address)
    assert 1 <= len(proxy.heard('declare_index')) <= 4


def test_transactions(cluster):
    node = cluster.start('abc')[0]
    program = installed().compile(HERE / 'libshoal_transactions.c', '-std=c99', *STRICT)
    for part in 'shop', 'fence', 'sizes', 'limits', 'pipeline':
        installed().run(program, part, node.address)


def test_the_library_is_a_good_neighbour(cluster):
    node = cluster.start('a')[0]
    user('neighbours', node.address)
    user('neighbours', node.address, libraries=installed().static())


def test_a_name_with_shoals_gives_tls_to_a_program_that_knows_nothing_of_it(cluster):
    authority = Authority(cluster.directory)
    node = use_tls(cluster.add('a', **authority.issue().settings).start(), authority.context())
    wait_until('it serves', node.serves)
    user('neighbours', f'shoals://{node.address}', libraries=installed().static(),
         variables={'SSL_CERT_FILE': str(authority.file)})


def test_a_forked_process_does_no_harm(cluster):
    node = cluster.start('a')[0]
    program = installed().compile(HERE / 'libshoal_user.c')
    with subprocess.Popen([program, 'fork', node.address], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, env={
                              **environment(), 'LD_LIBRARY_PATH': str(installed().libraries)}) as it:
        try:
            assert it.stdout.readline() == 'ready\n'
            node.kill()
            output, _ = it.communicate('go\n', SLOW_S)
            assert output == 'passed\n' and it.returncode == 0, output
        finally:
            it.kill()


@pytest.mark.one_loop('the client tries one port after another, and may end with a timeout')
def test_what_there_is_no_memory_for_is_refused(cluster):
    node = cluster.start('a', value_bytes_max='8 MiB', object_bytes_max='9 MiB')[0]
    node.call('put', 'b', 'large', bytes(8 << 20))
    if SANITIZE != 'none':  # they take the address space for themselves
        limits = 'max_allocation_size_mb=4:allocator_may_return_null=1'
        result = user('memory', node.address, variables={'ASAN_OPTIONS': limits}) \
            if 'address' in SANITIZE else None
    else:
        program = installed().compile(HERE / 'libshoal_user.c')
        result = installed().run('prlimit', f'--as={24 << 20}', program, 'memory', node.address)
    assert result is None or 'larger than the memory left' in result.stdout, result


def blocking():
    return installed().compile(CLIENT / 'examples' / 'blocking.c', '-std=c99', *STRICT)


def test_the_blocking_example_resolves_siblings(cluster):
    nodes = cluster.start('abc')
    program = blocking()
    nodes[0].call('put', 'sets', 's', b'left\n')
    nodes[1].call('put', 'sets', 's', b'right\n')
    result = installed().run(program, nodes[2].address, 'sets', 's', 'new')
    assert sorted(result.stdout.split()) == ['left', 'new', 'right'], result
    writers = [subprocess.Popen([program, nodes[i % 3].address, 'sets', 's', f'word{i}'],
                                stdout=subprocess.DEVNULL, env={
                                    **environment(), 'LD_LIBRARY_PATH': str(installed().libraries)})
               for i in range(6)]
    assert all(writer.wait(SLOW_S) == 0 for writer in writers)
    result = installed().run(program, nodes[0].address, 'sets', 's')
    assert set(result.stdout.split()) == {'left', 'new', 'right', *(f'word{i}' for i in range(6))}
    assert len(nodes[0].call('get', 'sets', 's')['values']) == 1


def test_the_event_loop_example_keeps_many_under_way(cluster):
    nodes = cluster.start('abc')
    program = installed().compile(CLIENT / 'examples' / 'event_loop.c', '-std=c99', *STRICT)
    lines = ''.join(f'key{i} value {i}\n' for i in range(2000))
    result = installed().run(program, nodes[0].address, 'lines', stdin=lines)
    assert result.stderr == '2000 stored, 0 failed\n', result.stderr
    assert sorted(int(line.split()[0]) for line in result.stdout.splitlines()) == [*range(1, 2001)]
    assert nodes[1].call('get', 'lines', 'key1999')['values'] == [b'value 1999']
    result = installed().run(program, 'localhost:1', 'lines', stdin='k v\n', code=1)
    assert 'names are not looked up' in result.stdout, result


def test_the_c_of_the_documents_works_as_written(cluster):
    source = installed().directory / 'document.c'
    page = ROOT / 'proto/client/README.md'
    snippet = re.search(r'```c\n(.*?)```', page.read_text(), re.S)[1]
    node = cluster.start('abc')[0]
    assert snippet.count('127.0.0.1:7401') == 1
    source.write_text(snippet.replace('127.0.0.1:7401', node.address))
    result = installed().run(installed().compile(source, *STRICT))
    assert result.stdout == '1 value: milk, bread\n' and not result.stderr, result


def test_a_name_stands_for_all_its_addresses(cluster):
    program = blocking()
    node = cluster.start('a')[0]
    port = node.address.split(':')[1]
    installed().run(program, f'localhost:{port}', 'sets', 's', 'word')
    result = installed().run(program, 'no-such-host.invalid:7401', 'sets', 's', code=1)
    assert 'unreachable' in result.stderr and 'name that' in result.stderr, result
    if not socket.has_ipv6 or not pathlib.Path('/proc/net/if_inet6').exists():
        return
    port = free_port()
    cluster.add('six', listen_client=f'[::1]:{port}').start()
    wait_until('a node is reached over IPv6', lambda: installed().run(
        program, f'[::1]:{port}', 'sets', 's', 'word', code=None).returncode == 0)
    if '::1' in {found[4][0] for found in socket.getaddrinfo('localhost', port)}:
        installed().run(program, f'localhost:{port}', 'sets', 's', 'word')


class Hostile:
    """Accepts, and says to everybody what it was told to, until it is closed."""

    def __init__(self, words):
        self.words = words
        self.listener = socket.create_server(('127.0.0.1', 0))
        self.address = '127.0.0.1:%d' % self.listener.getsockname()[1]
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self):
        connections = []
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                break
            connections.append(connection)
            try:
                for word in self.words:
                    connection.sendall(word)
                if self.words and self.words[-1] == b'':
                    connection.close()
            except OSError:
                pass
        for connection in connections:
            connection.close()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.thread.join(SLOW_S)


GREETED = b'\x94\x01\xce\x80\x00\x00\x01\xc0\x80'  # an answer to hello, an empty map


def test_hostile_servers_get_no_further_than_an_error():
    program = blocking()
    hostile = [Hostile(words) for words in (
        [],  # silence
        [b''],  # the end
        [b'HTTP/1.1 400 Bad Request\r\n\r\n'],
        [random.randbytes(1 << 20), b''],
        [b'\xdd\xff\xff\xff\xff' * 1000],  # arrays of four billion
        [b'\x91' * 100000],  # nested ever deeper
        [GREETED, b'\x94\x01\x00\xc0\xc6\x03\xff\xff\xff'],  # 64 MiB that never come
        [GREETED * 10000, b''],
        [GREETED, b'\x94\x01' + bytes(1000)],
    )]
    running = [subprocess.Popen([program, server.address, 'b', 'k', 'word'], text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE, env={
                                    **environment(), 'LD_LIBRARY_PATH': str(installed().libraries)})
               for server in hostile]
    for program_, server in zip(running, hostile):
        output, errors = program_.communicate(timeout=SLOW_S)
        assert program_.returncode == 1 and errors.startswith('get: '), (server.words, errors)
        assert not output
        server.close()


def test_a_broken_pipe_is_no_signal(cluster):
    """The node goes while requests are on their way to it."""
    program = installed().compile(CLIENT / 'examples' / 'event_loop.c')
    node = cluster.start('a')[0]
    with subprocess.Popen([program, node.address, 'b'], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          preexec_fn=lambda: signal.signal(signal.SIGPIPE, signal.SIG_DFL), env={
                              **environment(), 'LD_LIBRARY_PATH': str(installed().libraries)}) as it:
        try:
            it.stdin.write('k v\n')
            it.stdin.flush()
            assert it.stdout.readline() == '1 ok\n'
            node.kill()
            _, errors = it.communicate(f'k {"v" * 3000}\n' * 50, SLOW_S)
            assert it.returncode == 1 and errors == '1 stored, 50 failed\n', (it.returncode, errors)
        finally:
            it.kill()
