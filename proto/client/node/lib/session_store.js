// SPDX-License-Identifier: Apache-2.0
// A store for express-session, with one register for each session. Only the first save of a new
// session may create its register, so no request can bring a destroyed session back.
import { Conflict, errorOf } from './errors.js';
import { protocolOptions } from './options.js';

/** @import { Client, Register, SessionStoreOptions } from '../index.js' */
/** @import { ShoalError } from './errors.js' */
/** @typedef {Record<string, any>} Session */

const TTL_MS = 86_400_000;
const TTL_MS_MAX = 3_155_760_000_000;
const COOKIE_PRECISION_MS = 1000;

/**
 * The ids of the sessions that were loaded or saved. The cookie of a loaded session is a key too,
 * because it is still the same object in a shallow copy.
 * @type {WeakMap<object, string>}
 */
const storedAs = new WeakMap();

/** @param {string} id @param {Session} session */
function markLoaded(id, session) {
  storedAs.set(session, id);
  if (session.cookie instanceof Object) storedAs.set(session.cookie, id);
  return session;
}

/** @param {string} id @param {Session} session */
function isStored(id, session) {
  return storedAs.get(session) === id || storedAs.get(session.cookie) === id;
}

/** @param {Client} client @param {string} id @param {Partial<Register>} register */
function sessionOf(client, id, register) {
  const session = JSON.parse(String(register.value));
  // Express judges the date by this machine's clock, which may be wrong.
  const expiresMs = register.expiresMs && register.expiresMs - client.unixMs() + Date.now();
  // A touch moves only the register's expiry. A save with the old date would end the session early.
  const saved = Date.parse(session.cookie?.expires);
  if (saved && expiresMs && (saved <= Date.now() || Math.abs(expiresMs - saved) > COOKIE_PRECISION_MS)) {
    session.cookie.expires = new Date(expiresMs).toISOString();
  }
  return markLoaded(id, session);
}

/** @param {unknown} error */
function ignoreConflict(error) {
  if (!(error instanceof Conflict)) throw error;
}

class Sessions {
  #client;
  #registers;
  #ttlMs;
  /** First saves that are under way. Later calls must not overtake them. @type {Map<string, Promise<unknown>>} */
  #creations = new Map();

  /** @param {Client} client @param {SessionStoreOptions} [options] */
  constructor(client, options) {
    const { bucket = 'sessions', ttl_ms: ttlMs = TTL_MS } = protocolOptions('sessionStore', options);
    if (!(Number.isInteger(ttlMs) && ttlMs > 0)) throw errorOf('bad_request', 'ttlMs must be an integer from 1');
    this.#client = client;
    this.#registers = client.bucket(bucket).registers;
    this.#ttlMs = ttlMs;
  }

  /** @param {string} id */
  async get(id) {
    await this.#creations.get(id);
    const register = await this.#registers.get(id);
    return register.value && sessionOf(this.#client, id, register);
  }

  /** @param {string} id @param {Session} session */
  async set(id, session) {
    const [text, ttlMs] = [JSON.stringify(session), this.#ttlOf(session)];
    if (ttlMs <= 0) return this.destroy(id);
    while (this.#creations.has(id)) await this.#creations.get(id);
    if (isStored(id, session)) {
      await this.#registers.put(id, text, { ifExists: true, ttlMs }).catch(ignoreConflict);
      return;
    }
    storedAs.set(session, id);
    const creation = this.#registers.put(id, text, { ttlMs });
    this.#creations.set(id, creation
      .catch((/** @type {ShoalError} */ error) => error.mayApply || storedAs.delete(session))
      .then(() => this.#creations.delete(id)));
    await creation;
  }

  /** @param {string} id @param {Session} session */
  async touch(id, session) {
    const ttlMs = this.#ttlOf(session);
    if (ttlMs <= 0) return this.destroy(id);
    await this.#creations.get(id);
    await this.#registers.touch(id, { ttlMs }).catch(ignoreConflict);
  }

  /** @param {string} id */
  async destroy(id) {
    while (this.#creations.has(id)) await this.#creations.get(id);
    await this.#registers.delete(id);
  }

  async all() {
    const sessions = [];
    for await (const entry of this.#registers.list({ values: true })) {
      const id = entry.key.toString();
      sessions.push(Object.assign(sessionOf(this.#client, id, entry), { id }));
    }
    return sessions;
  }

  async length() {
    let count = 0;
    for (const entries = this.#registers.list(); !(await entries.next()).done;) count++;
    return count;
  }

  async clear() {
    await Promise.all(this.#creations.values());
    await this.#registers.drop();
  }

  /** @param {Session} session */
  #ttlOf({ cookie }) {
    const left = cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : cookie?.maxAge;
    return Number.isFinite(left) ? Math.min(Math.ceil(left), TTL_MS_MAX) : this.#ttlMs;
  }
}

/** @type {typeof import('../index.js').sessionStore} */
export function sessionStore(expressSession, client, options) {
  if (typeof expressSession?.Store !== 'function' || !client?.registers) {
    throw new TypeError('sessionStore takes the module express-session, a Client, and options');
  }
  const sessions = /** @type {Record<string, any>} */ (new Sessions(client, options));
  const store = new (/** @type {any} */ (expressSession.Store))();
  for (const method of ['get', 'set', 'touch', 'destroy', 'all', 'length', 'clear']) {
    store[method] = (/** @type {any[]} */ ...parameters) => {
      const callback = parameters[sessions[method].length];
      const done = sessions[method](...parameters);
      return callback ? done.then((/** @type {unknown} */ result) => callback(null, result), callback) : done;
    };
  }
  // express-session copies the result of a get into an object of its own, also in a reload.
  const createSession = store.createSession;
  store.createSession = (/** @type {Session} */ request, /** @type {Session} */ loaded) => {
    const session = createSession.call(store, request, loaded);
    return storedAs.get(loaded) === request.sessionID ? markLoaded(request.sessionID, session) : session;
  };
  return store;
}
