#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Makes the links in a Debian package's pages lead to the files that the package installs.

Pages link to each other by their paths in the source tree, but a package gathers them in one folder.
debian/rules runs this in the root of the tree. Links to files that the package lacks stay as they are."""
import os
import re
from pathlib import Path


def installed_files(package: str) -> dict[Path, Path]:
    """Maps each source file to its copy. A build with the option `nodoc` has no copies."""
    docs = Path(f'debian/{package}/usr/share/doc/{package}')
    copies = {}
    for kind, folder in ('docs', docs), ('examples', docs / 'examples'):
        listing = Path(f'debian/{package}.{kind}')
        patterns = re.findall(r'^[^#\n]+', listing.read_text(), re.M) if listing.exists() else []
        for entry in (entry for pattern in patterns for entry in Path().glob(pattern)):
            for source in entry, *entry.rglob('*'):
                copies[source.resolve()] = folder / source.relative_to(entry.parent)
    return {source: copy for source, copy in copies.items() if copy.exists()}


def rewrite_links(page: Path, copies: dict[Path, Path]) -> None:
    def installed_path(link: re.Match[str]) -> str:
        target = copies.get((page.parent / link[0]).resolve())
        return os.path.relpath(target, copies[page].parent) if target else link[0]

    text = re.sub(r'(?<=\]\()[\w./-]+(?=[)#])', installed_path, page.read_text('utf-8'))
    copies[page].write_text(text, 'utf-8')


def main() -> None:
    for listing in Path('debian').glob('*.docs'):
        copies = installed_files(listing.stem)
        for source in copies:
            if source.suffix == '.md':
                rewrite_links(source, copies)


if __name__ == '__main__':
    main()
