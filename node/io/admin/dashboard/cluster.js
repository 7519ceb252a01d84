// SPDX-License-Identifier: Apache-2.0
// The verdict and the members, as this node sees them.

/** @param {Status} status */
const membersOf = (status) => status.members.filter((member) => member.state !== 'removed')
  .sort((a, b) => `${a.zone} ${a.name}`.localeCompare(`${b.zone} ${b.name}`, 'en', { numeric: true }));

/** @param {Member} member @returns {[Tone, string]} */
function stateOf(member) {
  if (member.stray) return ['warn', 'not a member'];
  if (member.state === 'left') return ['bad', 'stopped'];
  if (member.state !== 'alive') return ['bad', member.state];
  if (member.routed_around) return ['bad', 'unreachable'];
  if (member.repair?.stalled_loops) return ['bad', 'unable to write'];
  if (member.catching_up) return ['warn', 'catching up'];
  if (member.repair?.behind) return ['warn', 'behind'];
  return ['good', 'alive'];
}

/** The texts whose condition holds. @param {[unknown, string][]} cases */
const applying = (cases) => cases.filter(([holds]) => holds).map(([, text]) => text);

/** @param {Answer} answer */
const alarms = ({ status, not_ready }) => applying([
  [not_ready, `This node is not ready: ${not_ready}.`],
  [status.alone, 'No other machine answers: this node is probably cut off.'],
  [status.partitions_below_quorum,
    `Less than a quorum of the copies is good in ${counted(status.partitions_below_quorum, 'partition')}.`],
  [status.disk_full, 'This node\'s disk is nearly full, so it forwards puts.'],
  [status.memory_max && status.memory_bytes >= status.memory_max,
    'This node has reached memory_max, so it refuses new keys.'],
  [status.unreadable_keys || status.corrupt_bytes, 'This node\'s store is damaged: check its disk.'],
  [status.tokens_error, `Revoked tokens still work: ${status.tokens_error}`],
]);

/** @param {Status} status */
const warnings = (status) => [
  ...membersOf(status).flatMap((member) => applying([
    [stateOf(member)[0] !== 'good', `${member.name} is ${stateOf(member)[1]}.`],
    [member.clock_differs, `The clock of ${member.name} differs from this node's: check NTP.`],
    [member.differs.length, `${member.name} has other settings: ${member.differs.join(', ')}.`],
  ])),
  ...applying([
    [status.partitions_degraded,
      `A copy is missing or behind in ${counted(status.partitions_degraded, 'partition')}.`],
    [status.layout?.zones_shared, 'There are too few zones: some keys have two copies in one.'],
    [status.insecure, 'The cluster has no key: anyone who reaches the node ports can join.'],
  ]),
];

/** @param {Answer} answer @returns {[Tone, string, string[]]} */
function verdictOf(answer) {
  const { status } = answer;
  const [urgent, others] = [alarms(answer), warnings(status)];
  const down = membersOf(status).some((member) => stateOf(member)[0] === 'bad');
  if (status.state !== 'serving') return ['warn', 'Not serving', urgent];
  if (urgent.length > 0) return ['bad', 'Alarm', [...urgent, ...others]];
  if (down) return ['warn', 'Degraded', others];
  if (status.partitions_degraded > 0) return ['warn', 'Recovering', others];
  if (others.length > 0) return ['warn', 'Needs attention', others];
  if (status.epoch?.changing) return ['good', 'Healthy', ['A member change is in progress.']];
  return ['good', 'Healthy', ['All nodes answer, and every copy is good.']];
}

/** @param {Member} member @param {Status} status */
function memberRow(member, status) {
  const [tone, state] = stateOf(member);
  const share = status.layout ? member.partitions / status.layout.partitions : 0;
  return element(`li.${tone}`,
    element('div.spread',
      element('span', element('b', member.name), ' ', element('small', member.address)),
      element('span.state', state)),
    bar(share),
    element('small', facts(
      `owns ${percent(share)} of keys`,
      member.id === status.id && 'this node',
      tone !== 'bad' && member.latency_us && `answers in ${duration(member.latency_us)}`,
      member.version && member.version !== status.version && `version ${member.version}`,
      member.refusal)));
}

/** @param {Status} status */
function showZones(status) {
  const { layout } = status;
  const members = membersOf(status);
  show('layout', facts(`as ${status.node} sees them`, status.epoch && `epoch ${exact(status.epoch.number)}`,
    layout && `${counted(layout.partitions, 'partition')} · up to ${counted(layout.n_max, 'owner')} each`));
  show('zones', ...[...new Set(members.map(({ zone }) => zone))].map((zone) => element('div.card',
    element('h3', element('span.quiet', zone ? 'Zone ' : 'No zone'), zone),
    element('ul.rows', ...members.filter((member) => member.zone === zone)
      .map((member) => memberRow(member, status))))));
}
