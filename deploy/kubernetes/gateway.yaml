# SPDX-License-Identifier: Apache-2.0
#
# Two gateways at shoal-gateway.shoal.svc. To run them, enable this file in
# kustomization.yaml. They get no token, because each client sends its own.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shoal-gateway
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: shoal-gateway}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shoal-gateway}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30  # more than preStop and the 20 s of a stop together
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: gateway
          image: shoal
          # --accept tls: without TLS, TOKENS AND DATA TRAVEL IN PLAIN TEXT. README.md, "TLS", sets it up.
          command: [shoal, gateway, --accept, tls, --http, "[$(POD_IP)]:7480", --redis, "[$(POD_IP)]:7479"]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: SHOAL_NODES, value: "shoal.$(POD_NAMESPACE).svc:7401"}
          ports:
            - {name: http, containerPort: 7480}
            - {name: redis, containerPort: 7479}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              sleep: {seconds: 5}  # it serves until the Service has stopped sending to it
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {cpu: "1", memory: 1Gi}  # at least 1.25 times --max-memory-mib, which is 512
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: shoal-gateway
spec:
  selector: {app.kubernetes.io/name: shoal-gateway}
  ports:
    - {name: http, port: 7480, targetPort: http}
    - {name: redis, port: 7479, targetPort: redis}
