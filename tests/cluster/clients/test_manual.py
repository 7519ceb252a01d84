# SPDX-License-Identifier: Apache-2.0
"""The manual: its links lead somewhere, the files that it names exist, and its examples work."""
import contextlib
import functools
import os
import pathlib
import posixpath
import pty
import re
import shlex
import subprocess

from harness.client_rules import execute
from harness.cluster import SHOAL, SLOW_S, environment, run

ROOT = pathlib.Path(__file__).parents[3]
FOLDERS = 'deploy', 'gossip', 'node', 'proto', 'repair', 'ring', 'tests'
REFERENCES = 'deploy/manual/reference/client-protocol.md', 'deploy/manual/reference/node-protocol.md'
RECIPES = 'deploy/manual/use/recipes.md'


@functools.cache
def tree():
    """The project's files and folders. Git cannot list them, because mutants run in a plain copy."""
    found = {'README.md', 'meson.build'}
    for top in FOLDERS:
        for folder, below, files in os.walk(ROOT / top):
            below[:] = [name for name in below if not re.search(r'^(\.|build$|node_modules$)|-info$', name)]
            found.update(os.path.relpath(f'{folder}/{name}', ROOT) for name in ['.', *files])
    return found


def pages():
    return sorted(name for name in tree() if name.endswith('.md'))


def read(name):
    return (ROOT / name).read_text()


def prose(page):
    return re.sub(r'```.*?```', '', read(page), flags=re.S)


def snippet(page, language, heading=''):
    return re.search(rf'{heading}\n.*?```{language}\n(.*?)```', read(page), re.S)[1]


def anchor_of(heading):
    return re.sub(r'[^\w -]', '', heading.lower()).replace(' ', '-')


def has_anchor(page, anchor):
    return anchor in map(anchor_of, re.findall(r'^#+ (.*)', prose(page), re.M))


def links(page):
    """The relative ones, as (path from the root, anchor)."""
    for path, anchor in re.findall(r'\]\((?!\w+:)([^)#]*)#?([^)]*)\)', prose(page)):
        yield posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page, anchor


def test_every_link_leads_somewhere(_):
    broken = [f'{page}: {path}#{anchor}' for page in pages() for path, anchor in links(page)
              if path not in tree() or anchor and not has_anchor(path, anchor)]
    assert not broken, '\n'.join(broken)


def test_the_readme_links_to_every_page(_):
    missing = set(pages()) - {path for path, _ in links('README.md')} - {'README.md'}
    assert not missing, missing


def test_the_protocol_pages_are_complete(_):
    def rows(table, pattern):
        found = re.findall(pattern, read(f'proto/wire/{table}'), re.M)
        assert len(found) > 20, table
        return found
    client, node = map(read, REFERENCES)
    client += ''.join(read(path) for path in {path for path, _ in links(REFERENCES[0])} if path in pages())
    methods = rows('rpc_methods.h', r'^ +X\(\w+, +"(\w+)"')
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
# These are named, and are not in the tree: the reader or a build makes them.
MADE = {'program.c', 'deploy/.env', 'node/io/shoald', 'proto/client/shoal', 'tests/sim/sim_cluster'}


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


def test_the_files_and_sections_that_pages_and_comments_name_exist(_):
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


def on_a_terminal(script, directory, **variables):
    """What the user sees. It must fit into the terminal's buffer."""
    screen, terminal = pty.openpty()
    with open(terminal, 'wb') as output:
        subprocess.run(['bash', '-c', script], cwd=directory, stdin=subprocess.DEVNULL, stdout=output,
                       stderr=output, timeout=SLOW_S, env={**environment(), **variables})
    shown = b''
    with open(screen, 'rb', buffering=0) as file, contextlib.suppress(OSError):  # EIO marks the end
        while part := file.read(4096):
            shown += part
    return shown.decode().replace('\r\n', '\n')


def test_the_shell_session_of_the_readme_shows_its_true_output(cluster):
    node = cluster.start('abc')[0]
    built = cluster.directory / 'build/release/proto/client'
    built.mkdir(parents=True)
    (built / 'shoal').symlink_to(os.path.abspath(SHOAL))
    session = snippet('README.md', 'console')
    script = ''.join(f'echo {shlex.quote("$ " + command)}\n{command}\n'
                     for command in re.findall(r'^\$ (.*)', session, re.M))
    shown = on_a_terminal(script, cluster.directory, SHOAL_NODES=node.address)
    assert re.fullmatch(re.sub(r'\w+\\\.\\\.\\\.', r'\\S+', re.escape(session)), shown), shown


def python(cluster, name, text):
    """Saves and runs a program. It must print what the comments behind its `print` calls say."""
    node = cluster.nodes[0]
    (cluster.directory / name).write_text(text)
    said = execute(cluster.directory, '/usr/bin/python3', '-B', name, SHOAL_NODES=node.address,
                   PYTHONPATH=str(ROOT / 'proto/client/python'))
    assert said == ''.join(re.findall(r'print\(.*# (.*\n)', text)), said


def test_the_python_of_the_readme_works_as_written(cluster):
    cluster.start('abc')
    python(cluster, 'cart.py', snippet('README.md', 'python'))


RECIPES_IN_CONFLICT = """
import contextlib
from concurrent.futures import ThreadPoolExecutor
from baskets import add, carts, products
from locks import db, publish, reports

with ThreadPoolExecutor(3) as pool:
    list(pool.map(add, ['eve'] * 3, ['jam', 'milk', 'milk']))
ordered = carts.read('eve')
assert ordered.value == {b'jam': 1, b'milk': 2}
add('eve', 'milk')
carts.delete('eve', context=ordered.context)
assert products('eve') == {b'milk': 1}, 'the checkout took more or less than it saw'
with db.lock('locks', 'report') as lock:
    publish('newer', lock.token)
with contextlib.suppress(RuntimeError):
    publish('of an earlier holder', lock.token - 1)
assert reports.get('daily').value['text'] == 'newer'
"""


def test_the_recipes_work_as_written(cluster):
    node, *others = cluster.start('abc')
    for name, heading in {'names': '## Unique names', 'locks': '## Locks', 'counts': 'and quotas',
                          'rates': '## Rate limits', 'sessions': '## Sessions',
                          'baskets': '## A cart', 'views': '## Views and likes'}.items():
        python(cluster, f'{name}.py', snippet(RECIPES, 'python', heading))
    python(cluster, 'conflict.py', RECIPES_IN_CONFLICT)
    assert node.call('get', 'rates', 'ann', {'typed': True})['expires_ms']
    for other in others:
        other.kill()
    cart = snippet(RECIPES, 'python', '## A cart').replace('ann', 'joe')
    python(cluster, 'alone.py', cart.replace("('baskets',", "('baskets', w=1, pw=0, r=1,"))


if __name__ == '__main__':
    run(globals())
