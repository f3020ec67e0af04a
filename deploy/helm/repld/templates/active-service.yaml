{{- if include "repld.hasActiveService" . }}
{{- $name := include "repld.name" $ }}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-active}
spec:
  selector: {app: {{ $name }}, repld.io/role: active}
  ports: [{name: redis, port: 6379}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $name }}-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ include "repld.serviceAccount" . }}}]
{{- end }}
