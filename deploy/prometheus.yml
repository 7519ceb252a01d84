# SPDX-License-Identifier: Apache-2.0
#
# Scrapes the six nodes and the gateway of `deploy/cluster up`, and warns by alerts.yml:
#
#   prometheus --config.file deploy/prometheus.yml --storage.tsdb.path /tmp/prometheus
#
# grafana-dashboard.json shows what it collects (Dashboards, New, Import).
global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: shoal
    static_configs:
      - targets:
          - 127.0.0.1:7601
          - 127.0.0.1:7602
          - 127.0.0.1:7603
          - 127.0.0.1:7604
          - 127.0.0.1:7605
          - 127.0.0.1:7606
  - job_name: shoal-gateway
    static_configs:
      - targets: [127.0.0.1:7480]
