// SPDX-License-Identifier: Apache-2.0
// The consistency levels in use, and how often their gets may have been stale (node/requests/staleness.h).

/**
 * Formats a percentage. A rare event must not be rounded to 0, but a small count justifies only one digit.
 * @param {number} count @param {number} total
 */
function shareOf(count, total) {
  const share = 100 * count / total;
  return `${Number(share.toPrecision(count < 10 && share < 10 ? 1 : 2))}%`;
}

/** @param {number} count @param {number} total */
const amount = (count, total) => (count ? `${exact(count)} (${shareOf(count, total)})` : '–');

/**
 * Describes how many samples were affected. Finding none is no guarantee, so the text names the number of samples.
 * @param {number} count @param {number} total
 */
function findings(count, total) {
  if (!total) return '–';
  return count ? `${shareOf(count, total)} (${exact(count)} of ${exact(total)})` : `none of ${exact(total)}`;
}

/** @param {Answer} answer */
function showLevels(answer) {
  const { levels } = answer.cluster;
  const members = membersOf(answer.status).filter(({ stray }) => !stray);
  const missing = members.filter((member) => !figuresOf(answer, member)).map(({ name }) => name);
  const sum = (/** @type {'reads' | 'writes'} */ field) => levels.reduce((total, row) => total + row[field], 0);
  show('levels-coverage', facts('last 5 min', missing.length > 0 && `without ${shortened(missing.join(', '))}`,
    startsWithin(answer, MINUTES_MS)));
  show('levels', table(
    ['level', 'gets', 'missed a write at “one”', 'missed a write at “quorum”', 'writes', 'needed a fallback'],
    levels.filter((row) => row.reads || row.writes).map((row) => [
      /^\d/.test(row.level) ? `no level: waits for ${row.level}` : row.level,
      amount(row.reads, sum('reads')),
      ...[row.stale_after_one, row.stale_after_quorum]
        .map((count) => `${count ? '≤\u00a0' : ''}${findings(count, row.sampled)}`),
      amount(row.writes, sum('writes')),
      findings(row.fallback_writes, row.writes),
    ]), 'No gets or writes.'));
}
