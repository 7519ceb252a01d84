# SPDX-License-Identifier: Apache-2.0
"""The locks, limiters and caches of Python. test_redis_libraries.py has the rules."""
import os

import redis

URL, NAME = os.environ['REDIS_URL'], os.environ['NAME']
db = redis.Redis.from_url(URL)


def guarded(name, lock):
    with lock:
        db.set(name, int(db.get(name) or 0) + 1)


def redis_py(name, window):
    lock = db.lock('lock', timeout=100, sleep=.01)
    with lock:
        assert lock.extend(10) and lock.reacquire()
        db.set(name, int(db.get(name) or 0) + 1)


def django_redis():
    from django.conf import settings
    from django.core.cache import cache
    settings.configure(CACHES={'default': {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': URL}})

    def count(name, window):
        cache.add(window, 0, 1000)
        db.incrby(name, int(cache.incr(window) <= 4))
        cache.set_many({f'{NAME}:a': window, f'{NAME}:b': 1})
        assert cache.get(f'{NAME}:a') == window and cache.delete_many([f'{NAME}:a', f'{NAME}:b']) == 2
    return {'limiter:django-redis': count,
            'lock:django-redis': lambda name, _: guarded(name, cache.lock('lock', timeout=100, sleep=.01))}


def flask_extensions():
    import flask
    import flask_caching
    import flask_limiter
    import flask_session
    app = flask.Flask(NAME)
    app.config.update(SESSION_TYPE='redis', SESSION_REDIS=db, PROPAGATE_EXCEPTIONS=True)
    flask_session.Session(app)
    cache = flask_caching.Cache(app, config={'CACHE_TYPE': 'RedisCache', 'CACHE_REDIS_URL': URL})
    limiter = flask_limiter.Limiter(lambda: flask.request.args['user'], app=app, storage_uri=URL)
    browser, visits = app.test_client(), []

    @app.route('/')
    @limiter.limit('4 per hour')
    def visit():
        flask.session['visits'] = flask.session.get('visits', 0) + 1
        return str(flask.session['visits'])

    def count(name, window):
        answer = browser.get(f'/?user={window}')
        if answer.status_code != 429:
            visits.append(db.incr(name))
            assert int(answer.data) == len(visits)
        assert cache.set(NAME, window) and cache.get(NAME) == window
    return {'limiter:Flask-Limiter': count}


libraries = {'lock:redis-py': redis_py, **django_redis(), **flask_extensions()}
while not db.exists('stop'):
    for library, work in libraries.items():
        work(library, f'window{(db.incr(f"tickets:{library}") - 1) // 10}')
    db.incr(NAME)
