// SPDX-License-Identifier: Apache-2.0
// Work in progress: member changes, recovery, hints and purging.

/** @param {string} title @param {string} detail @param {number} [done] a fraction */
function task(title, detail, done) {
  if (done === undefined) return element('li', element('div', element('b', title)), element('small', detail));
  return element('li', element('div.spread', element('b', title), percent(done)), bar(done),
    element('small', detail));
}

/** @param {Member} member */
function recovery({ name, repair }) {
  if (!repair?.behind) return [];
  return task(`${name} ${repair.recovering ? 'refills its store' : 'fetches missed writes'}`, facts(
    `${exact(repair.behind)} of ${counted(repair.partitions, 'partition')} to go`,
    repair.behind_bytes && `about ${bytes(repair.behind_bytes)}`,
    `${counted(repair.fetched, 'record')} fetched`,
    `for ${duration(repair.behind_ms * 1000)}`,
    repair.waits_for && `waits for ${repair.waits_for}`), 1 - repair.behind / repair.partitions);
}

/** @param {Epoch} epoch @param {Member[]} members */
function memberChange(epoch, members) {
  const waits = epoch.waits_for
    .filter(({ reason, full }) => full || reason === 'away' || reason === 'old_version')
    .map(({ name, advice }) => `waits for ${name}: ${advice}`);
  const fetching = members.map(({ name, repair }) => repair?.uncopied && `${name} lacks ${exact(repair.uncopied)}`);
  if (epoch.stage === 'copying') {
    return task('Member change: new owners fetch their data',
      facts(`${exact(epoch.copied)} of ${exact(epoch.copies)} partition copies done`, ...fetching, ...waits),
      epoch.copies > 0 ? epoch.copied / epoch.copies : undefined);
  }
  if (epoch.stage === 'switching') return task('Member change: reads move to the new owners', facts(...waits));
  return task('Member change: the members agree on the next step',
    facts(epoch.needs_force && 'the removals are unsafe together: repeat one with --force', ...waits));
}

/** @param {Status} status */
function showMovement(status) {
  const { epoch, purge, node } = status;
  const members = membersOf(status);
  const tasks = [
    epoch?.changing && memberChange(epoch, members),
    epoch?.handover_keys && task(`Former owners hand over ${counted(epoch.handover_keys, 'key')}`,
      'They delete each key once its new owners have it.'),
    epoch?.held_ms && task('Member changes and purging are on hold',
      `for another ${duration(epoch.held_ms * 1000)}; shoal hold 0 ends that`),
    ...members.flatMap(recovery),
    status.hints_pending && task(`${node} keeps ${counted(status.hints_pending, 'write')} for other nodes`,
      'It delivers them when their owners are back.'),
    purge.waiting && task(`${node} has ${counted(purge.waiting, 'deleted or expired key')} to purge`,
      facts(`${exact(purge.purged)} purged since its start`, purge.waits_for && `waits for ${purge.waits_for}`)),
  ].flatMap((each) => each || []);
  show('movement', ...(tasks.length > 0 ? tasks : [element('li.quiet', 'Nothing is in progress.')]));
}
