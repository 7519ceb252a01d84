# SPDX-License-Identifier: Apache-2.0
"""The calls of interfaces.py through the two clients of the Python library."""
from typing import Any

import shoal
from turns import ADDRESS, CA_FILE, KIND, VALUE, Call, Operation, serve, whole

db: Any = (shoal.AsyncClient if KIND == 'asyncio' else shoal.Client)(ADDRESS, timeout_ms=30000,
                                                                     ca_file=CA_FILE)
registers = db.bucket('registers').registers


def puts(call: Call) -> list[Any]:
    return [shoal.op.put(registers, key, VALUE) for key in call.registers]


def listed(entries: Any) -> Any:
    return entries if KIND == 'asyncio' else list(entries)


def lock(call: Call) -> None:
    with db.lock('locks', call.own):
        pass


async def await_lock(call: Call) -> None:
    async with db.lock('locks', call.own):
        pass


serve({
    'get': Operation(lambda call: db.get('keys', f'value:{call.size}'), lambda read: read.values[0]),
    'put': Operation(lambda call: db.put('written', call.new, call.value)),
    'overwrite': Operation(lambda call: db.put('written', call.own, call.value, overwrite=True)),
    'delete': Operation(lambda call: db.delete('written', call.new)),
    'get_many': Operation(lambda call: db.get_many('keys', call.keys),
                          lambda reads: reads[-1].values and reads),
    'put_many': Operation(lambda call: db.put_many('keys', dict.fromkeys(call.keys, VALUE), overwrite=True)),
    'add': Operation(lambda call: db.add('counters', call.own)),
    'change_set': Operation(lambda call: db.change_set('sets', str(call.size), add=[call.item])),
    'read_set': Operation(lambda call: db.read('sets', str(call.size)), lambda read: read.value),
    'change_map': Operation(lambda call: db.change_map('maps', str(call.size), set={call.item: 'field'})),
    'read_map': Operation(lambda call: db.read('maps', str(call.size)), lambda read: read.value),
    'register_put': Operation(lambda call: registers.put(call.own, call.value)),
    'register_get': Operation(lambda call: registers.get(call.own), lambda register: register.value),
    'modify': Operation(lambda call: registers.modify(call.own, lambda _: call.new)),
    'lock': Operation(await_lock if KIND == 'asyncio' else lock),
    'commit': Operation(lambda call: db.commit(puts(call))),
    'transact': Operation(
        lambda call: db.transact([(registers, key) for key in call.registers], lambda *_: puts(call))),
    'scan': Operation(lambda call: listed(db.scan('documents', limit=call.size, values=True)), whole),
    'query': Operation(
        lambda call: listed(db.scan('documents', where={'half': 1}, limit=call.size, values=True)), whole),
    'follow': Operation(lambda call: listed(db.follow('documents', wait_ms=0)),
                        lambda batches: [change for batch in batches for change in batch.changes]),
})
