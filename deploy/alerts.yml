# SPDX-License-Identifier: Apache-2.0
#
# Alert rules for Prometheus. `severity: page` is for what loses data or service if nobody acts,
# `severity: ticket` for what can wait for the morning.
#
# If you give your targets a label that Shoal's metrics have too, such as `region`, Prometheus renames
# Shoal's label to `exported_region`. So each rule that uses one of Shoal's labels knows both names.
groups:
  - name: shoal
    rules:
      - alert: ShoalNodeDown
        expr: up{job="shoal"} == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not answer: others stand in for it"
      - alert: ShoalNodesDown
        expr: count(up{job="shoal"} == 0) >= 2
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} nodes do not answer: keys with two owners among them have one copy"
      # Service discovery drops the targets of pods that are gone, so no `up` is 0 then.
      - alert: ShoalAllGone
        expr: absent(up{job="shoal"} == 1)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Prometheus reaches no node: all are down, or the job shoal has no targets"
      - alert: ShoalNotReady
        expr: shoal_node_ready == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} takes no requests; its /readyz says why"
      - alert: ShoalEpochWaits
        expr: max by (member) (label_replace(shoal_epoch_wait_seconds, "member", "$1", "exported_member", "(.+)")) > 900
        labels: {severity: ticket}
        annotations:
          summary: "Purging and changes of members wait for {{ $labels.member }}; see `shoal status`"
      - alert: ShoalChangeStuck
        expr: shoal_epoch_changes_wanted > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The members have not agreed on a change; `shoal status` says why"
      - alert: ShoalMoveStalled
        expr: (shoal_partitions_uncopied > 0 and increase(shoal_repair_records_total[10m]) == 0) or (shoal_handover_keys > 0 and changes(shoal_handover_keys[10m]) == 0)
        for: 20m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has data to move and makes no progress; `shoal status` says why"
      - alert: ShoalDiskFailed
        expr: shoal_disk_failed == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} takes no writes: its disk reports errors or hangs"
      - alert: ShoalDiskSlow
        expr: avg_over_time(shoal_disk_slow[10m]) > 0.5
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has a slow disk, so requests go around it; its log has the details"
      - alert: ShoalUdpBlocked
        expr: shoal_peer_udp_blocked == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ or $labels.exported_peer $labels.peer }} answers {{ $labels.instance }} by TCP and not by UDP: check the firewall"
      - alert: ShoalDiskNearlyFull
        expr: shoal_disk_floor > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has a nearly full disk: make room"
      - alert: ShoalTokensStale
        expr: shoal_tokens_stale == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot load its token file: revoked tokens still work"
      # The node still runs with its old settings, but it cannot start again.
      - alert: ShoalSettingsUnusable
        expr: shoal_settings_stale == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot use its settings file, so its next start will fail: `shoal status` says why"
      - alert: ShoalFilesVanished
        expr: shoal_check_failed{check="store_in_place"} == 1
        labels: {severity: page}
        annotations:
          summary: "files of {{ $labels.instance }} were deleted or moved: do not stop it, and see `shoal status`"
      - alert: ShoalDamage
        expr: shoal_store_unreadable_keys > 0 or shoal_store_corrupt_bytes > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has unreadable records: look at its disk"
      - alert: ShoalScrubLate
        expr: shoal_store_scrub_age_seconds > 7 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not checked its whole store for a week: see whether its disk is overloaded"
      - alert: ShoalSegmentNumbersLow
        expr: shoal_store_newest_segment >= 0.75 * 2^32
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} needs a restart that copies its store: `shoal status` says why"
      - alert: ShoalCatchingUp
        expr: shoal_store_catching_up == 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not refilled its store in an hour: shoal status says whom it waits for"
      # The best view of any serving node of a region counts: one that is cut off sees no good copy at all.
      # shoal_keys_below_quorum counts all keys of these partitions, deleted ones too.
      - alert: ShoalPartitionsBelowQuorum
        expr: min by (region) ((shoal_partitions_below_quorum and shoal_partitions_owned > 0) * ignoring (region, exported_region) group_left (region) label_replace(shoal_region_own == 1, "region", "$1", "exported_region", "(.+)") or (shoal_partitions_below_quorum and shoal_partitions_owned > 0 unless ignoring (region, exported_region) shoal_region_own)) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have good copies on less than a quorum of owners: see shoal status"
      # Here too the best view in a region counts.
      - alert: ShoalRegistersStopped
        expr: min by (region) ((shoal_register_partitions_stopped and shoal_partitions_owned > 0) * ignoring (region, exported_region) group_left (region) label_replace(shoal_region_own == 1, "region", "$1", "exported_region", "(.+)")) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Registers have no majority in {{ $value }} partitions: `shoal status` names the missing owner"
      - alert: ShoalTransactionBlocked
        expr: max(shoal_transaction_blocked) == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "An unfinished transaction blocks a register: `shoal status` names the missing owners"
      - alert: ShoalGiveUpPlanned
        expr: min(shoal_give_up_in_seconds and shoal_give_up_state == 1)
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A member is away, and will be given up in {{ $value | humanizeDuration }}: `shoal status` names it"
      - alert: ShoalGiveUpBlocked
        expr: max(shoal_give_up_state) == 3
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "A member is away and cannot be given up, so tombstones pile up: `shoal status` says why"
      - alert: ShoalNoRoomForLoss
        expr: max(shoal_no_room_for_loss) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The cluster has no room to restore the replicas of a lost member: `shoal status` says what is short"
      - alert: ShoalMemberGivenUp
        expr: max(shoal_members_given_up) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The cluster has given up {{ $value }} of its members: start or replace those that `shoal status` names"
      - alert: ShoalStoreSetAside
        expr: shoal_store_set_aside == 1
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has set an old store aside, which may hold last copies: see `shoal status`"
      - alert: ShoalComparisonOld
        expr: shoal_repair_oldest_comparison_seconds > 3600 unless shoal_epoch_stage == 1
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has not compared a partition for an hour: shoal repair --wait says why"
      # A removed node reaches no member; ShoalNotReady reports it once.
      - alert: ShoalPeerRoutedAround
        expr: shoal_peer_routed_around == 1 unless ignoring (peer, exported_peer) shoal_node_ready == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ or $labels.exported_peer $labels.peer }}"
      # Each method counts by itself, and only with the failures that are the cluster's fault, as in `shoal status`.
      - alert: ShoalRequestsFail
        expr: sum by (method, exported_method) (rate(shoal_request_failures_total[5m])) > 0.01 * sum by (method, exported_method) (rate(shoal_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "more than one {{ or $labels.exported_method $labels.method }} in a hundred fails: `shoal status` says where"
      - alert: ShoalMemoryNearlyFull
        expr: shoal_memory_bytes > 0.9 * shoal_memory_max_bytes and shoal_memory_max_bytes > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} will refuse new keys: raise memory_max, or delete"
      - alert: ShoalHintsPile
        expr: min_over_time(shoal_hints_pending_bytes[1h]) > 268435456
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has kept more than 256 MiB for absent owners for an hour"
      - alert: ShoalIdentityTwice
        expr: increase(shoal_gossip_twins_total[10m]) > 0
        labels: {severity: page}
        annotations:
          summary: "another process has the identity of {{ $labels.instance }}: end one of them"
      # Under steady deletes shoal_purge_waiting_seconds can be twice the real wait. It begins anew
      # when a node restarts, so the largest of all nodes counts.
      - alert: ShoalPurgeWaits
        expr: (shoal_peer_blocks_purge == 1) * ignoring (peer, exported_peer) group_left () (shoal_purge_waiting_keys and shoal_purge_waiting_seconds > 900)
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} deleted or expired keys on {{ $labels.instance }} have waited over 15 minutes for {{ or $labels.exported_peer $labels.peer }}: `shoal status` says why"
      - alert: ShoalPurgeStalled
        expr: shoal_purge_waiting_seconds > 21600 and shoal_epoch_stage == 0 unless ignoring (peer, exported_peer) shoal_peer_blocks_purge == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has keys that have waited six hours to be purged: look for a forgotten hold in `shoal status`"
      - alert: ShoalMemoryRunsOut
        expr: shoal_purge_memory_left_seconds > 0 < 86400
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "While purging waits, {{ $labels.instance }} will refuse new keys in {{ $value | humanizeDuration }}: `shoal status` names the missing member"
      - alert: ShoalDiskRunsOut
        expr: shoal_purge_disk_left_seconds > 0 < 86400
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "While purging waits, the disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}: `shoal status` names the missing member"
      # The best view from another region counts.
      - alert: ShoalRegionAway
        expr: max by (region) (label_replace(shoal_region_members_up and shoal_region_own == 0 and ignoring (region, exported_region) shoal_node_ready == 1, "region", "$1", "exported_region", "(.+)")) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "The other regions reach no member of {{ $labels.region }}: each_quorum fails, and purging waits"
      - alert: ShoalRegionLags
        expr: max by (region) (label_replace(shoal_region_lag_seconds and shoal_region_serving == 1, "region", "$1", "exported_region", "(.+)")) > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.region }} may lack writes of the last {{ $value | humanizeDuration }}: check whether the link is cut or full"
      - alert: ShoalNodeWithoutTokens
        expr: shoal_members_differing{setting="client_auth_file"} > 0 or shoal_members_differing{exported_setting="client_auth_file"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} or a peer has no client_auth_file: it serves all data without a token"
      - alert: ShoalSettingsDiffer
        expr: shoal_members_differing{setting!="client_auth_file", exported_setting!="client_auth_file"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} and a peer differ in {{ or $labels.exported_setting $labels.setting }}: see shoal status"
      - alert: ShoalClocksDiffer
        expr: shoal_peer_clock_difference_seconds > 0.5
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "the clocks of {{ $labels.instance }} and {{ or $labels.exported_peer $labels.peer }} differ: lww and expiry need right clocks on most members"
      # Issuers renew when a third of the lifetime is left, or earlier.
      - alert: ShoalCertificateExpires
        expr: shoal_tls_certificate_days_left < 14 unless shoal_tls_certificate_remaining_seconds >= shoal_tls_certificate_lifetime_seconds / 4
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: 'the certificate of {{ $labels.instance }} has {{ printf "%.1f" $value }} days left: renew it'
      - alert: ShoalCertificateExpiresNow
        expr: shoal_tls_certificate_remaining_seconds < 86400 < shoal_tls_certificate_lifetime_seconds / 10
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "the certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left: then clients refuse this node"
      # A client that is refused tries again every few seconds; a port scan does not last.
      - alert: ShoalHandshakesFail
        expr: rate(shoal_tls_handshake_failures_total[5m]) > 0.05
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "TLS handshakes keep failing at {{ $labels.instance }}: `client-refused` in its log says why"
      - alert: ShoalNoHandshakeSucceeds
        expr: rate(shoal_tls_handshake_failures_total[5m]) > 0.05 and max_over_time(shoal_tls_connections[5m]) == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no TLS client, and handshakes fail: `client-refused` in its log says why"
      - alert: ShoalCertificateUnusable
        expr: shoal_tls_certificate_unusable == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot use the files of its certificate: `shoal status` says why"
      - alert: ShoalGroupNearlyFull
        expr: shoal_fullest_group_percent >= 80
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "a group of keys is nearly full: the log of {{ $labels.instance }} names it"
      # For a backup every ten minutes. Nodes forget the age when they restart; hence the second part.
      - alert: ShoalBackupOld
        expr: min(shoal_backup_age_seconds) > 3600 or (absent(shoal_backup_age_seconds) and count(last_over_time(shoal_backup_age_seconds[7d])) > 0)
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "no backup has succeeded lately: look at the log of the backup job"
      # The last run of the backup job has failed in one of its steps, or its backup has shrunk.
      - alert: ShoalBackupFailing
        expr: min(shoal_backup_failure_age_seconds) < min(shoal_backup_age_seconds) or (min(shoal_backup_failure_age_seconds) unless min(shoal_backup_age_seconds))
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "backups have shrunk, or their taking, thinning, copy or check fails: the log of the backup job says which"

  # These stay silent where no gateway is scraped. manual/operate/gateway.md says what to do.
  - name: shoal-gateway
    rules:
      - alert: ShoalGatewayDown
        expr: up{job="shoal-gateway"} == 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "the gateway {{ $labels.instance }} does not answer"
      - alert: ShoalGatewayCutOff
        expr: shoal_gateway_nodes_answer == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "no node answers the gateway {{ $labels.instance }}"
      - alert: ShoalGatewayFails
        expr: rate(shoal_gateway_server_errors_total[5m]) > 0.05 * rate(shoal_gateway_requests_total[5m])
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "more than 5 % of the requests at the gateway {{ $labels.instance }} fail: see `shoal status`"
      - alert: ShoalGatewayFull
        expr: rate(shoal_gateway_refused_total[5m]) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the gateway {{ $labels.instance }} refuses connections: raise --max-connections"
      - alert: ShoalGatewayShortOfMemory
        expr: rate(shoal_gateway_memory_waits_total[5m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "clients of the gateway {{ $labels.instance }} wait for memory: raise --max-memory-mib"
      - alert: ShoalGatewayCertificate
        expr: shoal_gateway_certificate_unusable == 1 or shoal_gateway_certificate_expiry_seconds - time() < 7 * 86400
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "the gateway {{ $labels.instance }} needs a new certificate, or cannot use it: see its log"
