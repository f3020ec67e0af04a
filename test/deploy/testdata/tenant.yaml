# A namespace of a shared cluster. The account team is its admin.
apiVersion: v1
kind: Namespace
metadata: {name: tenant, labels: {pod-security.kubernetes.io/enforce: restricted}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: team, namespace: tenant}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: team, namespace: tenant}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
subjects: [{kind: ServiceAccount, name: team, namespace: tenant}]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: limits, namespace: tenant}
spec:
  hard: {requests.cpu: 4, requests.memory: 8Gi, limits.cpu: 16, limits.memory: 16Gi}
---
# Like OpenShift, the platform gives a user and an fsGroup to a pod that has none.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: assign-user}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  matchConditions: [{name: no-user, expression: "!object.spec.?securityContext.?runAsUser.hasValue()"}]
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >
          Object{spec: Object.spec{
            securityContext: Object.spec.securityContext{runAsUser: 1000650000, fsGroup: 1000650000}
          }}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: assign-user}
spec:
  policyName: assign-user
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: tenant}}}
