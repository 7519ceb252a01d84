# SPDX-License-Identifier: Apache-2.0
"""pages.py OUT: gathers the site's pages in OUT/docs, and writes OUT/mkdocs.yml. deploy/site runs it.
It also leaves the source of Python's reference in OUT/python, and the search's ranking in OUT/ranking.js.

The site has all pages that can be reached from the README. They keep their places in the tree, so their
links work both here and in the repository."""
import html
import json
import os
import re
import sys
from pathlib import Path

import python_options
import python_reference
import shoal

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
MANUAL = ROOT / 'deploy/manual'
LINK = r'(?<=\]\()([\w./-]+)(?=[)#])'
FENCE_OR_ITEM = r'^```(?s:.*?)^```|^(\d\. |- ).*(?:\n+ .*)*'
IMAGES = '.png', '.svg'
SOURCE_PAGE = '''<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<link rel="icon" href="data:,"><title>{0}</title><h1>{0}</h1><pre>{1}</pre></html>
'''


def target(page: Path, link: str) -> Path:
    path = (page.parent / link).resolve()
    if not path.exists():
        sys.exit(f'{page.relative_to(ROOT)} links to {link}, which does not exist')
    return path / 'README.md' if (path / 'README.md').exists() else path


def linked_from(path: Path, before: str = '') -> list[Path]:
    if path.is_dir():
        return sorted(file for file in path.glob('[!.]*') if file.is_file())
    links = re.findall(before + LINK, path.read_text()) if path.suffix == '.md' else []
    return [target(path, link) for link in links]


def reachable() -> list[Path]:
    found = [ROOT / 'README.md']
    for path in found:
        found += [each for each in dict.fromkeys(linked_from(path)) if each not in found]
    return found


def name_in_site(path: Path, start: Path = ROOT) -> str:
    """A browser would only download a source file, so that becomes a page. So does a folder."""
    return os.path.relpath(path if path.suffix in ('.md', *IMAGES) else f'{path}.html', start)


def indent_item(found: re.Match[str]) -> str:
    """GitHub aligns the rest of a list's item with its first word, but MkDocs needs four spaces."""
    return found[0].replace('\n ', '\n' + ' ' * (5 - len(found[1]))) if found[1] else found[0]


def markdown(page: Path) -> str:
    text = re.sub(r'\A<!-- SPDX.*-->\n', '', page.read_text())  # MkDocs takes the title from the first line.
    text = re.sub(FENCE_OR_ITEM, indent_item, text, flags=re.M)
    return re.sub(LINK, lambda link: name_in_site(target(page, link[0]), page.parent), text)


def content(path: Path) -> bytes:
    if path.suffix in IMAGES:
        return path.read_bytes()
    if path.suffix == '.md':
        return markdown(path).encode()
    if path.is_dir():
        text = '\n'.join(f'<a href="{name_in_site(file, path.parent)}">{file.name}</a>'
                         for file in linked_from(path))
    else:
        text = html.escape(path.read_text(errors='replace'))
    return SOURCE_PAGE.format(path.relative_to(ROOT), text).encode()


def navigation(files: list[Path]) -> list[dict[str, list[str]]]:
    """The order comes from the tables of contents. A page is in the first section that names it."""
    sections = {'Shoal': [ROOT / 'README.md', ROOT / 'deploy/CHANGELOG.md'],
                'Guide': [MANUAL / 'README.md', *linked_from(MANUAL / 'README.md', r'\n\d+\. \[[^]]*\]\(')]}
    for title, folder in (('Writing programs', 'use'), ('Running a cluster', 'operate'),
                          ('Reference', 'reference')):
        contents = MANUAL / folder / 'README.md'
        sections[title] = [contents, *linked_from(contents), *sorted(contents.parent.iterdir())]
    sections['Running a cluster'].append(ROOT / 'deploy/kubernetes/README.md')
    sections['Internals'] = [ROOT / 'node/DESIGN.md', *sorted(files)]
    left = {page: name_in_site(page) for page in files if page.suffix == '.md'}
    return [{title: [left.pop(page) for page in members if page in left]}
            for title, members in sections.items()]


def ranking(last_pages: list[str]) -> str:
    locations = [page.replace('README', 'index').removesuffix('md') + 'html' for page in last_pages]
    return f'\nglobalThis.LAST_PAGES = {json.dumps(locations)};\n' + (HERE / 'ranking.js').read_text()


def main(out: Path) -> None:
    files, python_pages = reachable(), python_reference.pages()
    contents = {name_in_site(path): content(path) for path in files}
    contents |= {name: text.encode() for name, text in python_pages.items()}
    for name, data in contents.items():
        copy = out / 'docs' / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(data)
    *manual, internals = navigation(files)
    tabs = [*manual, {'Python API': list(python_pages)},
            {'TypeScript API': 'typescript/classes/index.Client.html'}, internals]
    settings = {'INHERIT': str(HERE / 'mkdocs.yml'), 'site_name': f'Shoal {shoal.__version__}', 'nav': tabs,
                'theme': {'custom_dir': str(HERE / 'theme')}}
    (out / 'mkdocs.yml').write_text(json.dumps(settings, ensure_ascii=False))
    python_options.copy_package(Path(shoal.__file__).parent, out / 'python/shoal')
    (out / 'ranking.js').write_text(ranking(['deploy/CHANGELOG.md', *internals['Internals']]))


if __name__ == '__main__':
    main(Path(sys.argv[1]))
