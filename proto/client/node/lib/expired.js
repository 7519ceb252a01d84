// SPDX-License-Identifier: Apache-2.0
// Tells a node how many calls have expired before they could be sent. No node has seen those, so the cluster would
// otherwise call itself healthy (client-protocol.md, "Reporting expired calls").

/** @import { Node } from './hosts.js' */

const FAIR_TIMEOUT_MS = 20; // a healthy cluster may miss a shorter timeout
const GATHER_MS = 500;

export class ExpiredCalls {
  #count = 0;
  #reports = 0;
  #nodes;

  /** @param {() => Iterable<Node>} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /** @param {number} timeoutMs */
  note(timeoutMs) {
    if (timeoutMs >= FAIR_TIMEOUT_MS && this.#count++ === 0) setTimeout(() => this.#report(), GATHER_MS).unref();
  }

  /** The nodes take turns, so that each one's status shows the trouble soon. */
  #report() {
    const listeners = [...this.#nodes()].filter(({ connection }) => connection?.onLost);
    listeners[this.#reports++ % listeners.length]?.connection?.call('ping', [{ expired_calls: this.#count }]).catch(() => {});
    this.#count = 0;
  }
}
