# SPDX-License-Identifier: Apache-2.0
#
# Optional: lets the Prometheus Operator scrape the nodes and the gateways. Add the labels by which
# your Prometheus selects its monitors.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: shoal
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: shoal}
  jobLabel: app.kubernetes.io/name  # deploy/alerts.yml expects job="shoal"
  podMetricsEndpoints:
    - port: admin
      interval: 15s
      # A pod keeps its name, but not its address.
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: shoal-gateway
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: shoal-gateway}
  jobLabel: app.kubernetes.io/name  # deploy/alerts.yml expects job="shoal-gateway"
  podMetricsEndpoints:
    - port: http
      interval: 15s
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
