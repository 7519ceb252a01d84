// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />

/** A string is stored as UTF-8. */
export type Data = string | Uint8Array;
export type Quorum = number | 'one' | 'quorum' | 'all';

export interface ClientOptions {
  token?: string;
  /** Accept only this cluster. Default: that of the first node that answers. */
  clusterId?: string;
  /** For each request. Default: 5000. */
  timeoutMs?: number;
}

export interface ReadOptions {
  n?: number;
  r?: Quorum;
  pr?: Quorum;
  sloppy?: boolean;
  lww?: boolean;
  timeoutMs?: number;
}

export interface WriteOptions extends ReadOptions {
  w?: Quorum;
  pw?: Quorum;
  dw?: Quorum;
}

export interface GetOptions extends ReadOptions {
  /** Answer nothing older than this. */
  context?: Uint8Array;
  notfoundOk?: boolean;
}

export interface UpdateOptions extends WriteOptions {
  ttlMs?: number;
}

export interface PutOptions extends UpdateOptions {
  context?: Uint8Array;
  overwrite?: boolean;
}

export interface DeleteOptions extends WriteOptions {
  context?: Uint8Array;
}

export interface ListOptions {
  prefix?: Data;
  /** Fetch the values too. */
  values?: boolean;
  r?: Quorum;
  /** Keys in a page. Default and maximum: 1000. */
  limit?: number;
  /** For each page. */
  timeoutMs?: number;
}

export interface Entry {
  bucket: Buffer;
  key: Buffer;
  /** Empty without the option `values`. */
  values: Buffer[];
}

export interface Read {
  /** None if the key was not found, several if they are siblings. */
  values: Buffer[];
  /** A put or delete with it replaces exactly these values. */
  context: Buffer;
}

export interface Written {
  /** The number of values that the key has now. */
  siblings: number;
  /** After a put, empty if the key has values that this writer has not read. */
  context: Buffer;
}

/** Connects when it is first used. An idle client does not keep the process alive. */
export class Client {
  /** `nodes` are some nodes of the cluster, as a list or as 'host:port,host:port'. */
  constructor(nodes: string | readonly string[], options?: ClientOptions);
  /** Undefined until a node has told it. */
  readonly clusterId: string | undefined;
  /** Reads all values of a key. */
  get(bucket: Data, key: Data, options?: GetOptions): Promise<Read>;
  /** Replaces what `context` covers, with `overwrite` what is there now, and otherwise nothing. */
  put(bucket: Data, key: Data, value: Data, options?: PutOptions): Promise<Written>;
  /** Removes what `context` covers, or without one what is there now. */
  delete(bucket: Data, key: Data, options?: DeleteOptions): Promise<Written>;
  /**
   * Replaces the key's values with merge(values). If another client wrote meanwhile, `merge` is
   * called again and sees its own earlier result among the values.
   */
  update(bucket: Data, key: Data, merge: (values: Buffer[]) => Data | Promise<Data>,
    options?: UpdateOptions): Promise<Written>;
  /** Yields the keys of a bucket, or with `null` of all buckets, unsorted. */
  list(bucket: Data | null, options?: ListOptions): AsyncGenerator<Entry, void>;
  /** Requests that are under way fail with the code 'closed'. */
  close(): void;
}

export class ShoalError extends Error {
  constructor(code: string, message: string, details?: Record<string, unknown>);
  readonly code: string;
  /** If false, the request has changed nothing and never will. */
  readonly mayApply: boolean;
  readonly details: Record<string, unknown>;
}

/** The request is wrong; the message says how. */
export class BadRequest extends ShoalError {}
/** The cluster's key was replaced since the context was read: get again. */
export class ContextExpired extends ShoalError {}
/** No owner of the key has room on its disk or in its memory. */
export class Full extends ShoalError {}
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
