# SPDX-License-Identifier: Apache-2.0
"""Copies the Python client, and completes each call's list of options in that copy, for the reference.

A docstring explains only the options that no other call has explained. But a reader takes its table for
the whole list, so each further option gets a row that leads to its explanation."""
import ast
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

Function = ast.FunctionDef | ast.AsyncFunctionDef
SECTION = '\n\nKeyword Args:'


def methods(tree: ast.Module) -> Iterator[tuple[str, Function]]:
    for kind in tree.body:
        if isinstance(kind, ast.ClassDef):
            yield from ((f'{kind.name}.{member.name}', member) for member in kind.body
                        if isinstance(member, (ast.FunctionDef, ast.AsyncFunctionDef)))


def with_bases(name: str, classes: dict[str, ast.ClassDef]) -> list[ast.ClassDef]:
    if name not in classes:
        return []
    bases = [each for base in classes[name].bases for each in with_bases(ast.unparse(base), classes)]
    return [classes[name], *bases]


def missing_rows(call: str, kinds: list[ast.ClassDef], explained: dict[str, list[str]]) -> Iterator[str]:
    """An option can differ between calls, as `ttl_ms` does. So the nearest explanation is chosen: that of the
    same call without `Async` or a handle, or else that of a call which the types of the options name."""
    twin = re.sub(r'^(Async)?(Bucket(?=Registers))?', '', call).replace('Bucket.', 'Client.')
    named = [name for kind in kinds for name in re.findall(r'`(\w+\.\w+)`', ast.get_docstring(kind) or '')]
    types = {ast.unparse(line.target): ast.unparse(line.annotation).removesuffix(' | None')
             for kind in reversed(kinds) for line in kind.body if isinstance(line, ast.AnnAssign)}
    for option in sorted(types.keys() - explained[call]):
        source = next(name for name in (twin, *named, *explained) if option in explained[name])
        yield f'\n    {option} ({types[option]}): See [`{source}`][shoal.{source}].'


def with_rows(help_text: str, rows: str) -> str:
    if SECTION not in help_text:
        help_text = re.sub(r'(?=\n\n\w+:\n)|\Z', SECTION, help_text, count=1)
    return re.sub(rf'{SECTION}(\n .*)*', lambda section: section[0] + rows, help_text)


def copy_package(package: Path, copy: Path) -> None:
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(package, copy)
    trees = {path: ast.parse(path.read_text()) for path in sorted(copy.rglob('*.py'))}
    classes = {kind.name: kind for kind in trees[copy / '_types.py'].body if isinstance(kind, ast.ClassDef)}
    calls = {name: function for tree in trees.values() for name, function in methods(tree)}
    texts = {name: ast.get_docstring(function) or '' for name, function in calls.items()}
    explained = {name: re.findall(r'^    (\w+) \(', text, re.M) for name, text in texts.items()}
    for name, function in calls.items():
        match function.args.kwarg:
            case ast.arg(annotation=ast.Subscript(slice=ast.Name(id=options))) if texts[name]:
                if rows := ''.join(missing_rows(name, with_bases(options, classes), explained)):
                    function.body[0] = ast.Expr(ast.Constant(with_rows(texts[name], rows)))
    for path, tree in trees.items():
        path.write_text(ast.unparse(tree))
