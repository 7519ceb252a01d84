// SPDX-License-Identifier: Apache-2.0
// Work in progress: member changes, recovery, hints, indexes and purging. And the sums of repairs, and recent events.

/** @param {string} title @param {string} detail @param {number} [done] a fraction */
function task(title, detail, done) {
  if (done === undefined) return element('li', element('div', element('b', title)), element('small', detail));
  return element('li', element('div.spread', element('b', title), percent(done)), bar(done),
    element('small', detail));
}

/** @param {Interval | undefined} recent @param {number} leftMs 0 if it is not known */
function pace(recent, leftMs) {
  const moves = recent?.moved_records;
  return facts(
    recent && (moves ? `${frequency(1000 * moves / recent.ms)} records/s` : 'no record moved in the last 10 s'),
    moves && recent.moved_bytes && `${bytes(1000 * recent.moved_bytes / recent.ms)}/s`,
    leftMs && (moves || !recent) ? `about ${elapsed(Math.max(leftMs, 1000))} left` : 'time left unknown');
}

/** @param {Answer} answer */
const clusterPace = ({ status, cluster: { recent } }) => pace(recent.nodes ? recent : undefined,
  Math.max(0, ...status.members.map(({ repair }) => repair?.left_ms ?? 0)));

/** @param {Answer} answer @param {Member} member */
function recovery(answer, member) {
  const { name, repair } = member;
  if (!repair?.behind) return [];
  return task(`${name} ${repair.recovering ? 'refills its store' : 'fetches missed writes'}`, facts(
    `${exact(repair.behind)} of ${counted(repair.partitions, 'partition')} to go`,
    repair.behind_bytes && `about ${bytes(repair.behind_bytes)}`,
    `for ${elapsed(repair.behind_ms)}`,
    pace(figuresOf(answer, member), repair.left_ms),
    repair.waits_for && `waits for ${repair.waits_for}`), 1 - repair.behind / repair.partitions);
}

/** @param {Answer} answer @param {Epoch} epoch */
function copyPace(answer, { copied_bytes: done, left_bytes: left, bytes_per_s: rate, left_ms: leftMs }) {
  if (!done || !left) return clusterPace(answer);
  return facts(`${bytes(done)} of about ${bytes(done + left)}`, `${bytes(rate)}/s`,
    leftMs ? `about ${elapsed(Math.max(leftMs, 1000))} left` : 'time left unknown');
}

/** @param {Answer} answer @param {Epoch} epoch */
function memberChange(answer, epoch) {
  const waits = epoch.waits_for.length > 0 && `waits for ${epoch.waits_for.map(({ name }) => name).join(', ')}`;
  if (epoch.stage === 'copying') {
    return task('Member change: new owners fetch their data',
      facts(`${exact(epoch.copied)} of ${exact(epoch.copies)} partition copies done`, copyPace(answer, epoch), waits),
      epoch.copies > 0 ? epoch.copied / epoch.copies : undefined);
  }
  if (epoch.stage === 'switching') return task('Member change: reads move to the new owners', facts(waits));
  return task('Member change: the members agree on the next step', facts(waits));
}

/** @param {Answer} answer */
function hints({ status }) {
  const away = membersOf(status).filter(isAway).map(({ name }) => name);
  const count = status.repairs.hints_pending;
  return count && task(`${counted(count, 'hint')} to deliver`, away.length > 0
    ? `Nodes keep the writes for an owner until it is back. Away: ${away.join(', ')}.`
    : 'All owners answer, so the nodes are passing these writes on.');
}

/** The figures name no bucket, so this names only the members. @param {Answer} answer */
function indexes(answer) {
  const [building, full] = /** @type {const} */ (['indexes_building', 'indexes_memory_full'])
    .map((field) => shortened(membersOf(answer.status).filter((member) => figuresOf(answer, member)?.[field])
      .map(({ name }) => name).join(', ')));
  return [
    building && task(`Secondary indexes are being built on ${building}`,
      'Their queries may wait. shoal index shows the progress.'),
    full && task(`Secondary indexes have no room on ${full}`,
      'Their queries may fail. Raise memory_max there, or drop an index; shoal index names them.'),
  ];
}

/** @param {Answer} answer */
function showMovement(answer) {
  const { epoch, purge, node } = answer.status;
  const tasks = [
    epoch?.changing && memberChange(answer, epoch),
    epoch?.handover_keys && task(`Former owners hand over ${counted(epoch.handover_keys, 'key')}`,
      facts('They delete each key once its new owners have it', clusterPace(answer))),
    epoch?.held_ms && task('Member changes and purging are on hold',
      `for another ${elapsed(epoch.held_ms)}; shoal hold 0 ends that`),
    ...membersOf(answer.status).flatMap((member) => recovery(answer, member)),
    hints(answer),
    ...indexes(answer),
    purge.waiting && task(`${node} has ${counted(purge.waiting, 'deleted or expired key')} to purge`,
      facts(`${exact(purge.purged)} purged since its start`, purge.waits_for && `waits for ${purge.waits_for}`,
        purge.memory_left_ms && `its memory lasts about ${elapsed(purge.memory_left_ms)}`,
        purge.disk_left_ms && `its disk lasts about ${elapsed(purge.disk_left_ms)}`)),
  ].flatMap((each) => each || []);
  show('movement', ...(tasks.length > 0 ? tasks : [element('li.quiet', 'Nothing is in progress.')]));
}

/** @param {Answer} answer */
function showRepairs({ status: { repairs } }) {
  const missing = repairs.left_out.map(({ name, reason }) => `${name} (${reason})`);
  show('repairs-coverage', facts('all nodes, since each one started',
    missing.length > 0 && `without ${missing.join(', ')}`));
  show('repairs',
    tile('Hints waiting', exact(repairs.hints_pending), 'for an owner', repairs.hints_pending ? 'warn' : ''),
    tile('Hints delivered', exact(repairs.hints_delivered), 'by hinted handoff'),
    tile('Read repairs', exact(repairs.read_repairs), 'sent after reads'),
    tile('Records fetched', exact(repairs.records_fetched), 'by anti-entropy'));
}

/** @param {Answer} answer */
function showEvents({ status, events }) {
  show('events', ...events.map(({ age_ms: age, kind, name }) => {
    const node = name || status.node;
    const text = {
      started: `${node} started`,
      restarted: `${node} restarted`,
      down: `${node} went down`,
      stopped: `${node} was stopped`,
      back: `${node} came back`,
      joined: `${node} joined`,
      left: `${node} left the cluster`,
      refill_began: `${node} began to refill its store`,
      refill_ended: `${node} refilled its store`,
      change_began: 'A member change began',
      change_ended: 'The member change ended',
    }[kind];
    return element('li.spread', element('span', text ?? kind), element('small', `${elapsed(age)} ago`));
  }));
}
