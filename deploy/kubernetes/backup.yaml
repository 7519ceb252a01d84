# SPDX-License-Identifier: Apache-2.0
#
# A backup every ten minutes (manual/operate/backup.md). Make a token, add it to the nodes as README.md says in
# "Changing tokens or keys", and list this file in kustomization.yaml:
#
#   shoald --make-token backup --allow read --token-file backup.token >>clients
#   kubectl -n shoal create secret generic shoal-backup --from-file=backup.token
#
# `kubectl delete -k` would delete the volume too, so create that apart. Choose its size, and a
# storage class that does not fail together with the nodes' volumes:
#
#   kubectl -n shoal create -f backup-volume.yaml
#
# To restore:
#
#   kubectl -n shoal patch cronjob shoal-backup -p '{"spec": {"suspend": true}}'
#   kubectl -n shoal scale deployment shoal-restore --replicas=1
#   kubectl -n shoal rollout status deployment shoal-restore
#   kubectl -n shoal exec -i deployment/shoal-restore -- shoal restore /backups/shoal --plan <ops.token
#   kubectl -n shoal scale deployment shoal-restore --replicas=0
#   kubectl -n shoal patch cronjob shoal-backup -p '{"spec": {"suspend": false}}'
apiVersion: batch/v1
kind: CronJob
metadata:
  name: shoal-backup
spec:
  schedule: "*/10 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 540
  jobTemplate:
    spec:
      activeDeadlineSeconds: 21600  # a run that hangs would keep all later ones from starting
      backoffLimit: 1  # a later run goes on where this one stopped
      template:
        metadata:
          labels: {app.kubernetes.io/name: shoal-backup}  # the Services must not select it
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 7400
            runAsGroup: 7400
            fsGroup: 7400
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: shoal
              command:
                - sh
                - -ec
                - |
                  exec shoal backup "$BACKUP_DIR" $BACKUP_BUCKETS --repeat-seconds=600 $BACKUP_FLAGS \
                    --keep="$BACKUP_KEEP" --copy="$BACKUP_COPY" --verify-every="$BACKUP_VERIFY_EVERY"
              env:
                - {name: BACKUP_DIR, value: /backups/shoal}
                - {name: BACKUP_KEEP, value: "1d,daily=30"}
                - {name: BACKUP_COPY, value: ""}     # rclone:REMOTE:BUCKET/PATH, if the image has rclone
                - {name: BACKUP_VERIFY_EVERY, value: 1d}
                - {name: BACKUP_BUCKETS, value: ""}  # all
                - {name: BACKUP_FLAGS, value: ""}    # such as --encryption-key-file
                - {name: SHOAL_NODES, value: "shoal:7401"}
                - {name: SHOAL_TOKEN_FILE, value: /etc/shoal/secret/backup.token}
              resources:
                requests: {cpu: 100m, memory: 192Mi}
                limits: {memory: 192Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secret, mountPath: /etc/shoal/secret, readOnly: true}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: shoal-backups}}
            - {name: secret, secret: {secretName: shoal-backup, defaultMode: 0440}}
---
# A pod with the backups, for `kubectl exec`. It runs only while somebody needs it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shoal-restore
spec:
  replicas: 0
  selector:
    matchLabels: {app.kubernetes.io/name: shoal-restore}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shoal-restore}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: restore
          image: shoal
          command: [sleep, infinity]
          env:
            - {name: SHOAL_NODES, value: "shoal:7401"}
            - {name: SHOAL_TOKEN_FILE, value: /dev/stdin}
          resources:
            requests: {cpu: 500m, memory: 192Mi}
            limits: {memory: 192Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: backups, mountPath: /backups}
            - {name: tmp, mountPath: /tmp}  # for --exact, and for exports
      volumes:
        - {name: backups, persistentVolumeClaim: {claimName: shoal-backups}}
        - {name: tmp, emptyDir: {}}
