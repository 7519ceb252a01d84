# SPDX-License-Identifier: Apache-2.0
"""Which item of a transaction is its home. All libraries must choose alike, because any of them may repeat a
commit (client-calls.md, "The hot op")."""
from .._types import Answer


def name_of(item: Answer) -> tuple[bytes, bytes]:
    return item['bucket'], item['key']


def _creates(item: Answer) -> bool:
    return 'put' in item and ('if_absent' in item or item.get('if_match') == 0)


def item_to_mark(items: list[Answer]) -> Answer | None:
    """The item that is probably busy, unless the caller has marked one."""
    adds = [item for item in items if 'add' in item]
    if len(adds) != 1 or any('hot' in item for item in items):
        return None
    pays = adds[0]['add'] < 0 if len(items) > 2 else any(map(_creates, items))
    return adds[0] if pays else None


def home_of(items: list[Answer]) -> Answer:
    return max(items, key=lambda item: ('hot' in item, name_of(item)))
