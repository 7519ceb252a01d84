# SPDX-License-Identifier: Apache-2.0
"""What tests and benchmarks of member changes share: new nodes, commands, load and the final check."""
import contextlib
import json
import random
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import SLOW_S, Refused, free_block, shoal, wait_until
from harness.soak_faults import BUCKET, EVERY_OWNER, Key, in_bursts, new_value


def newcomers(cluster, seed, names, loops=1, **settings):
    """Starts nodes that know one member, and waits until it knows them."""
    nodes = [cluster.add(name, **{
        'seed': f'127.0.0.1:{seed.node_port}', 'partitions': seed.settings.get('partitions'),
        'loops': loops, 'loop_port_step': 1, 'listen_client': f'127.0.0.1:{free_block(loops)}',
        'listen_node': f'127.0.0.1:{free_block(loops)}', **settings}).start() for name in names]
    wait_until(f'{seed.name} knows {names}', lambda: {node.status()['id'] for node in nodes} <= {
        each['id'] for each in seed.status()['members'] if each['state'] == 'alive' and each['name']})
    return nodes


def command(node, words, code=0, seconds=2 * SLOW_S):
    """What the tool prints: its errors too, or with --json the object."""
    limit = ['--seconds', int(seconds)] if '--wait' in words.split() else []
    done = shoal(*words.split(), '--node', node.address, *limit, timeout=seconds + SLOW_S)
    assert done.returncode == code, (done, shoal('status', '--node', node.address).stdout)
    return json.loads(done.stdout) if '--json' in words else done.stdout + done.stderr


def reload_all(nodes, **settings):
    for node in nodes:
        node.settings.update(settings)
        node.write_config()
        node.call('reload')


def wait_away(node, name):
    wait_until(f'{name} is away', lambda: any(
        (each['name'], each['reason']) == (name, 'away') for each in node.epoch()['waits_for']))


def filled(node, count):
    keys = [Key(f'k{number}', {new_value()}) for number in range(count)]
    node.call('get', BUCKET, 'k', {'r': 'all'})
    for answer in in_bursts(node, [('put', BUCKET, key.name, *key.must, {'w': 'all'})
                                   for key in keys]):
        assert not isinstance(answer, Refused), answer
    return keys


LEAST_MEMORY = '1 MiB'  # for memory_max


def overfill(node, count=20000, w='all'):
    """Stores keys of which a node with LEAST_MEMORY cannot hold two thirds. Returns their number.
    To add such a node afterwards takes --force."""
    pairs = [[str(number), ''] for number in range(count)]
    for at in range(0, count, 1000):
        node.call('put_many', 'ballast', pairs[at:at + 1000], {'w': w})
    return count


def paste_advice(node, words, *more):
    """Runs the command with these words that `shoal status` advises, as a shell would."""
    line, = [each for each in command(node, 'status').splitlines() if f': shoal {words}' in each]
    done = shoal(*shlex.split(line.rpartition(': shoal ')[2]), *more, timeout=3 * SLOW_S)
    assert done.returncode == 0, (line, done, command(node, 'status'))
    return done.stdout


@contextlib.contextmanager
def repeating(*steps, pace_s=0.02):
    """Each step runs again and again in a thread, and must never fail. Yields their counts."""
    over, counts = threading.Event(), [0] * len(steps)

    def repeat(number):
        while not over.wait(pace_s):
            steps[number]()
            counts[number] += 1
        steps[number]()

    with ThreadPoolExecutor(len(steps)) as pool:
        threads = [pool.submit(repeat, number) for number in range(len(steps))]
        try:
            yield counts
        finally:
            over.set()
            for thread in threads:  # also if the block has failed, because this may be the cause
                thread.result()


@contextlib.contextmanager
def plain_load(nodes, keys, pace_s=0.02, quorum=2):
    """A client for each node, which knows no other and repeats nothing. It checks every read."""
    read, write = ({name: quorum, f'p{name}': quorum} for name in 'rw')
    with contextlib.ExitStack() as stack:
        def step(number):
            client, own = stack.enter_context(nodes[number].connect()), keys[number::len(nodes)]
            return lambda: random.choice(own).change(client, read, write)
        yield stack.enter_context(repeating(*map(step, range(len(nodes))), pace_s=pace_s))


def check_members(nodes, keys, other_keys=0):
    """The nodes are the members. Each owner has the right values at the first read, so read repair
    cannot help, and no node has more than it owns."""
    command(nodes[0], 'status --wait')
    wait_until('all hints are delivered', lambda: not any(node.status()['hints_pending'] for node in nodes))
    for node in nodes:
        assert sorted(each['name'] for each in node.call('layout')['members']) == sorted(
            each.name for each in nodes)
    assert len({node.call('layout')['digest'] for node in nodes}) == 1
    copies, live = min(3, len(nodes)), other_keys
    gets = [('get', BUCKET, key.name, EVERY_OWNER) for key in keys]
    for key, answer in zip(keys, in_bursts(nodes[0], gets)):
        assert not isinstance(answer, Refused), f'{key.name}: {answer}'
        values = key.check(answer)
        owners = {each['node']: each['verdict'] for each in answer['explain'] if each['role'] == 'owner'}
        assert len(owners) == copies, owners
        for verdict in owners.values():
            assert verdict == 'answered' or (verdict == 'absent' and not values), (key.name, owners)
        live += bool(values)
    wait_until('only owners have copies',
               lambda: sum(node.status()['keys'] for node in nodes) == copies * live)


def grow_and_shrink(cluster, nodes):
    """From three members to six, and to four. The third is killed in the middle of the removal.
    Returns the members."""
    first, second, killed = nodes
    stays, *leave = newcomers(cluster, first, 'def')
    assert command(first, 'add d e f --wait --json', seconds=4 * SLOW_S)['done']
    command(first, 'remove e f')
    wait_until('the removal has begun', lambda: not first.epoch()['wanted'], steady=True)
    killed.kill()
    wait_away(first, killed.name)
    killed.start()
    command(first, 'status --wait', seconds=4 * SLOW_S)
    for node in leave:
        wait_until(f'{node.name} has left', lambda node=node: node.status()['epoch'] is None)
        assert node.status()['keys'] == 0
        node.stop()
    return [first, second, killed, stays]


def move_twice(cluster, first, step):
    """Moves a cluster of one node, with n_max = 1, to another node while `step` runs. Then to a
    third while the client is idle, so that it knows only removed nodes."""
    def move(old, name):
        new, = newcomers(cluster, old, name, n_max=1)
        command(old, f'add {name}')
        command(old, f'remove {old.name} --wait')
        wait_until(f'{old.name} has left', lambda: old.status()['epoch'] is None)
        return new

    with repeating(step):
        second = move(first, 'b')
    first.stop()
    step()
    third = move(second, 'c')
    step()
    for _ in range(4):  # the tool begins with any of the nodes
        command(second, f'weight c=1 --plan --node {third.address}')
    second.stop()
    step()
