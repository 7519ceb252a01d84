// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />
import type {
  AddOptions, BucketOptions, Callback, Change, ChangeOptions, ClientOptions, Codec, Data, DeleteOptions, Deletes,
  DropOptions, FollowOptions, GetManyOptions, GetOptions, ListOptions, LockOptions, MapChange, PutManyOptions,
  PutOptions, Puts, QueryOptions, RegisterAddOptions, RegisterDeleteManyOptions, RegisterDeletes, RegisterDropOptions,
  RegisterListOptions, RegisterModifyOptions, RegisterPutManyOptions, RegisterPutOptions, RegisterPuts,
  RegisterTouchOptions, RegisterWatchOptions, RegisterWriteOptions, SessionStoreOptions, SetChange,
  TimeoutOptions, TypedReadOptions, UpdateOptions, WatchOptions, WriteOptions,
} from './lib/argument_types.js';
import type {
  BadRequest, Conflict, ContextExpired, Full, LockLost, Overloaded, ShoalError, Timeout, TooLarge, TooManySiblings,
  Unauthorized, Unavailable, WrongType,
} from './lib/error_types.js';
import type { CommitOptions, Op, RegisterName, RegisterValue, op } from './lib/transaction_types.js';

export * from './lib/argument_types.js';
export * from './lib/error_types.js';
export * from './lib/transaction_types.js';

/**
 * With a quorum that spans regions: how many `owners` and `fallbacks` of each other region had taken part. Only writes
 * have `durable`, the number of copies that were synced to disk.
 */
export type RegionCounts = Record<string, { owners: number; fallbacks: number; durable?: number }>;

/** A request that has ended, as the client's `onRequest` gets it. */
export interface Report {
  /** The kind of request, such as 'get' or 'register_put'. */
  method: string;
  /** The address that was asked last, if any was. */
  node: string | undefined;
  /** The whole time, including retries and waiting in the client. */
  durationMs: number;
  /** 'ok', or the code of the error. */
  outcome: string;
  /** If that node is unfit, its reason, such as 'disk_full'. */
  unfit?: string;
  /** Missing if the request has none. */
  bucket?: string;
  /** One more than the request's retries, or 0 if nothing was sent. */
  attempts: number;
  /** Why it has failed, if it has. */
  error?: ShoalError;
  /**
   * The level that the call, its handle or its client has named, such as 'quorum'. Missing if there is none, or if a
   * quorum such as `w` replaces a part of it. It is not enumerable, so comparisons and copies leave it out.
   */
  consistency?: string;
}

/** A key that `list` or `scan` has found. */
export interface Entry<Value = Buffer> {
  /** The bucket in which the key lies. */
  bucket: Buffer;
  /** Its whole name, including the prefix. */
  key: Buffer;
  /** Empty without the option `values`, although the key exists. A counter, set or map is in `value` instead. */
  values: Value[];
  /** Only a counter, set or map has it. */
  type?: DataType;
  /** With the option `values`: the counter, set or map, as `read` gives it. */
  value?: number | bigint | Set<Name> | Map<Name, Value | number | bigint>;
  /** Only in a query: pass it as `cursor` to go on after this entry. */
  cursor?: string;
}

/**
 * As a value in a query's `where`, it finds the documents whose field is null, missing or an empty array.
 * @example
 * ```ts
 * await db.declareIndex('chores', 'owner');
 * await db.put('chores', 'dishes', '{"owner": null}', { consistency: 'quorum' });
 * const unassigned = { where: { owner: MISSING } };
 * for await (const { key } of db.scan('chores', unassigned)) console.log(String(key));  // dishes
 * ```
 */
export const MISSING: unique symbol;

/** A secondary index, as {@link Client.indexes} lists it. */
export interface Index {
  /** The bucket whose plain keys and registers it covers. */
  bucket: Buffer;
  /** Its fields, in their order. An array has `[]` at its end. */
  fields: string[];
}

/**
 * One part of a key: a plain value, an element, a field, or an amount of a counter. A counter has an item for each
 * time at which some of it expires, and a name only if it lies in a map.
 */
export interface Item<Value = Buffer> {
  /** 'value' belongs to a plain key, 'element' to a set, 'field' to a map, and 'counter' to a counter or a map. */
  kind: 'value' | 'element' | 'field' | 'counter';
  /** The element, or the field's name. */
  name?: Name;
  /** The content or the amount. An element has none. */
  value?: Value | number | bigint;
  /** The Unix time at which this part expires, if it does. */
  expiresMs?: number;
}

/**
 * The latest state of a key. A register has its one value in `values`, and also in `value`. In TypeScript, use
 * `values[0]`, because the type of `value` covers only counters, sets and maps.
 */
export interface KeyChange<Value = Buffer> extends Entry<Value> {
  /** The key is gone, so remove it from your copy. */
  deleted: boolean;
  /** A register's version, for `ifMatch`. A plain key has none, and nor has a register that is `deleted`. */
  version?: number;
  /** The Unix time at which all of the key expires, if it does. */
  expiresMs?: number;
  /** The key's parts, each with its own expiry. */
  items: Item<Value>[];
  /** As in the result of `read`. For a plain key, it has the times of the values that expire. */
  expiry: Map<Name, number>;
  /** The Unix time at which the whole key expires, if it has a `keyTtlMs`. */
  keyExpiresMs?: number;
  /** The key's further types, after concurrent first writes of different types. */
  others: string[];
  /** The codec has failed. Each use of `values`, `value` or `items` throws this error. */
  error?: ShoalError;
}

/** What `follow` yields. Apply the changes, and then save the cursor. */
export interface ChangeBatch<Value = Buffer> {
  /** The latest state of each key that has changed. The array may be empty. */
  changes: KeyChange<Value>[];
  /** Pass it to `follow` to go on after this batch. */
  cursor: Buffer;
  /** After this batch, your copy is complete. */
  caughtUp: boolean;
  /** The batch belongs to the first copy or to a reset. */
  reset: boolean;
}

/** What became of one node of the key's preference list. */
export interface Explanation {
  /** Its name in the cluster. */
  node: string;
  /** Whether it keeps a replica of the key, or stands in for a node that does. */
  role: 'owner' | 'fallback';
  /** What it did, such as 'answered', 'behind', 'written', 'no_answer' or 'down'. */
  verdict: string;
  /** The microseconds until its reply. */
  us: number;
}

/**
 * Who had answered the read, or stored the write, when the node replied. These properties are not enumerable,
 * so comparisons, copies and JSON leave them out.
 */
export interface Counts {
  /** Nodes that keep a replica of the key. */
  readonly owners?: number;
  /** Nodes that stood in for an owner. */
  readonly fallbacks?: number;
}

/** The result of a get. To see whether the key exists, test `values.length`. */
export interface Read<Value = Buffer> extends Counts {
  /** None if the key was not found, several if they are siblings. */
  values: Value[];
  /** A put or delete with it replaces exactly these values. */
  context: Buffer;
  /** With `head`, the number of values. */
  siblings?: number;
  /** With `head`, the length of each value in bytes. */
  sizes?: number[];
  /** With that option, what each node has replied. */
  explain?: Explanation[];
  /** With a quorum that spans regions, who had answered in the other regions. */
  regions?: RegionCounts;
}

/** The result of a put or delete. */
export interface Written<Value = Buffer> extends Counts {
  /** The number of values that the key has now. */
  siblings: number;
  /**
   * After a put, empty if the key has values that this writer has not read. It is read-only if the write was left out
   * for a later one: a get with it returns nothing older than that write, but a put or delete with it replaces nothing.
   */
  context: Buffer;
  /** With `returnBody`, the values that the key has now. */
  values?: Value[];
  /** With that option, what each node has replied. */
  explain?: Explanation[];
  /** With a quorum that spans regions, who had stored the write in the other regions. */
  regions?: RegionCounts;
}

/** The kinds of key whose concurrent changes the nodes merge (CRDTs). */
export type DataType = 'counter' | 'set' | 'map';
/** An element or a field's name. It is a Buffer only if it is not valid UTF-8. */
export type Name = string | Buffer;

/** The result of `changeMap`, which may lack concurrent changes. */
export interface ChangedMap extends Counts {
  /** The number of fields. */
  size: number;
  /** The new values of the counters in `add`. */
  counters: Map<Name, number | bigint>;
}

/**
 * A key of any type, as `read` returns it. Test its `type` to learn that of its `value`; both are null if the key is
 * absent. A counter is a BigInt from 2^53 on.
 */
export type Typed<Value = Buffer> = Counts & {
  /** A delete or a remove with it takes only what this read saw. */
  context: Buffer;
  /** Unix time, if the key is a counter and all its increments expire. */
  expiresMs?: number;
  /** Unix time, if the key has `keyTtlMs`. */
  keyExpiresMs?: number;
  /** Unix times of the elements or fields that expire. */
  expiry: Map<Name, number>;
  /** Further types, after concurrent first writes of different types. */
  others: (DataType | 'plain')[];
  /** With that option, what each node has replied. */
  explain?: Explanation[];
  /** With a quorum that spans regions, who had answered in the other regions. */
  regions?: RegionCounts;
} & (
  | { type: 'counter', value: number | bigint }
  | { type: 'set', value: Set<Name> }
  | { type: 'map', value: Map<Name, Value | number | bigint> }
  | { type: 'plain', value: Value[] }
  | { type: null, value: null });

/** The result of a register's write. */
export interface Versioned {
  /** Pass it as `ifMatch` for a compare-and-swap, but pass 0 after a delete. Each write gets a higher version. */
  version: number;
}

/** An absent register has the value null and the version 0. */
export interface Register<Value = Buffer> extends Versioned {
  /** It is null if the register is absent. */
  value: Value | null;
  /** From a get or a listing, if the register expires: Unix time. */
  expiresMs?: number;
}

/** The result of `registers.add`. */
export interface Sum<Integer> extends Versioned {
  /** The exact number after this add. */
  value: Integer;
}

/** A register that `list` or `scan` has found. */
export interface RegisterEntry<Value = Buffer> extends Omit<Register<Value>, 'value'> {
  /** Only with the option `values`. */
  value?: Value | null;
  /** The bucket in which the register lies. */
  bucket: Buffer;
  /** Its whole name, including the prefix. */
  key: Buffer;
  /** Never set, because a listing fails rather than guess. It stays for programs that read it. */
  unsettled?: true;
  /** Only in a query: pass it as `cursor` to go on after this entry. */
  cursor?: string;
}

/**
 * Keys with one value and a version, for compare-and-swap. You get them as `db.registers`.
 *
 * Registers have a key space of their own. Their reads and writes are linearizable, but `list`, `scan` and `drop` are
 * not. A read or write takes no consistency level: it always needs a majority of the register's owners, and a write
 * waits for their disks. Each call can reject with the errors that {@link Client} names.
 */
export interface Registers {
  /**
   * Reads a register's latest value. It takes no consistency level, because it always asks a majority.
   * @returns Its `value` and `version`, which are null and 0 if it is absent.
   * @throws {@link Unavailable} or {@link Timeout} if no majority of its owners answers.
   */
  get(bucket: Data, key: Data, options?: TimeoutOptions): Promise<Register>;
  /** Yields the register now, and again after each change. It ends and fails like {@link Client.watch}. */
  watch(bucket: Data, key: Data, options?: RegisterWatchOptions): AsyncGenerator<Register, void>;
  /**
   * Replaces a register's value. With `ifMatch`, this is a compare-and-swap. It takes no level.
   * @returns The new `version`.
   * @throws {@link Conflict} if the condition does not hold. Nothing was changed, and it has the present `version`.
   * @throws {@link TooLarge} if the value exceeds the nodes' limit, by default 1 MiB.
   * @throws {@link ShoalError} as for `get`. With `mayApply`, the write may have taken effect.
   * @example
   * ```ts
   * const { version } = await db.registers.get('seats', '12A');
   * await db.registers.put('seats', '12A', 'ann', { ifMatch: version });
   * try {
   *   await db.registers.put('seats', '12A', 'bob', { ifMatch: version });
   * } catch (error) {
   *   if (!(error instanceof Conflict)) throw error;
   *   console.log(error.code);  // conflict
   * }
   * ```
   */
  put(bucket: Data, key: Data, value: Data, options?: RegisterPutOptions): Promise<Versioned>;
  /**
   * Removes a register's value. Without a condition, it also succeeds if there is none.
   * @returns The `version` of the delete. Afterwards a get shows the version 0, and `ifMatch` needs 0.
   * @throws {@link Conflict} if the condition does not hold. The other errors are those of `put`.
   */
  delete(bucket: Data, key: Data, options?: RegisterWriteOptions): Promise<Versioned>;
  /**
   * Reads any number of registers in batches. It is not a snapshot: each is read at a moment of its own.
   * @returns What `get` returns for each register, in the order of `keys`.
   * @throws {@link ShoalError} if some keys have failed. Its `results` has the result or the error of each.
   */
  getMany(bucket: Data, keys: Iterable<Data>, options?: TimeoutOptions): Promise<Register[]>;
  /**
   * Writes any number of registers in batches. It is not atomic: a conflict fails only its own key.
   * @returns A result with the new `version` for each entry, in their order.
   * @throws {@link ShoalError} if some keys have failed. Its `results` has the result or the error of each. It is a
   * Conflict only if no key has another error.
   */
  putMany(bucket: Data, entries: RegisterPuts, options?: RegisterPutManyOptions): Promise<Versioned[]>;
  /** Deletes registers in batches, and returns a result for each. It is not atomic, and fails like `putMany`. */
  deleteMany(bucket: Data, keys: RegisterDeletes, options?: RegisterDeleteManyOptions): Promise<Versioned[]>;
  /**
   * Keeps a register's value, and changes only its expiry.
   * @returns The new `version`.
   * @throws {@link Conflict} if the register is absent, or the condition does not hold. The other errors are those of
   * `put`.
   */
  touch(bucket: Data, key: Data, options: RegisterTouchOptions): Promise<Versioned>;
  /** Atomically adds a BigInt to a register, and returns the sum as one. A sum out of bounds is a {@link Conflict}. */
  add(bucket: Data, key: Data, amount: bigint, options?: RegisterAddOptions): Promise<Sum<bigint>>;
  /**
   * Atomically adds `amount`, by default 1, to a register that holds decimal digits. An absent one counts as 0.
   * @returns The exact sum as `value`, which is a BigInt from 2^53 on, and the new `version`.
   * @throws {@link Conflict} if the sum would be out of bounds, or the condition does not hold.
   * @throws {@link BadRequest} if the value is not a number, or the sum would not fit into 64 bits.
   * @throws {@link ShoalError} as for `get`. With `mayApply`, the amount may have been added.
   * @example
   * ```ts
   * await db.registers.put('stock', 'jam', '3');
   * console.log((await db.registers.add('stock', 'jam', -2, { min: 0 })).value);  // 1
   * ```
   */
  add(bucket: Data, key: Data, amount?: number | bigint,
    options?: RegisterAddOptions): Promise<Sum<number | bigint>>;
  /**
   * Atomically replaces a register's value with `change(value)`, in a loop of get and compare-and-swap.
   * @param change - Gets null for an absent register, and returns null to delete it. It may run several times, and one
   * of its results is stored. A write that it makes itself to this register is refused.
   * @returns The `value` that was stored, and its `version`.
   * @throws {@link BadRequest} if the value expires, and neither this call nor its handle has `keepTtl` or `ttlMs`.
   * @throws {@link Timeout} if the time is over, perhaps because others kept changing the register.
   * @throws {@link ShoalError} as for `get`. With `mayApply`, a result may have been stored.
   * @example
   * ```ts
   * const { value } = await db.registers.modify('names', 'ann', (old) => `${old ?? 'Ann'}!`);
   * console.log(String(value));  // Ann!
   * ```
   */
  modify(bucket: Data, key: Data, change: Change<Buffer, Data>, options?: RegisterModifyOptions): Promise<Register>;
  /**
   * Yields the registers of a bucket, or with `null` of all buckets, unsorted. It is not a snapshot. It reads most regions,
   * and fails at a register that `get` could not read either. To read only this region, pass `consistency: 'local_quorum'`.
   * To accept a guess, pass `r: 1`.
   * @returns Entries with `key` and `version`. They have a `value` only with the option `values`.
   * @throws {@link ShoalError} as for `get`, while you iterate.
   */
  list(bucket: Data | null, options?: RegisterListOptions): AsyncGenerator<RegisterEntry, void>;
  /**
   * Yields a range of registers in byte order, with the entries and errors of `list`. It reads a majority of
   * the owners, unless this call names `consistency` or `r`. {@link Client.scan} shows pagination, and queries, which
   * work for registers too.
   */
  scan(bucket: Data, options?: QueryOptions): AsyncGenerator<RegisterEntry, void>;
  /**
   * Deletes the registers of a bucket, or those with a `prefix`. An empty prefix matches all of them.
   * @returns Their number, which is too low if a node failed meanwhile.
   * @throws {@link ShoalError} if it has failed, or may have missed registers. Some may be gone; retry to delete the
   * rest.
   */
  drop(bucket: Data, options?: RegisterDropOptions): Promise<number>;
}

/**
 * The `registers` of a bucket handle. Its methods are those of {@link Registers} without their first argument. They use
 * the handle's codec, expiry and timeout, but not its level or quorums.
 */
export interface BucketRegisters<Value = Buffer, Input = Value> {
  /** Returns a register's `value` and `version`, or null and 0 if it is absent. See {@link Registers.get}. */
  get(key: Data, options?: TimeoutOptions): Promise<Register<Value>>;
  /** Yields the register now, and again after each change. See {@link Registers.watch}. */
  watch(key: Data, options?: RegisterWatchOptions): AsyncGenerator<Register<Value>, void>;
  /**
   * Replaces the value, and returns the new `version`. With `ifMatch` it is a compare-and-swap, which rejects with a
   * `Conflict` if the version differs. See {@link Registers.put}.
   */
  put(key: Data, value: Input, options?: RegisterPutOptions): Promise<Versioned>;
  /**
   * Removes the value, and returns the delete's `version`. It rejects with a `Conflict` if a condition does not hold.
   * See {@link Registers.delete}.
   */
  delete(key: Data, options?: RegisterWriteOptions): Promise<Versioned>;
  /** Returns the registers in order, each read at a moment of its own. See {@link Registers.getMany}. */
  getMany(keys: Iterable<Data>, options?: TimeoutOptions): Promise<Register<Value>[]>;
  /** Writes registers in batches, not atomically, and returns their versions. See {@link Registers.putMany}. */
  putMany(entries: RegisterPuts<Input>, options?: RegisterPutManyOptions): Promise<Versioned[]>;
  /** Deletes in batches, not atomically, and returns a result for each key. See {@link Registers.deleteMany}. */
  deleteMany(keys: RegisterDeletes, options?: RegisterDeleteManyOptions): Promise<Versioned[]>;
  /**
   * Changes only the expiry, and returns the new `version`. An absent register is a `Conflict`.
   * See {@link Registers.touch}.
   */
  touch(key: Data, options?: Partial<RegisterTouchOptions>): Promise<Versioned>;
  /** Adds a BigInt to a register, and returns the exact sum as one. See {@link Registers.add}. */
  add(key: Data, amount: bigint, options?: RegisterAddOptions): Promise<Sum<bigint>>;
  /**
   * Adds to a number, and returns the exact sum as `value`. A sum past `min` or `max` is a `Conflict`.
   * See {@link Registers.add}.
   */
  add(key: Data, amount?: number | bigint, options?: RegisterAddOptions): Promise<Sum<number | bigint>>;
  /**
   * Atomically replaces the value with `change(value)`, and returns the new state. `change` may run several times.
   * See {@link Registers.modify}.
   */
  modify(key: Data, change: Change<Value, Input>, options?: RegisterModifyOptions): Promise<Register<Value>>;
  /**
   * Yields an entry for each register, unsorted. Its `value` is missing unless you pass `values: true`.
   * See {@link Registers.list}.
   */
  list(options?: RegisterListOptions): AsyncGenerator<RegisterEntry<Value>, void>;
  /**
   * Yields up to `limit` registers between `after` and `before`, in byte order, or those that match `where`. Their
   * `value` is missing unless you pass `values: true`. See {@link Registers.scan}.
   */
  scan(options?: QueryOptions): AsyncGenerator<RegisterEntry<Value>, void>;
  /** Deletes the bucket's registers, and returns their number. See {@link Registers.drop}. */
  drop(options?: RegisterDropOptions): Promise<number>;
}

/** Renews itself until it is released or lost, or nothing refers to it or its signal. It does not keep the process alive. */
export interface Lock {
  /** The fencing token. It is higher than that of every earlier holder. */
  readonly token: number;
  /** The register's value. */
  readonly holder: string;
  /** Whether another holder may have the lock, although this one has not released it. */
  readonly lost: boolean;
  /** Aborts with a LockLost when the lock is lost. */
  readonly signal: AbortSignal;
  /**
   * Frees the lock, but never that of another holder.
   * @throws {@link LockLost} if the lock was lost before, so that another holder may have worked at the same time.
   * @throws {@link ShoalError} if the request has failed. The lock is no longer renewed, and expires by itself.
   */
  release(): Promise<void>;
  /** Releases the lock at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * A store for express-session, with one register for each session. Without a callback, each method returns a promise. A
 * request that fails gives its {@link ShoalError}, so that an outage does not look like a logout.
 */
export interface SessionStore {
  /** Returns the session, or null if it was destroyed or has expired. */
  get(id: string, callback?: Callback<any>): Promise<any>;
  /** Saves a session until its cookie expires. One that was destroyed since it was loaded stays destroyed. */
  set(id: string, session: object, callback?: Callback<void>): Promise<void>;
  /** Moves a stored session's expiry to that of its cookie, without saving its data. */
  touch(id: string, session: object, callback?: Callback<void>): Promise<void>;
  /** Deletes a session. A missing one is no error. */
  destroy(id: string, callback?: Callback<void>): Promise<void>;
  /** Lists the whole bucket, and returns the sessions, each with its `id`. */
  all(callback?: Callback<any[]>): Promise<any[]>;
  /** Lists the whole bucket, and returns the ids of the sessions, unsorted. */
  ids(callback?: Callback<string[]>): Promise<string[]>;
  /** Counts the sessions, by listing the whole bucket. */
  length(callback?: Callback<number>): Promise<number>;
  /** Ends all sessions, by dropping all registers of the bucket. */
  clear(callback?: Callback<void>): Promise<void>;
}

/**
 * Returns a store that keeps the sessions of express-session in registers. Pass it as that module's option `store`.
 * @param expressSession - The module express-session, whose `Store` the result extends.
 */
export function sessionStore<Store>(expressSession: { Store: abstract new () => Store }, client: Client,
  options?: SessionStoreOptions): SessionStore & Store;

/**
 * A handle for one bucket, which {@link Client.bucket} makes. Its methods are those of the client without their first
 * argument, and have the same errors. They add the handle's default options, and convert values with its codec.
 */
export interface Bucket<Value = Buffer, Input = Value> {
  /** The bucket's registers, for compare-and-swap. They use the handle's codec, expiry and timeout. */
  readonly registers: BucketRegisters<Value, Input>;
  /** Returns a key's `values`, which are empty if it is missing, and their `context`. See {@link Client.get}. */
  get(key: Data, options?: GetOptions): Promise<Read<Value>>;
  /**
   * Stores a value, which replaces others only with `context`, `overwrite` or `lww`. Returns the number of `siblings`,
   * and a `context`. See {@link Client.put}.
   */
  put(key: Data, value: Input, options?: PutOptions): Promise<Written<Value>>;
  /**
   * Removes what `context` covers, or without one all that it finds. Returns the number of `siblings` that remain.
   * See {@link Client.delete}.
   */
  delete(key: Data, options?: DeleteOptions): Promise<Written<Value>>;
  /**
   * Reads keys in batches, and returns their results in order. If some fail, the error has all `results`.
   * See {@link Client.getMany}.
   */
  getMany(keys: Iterable<Data>, options?: GetManyOptions): Promise<Read<Value>[]>;
  /** Stores values in batches, not atomically, and returns a result for each. See {@link Client.putMany}. */
  putMany(entries: Puts<Input>, options?: PutManyOptions): Promise<Written<Value>[]>;
  /** Deletes keys in batches, not atomically, and returns a result for each. See {@link Client.deleteMany}. */
  deleteMany(keys: Deletes, options?: WriteOptions): Promise<Written<Value>[]>;
  /**
   * Replaces a key's values with `merge(values)`, and returns the last put's result. `merge` may run again and see its
   * own earlier result. See {@link Client.update}.
   */
  update(key: Data, merge: (values: Value[]) => Input | Promise<Input>,
    options?: UpdateOptions): Promise<Written<Value>>;
  /** Returns the `type` and `value` of a counter, set, map or plain key. See {@link Client.read}. */
  read(key: Data, options?: TypedReadOptions): Promise<Typed<Value>>;
  /** Yields the key's values now, and again after each change. See {@link Client.watch}. */
  watch(key: Data, options?: WatchOptions): AsyncGenerator<Read<Value>, void>;
  /** Yields a counter, set or map now, and again after each change. See {@link Client.watchTyped}. */
  watchTyped(key: Data, options?: WatchOptions): AsyncGenerator<Typed<Value>, void>;
  /** Adds a BigInt to a counter, and returns its value as one. See {@link Client.add}. */
  add(key: Data, amount: bigint, options?: AddOptions): Promise<bigint>;
  /**
   * Adds to a counter, and returns its value, which may lack concurrent increments. After an error with `mayApply` it
   * may have counted. See {@link Client.add}.
   */
  add(key: Data, amount?: number | bigint, options?: AddOptions): Promise<number | bigint>;
  /** Removes and adds elements in one step, and returns the set's size. See {@link Client.changeSet}. */
  changeSet(key: Data, change: SetChange, options?: Omit<ChangeOptions, 'remove'>): Promise<number>;
  /**
   * Removes fields, sets values and adds to counters in one step. Returns the map's `size`, and those `counters`.
   * See {@link Client.changeMap}.
   */
  changeMap(key: Data, change: MapChange<Input>, options?: Omit<ChangeOptions, 'remove'>): Promise<ChangedMap>;
  /**
   * Yields an entry for each key, unsorted. Its `values` are empty unless you pass `values: true`.
   * See {@link Client.list}.
   */
  list(options?: ListOptions): AsyncGenerator<Entry<Value>, void>;
  /** Deletes the bucket's keys, but not its registers, and returns their number. See {@link Client.drop}. */
  drop(options?: DropOptions): Promise<number>;
  /**
   * Yields all keys and then their changes, in batches with a `cursor`. Registers give nothing unless you pass
   * `registers: true`. See {@link Client.follow}.
   */
  follow(options?: FollowOptions): AsyncGenerator<ChangeBatch<Value>, void>;
  /**
   * Keeps the keys that are equal up to the separator on the same nodes. It needs an empty bucket, and cannot be
   * undone. It waits for up to `timeoutMs`. See {@link Client.declareGroups}.
   */
  declareGroups(separator: Data, options?: { timeoutMs?: number }): Promise<void>;
  /**
   * Yields up to `limit` entries between `after` and `before`, in byte order, or those that match `where`. Their
   * `values` are empty unless you pass `values: true`. See {@link Client.scan}.
   */
  scan(options?: QueryOptions): AsyncGenerator<Entry<Value>, void>;
}

/**
 * A client for your whole process. It connects when it is first used, and does not keep an idle process alive.
 *
 * Most calls name a `bucket`, which is a name space of 1 to 255 bytes that you need not create, and a `key` of 1 to
 * 1,024 bytes. Values come back as Buffers. For compare-and-swap, use {@link Client.registers}.
 *
 * The client fails over to other nodes, and retries where that is safe. Any request can still reject with a
 * {@link ShoalError}, so be ready for {@link Unavailable}, {@link Timeout} and {@link Overloaded}. **A write that has
 * failed may have been stored,** unless its error's `mayApply` is false. An unknown option is a TypeError.
 * @example
 * ```ts
 * const db = new Client();
 * await db.put('greetings', 'english', 'hello', { overwrite: true });
 * console.log((await db.get('greetings', 'english')).values.map(String));  // [ 'hello' ]
 * await db.close();
 * ```
 */
export class Client {
  /**
   * Creates a client. It sends nothing before its first call, but throws at once for a malformed address or setting.
   * @param nodes - Some nodes of the cluster, as an array or as 'host:port,host:port'. The client finds the others by
   * itself. Default: SHOAL_NODES, or 127.0.0.1:7401.
   */
  constructor(nodes?: string | readonly string[] | null, options?: ClientOptions);
  /**
   * Returns a client for a URL such as `shoal://token@host1,host2:7401?timeout_ms=500`, or `shoals://...` for TLS. The
   * URL may also set `cluster_id`, `consistency`, `zone`, `region` and `failover`, and `options` win over it. It throws
   * if the URL is malformed.
   */
  static fromUrl(url: string | URL, options?: ClientOptions): Client;
  /** The id of the cluster with which this client stays; undefined until a node has told it. */
  readonly clusterId: string | undefined;
  /** The region in use; undefined until it is known. */
  readonly region: string | undefined;
  /** Keys with one value and a version, for compare-and-swap and exact counters. */
  readonly registers: Registers;
  /**
   * Reads all values of a key. For a counter, set or map, use `read`.
   * @returns The `values`, and the `context` with which a put replaces them. A missing key has no values, and
   * concurrent writes leave several.
   * @throws {@link Unavailable} if too few nodes are up for the level, or none has all that `context` covers.
   * @throws {@link Timeout} if too few nodes have answered in time.
   * @throws {@link Overloaded} if the cluster is too busy. Retry later.
   * @example
   * ```ts
   * await db.put('orders', '1001', 'two teas');
   * const { values } = await db.get('orders', '1001');
   * console.log(values.map(String));  // [ 'two teas' ]
   * ```
   */
  get(bucket: Data, key: Data, options?: GetOptions): Promise<Read>;
  /**
   * Stores a value. **It replaces other values only with `context`, `overwrite` or `lww`.** Otherwise they stay beside
   * it, as siblings. For a write with a condition, use {@link Registers.put}.
   * @returns The number of values that the key has now as `siblings`, and a `context` for your next write.
   * @throws {@link TooManySiblings} if the key has too many values. Merge them with `update`.
   * @throws {@link TooLarge} if the value exceeds the nodes' limit, by default 1 MiB, or all siblings together exceed
   * theirs.
   * @throws {@link Full} if the nodes have no room for it.
   * @throws {@link BadRequest} if the key is a counter, set or map, or the options contradict each other.
   * @throws {@link ShoalError} as for `get`. With `mayApply`, the value may have been stored.
   * @example
   * ```ts
   * await db.put('notes', 'ann', 'call Bob');
   * console.log((await db.put('notes', 'ann', 'buy tea')).siblings);  // 2
   * const { context } = await db.get('notes', 'ann');
   * console.log((await db.put('notes', 'ann', 'do both', { context })).siblings);  // 1
   * ```
   */
  put(bucket: Data, key: Data, value: Data, options?: PutOptions): Promise<Written>;
  /**
   * Removes what `context` covers, or without one all that it finds, also a counter, set or map. A missing key is no
   * error.
   * @returns The number of values that remain, as `siblings`.
   * @throws {@link ContextExpired} if the context can no longer be used. Read the key again.
   * @throws {@link ShoalError} as for `get`. With `mayApply`, the values may have been removed.
   * @example
   * ```ts
   * await db.put('drafts', 'ann', 'Dear Bob');
   * console.log((await db.delete('drafts', 'ann')).siblings);  // 0
   * ```
   */
  delete(bucket: Data, key: Data, options?: DeleteOptions): Promise<Written>;
  /**
   * Reads any number of keys in batches, each with its own quorum.
   * @returns What `get` returns for each key, in the order of `keys`.
   * @throws {@link ShoalError} of the first key that has failed. Its `results` has the result or the error of each key.
   * @example
   * ```ts
   * await db.putMany('cities', [['ann', 'Oslo'], ['bob', 'Rome']], { overwrite: true });
   * const reads = await db.getMany('cities', ['ann', 'eve']);
   * console.log(reads.map(({ values }) => values.map(String)));  // [ [ 'Oslo' ], [] ]
   * ```
   */
  getMany(bucket: Data, keys: Iterable<Data>, options?: GetManyOptions): Promise<Read[]>;
  /**
   * Stores any number of values in batches. It is not atomic. With `overwrite` or `lww`, the last entry of a key wins.
   * @returns What `put` returns for each entry, in their order.
   * @throws {@link ShoalError} if some keys have failed. Its `results` has the result or the error of each.
   */
  putMany(bucket: Data, entries: Puts, options?: PutManyOptions): Promise<Written[]>;
  /**
   * Deletes any number of keys in batches. It is not atomic.
   * @returns What `delete` returns for each key, in their order.
   * @throws {@link ShoalError} if some keys have failed. Its `results` has the result or the error of each.
   */
  deleteMany(bucket: Data, keys: Deletes, options?: WriteOptions): Promise<Written[]>;
  /**
   * Reads a key, and replaces its values with `merge(values)`. Each get and each put has its own timeout.
   * @param merge - Gets the values, which are empty for a missing key, and returns the new value. If another client
   * wrote meanwhile, it is **called again, and sees its own earlier result** among the values. So do not count with it;
   * use `add` or `registers.modify` for that.
   * @returns The result of the last put. If `siblings` is still above 1 after eight rounds, nothing is lost, and the
   * next update merges them.
   * @throws {@link BadRequest} if a value expires, and nothing says what should become of its expiry. Pass `keepTtl` or
   * `ttlMs`, where 0 removes it. The expiry of a handle or of the bucket's section counts too.
   * @throws {@link ShoalError} as for `get` and `put`. With `mayApply`, a result may have been stored.
   * @example
   * ```ts
   * await db.put('lists', 'ann', 'milk');
   * await db.update('lists', 'ann', (values) => {
   *   const items = new Set(values.flatMap((value) => String(value).split(' ')));
   *   return [...items.add('tea')].join(' ');
   * });
   * console.log((await db.get('lists', 'ann')).values.map(String));  // [ 'milk tea' ]
   * ```
   */
  update(bucket: Data, key: Data, merge: (values: Buffer[]) => Data | Promise<Data>,
    options?: UpdateOptions): Promise<Written>;
  /**
   * Reads a counter, a set, a map, or the values of a plain key. It fails like `get`.
   * @returns The key's `type` and `value`. Both are null if the key is absent, as an empty set or map is.
   */
  read(bucket: Data, key: Data, options?: TypedReadOptions): Promise<Typed>;
  /**
   * Yields the key's values now, and again after each change. Quick changes may show as one. It ends after `waitMs`
   * without a change, or when you leave the loop.
   * @throws {@link ShoalError} as for `get`. Once its first read has succeeded, it outlasts temporary errors.
   * @example
   * ```ts
   * await db.put('config', 'theme', 'dark', { overwrite: true });
   * for await (const { values } of db.watch('config', 'theme', { waitMs: 100 })) {
   *   console.log(values.map(String));  // [ 'dark' ]
   * }
   * ```
   */
  watch(bucket: Data, key: Data, options?: WatchOptions): AsyncGenerator<Read, void>;
  /** Yields a counter, set or map as `read` returns it, now and after each change. It ends and fails like `watch`. */
  watchTyped(bucket: Data, key: Data, options?: WatchOptions): AsyncGenerator<Typed, void>;
  /** Adds a BigInt to a counter, and returns its value as one. After an error with `mayApply` it may have counted. */
  add(bucket: Data, key: Data, amount: bigint, options?: AddOptions): Promise<bigint>;
  /**
   * Adds `amount`, by default 1, to a counter. For an exact sum or for bounds, use {@link Registers.add}.
   * @returns The counter's value, which may lack concurrent increments. It is a BigInt from 2^53 on.
   * @throws {@link WrongType} if the key is not a counter.
   * @throws {@link ShoalError} as for `put`. With `mayApply`, a retry could count twice.
   * @example
   * ```ts
   * await db.add('hits', 'home', 5);
   * console.log((await db.read('hits', 'home')).value);  // 5
   * ```
   */
  add(bucket: Data, key: Data, amount?: number | bigint, options?: AddOptions): Promise<number | bigint>;
  /**
   * Removes and then adds elements of a set, in one step.
   * @returns The number of elements in the set.
   * @throws {@link WrongType} if the key is not a set.
   * @throws {@link TooLarge} if the set would exceed 4,096 elements or 256 KiB, or an element 1,024 bytes.
   * @throws {@link ShoalError} as for `put`. With `mayApply`, the change may have been made.
   * @example
   * ```ts
   * await db.changeSet('tags', 'tea', { add: ['new', 'organic'] });
   * await db.changeSet('tags', 'tea', { remove: 'new' });
   * console.log((await db.read('tags', 'tea')).value);  // Set(1) { 'organic' }
   * ```
   */
  changeSet(bucket: Data, key: Data, change: SetChange, options?: Omit<ChangeOptions, 'remove'>): Promise<number>;
  /**
   * Removes fields of a map, and then sets values and adds to counters, in one step.
   * @returns The number of fields as `size`, and the new values of the `counters` in `add`.
   * @throws {@link WrongType} if the key is not a map, or a field holds the other kind of content. The other errors are
   * those of `changeSet`.
   * @example
   * ```ts
   * const { counters } = await db.changeMap('profiles', 'ann', { set: { city: 'Oslo' }, add: { visits: 1 } });
   * console.log(counters.get('visits'));  // 1
   * ```
   */
  changeMap(bucket: Data, key: Data, change: MapChange, options?: Omit<ChangeOptions, 'remove'>): Promise<ChangedMap>;
  /**
   * Yields the keys of a bucket, or with `null` of all buckets, unsorted. It leaves out registers.
   * @returns An entry for each key. **Its `values` are empty unless you pass `values: true`.**
   * @throws {@link ShoalError} as for `get`, while you iterate.
   */
  list(bucket: Data | null, options?: ListOptions): AsyncGenerator<Entry, void>;
  /**
   * Deletes the keys of a bucket, or those with a `prefix`, but not its registers.
   * @returns Their number, which is too low if a node failed meanwhile.
   * @throws {@link ShoalError} if a page or a delete has failed. Some keys may be gone; retry to delete the rest.
   */
  drop(bucket: Data, options?: DropOptions): Promise<number>;
  /**
   * Yields all keys of a bucket, and then their changes: a change feed of each key's latest state. It outlasts outages.
   * **It leaves out registers, so a bucket that has only those gives nothing.** For them, pass `registers: true`.
   * @returns Batches. Apply the `changes` of each, and then save its `cursor`.
   * @throws {@link ShoalError} that waiting cannot cure, such as {@link Unauthorized}.
   * @example
   * ```ts
   * await db.put('prices', 'tea', '3');
   * const copy = new Map();
   * for await (const { changes } of db.follow('prices', { waitMs: 0 })) {
   *   for (const { key, values, deleted } of changes) {
   *     if (deleted) copy.delete(String(key));
   *     else copy.set(String(key), values.map(String));
   *   }
   * }
   * console.log(copy.get('tea'));  // [ '3' ]
   * ```
   * @example
   * ```ts
   * const done = await db.registers.put('services', 'web-1', '10.0.0.1:80', { ttlMs: 60_000 });
   * for await (const { changes } of db.follow('services', { registers: true, waitMs: 0 })) {
   *   for (const { values, version } of changes) {
   *     console.log(String(values[0]), version === done.version);  // 10.0.0.1:80 true
   *   }
   * }
   * ```
   */
  follow(bucket: Data, options?: FollowOptions): AsyncGenerator<ChangeBatch, void>;
  /**
   * Keeps the keys that are equal up to the separator on the same nodes, so that a scan of one group asks only those.
   * **It cannot be undone.** If the bucket has these groups already, it does nothing.
   * @param separator - A single byte, such as '/'.
   * @param options - `timeoutMs` says how long to wait until the groups are in effect. Default: a minute.
   * @throws {@link Unavailable} with the code 'refused', whose message names the cause. For example, the bucket must be
   * empty, and all members must be up.
   * @throws {@link Unauthorized} if a new declaration has no token for `operate` or `admin`.
   */
  declareGroups(bucket: Data, separator: Data, options?: { timeoutMs?: number }): Promise<void>;
  /**
   * Declares a secondary index, with which `scan` finds JSON values by their fields. If the bucket has this index
   * already, it does nothing, so every worker may call it at each start.
   *
   * The index covers plain keys and registers, also those that exist already. The nodes build it in the background, and
   * queries wait for that. It fits a query whose `where` names its first fields, in any order, and whose `orderBy` names
   * the next.
   * @param fields - One to three fields, such as 'status' or 'address.city'. One of them may be marked as an array, as in
   * 'tags[]'. A single string is one field.
   * @param options - `timeoutMs` says how long to wait until all nodes know the index. Default: a minute.
   * @throws {@link BadRequest} if a field is malformed.
   * @throws {@link Unavailable} with the code 'refused', whose message names the cause. For example, a new index needs all
   * members to be up.
   * @throws {@link Unauthorized} if a new index has no token for `operate` or `admin`.
   * @example
   * ```ts
   * await db.declareIndex('tickets', ['status', 'created']);
   * const tickets = db.bucket('tickets', { codec: JSON, consistency: 'quorum' });
   * for (const created of [1, 2, 3]) await tickets.put(`t${created}`, { status: 'open', created });
   * const newest = { where: { status: 'open' }, orderBy: 'created', reverse: true, limit: 2 };
   * const page = [];
   * for await (const entry of tickets.scan(newest)) page.push(entry);
   * console.log(page.map(({ key }) => String(key)));  // [ 't3', 't2' ]
   * for await (const { key } of tickets.scan({ ...newest, cursor: page.at(-1)?.cursor })) {
   *   console.log(String(key));  // t1
   * }
   * ```
   */
  declareIndex(bucket: Data, fields: string | readonly string[], options?: { timeoutMs?: number }): Promise<void>;
  /**
   * Removes the secondary index with exactly these fields, and keeps the data. It has the errors and the `timeoutMs` of a
   * new index in `declareIndex`.
   * @returns Whether the index existed. If a node failed meanwhile, it may be false although it did.
   */
  dropIndex(bucket: Data, fields: string | readonly string[], options?: { timeoutMs?: number }): Promise<boolean>;
  /**
   * Returns the secondary indexes of a bucket, or without one of all buckets that the token may see, the oldest first. For
   * their progress and size, run `shoal index`.
   * @example
   * ```ts
   * await db.declareIndex('articles', 'tags[]');
   * console.log((await db.indexes('articles')).map(({ fields }) => fields));  // [ [ 'tags[]' ] ]
   * console.log(await db.dropIndex('articles', 'tags[]'));  // true
   * ```
   */
  indexes(bucket?: Data | null, options?: TimeoutOptions): Promise<Index[]>;
  /**
   * Yields a range of keys in byte order. It is not a snapshot, and leaves out registers. For pagination, give a
   * `limit`, and pass the last key of one scan to the next as `after`, or with `reverse` as `before`.
   *
   * With `where` or `orderBy`, it yields the keys whose JSON values match that query, and you paginate with an entry's
   * `cursor`. A query needs a secondary index; {@link Client.declareIndex} has an example.
   * @returns An entry for each key. **Its `values` are empty unless you pass `values: true`.**
   * @throws {@link BadRequest} with 'no_index' as `details.reason` if no index fits the query; the message names the one to
   * declare. With 'bad_cursor', the cursor is damaged or belongs to another query.
   * @throws {@link Full} if the nodes have no memory for the sorted index, which a bucket's first scan builds, or for the
   * secondary index.
   * @throws {@link Timeout} with the reason 'building' if a secondary index is not built yet. The message says how far it is.
   * @throws {@link ShoalError} as for `get`, while you iterate.
   * @example
   * ```ts
   * await db.putMany('posts', [['ann/1', 'a'], ['ann/2', 'b'], ['ann/3', 'c']]);
   * const range = { prefix: 'ann/', limit: 2, values: true };
   * const pages = [];
   * let rest = {};
   * while (true) {
   *   const page = [];
   *   for await (const entry of db.scan('posts', { ...range, ...rest })) {
   *     page.push(String(entry.values[0]));
   *     rest = { after: entry.key };
   *   }
   *   if (!page.length) break;
   *   pages.push(page);
   * }
   * console.log(pages);  // [ [ 'a', 'b' ], [ 'c' ] ]
   * ```
   */
  scan(bucket: Data, options?: QueryOptions): AsyncGenerator<Entry, void>;
  /** The cluster's Unix time, by which values expire. Until a node has told it: this machine's. */
  unixMs(): number;
  /**
   * Resolves if a node of the cluster answers within `timeoutMs`. It does not show that a quorum is up.
   * @throws {@link Unavailable} or {@link Timeout} if none does.
   */
  ping(options?: { timeoutMs?: number }): Promise<true>;
  /**
   * Returns a handle for one bucket, with default options, and with values that `codec` converts. It sends nothing.
   * @example
   * ```ts
   * const users = db.bucket('users', { codec: JSON, overwrite: true, consistency: 'quorum' });
   * await users.put('ann', { theme: 'dark' });
   * console.log((await users.get('ann')).values);  // [ { theme: 'dark' } ]
   * ```
   */
  bucket<Value = any>(name: Data, options: BucketOptions & { codec: Codec<Value> | JSON }): Bucket<Value>;
  /** Returns a handle for one bucket, with default options. Without a `codec`, its values come back as Buffers. */
  bucket(name: Data, options?: BucketOptions): Bucket<Buffer, Data>;
  /**
   * Changes several registers at one moment, or none of them. They may lie in any buckets. The client repeats a commit at
   * another node if necessary, and it still counts once.
   * @param ops - What the functions of {@link op} return, each for another register.
   * @throws {@link Conflict} if a condition or bound does not hold. Nothing was changed. Its `op` is the first such op,
   * and `index` is the place of that in your array. So if one op tells whether the work was done before, put it first.
   * @throws {@link BadRequest} if a register is named twice, or an `add` finds no number.
   * @throws {@link TooLarge} if the commit exceeds the nodes' limits, at present 100 ops and 4 MiB.
   * @throws {@link ShoalError} as for {@link Registers.get}. With `mayApply`, all ops may have been applied.
   * @example
   * ```ts
   * await db.registers.put('shelf', 'honey', '0');
   * try {
   *   await db.commit([op.put('sales', 'o1', 'honey', { ifAbsent: true }), op.add('shelf', 'honey', -1, { min: 0 })]);
   * } catch (error) {
   *   if (!(error instanceof Conflict)) throw error;
   *   console.log(error.index === 0 ? 'ordered before' : 'sold out');  // sold out
   * }
   * ```
   */
  commit(ops: Iterable<Op>, options?: CommitOptions): Promise<void>;
  /**
   * Reads several registers at one moment, so it never shows half of a commit.
   * @param names - Pairs `[bucket, key]`, each for another register. A bucket is a name, or the `registers` of a bucket
   * handle, whose codec then decodes the value.
   * @returns What {@link Registers.get} returns for each register, in the order of `names`.
   * @throws {@link TooLarge} if the snapshot exceeds the nodes' limits, at present 100 registers and 16 MiB.
   * @throws {@link ShoalError} as for {@link Registers.get}.
   * @example
   * ```ts
   * await db.registers.put('rooms', '101', 'ann');
   * const [taken, free] = await db.snapshot([['rooms', '101'], ['rooms', '102']]);
   * console.log(String(taken.value), free.value);  // ann null
   * ```
   */
  snapshot<List extends readonly RegisterName[]>(names: readonly [...List], options?: TimeoutOptions):
    Promise<{ -readonly [At in keyof List]: Register<RegisterValue<List[At][0]>> }>;
  /**
   * Reads a snapshot, and commits the ops that `plan` makes of it. If one of these registers has changed meanwhile, it
   * pauses briefly and begins again. The timeout covers all rounds.
   *
   * To commit only while you hold a lock, add its register to `names`, and let the plan compare `String(value)` with
   * `lock.holder`.
   * @param names - The registers to read, as for `snapshot`.
   * @param plan - Gets one value for each name, which is null if that register is absent, and returns an array of ops. It
   * may be async. **It may run several times,** and only its last result counts. To change nothing, return `[]` or throw.
   * The ops may name further registers, and only those may have a condition. A write that the plan makes itself to a
   * register in `names` is refused.
   * @param options - Their `ttlMs` and `keepTtl` are only for the registers in `names` whose `op.put` names no expiry.
   * @throws {@link BadRequest} if an `op.put` would replace a register in `names` that expires, and neither the op, its
   * handle nor this call names an expiry.
   * @throws {@link Conflict} if the snapshot was still current, but a condition or bound of your ops does not hold. The
   * ops for the registers in `names` are tested first.
   * @throws {@link Timeout} if the time is over, perhaps because other clients kept changing the registers.
   * @throws {@link ShoalError} as for `commit`. With `mayApply`, the last ops may have been applied.
   * @example
   * ```ts
   * const wallets = db.bucket('wallets', { codec: JSON }).registers;
   * await wallets.put('ann', 100);
   * await db.transact([[wallets, 'ann'], [wallets, 'bob']], (ann, bob) => {
   *   if ((ann ?? 0) < 30) throw new Error('too little money');
   *   return [op.put(wallets, 'ann', ann - 30), op.put(wallets, 'bob', (bob ?? 0) + 30)];
   * });
   * console.log((await wallets.get('bob')).value);  // 30
   * ```
   */
  transact<List extends readonly RegisterName[]>(
    names: readonly [...List],
    plan: (...values: { [At in keyof List]: RegisterValue<List[At][0]> | null }) => Iterable<Op> | Promise<Iterable<Op>>,
    options?: RegisterModifyOptions): Promise<void>;
  /**
   * Waits until it holds the lock, which is the register with this name. **A lock can be lost while you hold it,** so
   * pass its `signal` to the work that it protects.
   * @returns The lock, which renews itself until you release it.
   * @throws {@link Conflict} if another holder still has it after `waitMs`.
   * @throws {@link ShoalError} if the first attempt fails for another reason. Later ones outlast an outage, until
   * `waitMs` is over.
   * @example
   * ```ts
   * const lock = await db.lock('locks', 'invoices', { ttlMs: 30_000 });
   * try {
   *   console.log(lock.lost);  // false
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  lock(bucket: Data, key: Data, options?: LockOptions): Promise<Lock>;
  /**
   * Closes the connections. Requests that are under way fail with the code 'closed'. If a lock is being taken or freed,
   * it first waits briefly for that, so await it before `process.exit()`. It never rejects.
   */
  close(): Promise<void>;
  /** Closes the client at the end of a block with `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}
