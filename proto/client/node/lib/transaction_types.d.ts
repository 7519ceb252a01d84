// SPDX-License-Identifier: Apache-2.0
// The ops and other arguments of transactions. index.d.ts exports them.
import type {
  BucketRegisters, Client, Conflict, Data, RegisterAddOptions, RegisterPutOptions, RepeatOptions, TimeoutOptions,
} from '../index.js';

/** The timeout of a commit, and how to repeat it: with the same ops and the same `requestId`, which implies `retry`. */
export type CommitOptions = TimeoutOptions & RepeatOptions;
/** The condition of `op.check`, which needs exactly one. */
export type OpCheckOptions = Pick<RegisterPutOptions, 'ifMatch' | 'ifAbsent' | 'ifExists'> & {
  /**
   * Says that many commits share this register, which then decides the commit and is not locked. Without this option, the
   * client takes the only `add` of a usual order for that register. It needs nodes of Shoal 1.0.
   */
  hot?: boolean;
};
/** The condition and expiry of `op.put`. */
export type OpPutOptions = OpCheckOptions & Pick<RegisterPutOptions, 'ttlMs' | 'keepTtl'>;
/** The bounds, condition and expiry of `op.add`. */
export type OpAddOptions = OpCheckOptions & Pick<RegisterAddOptions, 'min' | 'max' | 'ttlMs'>;
/** The condition of `op.delete`. */
export type OpDeleteOptions = Omit<OpCheckOptions, 'ifAbsent'>;

/** A bucket in a transaction: its name, or the `registers` of a handle, whose codec and expiry then apply. */
export type RegisterBucket = Data | BucketRegisters<any, any>;
/** The bucket and key of a register in a snapshot. */
export type RegisterName = readonly [RegisterBucket, Data];
/** The values that a snapshot reads from this bucket. */
export type RegisterValue<Bucket> = Bucket extends BucketRegisters<infer Value, any> ? Value : Buffer;
/** The values that an op may store in this bucket. */
export type RegisterInput<Bucket> = Bucket extends BucketRegisters<any, infer Input> ? Input : Data;

/** One part of a commit, as the functions of {@link op} return it. You may use it in several commits. */
declare class Op {
  /** Only {@link op} makes one. */
  private constructor();
  /** Keeps other objects with a bucket and a key from passing as ops. */
  private readonly item: unknown;
  /** The bucket of its register. */
  readonly bucket: Buffer;
  /** The key of its register. */
  readonly key: Buffer;
}
export type { Op };

/**
 * Makes the ops of {@link Client.commit} and {@link Client.transact}: `put`, `add`, `delete` and `check`. An op only
 * describes a change or a condition, and does nothing until you commit it.
 *
 * An op takes at most one condition. A condition or bound that is undefined or null is a TypeError, because the op
 * would otherwise go ahead without it.
 */
export const op: {
  /**
   * Replaces a register's value. The value is encoded now, so later changes of the object do not count. It expires only
   * with `ttlMs`, `keepTtl` or the expiry of a handle.
   */
  put<In extends RegisterBucket>(bucket: In, key: Data, value: RegisterInput<In>, options?: OpPutOptions): Op;
  /** Adds 1 to a register that holds decimal digits. */
  add(bucket: RegisterBucket, key: Data): Op;
  /**
   * Adds to a register that holds decimal digits. A sum below `min` or above `max` is a {@link Conflict}.
   * It needs no read, so on a busy register it succeeds where a put with `ifMatch` would have to try again.
   */
  add(bucket: RegisterBucket, key: Data, amount: number | bigint, options?: OpAddOptions): Op;
  /** Removes a register's value. Without a condition, it also succeeds if there is none. */
  delete(bucket: RegisterBucket, key: Data, options?: OpDeleteOptions): Op;
  /**
   * Makes the commit depend on a register that it does not change. A lock's token does not suit `ifMatch`, because each
   * renewal raises the version. {@link Client.transact} shows how to commit only while you hold a lock.
   */
  check(bucket: RegisterBucket, key: Data, options: OpCheckOptions): Op;
};
