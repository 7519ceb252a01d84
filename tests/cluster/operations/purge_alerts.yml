# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`; test_alerts.py runs it. Node a waits for c, b is in a hold, and d purges.
rule_files: [../../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'shoal_peer_blocks_purge{instance="a",peer="b"}', values: 0+0x400}
      - {series: 'shoal_peer_blocks_purge{instance="a",peer="c"}', values: 1+0x390 0+0x9}
      - {series: 'shoal_purge_waiting_seconds{instance="a"}', values: 0+60x390 0+0x9}
      - {series: 'shoal_purge_waiting_keys{instance="a"}', values: 42+0x400}
      - {series: 'shoal_epoch_stage{instance="a"}', values: 0+0x400}
      - {series: 'shoal_purge_waiting_seconds{instance="b"}', values: 0+60x400}
      - {series: 'shoal_purge_waiting_keys{instance="b"}', values: 42+0x400}
      - {series: 'shoal_epoch_stage{instance="b"}', values: 0+0x400}
      - {series: 'shoal_purge_waiting_seconds{instance="d"}', values: 200+0x400}
      - {series: 'shoal_purge_waiting_keys{instance="d"}', values: 42+0x400}
      - {series: 'shoal_epoch_stage{instance="d"}', values: 0+0x400}
    alert_rule_test:
      - {alertname: ShoalPurgeWaits, eval_time: 15m, exp_alerts: []}
      - alertname: ShoalPurgeWaits
        eval_time: 16m
        exp_alerts:
          - exp_labels: {instance: a, peer: c, severity: ticket}
            exp_annotations:
              summary: "42 deleted or expired keys on a have waited over 15 minutes for c: `shoal status` says why"
      - {alertname: ShoalPurgeWaits, eval_time: 392m, exp_alerts: []}
      - {alertname: ShoalPurgeStalled, eval_time: 360m, exp_alerts: []}
      - alertname: ShoalPurgeStalled
        eval_time: 380m
        exp_alerts:
          - exp_labels: {instance: b, severity: ticket}
            exp_annotations:
              summary: "b has keys that have waited six hours to be purged: look for a forgotten hold in `shoal status`"
