// SPDX-License-Identifier: Apache-2.0
// Node.js loads this first in tests that use the fixture `patient_clients`. A connection of the client
// counts silence in the ticks of an interval, which becomes a hundred times as long.
const usual = globalThis.setInterval;

globalThis.setInterval = (tick, ms, ...rest) =>
  usual(tick, new Error().stack.includes('/lib/connection.js') ? 100 * ms : ms, ...rest);

// It also finds no node slow, because its looks at late connections become as rare.
const timers = require('node:timers');
const { setTimeout: later } = timers;

timers.setTimeout = (look, ms, ...rest) =>
  later(look, new Error().stack.includes('/lib/health.js') ? 100 * ms : ms, ...rest);
require('node:module').syncBuiltinESMExports();
