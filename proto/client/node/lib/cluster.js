// SPDX-License-Identifier: Apache-2.0
// The nodes of one cluster: connects to them, verifies them, and picks one for each attempt.
import { randomInt } from 'node:crypto';
import { Connection } from './connection.js';
import { ShoalError, Unauthorized, errorOf } from './errors.js';
import { Layout } from './layout.js';
import { Slots } from './slots.js';

const DIALS_MAX = 3; // while no node is ready; as many more every 500 ms, as some may be silent
const BACKOFF_MS = [100, 200, 400, 800, 1600];
const SHUN_MS = 5000;
const REFRESH_MS = 30_000;
const REFRESH_SOON_MS = 250;
const REQUESTS_MAX = 512; // under way; a node stops reading from a connection at 1,024

/** @typedef {'read' | 'write'} Use */

class Node {
  /** @type {Connection | undefined} */
  connection;
  /** A connection that is not verified yet. @type {Connection | undefined} */
  dialling;
  failures = 0; // since it last answered
  failedAt = 0;
  retryAt = 0;
  shunnedUntil = { read: 0, write: 0 };

  /** @param {string} address */
  constructor(address) {
    this.address = address;
  }

  /** @param {string} reason */
  close(reason) {
    (this.connection ?? this.dialling)?.close(reason);
  }
}

export class Cluster {
  timestampUs = 0; // that the next lww write must exceed
  slots = new Slots(REQUESTS_MAX);
  #seeds;
  #token;
  #nodes;
  /** @type {Layout | undefined} */
  #layout;
  #refreshedAt = 0;
  #layoutDoubted = false;
  #failure = errorOf('unreachable', 'none has answered');
  /** @type {Set<() => void>} */
  #waiters = new Set();
  #closed = false;

  /** @param {string[]} seeds @param {string} [token] @param {string} [id] */
  constructor(seeds, token, id) {
    this.id = id;
    this.#seeds = new Set(seeds);
    this.#token = token;
    this.#nodes = new Map(seeds.map((address) => [address, new Node(address)]));
  }

  close() {
    this.#closed = true;
    for (const node of this.#nodes.values()) node.close('was disconnected: the client is closed');
    for (const wake of this.#waiters) wake();
  }

  /**
   * Throws if all nodes outside `refusedBy` fail, or none is ready by `until`.
   * @param {[Buffer, Buffer]} key @param {Use} use @param {string[]} refusedBy
   * @param {number} until
   */
  async pick(key, use, refusedBy, until) {
    const begun = performance.now();
    while (!this.#closed) {
      this.#refreshIfDue();
      const connection = this.#ready(key, use, refusedBy);
      if (connection) return connection;
      const nodes = this.#eligible(this.#nodes.keys(), refusedBy);
      const hopeless = nodes.every(({ failures, failedAt }) =>
        refusedBy.length > 0 ? failures > 0 : failures > 1 && failedAt > begun);
      if (hopeless || performance.now() >= until) {
        throw errorOf(this.#failure instanceof Unauthorized ? 'unauthorized' : 'unreachable',
          `no node can be used: ${this.#failure.message}`);
      }
      nodes.filter((node) => !node.connection)
        .sort((a, b) => Number(!a.dialling) - Number(!b.dialling) || a.retryAt - b.retryAt)
        .slice(0, DIALS_MAX * Math.floor(1 + (performance.now() - begun) / 500))
        .forEach((node) => this.#dial(node));
      await this.#change(Math.min(BACKOFF_MS[0], until - performance.now()));
    }
    throw errorOf('closed', 'the client is closed');
  }

  /** For a while, requests prefer other nodes. @param {string} address @param {Use[]} uses */
  shun(address, uses) {
    this.#layoutDoubted = true; // the node may have been removed
    const node = this.#nodes.get(address);
    if (node) for (const use of uses) node.shunnedUntil[use] = performance.now() + SHUN_MS;
  }

  /** @param {bigint} digest */
  sawLayout(digest) {
    this.#layoutDoubted ||= digest !== this.#layout?.digest;
  }

  /** @param {Iterable<string>} addresses @param {string[]} refusedBy */
  #eligible(addresses, refusedBy) {
    return [...addresses].filter((address) => !refusedBy.includes(address))
      .map((address) => this.#nodes.get(address)).filter((node) => node !== undefined);
  }

  /** @param {[Buffer, Buffer]} key @param {Use} use @param {string[]} refusedBy */
  #ready(key, use, refusedBy) {
    const now = performance.now();
    const owners = this.#layout?.owners(...key) ?? [];
    if (use === 'read') owners.push(...owners.splice(0, Math.random() * owners.length));
    for (const addresses of [owners, this.#nodes.keys()]) {
      const nodes = this.#eligible(addresses, refusedBy)
        .sort((a, b) => Math.max(a.shunnedUntil[use], now) - Math.max(b.shunnedUntil[use], now));
      for (const node of nodes) {
        if (node.connection?.responsive) return node.connection;
        if (addresses === owners) this.#dial(node);
      }
    }
    return undefined;
  }

  /** Waits until a dial has ended, at most so long. @param {number} ms @returns {Promise<void>} */
  #change(ms) {
    return new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        this.#waiters.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, Math.max(ms, 1));
      this.#waiters.add(wake);
    });
  }

  /** Never rejects. @param {Node} node */
  async #dial(node) {
    if (node.connection || node.dialling || performance.now() < node.retryAt) return;
    try {
      node.dialling = new Connection(node.address);
      await this.#greet(node.dialling);
      if (!node.dialling.responsive) throw errorOf('unreachable', `${node.address} broke off`);
      node.connection = node.dialling;
      node.connection.onLost = (error) => this.#failed(node, error);
      node.failures = 0;
    } catch (error) {
      node.close('was not accepted');
      this.#failed(node, error instanceof ShoalError
        ? error : errorOf('unreachable', `${node.address} is no node of Shoal`));
    }
    node.dialling = undefined;
    for (const wake of this.#waiters) wake();
  }

  /** @param {Node} node @param {ShoalError} error */
  #failed(node, error) {
    node.connection = undefined;
    node.failedAt = performance.now();
    node.retryAt = node.failedAt + BACKOFF_MS[Math.min(node.failures++, BACKOFF_MS.length - 1)];
    this.#failure = error;
    this.#layoutDoubted = true; // the node may have a new address
  }

  /**
   * Verifies the cluster before it shows the token (PROTOCOL.md, "One cluster").
   * @param {Connection} connection
   */
  async #greet(connection) {
    const { cluster_id: id } = await connection.hello({}).catch((error) => {
      if (error.code === 'unauthorized' && this.#token) return error.details;
      throw error;
    });
    if (id !== undefined) this.#verify(connection, id);
    if (this.#token) await connection.hello({ token: this.#token });
    if (id === undefined || !this.#layout) {
      const layout = new Layout(await connection.call('layout'));
      this.#verify(connection, id ?? layout.digest.toString(16).padStart(16, '0'));
      this.#adopt(layout);
    }
  }

  /** @param {Connection} connection @param {string | null} id */
  #verify({ address }, id) {
    if (!id) throw errorOf('unreachable', `${address} has not joined a cluster yet`);
    this.id ||= id;
    if (id !== this.id) {
      throw errorOf('unreachable', `${address} belongs to another cluster: ${id}, not ${this.id}`);
    }
  }

  #refreshIfDue() {
    const now = performance.now();
    if (now - this.#refreshedAt < (this.#layoutDoubted ? REFRESH_SOON_MS : REFRESH_MS)) return;
    const connections = [...this.#nodes.values()].flatMap((node) => node.connection ?? []);
    if (connections.length === 0) return;
    this.#refreshedAt = now;
    connections[randomInt(connections.length)].call('layout')
      .then((answer) => this.#adopt(new Layout(answer)))
      .catch(() => { this.#layoutDoubted = true; });
  }

  /** @param {Layout} layout */
  #adopt(layout) {
    if (this.#layout && layout.version < this.#layout.version) return;
    const complete = !layout.addresses.has('');
    for (const [address, node] of this.#nodes) {
      if (layout.addresses.has(address) || this.#seeds.has(address)) continue;
      // A node that has just started knows few addresses: keep the others until they fail.
      if (!complete && node.failures === 0) continue;
      this.#nodes.delete(address);
      node.close('left the cluster');
    }
    for (const address of layout.addresses) {
      if (address && !this.#nodes.has(address)) this.#nodes.set(address, new Node(address));
    }
    this.#layout = layout;
    this.#layoutDoubted = !complete;
    this.#refreshedAt = performance.now();
  }
}
