# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shoal
spec:
  serviceName: shoal-nodes
  podManagementPolicy: Parallel  # the first pod is not ready before the others run
  selector:
    matchLabels: {app.kubernetes.io/name: shoal}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shoal}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # shoald would take SHOAL_SERVICE_HOST and the like for settings
      terminationGracePeriodSeconds: 30  # more than preStop and stop_timeout together
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Two copies must not share a machine. For a trial on fewer machines, delete `affinity`.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: shoal}
      # DoNotSchedule is stricter, but schedules no pod on machines without a zone.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: shoal}
      containers:
        - name: shoald
          image: shoal
          command: [shoald, --config, /etc/shoal/config/shoald.conf]
          env:
            - name: SHOAL_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Empty where Kubernetes does not copy this label from the machine: README.md, "Zones".
            - name: SHOAL_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # Not the pod's name, which may still resolve to its previous address. The brackets are
            # for IPv6.
            - {name: SHOAL_LISTEN_NODE, value: "[$(POD_IP)]:7501"}
            # Clients learn this from the layout. A name outlasts restarts.
            - {name: SHOAL_ADVERTISE_CLIENT, value: "$(SHOAL_NAME).shoal-nodes.$(POD_NAMESPACE).svc:7401"}
            # seeds: `shoal doctor` would ask to remove `expect`, which a new installation needs.
            # tls: without TLS, TOKENS AND DATA TRAVEL IN PLAIN TEXT. README.md, "TLS", sets it up.
            - {name: SHOAL_ACCEPT, value: "seeds,tls"}
            # For the tool, in `kubectl exec -i`. No pod holds a token.
            - {name: SHOAL_TOKEN_FILE, value: /dev/stdin}
          ports:
            - {name: client, containerPort: 7401}
            - {name: node, containerPort: 7501}
            - {name: gossip, containerPort: 7501, protocol: UDP}
            - {name: admin, containerPort: 7601}
          # A pod is not ready before it has its data, so an update or a drain waits for it. With
          # terabytes that can take days, and the probe allows a week. It also holds for a member
          # that returns without a restart of its container. A node that merely falls behind later
          # stays in the Service.
          startupProbe:
            httpGet: {path: /warmed-up, port: admin}
            periodSeconds: 2
            failureThreshold: 302400
          readinessProbe:
            httpGet: {path: /warmed-up, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              sleep: {seconds: 5}  # the node serves until the Service has stopped sending to it
          # The node keeps to 75 % of the memory limit: deploy/manual/operate/sizing.md, "Memory".
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/shoal}
            - {name: config, mountPath: /etc/shoal/config, readOnly: true}
            - {name: secret, mountPath: /etc/shoal/secret, readOnly: true}
      volumes:
        - name: config
          configMap: {name: shoal}
        - name: secret
          secret:
            secretName: shoal
            items: [{key: cluster.key, path: cluster.key}, {key: clients, path: clients}]
            defaultMode: 0440  # a node refuses a key that everybody can read
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
