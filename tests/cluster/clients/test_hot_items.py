# SPDX-License-Identifier: Apache-2.0
"""Which item of a commit each client marks as hot, and that a repeat has the same mark. A proxy shows what
the node gets, and changes what its `hello` says. The gateway and the tool stand for libshoal.

Each way takes the `items` of HTTP. With `id`, the commit has that id. With `read`, it comes from `transact`,
which reads that order first. The result is a code, a message and `may_apply`."""
import contextlib
import itertools
import json
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from harness.client_rules import behind_proxies
from harness.cluster import REQUEST_TIMEOUT_MS, Cluster, environment, shoal as tool
from harness.gateway import Gateway, uuid7
from harness.go_client import driver
from harness.proxy import WITHHOLD, Proxy
from harness.python_client import shoal

pytestmark = [pytest.mark.quick, pytest.mark.usefixtures('patient_clients')]
Item = dict[str, Any]
Commit = Callable[..., list[Any]]
OK = ['ok', '', False]
numbers = itertools.count()


@contextlib.contextmanager
def python(_: Cluster, proxy: Proxy) -> Iterator[Commit]:
    def op_of(bucket: str, key: str, **fields: Any) -> Any:
        for kind in {'put', 'add'} & fields.keys():
            return getattr(shoal.op, kind)(bucket, key, fields.pop(kind), **fields)
        return shoal.op.check(bucket, key, **fields)

    def commit(items: list[Item], id: str = '', read: str = '') -> list[Any]:
        ops = [op_of(**item) for item in items]
        try:
            if read:
                db.transact([('orders', read)], lambda _: ops)
            else:
                db.commit(ops, request_id=bytes.fromhex(id) or None)
        except shoal.ShoalError as error:
            return [error.code, error.message, error.may_apply]
        return OK

    with shoal.Client(proxy.address, timeout_ms=REQUEST_TIMEOUT_MS) as db:
        yield commit


@contextlib.contextmanager
def program(*command: Any) -> Iterator[Commit]:
    def commit(items: list[Item], **more: str) -> list[Any]:
        print(json.dumps({'items': items, **more}), file=process.stdin, flush=True)
        return json.loads(process.stdout.readline())

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env=environment()) as process:
        yield commit


def node_js(_: Cluster, proxy: Proxy) -> contextlib.AbstractContextManager[Commit]:
    script = pathlib.Path(__file__).with_name('node_transactions.mjs')
    return program('node', script, 'commits', proxy.address)


def go(_: Cluster, proxy: Proxy) -> contextlib.AbstractContextManager[Commit]:
    return program(driver(), 'commits', proxy.address)


def outcome_of(error: dict[str, Any] | None) -> list[Any]:
    return [error['code'], error['message'], error['may_apply']] if error else OK


@contextlib.contextmanager
def gateway(cluster: Cluster, proxy: Proxy) -> Iterator[Commit]:
    def commit(items: list[Item], id: str = '') -> list[Any]:
        answer = http(None, 'POST', f'/v1/commit?timeout_ms={REQUEST_TIMEOUT_MS}', {'items': items},
                      Idempotency_Key=id or 'none')
        return outcome_of(None if answer.status == 204 else answer.json)

    http = Gateway(cluster, [proxy]).start().http()
    yield commit


@contextlib.contextmanager
def command_line(_: Cluster, proxy: Proxy) -> Iterator[Commit]:
    def commit(items: list[Item]) -> list[Any]:
        done = tool('commit', '-', '--json', '--node', proxy.address, stdin=json.dumps({'items': items}))
        return outcome_of(json.loads(done.stdout).get('error'))

    yield commit


LIBRARIES = [python, node_js, pytest.param(go, marks=pytest.mark.slow)]
SHOW_THEIR_IDS = [gateway, command_line]  # so they never take their own mark back
each_way = pytest.mark.parametrize('way', [*LIBRARIES, gateway, command_line])

FIELDS = {'create': {'put': 'x', 'if_absent': True}, 'create0': {'put': 'x', 'if_match': 0},
          'put': {'put': 'x'}, 'check': {'if_absent': True}, 'add': {'add': 1}, 'take': {'add': -1},
          'take_new': {'add': -1, 'if_absent': True}, 'seat': {'add': 1, 'max': 9},
          'hot': {'put': 'x', 'hot': True},
          'hot_check': {'if_absent': True, 'hot': True}, 'hot_add': {'add': 1, 'hot': True}}
# The kinds of a commit's items, and those that reach the node with a mark.
SHAPES = {'take': '', 'create take': 'take', 'create add': 'add', 'create0 take': 'take', 'put take': '',
          'check take': '', 'put take_new': '', 'create put take': 'take', 'check put take': 'take',
          'create put add': '', 'create add take': '', 'create put check': '', 'create hot take': 'hot',
          'create hot_check take': 'hot_check', 'put hot_add': 'hot_add', 'hot hot_add': 'hot hot_add',
          'create put seat': '', 'put seat': ''}


def items_of(*kinds: str) -> list[Item]:
    """Each item has its kind as its bucket, and a new key."""
    key = str(next(numbers))
    return [{'bucket': kind, 'key': key, **FIELDS[kind]} for kind in kinds]


def take_marks(proxy: Proxy) -> list[str]:
    """For each commit since the last call, the buckets of its marked items."""
    heard = proxy.heard('register_commit')
    proxy.requests.clear()
    return [' '.join(sorted(item['bucket'].decode() for item in items if 'hot' in item))
            for items, _ in heard]


def pose_as_0_15(proxy: Proxy, is_old: bool = True) -> None:
    proxy.hidden = ['hot_items'] * is_old


@each_way
def test_the_mark_depends_only_on_the_set_of_items(cluster: Cluster, way: Any) -> None:
    proxy, = behind_proxies(cluster, 'a')
    with way(cluster, proxy) as commit:
        for shape, marked in SHAPES.items():
            for kinds in itertools.permutations(shape.split()):
                assert commit(items_of(*kinds)) == OK
                assert set(take_marks(proxy)) == {marked}, kinds


@pytest.mark.parametrize('way', LIBRARIES)
def test_transact_marks_as_commit_does(cluster: Cluster, way: Any) -> None:
    proxy, = behind_proxies(cluster, 'a')
    with way(cluster, proxy) as commit:
        for key, written, kind, marked in [('a', 1, 'take', 'take'), ('a', 1, 'take', ''),
                                           ('b', 0, 'take', ''), ('b', 0, 'hot_add', 'hot_add')]:
            order = {'bucket': 'orders', 'key': key, 'put': 'x'}
            assert commit([*items_of(kind), *[order] * written], read=key) == OK
            assert set(take_marks(proxy)) == {marked}


@each_way
def test_a_node_of_0_15_gets_no_mark(cluster: Cluster, way: Any) -> None:
    proxy, = behind_proxies(cluster, 'a')
    pose_as_0_15(proxy)
    with way(cluster, proxy) as commit:
        for kinds in itertools.permutations(['create', 'put', 'take']):
            if way in SHOW_THEIR_IDS:
                assert commit(items_of(*kinds))[::2] == ['refused', False]
                continue
            assert commit(items := items_of(*kinds)) == OK and set(take_marks(proxy)) == {''}
            assert proxy.node.call('register_get', 'take', items[0]['key'])['value'] == b'-1'
        code, message, may_apply = commit(items_of('hot', 'take'))
    assert (code, may_apply) == ('refused', False) and 'upgrade all nodes to Shoal 1.0' in message
    assert take_marks(proxy) == []


@pytest.mark.parametrize('way', [python, node_js])
def test_an_upgraded_node_gets_the_mark_at_once(cluster: Cluster, way: Any) -> None:
    """The library learns only from its next message that the old connection has ended."""
    proxy, = behind_proxies(cluster, 'a')
    pose_as_0_15(proxy)
    with way(cluster, proxy) as commit:
        assert commit(items_of('hot', 'take'))[0] == 'refused'
        pose_as_0_15(proxy, False)
        proxy.faults = {'ping': WITHHOLD}
        assert commit(items_of('hot', 'take')) == OK and set(take_marks(proxy)) == {'hot'}


@pytest.mark.parametrize('way', [*LIBRARIES, gateway])
def test_an_id_of_the_caller_is_never_sent_without_its_mark(cluster: Cluster, way: Any) -> None:
    """The libraries take such a commit for a repeat. The gateway tells only about its own attempts."""
    proxy, = behind_proxies(cluster, 'a')
    pose_as_0_15(proxy)
    with way(cluster, proxy) as commit:
        code, message, may_apply = commit(items_of('create', 'take'), id=uuid7())
        assert (code, may_apply) == ('refused', way is not gateway) and 'upgrade all nodes' in message
        assert take_marks(proxy) == []
        assert commit(items_of('put', 'take'), id=uuid7()) == OK


@each_way
def test_a_marked_commit_finds_the_only_node_of_1_0(cluster: Cluster, way: Any) -> None:
    """The old nodes are more than the refusals after which other requests give up."""
    new, *old = behind_proxies(cluster, 'abcde')
    for proxy in old:
        pose_as_0_15(proxy)
    with way(cluster, old[0]) as commit, way(cluster, new) as commit_at_new:
        for _ in range(6):
            assert commit(items_of('hot', 'take')) == OK and set(take_marks(new)) == {'hot'}
        for _ in range(0 if way is command_line else 6):
            items, request_id = items_of('put', 'take', 'check'), uuid7()
            items[0]['bucket'] = 'z'  # Without the mark, this would be the home.
            assert commit(items, id=request_id) == commit_at_new(items, id=request_id) == OK
            assert set(take_marks(new)) == {'take'}
            assert new.node.call('register_get', 'take', items[0]['key'])['value'] == b'-1'
        assert not any(map(take_marks, old))
        for _ in range(6):
            assert commit(items_of('create', 'take')) == OK
        assert set(take_marks(new)) <= {'take'} and not any(any(take_marks(proxy)) for proxy in old)


@each_way
def test_a_repeat_keeps_the_mark_of_its_first_attempt(cluster: Cluster, way: Any) -> None:
    class BreakOnce(dict[str, Any]):
        """The connection breaks at the next commit, and the node then runs the other release."""

        def get(self, method: str, _: Any = None) -> Any:
            if method != 'register_commit':
                return None
            proxy.faults = {}
            pose_as_0_15(proxy, not was_old)
            return WITHHOLD

    proxy, = behind_proxies(cluster, 'a')
    for was_old in [False] if way in SHOW_THEIR_IDS else [True, False]:
        pose_as_0_15(proxy, was_old)
        proxy.faults = BreakOnce()
        with way(cluster, proxy) as commit:
            code, _, may_apply = commit(items_of('create', 'take'))
        marks = take_marks(proxy)
        assert (set(marks), len(marks) > 1) == (({''}, True) if was_old else ({'take'}, False))
        assert (code, may_apply) == (('ok', False) if was_old else ('refused', True))


@pytest.mark.slow
def test_an_id_counts_once_in_any_library_and_order_and_at_any_gateway(cluster: Cluster) -> None:
    proxy, = behind_proxies(cluster, 'a')
    for ways in (python, node_js, go), (gateway, gateway):
        items, request_id = items_of('put', 'take', 'check'), uuid7()
        items[0]['bucket'] = 'z'  # Without the mark, this would be the home.
        for way in ways:
            with way(cluster, proxy) as commit:
                assert commit(items, id=request_id) == OK
            if way is not gateway:  # for which another order is another commit
                items.append(items.pop(0))
        assert set(take_marks(proxy)) == {'take'}
        assert proxy.node.call('register_get', 'take', items[0]['key'])['value'] == b'-1'
