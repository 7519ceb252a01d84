# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`; test_alerts.py runs it. The files of b cannot be used.
rule_files: [../../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'shoal_tls_certificate_unusable{instance="a"}', values: 0+0x70}
      - {series: 'shoal_tls_certificate_unusable{instance="b"}', values: 1+0x70}
    alert_rule_test:
      - {alertname: ShoalCertificateUnusable, eval_time: 4m, exp_alerts: []}
      - alertname: ShoalCertificateUnusable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: b, severity: ticket}
            exp_annotations: {summary: "b cannot use the files of its certificate: `shoal status` says why"}
