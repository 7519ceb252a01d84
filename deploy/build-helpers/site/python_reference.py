# SPDX-License-Identifier: Apache-2.0
"""Divides the public names of the Python client among pages, which mkdocstrings fills from the source."""
import inspect

import shoal

MAIN_CLASSES = 'Client', 'Bucket', 'Registers', 'BucketRegisters', 'Lock'


def entry(path: str, level: int = 2) -> str:
    return f'\n::: {path}\n    options: {{heading_level: {level}}}\n'


def with_inherited(name: str) -> str:
    """Debian 12's mkdocstrings leaves out inherited members, so those of private classes are named here."""
    text = entry(f'shoal.{name}')
    kind = getattr(shoal, name)
    for member in inspect.classify_class_attrs(kind) if inspect.isclass(kind) else ():
        base = member.defining_class
        is_hidden = base.__module__.startswith('shoal.') and base.__name__ not in shoal.__all__
        is_constructor = member.name == '__init__' and member.object.__doc__
        if is_hidden and (is_constructor or not member.name.startswith('_')):
            text += entry(f'{base.__module__}.{base.__name__}.{member.name}', 3)
    return text


def pages() -> dict[str, str]:
    """Maps the name of each file to its Markdown."""
    groups = {prefix + name: [prefix + name] for prefix in ('', 'Async') for name in MAIN_CLASSES}
    others = sorted(set(shoal.__all__) - set(groups), key=lambda name: (name != 'ShoalError', name))
    errors = [name for name in others if Exception in getattr(getattr(shoal, name), '__mro__', ())]
    groups |= {'Errors': errors, 'Types': [name for name in others if name not in errors]}
    texts = {title: ''.join(map(with_inherited, names)) for title, names in groups.items()}
    texts['Ops'] = entry('shoal.op')
    texts['Testing'] = entry('shoal.testing') + entry('shoal.pytest_plugin')
    texts['Django'] = entry('shoal.django.cache') + entry('shoal.django.sessions')
    return {f'python/{title}.md': f'# {title} in Python\n{text}' for title, text in texts.items()}
