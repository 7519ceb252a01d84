# SPDX-License-Identifier: Apache-2.0
"""The nearest calls to those of interfaces.py through redis-py: to Valkey, or to the gateway."""
from typing import Any

import hiredis  # noqa: F401  (without it, redis-py would parse in Python and be too easy to match)
import redis
import redis.asyncio
from turns import CA_FILE, HOST, KIND, PORT, VALUE, Call, Operation, serve, whole

db: Any = (redis.asyncio if KIND == 'asyncio' else redis).Redis(
    host=HOST, port=int(PORT), **{'ssl': True, 'ssl_ca_certs': CA_FILE} if CA_FILE else {})


def commit(call: Call, pipeline: Any) -> Any:
    for key in call.registers:
        pipeline.set(key, VALUE)
    return pipeline.execute()


def transact(call: Call) -> None:
    with db.pipeline() as pipeline:
        pipeline.watch(*call.registers)
        pipeline.mget(call.registers)
        pipeline.multi()
        commit(call, pipeline)


def put_in_pieces(call: Call) -> None:
    """The gateway's MSET is atomic, and so has the limit of a transaction."""
    keys = call.keys
    for first in range(0, len(keys), 100):
        db.mset(dict.fromkeys(keys[first:first + 100], VALUE))


def lock(call: Call) -> None:
    with db.lock(f'lock:{call.own}', timeout=10):
        pass


get_own = Operation(lambda call: db.get(call.own), whole)
set_own = Operation(lambda call: db.set(call.own, call.value))
page = Operation(lambda call: db.mget(db.zrangebylex('documents', '-', '+', 0, call.size)), whole)
operations = {
    'get': Operation(lambda call: db.get(f'value:{call.size}'), whole),
    'put': Operation(lambda call: db.set(call.new, call.value)),
    'overwrite': set_own, 'register_put': set_own, 'register_get': get_own,
    'delete': Operation(lambda call: db.delete(call.new)),
    'get_many': Operation(lambda call: db.mget(call.keys), lambda values: values[-1] and values),
    'put_many': Operation(lambda call: db.mset(dict.fromkeys(call.keys, VALUE))),
    'add': Operation(lambda call: db.incr(f'counter:{call.own}'))}
if KIND != 'asyncio':
    operations |= {'modify': Operation(transact), 'lock': Operation(lock)}
if KIND == 'blocking':
    operations |= {'transact': Operation(transact), 'scan': page, 'query': page}
if KIND == 'gateway':
    operations['put_many'] = Operation(put_in_pieces)
else:
    operations |= {
        'change_set': Operation(lambda call: db.sadd(f'set:{call.size}', call.item)),
        'read_set': Operation(lambda call: db.smembers(f'set:{call.size}'), whole),
        'change_map': Operation(lambda call: db.hset(f'map:{call.size}', call.item, 'field')),
        'read_map': Operation(lambda call: db.hgetall(f'map:{call.size}'), whole),
        'commit': Operation(lambda call: commit(call, db.pipeline())),
        'follow': Operation(lambda call: db.xrange('changes'), whole)}
serve(operations)
