// SPDX-License-Identifier: Apache-2.0
// Which item of a transaction is its home. All libraries must choose alike, because any of them may repeat a commit
// (client-calls.md, "The hot op").

/** @import { Item } from './transactions.js' */

/** @param {Item} item */
function creates(item) {
  return 'put' in item && ('if_absent' in item || Number(item.if_match) === 0);
}

/** The item that is probably busy, unless the caller has marked one. @param {Item[]} items */
export function itemToMark(items) {
  const adds = items.filter((item) => 'add' in item);
  if (adds.length !== 1 || items.some(({ hot }) => hot)) return undefined;
  const pays = items.length > 2 ? Number(adds[0].add) < 0 : items.some(creates);
  return pays ? adds[0] : undefined;
}

/** @param {Item[]} items */
export function homeOf(items) {
  return items.reduce((a, b) =>
    (Number('hot' in a) - Number('hot' in b) || a.bucket.compare(b.bucket) || a.key.compare(b.key)) > 0 ? a : b);
}
