# SPDX-License-Identifier: Apache-2.0
"""Builds the Go client's own tests, and the driver through which the tests of all clients call it."""
import fcntl
import functools
import os
import pathlib

from harness.client_rules import CACHE, CLIENTS, execute

PACKAGE = CLIENTS / 'go'
DRIVER = pathlib.Path(__file__).parents[1] / 'clients/go'
BUILD = pathlib.Path(os.environ['BUILD']).resolve()
VARIABLES = {'GOCACHE': str(CACHE / 'go'), 'GOFLAGS': '-buildvcs=false', 'GOPROXY': 'off',
             'SHOALD': str(BUILD / 'node/io/shoald')}


def go(directory, *words, **variables):
    return execute(directory, 'go', *words, **VARIABLES, **variables)


def build(directory, name, *words, **variables):
    """Several test programs may call this at once. Go leaves a program alone if it is up to date."""
    program = BUILD / 'tests/cluster' / name
    with open(program.with_suffix('.lock'), 'w') as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        go(directory, *words, '-o', program, '.', **variables)
    return program


@functools.cache
def driver(race=True):
    """The path of the program in clients/go. A data race makes it end."""
    os.environ['GORACE'] = 'halt_on_error=1'
    return build(DRIVER, f'go_driver{"_race" * race}', 'build', *['-race'] * race)


def run_own_tests(*flags, folder='', **variables):
    program = build(PACKAGE / folder, f'go_tests{folder and "_of_cluster"}', 'test', '-race', '-c')
    return execute(PACKAGE / folder, program, '-test.timeout=5m', *flags, **VARIABLES, **variables)
