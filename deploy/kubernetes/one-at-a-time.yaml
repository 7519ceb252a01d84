# SPDX-License-Identifier: Apache-2.0
#
# A rolling update ignores the disruption budget, and would delete a pod while another one is away.
# This policy refuses that, and the update goes on when all pods are ready. It holds in every
# namespace, and does not hinder people who delete a pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: shoal-one-at-a-time
spec:
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    objectSelector:
      matchLabels: {app.kubernetes.io/name: shoal}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
  matchConditions:
    - name: by-the-controller
      expression: >-
        request.userInfo.username in
        ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
  variables:
    # A pod that is not ready is away already. One beyond `replicas` is being scaled down.
    - name: needed
      expression: >-
        oldObject.metadata.?ownerReferences.orValue([]).exists(it, it.uid == params.metadata.uid) &&
        int(oldObject.metadata.name.substring(oldObject.metadata.name.lastIndexOf('-') + 1)) < params.spec.replicas &&
        oldObject.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
    - name: whole
      expression: >-
        params.status.?observedGeneration.orValue(0) == params.metadata.generation &&
        params.status.replicas == params.spec.replicas &&
        params.status.?readyReplicas.orValue(0) == params.spec.replicas
  validations:
    - expression: "!variables.needed || variables.whole"
      message: >-
        the update waits until all pods of Shoal are ready. To go on without a pod that Shoal has
        given up, run `./restart-pods <ops.token` in deploy/kubernetes
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: shoal-one-at-a-time
spec:
  policyName: shoal-one-at-a-time
  validationActions: [Deny]
  # The StatefulSets in the pod's namespace.
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: shoal}
    parameterNotFoundAction: Allow
---
# The disruption budget refuses without advice, and an update that has reached the missing pod waits
# in silence. So this policy lets kubectl print the cause and the way out. It refuses nothing.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: shoal-pod-is-away
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction]}
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets]}
  variables:
    - name: whole
      expression: params.status.?readyReplicas.orValue(0) >= params.spec.replicas
  validations:
    - expression: >-
        variables.whole || request.operation != 'UPDATE' || request.name != params.metadata.name ||
        object.spec.template == oldObject.spec.template
      message: >-
        a pod of Shoal is not ready, and the update will wait for it. To go on without a pod that
        Shoal has given up, run `./restart-pods <ops.token` in deploy/kubernetes
    - expression: >-
        variables.whole || request.operation != 'CREATE' ||
        !request.name.matches('^' + params.metadata.name + '-[0-9]+$')
      messageExpression: >-
        'a pod of Shoal is not ready, so the others cannot be evicted. To go on without a pod that ' +
        'Shoal has given up, run `./restart-pods ' + request.name + ' <ops.token` in deploy/kubernetes'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: shoal-pod-is-away
spec:
  policyName: shoal-pod-is-away
  validationActions: [Warn]
  paramRef:
    selector:
      matchLabels: {app.kubernetes.io/name: shoal}
    parameterNotFoundAction: Allow
