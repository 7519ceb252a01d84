// SPDX-License-Identifier: Apache-2.0
// The ring: a sector for each partition, and a lane for each member, filled where it is an owner.
// The rim shows the state of the partitions.

// An owner's state, as in node/status/dashboard.c.
const [COPY_AWAY, COPY_BEHIND, COPY_MASK, OWNER_ARRIVES, OWNER_LEAVES] = [0, 1, 3, 4, 8];

const RIM = { away: 'with an owner away', behind: 'behind', moving: 'moving' };

/**
 * Returns the owners of each partition. The result is empty until all event loops are serving.
 * @param {Answer['ring']} loops
 */
function partitionsOf(loops) {
  /** @type {{ id: unknown, state: number }[][]} */
  const partitions = [];
  for (const [index, loop] of loops.entries()) {
    if (!loop) return [];
    const raw = Uint8Array.from(atob(loop.owners), (c) => c.charCodeAt(0));
    for (let at = 0, partition = index; at < raw.length; at += 1 + 2 * raw[at], partition += loops.length) {
      partitions[partition] = Array.from({ length: raw[at] },
        (_, i) => ({ id: loop.members[raw[at + 1 + 2 * i]].id, state: raw[at + 2 + 2 * i] }));
    }
  }
  return partitions;
}

/** `from` and `to` are fractions of the ring. @param {number} from @param {number} to @param {number[]} radii */
function sector(from, to, [inner, outer]) {
  const point = (/** @type {number} */ turn, /** @type {number} */ radius) => (
    `${(radius * Math.sin(2 * Math.PI * turn)).toFixed(2)} ${(-radius * Math.cos(2 * Math.PI * turn)).toFixed(2)}`);
  return `M${point(from, outer)}A${outer} ${outer} 0 0 1 ${point(to, outer)}`
    + `L${point(to, inner)}A${inner} ${inner} 0 0 0 ${point(from, inner)}Z`;
}

/**
 * Returns a member's colour. Red and amber are reserved for the partition states on the rim.
 * @param {number} index @param {number} count
 */
const colourOf = (index, count) => `hsl(${120 + 180 * (index + 0.5) / count} 55% ${index % 2 ? 58 : 42}%)`;

/** @param {Record<string, string>} attributes @param {string} text */
const legendRow = (attributes, text, detail = '') => element('li',
  shape('svg', { viewBox: '0 0 1 1', class: 'swatch' }, shape('path', { d: 'M0 0h1v1H0z', ...attributes })),
  text, ' ', element('small', detail));

/** Explains the members' shares, which add up to more than 100% and need not be equal. @param {Member[]} members */
function aboutShares(members) {
  const differs = (/** @type {(a: Member, b: Member) => boolean} */ test) => (
    members.some((a) => members.some((b) => a.region === b.region && test(a, b))));
  const inZone = (/** @type {Member} */ { region, zone }) => (
    members.filter((other) => other.region === region && other.zone === zone).length);
  return ['Each share counts all keys of which the node has a replica.',
    differs((a, b) => a.zone !== '' && inZone(a) < inZone(b) && a.partitions > 1.05 * b.partitions)
      && 'The replicas of a key go to different zones, so a node owns more if its zone has fewer nodes.',
    differs((a, b) => a.weight !== b.weight) && 'A node with a higher weight owns more.',
  ].filter(Boolean).join(' ');
}

/** A region with too few members has fewer replicas than it should. @param {Region[]} regions */
function aboutReplicas(regions) {
  const total = regions.reduce((sum, { owner_count: owners }) => sum + owners, 0);
  const wanted = (/** @type {Region} */ { owner_count: owners, copies }) => (
    owners < copies ? ` (${copies} wanted)` : '');
  return `${counted(total, 'replica')} of each key${regions.length === 1 ? wanted(regions[0])
    : `: ${regions.map((region) => `${region.owner_count} in ${region.name}${wanted(region)}`).join(', ')}`}`;
}

/** @param {Answer} answer */
function showRing({ status, ring }) {
  const partitions = partitionsOf(ring);
  const members = membersOf(status).filter(({ stray }) => !stray);
  /** @type {Map<unknown, string[]>} by the id of a member, or a key of RIM */
  const sectors = new Map([...members.map(({ id }) => id), ...Object.keys(RIM)].map((key) => [key, []]));
  const width = Math.min(54 / members.length, 12);
  const lanes = new Map(members.map(({ id }, i) => [id, [84 - (i + 0.85) * width, 84 - i * width]]));
  partitions.forEach((owners, p) => {
    const draw = (/** @type {unknown} */ key, /** @type {number[]} */ radii) => (
      sectors.get(key)?.push(sector(p / partitions.length, (p + 1) / partitions.length, radii)));
    for (const { id } of owners) draw(id, lanes.get(id) ?? []);
    if (owners.some(({ state }) => (state & COPY_MASK) === COPY_AWAY)) draw('away', [96, 100]);
    if (owners.some(({ state }) => (state & COPY_MASK) === COPY_BEHIND)) draw('behind', [91.5, 95.5]);
    if (owners.some(({ state }) => state & (OWNER_ARRIVES | OWNER_LEAVES))) draw('moving', [87, 91]);
  });
  show('layout', status.layout ? facts(counted(status.layout.partitions, 'partition'), aboutReplicas(status.regions))
    : '');
  if (partitions.length === 0) return show('ring', element('p.quiet', 'This node has no ring yet.'));
  const paint = members.map((member, i) => (
    { fill: colourOf(i, members.length), opacity: isAway(member) ? '.35' : '1' }));
  const pathOf = (/** @type {unknown} */ key) => sectors.get(key)?.join('') ?? '';
  return show('ring',
    shape('svg', { viewBox: '-100 -100 200 200', role: 'img', 'aria-label': 'The owners of each partition' },
      ...members.map(({ id }, i) => shape('path', { ...paint[i], d: pathOf(id) })),
      ...Object.keys(RIM).map((key) => shape('path', { class: key, d: pathOf(key) }))),
    element('div',
      element('ul', ...members.map(({ name, partitions: owned }, i) => (
        legendRow({ fill: paint[i].fill }, name,
          facts(`owns ${percent(owned / partitions.length)} of keys`, isAway(members[i]) && 'away')))),
      element('li', element('small', aboutShares(members)))),
      element('ul', ...Object.entries(RIM).map(([key, text]) => (
        legendRow({ class: key }, `${exact(sectors.get(key)?.length ?? 0)} ${text}`))))));
}
