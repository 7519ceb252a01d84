// SPDX-License-Identifier: Apache-2.0
// Consistency levels and quorums: their spelling, and how a call's own meet those of its handle.
//
// The nodes resolve a level, and refuse a request that names a quorum beside it. So if a call names a quorum
// on a handle that has a level, this module must spell out the rest of that level. It follows the rule by
// which a node applies a bucket's level (node/env/quorums.c), and test_handle_levels.py compares the two. The
// words stay words, so that the node still computes each majority.
//
// `sloppy_quorum` is always spelled out, because nodes before 1.0 refuse the word.
import { errorOf } from './errors.js';

/** @import { Options } from './options.js' */

const OF_LEVEL = ['n', 'r', 'w', 'pr', 'pw']; // the quorums that a level replaces
const SYNONYMS = new Map([['local_one', 'one'], ['local_quorum', 'quorum']]); // in `r` and `w`
/** The quorums of each level: its `r` or `w`, and its `pr` or `pw`. @type {Record<string, (number | string)[]>} */
const LEVELS = {
  any: [1, 0], one: [1, 1], two: [2, 2], three: [3, 3], quorum: ['global_quorum', 'quorum'],
  all: ['each_quorum', 'all'], local_one: [1, 1], local_quorum: ['quorum', 'quorum'],
  each_quorum: ['each_quorum', 'quorum'], sloppy_quorum: ['quorum', 1],
};
const WIDE = ['global_quorum', 'each_quorum']; // only `r` and `w` take these
const USUAL_REPLICAS = 3;

/** The level of a bucket handle, which yields to the quorums that a call names. */
class HandleLevel {
  /** @param {string} word */
  constructor(word) {
    this.word = word;
  }
}

/** @param {unknown} given */
export function toLevel(given) {
  const text = given instanceof HandleLevel ? given.word : given;
  if (typeof text !== 'string') throw new TypeError(`option 'consistency' cannot be ${typeof text}`);
  if (Object.hasOwn(LEVELS, text.toLowerCase())) return text.toLowerCase();
  throw errorOf('bad_request',
    `option 'consistency' must be one of the words ${Object.keys(LEVELS).join(', ')}; got '${text}'`);
}

/**
 * A number may come as text, for example from the environment. The node refuses unknown words.
 * @param {string} name @param {string} text
 */
export function toQuorum(name, text) {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  const word = text.toLowerCase();
  return name === 'r' || name === 'w' ? SYNONYMS.get(word) ?? word : word;
}

/** @param {unknown} level as the caller gave it @param {Options} options */
export function checkLevel(level, options) {
  const name = OF_LEVEL.find((each) => each in options);
  if (!name || level instanceof HandleLevel) return;
  throw errorOf('bad_request', `options 'consistency' and '${name}' exclude each other: a level takes the ` +
    "place of 'n', 'r', 'w', 'pr' and 'pw'");
}

/** Changes the defaults of a handle, so that the call's own options win. @param {Options} defaults @param {Options} own */
export function yieldDefaults(defaults, own) {
  if ('consistency' in own) for (const name of OF_LEVEL) delete defaults[name];
  else if (defaults.consistency) defaults.consistency = new HandleLevel(defaults.consistency);
}

/** @param {Options} options */
export function namesQuorum(options) {
  return OF_LEVEL.some((name) => name in options);
}

/** Whether the caller has named a level or a quorum at which one replica may answer a get. @param {Options} options */
export function readsOneReplica({ consistency, n, r = LEVELS[consistency]?.[0] }) {
  return [n, r].some((quorum) => quorum === 1 || quorum === 'one');
}

/** @param {number | string} quorum @param {number} replicas */
function sizeOf(quorum, replicas) {
  if (typeof quorum !== 'string') return quorum;
  return quorum === 'all' ? replicas : quorum === 'one' ? 1 : (replicas >> 1) + 1;
}

/**
 * Changes the options of one request to a node, if their level is sloppy or stands beside a quorum.
 * @param {string} method @param {Options} options @param {number} [replicas] of each key, in this region
 * @param {boolean} [hasContext] in a batch, it is not among these options
 */
export function spellOutLevel(method, options, replicas = USUAL_REPLICAS, hasContext = Boolean(options.context)) {
  if (options.consistency !== 'sloppy_quorum' && !namesQuorum(options)) return;
  const [nodes, owners] = LEVELS[options.consistency];
  const isWeak = owners === 0 || owners === 1;
  delete options.consistency;
  if (method === 'follow' || options.registers) return; // They read a majority anyway.
  // These read only owners, and their `r` counts only this region.
  if (['list', 'scan', 'drop'].includes(method)) options.r ??= isWeak ? nodes : owners;
  if (method === 'list' || method === 'scan') return;
  // The node may read for these writes, and would otherwise do so at the default level.
  if (isWeak && (method === 'change' || options.overwrite || (method === 'delete' && !hasContext))) {
    options.r ??= nodes;
    options.pr ??= owners;
  }
  const [count, among] = method === 'get' ? ['r', 'pr'] : ['w', 'pw'];
  if (count in options) {
    const n = Math.min(replicas, sizeOf(options.n ?? 'all', replicas));
    const named = WIDE.includes(options[count]) ? 'quorum' : options[count];
    // If the call names a smaller quorum, all of its replicas must be owners.
    options[among] ??= sizeOf(named, n) < sizeOf(owners, n) ? named : owners;
  } else {
    options[count] = owners === 'all' && among in options ? 'all' : nodes;
    options[among] ??= owners;
  }
}
