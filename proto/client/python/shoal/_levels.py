# SPDX-License-Identifier: Apache-2.0
"""Consistency levels and quorums: their spelling, and how a call's own meet those of its handle.

The nodes resolve a level, and refuse a request that names a quorum beside it. So if a call names a quorum
on a handle that has a level, this module must spell out the rest of that level. It follows the rule by
which a node applies a bucket's level (node/env/quorums.c), and test_handle_levels.py compares the two. The
words stay words, so that the node still computes each majority.

`sloppy_quorum` is always spelled out, because nodes before 1.0 refuse the word."""
from collections.abc import Mapping
from typing import Any

from ._errors import error_of
from ._layout import Layout

OF_LEVEL = 'n', 'r', 'w', 'pr', 'pw'  # the quorums that a level replaces
_SYNONYMS = {'local_one': 'one', 'local_quorum': 'quorum'}  # in `r` and `w`
# The quorums of each level: its `r` or `w`, and its `pr` or `pw`.
_LEVELS: dict[str, tuple[int | str, int | str]] = {
    'any': (1, 0), 'one': (1, 1), 'two': (2, 2), 'three': (3, 3), 'quorum': ('global_quorum', 'quorum'),
    'all': ('each_quorum', 'all'), 'local_one': (1, 1), 'local_quorum': ('quorum', 'quorum'),
    'each_quorum': ('each_quorum', 'quorum'), 'sloppy_quorum': ('quorum', 1)}
_WIDE = 'global_quorum', 'each_quorum'  # only `r` and `w` take these
_USUAL_REPLICAS = 3


class HandleLevel(str):
    """The level of a bucket handle, which yields to the quorums that a call names."""


def to_level(text: str) -> str:
    if isinstance(text, HandleLevel):
        return text
    if text.lower() not in _LEVELS:
        raise error_of('bad_request', f"option 'consistency' must be one of the words {', '.join(_LEVELS)}; "
                                      f'got {text!r}')
    return text.lower()


def to_quorum(name: str, text: str) -> int | str:
    """A number may come as text, for example from the environment. The node refuses unknown words."""
    word = text.lower()
    if word.isascii() and word.isdigit() and len(word) < 10:
        return int(word)
    return _SYNONYMS.get(word, word) if name in ('r', 'w') else word


def check_level(options: Mapping[str, object]) -> None:
    for name in OF_LEVEL:
        if name in options and not isinstance(options['consistency'], HandleLevel):
            raise error_of('bad_request', f"options 'consistency' and {name!r} exclude each other: a level "
                                          "takes the place of 'n', 'r', 'w', 'pr' and 'pw'")


def join_defaults(defaults: dict[str, Any], own: dict[str, Any]) -> dict[str, Any]:
    """Joins the options of a handle and those of a call, which win."""
    if 'consistency' in own:
        return {name: value for name, value in defaults.items() if name not in OF_LEVEL} | own
    if 'consistency' in defaults:
        return defaults | {'consistency': HandleLevel(defaults['consistency'])} | own
    return defaults | own


def whole_level(options: Mapping[str, object]) -> str | None:
    """The level of a call, unless a quorum replaces a part of it."""
    level = options.get('consistency')
    return str(level) if level and options.keys().isdisjoint(OF_LEVEL) else None


def reads_one_replica(options: Mapping[str, Any]) -> bool:
    """Whether the caller has named a level or a quorum at which one replica may answer a get."""
    nodes, _ = _LEVELS[options.get('consistency', 'local_quorum')]
    return options.get('r', nodes) in (1, 'one') or options.get('n') == 1


def spell_out_level(method: str, options: dict[str, Any], layout: Layout | None) -> None:
    """Changes the options of one request to a node, if their level is sloppy or stands beside a quorum."""
    if options['consistency'] != 'sloppy_quorum' and not any(name in options for name in OF_LEVEL):
        return
    nodes, owners = _LEVELS[options.pop('consistency')]
    is_weak = owners in (0, 1)
    if method == 'follow' or options.get('registers'):  # They read a majority anyway.
        return
    if method in ('list', 'scan', 'drop'):  # They read only owners, and `r` counts only this region.
        options.setdefault('r', nodes if is_weak else owners)
    if method in ('list', 'scan'):
        return
    if is_weak and _node_may_read(method, options):  # Else that read would be at the default level.
        options.setdefault('r', nodes)
        options.setdefault('pr', owners)
    count, among = ('r', 'pr') if method in ('get', 'get_many') else ('w', 'pw')
    if count not in options:
        options[count] = 'all' if owners == 'all' and among in options else nodes
        options.setdefault(among, owners)
        return
    replicas = layout.replicas if layout else _USUAL_REPLICAS
    replicas = min(replicas, _size(options.get('n', 'all'), replicas))
    # If the call names a smaller quorum, all of its replicas must be owners.
    if _size(options[count], replicas) < _size(owners, replicas):
        owners = 'quorum' if options[count] in _WIDE else options[count]
    options.setdefault(among, owners)


def _node_may_read(method: str, options: Mapping[str, object]) -> bool:
    """Whether a write takes `r` and `pr`. A `delete_many` does not, because its keys may have contexts."""
    return (method == 'change' or bool(options.get('overwrite'))
            or (method == 'delete' and not options.get('context')))


def _size(quorum: int | str, replicas: int) -> int:
    return {'one': 1, 'all': replicas}.get(quorum, replicas // 2 + 1) if isinstance(quorum, str) else quorum
