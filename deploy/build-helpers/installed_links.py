#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Makes the links in a Debian package's pages work. debian/rules runs this in the root of the tree.

Pages link to each other by their paths in the source tree, but a package gathers them in one folder.
If one of them links to a page that the package does not list, that page is added in the folder `linked`.
Links to other files that the package lacks, such as source code, stay as they are."""
import os
import re
from pathlib import Path

LINK = re.compile(r'(?<=\]\()[\w./-]+(?=[)#])')


def listed_files(package: str, docs: Path) -> dict[Path, Path]:
    """Maps each source file to its copy. A build with the option `nodoc` has no copies."""
    copies = {}
    for kind, folder in ('docs', docs), ('examples', docs / 'examples'):
        listing = Path(f'debian/{package}.{kind}')
        patterns = re.findall(r'^[^#\n]+', listing.read_text(), re.M) if listing.exists() else []
        for entry in (entry for pattern in patterns for entry in Path().glob(pattern)):
            for source in entry, *entry.rglob('*'):
                copies[source.resolve()] = folder / source.relative_to(entry.parent)
    return {source: copy for source, copy in copies.items() if copy.exists()}


def linked_pages(listed: dict[Path, Path], docs: Path) -> dict[Path, Path]:
    """They keep their paths, because many of them are called README.md."""
    targets = {(page.parent / link).resolve() for page in listed if page.suffix == '.md'
               for link in LINK.findall(page.read_text('utf-8'))}
    return {target: docs / 'linked' / target.relative_to(Path.cwd()) for target in targets - listed.keys()
            if target.suffix == '.md' and target.exists()}


def install_page(page: Path, copies: dict[Path, Path]) -> None:
    def installed_path(link: re.Match[str]) -> str:
        target = copies.get((page.parent / link[0]).resolve())
        return os.path.relpath(target, copies[page].parent) if target else link[0]

    copies[page].parent.mkdir(parents=True, exist_ok=True)
    copies[page].write_text(LINK.sub(installed_path, page.read_text('utf-8')), 'utf-8')


def main() -> None:
    for package in (listing.stem for listing in Path('debian').glob('*.docs')):
        docs = Path(f'debian/{package}/usr/share/doc/{package}')
        listed = listed_files(package, docs)
        copies = listed | linked_pages(listed, docs)
        for source in copies:
            if source.suffix == '.md':
                install_page(source, copies)


if __name__ == '__main__':
    main()
