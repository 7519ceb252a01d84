// SPDX-License-Identifier: Apache-2.0
// Polls the node, and shows its own numbers.

const POLL_MS = 2000;
const GATHER_MS = 700; // the time that the members get for their first answers
const TIMEOUT_MS = 5000;
const TOP_ROWS = 8;

/** @param {keyof Interval} field @returns {Series['value']} */
const rate = (field) => (interval) => perSecond(interval, field);

/** @param {keyof Interval} field @returns {Series['value']} */
const latency = (field) => (interval) => interval[field] || NaN;

const charts = [
  new Chart('repair-chart', 'Repairs per second', frequency, [
    { name: 'hinted handoff', style: '', value: rate('hints_delivered') },
    { name: 'read repair', style: 'second', value: rate('read_repairs') },
    { name: 'anti-entropy', style: 'good', value: rate('records_fetched') },
  ]),
  new Chart('charts', 'Requests per second', frequency, [
    { name: 'reads', style: '', value: rate('gets') },
    { name: 'writes', style: 'second', value: rate('writes') },
    { name: 'for registers', style: 'good dashed', value: registerRate },
  ]),
  new Chart('charts', 'Errors per second', frequency, [
    { name: 'all', style: 'bad', value: rate('errors') },
    { name: 'timeout', style: 'warn dashed', value: rate('timeouts') },
    { name: 'overloaded', style: 'dashed', value: rate('overloaded') },
  ]),
  new Chart('charts', 'Latency', duration, [
    { name: 'read p50', style: '', value: latency('get_p50_us') },
    { name: 'p99', style: 'dashed', value: latency('get_p99_us') },
    { name: 'write p50', style: 'second', value: latency('write_p50_us') },
    { name: 'p99', style: 'second dashed', value: latency('write_p99_us') },
  ]),
  new Chart('charts', 'CPU', cores, [{ name: 'in use', style: '', value: (interval) => cpuOf(interval) || NaN }], 0.01),
];

/** @param {string} title @param {number} used @param {number} size @param {string} detail */
function gauge(title, used, size, detail, tone = '') {
  return element(`div.card.${tone}`,
    element('div.spread', element('h3', title), size ? `${bytes(used)} of ${bytes(size)}` : bytes(used)),
    bar(size && used / size), element('small', detail));
}

/** @param {Answer} answer */
function showResources({ status, disk_free_bytes: free, disk_bytes: size }) {
  show('resources',
    gauge('Disk', size - free, size, `${bytes(free)} free`, toneOf(status, ['disk'], status.node)),
    gauge('Live data in the log', status.bytes, status.log_bytes, counted(status.keys, 'key')),
    gauge('Memory', status.memory_bytes, status.memory_max, 'index and buffers',
      toneOf(status, ['memory'], status.node)));
}

/** @param {Answer} answer */
function showTop({ top, shows_names: named }) {
  const eachSecond = (/** @type {number} */ count) => frequency(1000 * count / top.window_ms);
  const none = top.requests ? 'None stands out.' : 'No requests.';
  byId('private').hidden = named;
  show('keys', table(['bucket / key', 'gets/s', 'writes/s', 'share'], top.keys.slice(0, TOP_ROWS).map((row) => [
    named ? facts(shortened(`${decoded(row.bucket)} / ${decoded(row.key)}`), row.register && 'register') : 'hidden',
    eachSecond(row.gets), eachSecond(row.writes), percent((row.gets + row.writes) / top.requests),
  ]), none));
  show('clients', table(['client', 'req/s', 'mean', 'worst'], top.clients.slice(0, TOP_ROWS).map((row) => [
    named ? facts(row.address, row.token) : 'hidden',
    eachSecond(row.gets + row.writes), duration(row.mean_us), duration(row.max_us),
  ]), none));
}

let showsDay = false;
let paused = false;
/** The answer that the page shows, and when it came. @type {Answer | undefined} */
let shown;
let shownAt = new Date();
/** The last verdict before any pause. @type {Verdict | undefined} */
let verdict;

/** @param {Verdict} which */
function showVerdict([tone, title, lines]) {
  document.title = facts(title, byId('cluster').textContent, 'Shoal');
  show('verdict', element(`div.card.${tone}`, element('p.state', title),
    element('ul', ...lines.map(([text, next]) => (
      element('li', ...[text].flat(), ...(next ? [' ', element('code', next)] : [])))))));
}

/** Dims the figures and tells their age, or takes both back. @param {'' | 'paused' | 'stale'} why */
function showAge(why) {
  byId('main').className = why;
  byId('age').hidden = !why;
  if (!why) return;
  const age = `from ${shownAt.toLocaleTimeString()}, ${elapsed(Math.max(0, Date.now() - shownAt.getTime()))} ago`;
  show('age', why === 'paused' ? `Paused. The figures below are ${age}.` : `The figures below are old: ${age}.`);
}

/** Keeps the advice, because people pause in order to read or copy it. */
function showPause() {
  const [tone, title, lines] = verdict ?? [];
  showVerdict(['paused', 'Paused', [
    [`This page is not being updated.${title ? ` Its last verdict was “${title}”.` : ''}`],
    ...(lines && tone !== 'good' ? lines : [])]]);
  showAge('paused');
}

/** @param {Answer} answer */
function showCharts(answer) {
  const field = showsDay ? 'day' : 'history';
  const spanMs = showsDay ? DAY_MS : MINUTES_MS;
  for (const chart of charts) chart.update(answer.cluster[field], spanMs);
  const starts = startsWithin(answer, spanMs);
  show('charts-coverage', starts && `The charts ${starts}.`);
}

/** @param {Answer} answer */
function showAnswer(answer) {
  const { status } = answer;
  show('cluster', status.cluster);
  show('node', facts(status.node, `up ${elapsed(status.uptime_ms)}`));
  show('version', `shoald ${status.version} (commit ${status.commit})`);
  showCluster(answer);
  showCharts(answer);
  showRegions(answer);
  showLinks(answer);
  showNodes(answer);
  showLevels(answer);
  showRing(answer);
  showMovement(answer);
  showRepairs(answer);
  showEvents(answer);
  showResources(answer);
  showTop(answer);
  [shown, shownAt, verdict] = [answer, new Date(), verdictOf(answer)];
  show('updated', shownAt.toLocaleTimeString());
  showVerdict(verdict);
  showAge('');
  byId('main').hidden = false;
}

/**
 * Where else to look, according to the last answer. If that saw no other member, this node may have been cut off.
 * @param {Answer} answer @returns {Line[]}
 */
function otherNodes(answer) {
  const all = membersOf(answer.status).filter(({ id, stray }) => id !== answer.status.id && !stray);
  const others = all.every(isAway) ? all : all.filter((member) => !isAway(member));
  const links = others.flatMap((member) => dashboardLink(answer, member) ?? []).slice(0, NAMED_MAX);
  if (others.length === 0) return [];
  return [[links.length === 0 ? 'Other nodes may be serving:'
    : ['Other nodes may be serving. Open the dashboard of ',
      ...links.flatMap((link) => [link, ', ']), 'or run:'], command('status', others[0])]];
}

/** @param {string} reason */
function showOutage(reason) {
  verdict = ['bad', 'No data from this node', [[`${reason} This page keeps trying, unless it is paused.`],
    ...(shown ? otherNodes(shown) : /** @type {Line[]} */ ([
      ['Other nodes may be serving:', 'shoal status --node OTHER']]))]];
  showVerdict(verdict);
  showAge('stale');
}

/** @returns {Promise<Answer | string>} the answer, or why there is none */
async function ask() {
  try {
    const response = await fetch('dashboard.json', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok) return `It answers with HTTP status ${response.status}.`;
    const answer = await response.json();
    // A stalled node cannot update its verdict, so its answer is not shown.
    return answer.status.members && !answer.stalled ? answer : `It is not ready: ${answer.not_ready}.`;
  } catch {
    return 'It does not answer.';
  }
}

let timer = 0;

async function poll() {
  const answer = paused ? null : await ask();
  clearTimeout(timer); // Resume polls at once, perhaps beside an earlier call.
  timer = setTimeout(poll, typeof answer === 'object' && answer?.cluster?.gathering ? GATHER_MS : POLL_MS);
  if (paused) showAge('paused');
  else if (typeof answer === 'string') showOutage(answer);
  else if (answer) showAnswer(answer);
}

// An answer may be unreadable, for example after an upgrade of the node. Old numbers must not look like live ones.
window.onunhandledrejection = () => showOutage('This page cannot read its answer: reload the page.');
byId('pause').onclick = () => {
  paused = !paused;
  show('pause', paused ? 'Resume' : 'Pause');
  if (paused) {
    showPause();
  } else if (verdict) { // The figures stay old until the node answers, which can take seconds.
    showVerdict(verdict);
    showAge('stale');
  }
  poll();
};
byId('span').onclick = () => {
  showsDay = !showsDay;
  show('span', showsDay ? 'Show 5 min' : 'Show a day');
  if (shown) showCharts(shown);
};
poll();
