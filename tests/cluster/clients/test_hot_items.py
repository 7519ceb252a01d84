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
OLD = None  # what a node of 0.15 says about `hot_items`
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
                      **({'Idempotency_Key': id} if id else {}))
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
each_way = pytest.mark.parametrize('way', [*LIBRARIES, gateway, command_line])

FIELDS = {'create': {'put': 'x', 'if_absent': True}, 'create0': {'put': 'x', 'if_match': 0},
          'put': {'put': 'x'}, 'check': {'if_absent': True}, 'add': {'add': 1}, 'take': {'add': -1},
          'take_new': {'add': -1, 'if_absent': True}, 'hot': {'put': 'x', 'hot': True},
          'hot_check': {'if_absent': True, 'hot': True}, 'hot_add': {'add': 1, 'hot': True}}
# The kinds of a commit's items, and those that reach the node with a mark.
SHAPES = {'take': '', 'create take': 'take', 'create add': 'add', 'create0 take': 'take', 'put take': '',
          'check take': '', 'put take_new': '', 'create put take': 'take', 'check put take': 'take',
          'create put add': '', 'create add take': '', 'create put check': '', 'create hot take': 'hot',
          'create hot_check take': 'hot_check', 'put hot_add': 'hot_add', 'hot hot_add': 'hot hot_add'}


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


def let_say(proxy: Proxy, hot_items: bool | None) -> None:
    def edit(result: dict[str, Any]) -> None:
        if result.pop('hot_items', OLD) is not OLD and hot_items is not OLD:
            result['hot_items'] = hot_items

    proxy.edit = edit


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
    let_say(proxy, OLD)
    with way(cluster, proxy) as commit:
        for kinds in itertools.permutations(['create', 'put', 'take']):
            assert commit(items := items_of(*kinds)) == OK and set(take_marks(proxy)) == {''}
            assert proxy.node.call('register_get', 'take', items[0]['key'])['value'] == b'-1'
        code, message, may_apply = commit(items_of('hot', 'take'))
    assert (code, may_apply) == ('refused', False) and 'upgrade all nodes to Shoal 1.0' in message
    assert take_marks(proxy) == []


@each_way
def test_marks_begin_as_soon_as_the_last_member_is_upgraded(cluster: Cluster, way: Any) -> None:
    proxy, = behind_proxies(cluster, 'a')
    let_say(proxy, False)
    with way(cluster, proxy) as commit:
        assert commit(items_of('create', 'take')) == OK and set(take_marks(proxy)) == {''}
        assert commit(items_of('hot', 'take')) == OK and set(take_marks(proxy)) == {'hot'}
        let_say(proxy, True)
        assert commit(items_of('create', 'take')) == OK and set(take_marks(proxy)) == {'take'}
        if way is not command_line:
            assert commit(items_of('create', 'take')) == OK and not proxy.heard('hello')


@each_way
def test_a_repeat_keeps_the_mark_of_its_first_attempt(cluster: Cluster, way: Any) -> None:
    class BreakOnce(dict[str, Any]):
        """The connection breaks at the next commit, and the node then says `later`."""

        def get(self, method: str, _: Any = None) -> Any:
            if method != 'register_commit':
                return None
            proxy.faults = {}
            let_say(proxy, later)
            return WITHHOLD

    proxy, = behind_proxies(cluster, 'a')
    for first, later, marked in [(OLD, True, ''), (False, True, ''), (True, False, 'take'),
                                 (True, OLD, 'take')]:
        let_say(proxy, first)
        proxy.faults = BreakOnce()
        with way(cluster, proxy) as commit:
            code, _, may_apply = commit(items_of('create', 'take'))
        marks = take_marks(proxy)
        assert set(marks) == {marked}, (first, later)
        assert (code, may_apply, len(marks) > 1) == (('refused', True, False) if later is OLD else
                                                     ('ok', False, True))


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
