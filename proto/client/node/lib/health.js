// SPDX-License-Identifier: Apache-2.0
// Finds out which nodes are unfit or slow, and when they have recovered
// (FAILOVER.md, "Choosing a node").
import { setImmediate, setTimeout } from 'node:timers';
import { now } from './clock.js';

/** @import { Logger } from '../index.js' */
/** @import { Connection } from './connection.js' */
/** @import { Node } from './hosts.js' */

const LOOK_MS = 20; // the interval between checks of the connections that have unanswered calls
const LATE_LOOKS = 2; // a node is slow if a ping stays unanswered for this many checks
const ROUND_TRIPS = 3; // each time limit grows by this many times the shortest round trip to the node's zone
const ROUND_TRIP_MAX_MS = 500;
// For this long after a late answer, each call is checked; always doing so would cost too many timers.
const ALERT_MS = 10_000;
const BUSY_MS = 2000; // how long the cluster counts as busy after a healthy node could not keep up
const PING_MS = 250; // between two pings that check a node, or that ask whether a slow one has recovered
const UNFIT_PING_MS = 1000;
const QUICK_PINGS = 5; // in a row, before a slow node is used again
const PAUSE_MS = 1000; // the pause before the first ping that checks for a recovery
const PAUSE_MAX_MS = 32_000;
const RELAPSE_MS = 30_000; // trouble within this time after a recovery doubles the pause

/** The nodes of a zone are equally far away, so one that takes much longer than the others is slow. */
export class Zone {
  roundTripMs = ROUND_TRIP_MAX_MS; // the shortest time in which any of them has answered

  /** @param {number} ms */
  note(ms) {
    this.roundTripMs = Math.min(this.roundTripMs, ms);
  }
}

/** The health of one node. */
export class Health {
  unfit = ''; // the reason that the node gives for being unfit
  slow = false;
  ailing = false; // the node is unfit or slow
  avoided = false; // it is ailing, and enough other nodes are not
  avoidedAsUnfit = false;
  pingAt = 0;
  late = false; // an answer was late, so the next check pings the node
  checkAt = 0; // the earliest time for the next such ping
  /** The number of checks since that ping, while it is unanswered. @type {number | undefined} */
  checkLooks;
  recoveryAsked = false; // a ping to an ailing node is unanswered
  #pauseMs = PAUSE_MS;
  #quickPings = 0;
  #recoveredAt = -Infinity;

  /**
   * Notes that the node is unfit for the reason `unfit`, or that it is slow if `unfit` is empty.
   * @param {string} unfit @param {number} time
   */
  noteAilment(unfit, time) {
    if (!this.ailing) {
      this.#pauseMs = time < this.#recoveredAt + RELAPSE_MS ? Math.min(2 * this.#pauseMs, PAUSE_MAX_MS) : PAUSE_MS;
      [this.ailing, this.pingAt] = [true, time + this.#pauseMs];
    }
    if (unfit) this.unfit = unfit;
    else [this.slow, this.#quickPings] = [true, 0];
  }

  /**
   * Takes the answer to a ping after the pause. Returns whether the node has recovered with it.
   * @param {boolean} unfit @param {boolean} quick @param {number} time
   */
  noteAnswer(unfit, quick, time) {
    if (!unfit) this.unfit = '';
    this.#quickPings = quick ? this.#quickPings + 1 : 0;
    this.slow &&= this.#quickPings < QUICK_PINGS;
    if (!this.ailing || this.unfit || this.slow) return false;
    [this.ailing, this.#recoveredAt] = [false, time];
    return true;
  }
}

/** Keeps the health of all nodes of one client up to date. */
export class Monitor {
  /** Any request at or after this time must call `onRequest`. */
  dueAt = Infinity;
  #pingAt = Infinity; // the earliest time at which an ailing node is due for a ping
  #alertUntil = 0;
  #busyUntil = 0; // 0: the cluster is not busy
  #looking = false;
  #nodes;
  #dial;
  #log;
  #members;

  /**
   * @param {() => Iterable<Node>} nodes of the region in use @param {(node: Node) => void} dial
   * @param {(level: keyof Logger, message: string) => void} log
   * @param {() => Node[][]} members the nodes of each address of the layout
   */
  constructor(nodes, dial, log, members) {
    this.#members = members;
    this.#nodes = nodes;
    this.#dial = dial;
    this.#log = log;
  }

  /**
   * Avoids at most half of the serving nodes, because the rest could not carry the load. A node that is cut off is
   * always avoided. Call it when a node or its health has changed.
   */
  reassess() {
    const serving = this.#serving();
    const fewUnfit = 2 * serving.filter(({ unfit }) => unfit).length <= serving.length;
    const fewAiling = 2 * serving.filter(({ unfit, slow }) => slow || (fewUnfit && unfit)).length <= serving.length;
    for (const { health } of new Set([...this.#nodes(), ...this.#members().flat()])) {
      health.avoidedAsUnfit = health.unfit === 'cut_off' || (fewUnfit && Boolean(health.unfit));
      health.avoided = health.avoidedAsUnfit || (fewAiling && !this.#busyUntil && health.slow);
    }
  }

  /**
   * Notes that a healthy node has more calls than it can take. Slow nodes are then used again, so that it does not
   * get their calls too.
   * @param {number} time
   */
  noteBusy(time) {
    const wasBusy = this.#busyUntil > 0;
    this.#busyUntil = time + BUSY_MS;
    this.#pingAt = Math.min(this.#pingAt, this.#busyUntil);
    this.dueAt = Math.min(this.dueAt, this.#pingAt);
    if (!wasBusy) this.reassess();
  }

  /** @param {number} time */
  isBusy(time) {
    return time < this.#busyUntil;
  }

  /** If most nodes are late, the cluster is busy. Avoiding them would only overload the rest. */
  #allowsOneMoreSlow() {
    const serving = this.#serving();
    return 2 * (serving.filter(({ slow, avoided }) => slow || avoided).length + 1) <= serving.length;
  }

  /** Returns an entry for each address of the layout, except for those that have failed or are cut off. */
  #serving() {
    return this.#members().flatMap((nodes) => {
      const usable = nodes.filter(({ failures, health }) => !failures && health.unfit !== 'cut_off').map(({ health }) => health);
      return nodes.length === 0 ? new Health() : usable.find(({ ailing }) => ailing) ?? usable.slice(0, 1);
    });
  }

  /** Requests prefer other nodes until pings show that this one is neither unfit nor slow. @param {Node} node */
  avoid({ health, label }, unfit = '') {
    if (unfit && unfit === health.unfit) return;
    if (unfit && !health.unfit) this.#log('warn', `${label} is unfit (${JSON.stringify(unfit)}), so other nodes are preferred`);
    else if (!unfit) this.#log('info', `${label} is slow, so other nodes are preferred`);
    health.noteAilment(unfit, now());
    this.reassess();
    this.#pingAt = Math.min(this.#pingAt, health.pingAt);
    this.dueAt = Math.min(this.dueAt, this.#pingAt);
  }

  /**
   * Notes how long an answer took. A late answer does not prove that the node is slow, because the request may have
   * had much to do. Pings decide that.
   * @param {Connection} connection that has just answered @param {number} since
   */
  took(connection, since) {
    const ms = connection.heardAt - since, { zone } = connection.node;
    if (ms < zone.roundTripMs) {
      zone.roundTripMs = ms;
    } else if (ms > LATE_LOOKS * LOOK_MS + ROUND_TRIPS * zone.roundTripMs) {
      connection.node.health.late = true;
      this.#alertUntil = connection.heardAt + ALERT_MS;
      this.dueAt = 0;
      this.lookSoon();
    }
  }

  /** @param {number} time */
  onRequest(time) {
    if (time >= this.#pingAt) this.#pingAiling(time);
    if (time < this.#alertUntil) this.lookSoon();
    else this.dueAt = this.#pingAt;
  }

  lookSoon() {
    // After a pause of this process, timers run before the sockets are read, but immediates afterwards.
    if (!this.#looking) setTimeout(() => setImmediate(() => this.#look()), LOOK_MS).unref();
    this.#looking = true;
  }

  /**
   * Pings a node that is late, and finds it slow if that ping is late too. The ping's age is counted in
   * looks, so that a pause of this process is not blamed on the node.
   */
  #look() {
    const time = now();
    this.#looking = false;
    for (const node of this.#nodes()) {
      const { connection, health } = node;
      if (!connection || connection.doubted || health.slow) { // a dropped connection is not the node's fault
        [health.late, health.checkLooks] = [false, undefined];
        continue;
      }
      const farMs = ROUND_TRIPS * node.zone.roundTripMs;
      const owes = !connection.idleSince(Infinity) && time >= connection.waitsUntil;
      const silent = owes && time >= connection.heardAt + LOOK_MS + farMs;
      if (time < connection.busyUntil) {
        health.late = false;
      } else if (health.checkLooks !== undefined) {
        if (++health.checkLooks >= LATE_LOOKS + Math.floor(farMs / LOOK_MS) && this.#allowsOneMoreSlow()) this.avoid(node);
      } else if ((silent || health.late) && time >= health.checkAt) {
        [health.late, health.checkLooks, health.checkAt] = [false, 0, time + PING_MS];
        connection.call('ping', []).catch(() => {}).then(() => { health.checkLooks = undefined; });
      }
      if (silent || health.late || health.checkLooks !== undefined || (owes && time < this.#alertUntil)) this.lookSoon();
    }
  }

  /** Pings, and not the users' requests, find out whether a node has recovered. @param {number} time */
  #pingAiling(time) {
    if (this.#busyUntil > 0 && time >= this.#busyUntil) {
      this.#busyUntil = 0;
      this.reassess();
    }
    this.#pingAt = this.#busyUntil || Infinity;
    for (const node of this.#nodes()) {
      const { connection, health } = node;
      if (!health.ailing) continue;
      if (time >= health.pingAt) {
        health.pingAt = time + (health.unfit ? UNFIT_PING_MS : PING_MS);
        if (!connection) this.#dial(node);
        else if (connection.responsive && !health.recoveryAsked) this.#askRecovery(connection, time);
      }
      this.#pingAt = Math.min(this.#pingAt, health.pingAt);
    }
  }

  /** Never rejects. @param {Connection} connection @param {number} asked */
  async #askRecovery(connection, asked) {
    const { health, label, zone } = connection.node;
    health.recoveryAsked = true;
    const answer = await connection.call('ping', []).catch(() => undefined);
    const quick = connection.heardAt - asked <= LOOK_MS + ROUND_TRIPS * zone.roundTripMs;
    health.recoveryAsked = false;
    if (answer && health.noteAnswer(Boolean(answer.unfit), quick, now())) this.#log('info', `${label} has recovered`);
    this.reassess();
  }
}
