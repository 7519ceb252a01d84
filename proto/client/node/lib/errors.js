// SPDX-License-Identifier: Apache-2.0
// The errors of requests; error_types.d.ts describes them.

export class ShoalError extends Error {
  /** @param {string} code @param {string} message @param {Record<string, unknown>} [details] */
  constructor(code, message, details) {
    super(message);
    this.name = new.target.name;
    this.code = code;
    this.mayApply = false;
    this.details = details ?? {};
  }

  get region() {
    return /** @type {string | undefined} */ (this.details.region);
  }
}

export class BadRequest extends ShoalError {}
export class Conflict extends ShoalError {
  version = Number(this.details.version ?? 0);
}
export class ContextExpired extends ShoalError {}
export class Full extends ShoalError {}
export class LockLost extends ShoalError {}
export class Overloaded extends ShoalError {}
export class Timeout extends ShoalError {}
export class TooLarge extends ShoalError {}
export class TooManySiblings extends ShoalError {}
export class Unauthorized extends ShoalError {}
export class Unavailable extends ShoalError {}
export class WrongType extends ShoalError {}

const CLASSES = new Map(Object.entries({
  bad_request: BadRequest, context_expired: ContextExpired, disk_full: Full, memory_full: Full,
  overloaded: Overloaded, timeout: Timeout, too_large: TooLarge,
  too_many_siblings: TooManySiblings, unauthorized: Unauthorized, unavailable: Unavailable,
  unreachable: Unavailable, incomplete: Unavailable, stale: Unavailable, not_ready: Unavailable,
  refused: Unavailable, disk_failed: Unavailable, unknown: Unavailable, conflict: Conflict,
  lock_lost: LockLost, wrong_type: WrongType,
}));

/** @param {string} code @param {string} message @param {Record<string, unknown>} [details] */
export function errorOf(code, message, details) {
  if (details?.reason === 'no_index') { // The node writes the declaration as for Python.
    message = message.replace(/declare_index\(('(?:\\.|[^'\\])*'), (.*')\)/, 'declareIndex($1, [$2])');
  }
  return new (CLASSES.get(code) ?? ShoalError)(code, message, details);
}

/**
 * Arguments are checked beforehand, so any other error comes from reading a malformed answer.
 * @param {unknown} cause
 * @returns {ShoalError}
 */
export function asShoalError(cause) {
  if (cause instanceof ShoalError) return cause;
  return Object.assign(errorOf('malformed', 'the answer is not what the protocol says'), { cause });
}

/** Several requests may share an error, but each has its own `mayApply`. @param {ShoalError} error @param {boolean} mayApply */
export function copyOf(error, mayApply) {
  return Object.assign(errorOf(error.code, error.message, error.details), error, { mayApply });
}

/**
 * Rejects with a copy of the error whose stack names the functions that await the request. The
 * original was made in a callback of a socket or a timer, and several requests may share it. V8 finds
 * the callers by following the chain of promises, so a request that succeeds pays nothing for this.
 * @param {ShoalError} error @param {boolean} mayApply @param {Buffer[]?} names bucket and key
 * @returns {Promise<never>}
 */
export async function failInCaller(error, mayApply, names) {
  // The promise of this function becomes a link of that chain only after the first of these steps.
  await null;
  await null;
  const copy = copyOf(error, mayApply);
  Error.captureStackTrace(copy, failInCaller);
  throw names ? withNames(copy, names) : copy;
}

/**
 * Loggers print what is enumerable, and a key may be a secret, such as the id of a session.
 * @param {ShoalError} error @param {Buffer[]} names bucket and key
 */
export function withNames(error, [bucket, key]) {
  return Object.defineProperties(error, { bucket: { value: String(bucket), enumerable: true }, key: { value: key } });
}

/** @param {Buffer} bucket @param {Buffer} key @param {any} cause what the codec has thrown */
export function undecodable(bucket, key, cause) {
  const message = `the codec cannot decode a value of the key ${JSON.stringify(String(key))}: ${cause?.message ?? cause}`;
  return Object.assign(errorOf('undecodable', message, { bucket, key }), { cause });
}

/** Whether a repeat may succeed some time. @param {ShoalError} error */
export function isTemporary({ code, details }) {
  return TEMPORARY.includes(code) && !details?.other_cluster;
}

/** @param {string} message */
export function warn(message) {
  process.emitWarning(message, 'ShoalWarning');
}

/** The codes of temporary errors. */
export const TEMPORARY = ['unreachable', 'unavailable', 'incomplete', 'timeout', 'unknown', 'overloaded', 'not_ready'];

/** JSON.stringify would refuse an error that holds a BigInt. @param {Record<string, any>} [details] */
export function withNumbers(details) {
  for (const name of ['version', 'after_ms']) {
    if (typeof details?.[name] === 'bigint') details[name] = Number(details[name]);
  }
  return details;
}
