# SPDX-License-Identifier: Apache-2.0
"""The links of Python's blocking client, whose threads have a router each, and rest between their calls
(LOAD.md). These tests use no sockets and no clock."""
import msgpack
import pytest

from harness.python_client import shoal

pytestmark = pytest.mark.quick

A, B, C = ADDRESSES = [f'127.0.0.1:{port}' for port in (1, 2, 3)]
PING_IDLE, CLOSE_DOUBTED, GIVE_UP = 2, 3, 6  # in ticks of silence


class Thread:
    def __init__(self, cluster, connected=ADDRESSES):
        self.cluster, self.router = cluster, shoal._router.Router(cluster)
        for address in connected:
            self.pick(address)
            self.links[address].calls.clear()
            self.links[address].verified = True
        self.router.now = 60

    @property
    def links(self):
        return {node.address: link for node, link in self.router._links.items()}

    def pick(self, *owners, is_batch=False):
        """Returns the address that a put would be sent to."""
        request = shoal._request.Request(self.cluster, 'put', {}, 5000, self.router.now)
        request.writes, request.is_batch = True, is_batch
        link = self.router.pick(request, list(owners))
        return link and link.node.address

    def send(self, address):
        self.router.call(self.links[address], 'put', (), lambda _: None)

    def wait(self, ticks, answering=()):
        for _ in range(ticks):
            self.router.now += shoal._router.TICK_S
            self.router.tick(searching=False)
            for link in map(self.links.get, answering):
                for msgid in list(link.calls):
                    assert not link.feed(msgpack.packb([1, msgid, None, {}]), self.router.now)

    def usable(self):
        """The addresses whose links it still uses."""
        return [address for address in ADDRESSES if self.pick(address) == address]


@pytest.fixture
def cluster():
    return shoal._cluster.Cluster(ADDRESSES, None, None)


def test_an_idle_link_is_not_used_until_it_has_answered_its_ping(cluster):
    thread = Thread(cluster)
    thread.send(A)
    thread.wait(PING_IDLE - 1)
    assert thread.usable() == ADDRESSES
    thread.router.news = False
    thread.wait(1, answering=[C])
    assert thread.router.news, 'waiting requests look again'
    assert thread.usable() == [C]


def test_a_node_is_not_slow_because_its_idle_link_was_dropped(cluster):
    thread = Thread(cluster)
    thread.send(A)
    thread.wait(PING_IDLE, answering=[C])
    cluster.allows_one_more_slow = lambda: True  # Without a layout, it would allow none.
    for _ in range(300):
        thread.router.now += shoal._health.LOOK_S
        thread.router.look()
    assert node_at(cluster, A).health.slow and not node_at(cluster, B).health.slow


def test_other_threads_give_up_only_their_links_to_the_silent_node(cluster):
    thread, other = Thread(cluster), Thread(cluster)
    thread.send(A)
    thread.wait(GIVE_UP, answering=[B, C])
    assert thread.usable() == other.usable() == [B, C]


def test_no_thread_waits_again_when_all_links_were_dropped(cluster):
    thread, other = Thread(cluster), Thread(cluster)
    thread.send(A)
    thread.wait(CLOSE_DOUBTED)
    assert list(thread.links) == [A] and other.usable() == []
    assert not any(node.failures for node in cluster.nodes())


def test_a_call_that_leaves_a_dropped_link_can_dial_at_once(cluster):
    def left(_):
        thread.pick(B)
        dialling.extend(address for address, link in thread.links.items() if not link.verified)

    thread, dialling = Thread(cluster), []
    thread.links[A].mark_impatient()
    thread.router.call(thread.links[A], 'register_get', (), left)
    thread.wait(3)
    assert dialling == [B]


def test_a_rest_between_two_calls_does_not_void_the_answers_to_the_pings(cluster):
    thread, other = Thread(cluster), Thread(cluster)
    thread.send(A)
    thread.wait(PING_IDLE, answering=[B, C])
    thread.router.now += 60
    thread.wait(1)
    assert other.usable() == ADDRESSES


def test_the_silence_of_an_avoided_node_leaves_the_other_links_alone(cluster):
    thread = Thread(cluster)
    thread.links[A].recovery_asked = True
    thread.send(A)
    thread.wait(CLOSE_DOUBTED)
    assert thread.usable() == [B, C]


def after_a_lost_greeting(cluster, rest_s, connected=(B,)):
    """A thread that is connected to B. It has dialled A, which has closed the link during its rest."""
    thread = Thread(cluster, connected)
    assert thread.pick(A, B) == B
    thread.router.now += rest_s
    thread.router.fail(thread.links[A], 'closed the connection')
    thread.router.now += 1
    return thread


def test_a_quiet_thread_dials_no_owners_for_its_next_thousand_attempts(cluster):
    thread = after_a_lost_greeting(cluster, 11)
    assert {thread.pick(A, C) for _ in range(1000)} == {B} and list(thread.links) == [B]
    assert thread.pick(A, C) == B and set(thread.links) == {A, B, C}


def test_a_greeting_that_fails_at_once_does_not_make_a_thread_quiet(cluster):
    thread = after_a_lost_greeting(cluster, 0)
    assert thread.pick(A) == B and A in thread.links


def node_at(cluster, address):
    return cluster.hosts[address].nodes[0]


def test_a_quiet_thread_prefers_a_healthy_link_to_a_slow_owner(cluster):
    thread = after_a_lost_greeting(cluster, 11, [B, C])
    cluster.avoid(node_at(cluster, C), '', thread.router.now)
    assert thread.pick(C, A) == B and set(thread.links) == {B, C}


def test_a_quiet_thread_dials_a_slow_node_to_ask_for_its_recovery(cluster):
    thread = after_a_lost_greeting(cluster, 11)
    cluster.avoid(node_at(cluster, A), '', thread.router.now)
    thread.router.now += 11
    assert thread.pick(A) == B and set(thread.links) == {A, B}


@pytest.mark.parametrize('trouble', ['slow', 'cut_off', 'error'])
def test_a_quiet_thread_dials_owners_when_its_only_node_is_in_trouble(cluster, trouble):
    """The other nodes have been restarted, and count as failed until they are connected again."""
    thread = after_a_lost_greeting(cluster, 11)
    for address in A, C:
        cluster.failed(node_at(cluster, address), shoal.ShoalError('unreachable', ''), thread.router.now)
    thread.router.now += 11
    if trouble == 'error':
        cluster.shun(node_at(cluster, B), True, thread.router.now)
    else:
        cluster.avoid(node_at(cluster, B), '' if trouble == 'slow' else trouble, thread.router.now)
    thread.pick(A, B, C)
    assert set(thread.links) == {A, B, C}


def test_a_quiet_thread_dials_for_a_batch(cluster):
    thread = after_a_lost_greeting(cluster, 11)
    assert thread.pick(A, is_batch=True) is None and A in thread.links


def test_a_quiet_thread_dials_when_it_has_lost_its_last_link(cluster):
    thread = after_a_lost_greeting(cluster, 11)
    thread.router.fail(thread.links[B], 'closed the connection')
    assert thread.pick(A) is None
    thread.router.search()
    assert set(thread.links) == {A, C}
