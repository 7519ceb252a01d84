# SPDX-License-Identifier: Apache-2.0
#
# `kubectl drain` evicts the next pod only when the previous one has caught up.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shoal
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: shoal}
