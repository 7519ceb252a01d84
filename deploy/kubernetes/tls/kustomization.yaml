# SPDX-License-Identifier: Apache-2.0
#
# Makes the nodes require TLS, with the certificate in the Secret shoal-tls: ../README.md, "TLS".
# It also switches those optional parts to TLS that ../kustomization.yaml enables.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  # The nodes. For a cluster that has clients already, begin with `optional` in place of `required`.
  - target: {kind: StatefulSet, name: shoal}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SHOAL_TLS, value: required}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SHOAL_TLS_CERTIFICATE_FILE, value: /etc/shoal/tls/tls.crt}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SHOAL_TLS_KEY_FILE, value: /etc/shoal/tls/tls.key}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SHOAL_CA_FILE, value: /etc/shoal/tls/ca.crt}
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: SHOAL_SERVER_NAME, value: shoal.shoal.svc}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: tls, mountPath: /etc/shoal/tls, readOnly: true}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: tls, secret: {secretName: shoal-tls, defaultMode: 0440}}

  # The gateways use TLS both to the nodes and to their own clients.
  - target: {kind: Deployment, name: shoal-gateway}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/command/-
        value: --ca-file=/etc/shoal/tls/ca.crt
      - op: add
        path: /spec/template/spec/containers/0/command/-
        value: --serve-certificate-file=/etc/shoal/tls/tls.crt
      - op: add
        path: /spec/template/spec/containers/0/command/-
        value: --serve-key-file=/etc/shoal/tls/tls.key
      - {op: add, path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme, value: HTTPS}
      - {op: add, path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme, value: HTTPS}
      - {op: add, path: /spec/template/spec/securityContext/fsGroup, value: 7400}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts
        value: [{name: tls, mountPath: /etc/shoal/tls, readOnly: true}]
      - op: add
        path: /spec/template/spec/volumes
        value: [{name: tls, secret: {secretName: shoal-tls, defaultMode: 0440}}]

  # The backups and the restores are only clients, so they get no key.
  - target: {kind: CronJob, name: shoal-backup}
    patch: |
      apiVersion: batch/v1
      kind: CronJob
      metadata: {name: shoal-backup}
      spec:
        jobTemplate:
          spec:
            template:
              spec:
                containers:
                  - name: backup
                    env:
                      - {name: SHOAL_NODES, value: "shoals://shoal:7401"}
                      - {name: SHOAL_CA_FILE, value: /etc/shoal/tls/ca.crt}
                      - {name: SHOAL_SERVER_NAME, value: shoal.shoal.svc}
                    volumeMounts: [{name: tls, mountPath: /etc/shoal/tls, readOnly: true}]
                volumes:
                  - {name: tls, secret: {secretName: shoal-tls, items: [{key: ca.crt, path: ca.crt}]}}
  - target: {kind: Deployment, name: shoal-restore}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: shoal-restore}
      spec:
        template:
          spec:
            containers:
              - name: restore
                env:
                  - {name: SHOAL_NODES, value: "shoals://shoal:7401"}
                  - {name: SHOAL_CA_FILE, value: /etc/shoal/tls/ca.crt}
                  - {name: SHOAL_SERVER_NAME, value: shoal.shoal.svc}
                volumeMounts: [{name: tls, mountPath: /etc/shoal/tls, readOnly: true}]
            volumes:
              - {name: tls, secret: {secretName: shoal-tls, items: [{key: ca.crt, path: ca.crt}]}}

  - target: {kind: PodMonitor}
    patch: |
      - {op: add, path: /spec/podMetricsEndpoints/0/scheme, value: https}
      - op: add
        path: /spec/podMetricsEndpoints/0/tlsConfig
        value: {serverName: shoal.shoal.svc, ca: {secret: {name: shoal-tls, key: ca.crt}}}
