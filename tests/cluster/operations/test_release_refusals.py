# SPDX-License-Identifier: Apache-2.0
"""deploy/release refuses a wrong start before it builds anything. test_downloads.py tests its results."""
import re
import shutil
import subprocess

import pytest

from harness.manual import ROOT, read

pytestmark = pytest.mark.quick

VERSION = re.search(r"version: '(.*?)'", read('meson.build'))[1]
PACKAGES = ['proto/client/python/pyproject.toml', 'proto/client/python/shoal/__init__.py',
            'proto/client/node/package.json']
NOTES = ['deploy/CHANGELOG.md', 'deploy/build-helpers/release-notes']
TAGGED = f'deploy/release --tag v{VERSION}'
COMMIT = 'git commit -q --allow-empty -a -m next'
# What a maintainer types, and what the refusal must say.
CASES = [
    ('deploy/release', 'needs a Docker engine, but none answers'),
    (TAGGED, 'needs a Docker engine, but none answers'),
    (f'echo "echo s390x" >../bin/docker && {TAGGED}', 'engine builds for s390x'),
    ('git tag v9.9.9 && deploy/release --tag v9.9.9', f'the tag must be v{VERSION}, and not v9.9.9'),
    (f'git tag -d v{VERSION} && {TAGGED}', f'there is no tag v{VERSION}'),
    (f'{COMMIT} && {TAGGED}', 'names another commit'),
    (f'echo >>meson.build && {TAGGED}', 'changes that are not committed'),
    (f'BUILD_PGO=no {TAGGED}', 'unset BUILD_PGO and BUILD_TYPE'),
    (f'BUILD_TYPE=plain {TAGGED}', 'unset BUILD_PGO and BUILD_TYPE'),
    (f': >{NOTES[0]} && {COMMIT} && git tag -f v{VERSION} && {TAGGED}', 'CHANGELOG.md has no section'),
    ('mkdir ../old && touch ../old/a.deb && deploy/release ../old', 'old exists already'),
    ('rm -rf .git && deploy/release', 'is no git checkout'),
    ('deploy/release --tag', 'deploy/release [--tag TAG] [DIRECTORY]'),
    *((f'sed -i s/{VERSION}/9.9.9/ {name} && {COMMIT} && deploy/release', f'{name} does not have the version')
      for name in PACKAGES)]


@pytest.mark.parametrize('command, reason', CASES)
def test_a_wrong_start_is_refused(tmp_path, command, reason):
    tree, docker = tmp_path / 'a tree', tmp_path / 'bin/docker'
    for name in 'deploy/release', 'proto/commit.sh', 'meson.build', *NOTES, *PACKAGES:
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tree / name)
    docker.parent.mkdir()
    docker.write_text('exit 1\n')
    docker.chmod(0o755)
    (tmp_path / '.gitconfig').write_text('[user]\nname = test\nemail = test@localhost\n')
    script = f'git init -q && git add . && {COMMIT} && git tag -a -m release v{VERSION} && {command}'
    done = subprocess.run(['sh', '-c', script], cwd=tree, text=True, capture_output=True,
                          env={'PATH': f'{docker.parent}:/usr/bin:/bin', 'HOME': str(tmp_path)})
    assert done.returncode != 0 and reason in done.stderr, done
    assert not (tree / 'build').exists()
