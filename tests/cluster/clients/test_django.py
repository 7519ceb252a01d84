# SPDX-License-Identifier: Apache-2.0
"""The cache backend and the session engine, in real Django. To try another version of it, put that
into sys.path."""
import asyncio
import contextlib
import dataclasses
import datetime
import logging
import os
import threading
import warnings
from unittest import mock

import django
import pytest
from django.conf import settings
from django.contrib.sessions.backends.base import UpdateError
from django.core.cache import cache, caches
from django.http import HttpResponse
from django.test import Client as Browser, override_settings
from django.urls import path

from harness.client_rules import fails
from harness.cluster import wait_until
from harness.manual import snippet
from harness.python_client import HOUR_MS, expires_in, first_owner, kill_and_restart, shoal, working

settings.configure(SECRET_KEY='for tests', ROOT_URLCONF=__name__, ALLOWED_HOSTS=['testserver'], USE_TZ=True,
                   MIDDLEWARE=['django.contrib.sessions.middleware.SessionMiddleware'],
                   SESSION_SAVE_EVERY_REQUEST=True, LOGGING_CONFIG=None)
django.setup()
logging.getLogger('django').addHandler(logging.NullHandler())


def view(request, action):
    session = request.session
    user = session.get('user', '')
    if action == 'login':
        session.cycle_key()
        session['user'] = 'ann'
    elif action == 'logout':
        session.flush()
    elif action == 'visit':
        cache.incr('visits')
    return HttpResponse(user)


urlpatterns = [path('<action>', view)]


@contextlib.contextmanager
def site(nodes):
    """With the settings of the manual. Yields a client of the same cluster."""
    manual, addresses = {}, ','.join(node.address for node in nodes)
    exec(snippet('deploy/manual/use/frameworks.md', 'python', '## Django').replace(
        'host1,host2,host3', f'{addresses}?timeout_ms=30000'), {}, manual)
    with override_settings(**manual), shoal.Client(addresses) as db:
        yield db


def store(key=None):
    from shoal.django.sessions import SessionStore
    return SessionStore(key)


def new_session(**data):
    session = store()
    session.update(data)
    session.save()
    return session.session_key


def check_timeouts(db):
    def stored(key):
        return db.registers.get('django-cache', f':1:{key}')

    cache.set('default', 1)
    cache.set('never', 1, None)
    cache.set('far', 1, 1e30)
    decades = int(db.unix_ms() / 1000)  # the client itself would take this for a Unix time
    cache.set('decades', 1, decades)
    assert cache.set_many({'decades': 2}, decades) == [] and cache.touch('decades', decades)
    assert expires_in(stored('decades'), decades * 1000)
    assert expires_in(stored('default'), 300_000) and not stored('never').expires_ms
    assert cache.touch('never', 3600) and cache.incr('never') == 2 and expires_in(stored('never'), HOUR_MS)
    assert cache.touch('never', None) and not stored('never').expires_ms and not cache.touch('absent')
    for timeout in 0, -1:
        cache.set_many({'a': 1, 'b': 1, 'c': 1})
        cache.set('a', 2, timeout)
        assert cache.touch('b', timeout) and not cache.add('c', 2, timeout) and cache.add('d', 2, timeout)
        assert cache.get_many('abcd') == {'c': 1}
    cache.set('brief', 1, 0.0001)
    wait_until('it expires', lambda: 'brief' not in cache)


def check_large_entries():
    for large in bytes(1_100_000), bytes(9_000_000):
        cache.set_many({'one': 'old', 'two': 'old'})
        cache.set('one', large)
        assert cache.set_many({'two': large, 'small': 1}) == ['two'] and not cache.add('one', large)
        assert cache.get_or_set('one', large) == large
        assert cache.get_many(['one', 'two', 'small']) == {'small': 1}


async def check_async_variants():
    await cache.aset_many({'n': 0, 'gone': 1})
    assert sorted(await asyncio.gather(*(cache.aincr('n') for _ in range(20)))) == list(range(1, 21))
    assert await cache.adelete('gone') and await cache.aadd('gone', 2) and await cache.atouch('gone')
    assert await cache.aget_many(['n', 'gone', 'absent']) == {'n': 20, 'gone': 2}


def check_a_frozen_exception():
    @dataclasses.dataclass(frozen=True)
    class Secret(Exception):
        def __reduce__(self):
            raise self

    with pytest.raises(Secret):
        cache.set('k', Secret())


def test_the_cache_has_the_whole_api(cluster):
    with site(cluster.start('a')) as db:
        values = [None, True, 0, -5, 1 << 70, 1.5, '', '12', b'12', {'day': datetime.date.today()}]
        assert cache.set_many(dict(enumerate(values))) == []
        assert repr(list(cache.get_many([*range(len(values)), 'absent']).values())) == repr(values)
        assert cache.has_key(0) and cache.get(0, 'default') is None and cache.get('absent', 7) == 7  # noqa
        assert cache.add('k', 1) and not cache.add('k', 2) and cache.get_or_set('k', 3) == 1
        assert (cache.incr('k', 10), cache.decr('k', 20), cache.get('k')) == (11, -9, -9)
        fails('ValueError', 'not found', cache.incr, 'absent')
        wrong = fails('NotAnInteger', '', cache.incr, 7)
        assert all(isinstance(wrong, kind) for kind in (shoal.BadRequest, ValueError, TypeError))
        assert cache.incr_version('k') == 2 and (cache.get('k'), cache.get('k', version=2)) == (None, -9)
        assert cache.delete('k', version=2) and not cache.delete('k', version=2)
        cache.delete_many([0, 1, 'absent'])
        assert cache.get_many([0, 1, 2]) == {2: 0}
        with warnings.catch_warnings(record=True):
            odd = {'x' * 5000 + 'a': 1, 'x' * 5000 + 'b': 2, 'é \n\ud800': 3}
            cache.set_many(odd)
            assert cache.get_many(odd) == odd
        check_timeouts(db)
        check_large_entries()
        check_a_frozen_exception()
        asyncio.run(check_async_variants())

        session = new_session(user='ann')
        db.put('django-cache', 'plain', 'stays')
        db.registers.put('other', 'k', 'stays')
        cache.clear()
        assert sorted(each.bucket for each in db.registers.list()) == [b'django-sessions', b'other']
        assert store(session)['user'] == 'ann' and db.get('django-cache', 'plain').values
        for words, options in (('share', {'bucket': 'django-sessions'}), ("'buket'", {'buket': 'b'}),
                               ('one region', {'region': 'eu,us', 'failover': ['asia']})):
            with override_settings(CACHES={'default': {**settings.CACHES['default'], 'OPTIONS': options}}):
                fails('ImproperlyConfigured', words, caches.__getitem__, 'default')


def test_the_cache_may_take_an_outage_for_a_miss_but_sessions_never_do(cluster):
    node, = cluster.start('a')
    with site([node]):
        lenient = {**settings.CACHES['default'], 'OPTIONS': {'IGNORE_EXCEPTIONS': True}}
        with override_settings(CACHES={'default': lenient, 'strict': settings.CACHES['default']}):
            key = new_session(user='ann')
            cache.set('k', 1)
            node.kill()
            with mock.patch('shoal._cluster._BACKOFF_S', [0.01]):
                assert (cache.get('k', 7), cache.get_many('kl'), cache.get_or_set('k', 8)) == (7, {}, 8)
                assert not any(('k' in cache, cache.add('l', 1), cache.touch('k'), cache.delete('k'),
                                cache.set('k', 2), cache.delete_many('kl')))
                assert cache.set_many({'k': 2, 'l': 2}) == ['k', 'l']
                fails('ValueError', 'not found', cache.incr, 'k')
                for call in cache.clear, store(key).load, lambda: caches['strict'].get('k'):
                    fails('Unavailable', '', call)


def check_cycle_key():
    key = new_session(user='ann')
    cycling = store(key)
    cycling.cycle_key()
    assert store(cycling.session_key)['user'] == 'ann' and not cycling.exists(key)
    for ending in store(), store(key), cycling:  # the old key was gone before these began
        ending.delete(key)
    store(key).flush()
    assert store(cycling.session_key)['user'] == 'ann'
    for logout_is_first in True, False:
        key = new_session(user='ann')
        cycling, leaving = store(key), store(key)
        assert cycling['user'] == leaving['user']
        for step in (leaving.flush, cycling.cycle_key)[::1 if logout_is_first else -1]:
            step()
        with contextlib.suppress(UpdateError):
            cycling.save()
        assert 'user' not in store(cycling.session_key)


def test_sessions_expire_and_never_come_back(cluster):
    node, = cluster.start('a')
    with site([node]) as db:
        key = new_session(user='ann')
        entry, = db.registers.list('django-sessions', values=True)
        assert key.encode() not in entry.key and expires_in(entry, 1000 * settings.SESSION_COOKIE_AGE)
        fails('CreateError', '', store(key).save, must_create=True)
        late = store(key)
        late['theme'] = 'dark'
        store(key).flush()
        for session in late, store(key):
            fails('UpdateError', '', session.save)
        for unknown in key, 'é\ud800' * 5000:
            session = store(unknown)
            assert not session.load() and session.session_key is None and not session.exists(unknown)
        check_cycle_key()
        for seconds in -5, 0.001:
            session = store(new_session(user='ann'))
            with mock.patch.object(session, 'get_expiry_age', lambda: seconds):
                session.save()
            wait_until('it expires', lambda: not session.exists(session.session_key))
        session.clear_expired()

        with override_settings(CACHES={}, SHOAL_SESSIONS={'OPTIONS': {'bucket': 'own'}}), \
                mock.patch.dict(os.environ, SHOAL_NODES=node.address):
            key = new_session(user='ann')
            assert len(list(db.registers.list('own'))) == 1
            node.kill()
            fails('Unavailable', '', store(key).load)  # and the user is not logged out


def test_logouts_are_final_and_counts_exact_while_a_node_is_killed(cluster):
    nodes = cluster.start('abc')
    cookies, ended, visits, winners = [''], [], [], []
    visited, stop = set(), threading.Event()

    def ask(action, cookie):
        browser = Browser()
        browser.cookies[settings.SESSION_COOKIE_NAME] = cookie
        return browser.get(f'/{action}')

    def log_in_and_out(_):
        cookies.append(cookie := ask('login', '').cookies[settings.SESSION_COOKIE_NAME].value)
        wait_until('others use the session', lambda: cookie in visited or stop.is_set())
        assert ask('logout', cookie).content == b'ann'
        ended.append(cookie)

    def visit(number):
        cookie, was_over = cookies[-1], set(ended)
        response = ask('visit', cookie)
        visits.append(response.status_code)
        visited.add(cookie)
        assert cookie not in was_over or response.content == b''
        if cache.add(f'name{number}', threading.get_ident()):
            winners.append(number)

    with site(nodes):
        cache.set('visits', 0)
        with working([log_in_and_out, *[visit] * 8], stop) as go_on:
            kill_and_restart(first_owner(nodes, 'django-cache', ':1:visits'), nodes, lambda: go_on(4))
        assert set(visits) <= {200, 400}  # Django refuses a request whose session has ended meanwhile
        assert cache.get('visits') == len(visits) and sorted(winners) == list(range(len(winners)))
        assert not any(ask('look', cookie).content for cookie in ended)
