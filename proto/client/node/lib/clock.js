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
