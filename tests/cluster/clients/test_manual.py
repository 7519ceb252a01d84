# SPDX-License-Identifier: Apache-2.0
"""The manual: its links lead somewhere, each page can be found, and the files that it names exist.
test_examples.py runs its examples."""
import functools
import os
import posixpath
import re

import pytest

from harness.manual import ROOT, links, prose, read

pytestmark = pytest.mark.quick

FOLDERS = 'deploy', 'gossip', 'node', 'proto', 'repair', 'ring', 'tests'
REFERENCES = 'deploy/manual/reference/client-protocol.md', 'node/PROTOCOL.md'


@functools.cache
def tree():
    """The project's files and folders. Git cannot list them, because mutants run in a plain copy."""
    found = {'README.md', 'meson.build'}
    for top in FOLDERS:
        for folder, below, files in os.walk(ROOT / top):
            below[:] = [name for name in below if not re.search(r'^(\.|build$|node_modules$)|-info$', name)]
            found.update(os.path.relpath(f'{folder}/{name}', ROOT) for name in ['.', *files])
    return found


@functools.cache
def pages():
    return sorted(name for name in tree() if name.endswith('.md'))


def anchor_of(heading):
    return re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-')


@functools.cache
def anchors(page):
    return set(map(anchor_of, re.findall(r'^#+ (.*)', prose(page), re.M)))


def has_anchor(page, anchor):
    return anchor in anchors(page)


def test_every_link_leads_somewhere():
    broken = [f'{page}: {path}#{anchor}' for page in pages() for path, anchor in links(page)
              if path not in tree() or anchor and not has_anchor(path, anchor)]
    assert not broken, '\n'.join(broken)


def test_every_page_can_be_reached_from_the_readme():
    missing, reached = set(pages()) - {'README.md'}, ['README.md']
    while reached:
        found = missing & {path for path, _ in links(reached.pop())}
        missing -= found
        reached += found
    assert not missing, missing


def test_the_protocol_pages_are_complete():
    def rows(table, pattern):
        found = re.findall(pattern, read(f'proto/wire/{table}'), re.M)
        assert len(found) > 20, table
        return found
    client, node = map(read, REFERENCES)
    client += ''.join(read(path) for path in {path for path, _ in links(REFERENCES[0])} if path in pages())
    methods = rows('rpc_methods.h', r'^ +X\(\w+, +"(\w+)"(?!.*refuse_internal)')
    options = rows('rpc_option_table.h', r'^ +X\(\w+, (\w+),')
    kinds = rows('message.h', r'^ +\(\w+, (\d+),')
    messages = node.split('\n## Messages')[1].split('\n### ')[0]
    missing = [name for name in methods + options if f'`{name}`' not in client]
    missing += [f'message {kind}' for kind in kinds if f'\n| {kind} | ' not in messages]
    assert not missing, missing


C_COMMENT = r'/\*.*?\*/|(?<!\S)//[^\n]*'
SCRIPT_COMMENT = r'(?<!\S)#[^\n]*|^ *""".*?"""'
SOURCE_NAME = r'(?<![\w./<*$}-])(?:\.\./)*(\w[\w./-]*\.(?:[ch]|py|sh|md))(?![\w*-]|\.\w)'
FULL_PATH = rf'(?<![\w./$}}-])(?:\.\./)*((?:{"|".join(FOLDERS)})/[\w./-]*\w)(?![\w*]|[./-]*[*{{<\w])'
SECTION = r'([\w./-]+\.md)(?:#([\w-]+)|,[\s*#/]+"([^"]+)")'
PAGE_NAME = r'(?<![\w./-])([\w./-]*\w\.md)\b(?:#([\w-]+))?'
# These are named, and are not in the tree: the reader or a build makes them, or the system has them.
MADE = {'program.c', 'deploy/.env', 'node/io/shoald', 'proto/client/shoal', 'tests/sim/sim_cluster',
        'sys/queue.h', 'old_store.py'}


def explanations():
    """Each page, and the comments of each source file."""
    for name in sorted(tree()):
        if name.endswith('.md'):
            yield name, re.sub(r'\]\([^)]*\)', ']', read(name))
        elif (ROOT / name).is_file() and 'corpus' not in name:
            text = (ROOT / name).read_text(errors='replace')
            if 'SPDX-License-Identifier' in text[:200]:
                pattern = C_COMMENT if re.search(r'\.([ch]|m?js|ts|go)$', name) else SCRIPT_COMMENT
                yield name, '\n'.join(re.findall(pattern, text, re.S | re.M))


def test_the_files_and_sections_that_pages_and_comments_name_exist():
    endings = {}  # a file may be named by the end of its path, and a module without `.c`
    for path in tree() | MADE:
        parts = path.split('/')
        for ending in ('/'.join(parts[i:]) for i in range(len(parts))):
            for name in ending, posixpath.splitext(ending)[0]:
                endings.setdefault(name, []).append(path)
    unknown = []
    for source, text in explanations():
        unknown += [f'{source}: {name}' for pattern in (SOURCE_NAME, FULL_PATH)
                    for name in re.findall(pattern, text) if name not in endings and 'NAME' not in name]
        for name, anchor, heading in re.findall(SECTION, text):
            anchor = anchor or anchor_of(re.sub(r'\s[\s*#/]*', ' ', heading))
            if not any(has_anchor(page, anchor) for page in endings.get(name.lstrip('./'), ())):
                unknown.append(f'{source}: {name}#{anchor}')
    assert not unknown, '\n'.join(sorted(set(unknown)))


def texts_for_users():
    """The whole text of each file outside tests/ that is no page: messages, alerts, units and settings."""
    for name in sorted(tree()):
        if (ROOT / name).is_file() and not name.startswith('tests/') and not name.endswith(('.md', '.png')):
            text = (ROOT / name).read_text(errors='replace')
            yield name, re.sub(r'"\s*\\?\n\s*"', '', text)  # C continues a string on the next line


def test_the_pages_that_messages_and_alerts_name_exist():
    named = {(source, name, anchor) for source, text in texts_for_users()
             for name, anchor in re.findall(PAGE_NAME, text)}
    assert len(named) > 20 and any(source.startswith('node/status/') for source, _, _ in named), named
    unknown = []
    for source, name, anchor in sorted(named):
        ending = '/' + re.sub(r'^.*\bmanual/', 'manual/', name.lstrip('./'))  # also as installed
        found = [page for page in pages() if f'/{page}'.endswith(ending)]
        if not any(not anchor or has_anchor(page, anchor) for page in found):
            unknown.append(f'{source}: {name}#{anchor}')
    assert not unknown, '\n'.join(unknown)


def test_each_excuse_of_the_simulator_quotes_the_manual_and_is_used():
    table = re.sub(r'"\n\s*"', '', read('tests/sim/checkers/excuses.c')).replace('\\"', '"')
    paths = dict(re.findall(r'#define (\w+) +"(.*)"', table))
    rows = re.findall(r'\[(EXCUSE_\w+)\] = \{.*, (\w+),\n\s*"(.+)"\},', table)
    names = re.findall(r'^    (EXCUSE_\w+),', read('tests/sim/checkers/excuses.h'), re.M)
    assert ['EXCUSE_NONE', *(name for name, _, _ in rows)] == names
    code = ''.join(path.read_text() for path in ROOT.glob('tests/sim/*/*.c') if path.name != 'excuses.c')
    assert set(re.findall(r'\bEXCUSE_\w+', code)) == set(names)
    texts = {page: ' '.join(re.sub(r'\]\(.*?\)|[*[]', '', read(path)).split())
             for page, path in paths.items()}
    assert [(name, paths[page]) for name, page, sentence in rows if sentence not in texts[page]] == []


def test_no_destructive_command_takes_a_word_that_may_be_empty():
    """Without that word, `git push` deletes a branch, and `docker compose kill` kills all nodes."""
    destroys = r'(?:git push|npm install|(?<!-)\b(?:rm|kill|pause|wipe|drop|delete)) '
    unguarded = r'[^`&|;\n]*\$(?:\(|(?!tgz)\w|\{\w+\})'  # $tgz stands behind the && of its own command
    assert not [(page, found) for page in pages() for found in re.findall(destroys + unguarded, read(page))]
