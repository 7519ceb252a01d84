# SPDX-License-Identifier: Apache-2.0
"""The scripts that configure, install and measure a release build."""
import json
import os
import pathlib
import re
import runpy
import shutil
import subprocess

import pytest

from harness.cluster import SHOAL, SHOALD, SLOW_S, environment

ROOT = pathlib.Path(__file__).resolve().parents[3]
FIND_COMPILER = ROOT / 'deploy/build-helpers/find-compiler'


def execute(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=4 * SLOW_S,
                          env=environment())
    assert done.returncode == 0, done
    return done.stdout


@pytest.mark.nightly
def test_a_release_build_has_benchmarks_and_installs_only_the_product(cluster):
    build = cluster.directory / 'release'
    execute(ROOT / 'deploy/configure', build)
    # Meson warns like this of a feature that the oldest version named in meson.build lacks.
    assert 'uses feature introduced in' not in (build / 'meson-logs/meson-log.txt').read_text()
    execute('ninja', '-C', build, '-n', 'tests/bench/floor', 'tests/bench/bench_core',
            'tests/cluster/faults.so')
    assert ' -o tests/' not in execute('ninja', '-C', build, '-t', 'commands', 'install')
    assert '-Werror' not in execute('ninja', '-C', build, '-t', 'commands', 'node/io/shoald').split()
    installed = json.loads((build / 'meson-info/intro-installed.json').read_text()).values()
    assert {path.partition('.so')[0].removeprefix('/usr/local/') for path in installed} == {
        'bin/shoal', 'bin/shoald', 'include/shoal.h', 'include/shoal_batch.h',
        'include/shoal_follow.h', 'include/shoal_index.h', 'include/shoal_transaction.h',
        'include/shoal_register.h', 'include/shoal_scan.h', 'include/shoal_types.h', 'include/shoal_watch.h',
        'lib/libshoal', 'lib/libshoal.a', 'lib/pkgconfig/shoal.pc',
        'share/man/man1', 'share/man/man5', 'share/man/man8', 'share/bash-completion/completions'}, installed
    (build / 'man1/shoal.1').touch()
    execute('ninja', '-C', build, '-t', 'clean')  # as deploy/build does, also that of the last release


@pytest.mark.nightly
def test_a_build_does_not_need_liburing(cluster):
    build, packages = cluster.directory / 'release', cluster.directory / 'pkgconfig'
    packages.mkdir()
    for directory in execute('pkg-config', '--variable=pc_path', 'pkg-config').strip().split(':'):
        for found in pathlib.Path(directory).glob('*.pc'):
            if not found.name.startswith('liburing'):
                shutil.copy(found, packages)
    execute('env', f'PKG_CONFIG_LIBDIR={packages}', ROOT / 'deploy/configure', build)
    assert not re.search('-luring|liburing[.]', (build / 'build.ninja').read_text())
    transfer = 'node/io/libio.a.p/net_transfer.c.o'
    execute('ninja', '-C', build, transfer)
    assert 'io_uring' not in execute('nm', build / transfer)


@pytest.mark.nightly
def test_a_moved_checkout_is_configured_again(cluster):
    old, new = cluster.directory / 'old', cluster.directory / 'new pläce'
    shutil.copytree(ROOT / 'deploy', old / 'deploy', ignore=shutil.ignore_patterns('node_modules'))
    (old / 'meson.build').write_text("project('small')\n")
    execute(old / 'deploy/configure')
    old.rename(new)
    execute(new / 'deploy/configure')
    execute('ninja', '-C', new / 'build/release', 'reconfigure')
    configured = (new / 'build/release/build.ninja').stat().st_mtime_ns
    execute(new / 'deploy/configure')
    assert (new / 'build/release/build.ninja').stat().st_mtime_ns == configured


@pytest.mark.parametrize('installed, kinds, found', [
    ({'clang': '14.0.6', 'clang-22': '22.1.8', 'gcc': '16.2.0'}, 'clang gcc', 'clang-22'),
    ({'clang': '14.0.6', 'gcc': '16.2.0'}, 'clang gcc', 'gcc'),
    ({'clang': '23.1.0', 'gcc': '12'}, 'gcc clang', 'clang'),
    ({'gcc': '15', 'gcc-16': '16'}, 'gcc', 'gcc-16'),
    ({'clang': '21.1.0', 'gcc': '15'}, 'clang gcc', '')])
def test_a_compiler_that_is_too_old_is_passed_over(tmp_path, installed, kinds, found):
    for name, version in installed.items():
        (tmp_path / name).write_text(f'#!/bin/sh\necho {version}\n')
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([FIND_COMPILER, *kinds.split()], text=True, capture_output=True,
                          env={'PATH': str(tmp_path)})
    assert (done.stdout.strip(), done.returncode) == (found, 0 if found else 1)
    assert found or 'needs clang 22 or gcc 16' in done.stderr


def test_without_apt_the_libraries_are_checked_and_the_missing_ones_named(cluster):
    def install_packages(**variables):
        return subprocess.run([ROOT / 'deploy/install-packages'], text=True, capture_output=True,
                              env={'PATH': str(programs), **variables})

    programs = cluster.directory / 'bin'
    programs.mkdir()
    for name in execute(FIND_COMPILER, 'clang').strip(), 'meson', 'ninja', 'pkg-config', 'python3', 'dirname':
        (programs / name).symlink_to(shutil.which(name, path='/usr/bin:' + os.environ['PATH']))
    assert install_packages().returncode == 0
    (programs / 'ninja').unlink()
    failed = install_packages(PKG_CONFIG_LIBDIR=str(cluster.directory))
    assert failed.returncode == 1 and 'missing: ninja msgpack-c libsodium ' in failed.stderr, failed
    assert 'libsodium-devel' in failed.stderr and 'libev' not in failed.stderr


def test_checkouts_and_archives_know_their_commit(cluster):
    tree = cluster.directory / 'a tree'
    git = 'git', '-C', tree, '-c', 'user.name=test', '-c', 'user.email=test@localhost'
    (tree / 'proto').mkdir(parents=True)
    shutil.copy(ROOT / '.gitattributes', tree)
    script = pathlib.Path(shutil.copy(ROOT / 'proto/commit.sh', tree / 'proto'))
    script.write_text(re.sub('[0-9a-f]{40}', '$Format:%H$', script.read_text()))  # if ROOT is an archive
    for given, shown in ('', 'unknown'), ('"; exit', 'unknown'), ('a' * 40, 'a' * 12):
        assert execute('env', f'SOURCE_COMMIT={given}', script) == f'{shown}\n'
    for command in 'init', 'add .', 'commit -m first', 'archive --prefix=inner/ -o source.tar HEAD':
        execute(*git, *command.split())
    commit = execute(*git, 'rev-parse', 'HEAD')[:12]
    assert execute(script) == f'{commit}\n'
    (tree / '.gitattributes').unlink()
    assert execute(script) == f'{commit}-dirty\n'
    execute('tar', '-C', tree, '-xf', tree / 'source.tar')
    assert execute(tree / 'inner/proto/commit.sh') == f'{commit}\n'


def test_man_pages_and_completion_follow_the_help(cluster):
    def page(name):
        return execute('sh', '-c', 'groff -man -ww -Tascii -P-cbou "$0" 2>&1',
                       cluster.directory / f'man{name[-1]}/{name}')

    def complete(line):
        words = line.split(' ')
        script = ('. "$0"; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)); "_$1" "$1" "${@: -1}" "${@: -2:1}"; '
                  'echo "${COMPREPLY[@]}"')
        return execute('bash', '-c', script, cluster.directory / 'completions' / words[0], *words).split()

    (cluster.directory / 'man1').mkdir(0o700)  # as under a strict umask
    execute(ROOT / 'deploy/build-helpers/manuals.py', SHOAL, SHOALD, cluster.directory)
    assert (cluster.directory / 'man1').stat().st_mode & 0o777 == 0o755
    commands = complete('shoal ')
    assert {'get', 'key', 'repair'} < set(commands)
    assert re.findall(r'shoal-(\S+)\(1\)', page('shoal.1')) == commands
    assert 'shoal' not in commands and 'shoal get fruit apple' in page('shoal.1')
    sources = {f'shoal-{name}.1': execute(SHOAL, name, '--help') for name in commands}
    sources['shoald.8'] = execute(SHOALD, '--help')
    sources['shoald.conf.5'] = (ROOT / 'deploy/shoald.conf').read_text().partition('\n')[2]
    for name, source in sources.items():
        text = page(name).lower()
        lost = [word for word in source.lower().split()[1:]
                if word.strip('#-') not in text and word != 'flags:']
        assert not lost and 'troff:' not in text, (name, lost, text)
    for line, offered in {'shoal --json hea': ['health'], 'shoal get --sib': [],
                          'shoal get --tok': ['--token-file'], 'shoal backups --tok': [],
                          'shoal --token-file get put --sib': ['--sibling'], 'shoal load b ': [],
                          'shoal get b k --r ': ['one', 'quorum', 'all'], 'shoal key u': ['use'],
                          'shoald --data': ['--data-dir'], 'shoald --allow a': ['admin']}.items():
        assert complete(line) == offered, line


@pytest.mark.nightly
def test_the_build_trains_once_and_survives_a_failed_training(cluster):
    tree = cluster.directory / 'small tree'
    shutil.copytree(ROOT / 'deploy', tree / 'deploy')
    (tree / 'meson.build').write_text("project('small', 'c')\n")
    for program in map(pathlib.Path, ('tests/bench/bench_core', 'node/io/shoald', 'proto/client/shoal')):
        (tree / program.parent).mkdir(parents=True)
        (tree / program.parent / 'a.c').write_text('int main(void) { return 0; }')
        (tree / program.parent / 'meson.build').write_text(
            f"executable('{program.name}', link_whole: static_library('a', 'a.c'))")
        with open(tree / 'meson.build', 'a') as top:
            top.write(f"subdir('{program.parent}')\n")

    def optimises(wanted):
        execute('env', '--unset=CC', f'BUILD_PGO={wanted}', tree / 'deploy/build')
        commands = execute('ninja', '-C', tree / 'build/release', '-t', 'commands')
        assert ('-flto' in commands) == ('-fprofile-use' in commands)
        return '-flto' in commands

    assert not optimises('no') and optimises('yes')
    assert 'no work to do' in execute('env', 'BUILD_PGO=', tree / 'deploy/build')
    (tree / 'tests/bench/a.c').write_text('int main(void) { return 1; }')
    assert not optimises('yes')


def test_benchmarks_exclude_rounds_with_a_dropped_page_cache():
    undisturbed = runpy.run_path(ROOT / 'tests/bench/rounds.py')['undisturbed']

    def measure(costs, refaults):
        return undisturbed(iter(costs).__next__, 2, 3, iter(refaults).__next__)

    assert measure([10, 11], [5, 5, 900, 930]) == ([10, 11], '')
    assert measure([10, 30, 11], [5, 5, 5, 900, 900, 900]) == ([10, 11], ' (1 of 3 rounds excluded)')
    assert 'UNRELIABLE' in measure([30, 31, 32], range(0, 6000, 1000))[1]
