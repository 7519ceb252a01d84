# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`; test_alerts.py runs it.
rule_files: [../../../deploy/alerts.yml]
tests:
  - name: one node has heard of the latest backups, until they stop
    interval: 1m
    input_series:
      - {series: 'shoal_backup_age_seconds{instance="a"}', values: 0+60x300}
      - {series: 'shoal_backup_age_seconds{instance="b"}', values: 0+0x120 60+60x179}
    alert_rule_test:
      - {alertname: ShoalBackupOld, eval_time: 200m, exp_alerts: []}
      - alertname: ShoalBackupOld
        eval_time: 215m
        exp_alerts: &old
          - exp_labels: {severity: ticket}
            exp_annotations: {summary: "no backup has succeeded lately: look at the log of the backup job"}
  - name: the nodes have restarted, and no backup follows
    interval: 1m
    input_series:
      - {series: 'shoal_backup_age_seconds{instance="a"}', values: 0+0x10 stale}
    alert_rule_test:
      - {alertname: ShoalBackupOld, eval_time: 35m, exp_alerts: []}
      - {alertname: ShoalBackupOld, eval_time: 45m, exp_alerts: *old}
      - {alertname: ShoalBackupOld, eval_time: 5h, exp_alerts: *old}
  - name: a cluster without backups
    alert_rule_test:
      - {alertname: ShoalBackupOld, eval_time: 2h, exp_alerts: []}
  - name: the job fails from its first run on, and later succeeds
    interval: 1m
    input_series:
      - {series: 'shoal_backup_failure_age_seconds{instance="a"}', values: 100+0x60 160+60x60}
      - {series: 'shoal_backup_age_seconds{instance="b"}', values: _x61 10+0x60}
    alert_rule_test:
      - {alertname: ShoalBackupFailing, eval_time: 20m, exp_alerts: []}
      - alertname: ShoalBackupFailing
        eval_time: 40m
        exp_alerts: &failing
          - exp_labels: {severity: ticket}
            exp_annotations: {summary: "backups have shrunk, or their taking, thinning, copy or check fails: the log of the backup job says which"}
      - {alertname: ShoalBackupFailing, eval_time: 70m, exp_alerts: []}
  - name: the job has succeeded before it began to fail
    interval: 1m
    input_series:
      - {series: 'shoal_backup_failure_age_seconds{instance="a"}', values: 100+0x60}
      - {series: 'shoal_backup_age_seconds{instance="a"}', values: 600+60x60}
    alert_rule_test:
      - {alertname: ShoalBackupFailing, eval_time: 40m, exp_alerts: *failing}
