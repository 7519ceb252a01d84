# SPDX-License-Identifier: Apache-2.0
"""Prints what programs can rely on in the package `shoal` of the folder that is named, one fact a line.

A compatible change only adds lines. griffe would be the usual tool, but Debian's skips names that a
package imports from its private modules, which are all of ours."""
import ast
import dataclasses
import functools
import importlib
import inspect
import pathlib
import re
import sys
import typing
from collections.abc import Callable, Iterator

import django.conf

MODULES = 'shoal', 'shoal.testing', 'shoal.pytest_plugin', 'shoal.django.cache', 'shoal.django.sessions'


def is_ours(thing: object) -> bool:
    return str(getattr(thing, '__module__', '')).partition('.')[0] == 'shoal'


def is_public(name: str) -> bool:
    return not re.match('_[^_]', name)


def type_name(annotation: object) -> str:
    """Leaves out modules and quotes, which can change without harm."""
    return re.sub(r"\w+\.|'", '', inspect.formatannotation(annotation))


@functools.cache
def assigned_by_methods(kind: type) -> list[str]:
    return [node.attr for node in ast.walk(ast.parse(inspect.getsource(kind)))
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)
            and ast.unparse(node.value) == 'self']


def of_function(name: str, function: Callable[..., object]) -> Iterator[str]:
    parameters = inspect.signature(function).parameters.values()
    yield f'{name} is {"a coroutine" if inspect.iscoroutinefunction(function) else "a function"}'
    yield f'{name} returns {type_name(inspect.signature(function).return_annotation)}'
    needed = [each.name for each in parameters
              if each.default is each.empty and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)]
    yield f'{name} needs only {needed}'
    for position, each in enumerate(parameters):
        if each.kind < each.KEYWORD_ONLY:
            yield f'{name} takes {each.name} at position {position}'
        if each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY):
            yield f'{name} takes {each.name} by name'
        if each.default is not each.empty:
            default = re.sub(' at 0x[0-9a-f]+', '', repr(each.default))
            yield f'{name} has the default {default} for {each.name}'
        if each.kind == each.VAR_KEYWORD:  # as in `**options: Unpack[PutOptions]`
            annotation = each.annotation
            if isinstance(annotation, str):
                annotation = eval(annotation, inspect.unwrap(function).__globals__)
            for options in typing.get_args(annotation):
                yield from (f'{name} takes {option} by name' for option in options.__annotations__)


def of_class(name: str, kind: type) -> Iterator[str]:
    yield from (f'{name} is a {base.__name__}' for base in kind.__mro__ if is_public(base.__name__))
    bases = [base for base in reversed(kind.__mro__) if is_ours(base)]
    types = {key: value for base in bases for key, value in inspect.get_annotations(base).items()}
    attributes = dict.fromkeys([*types, *(key for base in bases for key in assigned_by_methods(base))])
    members = {key: value for each in (attributes, *map(vars, bases)) for key, value in each.items()
               if is_public(key) and (not key.startswith('__') or inspect.isfunction(value))}
    if typing.Protocol in kind.__bases__:  # programs implement it, so it must not grow either
        yield f'{name} asks only for {sorted(members)}'
    if dataclasses.is_dataclass(kind):  # programs unpack its `astuple` or `asdict`
        yield f'{name} has only the fields {[each.name for each in dataclasses.fields(kind)]}'
    for key, value in members.items():
        function = getattr(value, '__func__', value)
        yield f'{name}.{key} is {"a method" if inspect.isfunction(function) else "an attribute"}'
        if inspect.isfunction(function) and is_ours(function):
            yield from of_function(f'{name}.{key}', function)
        elif isinstance(value, property):
            yield f'{name}.{key} has the type {type_name(value.fget.__annotations__["return"])}'
        elif key in types:
            yield f'{name}.{key} has the type {type_name(types[key])}'


def of_module(name: str) -> Iterator[str]:
    module = importlib.import_module(name)
    assert pathlib.Path(str(module.__file__)).is_relative_to(sys.argv[1]), module
    own = [key for key, value in vars(module).items()
           if is_public(key) and getattr(value, '__module__', '') == name]
    for key in getattr(module, '__all__', own):
        value = getattr(module, key)
        yield f'{name}.{key} exists'
        if inspect.isclass(value):
            yield from of_class(f'{name}.{key}', value)
        elif inspect.isfunction(value):
            yield from of_function(f'{name}.{key}', value)
        elif choices := typing.get_args(value):  # a union, or the words of a Literal
            words = [word for choice in choices for word in typing.get_args(choice) or [choice]]
            yield from (f'{name}.{key} may be {word!r}' for word in words if isinstance(word, str))


sys.path.insert(0, sys.argv[1])
django.conf.settings.configure()
print('\n'.join(fact for name in MODULES for fact in of_module(name)))
