# SPDX-License-Identifier: Apache-2.0
#
# Gives each pod its DNS name, and is the nodes' seed.
apiVersion: v1
kind: Service
metadata:
  name: shoal-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # a node is not ready before it has found the others
  selector: {app.kubernetes.io/name: shoal}
  ports:
    - {name: client, port: 7401, targetPort: client}
    - {name: node, port: 7501, targetPort: node}
    - {name: gossip, port: 7501, targetPort: gossip, protocol: UDP}
    - {name: admin, port: 7601, targetPort: admin}
---
# The address for clients. It leads to ready pods only.
apiVersion: v1
kind: Service
metadata:
  name: shoal
spec:
  selector: {app.kubernetes.io/name: shoal}
  ports:
    - {name: client, port: 7401, targetPort: client}
