# SPDX-License-Identifier: Apache-2.0
"""Finds the modules and programs that a test uses, although the packages of its suite do not provide them.

Such a test passes on a machine that has run other suites before, and fails on a new one. Modules are
read from the imports of the test's file and of the harness. Programs are noted when the test starts them,
so this misses those that a shell starts. Only files of Debian packages are judged."""
import ast
import functools
import importlib.util
import os
import pathlib
import re
import shutil
import subprocess
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
INSTALL_PACKAGES = TESTS.parents[1] / 'deploy/install-packages'
# These suites use programs from elsewhere too, such as a Docker engine, or install more while they run.
UNCHECKED_MARKS = {'compose', 'compose_projects', 'kubernetes', 'manifests', 'debian', 'downloads', 'redis'}
NOT_QUICK = {'slow', 'nightly', 'timed'}  # --quick leaves these tests of a quick file out
# For the list `cluster`, tests/run unpacks these servers unless the machine has them.
UNPACKED = {'nginx', 'haproxy', 'prometheus', 'promtool'}
NODE_JS = {'node', 'npm'}  # No list has them, because Debian's are too old.

_started = set()


def _note_program(event, arguments):
    if event == 'subprocess.Popen':
        _started.add(os.fsdecode(arguments[0]))


sys.addaudithook(_note_program)


def take_started_programs():
    """Those that were started since the last call."""
    return [_started.pop() for _ in range(len(_started))]


def list_for(marks):
    """The smallest list of deploy/install-packages with which tests/run runs a test that has these marks."""
    if marks & UNCHECKED_MARKS:
        return None
    if 'java' in marks:
        return 'java'
    return 'quick' if 'soak' in marks or ('quick' in marks and not marks & NOT_QUICK) else 'cluster'


def output_of(*command):
    return subprocess.run(command, capture_output=True, text=True, errors='replace', check=False).stdout


@functools.cache
def provided_files(list_name):
    """The files of a bare system, of the list, and of all packages that those depend on."""
    waiting = output_of(INSTALL_PACKAGES, '--print', 'unit').split()
    waiting += output_of(INSTALL_PACKAGES, '--print', list_name).split()
    packages, leads_to = {}, {}
    fields = '${binary:Package};${Package};${Essential} ${Priority};${Provides};${Pre-Depends},${Depends}\n'
    for line in output_of('dpkg-query', '--show', '--showformat', fields).splitlines():
        full_name, name, rank, provides, depends = re.sub(r' \(.*?\)', '', line).split(';')
        packages.setdefault(name, []).append(full_name)
        leads_to.setdefault(name, []).extend(re.findall(r'([\w.+-]+)(?::\w+)?', depends))
        for virtual in re.findall(r'[\w.+-]+', provides):
            leads_to.setdefault(virtual, []).append(name)
        if re.search('yes|required', rank) or name == 'apt':
            waiting.append(name)
    provided = []
    while waiting:
        name = waiting.pop()
        provided += packages.pop(name, [])
        waiting += leads_to.pop(name, [])
    # /bin is a link to /usr/bin, and packages use both names.
    return {file.removeprefix('/usr') for file in output_of('dpkg-query', '-L', *provided).splitlines()}


@functools.cache
def missing_package(file, list_name):
    """The package of this file, if the list does not bring it."""
    real = os.path.realpath(file)
    if not real.startswith('/usr/') or real.removeprefix('/usr') in provided_files(list_name):
        return None
    return output_of('dpkg-query', '--search', real, real.removeprefix('/usr')).partition(':')[0]


@functools.cache
def imports_of(path):
    """Also those inside functions."""
    names = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            names.update(each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            names.update([node.module], (f'{node.module}.{each.name}' for each in node.names))
    return names


@functools.cache
def modules_of(path):
    """The files of the libraries that a test's file imports, itself or through the harness."""
    files, libraries = [path], set()
    for file in files:
        for name in imports_of(file):
            own = TESTS / f'{name.replace(".", "/")}.py'
            if not own.is_file():
                libraries.add(name.partition('.')[0])
            elif own not in files:
                files.append(own)
    found = {name: importlib.util.find_spec(name) for name in libraries - sys.stdlib_module_names}
    return {f'the module {name}': spec.origin for name, spec in found.items() if spec and spec.origin}


def findings(path, programs, list_name):
    """What the test in this file, which has started these programs, would miss with only this list."""
    if not list_name or not shutil.which('dpkg-query'):
        return []
    used = dict(modules_of(path))
    for program in set(programs) - NODE_JS:
        file = shutil.which(program)
        if file and (list_name == 'quick' or os.path.basename(file) not in UNPACKED):
            used[f'the program {program}'] = file
    return [f'this test uses {what}, but the list `{list_name}` of deploy/install-packages lacks {package}'
            for what, file in sorted(used.items()) if (package := missing_package(file, list_name))]
