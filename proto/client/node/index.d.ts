// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />

/** A string is stored as UTF-8. */
export type Data = string | Uint8Array;
type Word<Lower extends string> = Lower | Uppercase<Lower>;
/** A level takes the place of `n`, `r`, `w`, `pr` and `pw`. All but 'any' count only the key's owners. */
export type Consistency =
  Word<'any' | 'one' | 'two' | 'three' | 'quorum' | 'all' | 'local_one' | 'local_quorum' | 'each_quorum'>;
export type Quorum = number | `${number}` | Word<'one' | 'quorum' | 'all'>;
export type LocalQuorum = Quorum | Word<'local_one' | 'local_quorum'>;
export type RegionQuorum = LocalQuorum | Word<'global_quorum' | 'each_quorum'>;
/** With a global or each quorum: the other regions that had answered. Only writes have `durable`. */
export type RegionCounts = Record<string, { owners: number; fallbacks: number; durable?: number }>;

/** A request that has ended. */
export interface Report {
  method: string;
  /** The address that was asked last, if any was. */
  node: string | undefined;
  durationMs: number;
  /** 'ok', or the code of the error. */
  outcome: string;
  /** If that node is unfit, its reason, such as 'disk_full'. */
  unfit?: string;
  /** Missing if the request has none. */
  bucket?: string;
  /** One more than the request's repeats, or 0 if nothing was sent. */
  attempts: number;
  error?: ShoalError;
}

/** `console` is one. */
export interface Logger {
  warn(message: string): void;
  info(message: string): void;
}

export interface ClientOptions {
  /** Default: from the file that SHOAL_TOKEN_FILE names. */
  token?: string;
  /** Accept only this cluster. Default: that of the first node that answers. */
  clusterId?: string;
  /** For each request. Default: 5000. */
  timeoutMs?: number;
  onRequest?: (report: Report) => unknown;
  /** Is told when a node fails, is unfit or is slow, and when it is back. */
  logger?: Logger;
  /** Use TLS for all nodes. So do a node named shoals://HOST:PORT and each of the next four options. */
  tls?: boolean;
  /** The nodes' authorities, in PEM. Default: SHOAL_CA_FILE, or those of Node.js. */
  caFile?: string;
  /** For nodes that ask for a client certificate. Default: SHOAL_CERTIFICATE_FILE. */
  certificateFile?: string;
  /** Default: SHOAL_KEY_FILE, or the certificate's file. */
  keyFile?: string;
  /** Verify this name for all nodes, not their hosts. Default: SHOAL_SERVER_NAME. */
  serverName?: string;
  /** Use only this region. Default: SHOAL_CLIENT_REGION, or that of the first listed node that answers. */
  region?: string;
  /** Regions to use, in this order, while no node of that one answers. Default: SHOAL_FAILOVER, or none. */
  failover?: string | readonly string[];
  /** Prefer the owners in this zone. Default: SHOAL_CLIENT_ZONE, or none. */
  zone?: string;
  /** The level of calls that have no other. Default: SHOAL_CLIENT_CONSISTENCY, or none. */
  consistency?: Consistency;
}

export interface ReadOptions {
  consistency?: Consistency;
  n?: number | `${number}`;
  r?: RegionQuorum;
  pr?: Quorum;
  sloppy?: boolean;
  lww?: boolean;
  explain?: boolean;
  timeoutMs?: number;
}

export interface WriteOptions extends ReadOptions {
  w?: RegionQuorum;
  pw?: Quorum;
  dw?: Quorum;
  returnBody?: boolean;
}

export interface GetOptions extends ReadOptions {
  /** Answer nothing older than this. */
  context?: Uint8Array;
  notfoundOk?: boolean;
  /** Sizes in place of values. */
  head?: boolean;
}

export interface UpdateOptions extends WriteOptions {
  ttlMs?: number;
}

export interface RepeatOptions {
  /** 16 bytes or a UUID, which should begin with the time, as a UUIDv7 does. */
  requestId?: Uint8Array | string;
  /** The write may have been done under this `requestId` already. */
  retry?: boolean;
}

export interface PutOptions extends UpdateOptions, RepeatOptions {
  /** Replace the values that this covers. An empty or read-only context covers none. */
  context?: Uint8Array;
  /**
   * Read the key first, and replace what is found. Without `lww`, the overwrites and deletes of one key through one
   * client take effect in the order of the calls. One that waits for its turn may be left out for a later one of its
   * kind, and then succeeds with a read-only context.
   */
  overwrite?: boolean;
}

export interface DeleteOptions extends WriteOptions, RepeatOptions {
  /** If the property is there, it must not be undefined. */
  context?: Uint8Array;
}

export type GetManyOptions = Omit<GetOptions, 'context'>;
export type PutManyOptions = Omit<PutOptions, 'context' | keyof RepeatOptions>;
/** Key, value, and perhaps a context. A Map is such entries. */
export type Puts<Input = Data> = Iterable<readonly [Data, Input, (Uint8Array | undefined)?]>;
/** Keys, perhaps with a context. */
export type Deletes = Iterable<Data | readonly [Data, Uint8Array]>;

export interface BucketOptions extends UpdateOptions {
  keyTtlMs?: number;
  notfoundOk?: boolean;
  overwrite?: boolean;
}

export interface Codec<Value> {
  encode(value: Value): Data;
  decode(bytes: Buffer): Value;
}

export interface DropOptions extends Omit<ListOptions, 'values' | 'returnBody'> {
  w?: RegionQuorum;
  pw?: Quorum;
  dw?: Quorum;
}

export interface ListOptions {
  prefix?: Data;
  /** Fetch the values too. */
  values?: boolean;
  /** The protocol's name for `values`. */
  returnBody?: boolean;
  consistency?: Consistency;
  r?: LocalQuorum;
  /** Keys in a page. Default and maximum: 1000. */
  limit?: number;
  /** For each page. */
  timeoutMs?: number;
}

export interface ScanOptions extends Omit<ListOptions, 'returnBody'> {
  /** Only keys above this, also with `reverse`. */
  after?: Data;
  /** Only keys below this. */
  before?: Data;
  /** The highest key first. */
  reverse?: boolean;
  /** Keys in all. Default: no limit. */
  limit?: number;
}

export interface Entry<Value = Buffer> {
  bucket: Buffer;
  key: Buffer;
  /** Empty without the option `values`. A counter, set or map is not among them. */
  values: Value[];
  /** Only a counter, set or map has it. */
  type?: DataType;
  /** With the option `values`: the counter, set or map, as `read` gives it. */
  value?: number | bigint | Set<Name> | Map<Name, Value | number | bigint>;
}

export interface FollowOptions extends RegisterWatchOptions {
  /** A follower always reads from a majority of the owners, so a level that needs more is refused. */
  consistency?: Consistency;
  prefix?: Data;
  /** Of the last batch that you have applied. It needs `known` or `fromNow`. */
  cursor?: Uint8Array | null;
  /** Returns the keys that you have. It is called when the nodes cannot tell what has changed. */
  known?: () => Iterable<Data> | AsyncIterable<Data> | Promise<Iterable<Data>>;
  /** Yields only the changes, and not the keys that exist. A batch with `reset` says that some may be missing. */
  fromNow?: boolean;
  /** Default: true. */
  values?: boolean;
  /** The most keys that one request fetches. */
  limit?: number;
}

/**
 * One part of a key: a plain value, an element, a field, or an amount of a counter. A counter has an item for each
 * time at which some of it expires, and a name only if it lies in a map.
 */
export interface Item<Value = Buffer> {
  kind: 'value' | 'element' | 'field' | 'counter';
  name?: Name;
  value?: Value | number | bigint;
  /** Unix time. */
  expiresMs?: number;
}

/** The latest state of a key. */
export interface KeyChange<Value = Buffer> extends Entry<Value> {
  deleted: boolean;
  /** The Unix time at which all of the key expires, if it does. */
  expiresMs?: number;
  items: Item<Value>[];
  /** As in the result of `read`. For a plain key, it has the times of the values that expire. */
  expiry: Map<Name, number>;
  keyExpiresMs?: number;
  others: string[];
  /** The codec has failed. Each use of `values`, `value` or `items` throws this error. */
  error?: ShoalError;
}

/** Apply the changes, and then save the cursor. After a batch with `caughtUp`, the copy is complete. */
export interface ChangeBatch<Value = Buffer> {
  changes: KeyChange<Value>[];
  cursor: Buffer;
  caughtUp: boolean;
  /** The batch belongs to the first copy or to a reset. */
  reset: boolean;
}

/** What became of one node of the key's preference list. */
export interface Explanation {
  node: string;
  role: 'owner' | 'fallback';
  verdict: string;
  us: number;
}

/**
 * Who had answered the read, or stored the write, when the node replied. These properties are not enumerable,
 * so comparisons, copies and JSON leave them out.
 */
export interface Counts {
  readonly owners?: number;
  /** Nodes that stood in for an owner. */
  readonly fallbacks?: number;
}

export interface Read<Value = Buffer> extends Counts {
  /** None if the key was not found, several if they are siblings. */
  values: Value[];
  /** A put or delete with it replaces exactly these values. */
  context: Buffer;
  /** With `head`, in place of the values. */
  siblings?: number;
  sizes?: number[];
  explain?: Explanation[];
  regions?: RegionCounts;
}

export interface Written<Value = Buffer> extends Counts {
  /** The number of values that the key has now. */
  siblings: number;
  /**
   * After a put, empty if the key has values that this writer has not read. It is read-only if the write was left out
   * for a later one: a get with it returns nothing older than that write, but a put or delete with it replaces nothing.
   */
  context: Buffer;
  /** With `returnBody`. */
  values?: Value[];
  explain?: Explanation[];
  regions?: RegionCounts;
}

export type DataType = 'counter' | 'set' | 'map';
/** An element or a field's name. It is a Buffer only if it is not valid UTF-8. */
export type Name = string | Buffer;
/** A single string or Uint8Array is one name. */
export type Names = Data | Iterable<Data>;
export type Fields<Content> = Readonly<Record<string, Content>> | ReadonlyMap<Data, Content>;

export type TypedReadOptions = Omit<GetOptions, 'lww' | 'head'>;

export interface AddOptions extends Pick<WriteOptions, 'consistency' | 'n' | 'w' | 'pw' | 'dw' | 'sloppy' | 'timeoutMs'> {
  /** Elements and values expire after it; increments at its next multiple in Unix time. */
  ttlMs?: number;
  /** Unix time, in place of `ttlMs`; 0 means never. */
  expiresMs?: number;
  /** The whole key expires so long after its last change; with 0 it no longer does. */
  keyTtlMs?: number;
}

export interface ChangeOptions extends AddOptions, RepeatOptions, Pick<ReadOptions, 'r' | 'pr'> {
  /** Removes come first. They take what `context` saw, or without one what is there now. */
  remove?: Names;
  context?: Uint8Array;
}

export interface SetChange extends ChangeOptions {
  add?: Names;
}

export interface MapChange<Input = Data> extends ChangeOptions {
  set?: Fields<Input>;
  /** Increments of counters. They exclude `retry`. */
  add?: Fields<number | bigint>;
}

export interface ChangedMap extends Counts {
  /** The number of fields. */
  size: number;
  /** The new values of the counters in `add`. */
  counters: Map<Name, number | bigint>;
}

/** A key of any type. A counter is a BigInt from 2^53 on. */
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
  explain?: Explanation[];
  regions?: RegionCounts;
} & (
  | { type: 'counter', value: number | bigint }
  | { type: 'set', value: Set<Name> }
  | { type: 'map', value: Map<Name, Value | number | bigint> }
  | { type: 'plain', value: Value[] }
  | { type: null, value: null });

export interface TimeoutOptions {
  timeoutMs?: number;
}

export interface RegisterWatchOptions extends TimeoutOptions {
  /** The iterator ends when nothing has changed for this long. Default: never. */
  waitMs?: number;
  /** Ends the waiting: the iterator throws the signal's reason. */
  signal?: AbortSignal;
  /** Gets the error when the watch is cut off and keeps trying, and null when it works again. */
  onOutage?: (error: ShoalError | null) => unknown;
}

export type WatchOptions = Omit<GetOptions, 'context' | 'head'> & RegisterWatchOptions;

/** A write takes at most one condition. If that does not hold, the write rejects with a Conflict. */
export interface RegisterWriteOptions extends TimeoutOptions, RepeatOptions {
  /** The register has a value. */
  ifExists?: boolean;
  /** The register has this version; 0 means that it is absent. */
  ifMatch?: number;
}

export interface RegisterPutOptions extends RegisterWriteOptions {
  ifAbsent?: boolean;
  /** Without it, the value never expires. */
  ttlMs?: number;
  /** The new version exceeds this one. */
  afterVersion?: number;
  /** The new value expires when the old one would have. */
  keepTtl?: boolean;
}

export interface RegisterTouchOptions extends RegisterWriteOptions {
  /** 0 means never. */
  ttlMs: number;
}

export interface RegisterAddOptions extends RegisterWriteOptions {
  ifAbsent?: boolean;
  /** Counts only if this add creates the register. */
  ttlMs?: number;
  /** A sum outside these limits is a Conflict. */
  min?: number | bigint;
  max?: number | bigint;
}

export interface RegisterModifyOptions {
  /** Without it, the new value never expires. */
  ttlMs?: number;
  /** For all rounds together. */
  timeoutMs?: number;
}

export type RegisterPutManyOptions = Pick<RegisterPutOptions, 'ifAbsent' | 'ifExists' | 'ttlMs' | 'timeoutMs'>;
export type RegisterDeleteManyOptions = Pick<RegisterWriteOptions, 'ifExists' | 'timeoutMs'>;
/** Key, value, and perhaps a version, which is that key's `ifMatch`. A Map is such entries. */
export type RegisterPuts<Input = Data> = Iterable<readonly [Data, Input] | readonly [Data, Input, number]>;
export type RegisterDeletes = Iterable<Data | readonly [Data, number]>;
export type RegisterListOptions = Omit<ListOptions, 'consistency' | 'r' | 'returnBody'>;
export type RegisterDropOptions = Omit<RegisterListOptions, 'values'>;

export interface Versioned {
  /** Each write of a register gets a higher version than all earlier ones. */
  version: number;
}

/** An absent register has the value null and the version 0. */
export interface Register<Value = Buffer> extends Versioned {
  value: Value | null;
  /** From a get or a listing, if the register expires: Unix time. */
  expiresMs?: number;
}

export interface Sum<Integer> extends Versioned {
  value: Integer;
}

export interface RegisterEntry<Value = Buffer> extends Omit<Register<Value>, 'value'> {
  /** Only with the option `values`. */
  value?: Value | null;
  bucket: Buffer;
  key: Buffer;
  /** Only if its owners differ, and could not decide. This state may then be wrong. */
  unsettled?: true;
}

/** Gets null for an absent register, and returns null to delete. */
export type Change<Value, Input> = (value: Value | null) => Input | null | Promise<Input | null>;

/** Keys with one value and a version. All calls but `list`, `scan` and `drop` are linearizable. */
export interface Registers {
  get(bucket: Data, key: Data, options?: TimeoutOptions): Promise<Register>;
  /** Yields the register now, and again after each change. */
  watch(bucket: Data, key: Data, options?: RegisterWatchOptions): AsyncGenerator<Register, void>;
  put(bucket: Data, key: Data, value: Data, options?: RegisterPutOptions): Promise<Versioned>;
  delete(bucket: Data, key: Data, options?: RegisterWriteOptions): Promise<Versioned>;
  /** Reads each register at a moment of its own. It fails like the client's `getMany`. */
  getMany(bucket: Data, keys: Iterable<Data>, options?: TimeoutOptions): Promise<Register[]>;
  /** It is not atomic, and rejects with a Conflict only if no key has another error. */
  putMany(bucket: Data, entries: RegisterPuts, options?: RegisterPutManyOptions): Promise<Versioned[]>;
  deleteMany(bucket: Data, keys: RegisterDeletes, options?: RegisterDeleteManyOptions): Promise<Versioned[]>;
  /** Changes only the expiry. An absent register is a Conflict. */
  touch(bucket: Data, key: Data, options: RegisterTouchOptions): Promise<Versioned>;
  /** Adds `amount`, by default 1. The sum is a BigInt if `amount` is one, and from 2^53 on. */
  add(bucket: Data, key: Data, amount: bigint, options?: RegisterAddOptions): Promise<Sum<bigint>>;
  add(bucket: Data, key: Data, amount?: number | bigint,
    options?: RegisterAddOptions): Promise<Sum<number | bigint>>;
  /** Replaces the value with change(value). `change` may run several times; one result is stored. */
  modify(bucket: Data, key: Data, change: Change<Buffer, Data>, options?: RegisterModifyOptions): Promise<Register>;
  /** Yields the registers of a bucket, or with `null` of all buckets, unsorted. */
  list(bucket: Data | null, options?: RegisterListOptions): AsyncGenerator<RegisterEntry, void>;
  /** Yields the registers with after < key < before in byte order. It is not a snapshot. */
  scan(bucket: Data, options?: ScanOptions): AsyncGenerator<RegisterEntry, void>;
  /** Deletes the registers of a bucket, and returns their number, which is too low if a node failed. */
  drop(bucket: Data, options?: RegisterDropOptions): Promise<number>;
}

/** Has the methods of Registers, without their first argument. */
export interface BucketRegisters<Value = Buffer, Input = Value> {
  get(key: Data, options?: TimeoutOptions): Promise<Register<Value>>;
  watch(key: Data, options?: RegisterWatchOptions): AsyncGenerator<Register<Value>, void>;
  put(key: Data, value: Input, options?: RegisterPutOptions): Promise<Versioned>;
  delete(key: Data, options?: RegisterWriteOptions): Promise<Versioned>;
  getMany(keys: Iterable<Data>, options?: TimeoutOptions): Promise<Register<Value>[]>;
  putMany(entries: RegisterPuts<Input>, options?: RegisterPutManyOptions): Promise<Versioned[]>;
  deleteMany(keys: RegisterDeletes, options?: RegisterDeleteManyOptions): Promise<Versioned[]>;
  touch(key: Data, options?: Partial<RegisterTouchOptions>): Promise<Versioned>;
  add(key: Data, amount: bigint, options?: RegisterAddOptions): Promise<Sum<bigint>>;
  add(key: Data, amount?: number | bigint, options?: RegisterAddOptions): Promise<Sum<number | bigint>>;
  modify(key: Data, change: Change<Value, Input>, options?: RegisterModifyOptions): Promise<Register<Value>>;
  list(options?: RegisterListOptions): AsyncGenerator<RegisterEntry<Value>, void>;
  scan(options?: ScanOptions): AsyncGenerator<RegisterEntry<Value>, void>;
  drop(options?: RegisterDropOptions): Promise<number>;
}

export interface LockOptions {
  /** The lock ends this long after its last renewal. Default: 10000; at least 100. */
  ttlMs?: number;
  /** Reject with a Conflict after waiting this long; 0 tries once. Default: no limit. */
  waitMs?: number;
  /** The register's value is this and random characters. Default: host name and process id. */
  holder?: string;
  /** Ends the waiting. */
  signal?: AbortSignal;
  /** For each request. */
  timeoutMs?: number;
}

/** Renews itself until it is released or lost, or nothing refers to it or its signal. It does not keep the process alive. */
export interface Lock {
  /** The fencing token. It is higher than that of every earlier holder. */
  readonly token: number;
  /** The register's value. */
  readonly holder: string;
  readonly lost: boolean;
  /** Aborts with a LockLost when the lock is lost. */
  readonly signal: AbortSignal;
  /** Rejects with a LockLost if the lock was lost before. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface SessionStoreOptions {
  /** Its registers must all be sessions. Default: 'sessions'. */
  bucket?: Data;
  /** For sessions whose cookie has no expiry. Default: one day. */
  ttlMs?: number;
}

type Callback<Result> = (error: any, result?: Result) => void;

/** Without a callback, each method returns a promise. */
export interface SessionStore {
  get(id: string, callback?: Callback<any>): Promise<any>;
  set(id: string, session: object, callback?: Callback<void>): Promise<void>;
  touch(id: string, session: object, callback?: Callback<void>): Promise<void>;
  destroy(id: string, callback?: Callback<void>): Promise<void>;
  /** The sessions, each with its `id`. */
  all(callback?: Callback<any[]>): Promise<any[]>;
  ids(callback?: Callback<string[]>): Promise<string[]>;
  length(callback?: Callback<number>): Promise<number>;
  clear(callback?: Callback<void>): Promise<void>;
}

/** Makes a store for express-session. The first argument is that module. */
export function sessionStore<Store>(expressSession: { Store: abstract new () => Store }, client: Client,
  options?: SessionStoreOptions): SessionStore & Store;

/** Has the methods of Client, without their first argument. */
export interface Bucket<Value = Buffer, Input = Value> {
  readonly registers: BucketRegisters<Value, Input>;
  get(key: Data, options?: GetOptions): Promise<Read<Value>>;
  put(key: Data, value: Input, options?: PutOptions): Promise<Written<Value>>;
  delete(key: Data, options?: DeleteOptions): Promise<Written<Value>>;
  getMany(keys: Iterable<Data>, options?: GetManyOptions): Promise<Read<Value>[]>;
  putMany(entries: Puts<Input>, options?: PutManyOptions): Promise<Written<Value>[]>;
  deleteMany(keys: Deletes, options?: WriteOptions): Promise<Written<Value>[]>;
  update(key: Data, merge: (values: Value[]) => Input | Promise<Input>,
    options?: UpdateOptions): Promise<Written<Value>>;
  read(key: Data, options?: TypedReadOptions): Promise<Typed<Value>>;
  watch(key: Data, options?: WatchOptions): AsyncGenerator<Read<Value>, void>;
  watchTyped(key: Data, options?: WatchOptions): AsyncGenerator<Typed<Value>, void>;
  add(key: Data, amount: bigint, options?: AddOptions): Promise<bigint>;
  add(key: Data, amount?: number | bigint, options?: AddOptions): Promise<number | bigint>;
  changeSet(key: Data, change: SetChange, options?: Omit<ChangeOptions, 'remove'>): Promise<number>;
  changeMap(key: Data, change: MapChange<Input>, options?: Omit<ChangeOptions, 'remove'>): Promise<ChangedMap>;
  list(options?: ListOptions): AsyncGenerator<Entry<Value>, void>;
  drop(options?: DropOptions): Promise<number>;
  follow(options?: FollowOptions): AsyncGenerator<ChangeBatch<Value>, void>;
  declareGroups(separator: Data, options?: { timeoutMs?: number }): Promise<void>;
  scan(options?: ScanOptions): AsyncGenerator<Entry<Value>, void>;
}

/** Connects when it is first used. An idle client does not keep the process alive. */
export class Client {
  /** `nodes` are some nodes of the cluster, as a list or as 'host:port,host:port'. Default: SHOAL_NODES. */
  constructor(nodes?: string | readonly string[] | null, options?: ClientOptions);
  /** Takes 'shoal://token@host1,host2:7401?timeout_ms=500'. The options win over the URL. */
  static fromUrl(url: string | URL, options?: ClientOptions): Client;
  /** Undefined until a node has told it. */
  readonly clusterId: string | undefined;
  /** The region in use; undefined until it is known. */
  readonly region: string | undefined;
  readonly registers: Registers;
  /** Reads all values of a key. */
  get(bucket: Data, key: Data, options?: GetOptions): Promise<Read>;
  /** Replaces what `context` covers, with `overwrite` what is there now, and otherwise nothing. */
  put(bucket: Data, key: Data, value: Data, options?: PutOptions): Promise<Written>;
  /** Removes what `context` covers, or without one what is there now. */
  delete(bucket: Data, key: Data, options?: DeleteOptions): Promise<Written>;
  /**
   * Reads any number of keys, each with its own quorum. If some fail, it throws the error of the first,
   * whose `results` has the result or the error of each key.
   */
  getMany(bucket: Data, keys: Iterable<Data>, options?: GetManyOptions): Promise<Read[]>;
  /** It is not atomic, and fails like `getMany`. With `overwrite` or `lww`, the last row of a key wins. */
  putMany(bucket: Data, entries: Puts, options?: PutManyOptions): Promise<Written[]>;
  /** It is not atomic, and fails like `getMany`. */
  deleteMany(bucket: Data, keys: Deletes, options?: WriteOptions): Promise<Written[]>;
  /**
   * Replaces the key's values with merge(values). If another client wrote meanwhile, `merge` is
   * called again and sees its own earlier result among the values.
   */
  update(bucket: Data, key: Data, merge: (values: Buffer[]) => Data | Promise<Data>,
    options?: UpdateOptions): Promise<Written>;
  /** Reads a counter, a set, a map, or the values of a plain key. An empty set or map is absent. */
  read(bucket: Data, key: Data, options?: TypedReadOptions): Promise<Typed>;
  /** Yields the key's values now, and again after each change. It outlasts temporary errors. */
  watch(bucket: Data, key: Data, options?: WatchOptions): AsyncGenerator<Read, void>;
  /** The same for a counter, a set or a map: it yields what `read` returns. */
  watchTyped(bucket: Data, key: Data, options?: WatchOptions): AsyncGenerator<Typed, void>;
  /**
   * Adds `amount`, by default 1, to a counter. Returns its value, which may lack concurrent increments:
   * a BigInt if `amount` is one, and from 2^53 on. After an error with `mayApply` it may have counted.
   */
  add(bucket: Data, key: Data, amount: bigint, options?: AddOptions): Promise<bigint>;
  add(bucket: Data, key: Data, amount?: number | bigint, options?: AddOptions): Promise<number | bigint>;
  /** Removes and adds elements in one step, and returns the size of the set. */
  changeSet(bucket: Data, key: Data, change: SetChange, options?: Omit<ChangeOptions, 'remove'>): Promise<number>;
  /** Removes fields, sets values and adds to counters in one step. */
  changeMap(bucket: Data, key: Data, change: MapChange, options?: Omit<ChangeOptions, 'remove'>): Promise<ChangedMap>;
  /** Yields the keys of a bucket, or with `null` of all buckets, unsorted. */
  list(bucket: Data | null, options?: ListOptions): AsyncGenerator<Entry, void>;
  /** Deletes the keys of a bucket, but not its registers. Returns their number, which is too low if a node failed. */
  drop(bucket: Data, options?: DropOptions): Promise<number>;
  /** Yields all keys with the prefix, and then their changes, in batches. */
  follow(bucket: Data, options?: FollowOptions): AsyncGenerator<ChangeBatch, void>;
  /**
   * Keeps the keys that are equal up to the separator on the same nodes. The bucket must be empty, or have these
   * groups already. It cannot be undone, and needs a token for `operate` or `admin`.
   */
  declareGroups(bucket: Data, separator: Data, options?: { timeoutMs?: number }): Promise<void>;
  /** Yields keys of a bucket in byte order. */
  scan(bucket: Data, options?: ScanOptions): AsyncGenerator<Entry, void>;
  /** The cluster's Unix time, by which values expire. Until a node has told it: this machine's. */
  unixMs(): number;
  /** Resolves if a node of the cluster answers, and rejects otherwise. */
  ping(options?: { timeoutMs?: number }): Promise<true>;
  /** A handle for one bucket, with default options and with values that `codec` converts. */
  bucket<Value = any>(name: Data, options: BucketOptions & { codec: Codec<Value> | JSON }): Bucket<Value>;
  bucket(name: Data, options?: BucketOptions): Bucket<Buffer, Data>;
  /** Waits until it holds the lock, which is the register with this name. */
  lock(bucket: Data, key: Data, options?: LockOptions): Promise<Lock>;
  /**
   * Requests that are under way fail with the code 'closed'. If a lock is being taken or freed, it first waits briefly
   * for that, so await it before `process.exit()`. It never rejects.
   */
  close(): Promise<void>;
}

export class ShoalError extends Error {
  constructor(code: string, message: string, details?: Record<string, unknown>);
  readonly code: string;
  /** If false, the request has changed nothing and never will. */
  readonly mayApply: boolean;
  /** The bucket of the request that has failed, if it was for one key. */
  readonly bucket?: string;
  /** Its key. It is not enumerable, so that a logged error does not show it. */
  readonly key?: Buffer;
  /** Of a call for many keys: the result or the error of each. */
  readonly results?: (Read<unknown> | Written<unknown> | ShoalError)[];
  readonly details: Record<string, unknown>;
  /** The region that has caused the failure, if one has. */
  readonly region: string | undefined;
}

/** The request is wrong; the message says how. */
export class BadRequest extends ShoalError {}
/** The condition of a register's write did not hold, and nothing was changed. */
export class Conflict extends ShoalError {
  /** The register's present version; 0 if it is absent. */
  readonly version: number;
}
/** The cluster's key was replaced since the context was read: get again. */
export class ContextExpired extends ShoalError {}
/** No owner of the key has room on its disk or in its memory. */
export class Full extends ShoalError {}
/** The lock has ended before its release, and may have another holder. */
export class LockLost extends ShoalError {}
/** Try again after details.retry_after_ms. */
export class Overloaded extends ShoalError {}
/** No answer came in time. */
export class Timeout extends ShoalError {}
/** The value passes a limit, or all values of the key together do. */
export class TooLarge extends ShoalError {}
/** Merge the key's values with `update`. */
export class TooManySiblings extends ShoalError {}
/** The token is missing, unknown, or does not allow this. */
export class Unauthorized extends ShoalError {}
/** Too few nodes can be reached or can serve. */
export class Unavailable extends ShoalError {}
/** The key, or a field of the map, has another type. */
export class WrongType extends ShoalError {}
