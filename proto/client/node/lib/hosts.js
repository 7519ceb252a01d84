// SPDX-License-Identifier: Apache-2.0
// The addresses of nodes. Each address of a name is a node of its own, so that it fails on its own.
import { isIP } from 'node:net';
import { Health, Zone } from './health.js';
import { splitAddress } from './layout.js';
import { lookUp } from './lookups.js';

/** @import { Connection } from './connection.js' */

/** One numeric address. */
export class Node {
  /** Set if it belongs to another cluster. @type {import('./errors.js').ShoalError | undefined} */
  stranger;
  /** @type {Connection | undefined} */
  connection;
  /** A connection that is not verified yet. @type {Connection | undefined} */
  dialling;
  region = ''; // the region that the node last reported
  failures = 0; // since it last answered
  failure = ''; // the message of the last one
  failedAt = 0;
  retryAt = 0;
  shunnedUntil = { read: 0, write: 0 };
  health = new Health();
  zone = new Zone(); // the node has a zone of its own until a layout names its zone

  /**
   * `label` is for messages. With TLS, its certificate must have `name`.
   * @param {string} address @param {string} label @param {string} name
   */
  constructor(address, label, name) {
    this.name = name;
    this.address = address;
    this.label = label;
  }

  /** Closes its connection, which does not count as a failure. @param {string} reason */
  close(reason) {
    const connection = this.connection ?? this.dialling;
    this.connection = this.dialling = undefined;
    connection?.close(reason);
  }
}

/** An address as the user or the layout gives it. A name stands for any number of nodes. */
export class Host {
  /** @type {Node[]} */
  nodes = [];
  lookingUp = false;

  /** @param {string} address */
  constructor(address) {
    this.address = address;
    const { host, port } = splitAddress(address);
    this.name = host;
    this.port = port;
    this.numeric = isIP(this.name) !== 0;
    this.lookedUpAt = this.numeric ? Infinity : -Infinity;
  }

  /** @returns {Promise<string[]>} */
  async lookUp() {
    return (await lookUp(this.name)).map((ip) => `${ip.includes(':') ? `[${ip}]` : ip}:${this.port}`);
  }
}
