// SPDX-License-Identifier: Apache-2.0
// The arguments and options of the calls in index.d.ts, which exports them.
import type { MISSING, Report, ShoalError } from '../index.js';

/** A bucket, key or value. A string is stored as UTF-8. */
export type Data = string | Uint8Array;
/** A word in lower or upper case. */
type Word<Lower extends string> = Lower | Uppercase<Lower>;
/**
 * A consistency level: how many of a key's owners, the nodes that keep its replicas, must take part in a request.
 * 'quorum' is a majority. With 'any', a fallback that stands in for an owner will do. 'local_one', 'local_quorum' and
 * 'each_quorum' are for clusters with several regions. 'sloppy_quorum' needs as many nodes as a majority, but only one
 * owner among them.
 */
export type Consistency =
  Word<'any' | 'one' | 'two' | 'three' | 'quorum' | 'all' | 'local_one' | 'local_quorum' | 'each_quorum' | 'sloppy_quorum'>;
/** A number of replicas, for options such as `pw` and `dw`. The word 'quorum' means a majority. */
export type Quorum = number | `${number}` | Word<'one' | 'quorum' | 'all'>;
/** A quorum in the client's region. 'local_one' and 'local_quorum' mean the same as 'one' and 'quorum'. */
export type LocalQuorum = Quorum | Word<'local_one' | 'local_quorum'>;
/** A value of `r` or `w`. 'global_quorum' waits for a quorum in most regions, and 'each_quorum' in all. */
export type RegionQuorum = LocalQuorum | Word<'global_quorum' | 'each_quorum'>;

/** Receives the client's messages about nodes. `console` is one. */
export interface Logger {
  /** Is called when a node fails, is unfit or is slow. */
  warn(message: string): void;
  /** Is called when such a node is back. */
  info(message: string): void;
}

/** How a client connects, and the defaults of its calls. */
export interface ClientOptions {
  /** The secret for a cluster that requires one. Default: from the file that SHOAL_TOKEN_FILE names. */
  token?: string;
  /** Accept only this cluster. Default: that of the first node that answers. */
  clusterId?: string;
  /** The timeout of calls that name none, from 1 to 60000. Default: 5000. */
  timeoutMs?: number;
  /** Is called after each request, and for each key of a batch. Use it for metrics and traces. */
  onRequest?: (report: Report) => unknown;
  /** Is told when a node fails, is unfit or is slow, and when it is back. */
  logger?: Logger;
  /** Use TLS for all nodes. So do a node named shoals://HOST:PORT and each of the next four options. */
  tls?: boolean;
  /** The path of a PEM file with the authorities to trust. Default: SHOAL_CA_FILE, or those of Node.js. */
  caFile?: string;
  /** The path of a PEM file, for nodes that ask for a client certificate. Default: SHOAL_CERTIFICATE_FILE. */
  certificateFile?: string;
  /** The path of that certificate's private key. Default: SHOAL_KEY_FILE, or the certificate's file. */
  keyFile?: string;
  /** Verify this name for all nodes, not their hosts. Default: SHOAL_SERVER_NAME. */
  serverName?: string;
  /** Use only this region. Default: SHOAL_CLIENT_REGION, or that of the first listed node that answers. */
  region?: string;
  /** Regions to use, in this order, while no node of that one answers. Default: SHOAL_FAILOVER, or none. */
  failover?: string | readonly string[];
  /** Prefer the owners in this zone. Default: SHOAL_CLIENT_ZONE, or none. */
  zone?: string;
  /** The level of calls that have no other. Default: SHOAL_CLIENT_CONSISTENCY, or else the nodes' settings decide. */
  consistency?: Consistency;
}

/** The level, quorums and timeout of a read. A bucket's settings can change the defaults. */
export interface ReadOptions {
  /**
   * How many of the key's owners must take part, such as 'one', 'quorum' (a majority) or 'all'. The default is
   * 'local_quorum', at which a read sees the acknowledged writes of its region. 'sloppy_quorum' counts fallbacks too, so
   * it works without a majority of the owners, but **a read may then miss a write.** A call cannot name a level together
   * with `n`, `r`, `pr`, `w` or `pw`, which each change one part of the level that would otherwise apply.
   */
  consistency?: Consistency;
  /** The number of replicas from which quorums are computed. A write still goes to all. Default: all owners. */
  n?: number | `${number}`;
  /** How many nodes must answer a read, fallbacks included. A write takes it only if it reads first. Default: 'quorum'. */
  r?: RegionQuorum;
  /** How many of the nodes that answer a read must be owners of the key. Default: 'quorum', or `r` if that is less. */
  pr?: Quorum;
  /**
   * Whether other nodes, called fallbacks, may stand in for owners that are down, as far as the level counts them.
   * Default: true. For a sloppy quorum, use `consistency: 'sloppy_quorum'`.
   */
  sloppy?: boolean;
  /** Last write wins: the latest timestamp decides, so one of two concurrent writes is lost. Pass it to gets too. */
  lww?: boolean;
  /** List in the result's `explain` what each node has replied. */
  explain?: boolean;
  /** How long the call may take, from 1 to 60000. Default: the client's. */
  timeoutMs?: number;
}

/** The level, quorums and durability of a write. */
export interface WriteOptions extends ReadOptions {
  /** How many nodes must store the write, fallbacks included. Default: 'quorum'. */
  w?: RegionQuorum;
  /** How many of the nodes that store the write must be owners of the key. Default: 'quorum', or `w` if that is less. */
  pw?: Quorum;
  /**
   * How many nodes must at least sync the write to disk. It can go with a level. With the default of 1, as with any higher
   * number, every copy that the write waits for is synced. With 0 it waits for no sync, so a power cut can lose it.
   */
  dw?: Quorum;
  /** Return the key's `values` after the write. */
  returnBody?: boolean;
}

/** How fresh a get must be, and what it returns. */
export interface GetOptions extends ReadOptions {
  /** Return nothing older than the read or write that gave this context. */
  context?: Uint8Array;
  /** Accept "not found" from any `r` nodes. By default, `r` owners must say so. */
  notfoundOk?: boolean;
  /** Return the `sizes` of the values instead of the values. */
  head?: boolean;
}

/** The level, quorums and expiry of a write. */
export interface UpdateOptions extends WriteOptions {
  /** The value expires after this time to live; 0 means never. It does not inherit the expiry of one that it replaces. */
  ttlMs?: number;
  /** The new value expires when the last of the old ones would have. `ttlMs` then counts only for a missing key. */
  keepTtl?: boolean;
}

/** What lets you retry a write safely, for longer than the client does by itself. */
export interface RepeatOptions {
  /** Names the write for a retry: 16 bytes or a UUID, which should begin with the time, as a UUIDv7 does. */
  requestId?: Uint8Array | string;
  /** The write may have been done under this `requestId` already. */
  retry?: boolean;
}

/** What a put replaces, and its level and expiry. */
export interface PutOptions extends Omit<UpdateOptions, 'keepTtl'>, RepeatOptions {
  /** Replace the values of the get or put that gave this context. An empty or read-only context covers none. */
  context?: Uint8Array;
  /**
   * Read the key first, and replace what is found. If that read fails, so does the put. Without `lww`, the overwrites
   * and deletes of one key through one client take effect in the order of the calls. One that waits for its turn may be
   * left out for a later one of its kind, and then succeeds with a read-only context.
   */
  overwrite?: boolean;
}

/** What a delete removes, and its level. */
export interface DeleteOptions extends WriteOptions, RepeatOptions {
  /** Remove only what the read that gave this context saw. If the property is there, it must not be undefined. */
  context?: Uint8Array;
}

/** The options of a get that can apply to many keys. Each thousand keys has its own timeout. */
export type GetManyOptions = Omit<GetOptions, 'context'>;
/** The options of a put that can apply to many keys. An entry with a context ignores `overwrite`. */
export type PutManyOptions = Omit<PutOptions, 'context' | keyof RepeatOptions>;
/** Key, value, and perhaps a context. A Map is such entries. */
export type Puts<Input = Data> = Iterable<readonly [Data, Input, (Uint8Array | undefined)?]>;
/** Keys, perhaps with a context. */
export type Deletes = Iterable<Data | readonly [Data, Uint8Array]>;

/** The defaults of a handle. Each goes to the calls that can use it, and a call's own options win. */
export interface BucketOptions extends Omit<UpdateOptions, 'keepTtl'> {
  /** A counter, set or map expires this long after its last change. */
  keyTtlMs?: number;
  /** Reads accept "not found" from fallbacks too. See {@link GetOptions.notfoundOk}. */
  notfoundOk?: boolean;
  /** Puts without a context replace what is there. See {@link PutOptions.overwrite}. */
  overwrite?: boolean;
}

/** Converts a handle's values, also those of registers and of a map's fields, but not keys, elements or counters. */
export interface Codec<Value> {
  /** Returns the bytes or the text to store for a value. */
  encode(value: Value): Data;
  /** Returns the value that the stored bytes stand for. */
  decode(bytes: Buffer): Value;
}

/** Which keys a drop deletes, and at which level. To drop all keys, leave `prefix` out; an empty one is refused. */
export interface DropOptions extends Omit<ListOptions, 'values' | 'returnBody' | 'limit'> {
  /** How many nodes must store each delete. See {@link WriteOptions.w}. */
  w?: RegionQuorum;
  /** How many owners must store each delete. See {@link WriteOptions.pw}. */
  pw?: Quorum;
  /** How many nodes must sync each delete to disk. See {@link WriteOptions.dw}. */
  dw?: Quorum;
}

/** Which keys a listing yields, and how it fetches its pages. */
export interface ListOptions {
  /** Only the keys that begin with this. */
  prefix?: Data;
  /** Fetch the values too. Without it, entries have none, although their keys exist. */
  values?: boolean;
  /** The protocol's name for `values`. */
  returnBody?: boolean;
  /** How many owners must take part for each key. See {@link ReadOptions.consistency}. */
  consistency?: Consistency;
  /** How many owners must answer for each key, in place of a level. Default: 'quorum'. */
  r?: LocalQuorum;
  /** The keys in one page, and not a total. Default and maximum: 1000. */
  limit?: number;
  /** How long each page may take. Default: the client's timeout. */
  timeoutMs?: number;
}

/** The range and direction of a scan. */
export interface ScanOptions extends Omit<ListOptions, 'returnBody'> {
  /** Only keys above this, also with `reverse`. It is a whole key, including the prefix. */
  after?: Data;
  /** Only keys below this. */
  before?: Data;
  /** The highest key first. */
  reverse?: boolean;
  /** The most keys to yield in all. Default: no limit. */
  limit?: number;
}

/**
 * With `where` or `orderBy`, a scan is a query of a secondary index, and takes no `prefix`, `after` or `before`. Apart from
 * `cursor`, a query's options must not be undefined or null if they are there, so that a missing variable cannot widen it.
 */
export interface QueryOptions extends ScanOptions {
  /**
   * The value that each of these fields must have. Types never convert, so 3 is not '3'. An array matches by one of its
   * elements. {@link MISSING} asks for a null or missing field, and other symbols are refused. From 2^53 on, an integer of
   * up to 64 bits must be a BigInt.
   */
  where?: Readonly<Record<string, string | number | bigint | boolean | symbol>>;
  /** Sort by this field, and then by key. */
  orderBy?: string;
  /** The lowest value of the field of `orderBy`. */
  atLeast?: string | number | bigint;
  /** The field of `orderBy` must be higher than this. */
  above?: string | number | bigint;
  /** The highest value of the field of `orderBy`. */
  atMost?: string | number | bigint;
  /** The field of `orderBy` must be lower than this. */
  below?: string | number | bigint;
  /** The field of `orderBy` must be a string with this beginning. */
  startsWith?: string;
  /**
   * Go on after the entry that had this cursor, in the same query. It is a string; undefined, null or '' gives the first
   * page. Its type is `any` because a follower's cursor is bytes, and a program may give the same options to both calls.
   */
  cursor?: any;
}

/** Which keys a follower reports, where it begins, and when it ends. */
export interface FollowOptions extends RegisterWatchOptions {
  /**
   * Follow the bucket's registers instead of its plain keys. Each change is then as current as a get, so it never shows
   * a write that has failed to take effect, or a `version` that goes back. An expiry comes as a delete. It excludes
   * `consistency`.
   */
  registers?: boolean;
  /** A follower always reads from a majority of the owners, so a level that needs more is refused. */
  consistency?: Consistency;
  /** Only the keys that begin with this. */
  prefix?: Data;
  /** Go on after the batch that had this cursor. It needs `known` or `fromNow`. */
  cursor?: Uint8Array | null;
  /** Returns the keys that you have. It is called when the nodes cannot tell what has changed. */
  known?: () => Iterable<Data> | AsyncIterable<Data> | Promise<Iterable<Data>>;
  /** Yields only the changes, and not the keys that exist. A batch with `reset` says that some may be missing. */
  fromNow?: boolean;
  /** With false, fetch only the names of the keys. Default: true. */
  values?: boolean;
  /** The most keys that one request fetches. */
  limit?: number;
}

/** A single string or Uint8Array is one name. */
export type Names = Data | Iterable<Data>;
/** Contents by the name of their field, as an object or a Map. */
export type Fields<Content> = Readonly<Record<string, Content>> | ReadonlyMap<Data, Content>;

/** The level and quorums for reading a counter, set or map. */
export type TypedReadOptions = Omit<GetOptions, 'lww' | 'head'>;

/** The level and expiry of a change to a counter, set or map. */
export interface AddOptions extends Pick<WriteOptions, 'consistency' | 'n' | 'w' | 'pw' | 'dw' | 'sloppy' | 'timeoutMs'> {
  /** Elements and values expire after it; increments at its next multiple in Unix time. */
  ttlMs?: number;
  /** Unix time, in place of `ttlMs`; 0 means never. */
  expiresMs?: number;
  /** The whole key expires so long after its last change; with 0 it no longer does. */
  keyTtlMs?: number;
}

/** What a change removes from a set or map, and its level and expiry. */
export interface ChangeOptions extends AddOptions, RepeatOptions, Pick<ReadOptions, 'r' | 'pr'> {
  /** The elements or fields to take out, before anything is added. An add wins over a concurrent remove. */
  remove?: Names;
  /** Remove only what the `read` that gave this context saw. Without it, a remove reads the key first. */
  context?: Uint8Array;
}

/** The elements that `changeSet` removes and adds. */
export interface SetChange extends ChangeOptions {
  /** The elements to insert. A single string or Uint8Array is one element. */
  add?: Names;
}

/** The fields that `changeMap` removes, sets and adds to. */
export interface MapChange<Input = Data> extends ChangeOptions {
  /** The new values, by field. Of two concurrent values, the later one is shown. */
  set?: Fields<Input>;
  /** Increments of counters. They exclude `retry`. */
  add?: Fields<number | bigint>;
}

/** What every call for registers takes. */
export interface TimeoutOptions {
  /** How long the call may take, from 1 to 60000. Default: the client's. */
  timeoutMs?: number;
}

/** When a watch ends, and who hears of an outage. */
export interface RegisterWatchOptions extends TimeoutOptions {
  /** The iterator ends when nothing has changed for this long. Default: never. */
  waitMs?: number;
  /** Ends the waiting: the iterator throws the signal's reason. */
  signal?: AbortSignal;
  /** Gets the error when the watch is cut off and keeps trying, and null when it works again. */
  onOutage?: (error: ShoalError | null) => unknown;
}

/** The level of a watch's reads, and when it ends. */
export type WatchOptions = Omit<GetOptions, 'context' | 'head'> & RegisterWatchOptions;

/** A write takes at most one condition. If that does not hold, the write rejects with a Conflict. */
export interface RegisterWriteOptions extends TimeoutOptions, RepeatOptions {
  /** Write only if the register has a value. */
  ifExists?: boolean;
  /** Compare-and-swap: write only if the register has this version; 0 means that it is absent. */
  ifMatch?: number;
}

/** The condition and expiry of a register's new value. A write takes at most one condition. */
export interface RegisterPutOptions extends RegisterWriteOptions {
  /** Write only if the register has no value. */
  ifAbsent?: boolean;
  /** The value expires after this time to live. By default it never does, even if the old one did. */
  ttlMs?: number;
  /** The new version exceeds this one. */
  afterVersion?: number;
  /** The new value expires when the old one would have. */
  keepTtl?: boolean;
}

/** A register's new expiry, and the condition for it. */
export interface RegisterTouchOptions extends RegisterWriteOptions {
  /** The register expires this long from now; 0 means never. */
  ttlMs: number;
}

/** The bounds of a sum, and its condition and expiry. */
export interface RegisterAddOptions extends RegisterWriteOptions {
  /** Add only if the register has no value yet. */
  ifAbsent?: boolean;
  /** The register's time to live. It counts only if this add creates the register. */
  ttlMs?: number;
  /** A sum below this is a Conflict. */
  min?: number | bigint;
  /** A sum above this is a Conflict. */
  max?: number | bigint;
}

/** The expiry of what `modify` or `transact` stores, and how long it may try. */
export interface RegisterModifyOptions {
  /** The new value expires after this time to live; 0 means never. */
  ttlMs?: number;
  /** The new value expires when the old one would have. `ttlMs` then counts only for an absent register. */
  keepTtl?: boolean;
  /** For all rounds together. */
  timeoutMs?: number;
}

/** The expiry of all entries, and the condition for those without a version. */
export type RegisterPutManyOptions = Pick<RegisterPutOptions, 'ifAbsent' | 'ifExists' | 'ttlMs' | 'timeoutMs'>;
/** The condition for keys that come without a version. */
export type RegisterDeleteManyOptions = Pick<RegisterWriteOptions, 'ifExists' | 'timeoutMs'>;
/** Key, value, and perhaps a version, which is that key's `ifMatch`. A Map is such entries. */
export type RegisterPuts<Input = Data> = Iterable<readonly [Data, Input] | readonly [Data, Input, number]>;
/** Keys, perhaps with a version, which is that key's `ifMatch`. */
export type RegisterDeletes = Iterable<Data | readonly [Data, number]>;
/** Which registers a listing yields. The level of a client or a handle does not apply. */
export type RegisterListOptions = Omit<ListOptions, 'returnBody'>;
/** Which registers a drop deletes. To drop all of the bucket, leave `prefix` out; an empty or undefined one is refused. */
export type RegisterDropOptions = Omit<RegisterListOptions, 'values' | 'limit' | 'consistency' | 'r'>;

/** Gets null for an absent register, and returns null to delete. */
export type Change<Value, Input> = (value: Value | null) => Input | null | Promise<Input | null>;

/** How long a lock lasts, and how long to wait for it. */
export interface LockOptions {
  /** The lock ends this long after its last renewal. Default: 10000; at least 100. */
  ttlMs?: number;
  /** Reject with a Conflict after waiting this long; 0 tries once. Default: no limit. */
  waitMs?: number;
  /** The register's value is this and random characters. Default: host name and process id. */
  holder?: string;
  /** Ends the waiting. */
  signal?: AbortSignal;
  /** The timeout of each single request. Default: the client's. */
  timeoutMs?: number;
}

/** Where sessions are kept, and for how long. */
export interface SessionStoreOptions {
  /** Its registers must all be sessions. Default: 'sessions'. */
  bucket?: Data;
  /** For sessions whose cookie has no expiry. Default: one day. */
  ttlMs?: number;
}

/** Gets the error, or null and the result, as is usual in Node.js. */
type Callback<Result> = (error: any, result?: Result) => void;
