#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The scripts that configure, install and measure a release build."""
import json
import pathlib
import runpy
import shutil
import subprocess

from cluster import SLOW_S, environment, run

ROOT = pathlib.Path(__file__).resolve().parents[2]


def execute(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=4 * SLOW_S,
                          env=environment())
    assert done.returncode == 0, done
    return done.stdout


def test_a_release_build_has_benchmarks_and_installs_only_the_product(cluster):
    build = cluster.directory / 'release'
    execute(ROOT / 'deploy/configure', build)
    execute('ninja', '-C', build, '-n', 'tests/bench/floor', 'tests/bench/bench_open',
            'tests/cluster/faults.so')
    assert ' -o tests/' not in execute('ninja', '-C', build, '-t', 'commands', 'install')
    installed = json.loads((build / 'meson-info/intro-installed.json').read_text()).values()
    assert {path.partition('.so')[0].removeprefix('/usr/local/') for path in installed} == {
        'bin/shoal', 'bin/shoald', 'include/shoal.h', 'lib/libshoal', 'lib/libshoal.a',
        'lib/pkgconfig/shoal.pc'}, installed


def test_a_moved_checkout_is_configured_again(cluster):
    old, new = cluster.directory / 'old', cluster.directory / 'new pläce'
    (old / 'deploy').mkdir(parents=True)
    shutil.copy(ROOT / 'deploy/configure', old / 'deploy')
    (old / 'meson.build').write_text("project('small')\n")
    execute(old / 'deploy/configure')
    old.rename(new)
    execute(new / 'deploy/configure')
    execute('ninja', '-C', new / 'build/release', 'reconfigure')
    configured = (new / 'build/release/build.ninja').stat().st_mtime_ns
    execute(new / 'deploy/configure')
    assert (new / 'build/release/build.ninja').stat().st_mtime_ns == configured


def test_benchmarks_exclude_rounds_with_a_dropped_page_cache(_):
    undisturbed = runpy.run_path(ROOT / 'tests/bench/rounds.py')['undisturbed']

    def measure(costs, refaults):
        return undisturbed(iter(costs).__next__, 2, 3, iter(refaults).__next__)

    assert measure([10, 11], [5, 5, 900, 930]) == ([10, 11], '')
    assert measure([10, 30, 11], [5, 5, 5, 900, 900, 900]) == ([10, 11], ' (1 of 3 rounds excluded)')
    assert 'UNRELIABLE' in measure([30, 31, 32], range(0, 6000, 1000))[1]


if __name__ == '__main__':
    run(globals())
