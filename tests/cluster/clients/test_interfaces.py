# SPDX-License-Identifier: Apache-2.0
"""Programs that were written for the last release still compile and link with each of the four libraries.

deploy/manual/reference/stability.md promises that. These tests compare declarations, and build no old
program. test_upgrade.py checks that old programs also get the same results."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

from harness import last_release
from harness.client_rules import CLIENTS, execute
from harness.cluster import Skipped
from harness.go_client import build
from harness.node_client import TYPESCRIPT_PARSER, install_tools

pytestmark = pytest.mark.upgrade

HELPERS = pathlib.Path(__file__).parent / 'interfaces'
# Some changes are reported although they break no program, such as a raised limit or a wider type of a
# parameter. Put a part of such a finding here, with the reason. Empty the list after a release.
HARMLESS = [
    'export type Consistency = Word<',  # It has gained `sloppy_quorum`, and only options have this type.
    '< extends UpdateOptions',  # These interfaces omit only its new member `keepTtl`.
    'Client has lost or changed transact<',  # Its options have gained `ttlMs` and `keepTtl`.
    'OpCheckOptions has lost or changed',  # It has gained the optional `hot`.
    'RegisterListOptions has lost or changed',  # It has gained the optional `r` and `consistency`.
]
# A struct of libshoal whose size the program passes may grow at its end. These are the new ends, which the
# comparison cuts off. Empty this list after a release too.
APPENDED = [('shoal_transaction.h', '    bool hot;\n')]
# The breaks that the changelog gives a step for. Empty this list after a release too.
INTENDED = [
    '.drop takes limit by name', 'DropOptions has lost or changed',  # A drop takes no limit.
    'pyproject.toml asks for 3.11',
]


def code_of(headers):
    text = ''.join(header.read_text() for header in headers.glob('shoal*.h'))
    return re.sub(r'/\*.*?\*/', '', text, flags=re.S)


def functions_in(code):
    return set(re.findall(r'\b(shoal_\w+)\(', code))


def c_probe(headers):
    """C source whose debugging information has every function, type and constant of these headers."""
    code = code_of(headers)
    constants = set(re.findall(r'\bSHOAL_\w+', code)) - set(re.findall(r'^#define (\w+)', code, re.M))
    return '\n'.join([
        *(f'#include <{header.name}>' for header in sorted(headers.glob('shoal*.h'))),
        *(f'__typeof__({name}) *function_{name};' for name in sorted(functions_in(code))),
        *(f'struct {name} struct_{name};' for name in re.findall(r'^struct (\w+) {', code, re.M)),
        *(f'enum {name} enum_{name};' for name in re.findall(r'^enum (\w+) {', code, re.M)),
        'enum constants {', *(f'value_of_{name} = {name},' for name in sorted(constants)), '} constants;'])


def compare_c(old, new, scratch):
    """The libraries are built without debugging information, so abidiff gets one probe for each."""
    (scratch / 'probe.c').write_text(c_probe(old))
    macros, new = [], shutil.copytree(new, scratch / 'cut', ignore=lambda _, names: [
        name for name in names if not name.endswith('.h')])
    for file, members in APPENDED:
        (new / file).write_text((new / file).read_text().replace(members + '};', '};'))
    for name, headers in ('old.so', old), ('new.so', new):
        done = subprocess.run(['gcc', '-g', '-shared', '-fPIC', '-I', headers, 'probe.c', '-o', name],
                              cwd=scratch, capture_output=True, text=True)
        if done.returncode:
            return [line for line in done.stderr.splitlines() if 'error' in line] or [done.stderr]
        macros.append(set(re.findall(r'#define SHOAL_.*', execute(scratch, 'gcc', '-E', '-dM', '-I', headers,
                                                                  'probe.c'))))
    # A renamed member is "harmless" to a linked program, but not to its source. New constants are harmless.
    (scratch / 'enums').write_text('[suppress_type]\ntype_kind = enum\nname_regexp = ^shoal_\n')
    done = subprocess.run(['abidiff', '--harmless', '--suppressions', 'enums', 'old.so', 'new.so'],
                          cwd=scratch, capture_output=True, text=True)
    assert not done.returncode & 3, done  # these bits mean that abidiff itself has failed
    changes = re.split(r'\n(?=  \[C\])', done.stdout)[1:] or [done.stdout]
    return sorted(macros[0] - macros[1]) + (changes if done.returncode else [])


def raised_minimum(old, new, file, prefix):
    """A library must not ask for a later version of its language."""
    before, after = (re.search(prefix + r'([\d.]+)', (clients / file).read_text(), re.M)[1]
                     for clients in (old, new))
    is_raised = [*map(int, after.split('.'))] > [*map(int, before.split('.'))]
    return [f'{file} asks for {after} instead of {before}'] if is_raised else []


def compare_go(old, new, _):
    program = build(HELPERS, 'compare_go', 'build', GO111MODULE='off', GOPATH='/usr/share/gocode')
    findings = execute(HELPERS, program, old / 'go', new / 'go').splitlines()
    return findings + raised_minimum(old, new, 'go/go.mod', '^go ')


def compare_typescript(old, new, _):
    install_tools()
    findings = execute(HELPERS, 'node', 'compare.mjs', old / 'node', new / 'node',
                       TYPESCRIPT_PARSER).splitlines()
    return findings + raised_minimum(old, new, 'node/package.json', '"node": ">=')


def compare_python(old, new, _):
    before, after = (set(execute(HELPERS, sys.executable, 'signatures.py', clients / 'python').splitlines())
                     for clients in (old, new))
    findings = [f'no longer true: {fact}' for fact in sorted(before - after)]
    return findings + raised_minimum(old, new, 'python/pyproject.toml', '^requires-python = ">=')


def released_clients(folder):
    if not last_release.is_in_history(last_release.LAST):
        raise Skipped("git's history with the last release is missing")
    last_release.unpack(last_release.LAST, folder, 'proto/client')
    return folder / 'proto/client'


@pytest.mark.parametrize('compare', [compare_c, compare_go, compare_typescript, compare_python])
def test_no_declaration_breaks_a_program_of_the_last_release(compare, tmp_path):
    findings = compare(released_clients(tmp_path), CLIENTS, tmp_path)
    findings = [finding for finding in findings if not any(part in finding for part in HARMLESS + INTENDED)]
    assert not findings, '\n'.join(findings)


def test_libshoal_keeps_its_name_and_its_symbols(tmp_path):
    library = pathlib.Path(os.environ['BUILD']) / last_release.LIBSHOAL
    assert '[libshoal.so.0.1]' in execute(tmp_path, 'readelf', '--dynamic', library)
    code = code_of(released_clients(tmp_path))
    needed = functions_in(code) - set(re.findall(r'static inline .*?(\w+)\(', code))
    exported = execute(tmp_path, 'nm', '--dynamic', '--defined-only', library).split()
    assert len(needed) > 50 and needed <= set(exported), needed - set(exported)


# Each row has a file, a pattern in it, its replacement, and a part of the finding. Without that part, the
# change is compatible, and must not be reported.
PLANTED = [
    (compare_c, [('shoal.h', r'^struct shoal_options {', r'\g<0> int planted;', "'int planted'"),
                 ('shoal.h', r'(void shoal_close\(.*?)\);', r'\1, int more);', 'function_shoal_close'),
                 ('shoal.h', r'NODE_READS = 1 << 30', 'NODE_READS = 0', 'value_of_SHOAL_OPTION_NODE_READS'),
                 ('shoal_register.h', r'<< 63', '<< 62', 'SHOAL_TTL_KEEP')]),
    (compare_c, [('shoal.h', r'int32_t pr, pw;', 'int32_t pr, renamed;', 'renamed')]),
    (compare_c, [('shoal.h', r'void shoal_close\(', 'void shoal_shut(', 'shoal_close')]),
    (compare_c, [('shoal.h', r'^enum shoal_quorum {', 'enum shoal_renamed {', 'shoal_quorum')]),
    (compare_c, [('shoal.h', r'^enum shoal_option {', r'\g<0> SHOAL_OPTION_NEW = 0,', None),
                 ('shoal.h', r'^void shoal_close\(', r'void shoal_new(void);\n\g<0>', None)]),
    (compare_go, [('go/registers.go', r'^type Register struct {', r'\g<0>\nPlanted int', 'Planted'),
                  ('go/client.go', r'^func \(c \*Client\) Close\(', r'\g<0>more int', 'Close'),
                  ('go/go.mod', r'^go [\d.]+', 'go 1.100', 'go.mod asks for 1.100'),
                  ('go/registers.go', r'^var DeleteRegister\b', 'var deleteRegister', 'DeleteRegister')]),
    (compare_go, [('go/registers.go', r'\Z', 'func (Register) New() {}\ntype NewType struct{}\n', None)]),
    (compare_typescript, [('node/index.d.ts', r'^export interface Registers {', r'\g<0> planted(): void;',
                           'planted'),
                          ('node/testing.d.ts', r'\.\.\.flags: string\[\]', 'flags: string[]', 'throwaway'),
                          ('node/index.d.ts', r'^  unsettled\?: true;', '', 'unsettled')]),
    (compare_typescript, [('node/package.json', r'"\./testing"', '"./tests"', './testing default throwaway'),
                          ('node/package.json', r'"require": {.*?},', '', '. require default Client'),
                          ('node/package.json', r'">=\d+', '">=100', 'package.json asks for 100'),
                          ('node/lib/client.js', r'^export { sessionStore.*?$', '', '. default sessionStore'),
                          ('node/lib/error_types.d.ts', r'^export (class Timeout)', r'declare \1',
                           'Timeout has lost'),
                          ('node/index.d.ts', r'class Client\b', r'abstract \g<0>', 'Client has lost'),
                          ('node/lib/error_types.d.ts', r'class Full\b', 'interface Full', 'Full has lost'),
                          ('node/lib/client.js', r'^  (async )?ping\b', r'\g<0>s', 'lost Client.ping'),
                          ('node/lib/bucket.js', r'^  (async )?touch\b', r'\g<0>s', 'BucketRegisters.touch'),
                          ('node/lib/session_store.js', r'async touch\b', r'\g<0>s', 'SessionStore.touch'),
                          ('node/lib/testing.js', r', stop }', ', end: stop }', 'lost Throwaway.stop'),
                          ('node/lib/errors.js', r'this\.code =', 'this.kind =', 'lost ShoalError.code')]),
    (compare_typescript, [('node/index.d.ts', r'^export interface Registers {', r'\g<0> new?: 1;', None),
                          ('node/lib/client.js', r'\Z', 'export const more = 1;', None),
                          ('node/lib/request.js', r'^  isBulk\b', '  renamed', None),
                          ('node/index.d.ts', r'^export class Client {', r'\g<0> more(): void;', None)]),
    (compare_typescript, [('node/package.json', r'">=\d+', '">=26.1', 'package.json asks for 26.1')]),
    (compare_python, [('python/shoal/_sync.py', r'def put\(self, ', r'\g<0>more: int, ', 'Client.put needs'),
                      ('python/shoal/_types.py', r'^    overwrite: .*?$', '', 'takes overwrite'),
                      ('python/shoal/_types.py', r'^class Sum:.*?^    value:',
                       'class Sum:\n    planted:', 'Sum.value'),
                      ('python/shoal/_errors.py', r'self\.code =', 'self.kind =', 'ShoalError.code is an'),
                      ('python/shoal/_errors.py', r'@property\s+(def region)', r'\1', 'Error.region is an'),
                      ('python/shoal/_errors.py', r'(version\(self\) ->) int', r'\1 str', 'Conflict.version'),
                      ('python/shoal/_sync.py', r'-> list\[Read]', '-> Iterator[Read]', 'get_many returns'),
                      ('python/pyproject.toml', r'">=3\.\d+', '">=3.100', 'pyproject.toml asks for 3.100'),
                      ('python/shoal/__init__.py', r"'Lock', ", '', 'shoal.Lock exists')]),
    (compare_python, [('python/shoal/_types.py', r'^class Entry:.*?^    cursor: .*?$',
                       r'\g<0>\n    new: int = field(default=0, kw_only=True, repr=False, compare=False)',
                       'shoal.Entry has only the fields')]),
    (compare_python, [('python/shoal/_types.py', r'^    overwrite: .*?$', r'\g<0>\n    new: int', None),
                      ('python/shoal/_types.py', r'^    @property\s+def consistency',
                       r'    @property\n    def new(self) -> int: ...\n\g<0>', None),
                      ('python/shoal/_sync.py', r'-> Read:', "-> 'Read':", None),
                      ('python/shoal/_errors.py', r'self\.code =', r'\g<0> self.new =', None)]),
]


@pytest.mark.parametrize('compare, changes', PLANTED)
def test_planted_changes_are_judged_right(compare, changes, tmp_path):
    old, new = released_clients(tmp_path / 'old'), released_clients(tmp_path / 'new')
    for file, pattern, replacement, _ in changes:
        text, count = re.subn(pattern, replacement, (new / file).read_text(), count=1, flags=re.M | re.S)
        assert count, pattern
        (new / file).write_text(text)
    findings = '\n'.join(compare(old, new, tmp_path))
    for *_, part in changes:
        assert part in findings if part else not findings, findings
