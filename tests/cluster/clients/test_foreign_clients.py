# SPDX-License-Identifier: Apache-2.0
"""MessagePack-RPC clients of others, who know nothing of Shoal, used as the documents say."""
import pathlib
import re
import shlex
import subprocess

import msgpack

from harness.cluster import SLOW_S, Skipped, environment, refused, run, shoald, slow, wait_until

ROOT = pathlib.Path(__file__).parents[3]
CLIENTS = 'proto/CLIENTS.md'


def snippet(page, language, heading=''):
    return re.search(rf'{heading}\n.*?```{language}\n(.*?)```', (ROOT / page).read_text(), re.S)[1]


def execute(cluster, command):
    result = subprocess.run(command, shell=True, text=True, stdin=subprocess.DEVNULL,
                            capture_output=True, timeout=8 * SLOW_S, cwd=cluster.directory,
                            env={**environment(), 'HOME': str(cluster.directory)})
    assert result.returncode == 0, result
    return (result.stdout + result.stderr).strip()


def follow(cluster, page, language, command, name=None):
    """Saves the page's first lines in this language as the file `name`, runs the command, returns
    what it prints."""
    text = snippet(page, language)
    assert text.count('127.0.0.1') == text.count('7401') == 1, text
    (cluster.directory / (name or f'snippet.{language}')).write_text(
        text.replace('7401', str(cluster.nodes[0].client_port)))
    return execute(cluster, command)


def test_the_python_and_the_lua_of_the_documents_work_as_written(cluster):
    cluster.start('abc')
    said = follow(cluster, 'README.md', 'python', '/usr/bin/python3 snippet.python')
    assert said == "[b'bread milk']", said
    said = follow(cluster, 'proto/CLIENTS.md', 'lua', 'nvim --headless --clean -S snippet.lua +qa!')
    assert said == 'bread milk tea', said


THREADS = """
import asyncio, gc, threading
from cart import resolve, shoal

def add(item):
    resolve('carts', 'eve', lambda values: b' '.join(sorted({item, *b' '.join(values).split()})))

threads = [threading.Thread(target=add, args=(b'item%d' % i,)) for i in range(8)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
del threads, thread
assert sum(not each.is_closed() for each in gc.get_objects()
           if isinstance(each, asyncio.AbstractEventLoop)) == 1, 'a thread left its session open'
print(shoal.request('get', 'carts', 'eve')['values'][0].decode())
"""


def test_threads_share_the_python_of_the_documents(cluster):
    cluster.start('abc')
    (cluster.directory / 'threads.py').write_text(THREADS)
    said = follow(cluster, 'README.md', 'python', '/usr/bin/python3 threads.py', 'cart.py')
    assert said == ' '.join(f'item{i}' for i in range(8)), said


RECIPES = """
from concurrent.futures import ThreadPoolExecutor
from baskets import add, items, remove, shoal
from sessions import load_session, save_session

add('eve', 'milk')
old = shoal.request('get', 'baskets', 'eve')
remove('eve', 'milk')
shoal.request('put', 'baskets', 'eve', old['values'][0], {'context': old['context']})
assert not items('eve'), 'a sibling brought a removed item back'
with ThreadPoolExecutor(3) as pool:
    list(pool.map(add, ['eve'] * 3, ['jam', 'milk', 'tea']))
assert sorted(items('eve').values()) == ['jam', 'milk', 'tea']
save_session('short', 'old')
save_session('short', 'new', ttl_ms=1)
assert load_session('short') != 'old'
"""


def test_the_recipes_work_as_written(cluster):
    node = cluster.start('abc')[0]
    for name, text in (('sessions', snippet(CLIENTS, 'python', '### Sessions')),
                       ('baskets', snippet(CLIENTS, 'python', 'with removable items')),
                       ('recipes', RECIPES)):
        (cluster.directory / f'{name}.py').write_text(text)
    said = follow(cluster, 'README.md', 'python', '/usr/bin/python3 sessions.py', 'cart.py')
    assert said == "{'user': 'ann', 'theme': 'dark'}\nNone", said
    assert execute(cluster, '/usr/bin/python3 baskets.py') == "['bread']"
    execute(cluster, '/usr/bin/python3 recipes.py')
    wait_until('the session expires', lambda: not node.call('get', 'sessions', 'short')['values'])


@slow
def test_the_go_client_keeps_its_connection_after_an_error(cluster):
    cluster.start('a')
    command = re.search(r'GO111MODULE.*', (ROOT / CLIENTS).read_text())[0]
    compile_less = (f'GOCACHE={shlex.quote(str(ROOT.resolve()))}/build/go-cache '
                    'GOFLAGS="-tags=codec.notfastpath -gcflags=github.com/...=-l -ldflags=-w"')
    said = follow(cluster, CLIENTS, 'go', f'{compile_less} {command}', 'main.go')
    assert re.fullmatch(r'bad_request: the key must .* \[may_apply=false]\n\[blue]', said), said


def test_the_node_js_client_sets_a_ttl_of_90_days(cluster):
    modules = ROOT / 'build/npm/node_modules'
    if not (modules / 'msgpackr').exists():
        raise Skipped('msgpackr is missing; tests/run installs it from the npm registry')
    cluster.start('a')
    (cluster.directory / 'node_modules').symlink_to(modules)
    said = follow(cluster, CLIENTS, 'js', 'node client.mjs', 'client.mjs')
    assert said == 'green\nbad_request', said


def test_whole_floats_are_integers_and_empty_arrays_are_options(cluster):
    node, = cluster.start('a')
    node.call('put', 'b', 'k', 'v', {'ttl_ms': 90 * 86400e3, 'w': 1.})
    assert node.call('get', 'b', 'k', [])['values'] == [b'v']
    refused('bad_request', 'must be a map', node.call, 'get', 'b', 'k', ['r'])
    for number in 1.5, -1., 1e300, float('inf'), float('nan'):
        refused('bad_request', 'got a float', node.call, 'put', 'b', 'k', 'v', {'ttl_ms': number})
    with node.connect() as client:
        request = [0., 7., 'ping', [{'timeout_ms': 60001.}]]
        client.socket.sendall(msgpack.packb(request, use_single_float=True))
        msgid, error = client.receive()
        assert msgid == 7 and 'got 60001' in error.message, error


def error_of(client, *request):
    client.send(*request)
    return next(msgpack.Unpacker(client.socket.makefile('rb', buffering=0)))[2]


def test_string_errors_apply_to_one_connection_from_its_hello_on(cluster):
    made = shoald('--make-token', 'app', '--allow', 'write')
    tokens = cluster.directory / 'clients'
    tokens.touch(0o600)
    tokens.write_text(made.stdout)
    node = cluster.add('a', client_auth_file=tokens).start()
    with wait_until('the node listens', node.connect) as client:
        error = error_of(client, 'hello', {'token': 'wrong', 'string_errors': True})
        assert re.fullmatch(r'unauthorized: .* \[needs=token.*]', error), error
        refused('unauthorized', 'token', node.call, 'ping')
        assert error_of(client, 'hello', {'token': made.stderr.split()[-1]}) is None
        assert error_of(client, 'nothing').startswith('unknown_method: ')
        client.call('hello', {'string_errors': False})
        assert error_of(client, 'nothing')[0] == 'unknown_method'
    full, = cluster.start('b', connections_max=1)
    with full.connect() as surplus:
        error = error_of(surplus, 'hello', {'string_errors': True})
        assert re.fullmatch(r'overloaded: .* \[may_apply=false retry_after_ms=\d+]', error), error


if __name__ == '__main__':
    run(globals())
