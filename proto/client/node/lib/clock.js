// SPDX-License-Identifier: Apache-2.0
// A clock that goes on while the machine is suspended. On Linux, performance.now() stops then. The
// uptime does not, but it is coarse and slow to read, so it is read only after the date has jumped.
import { uptime } from 'node:os';
import { performance } from 'node:perf_hooks';

const JUMP_MS = 25;

function uptimeLead() {
  try {
    return process.platform === 'linux' ? uptime() * 1000 - performance.now() : 0;
  } catch {
    return 0; // there is no /proc, or no permission
  }
}

const firstLead = uptimeLead();
let dateLead = Date.now() - performance.now();
let suspendedMs = 0;

/** The cluster's Unix time. Until a node has told it, it is this machine's. */
export class ClusterTime {
  /** The cluster's time minus now(). @type {number | undefined} */
  #epochMs;

  /**
   * Corrects the estimate of the cluster's time only as far as is needed to agree with a node's answer. So a slow
   * answer changes nothing.
   * @param {number} unixMs @param {number} asked
   */
  follow(unixMs, asked) {
    const time = now();
    this.#epochMs = Math.min(Math.max(this.#epochMs ?? Date.now() - time, unixMs - time), unixMs + 1 - asked);
  }

  unixMs() {
    return this.#epochMs === undefined ? Date.now() : Math.floor(this.#epochMs + now());
  }
}

/** Milliseconds. */
export function now() {
  const running = performance.now();
  const lead = Date.now() - running;
  if (Math.abs(lead - dateLead) > JUMP_MS) {
    dateLead = lead;
    const total = uptimeLead() - firstLead;
    if (total > suspendedMs + JUMP_MS) suspendedMs = total;
  }
  return running + suspendedMs;
}
