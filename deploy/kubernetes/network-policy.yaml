# SPDX-License-Identifier: Apache-2.0
#
# Optional: says who may connect to the nodes and the gateways. It needs a pod network that enforces
# such policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shoal
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: shoal}
  policyTypes: [Ingress]
  ingress:
    # The nodes reach each other on all ports.
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: shoal}
    # Applications: this namespace, and those with the label shoal-client=true. Further loops of a
    # node listen above the first port.
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {shoal-client: "true"}
      ports:
        - {port: 7401, endPort: 7499}
    # The admin port asks for no token. Put in the namespace of your Prometheus.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {port: admin}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shoal-gateway
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: shoal-gateway}
  policyTypes: [Ingress]
  ingress:
    # The same applications as above. Otherwise any pod could reach the nodes through a gateway.
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {shoal-client: "true"}
      ports:
        - {port: http}
        - {port: redis}
    # The metrics are on the HTTP port. Its other paths need a token.
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {port: http}
