# SPDX-License-Identifier: Apache-2.0
"""promtool shows for each rule of deploy/alerts.yml when it fires and when it does not.
A rule's cases are in CASES, or in a file *_alerts.yml beside this one."""
import copy
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess

import yaml
import pytest

from harness.cluster import not_installed

HERE = pathlib.Path(__file__).resolve().parent
RULES = HERE.parents[2] / 'deploy/alerts.yml'
A, AB = {'instance': 'a'}, {'instance': 'a', 'peer': 'b'}
NO, YES = '0x99', '1x99'


def case(name, severity, minute, labels, summary, series):
    """A series has a value for each minute. The alert is silent before that minute, and then fires once.
    Instance z is a near miss, and must never fire."""
    alert = {'exp_labels': {**labels, 'severity': severity}, 'exp_annotations': {'summary': summary}}
    return {'interval': '1m',
            'input_series': [{'series': key, 'values': values} for key, values in series.items()],
            'alert_rule_test': [{'alertname': name, 'eval_time': f'{minute - 1}m', 'exp_alerts': []},
                                {'alertname': name, 'eval_time': f'{minute}m', 'exp_alerts': [alert]}]}


def of(metric, more='', **instances):
    return {f'{metric}{{instance="{name}"{more}}}': values for name, values in instances.items()}


def certificates(**instances):
    """Each has its lifetime, and the seconds that are left in each minute."""
    series = {}
    for name, (lifetime, left) in instances.items():
        for metric, values in (('lifetime_seconds', [lifetime] * len(left)), ('remaining_seconds', left),
                               ('days_left', [each / DAY for each in left])):
            series |= of(f'shoal_tls_certificate_{metric}', **{name: ' '.join(map(str, values))})
    return series


DAY = 86400
PUNCTUAL = {'y': (DAY, [DAY // 3] * 20), 'z': (600, [600, 480, 360, 240, 200] * 4)}
FAILING = of('shoal_tls_handshake_failures_total', a='0+60x30', y='0+1x30', z='0 500x30')
PEER, JOB = ',peer="b"', ',job="shoal"'
EU, US = ',region="eu"', ',region="us"'
STALLED = 'a has data to move and makes no progress; `shoal status` says why'
DAMAGE = 'a has unreadable records: look at its disk'
CASES = [
    case('ShoalGatewayDown', 'ticket', 2, {**A, 'job': 'shoal-gateway'}, 'the gateway a does not answer',
         {**of('up', ',job="shoal-gateway"', a=NO, z='0 1x9'), **of('up', JOB, y=NO)}),
    case('ShoalGroupNearlyFull', 'ticket', 1, A,
         'a group of keys is nearly full: the log of a names it',
         of('shoal_fullest_group_percent', a='80x9', z=NO)),
    case('ShoalFilesVanished', 'page', 1, {**A, 'check': 'store_in_place'},
         'files of a were deleted or moved: do not stop it, and see `shoal status`',
         {**of('shoal_check_failed', ',check="store_in_place"', a='0 1x9', y=NO),
          **of('shoal_check_failed', ',check="lasting_store"', z=YES)}),
    case('ShoalGatewayCutOff', 'page', 2, A, 'no node answers the gateway a',
         of('shoal_gateway_nodes_answer', a=NO, z='0 1x9')),
    case('ShoalGatewayFails', 'page', 11, A,
         'more than 5 % of the requests at the gateway a fail: see `shoal status`',
         {**of('shoal_gateway_requests_total', a='0+100x30', z='0+100x30'),
          **of('shoal_gateway_server_errors_total', a='0+6x30', z='0+4x30')}),
    case('ShoalGatewayFull', 'ticket', 11, A, 'the gateway a refuses connections: raise --max-connections',
         of('shoal_gateway_refused_total', a='0+1x30', z='0 500x30')),
    case('ShoalGatewayShortOfMemory', 'ticket', 16, A,
         'clients of the gateway a wait for memory: raise --max-memory-mib',
         of('shoal_gateway_memory_waits_total', a='0+1x30', z='0 500x30')),
    *(case('ShoalGatewayCertificate', 'ticket', 5, A,
           'the gateway a needs a new certificate, or cannot use it: see its log', series)
      for series in (of('shoal_gateway_certificate_unusable', a=YES, z='1 0x9'),
                     of('shoal_gateway_certificate_expiry_seconds', a=f'{6 * DAY}x9', z=f'{8 * DAY}x9'))),
    case('ShoalNodeDown', 'ticket', 2, {**A, 'job': 'shoal'}, 'a does not answer: others stand in for it',
         {**of('up', JOB, a=NO, z='0 1x9'), **of('up', ',job="other"', y=NO)}),
    case('ShoalNodesDown', 'page', 7, {},
         '2 nodes do not answer: keys with two owners among them have one copy',
         of('up', JOB, a=NO, b='1x4 0x9', z=YES)),
    case('ShoalAllGone', 'page', 7, {},
         'Prometheus reaches no node: all are down, or the job shoal has no targets',
         {**of('up', JOB, a='1x4 stale', b=NO), **of('up', ',job="other"', z=YES)}),
    case('ShoalCertificateExpires', 'ticket', 6, A, 'the certificate of a has 13.0 days left: renew it',
         certificates(a=(90 * DAY, [14 * DAY] + [13 * DAY] * 9), **PUNCTUAL)),
    case('ShoalCertificateExpires', 'ticket', 6, A, 'the certificate of a has 0.2 days left: renew it',
         certificates(a=(DAY, [DAY // 3] + [DAY // 5] * 9), **PUNCTUAL)),
    case('ShoalCertificateExpiresNow', 'page', 2, A,
         'the certificate of a has 12h 0m 0s left: then clients refuse this node',
         certificates(a=(90 * DAY, [DAY] + [DAY // 2] * 9), **PUNCTUAL)),
    case('ShoalCertificateExpiresNow', 'page', 2, A,
         'the certificate of a has 0s left: then clients refuse this node',
         certificates(a=(600, [100] + [0] * 9), **PUNCTUAL)),
    case('ShoalHandshakesFail', 'ticket', 11, A,
         'TLS handshakes keep failing at a: `client-refused` in its log says why', FAILING),
    case('ShoalNoHandshakeSucceeds', 'page', 11, A,
         'a has no TLS client, and handshakes fail: `client-refused` in its log says why',
         {**FAILING, **of('shoal_tls_handshake_failures_total', x='0+60x30'),
          **of('shoal_tls_connections', a=NO, x=YES, y=NO, z=NO)}),
    case('ShoalNotReady', 'ticket', 5, A, 'a takes no requests; its /readyz says why',
         of('shoal_node_ready', a=NO, z='0x3 1x9')),
    case('ShoalEpochWaits', 'ticket', 16, {'member': 'c'},
         'Purging and changes of members wait for c; see `shoal status`',
         of('shoal_epoch_wait_seconds', ',member="c"', a='0+60x20', b='0+59x20')),
    case('ShoalChangeStuck', 'ticket', 15, A,
         'The members have not agreed on a change; `shoal status` says why',
         of('shoal_epoch_changes_wanted', a=YES, z='1x9 0x9')),
    case('ShoalMoveStalled', 'ticket', 21, A, STALLED,
         {**of('shoal_partitions_uncopied', a=YES, y=NO, z=YES),
          **of('shoal_repair_records_total', a='7x99', y='7x99', z='0+1x99')}),
    case('ShoalMoveStalled', 'ticket', 20, A, STALLED,
         of('shoal_handover_keys', a='9x99', y=NO, z='99-1x50')),
    case('ShoalDiskFailed', 'page', 1, A, 'a takes no writes: its disk reports errors or hangs',
         of('shoal_disk_failed', a='0 1', z=NO)),
    case('ShoalDiskSlow', 'ticket', 5, A,
         'a has a slow disk, so requests go around it; its log has the details',
         of('shoal_disk_slow', a=YES, z='1 0x20')),
    case('ShoalUdpBlocked', 'page', 1, {**A, 'peer': 'c'},
         'c answers a by TCP and not by UDP: check the firewall',
         of('shoal_peer_udp_blocked', ',peer="c"', a=YES, z='1 0')),
    case('ShoalDiskNearlyFull', 'page', 1, A, 'a has a nearly full disk: make room',
         of('shoal_disk_floor', a=YES, z='1 0')),
    case('ShoalTokensStale', 'page', 1, A, 'a cannot load its token file: revoked tokens still work',
         of('shoal_tokens_stale', a=YES, z='1 0')),
    case('ShoalDamage', 'ticket', 1, A, DAMAGE, of('shoal_store_unreadable_keys', a='0 1', z=NO)),
    case('ShoalDamage', 'ticket', 1, A, DAMAGE, of('shoal_store_corrupt_bytes', a='0 1', z=NO)),
    case('ShoalScrubLate', 'ticket', 60, A,
         'a has not checked its whole store for a week: see whether its disk is overloaded',
         of('shoal_store_scrub_age_seconds', a=f'{8 * DAY}x99', z=f'{6 * DAY}+60x99')),
    case('ShoalSegmentNumbersLow', 'ticket', 60, A,
         'a needs a restart that copies its store: `shoal status` says why',
         of('shoal_store_newest_segment', a=f'{3 << 30}x99', z=f'{2 << 30}+60x99')),
    case('ShoalCatchingUp', 'ticket', 60, A,
         'a has not refilled its store in an hour: shoal status says whom it waits for',
         of('shoal_store_catching_up', a=YES, z='1x50 0x20')),
    # Node b is cut off, and z owns nothing.
    case('ShoalPartitionsBelowQuorum', 'page', 7, {},
         '3 partitions have good copies on less than a quorum of owners: see shoal status',
         {**of('shoal_partitions_below_quorum', a='0x4 3x9', b='256x99', z=NO),
          **of('shoal_partitions_owned', a=YES, b=YES, z=NO)}),
    # A healthy region must not hide another one's trouble.
    case('ShoalPartitionsBelowQuorum', 'page', 7, {'region': 'eu'},
         '3 partitions have good copies on less than a quorum of owners: see shoal status',
         {**of('shoal_partitions_below_quorum', a='0x4 3x9', z=NO),
          **of('shoal_partitions_owned', a=YES, z=YES),
          **of('shoal_region_own', EU, a=YES, z=NO), **of('shoal_region_own', US, a=NO, z=YES)}),
    # Node b is cut off, and the region of z has a majority.
    case('ShoalRegistersStopped', 'page', 7, {'region': 'eu'},
         'Registers have no majority in 3 partitions: `shoal status` names the missing owner',
         {**of('shoal_register_partitions_stopped', a='0x4 3x9', b='256x99', z=NO),
          **of('shoal_partitions_owned', a=YES, b=YES, z=YES),
          **of('shoal_region_own', EU, a=YES, b=YES, z=NO), **of('shoal_region_own', US, a=NO, b=NO, z=YES)}),
    case('ShoalTransactionBlocked', 'page', 7, {},
         'An unfinished transaction blocks a register: `shoal status` names the missing owners',
         of('shoal_transaction_blocked', a='0x4 1x9', z='1 0x9')),
    case('ShoalGiveUpPlanned', 'ticket', 6, {},
         'A member is away, and will be given up in 54m 0s: `shoal status` names it',
         {**of('shoal_give_up_state', a='0 1x99', z='2x99'),
          **of('shoal_give_up_in_seconds', a='3600-60x50', z=NO)}),
    case('ShoalGiveUpBlocked', 'ticket', 17, {},
         'A member is away and cannot be given up, so tombstones pile up: `shoal status` says why',
         of('shoal_give_up_state', a='0 1 3x99', z='2x99')),
    case('ShoalNoRoomForLoss', 'ticket', 16, {},
         'The cluster has no room to restore the replicas of a lost member:'
         ' `shoal status` says what is short',
         of('shoal_no_room_for_loss', a='0 1x99', z=NO)),
    case('ShoalMemberGivenUp', 'ticket', 1, {},
         'The cluster has given up 1 of its members: start or replace those that `shoal status` names',
         of('shoal_members_given_up', a='0 1', z=NO)),
    case('ShoalStoreSetAside', 'ticket', 1, A,
         'a has set an old store aside, which may hold last copies: see `shoal status`',
         of('shoal_store_set_aside', a='0 1', z=NO)),
    case('ShoalMemoryRunsOut', 'page', 16, A,
         'While purging waits, a will refuse new keys in 23h 0m 0s: `shoal status` names the missing member',
         of('shoal_purge_memory_left_seconds', a='0 82800x99', y=NO, z='86400x99')),
    case('ShoalDiskRunsOut', 'page', 16, A,
         'While purging waits, the disk of a will be full in 23h 0m 0s: `shoal status` names the '
         'missing member',
         of('shoal_purge_disk_left_seconds', a='0 82800x99', y=NO, z='86400x99')),
    case('ShoalSettingsUnusable', 'page', 6, A,
         'a cannot use its settings file, so its next start will fail: `shoal status` says why',
         of('shoal_settings_stale', a='0 1x99', z='0 1 1 0x99')),
    # Nodes a and b are in eu, and z is in us. Only b loses its links first, and y is not ready.
    case('ShoalRegionAway', 'page', 7, {'region': 'us'},
         'The other regions reach no member of us: each_quorum fails, and purging waits',
         {**of('shoal_region_members_up', US, a='3x4 0x9', b=NO, z=YES),
          **of('shoal_region_own', US, a=NO, b=NO, z=YES),
          **of('shoal_region_members_up', EU, y=NO), **of('shoal_region_own', EU, y=NO),
          **of('shoal_node_ready', a=YES, b=YES, y=NO, z=YES)}),
    case('ShoalRegionLags', 'ticket', 7, {'region': 'us'},
         'us may lack writes of the last 7m 0s: check whether the link is cut or full',
         {**of('shoal_region_lag_seconds', US, a='0+60x99', b=NO),
          **of('shoal_region_serving', US, a=YES, b=YES),
          **of('shoal_region_lag_seconds', EU, z='0+60x99'), **of('shoal_region_serving', EU, z=NO)}),
    case('ShoalComparisonOld', 'ticket', 61, A,
         'a has not compared a partition for an hour: shoal repair --wait says why',
         {**of('shoal_repair_oldest_comparison_seconds', a='0+60x99', z='0+60x99'),
          **of('shoal_epoch_stage', a=NO, z=YES)}),
    case('ShoalPeerRoutedAround', 'ticket', 10, AB, 'a cannot reach b',
         {**of('shoal_peer_routed_around', PEER, a=YES, y=NO, z=YES),
          **of('shoal_node_ready', a=YES, y=YES, z=NO)}),
    case('ShoalMemoryNearlyFull', 'page', 5, A, 'a will refuse new keys: raise memory_max, or delete',
         {**of('shoal_memory_bytes', a='91x9', y='89x9', z='91x9'),
          **of('shoal_memory_max_bytes', a='100x9', y='100x9', z=NO)}),
    case('ShoalHintsPile', 'ticket', 61, A, 'a has kept more than 256 MiB for absent owners for an hour',
         of('shoal_hints_pending_bytes', a='0 268435457x99', z='268435456x99')),
    case('ShoalIdentityTwice', 'page', 3, A, 'another process has the identity of a: end one of them',
         of('shoal_gossip_twins_total', a='0x2 1x9', z=YES)),
    case('ShoalNodeWithoutTokens', 'page', 1, {**A, 'setting': 'client_auth_file'},
         'a or a peer has no client_auth_file: it serves all data without a token',
         {**of('shoal_members_differing', ',setting="client_auth_file"', a=YES, y=NO),
          **of('shoal_members_differing', ',setting="tokens"', z=YES)}),
    case('ShoalSettingsDiffer', 'ticket', 15, {**A, 'setting': 'tokens'},
         'a and a peer differ in tokens: see shoal status',
         {**of('shoal_members_differing', ',setting="tokens"', a=YES, y=NO),
          **of('shoal_members_differing', ',setting="client_auth_file"', z=YES)}),
    case('ShoalClocksDiffer', 'page', 2, AB,
         'the clocks of a and b differ: lww and expiry need right clocks on most members',
         of('shoal_peer_clock_difference_seconds', PEER, a='0.6x9', z='0.4x9')),
    case('ShoalRequestsFail', 'page', 16, {'method': 'put'},
         'more than one put in a hundred fails: `shoal status` says where',
         {**of('shoal_requests_total', ',method="put",code="ok"', a='0+100x30'),
          **of('shoal_requests_total', ',method="put",code="timeout"', a='0x10 50+50x20'),
          **of('shoal_request_failures_total', ',method="put"', a='0x10 50+50x20')}),
    case('ShoalPurgeWaits', 'ticket', 16, AB,
         '7 deleted or expired keys on a have waited over 15 minutes for b: `shoal status` says why',
         {**of('shoal_peer_blocks_purge', PEER, a=YES, z=NO),
          **of('shoal_purge_waiting_keys', a='7x99', z='7x99'),
          **of('shoal_purge_waiting_seconds', a='0+60x99', z='0+60x99')}),
    case('ShoalPurgeStalled', 'ticket', 15, A,
         'a has keys that have waited six hours to be purged: look for a forgotten hold in `shoal status`',
         {**of('shoal_peer_blocks_purge', PEER, a=NO, z=YES), **of('shoal_epoch_stage', a=NO, z=NO),
          **of('shoal_purge_waiting_seconds', a='21601x99', z='21601x99')}),
]
# An operator's labels for the targets, which collide with all labels of Shoal's that the rules use.
TARGET = dict.fromkeys(('region', 'peer', 'member', 'setting', 'code'), 'theirs')


def scraped(labels):
    return {f'exported_{name}' if name in TARGET else name: value for name, value in labels.items()} | TARGET


def with_target_labels(original):
    changed = copy.deepcopy(original)
    for each in changed['input_series']:
        labels = scraped(dict(re.findall(r'(\w+)="(.*?)"', each['series'])))
        each['series'] = '%s{%s}' % (each['series'].split('{')[0],
                                     ','.join(f'{name}="{value}"' for name, value in labels.items()))
    alert, = changed['alert_rule_test'][1]['exp_alerts']
    if 'instance' in alert['exp_labels']:
        alert['exp_labels'] = scraped(alert['exp_labels'])
    return changed


def test_each_rule_has_a_case_that_fires_and_one_that_does_not():
    covered = {(check['alertname'], bool(check['exp_alerts']))
               for each in CASES for check in each['alert_rule_test']}
    for path in HERE.glob('*_alerts.yml'):
        checks = re.findall(r'alertname: (\w+).*?exp_alerts:\s*(\[\])?', path.read_text(), re.S)
        covered |= {(name, not empty) for name, empty in checks}
    rules = re.findall(r'- alert: (\w+)', RULES.read_text())
    wanted = {(name, fires) for name in rules for fires in (False, True)}
    assert covered == wanted, sorted(covered ^ wanted)


@functools.cache
def rule_groups():
    return yaml.safe_load(RULES.read_text())['groups']


def write_alone(path, test):
    """promtool evaluates every rule in every minute of a case, so the case gets only the rules that it
    checks. That is sound while no rule reads the result of another."""
    names = {check['alertname'] for check in test['alert_rule_test']}
    rules = path.with_suffix('.rules')
    rules.write_text(json.dumps({'groups': [
        {**group, 'rules': [rule for rule in group['rules'] if rule['alert'] in names]}
        for group in rule_groups()]}))
    path.write_text(json.dumps({'rule_files': [str(rules)], 'tests': [test]}))
    return path


@pytest.mark.nightly
def test_the_rules_fire_as_their_cases_say_whatever_labels_the_targets_have(cluster):
    if not shutil.which('promtool'):
        raise not_installed('needs promtool')
    assert 'ALERTS' not in RULES.read_text()
    subprocess.run(['promtool', 'check', 'rules', RULES], check=True)
    tests = CASES + [with_target_labels(each) for each in CASES
                     if any(f',{name}=' in str(each['input_series']) for name in TARGET)]
    for path in HERE.glob('*_alerts.yml'):
        tests += yaml.safe_load(path.read_text())['tests']
    files = [write_alone(cluster.directory / f'{number}.yml', test) for number, test in enumerate(tests)]
    subprocess.run(['promtool', 'test', 'rules', *files], check=True,
                   env={**os.environ, 'GOGC': '800'})  # collecting garbage less often saves a third
