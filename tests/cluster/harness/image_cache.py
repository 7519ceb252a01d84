# SPDX-License-Identifier: Apache-2.0
"""Keeps the last image that the suite `compose` has built, because that takes minutes, and the tests' own
Docker engine begins empty in each run."""
import contextlib
import hashlib
import os
import pathlib
from collections.abc import Callable, Iterator

from harness.client_rules import CACHE
from harness.engine import ROOT, run

# The image is built from none of these. To be safe, all other files count as its sources.
UNUSED = '*.md', 'tests/*.py', 'tests/mutants', 'tests/runner'


def archive_for_this_tree() -> pathlib.Path:
    digest = hashlib.sha256(f'{os.environ["SHOAL_BUILD_TYPE"]} {os.environ["BUILD_PGO"]}'.encode())
    listed = run('git', '-c', 'safe.directory=*', 'ls-files', '-z', '--cached', '--others',
                 '--exclude-standard', *(f':!{pattern}' for pattern in UNUSED), cwd=ROOT).stdout
    for name in sorted(listed.split('\0')):
        if (path := ROOT / name).is_file():
            digest.update(f'{name} {os.access(path, os.X_OK)} {path.stat().st_size} '.encode())
            digest.update(path.read_bytes())
    return CACHE / f'image-{digest.hexdigest()}.tar'


@contextlib.contextmanager
def cached_image(image: str, is_good: Callable[[], bool]) -> Iterator[None]:
    """Loads the image, and names it in TESTS_IMAGE, if it was built from the same sources before. Otherwise
    the tests build it, and it is kept if `is_good` says so afterwards."""
    is_wanted = os.environ.get('TESTS_KEEP_IMAGE') and not os.environ.get('TESTS_IMAGE')
    if not is_wanted or not (ROOT / '.git').exists():
        yield
        return
    archive = archive_for_this_tree()
    if run('docker', 'load', '--input', archive, check=False).returncode == 0:
        os.environ['TESTS_IMAGE'] = image
    yield
    # A file may have been edited during the run.
    if not os.environ.get('TESTS_IMAGE') and is_good() and archive == archive_for_this_tree():
        with contextlib.suppress(OSError):  # The tests do not need the cache.
            CACHE.mkdir(parents=True, exist_ok=True)
            for old in CACHE.glob('image-*.tar'):
                old.unlink()
            run('docker', 'save', '--output', archive, image, check=False)
