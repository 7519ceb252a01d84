// SPDX-License-Identifier: Apache-2.0
// The members, and the node's verdict with its advice. The page judges nothing: see node/status/advice.h.

/** Leaves out former members. Gossip remembers a replaced node as a dead stray. @param {Status} status */
const membersOf = (status) => status.members
  .filter(({ state, stray }) => state !== 'removed' && (!stray || state === 'alive'))
  .sort((a, b) => `${a.region} ${a.zone} ${a.name}`
    .localeCompare(`${b.region} ${b.zone} ${b.name}`, 'en', { numeric: true }));

/** @param {Member} member */
const isAway = (member) => !member.stray && (member.state !== 'alive' || member.routed_around);

/** The colour of the gravest advice on these topics, or '' if there is none.
 * @param {Status} status @param {string[]} topics @param {string} [name] a member or region; by default any */
function toneOf({ advice }, topics, name) {
  const found = advice.filter((each) => topics.includes(each.about) && each.name === (name ?? each.name));
  if (found.length === 0) return '';
  return found.some(({ alarm }) => alarm) ? 'bad' : 'warn';
}

/**
 * Returns a member's figures, or undefined if it sends none or they are out of date.
 * @param {Answer} answer @param {Member} member
 */
const figuresOf = (answer, member) => answer.cluster.figures.find(({ id, present }) => present && id === member.id);

/** @param {Status} status @param {Member} member @returns {[Tone, string]} */
function stateOf(status, member) {
  if (member.stray) return ['warn', 'not added'];
  if (member.state === 'left') return ['bad', 'stopped'];
  if (member.state !== 'alive') return ['bad', member.state];
  if (member.routed_around) return ['bad', 'unreachable'];
  if (member.unfit.length > 0) {
    const tone = toneOf(status, ['disk', 'memory', 'link'], member.name) || 'warn';
    return [tone, `unfit: ${member.unfit[0].replace('_', ' ')}`];
  }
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

/**
 * Puts the advice about giving up on a silent member last, so that it need not repeat that the member is silent.
 * @param {Status} status
 */
const inReadingOrder = (status) => [
  ...status.advice.filter(({ about }) => about !== 'give_up'),
  ...status.advice.filter(({ about }) => about === 'give_up').map((outlook) => (
    toneOf(status, ['member'], outlook.name) ? {
      ...outlook,
      text: outlook.text.replace(' does not answer, and ', ' ').replace(' does not answer. ', ' stays a member. '),
    } : outlook)),
];

/** The node's advice, which `shoal status` shows too.
 * @param {Status} status @param {boolean} urgent @param {Member} [self] @returns {Line[]} */
const adviceOf = (status, urgent, self) => inReadingOrder(status)
  .filter(({ alarm, in_absence: covered }) => alarm === urgent && !covered)
  .map(({ name, text, command: words }) => [
    `${name && text.startsWith(`${name} `) ? text : text[0].toUpperCase() + text.slice(1)}`
      + (words ? ':' : '.'),
    command(words || 'status', self)]);

/** @type {Record<string, Tone>} */
const TONES = { Healthy: 'good', Alarm: 'bad' };

/** @param {Answer} answer @returns {Verdict} */
function verdictOf({ status }) {
  const { title, text, absence } = status.verdict;
  const self = status.members.find(({ id }) => id === status.id);
  const lines = [...adviceOf(status, true, self), ...adviceOf(status, false, self)];
  if (absence) lines.unshift([`${absence}.`, command('status', self)]);
  if (status.waiting_for) lines.unshift([`This node is not ready: ${status.waiting_for}.`, command('status', self)]);
  return [TONES[title] ?? 'warn', title, lines.length > 0 ? lines : [[text]]];
}
