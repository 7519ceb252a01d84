# SPDX-License-Identifier: Apache-2.0
#
# Shoal in Kubernetes; README.md has the steps. The namespace and the Secret are not listed here, so
# `kubectl delete -k` keeps the data and the cluster key.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shoal

images:
  - name: shoal
    newName: registry.example/shoal
    newTag: "1"

# At least 3. Before you lower it, remove the members: README.md, "Scaling down".
replicas:
  - name: shoal
    count: 3

# The ConfigMap's name has a hash of the file, so a changed setting starts a rolling update.
configMapGenerator:
  - name: shoal
    files: [shoald.conf]

labels:
  - pairs: {app.kubernetes.io/name: shoal}

resources:
  - statefulset.yaml
  - services.yaml
  - disruption-budget.yaml
  - one-at-a-time.yaml
  # - backup.yaml
  # - gateway.yaml
  # - network-policy.yaml
  # - pod-monitor.yaml

# Without this line, tokens and data travel between clients and pods in plain text: README.md, "TLS".
# components: [tls]
