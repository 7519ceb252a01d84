# SPDX-License-Identifier: Apache-2.0
"""redis-py, and with the argument `django` Django's own cache. test_redis_clients.py has the rules."""
import os
import sys

import redis

URL, NAME = os.environ['REDIS_URL'], os.environ['NAME']
db = redis.Redis.from_url(URL, **({'protocol': 3} if 'resp3' in sys.argv else {}))


def double(pipe):
    value = int(pipe.get(f'{NAME}:n'))
    pipe.multi()
    pipe.set(f'{NAME}:n', 2 * value, keepttl=True)


def plain(number):
    assert db.set(f'{NAME}:n', number, ex=100) and not db.set(f'{NAME}:n', 0, nx=True)
    assert db.transaction(double, f'{NAME}:n') == [True]
    assert db.pipeline().incr(f'{NAME}:n').persist(f'{NAME}:n').execute() == [2 * number + 1, True]
    assert list(db.scan_iter(f'{NAME}:*')) == [f'{NAME}:n'.encode()] and db.delete(f'{NAME}:n') == 1


def django_cache(number):
    from django.conf import settings
    from django.core.cache import cache
    if not settings.configured:  # with a database of its own, because clear() flushes it
        settings.configure(CACHES={'default': {'BACKEND': 'django.core.cache.backends.redis.RedisCache',
                                               'LOCATION': f'{URL}/1'}})
    assert cache.set_many({'a': {'n': number}, 'b': number}) == [] and not cache.add('a', 0)
    assert cache.incr('b') == number + 1 and cache.touch('a', 10) and cache.touch('b', None)
    assert cache.get_many(['a', 'b', 'c']) == {'a': {'n': number}, 'b': number + 1}
    cache.delete_many(['a', 'c'])
    assert cache.get_or_set('a', 'new') == 'new' and cache.clear() and not cache.has_key('b')  # noqa: W601


rounds = 0
while not db.exists('stop'):
    (django_cache if 'django' in sys.argv else plain)(rounds)
    rounds += 1
    assert db.incr(NAME) == rounds
