# SPDX-License-Identifier: Apache-2.0
#
# The volume of backup.yaml. It is not listed in kustomization.yaml, so `kubectl delete -k` keeps it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: shoal-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
