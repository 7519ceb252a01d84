// SPDX-License-Identifier: Apache-2.0
// The links between regions, from the figures of the members at both ends.

/**
 * What each member of a region reports about the region with this index. Undefined for a member without figures,
 * and for one that has another layout, in which the index may name another region.
 * @param {Answer} answer @param {string} region @param {number} index
 */
const reportsOf = (answer, region, index) => membersOf(answer.status)
  .filter((member) => member.region === region && !member.stray)
  .map((member) => figuresOf(answer, member))
  .map((figures) => (figures?.layout_version === answer.status.layout?.version ? figures?.links[index] : undefined));

/** Returns the links between the regions, one for each direction. @param {Answer} answer @returns {Link[]} */
function linksOf(answer) {
  const { regions } = answer.status;
  return regions.flatMap((from, fromIndex) => regions.flatMap((to, toIndex) => {
    if (from === to) return [];
    const all = reportsOf(answer, from.name, toIndex);
    const known = all.flatMap((report) => report ?? []);
    const most = (/** @type {keyof LinkReport} */ field) => Math.max(0, ...known.map((report) => report[field]));
    const fetched = reportsOf(answer, to.name, fromIndex).map((report) => report?.fetched_bytes_per_s ?? 0);
    return {
      from,
      to,
      reported: known.length > 0,
      cut: known.length > 0 && !most('members_up'),
      whole: known.every((report) => report.members_up >= to.members),
      round_trip_ms: most('round_trip_ms'),
      bytes_per_s: [...known.map((report) => report.sent_bytes_per_s), ...fetched].reduce((a, b) => a + b, 0),
      queue_ms: most('queue_ms'),
      lag_ms: most('lag_ms'),
      lag_known: known.length === all.length && !most('lag_unknown'),
    };
  }));
}

/** @param {{ lag_ms: number, lag_known: boolean }} of */
function lagText({ lag_ms: lag, lag_known: known }) {
  const time = lag < 60_000 ? scaled(lag, { ms: 1, s: 1e3 }) : elapsed(lag);
  if (known) return time;
  return lag >= 1000 ? `unknown, over ${time}` : 'unknown';
}

/** The node's advice names only the region that a link leads to, so it marks the worst link to that region.
 * @param {Status} status @param {Link[]} links @param {Link} link @returns {[Tone, string]} */
function linkState(status, links, link) {
  const isMeant = (/** @type {string} */ topic, /** @type {'queue_ms' | 'lag_ms'} */ field) => (
    toneOf(status, [topic], link.to.name) && links.every((other) => other.to !== link.to || other[field] <= link[field]));
  if (!link.reported) return ['warn', 'no figures'];
  if (link.cut) return ['bad', 'cut'];
  if (isMeant('wan', 'queue_ms')) return ['warn', 'full'];
  if (!link.whole) return ['warn', 'partly up'];
  return isMeant('lag', 'lag_ms') ? ['warn', 'lags'] : ['good', 'up'];
}

/** @param {Answer} answer */
function showLinks(answer) {
  const headings = ['link', 'state', 'round trip', 'rate', 'queue', 'lag'];
  const rows = linksOf(answer).map((link, _, links) => {
    const [tone, state] = linkState(answer.status, links, link);
    const measured = [timeOrDash(1000 * link.round_trip_ms), `${bytes(link.bytes_per_s)}/s`,
      `${rounded(link.queue_ms)}\u00a0ms`].map((text) => (link.reported && !link.cut ? text : '–'));
    return element('tr', element('td', element('b', `${link.from.name} → ${link.to.name}`)),
      element(`td.${tone}`, element('span.state', state)),
      ...[...measured, lagText(link)].map((text) => element('td', text)));
  });
  show('links', element('table', element('thead', element('tr', ...headings.map((text) => element('th', text)))),
    element('tbody', ...rows)));
}
