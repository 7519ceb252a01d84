# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`; test_alerts.py runs it. Node a is well, b must be renewed, and c is late.
rule_files: [../../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'shoal_tls_certificate_days_left{instance="a"}', values: 30+0x70}
      - {series: 'shoal_tls_certificate_days_left{instance="b"}', values: 9.2+0x70}
      - {series: 'shoal_tls_certificate_days_left{instance="c"}', values: 0.5+0x10 90+0x59}
      - {series: 'shoal_tls_certificate_unusable{instance="a"}', values: 0+0x70}
      - {series: 'shoal_tls_certificate_unusable{instance="b"}', values: 1+0x70}
    alert_rule_test:
      - {alertname: ShoalCertificateExpires, eval_time: 59m, exp_alerts: []}
      - alertname: ShoalCertificateExpires
        eval_time: 61m
        exp_alerts:
          - exp_labels: {instance: b, severity: ticket}
            exp_annotations: {summary: "the certificate of b has 9 days left: renew it"}
      - {alertname: ShoalCertificateExpiresNow, eval_time: 12m, exp_alerts: []}
      - alertname: ShoalCertificateExpiresNow
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance: c, severity: page}
            exp_annotations:
              summary: "the certificate of c has less than a day left: then clients refuse this node"
      - {alertname: ShoalCertificateUnusable, eval_time: 4m, exp_alerts: []}
      - alertname: ShoalCertificateUnusable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {instance: b, severity: ticket}
            exp_annotations: {summary: "b cannot use the files of its certificate: `shoal status` says why"}
