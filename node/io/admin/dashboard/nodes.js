// SPDX-License-Identifier: Apache-2.0
// The figures of the whole cluster, its regions, and the table of its nodes.

const NAMED_MAX = 3; // members that one line names

/** @param {Figures} figures */
const diskUsed = ({ disk_bytes: size, disk_free_bytes: free }) => (size ? 1 - free / size : 0);

/** @param {Interval} interval @param {keyof Interval} field */
const perSecond = (interval, field) => 1000 * interval[field] / interval.ms;

/** The cores in use. @param {Interval} interval */
const cpuOf = (interval) => perSecond(interval, 'cpu_us') / 1e6;

/** @param {number} value */
const cores = (value) => `${Number(value.toPrecision(2))}\u00a0${value === 1 ? 'core' : 'cores'}`;

/** As `top` shows it, so 100% is one core. @param {number} value */
const shareOfCore = (value) => (value < 0.01 ? '<\u00a01%' : `${Math.round(100 * value)}%`);

/** @param {Interval} interval */
const requestsOf = ({ gets, writes }) => gets + writes; // without health checks, `status` and the like

/** @param {Interval} interval */
const registerRate = (interval) => perSecond(interval, 'register_gets') + perSecond(interval, 'register_writes');

/** @param {number} us 0 if there was no request */
const timeOrDash = (us) => (us ? duration(us) : '–');

/** @param {string} title @param {string} value @param {string} detail @param {string} style */
const tile = (title, value, detail, style = '') => element(`div.card.tile.${style}`,
  element('h3.quiet', title), element('b', value), element('small', detail));

/**
 * Estimates the number of keys by dividing the stored copies by the copies of each key. That also works while some
 * members send no figures.
 * @param {Status} status @param {(readonly [Member, Figures])[]} known
 */
function keysTile(status, known) {
  let [stored, partitions] = [0, 0];
  for (const [{ repair, catching_up: refills, partitions: owned }, { keys }] of known) {
    if (refills || repair?.incoming || repair?.handover_keys) continue;
    stored += keys;
    partitions += owned;
  }
  const copies = known.reduce((sum, [, { keys }]) => sum + keys, 0);
  const keys = partitions && status.layout ? exact(Math.round(stored * status.layout.partitions / partitions)) : '–';
  return tile('Keys, estimated', keys, `${exact(copies)} copies`);
}

/**
 * A node's figures begin with its start. Names the members that have started within the span, the latest first.
 * @param {Answer} answer @param {number} spanMs
 */
function startsWithin(answer, spanMs) {
  const starts = membersOf(answer.status).flatMap((member) => {
    const figures = figuresOf(answer, member);
    const ageMs = figures ? figures.uptime_ms + figures.age_ms : spanMs;
    return ageMs < spanMs ? { name: member.name, ageMs } : [];
  }).sort((a, b) => a.ageMs - b.ageMs).map(({ name, ageMs }) => `${name} (${elapsed(ageMs)} ago)`);
  if (starts.length === 0) return '';
  const more = starts.length > NAMED_MAX ? ` and ${starts.length - NAMED_MAX} more` : '';
  return `may lack the requests before the start of ${starts.slice(0, NAMED_MAX).join(', ')}${more}`;
}

/** @param {Answer} answer */
function showCluster(answer) {
  const { status, cluster: { recent } } = answer;
  const members = membersOf(status).filter(({ stray }) => !stray);
  const known = members.flatMap((member) => {
    const figures = figuresOf(answer, member);
    return figures ? [/** @type {const} */ ([member, figures])] : [];
  });
  const missing = members.filter((member) => !figuresOf(answer, member)).map(({ name }) => name);
  show('coverage', facts('last 10 s', missing.length > 0
    ? `${known.length} of ${counted(members.length, 'node')}, without ${shortened(missing.join(', '))}`
    : counted(members.length, 'node')));
  if (known.length === 0) return show('tiles', element('p.card.quiet', 'No figures yet.'));
  const [{ name }, fullest] = known.reduce((most, each) => (diskUsed(each[1]) > diskUsed(most[1]) ? each : most));
  const [gets, writes] = [perSecond(recent, 'gets'), perSecond(recent, 'writes')];
  return show('tiles',
    tile('Requests per second', frequency(gets + writes),
      facts(`${frequency(gets)} reads`, `${frequency(writes)} writes`,
        registerRate(recent) && `${frequency(registerRate(recent))} of them for registers`)),
    tile('Errors per second', frequency(perSecond(recent, 'errors')),
      `${percent(recent.errors / Math.max(requestsOf(recent), recent.errors, 1))} of requests`,
      toneOf(status, ['requests'])),
    tile('Read p99', timeOrDash(recent.get_p99_us), `median ${timeOrDash(recent.get_p50_us)}`),
    tile('Write p99', timeOrDash(recent.write_p99_us), `median ${timeOrDash(recent.write_p50_us)}`),
    keysTile(status, known),
    tile('Fullest disk', percent(diskUsed(fullest)), `${name} · ${bytes(fullest.disk_free_bytes)} free`,
      toneOf(status, ['disk'], name)));
}

/** @param {Answer} answer */
function showRegions({ status }) {
  byId('regions-section').hidden = status.regions.length < 2;
  show('regions', ...status.regions.map((region) => {
    const { name, state, copies, members, members_up: up } = region;
    const behind = region.lag_known ? `${lagText(region)} lag` : `lag ${lagText(region)}`;
    const tone = up < members ? 'warn' : toneOf(status, ['lag'], name);
    return tile(name, name === status.region ? 'this region' : behind,
      facts(state, `${copies} ${copies === 1 ? 'copy' : 'copies'}`, `${up} of ${counted(members, 'node')} up`),
      up ? tone : 'bad');
  }));
}

/**
 * The URL of a member's dashboard, or ''. A loopback port of another machine gets no link. Nor does any
 * other address if this page was opened on loopback: the browser has then come through a tunnel or the
 * published port of a container, and probably cannot reach the nodes' own network.
 * @param {Answer} answer @param {Member} member
 */
function dashboardOf({ cluster }, member) {
  const parts = (text = '') => /^([\d.]+|\[[\da-f:.]+\]):(\d+)$/.exec(text)?.slice(1) ?? [];
  const isLoopback = (/** @type {string} */ host) => /^(127\.[\d.]+|\[::1\]|(.*\.)?localhost)$/.test(host);
  const [host, port] = parts(cluster.figures.find(({ id }) => id === member.id)?.admin);
  const [machine] = parts(member.node_address);
  if (!host || !machine || (isLoopback(host) && !isLoopback(machine))) return '';
  const target = host === '0.0.0.0' || host === '[::]' ? machine : host;
  return isLoopback(target) === isLoopback(location.hostname) ? `${location.protocol}//${target}:${port}/` : '';
}

/** The member's name as a link, or undefined. @param {Answer} answer @param {Member} member */
function dashboardLink(answer, member) {
  const href = member.id === answer.status.id ? '' : dashboardOf(answer, member);
  return href ? Object.assign(element('a', member.name), { href }) : undefined;
}

/** @param {Member} member */
function whyNoFigures(member) {
  if (isAway(member) || member.stray) return facts('no figures', member.refusal);
  return 'waiting for its figures';
}

/** @param {Answer} answer @param {Member} member */
function nodeRow(answer, member) {
  const [{ status }, [tone, state], has] = [answer, stateOf(answer.status, member), figuresOf(answer, member)];
  const cells = has ? [
    frequency(1000 * requestsOf(has) / has.ms), frequency(perSecond(has, 'errors')),
    timeOrDash(has.get_p99_us), timeOrDash(has.write_p99_us), exact(has.keys), percent(diskUsed(has)),
    bytes(has.memory_bytes), has.cpu_us ? shareOfCore(cpuOf(has)) : '–',
  ].map((text) => element('td', text))
    : [Object.assign(element('td.quiet.none', whyNoFigures(member)), { colSpan: 8 })];
  return element('tr',
    element('td', dashboardLink(answer, member) ?? element('b', member.name), ' ',
      element('small', facts(member.address, member.id === status.id && 'this node',
        member.version && `version ${member.version}`))),
    element(`td.${tone}`, element('span.state', state)),
    element('td', facts(status.regions.length > 1 && member.region, member.zone) || '–'),
    element('td', isAway(member) ? '–' : timeOrDash(member.latency_us)), ...cells);
}

/** @param {Answer} answer */
function showNodes(answer) {
  const headings = ['node', 'state', answer.status.regions.length > 1 ? 'region · zone' : 'zone', 'answers in',
    'req/s', 'errors/s', 'read p99', 'write p99', 'keys', 'disk used', 'memory', 'CPU'];
  show('viewpoint', `as ${answer.status.node} sees them`);
  show('nodes', element('table', element('thead', element('tr', ...headings.map((text) => element('th', text)))),
    element('tbody', ...membersOf(answer.status).map((member) => nodeRow(answer, member)))));
}
