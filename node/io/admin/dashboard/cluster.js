// SPDX-License-Identifier: Apache-2.0
// The verdict: what is wrong in the cluster, and the next command for each problem.

const STILL_MS = 60_000; // work that makes no progress for so long is stuck
const PURGE_BLOCKED_MS = 900_000; // these four are as in deploy/alerts.yml
const PURGE_STALLED_MS = 21_600_000;
const LAG_MS = 60_000;
const ROOM_LEFT_MS = 86_400_000;
const FAILING_SHARE = 0.05; // of the requests, and at least one a second, is an alarm

/** Leaves out former members. Gossip remembers a replaced node as a dead stray. @param {Status} status */
const membersOf = (status) => status.members
  .filter(({ state, stray }) => state !== 'removed' && (!stray || state === 'alive'))
  .sort((a, b) => `${a.region} ${a.zone} ${a.name}`
    .localeCompare(`${b.region} ${b.zone} ${b.name}`, 'en', { numeric: true }));

/** @param {Member} member */
const isAway = (member) => !member.stray && (member.state !== 'alive' || member.routed_around);

/** It calls itself unfit, and misses writes. @param {Member} member */
const isAiling = (member) => member.unfit.some((reason) => reason !== 'disk_slow');

/** Undefined if the member sends none, or they are old. @param {Answer} answer @param {Member} member */
const figuresOf = (answer, member) => answer.cluster.figures.find(({ id, present }) => present && id === member.id);

/** @param {Member} member @returns {[Tone, string]} */
function stateOf(member) {
  if (member.stray) return ['warn', 'not added'];
  if (member.state === 'left') return ['bad', 'stopped'];
  if (member.state !== 'alive') return ['bad', member.state];
  if (member.routed_around) return ['bad', 'unreachable'];
  if (member.unfit.length > 0) return [isAiling(member) ? 'bad' : 'warn', `unfit: ${member.unfit[0].replace('_', ' ')}`];
  if (member.repair?.stalled_loops) return ['bad', 'unable to write'];
  if (member.catching_up) return ['warn', 'catching up'];
  if (member.repair?.behind) return ['warn', 'behind'];
  return ['good', 'alive'];
}

/** @param {string} text */
const shellWord = (text) => (/^[\w.:/=-]+$/.test(text) ? text : `'${text.replaceAll('\'', '\'\\\'\'')}'`);

/** @param {string} words @param {Member} [member] the node to ask */
const command = (words, member) => [
  'shoal', words, globalThis.location?.protocol === 'https:' && '--tls',
  member?.address && `--node ${shellWord(member.address)}`,
].filter(Boolean).join(' ');

/** The lines whose condition holds. @param {[unknown, string, string][]} cases @returns {Line[]} */
const applying = (cases) => cases.filter(([holds]) => holds).map(([, text, next]) => [text, next]);

/** @param {Status} status @param {string} name @param {...string} topics */
const isAdvisedOn = ({ advice }, name, ...topics) => advice
  .some((each) => each.name === name && topics.includes(each.about));

/** The advice on a silent member comes before its outlook, which then need not say again that it is silent.
 * @param {Status} status */
const inReadingOrder = (status) => [
  ...status.advice.filter(({ about }) => about !== 'give_up'),
  ...status.advice.filter(({ about }) => about === 'give_up').map((outlook) => (
    isAdvisedOn(status, outlook.name, 'member') ? {
      ...outlook,
      text: outlook.text.replace(' does not answer, and ', ' ').replace(' does not answer. ', ' stays a member. '),
    } : outlook)),
];

/** The node's advice, which `shoal status` shows too.
 * @param {Status} status @param {boolean} urgent @param {Member} [self] @returns {Line[]} */
const adviceOf = (status, urgent, self) => inReadingOrder(status).filter(({ alarm }) => alarm === urgent)
  .map(({ name, text, command: words }) => [
    `${name && text.startsWith(`${name} `) ? text : text[0].toUpperCase() + text.slice(1)}`
      + (words ? ':' : '.'),
    command(words || 'status', self)]);

/** This node's status is newer than its figures. @param {Answer} answer @param {Member} member */
function gaugesOf(answer, member) {
  const { status } = answer;
  if (member.id !== status.id) return figuresOf(answer, member);
  return {
    ...figuresOf(answer, member),
    disk_full: status.disk_full,
    memory_bytes: status.memory_bytes,
    memory_max: status.memory_max,
    damaged: status.unreadable_keys || status.corrupt_bytes,
    tokens_stale: status.tokens_error,
    registers_waiting: status.register_partitions_waiting,
    not_ready: answer.not_ready,
    alone: status.alone,
    no_majority: false, // its advice says so
    memory_left_ms: status.purge.memory_left_ms,
    disk_left_ms: status.purge.disk_left_ms,
    tls_unusable: status.tls.error,
    tls_overdue: status.tls.overdue,
    tls_days_left: status.tls.days_left,
    settings_stale: status.settings_error,
    needs_restart: status.needs_restart.length,
  };
}

/**
 * Requests that the cluster has failed; a client's own mistakes do not count.
 * @param {Answer} answer @param {boolean} many whether to speak of an alarm, or of a warning @param {Member} [self]
 */
function failures({ cluster: { recent } }, many, self) {
  const causes = { timeout: recent.timeouts, unavailable: recent.unavailable, overloaded: recent.overloaded };
  const failed = causes.timeout + causes.unavailable + causes.overloaded;
  const rate = 1000 * failed / recent.ms;
  const codes = Object.entries(causes).flatMap(([code, count]) => (count ? code : []));
  return applying([[failed && many === (rate >= 1 && failed >= FAILING_SHARE * (recent.gets + recent.writes)),
    `In the last 10 s, ${frequency(rate)} requests a second failed with ${codes.join(' or ')}. `
      + 'The nodes\' logs name the causes. To see the load:', command('top', self)]]);
}

/** The nodes of a region are not ready by design while it is added or removed, or owns nothing.
 * @param {Answer} answer @param {Member} member */
const isResting = ({ status }, member) => status.regions
  .some(({ name, state }) => name === member.region && ['joining', 'leaving', 'idle'].includes(state));

/** The cause, if this node knows it. @param {unknown} cause */
const because = (cause) => (typeof cause === 'string' ? `: ${cause}` : '');

/** @param {Answer} answer @param {Member} member @param {Member} [self] */
function memberAlarms(answer, member, self) {
  const [{ name }, has] = [member, gaugesOf(answer, member)];
  // The advice names the cause of an unfit member. One before 0.8 only has its figures to show it.
  const untold = isAiling(member) ? undefined : has;
  return applying([
    [untold?.not_ready && !isResting(answer, member), `${name} is not ready: ${has?.not_ready}.`,
      command('status', member)],
    [untold?.alone, `No other machine answers ${name}: it is probably cut off. Check its network.`,
      command('status', member)],
    [has?.no_majority && !has.alone && !answer.status.advice.some(({ about }) => about === 'majority'),
      `No majority of the members answers ${name}. Check its network, and see which:`, command('status', member)],
    [has?.memory_left_ms && has.memory_left_ms < ROOM_LEFT_MS,
      `While purging waits, ${name}'s memory lasts about ${elapsed(has?.memory_left_ms ?? 0)}. `
      + 'Bring the missing members back, or raise memory_max. See which:', command('status', member)],
    [has?.disk_left_ms && has.disk_left_ms < ROOM_LEFT_MS,
      `While purging waits, ${name}'s disk lasts about ${elapsed(has?.disk_left_ms ?? 0)}. `
      + 'Bring the missing members back, or make room. See which:', command('status', member)],
    [untold?.disk_failed, `The disk of ${name} has failed. The node goes on by itself if it recovers. `
      + 'If not, copy what is readable to a new one, start the node, and then:', command('repair --wait', self)],
    [untold?.disk_full, `The disk of ${name} is nearly full, so it forwards puts. Delete keys, or add a node:`,
      command('add NEW --wait', self)],
    [untold?.memory_max && (untold.memory_bytes ?? 0) >= untold.memory_max,
      `${name} has reached memory_max, so it refuses new keys. Raise that and reload, or add a node:`,
      command('add NEW --wait', self)],
    [has?.damaged || member.repair?.damaged, `The store of ${name} is damaged. Check its disk, and see which keys:`,
      command('status', member)],
    [has?.tokens_stale, `${name} cannot load its token file, so revoked tokens still work. See why:`,
      command('status', member)],
  ]);
}

/**
 * Each node counts the partitions of its own region, as it sees them. This returns the highest count of another
 * member, unless this node has one itself.
 * @param {Answer} answer @param {number} own
 * @param {'partitions_degraded' | 'partitions_below_quorum' | 'registers_stopped'} field
 * @param {(partitions: string) => string} text @returns {Line[]}
 */
const seenElsewhere = (answer, own, field, text) => membersOf(answer.status)
  .map((member) => ({ member, count: figuresOf(answer, member)?.[field] ?? 0 }))
  .filter(({ member, count }) => !own && count && member.id !== answer.status.id)
  .sort((a, b) => b.count - a.count).slice(0, 1)
  .map(({ member, count }) => [`As ${member.name} sees it, ${text(counted(count, 'partition'))}. See why:`,
    command('status', member)]);

/** @param {Answer} answer @param {Member} [self] */
const alarms = (answer, self) => [
  ...failures(answer, true, self),
  ...linkAlarms(answer, self),
  ...applying([
    [answer.not_ready && !(self && membersOf(answer.status).includes(self)),
      `This node is not ready: ${answer.not_ready}.`, command('status', self)],
    [answer.status.partitions_below_quorum, 'Less than a quorum of the copies is good in '
      + `${counted(answer.status.partitions_below_quorum, 'partition')}. Bring their owners back, then:`,
    command('repair --wait', self)],
  ]),
  ...seenElsewhere(answer, answer.status.partitions_below_quorum, 'partitions_below_quorum',
    (partitions) => `less than a quorum of the copies is good in ${partitions}`),
  ...seenElsewhere(answer, answer.status.register_partitions_stopped, 'registers_stopped',
    (partitions) => `registers have no majority in ${partitions}`),
  ...adviceOf(answer.status, true, self),
  ...membersOf(answer.status).flatMap((member) => memberAlarms(answer, member, self)),
];

/** @param {Status} status @param {Member} [self] */
function stuckChange({ epoch }, self) {
  if (!epoch?.changing) return [];
  const slow = ['announce', 'agree'];
  return [
    ...epoch.waits_for.flatMap(({ name, reason, full, for_ms: ms, advice }) => applying([[
      full || reason === 'away' || reason === 'old_version' || (slow.includes(reason) && ms > STILL_MS),
      `The member change waits for ${name}: ${advice}.`, command('status --wait', self)]])),
    ...applying([
      [epoch.needs_force, 'The removals are unsafe together. See whether they can be cancelled, '
        + 'or repeat one with --force:', command('status', self)],
      [epoch.held_ms && epoch.goals.length, 'A hold delays the member change. To end it:', command('hold 0', self)],
    ]),
  ];
}

/** @param {Answer} answer @param {Member} member @param {Member} [self] */
function stuckMember(answer, member, self) {
  const [{ status }, { name, repair }, has] = [answer, member, gaugesOf(answer, member)];
  const fetches = repair?.uncopied || repair?.behind;
  const fails = (fetches || status.epoch?.handover_keys) && (repair?.failed || repair?.stalled_loops);
  const lacks = repair?.waits_for ?? membersOf(status).find((each) => each.repair_unsupported)?.name;
  const [moveMs, hintsMs] = [has?.move_still_ms ?? 0, has?.hints_still_ms ?? 0];
  const purgeMs = has?.purge_waiting_ms ?? 0;
  const undo = status.epoch?.stage === 'copying';
  return applying([
    [fails, `${name} cannot store the data that it fetches. Check its disk and memory_max, `
      + `${undo ? 'or take the change back' : 'then'}:`, command(undo ? 'cancel' : 'repair --wait', self)],
    [!fails && fetches && repair?.waits_for, `${name} cannot fetch its data without ${repair?.waits_for}. `
      + 'Bring that node back, then:', command('repair --wait', self)],
    [!fails && !repair?.waits_for && moveMs > STILL_MS,
      `${name} has data to move, but has moved none for ${elapsed(moveMs)}. See why:`, command('repair --wait', self)],
    [has?.registers_waiting && lacks, `${name} does not vote on registers in `
      + `${counted(has?.registers_waiting ?? 0, 'partition')} until it has compared them with ${lacks}. `
      + 'Start or upgrade that node. For other ways out:', command('status', member)],
    [hintsMs > STILL_MS, `${name} has delivered no hint for ${elapsed(hintsMs)}, although their owners answer. `
      + 'Check the owners\' disks and memory:', command('status', member)],
    [purgeMs > (status.purge.waits_for ? PURGE_BLOCKED_MS : PURGE_STALLED_MS),
      `${name} has waited ${elapsed(purgeMs)} to purge deleted keys. See why:`, command('status', member)],
  ]);
}

/** @param {Answer} answer @param {Member} member @param {Member} [self] */
function memberWarnings(answer, member, self) {
  const [{ name }, [tone, state], has] = [member, stateOf(member), gaugesOf(answer, member)];
  const differs = member.differs.filter((setting) => setting !== 'bucket');
  // `shoal add` refuses a name that is taken. If that member is away, the node's advice has the command.
  const waits = member.stray && !isAdvisedOn(answer.status, name, 'member', 'given_up');
  const isTaken = answer.status.members.some((other) => other.name === name && !other.stray);
  return applying([
    [waits && !isTaken, `${name} runs, but has not been added. Stop it, or add it:`,
      command(`add ${shellWord(name)} --wait`, self)],
    [waits && isTaken, `A second node is called ${name}. Stop it, or give it another name.`, command('status', self)],
    [tone !== 'good' && !member.stray && !isAway(member) && member.unfit.length === 0, `${name} is ${state}. To follow its repair:`,
      command('repair --wait', self)],
    [tone === 'good' && has?.registers_waiting,
      `${name} must compare its data before it votes on all registers.`, command('repair --wait', self)],
    [member.clock_differs, `The clock of ${name} differs from this node's. Check NTP on both:`, 'timedatectl'],
    [differs.length, `${name} has other settings: ${differs.join(', ')}. Compare the nodes' output of:`,
      'shoald --print-config'],
    [member.differs.includes('bucket'), `${name} has other defaults for buckets, so results depend on the node that `
      + 'is asked. Give all nodes the same [bucket] sections, then:', command('reload', self)],
    [has?.not_ready && isResting(answer, member), `${name} is not ready: ${has?.not_ready}.`,
      command('status', member)],
    [has?.settings_stale, `${name} cannot use its configuration file${because(has?.settings_stale)}. `
      + 'Its next start would fail. Correct the file, then:', command('reload', self)],
    [has?.needs_restart, `${name} needs a restart for some settings. See which:`, command('status', member)],
    [has?.tls_unusable, `${name} cannot use its certificate files${because(has?.tls_unusable)}. `
      + 'Correct them, and check:', command('status', member)],
    [has?.tls_overdue, `The certificate of ${name} has ${counted(has?.tls_days_left ?? 0, 'day')} left. `
      + 'Renew it, and check:', command('status', member)],
  ]);
}

/** @param {Region} region @param {Member} [self] @param {boolean} [several] the cluster has other regions */
const regionWarnings = ({ name, state, copies, owner_count: owners, members_up: up, lag_ms: lag }, self, several) => (
  applying([
    [up && state === 'serving' && lag > LAG_MS, `The region ${name} may lack this node's writes of the last ${elapsed(lag)}. `
      + 'Check the link, and follow its repair:', command('repair --wait', self)],
    [several && state === 'serving' && owners < copies, `The region ${name} has too few nodes for ${copies} copies.`,
      command('add NEW --wait', self)],
  ]));

/** @param {Answer} answer @param {Member} [self] */
const warnings = (answer, self) => [
  ...failures(answer, false, self),
  ...linkWarnings(answer, self),
  ...adviceOf(answer.status, false, self),
  ...answer.status.regions.flatMap((region) => regionWarnings(region, self, answer.status.regions.length > 1)),
  ...membersOf(answer.status).flatMap((member) => memberWarnings(answer, member, self)),
  ...seenElsewhere(answer, answer.status.partitions_degraded, 'partitions_degraded',
    (partitions) => `a copy is missing or behind in ${partitions}`),
  ...applying([
    // While a member is away, a repair would only wait for it.
    [answer.status.partitions_degraded && !membersOf(answer.status).some(isAway),
      `A copy is missing or behind in ${counted(answer.status.partitions_degraded, 'partition')}.`,
      command('repair --wait', self)],
    [answer.status.layout?.zones_shared, 'There are too few zones: some keys have two copies in one.',
      command('zone NODE=ZONE', self)],
    [answer.status.insecure, 'The cluster has no key: anyone who reaches the node ports can join. '
      + 'Make one for cluster_key_file:', 'shoald --make-key FILE'],
  ]),
];

/** @param {Answer} answer @returns {[Tone, string, Line[]]} */
function verdictOf(answer) {
  const { status } = answer;
  const members = membersOf(status);
  const self = status.members.find(({ id }) => id === status.id);
  const urgent = alarms(answer, self);
  const stuck = [...stuckChange(status, self), ...members.flatMap((member) => stuckMember(answer, member, self))];
  const lines = [...urgent, ...stuck, ...warnings(answer, self)];
  const { title, text } = status.verdict; // from node/status/verdict.c, as in `shoal status`
  if (title === 'Removed') return ['warn', title, [[text]]];
  if (title === 'Not serving') return ['warn', title, urgent];
  if (title === 'Alarm' || urgent.length > 0) return ['bad', 'Alarm', lines];
  if (stuck.length > 0) return ['warn', 'Stuck', lines];
  if (title !== 'Healthy') return ['warn', title, lines];
  if (lines.length > 0) return ['warn', 'Needs attention', lines];
  if (answer.cluster.gathering && members.some((member) => !figuresOf(answer, member))) {
    return ['busy', 'Checking', [['This node asks the members for their figures.']]];
  }
  if (status.epoch?.changing) return ['good', 'Healthy', [['A member change is in progress.']]];
  return ['good', 'Healthy', [['All nodes answer, every copy is good, and nothing is stuck.']]];
}
