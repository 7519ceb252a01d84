# SPDX-License-Identifier: Apache-2.0
#
# For `promtool test rules`; test_alerts.py runs it. Most writes conflict, and after
# 20 minutes some time out. That is a tiny share beside the gets, of which many fail by their clients'
# fault, whatever their codes. Neither those nor the calls that expire in a client page anybody.
rule_files: [../../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'shoal_requests_total{method="register_put",code="ok"}', values: 0+100x40}
      - {series: 'shoal_requests_total{method="register_put",code="conflict"}', values: 0+900x40}
      - {series: 'shoal_requests_total{method="register_put",code="timeout"}', values: 0+0x19 0+50x20}
      - {series: 'shoal_requests_total{method="get",code="ok"}', values: 0+100000x40}
      - {series: 'shoal_requests_total{method="get",code="unauthorized"}', values: 0+10000x40}
      - {series: 'shoal_requests_total{method="get",code="timeout"}', values: 0+10000x40}
      - {series: 'shoal_request_failures_total{method="register_put"}', values: 0+0x19 0+50x20}
      - {series: 'shoal_request_failures_total{method="get"}', values: 0+0x40}
      - {series: 'shoal_expired_calls_total', values: 0+100000x40}
    alert_rule_test:
      - {alertname: ShoalRequestsFail, eval_time: 19m, exp_alerts: []}
      - alertname: ShoalRequestsFail
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: page, method: register_put}
            exp_annotations: {summary: "more than one register_put in a hundred fails: `shoal status` says where"}
