// SPDX-License-Identifier: Apache-2.0
// A store for express-session, with one register for each session. Only the first save of a new
// session may create its register, so no request can bring a destroyed session back.
import { checkCount } from './arguments.js';
import { Conflict, errorOf } from './errors.js';
import { anyTtl, protocolOptions } from './options.js';

/** @import { Client, Register, SessionStoreOptions } from '../index.js' */
/** @import { ShoalError } from './errors.js' */
/** @typedef {Record<string, any>} Session */

const TTL_MS = 86_400_000;
const TTL_MS_MAX = 3_155_760_000_000;
const COOKIE_PRECISION_MS = 1000; // a save's own delay may move the register's expiry so far from the date

/**
 * Says that a session was loaded from a place, or saved there. `savedMs` is the date of the stored
 * cookie, `shownMs` the date that `get` returned, and `expiresMs` the register's expiry at that time.
 * @typedef {{client: Client, bucket: string, id: string, savedMs: number, shownMs?: number, expiresMs?: number}} Mark
 */

/**
 * The cookie of a loaded session is a key too, because it is still the same object in a shallow copy.
 * @type {WeakMap<object, Mark[]>}
 */
const marks = new WeakMap();

/** @param {Session} session @param {Mark[]} list */
function markLoaded(session, list) {
  marks.set(session, [...list]);
  if (session.cookie instanceof Object) marks.set(session.cookie, [...list]);
  return session;
}

/** NaN if the cookie has no date. @param {Session} session */
function dateOf({ cookie }) {
  return cookie?.expires ? new Date(cookie.expires).getTime() : NaN;
}

/** @param {Buffer} stored @param {number} dateMs */
function withDate(stored, dateMs) {
  const session = JSON.parse(String(stored));
  if (session.cookie?.expires) session.cookie.expires = new Date(dateMs).toISOString();
  return JSON.stringify(session);
}

/** @param {unknown} error */
function ignoreConflict(error) {
  if (!(error instanceof Conflict)) throw error;
}

class Sessions {
  #client;
  #bucket;
  #registers;
  #ttlMs;
  /** First saves that are under way. Later calls must not overtake them. @type {Map<string, Promise<unknown>>} */
  #creations = new Map();

  /** @param {Client} client @param {SessionStoreOptions} [options] */
  constructor(client, options) {
    const { bucket = 'sessions', ttl_ms: ttlMs = TTL_MS } = protocolOptions('sessionStore', options);
    if (!(Number.isInteger(ttlMs) && ttlMs > 0)) throw errorOf('bad_request', 'ttlMs must be an integer from 1');
    this.#client = client;
    this.#bucket = Buffer.from(bucket).toString('hex');
    this.#registers = client.bucket(bucket).registers;
    this.#ttlMs = ttlMs;
  }

  /** @param {string} id */
  async get(id) {
    await this.#creations.get(id);
    const register = await this.#registers.get(id);
    return register.value && this.#sessionOf(id, register);
  }

  /** @param {string} id @param {Session} session */
  async set(id, session) {
    const [text, savedMs] = [JSON.stringify(session), dateOf(session)];
    let ttlMs = this.#ttlOf(session);
    if (ttlMs <= 0) return this.destroy(id);
    while (this.#creations.has(id)) await this.#creations.get(id);
    const known = this.#marksOf(id, session);
    const own = known.find(({ client }) => client === this.#client);
    if (own) {
      // If a touch has raced with a save, `get` may not have shown its expiry, because the two were too close.
      if (own.expiresMs && own.shownMs === savedMs) ttlMs = Math.max(ttlMs, own.expiresMs - this.#client.unixMs());
      own.savedMs = savedMs;
      return this.#replace(id, text, ttlMs);
    }
    const mark = { client: this.#client, bucket: this.#bucket, id, savedMs };
    marks.set(session, [...marks.get(session) ?? [], mark]);
    const forget = () => marks.set(session, marks.get(session)?.filter((each) => each !== mark) ?? []);
    const creation = this.#create(id, text, ttlMs, known);
    this.#creations.set(id, creation
      .catch((/** @type {ShoalError} */ error) => error.mayApply || forget())
      .then(() => this.#creations.delete(id)));
    await creation;
  }

  /** @param {string} id @param {Session} session */
  async touch(id, session) {
    const ttlMs = this.#ttlOf(session);
    if (ttlMs <= 0) return this.destroy(id);
    await this.#creations.get(id);
    const [dateMs, [mark]] = [dateOf(session), this.#marksOf(id, session)];
    if (!dateMs || (mark && !(Math.abs(dateMs - mark.savedMs) <= 2 * COOKIE_PRECISION_MS))) {
      await this.#registers.touch(id, { ttlMs: anyTtl(ttlMs) }).catch(ignoreConflict);
    } else { // `get` might not notice such a small change of the expiry
      await this.#registers.modify(id, (stored) => stored && withDate(stored, dateMs), { ttlMs: anyTtl(ttlMs) });
    }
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
      sessions.push(Object.assign(this.#sessionOf(id, entry), { id }));
    }
    return sessions;
  }

  async ids() {
    const ids = [];
    for await (const { key } of this.#registers.list()) ids.push(key.toString());
    return ids;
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

  /** @param {string} id @param {string} text @param {number} ttlMs */
  async #replace(id, text, ttlMs) {
    await this.#registers.put(id, text, { ifExists: true, ttlMs: anyTtl(ttlMs) }).catch(ignoreConflict);
  }

  /**
   * A session is not new if another client has had it in this bucket of this cluster.
   * @param {string} id @param {string} text @param {number} ttlMs @param {Mark[]} known
   */
  async #create(id, text, ttlMs, known) {
    if (known.length > 0 && !this.#client.clusterId) await this.#client.ping();
    if (known.some(({ client }) => client.clusterId === this.#client.clusterId)) await this.#replace(id, text, ttlMs);
    else await this.#registers.put(id, text, { ttlMs: anyTtl(ttlMs) });
  }

  /** Returns the session's marks that have this id and this bucket. @param {string} id @param {Session} session */
  #marksOf(id, session) {
    return [session, session.cookie].flatMap((each) => marks.get(each) ?? [])
      .filter((mark) => mark.id === id && mark.bucket === this.#bucket);
  }

  /** @param {string} id @param {Partial<Register>} register */
  #sessionOf(id, register) {
    const [client, session] = [this.#client, JSON.parse(String(register.value))];
    // Express judges the date by this machine's clock, which may be wrong.
    const expiresMs = register.expiresMs && register.expiresMs - client.unixMs() + Date.now();
    // A touch may move only the register's expiry. A save with the old date would end the session early.
    const saved = dateOf(session);
    if (saved && expiresMs && (saved <= Date.now() || Math.abs(expiresMs - saved) > COOKIE_PRECISION_MS)) {
      session.cookie.expires = new Date(expiresMs).toISOString();
    }
    return markLoaded(session,
      [{ client, bucket: this.#bucket, id, savedMs: saved, shownMs: dateOf(session), expiresMs: register.expiresMs }]);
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
  checkCount('sessionStore', [...arguments], 3);
  const sessions = /** @type {Record<string, any>} */ (new Sessions(client, options));
  const store = new (/** @type {any} */ (expressSession.Store))();
  for (const method of ['get', 'set', 'touch', 'destroy', 'all', 'ids', 'length', 'clear']) {
    store[method] = (/** @type {any[]} */ ...parameters) => {
      const callback = parameters[sessions[method].length];
      if (callback && typeof callback !== 'function') throw new TypeError(`the callback of ${method} must be a function`);
      checkCount(method, parameters, sessions[method].length + 1);
      const done = sessions[method](...parameters);
      return callback ? done.then((/** @type {unknown} */ result) => callback(null, result), callback) : done;
    };
  }
  // express-session copies the result of a get into an object of its own, also in a reload.
  const createSession = store.createSession;
  store.createSession = (/** @type {Session} */ request, /** @type {Session} */ loaded) => {
    const session = createSession.call(store, request, loaded);
    return markLoaded(session, marks.get(loaded) ?? []);
  };
  return store;
}
