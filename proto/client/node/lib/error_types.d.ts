// SPDX-License-Identifier: Apache-2.0
// The errors of the calls in index.d.ts, which exports them.
import type { Op, Read, Written } from '../index.js';

/** A request has failed. Test for a subclass, or look at `code`; the `message` may change between releases. */
export class ShoalError extends Error {
  /** Makes an error like those of the client, for example for a mock in your tests. */
  constructor(code: string, message: string, details?: Record<string, unknown>);
  /** A word for programs, such as 'timeout', or 'closed' if the client was closed. */
  readonly code: string;
  /** If true, the write may have taken effect, or may still do so. If false, it has changed nothing and never will. */
  readonly mayApply: boolean;
  /** The bucket of the request that has failed, if it was for one key. */
  readonly bucket?: string;
  /** Its key. It is not enumerable, so that a logged error does not show it. */
  readonly key?: Buffer;
  /** Of a call for many keys: the result or the error of each. */
  readonly results?: (Read<unknown> | Written<unknown> | ShoalError)[];
  /** Further facts, such as how many nodes were `needed` and how many the request `got`. */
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
  /** After `commit` or `transact`, the place in your array of the first op that has failed. */
  readonly index?: number;
  /** That op. It is not enumerable, so that a logged error does not show its key. */
  readonly op?: Op;
}
/** The context can no longer be used, for example because the cluster's key was replaced. Read the key again. */
export class ContextExpired extends ShoalError {}
/** No owner of the key has room on its disk or in its memory. */
export class Full extends ShoalError {}
/** The lock has ended before its release, and may have another holder. */
export class LockLost extends ShoalError {}
/** A node is too busy, or the token has used up its rate. Retry after a pause, of `details.retry_after_ms` if given. */
export class Overloaded extends ShoalError {}
/** Too few nodes have answered within `timeoutMs`. Check `mayApply` before you retry a write. */
export class Timeout extends ShoalError {}
/** The value passes a limit, or all values of the key together do. */
export class TooLarge extends ShoalError {}
/** The put would give the key more concurrent values than the nodes allow. Merge them with `update`. */
export class TooManySiblings extends ShoalError {}
/** The token is missing, unknown, or does not allow this. */
export class Unauthorized extends ShoalError {}
/** Too few nodes can be reached or can serve. Retry later, or at a weaker level. After a write, check `mayApply` first. */
export class Unavailable extends ShoalError {}
/** The key, or a field of the map, has another type. */
export class WrongType extends ShoalError {}
