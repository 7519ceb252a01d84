# SPDX-License-Identifier: Apache-2.0
"""Every public name of the Python and Node.js packages has help, and the examples in that help work.
The help must stand in the source, because that is what an editor reads."""
import ast
import doctest
import functools
import inspect
import itertools
import pathlib
import re
import typing

import pytest

from harness.client_rules import CLIENTS, execute
from harness.cluster import REQUEST_TIMEOUT_MS
from harness.node_client import PACKAGE, TYPESCRIPT_PARSER, install_tools
from harness.python_client import shoal

PYTHON = CLIENTS / 'python/shoal'
CLASSES = {name: value for name in shoal.__all__
           if inspect.isclass(value := getattr(shoal, name)) and value.__name__ == name}
DEFINITIONS = ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef
DECLARATIONS = [*CLIENTS.glob('node/*.d.ts'), *CLIENTS.glob('node/lib/*.d.ts')]


@functools.cache
def parsed(path):
    return ast.parse(pathlib.Path(path).read_text())


def definitions_of(cls):
    """The source of the class, and of its bases in the package."""
    return [node for base in cls.__mro__ if base.__module__.startswith('shoal.')
            for node in parsed(inspect.getfile(base)).body if getattr(node, 'name', '') == base.__name__]


def without_docstring(nodes, owner=''):
    for node in nodes:
        if isinstance(node, DEFINITIONS) and not node.name.startswith('_'):
            if not ast.get_docstring(node):
                yield owner + node.name
            if isinstance(node, ast.ClassDef):
                yield from without_docstring(node.body, f'{node.name}.')


def bare_attributes(cls):
    """An editor shows only the string that follows an attribute, and not what its class says about it."""
    constructors = [(node.body, r'self\.') for node in cls.body if getattr(node, 'name', '') == '__init__']
    for body, prefix in (cls.body, ''), *constructors:
        for node, text in itertools.pairwise([*body, None]):
            found = re.match(prefix + r'([a-z]\w*)(:| =)', ast.unparse(node))
            if found and not (isinstance(text, ast.Expr) and isinstance(text.value, ast.Constant)):
                yield found[1]


def explained(text):
    """The names that have an entry in a section such as `Args:`."""
    return set(re.findall(r'^    (\w+)(?: \(.*?\))?: \S', text, re.M))


def mentioned(text):
    return explained(text) | set(re.findall(r'`(\w+)[`=(]', text))


def test_pythons_classes_methods_and_attributes_have_help():
    bare = []
    for path in PYTHON.rglob('[!_]*.py'):
        if not path.parent.name.startswith('_'):
            bare += without_docstring(parsed(path).body)
    for name, cls in CLASSES.items():
        own, *bases = nodes = definitions_of(cls)
        bare += without_docstring([own])
        bare += without_docstring([member for base in bases for member in base.body], f'{name}.')
        bare += [f'{name}.{each}' for node in nodes for each in bare_attributes(node)]
    assert not bare


def test_pythons_aliases_and_constants_have_help():
    blocks = [node.body for node in ast.walk(parsed(PYTHON / '_types.py'))
              if isinstance(node, (ast.Module, ast.If))]
    documented = {ast.unparse(node.targets[0]) for block in blocks for node, text in itertools.pairwise(block)
                  if isinstance(node, ast.Assign) and isinstance(text, ast.Expr)}
    assert not set(shoal.__all__) - set(CLASSES) - documented


def arguments_of(function):
    for name, parameter in inspect.signature(function).parameters.items():
        if parameter.kind is parameter.VAR_KEYWORD:
            yield from typing.get_args(parameter.annotation)[0].__annotations__
        elif name != 'self':
            yield name


def test_pythons_signatures_can_be_read():
    """From Python 3.14 on, `list` in an annotation means the class's method of that name, wherever it is."""
    for cls in CLASSES.values():
        for _, function in inspect.getmembers(cls, inspect.isfunction):
            assert isinstance(inspect.signature(function), inspect.Signature)


def covered(cls, name):
    """What a method's help names, itself or with the words "options of `other`"."""
    text = inspect.getdoc(getattr(cls, name)) or ''
    others = re.findall(r'options\s+of\s+`(\w+)`', text)
    return mentioned(text).union(*(covered(cls, other) for other in others))


def test_pythons_arguments_and_options_are_explained():
    constructor = shoal.Client.__init__
    assert set(arguments_of(constructor)) == explained(inspect.getdoc(constructor)) - {'ValueError'}
    bare, entries = [], set()
    for cls in shoal.Client, shoal.Registers:
        for name, function in inspect.getmembers(cls, inspect.isfunction):
            if not name.startswith('_'):
                known = covered(cls, name) | mentioned(inspect.getdoc(cls))
                bare += [f'{cls.__name__}.{name}({it})' for it in arguments_of(function) if it not in known]
                entries |= explained(inspect.getdoc(function) or '')
    assert not bare
    assert not set().union(*shoal._options.KNOWN.values()) - entries


def test_pythons_examples_work(cluster, monkeypatch):
    node, = cluster.start('a', n_max=1)
    monkeypatch.setenv('SHOAL_NODES', node.address)
    runner = doctest.DocTestRunner(verbose=False)
    with shoal.Client() as db:
        for cls in CLASSES.values():
            for example in doctest.DocTestFinder().find(cls, globs={'shoal': shoal, 'db': db}):
                runner.run(example)
    assert runner.tries and not runner.failures


def without_tsdoc(*paths):
    install_tools()
    return execute(PACKAGE, 'node', pathlib.Path(__file__).with_name('node_help.mjs'),
                   TYPESCRIPT_PARSER, *paths).split()


def test_only_the_planted_declarations_of_typescript_lack_help(tmp_path):
    (tmp_path / 'planted.d.ts').write_text("""
        export interface Planted {
          option?: number;
          /** Takes `named`. */
          call(options: { named: 1, forgotten: 2 }): void;
          call(): void;
        }""")
    assert without_tsdoc(*DECLARATIONS, tmp_path / 'planted.d.ts') == [
        'Planted', 'Planted.option', 'Planted.call.forgotten', 'Planted.call']


def typescript_examples(directory):
    """Returns all examples as one program, which finds the package from this directory."""
    (directory / 'node_modules').mkdir()
    (directory / 'node_modules/shoal-client').symlink_to(CLIENTS / 'node')
    text = re.sub(r'^ *\* ?', '', ''.join(path.read_text() for path in DECLARATIONS), flags=re.M)
    examples = re.findall(r'```ts\n(.*?)```', text, re.S)
    assert len(examples) == text.count('@example') > 0
    program = "import { Client, Conflict, MISSING, op } from 'shoal-client';\nconst db = new Client();\n"
    program += ''.join(f'{{\n{example}}}\n' for example in examples)
    return program.replace('new Client()', f'new Client(null, {{ timeoutMs: {REQUEST_TIMEOUT_MS} }})')


def test_typescripts_examples_print_what_their_comments_say(cluster, tmp_path):
    node, = cluster.start('a', n_max=1)
    program = typescript_examples(tmp_path)
    said = execute(tmp_path, 'node', '--input-type=module', '-e', program, SHOAL_NODES=node.address)
    assert said.splitlines() == re.findall(r'console\.log\(.*  // (.*)', program)


@pytest.mark.nightly
def test_typescripts_examples_type_check(tmp_path):
    install_tools()
    (tmp_path / 'examples.mts').write_text(typescript_examples(tmp_path))
    execute(tmp_path, PACKAGE / 'node_modules/.bin/tsc', '--noEmit', '--strict', '--module', 'nodenext',
            '--lib', 'es2022', '--typeRoots', PACKAGE / 'node_modules/@types', '--types', 'node',
            '--exactOptionalPropertyTypes', '--noUncheckedIndexedAccess', 'examples.mts')  # as `tsc --init`
