# SPDX-License-Identifier: Apache-2.0
"""Handles for one bucket, with default options and decoded values."""
import builtins
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, Unpack, cast

from ._batches.many import key_names, put_rows, several
from ._codec import decode, encode
from ._data_types import convert_fields
from ._drop import ALL
from ._errors import ShoalError
from ._following.changes import ChangeBatch
from ._following.follower import Follower, Known
from ._levels import join_defaults
from ._options import KNOWN, Options, check_options, to_bytes
from ._query import check_codec
from ._registers.bucket import AsyncBucketRegisters, BucketRegisters
from ._types import (DELETE, AddOptions, ChangedMap, ChangeOptions, Data, DecodedTypedRead, Delete,
                     DeleteOptions, Deletes, DropOptions, Entry, Fields, FollowOptions, GetManyOptions,
                     GetOptions, Index, ListOptions, Names, PutManyOptions, PutOptions, Puts, Read,
                     ScanOptions, Typed, TypedReadOptions, TypedValue, UpdateOptions, WatchOptions,
                     WriteOptions, Written)
from ._watch import map_async

if TYPE_CHECKING:
    from ._async import AsyncClient
    from ._sync import Client


class Codec(Protocol):
    """Converts the values of a bucket handle. The modules `json` and `pickle` are codecs.

    It also converts the values of registers and of a map's fields, but not keys, elements or counters.
    """

    def dumps(self, value: Any, /) -> Data:
        """Returns the bytes or the text to store for `value`."""
        ...

    def loads(self, data: bytes, /) -> Any:
        """Returns the object that the stored `data` stands for."""
        ...


class DecodedRead(Read):
    """A `Read` from a bucket handle, whose codec has converted the `values`."""
    values: list[Any]
    """The decoded values: none if the key was not found, and several after concurrent writes."""


class DecodedWritten(Written):
    """A `Written` from a bucket handle, whose codec has converted the `values`."""
    values: list[Any] | None
    """With `return_body`, the decoded values that the key has now."""


class DecodedEntry(Entry):
    """An `Entry` from a bucket handle, whose codec has converted the `values`."""
    values: list[Any]
    """The decoded values. It is empty unless the call had `values=True`."""


class _Handle:
    def __init__(self, name: Data, codec: Codec | None, defaults: Mapping[str, object]) -> None:
        if codec is not None and not (hasattr(codec, 'dumps') and hasattr(codec, 'loads')):
            raise TypeError('a codec needs the functions dumps and loads')
        self.name = to_bytes('bucket', name, 1, 255)
        """The bucket to which all calls of this handle go."""
        self._codec = codec
        self._defaults = check_options('bucket', defaults)

    def _options(self, method: str, given: Mapping[str, object]) -> Options:
        """Adds the defaults that make sense for this call."""
        checked = check_options(method, given)
        defaults = {name: value for name, value in self._defaults.items() if name in KNOWN[method]}
        if 'context' in checked:
            defaults.pop('overwrite', None)
        if 'expires_ms' in checked:
            defaults.pop('ttl_ms', None)
        if method == 'scan':
            check_codec(self._codec, checked)
        if method == 'list':
            defaults.pop('return_body', None)
        if method in ('list', 'scan', 'drop') and defaults.get('r') in ('global_quorum', 'each_quorum'):
            defaults['r'] = 'quorum'  # the `r` of a listing counts only its own region
        overwrites = checked.get('overwrite', defaults.get('overwrite'))
        if overwrites and 'overwrite' not in checked and given.get('context', b'') is None:
            raise TypeError("context=None would let the handle's overwrite replace all values; give a "
                            'context, or leave it out')
        puts = method in ('put', 'put_many')
        if (puts and not overwrites) or (method == 'delete' and 'context' in checked):
            defaults.pop('r', None)  # a node refuses read quorums in a request that reads nothing
            defaults.pop('pr', None)
        return join_defaults(defaults, checked)

    def _encode(self, value: Any) -> Data:
        return encode(self._codec, value)

    def _decode(self, key: Data, values: list[bytes], wrote: bool = False) -> list[Any]:
        codec = self._codec
        return [decode(codec, self.name, key, each, wrote) for each in values] if codec else values

    def _read(self, key: Data, read: Read) -> DecodedRead:
        return DecodedRead(self._decode(key, read.values), read.context, sizes=read.sizes,
                           explain=read.explain, regions=read.regions, owners=read.owners,
                           fallbacks=read.fallbacks)

    def _written(self, key: Data, done: Written) -> DecodedWritten:
        return DecodedWritten(done.siblings, done.context, explain=done.explain, regions=done.regions,
                              values=done.values and self._decode(key, done.values, wrote=True),
                              owners=done.owners, fallbacks=done.fallbacks)

    def _encode_items(self, items: Puts[Any]) -> list[Any]:
        return [(key, self._encode(value), *context) for key, value, *context in put_rows(items)]

    def _encode_merged(self, value: Any) -> Data | Delete | None:
        return cast(Delete | None, value) if value is None or value is DELETE else self._encode(value)

    @staticmethod
    def _with_keys(given: Deletes) -> tuple[Deletes, list[Data]]:
        """Returns the argument of `delete_many` in a form that can be read again, and its keys."""
        rows = given if isinstance(given, Mapping) else list(several(given))
        return rows, [row[0] if isinstance(row, tuple) and row else cast(Data, row) for row in rows]

    @staticmethod
    @contextmanager
    def _decoding(keys: Iterable[Data], convert: Callable[[Data, Any], object]) -> Iterator[None]:
        """Also decodes the results of a call for many keys that has failed in part."""
        try:
            yield
        except ShoalError as error:
            if error.results:
                error.results = [it if isinstance(it, ShoalError) else convert(key, it)
                                 for key, it in zip(keys, error.results)]
            raise

    def _entry(self, entry: Entry) -> DecodedEntry:
        return DecodedEntry(entry.bucket, entry.key, self._decode(entry.key, entry.values), entry.type,
                            self._decode_value(entry.key, entry.value), cursor=entry.cursor)

    @property
    def _loads(self) -> Callable[[bytes], Any] | None:
        return self._codec.loads if self._codec else None

    def _typed(self, key: Data, seen: Typed) -> DecodedTypedRead:
        return cast(DecodedTypedRead, replace(seen, value=self._decode_value(key, seen.value)))

    def _decode_value(self, key: Data, value: TypedValue) -> TypedValue:
        """The codec is for values, not for names or counters."""
        if self._codec and isinstance(value, dict):
            return {name: self._decode(key, [content])[0] if isinstance(content, bytes) else content
                    for name, content in value.items()}
        return self._decode(key, value) if isinstance(value, list) else value


class Bucket(_Handle):
    """A handle for one bucket, which `Client.bucket` makes.

    Its methods are those of `Client` without their first argument, and have the same options and errors. They
    add the handle's default options, and convert values with its codec.
    """

    def __init__(self, client: 'Client', name: Data, codec: Codec | None,
                 defaults: Mapping[str, object]) -> None:
        super().__init__(name, codec, defaults)
        self._client = client

    @property
    def registers(self) -> BucketRegisters:
        """The bucket's registers, for compare-and-swap. They use the handle's codec, expiry and timeout."""
        return BucketRegisters(self._client.registers, self.name, self._codec, self._defaults)

    def get(self, key: Data, **options: Unpack[GetOptions]) -> DecodedRead:
        """Returns a key's `values`, which are empty if it is missing, and their `context`.
        See `Client.get`."""
        return self._read(key, self._client.get(self.name, key, **self._options('get', options)))

    def put(self, key: Data, value: Any, **options: Unpack[PutOptions]) -> DecodedWritten:
        """Stores a value, which replaces others only with `context`, `overwrite` or `lww`. Returns the number
        of `siblings`, and a `context`. See `Client.put`."""
        return self._written(key, self._client.put(
            self.name, key, self._encode(value), **self._options('put', options)))

    def delete(self, key: Data, **options: Unpack[DeleteOptions]) -> DecodedWritten:
        """Removes what `context` covers, or without one all that it finds. Returns the number of `siblings`
        that remain. See `Client.delete`."""
        return self._written(key, self._client.delete(self.name, key, **self._options('delete', options)))

    def get_many(self, keys: Iterable[Data], **options: Unpack[GetManyOptions]) -> builtins.list[DecodedRead]:
        """Reads keys in batches, and returns their results in order. If some fail, the error has all
        `results`. See `Client.get_many`."""
        names = key_names(keys)
        with self._decoding(names, self._read):
            reads = self._client.get_many(self.name, names, **self._options('get_many', options))
        return [self._read(key, read) for key, read in zip(names, reads)]

    def put_many(self, items: Puts[Any], **options: Unpack[PutManyOptions]) -> builtins.list[DecodedWritten]:
        """Stores values in batches, not atomically, and returns a result for each. See `Client.put_many`."""
        rows = self._encode_items(items)
        names = [row[0] for row in rows]
        with self._decoding(names, self._written):
            done = self._client.put_many(self.name, rows, **self._options('put_many', options))
        return [self._written(key, each) for key, each in zip(names, done)]

    def delete_many(self, keys: Deletes, **options: Unpack[WriteOptions]) -> builtins.list[DecodedWritten]:
        """Deletes keys in batches, not atomically, and returns a result for each.
        See `Client.delete_many`."""
        rows, names = self._with_keys(keys)
        with self._decoding(names, self._written):
            done = self._client.delete_many(self.name, rows, **self._options('delete_many', options))
        return [self._written(key, each) for key, each in zip(names, done)]

    def update(self, key: Data, merge: Callable[[builtins.list[Any]], Any],
               **options: Unpack[UpdateOptions]) -> DecodedWritten:
        """Replaces a key's values with `merge(values)`, and returns the last put's result. `merge` may run
        again and see its own earlier result. See `Client.update`."""
        return self._written(key, self._client.update(
            self.name, key, lambda values: self._encode_merged(merge(self._decode(key, values))),
            **self._options('update', options)))

    def read(self, key: Data, **options: Unpack[TypedReadOptions]) -> DecodedTypedRead:
        """Returns the `type` and `value` of a counter, set, map or plain key. See `Client.read`."""
        return self._typed(key, self._client.read(self.name, key, **self._options('read', options)))

    def watch(self, key: Data, **options: Unpack[WatchOptions]) -> Iterator[DecodedRead]:
        """Yields the key's values now, and again after each change. See `Client.watch`."""
        return map(partial(self._read, key),
                   self._client.watch(self.name, key, **self._options('watch', options)))

    def watch_typed(self, key: Data, **options: Unpack[WatchOptions]) -> Iterator[DecodedTypedRead]:
        """Yields a counter, set or map now, and again after each change. See `Client.watch_typed`."""
        return map(partial(self._typed, key),
                   self._client.watch_typed(self.name, key, **self._options('watch', options)))

    def add(self, key: Data, amount: int = 1, **options: Unpack[AddOptions]) -> int:
        """Adds to a counter, and returns its value, which may lack concurrent increments. After an error with
        `may_apply` it may have counted. See `Client.add`."""
        return self._client.add(self.name, key, amount, **self._options('add', options))

    def change_set(self, key: Data, *, add: Names | None = None, remove: Names | None = None,
                   **options: Unpack[ChangeOptions]) -> int:
        """Removes and adds elements in one step, and returns the set's size. See `Client.change_set`."""
        return self._client.change_set(
            self.name, key, add=add, remove=remove, **self._options('change', options))

    def change_map(self, key: Data, *, set: Fields[Any] | None = None, add: Fields[int] | None = None,
                   remove: Names | None = None, **options: Unpack[ChangeOptions]) -> ChangedMap:
        """Removes fields, sets values and adds to counters in one step. Returns the map's `size`, and those
        `counters`. See `Client.change_map`."""
        return self._client.change_map(
            self.name, key, set=convert_fields('set', set, self._encode), add=add, remove=remove,
            **self._options('change', options))

    def follow(self, *, prefix: Data = b'', cursor: bytes | None = None, known: Known | None = None,
               values: bool = True, **options: Unpack[FollowOptions]) -> Iterator[ChangeBatch]:
        """Yields all keys and then their changes, in batches with a `cursor`. Registers give nothing here,
        and need `registers.follow`. See `Client.follow`."""
        return Follower(self._client, self.name, prefix, cursor, known, values,
                        self._options('follow', options), self._loads).batches(self._client._run)

    def declare_groups(self, separator: Data, *, timeout_ms: int | None = None) -> None:
        """Keeps the keys that are equal up to the separator on the same nodes. It needs an empty bucket, and
        cannot be undone. See `Client.declare_groups`."""
        self._client.declare_groups(self.name, separator, timeout_ms=timeout_ms)

    def declare_index(self, *fields: str, timeout_ms: int | None = None) -> None:
        """Declares a secondary index on one to three fields of JSON values, for queries with `scan`. It does
        nothing if the index exists. See `Client.declare_index`."""
        self._client.declare_index(self.name, *fields, timeout_ms=timeout_ms)

    def drop_index(self, *fields: str, timeout_ms: int | None = None) -> bool:
        """Removes a secondary index, and returns whether it existed. See `Client.drop_index`."""
        return self._client.drop_index(self.name, *fields, timeout_ms=timeout_ms)

    def indexes(self, *, timeout_ms: int | None = None) -> builtins.list[Index]:
        """Returns the bucket's secondary indexes. See `Client.indexes`."""
        return self._client.indexes(self.name, timeout_ms=timeout_ms)

    def scan(self, *, prefix: Data = b'', after: Data | None = None, before: Data | None = None,
             reverse: bool = False, limit: int | None = None, values: bool = False,
             **options: Unpack[ScanOptions]) -> Iterator[DecodedEntry]:
        """Yields up to `limit` entries between `after` and `before`, in byte order, or those that match
        `where`. Their `values` are empty unless you pass `values=True`. See `Client.scan`."""
        return map(self._entry, self._client.scan(
            self.name, prefix=prefix, after=after, before=before, reverse=reverse, limit=limit, values=values,
            **self._options('scan', options)))

    def drop(self, *, prefix: Data = ALL, **options: Unpack[DropOptions]) -> int:
        """Deletes the bucket's keys, but not its registers, and returns their number. See `Client.drop`."""
        return self._client.drop(self.name, prefix=prefix, **self._options('drop', options))

    def list(self, *, prefix: Data = b'', values: bool = False,
             **options: Unpack[ListOptions]) -> Iterator[DecodedEntry]:
        """Yields an entry for each key, unsorted. Its `values` are empty unless you pass `values=True`.
        See `Client.list`."""
        return map(self._entry, self._client.list(self.name, prefix=prefix, values=values,
                                                  **self._options('list', options)))


class AsyncBucket(_Handle):
    """A handle for one bucket, which `AsyncClient.bucket` makes. It is a `Bucket` for asyncio, with default
    options and with values that a codec converts."""

    def __init__(self, client: 'AsyncClient', name: Data, codec: Codec | None,
                 defaults: Mapping[str, object]) -> None:
        super().__init__(name, codec, defaults)
        self._client = client

    @property
    def registers(self) -> AsyncBucketRegisters:
        """The bucket's registers, for compare-and-swap. They use the handle's codec, expiry and timeout."""
        return AsyncBucketRegisters(self._client.registers, self.name, self._codec, self._defaults)

    async def get(self, key: Data, **options: Unpack[GetOptions]) -> DecodedRead:
        """Returns a key's `values`, which are empty if it is missing, and their `context`.
        See `Client.get`."""
        return self._read(key, await self._client.get(self.name, key, **self._options('get', options)))

    async def put(self, key: Data, value: Any, **options: Unpack[PutOptions]) -> DecodedWritten:
        """Stores a value, which replaces others only with `context`, `overwrite` or `lww`. Returns the number
        of `siblings`, and a `context`. See `Client.put`."""
        return self._written(key, await self._client.put(
            self.name, key, self._encode(value), **self._options('put', options)))

    async def delete(self, key: Data, **options: Unpack[DeleteOptions]) -> DecodedWritten:
        """Removes what `context` covers, or without one all that it finds. Returns the number of `siblings`
        that remain. See `Client.delete`."""
        return self._written(
            key, await self._client.delete(self.name, key, **self._options('delete', options)))

    async def get_many(self, keys: Iterable[Data],
                       **options: Unpack[GetManyOptions]) -> builtins.list[DecodedRead]:
        """Reads keys in batches, and returns their results in order. If some fail, the error has all
        `results`. See `Client.get_many`."""
        names = key_names(keys)
        with self._decoding(names, self._read):
            reads = await self._client.get_many(self.name, names, **self._options('get_many', options))
        return [self._read(key, read) for key, read in zip(names, reads)]

    async def put_many(self, items: Puts[Any],
                       **options: Unpack[PutManyOptions]) -> builtins.list[DecodedWritten]:
        """Stores values in batches, not atomically, and returns a result for each. See `Client.put_many`."""
        rows = self._encode_items(items)
        names = [row[0] for row in rows]
        with self._decoding(names, self._written):
            done = await self._client.put_many(self.name, rows, **self._options('put_many', options))
        return [self._written(key, each) for key, each in zip(names, done)]

    async def delete_many(self, keys: Deletes,
                          **options: Unpack[WriteOptions]) -> builtins.list[DecodedWritten]:
        """Deletes keys in batches, not atomically, and returns a result for each.
        See `Client.delete_many`."""
        rows, names = self._with_keys(keys)
        with self._decoding(names, self._written):
            done = await self._client.delete_many(self.name, rows, **self._options('delete_many', options))
        return [self._written(key, each) for key, each in zip(names, done)]

    async def update(self, key: Data, merge: Callable[[builtins.list[Any]], Any],
                     **options: Unpack[UpdateOptions]) -> DecodedWritten:
        """Replaces a key's values with `merge(values)`, and returns the last put's result. `merge` may be
        async, and may run again and see its own earlier result. See `Client.update`."""
        async def encoded(values: list[bytes]) -> Data | Delete | None:
            merged = merge(self._decode(key, values))
            return self._encode_merged(await merged if isinstance(merged, Awaitable) else merged)

        return self._written(
            key, await self._client.update(self.name, key, encoded, **self._options('update', options)))

    async def read(self, key: Data, **options: Unpack[TypedReadOptions]) -> DecodedTypedRead:
        """Returns the `type` and `value` of a counter, set, map or plain key. See `Client.read`."""
        return self._typed(key, await self._client.read(self.name, key, **self._options('read', options)))

    def watch(self, key: Data, **options: Unpack[WatchOptions]) -> AsyncIterator[DecodedRead]:
        """Yields the key's values now, and again after each change. See `Client.watch`."""
        return map_async(partial(self._read, key),
                         self._client.watch(self.name, key, **self._options('watch', options)))

    def watch_typed(self, key: Data, **options: Unpack[WatchOptions]) -> AsyncIterator[DecodedTypedRead]:
        """Yields a counter, set or map now, and again after each change. See `Client.watch_typed`."""
        return map_async(partial(self._typed, key),
                         self._client.watch_typed(self.name, key, **self._options('watch', options)))

    async def add(self, key: Data, amount: int = 1, **options: Unpack[AddOptions]) -> int:
        """Adds to a counter, and returns its value, which may lack concurrent increments. After an error with
        `may_apply` it may have counted. See `Client.add`."""
        return await self._client.add(self.name, key, amount, **self._options('add', options))

    async def change_set(self, key: Data, *, add: Names | None = None, remove: Names | None = None,
                         **options: Unpack[ChangeOptions]) -> int:
        """Removes and adds elements in one step, and returns the set's size. See `Client.change_set`."""
        return await self._client.change_set(
            self.name, key, add=add, remove=remove, **self._options('change', options))

    async def change_map(self, key: Data, *, set: Fields[Any] | None = None, add: Fields[int] | None = None,
                         remove: Names | None = None, **options: Unpack[ChangeOptions]) -> ChangedMap:
        """Removes fields, sets values and adds to counters in one step. Returns the map's `size`, and those
        `counters`. See `Client.change_map`."""
        return await self._client.change_map(
            self.name, key, set=convert_fields('set', set, self._encode), add=add, remove=remove,
            **self._options('change', options))

    def follow(self, *, prefix: Data = b'', cursor: bytes | None = None, known: Known | None = None,
               values: bool = True, **options: Unpack[FollowOptions]) -> AsyncIterator[ChangeBatch]:
        """Yields all keys and then their changes, in batches with a `cursor`. Registers give nothing here,
        and need `registers.follow`. See `Client.follow`."""
        return Follower(self._client, self.name, prefix, cursor, known, values,
                        self._options('follow', options), self._loads).batches_async(self._client._run)

    async def declare_groups(self, separator: Data, *, timeout_ms: int | None = None) -> None:
        """Keeps the keys that are equal up to the separator on the same nodes. It needs an empty bucket, and
        cannot be undone. See `Client.declare_groups`."""
        await self._client.declare_groups(self.name, separator, timeout_ms=timeout_ms)

    async def declare_index(self, *fields: str, timeout_ms: int | None = None) -> None:
        """Declares a secondary index on one to three fields of JSON values, for queries with `scan`. It does
        nothing if the index exists. See `Client.declare_index`."""
        await self._client.declare_index(self.name, *fields, timeout_ms=timeout_ms)

    async def drop_index(self, *fields: str, timeout_ms: int | None = None) -> bool:
        """Removes a secondary index, and returns whether it existed. See `Client.drop_index`."""
        return await self._client.drop_index(self.name, *fields, timeout_ms=timeout_ms)

    async def indexes(self, *, timeout_ms: int | None = None) -> builtins.list[Index]:
        """Returns the bucket's secondary indexes. See `Client.indexes`."""
        return await self._client.indexes(self.name, timeout_ms=timeout_ms)

    async def scan(self, *, prefix: Data = b'', after: Data | None = None, before: Data | None = None,
                   reverse: bool = False, limit: int | None = None, values: bool = False,
                   **options: Unpack[ScanOptions]) -> AsyncIterator[DecodedEntry]:
        """Yields up to `limit` entries between `after` and `before`, in byte order, or those that match
        `where`. Their `values` are empty unless you pass `values=True`. See `Client.scan`."""
        async for entry in self._client.scan(
                self.name, prefix=prefix, after=after, before=before, reverse=reverse, limit=limit,
                values=values, **self._options('scan', options)):
            yield self._entry(entry)

    async def drop(self, *, prefix: Data = ALL, **options: Unpack[DropOptions]) -> int:
        """Deletes the bucket's keys, but not its registers, and returns their number. See `Client.drop`."""
        return await self._client.drop(self.name, prefix=prefix, **self._options('drop', options))

    async def list(self, *, prefix: Data = b'', values: bool = False,
                   **options: Unpack[ListOptions]) -> AsyncIterator[DecodedEntry]:
        """Yields an entry for each key, unsorted. Its `values` are empty unless you pass `values=True`.
        See `Client.list`."""
        async for entry in self._client.list(self.name, prefix=prefix, values=values,
                                             **self._options('list', options)):
            yield self._entry(entry)
