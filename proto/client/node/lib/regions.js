// SPDX-License-Identifier: Apache-2.0
// The regions that a client may use, and which of them it uses now (use/regions.md).

const LEAVE_MS = 2000; // how long no node of a region must be usable before the client fails over
const RETURN_MS = 30_000; // how long the home region must answer before the client returns to it
const PROBE_MS = 2000; // the interval at which the client probes the home region
const CHOOSE_MS = 1000; // how long the client waits for the first listed node, once a later one has answered
const GAP_MS = 1000; // without requests; then the region gets SECOND_LOOK_MS to show that it is back
const SECOND_LOOK_MS = 300;

/** @import { Answer } from './connection.js' */
/** @import { Host } from './hosts.js' */

export class Regions {
  /** The region in use, or '' until it is known. */
  active;
  /** Names the known regions, if an allowed one is not among them. */
  problem = '';
  /** The addresses of each allowed region that is serving. @type {Map<string, string[]>} */
  addresses = new Map();
  probeAt = Infinity;
  #home;
  #failover;
  #onEnter;
  #chooseAt = Infinity;
  #leaveAt = Infinity;
  #missedAt = 0;
  #probes = 0;
  #homeAnswered = false;
  #homeSince = Infinity;

  /** @param {string} home @param {string[]} failover @param {() => void} onEnter */
  constructor(home, failover, onEnter) {
    this.active = this.#home = home;
    this.#failover = failover;
    this.#onEnter = onEnter;
  }

  get hasFailover() {
    return this.#failover.length > 0;
  }

  /** Whether a request may still find a node, although all known ones have failed. */
  get givesHope() {
    return this.#home ? this.#next() !== undefined : this.#chooseAt < Infinity;
  }

  /** The addresses to keep beside those of the layout. */
  get homeAddresses() {
    return this.active === this.#home ? [] : this.addresses.get(this.#home) ?? [];
  }

  /**
   * Takes what a node has told in its hello.
   * @param {string} region @param {string[]} serving @param {Host[]} seeds @param {number} time
   */
  greeted(region, serving, seeds, time) {
    const alone = serving.length === 1 && serving[0] === region;
    this.#chooseAt = Math.min(this.#chooseAt, alone ? time : time + CHOOSE_MS);
    this.choose(seeds, time);
    const unknown = this.#allowed().find((name) => name && !serving.includes(name));
    this.problem = unknown ? `region '${unknown}' is unknown or does not serve; known: ${serving.join(', ')}` : '';
    if (!serving.includes(region)) return;
    if (this.isProbed(region)) {
      this.#homeAnswered = true;
      this.#homeSince = Math.min(this.#homeSince, time);
      if (time >= this.#homeSince + RETURN_MS) this.#enter(region, time);
    }
    if (region === this.active) this.served();
  }

  /** The home region is that of the first listed node that answers. @param {Host[]} seeds @param {number} time */
  choose(seeds, time) {
    for (const { nodes, lookedUpAt } of this.#home ? [] : seeds) {
      const region = nodes.find((node) => node.region)?.region;
      if (region) return this.#enter(this.#home = region, time);
      if (time < this.#chooseAt && (lookedUpAt === -Infinity || nodes.some((node) => !node.failures))) return;
    }
  }

  /** Takes an answer to `layout` with the option `regions`. @param {Answer} layout */
  learn({ region, regions, members }) {
    const told = new Map([...Object.entries(regions),
      [region, members.map((/** @type {Answer} */ member) => member.address).filter(Boolean)]]);
    // An empty list leaves the former addresses in use.
    this.addresses = new Map(this.#allowed().filter((name) => told.has(name))
      .map((name) => [name, told.get(name).length > 0 ? [...told.get(name)] : this.addresses.get(name) ?? []]));
  }

  /** A node of the active region has taken a request. */
  served() {
    this.#leaveAt = Infinity;
  }

  /** No node of the active region could take a request. @param {number} time */
  missed(time) {
    if (this.#leaveAt === Infinity) this.#leaveAt = time + LEAVE_MS;
    else if (time > this.#missedAt + GAP_MS) this.#leaveAt = Math.max(this.#leaveAt, time + SECOND_LOOK_MS);
    this.#missedAt = time;
    const next = time >= this.#leaveAt && this.#next();
    if (next) this.#enter(next, time);
  }

  /** Whether it is the home region, and another is active. @param {string} region */
  isProbed(region) {
    return region === this.#home && region !== this.active;
  }

  /** The address at home to greet now. @param {number} time @returns {string | undefined} */
  nextProbe(time) {
    if (!this.#homeAnswered) [this.#homeSince, this.#probes] = [Infinity, this.#probes + 1];
    [this.#homeAnswered, this.probeAt] = [false, time + PROBE_MS];
    return this.homeAddresses[this.#probes % this.homeAddresses.length];
  }

  #allowed() {
    return [...new Set([this.#home, ...this.#failover])];
  }

  #next() {
    const allowed = this.#allowed();
    const at = allowed.indexOf(this.active);
    return [...allowed.slice(at + 1), ...allowed.slice(0, at)].find((name) => this.addresses.get(name)?.length);
  }

  /** @param {string} region @param {number} time */
  #enter(region, time) {
    this.active = region;
    this.#leaveAt = this.#homeSince = Infinity;
    this.probeAt = region === this.#home ? Infinity : time + PROBE_MS;
    this.#onEnter();
  }
}
