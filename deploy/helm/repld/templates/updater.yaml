{{- $added := include "repld.added" . | fromYaml }}
{{- if $added.updater.enabled }}
{{- $name := printf "%s-updater" (include "repld.name" $) }}
{{- $sets := list }}
{{- $pods := list }}
{{- range $set := include "repld.sets" . | fromYaml }}
{{- $sets = prepend $sets $set.name }}
{{- range until (int $set.replicas) }}{{ $pods = append $pods (printf "%s-%d" $set.name .) }}{{ end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: {{ toJson $sets }}}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  replicas: 1
  strategy: {type: Recreate}
  progressDeadlineSeconds: 86400 # the pod is ready once the update is complete
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels:
        app: {{ $name }}
        app.kubernetes.io/name: repld-updater # not a node, and outside the disruption budget
        app.kubernetes.io/instance: {{ include "repld.name" $ }}
        {{- with include "repld.podLabels" $ }}{{ nindent 8 . }}{{ end }}
      {{- with include "repld.podAnnotations" $ }}
      annotations:
        {{- nindent 8 . }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "repld.pod" . | nindent 6 }}
      containers:
        - name: updater
          {{- include "repld.container" (dict "root" . "tag" (include "repld.updaterTag" .)) | nindent 10 }}
          command: [/usr/bin/replctl, pod-update, --chart, {{ include "repld.checksum" . }}, {{ join ", " $sets }}]
          resources: {{ toJson $added.helperResources }}
          readinessProbe: {httpGet: {path: /readyz, port: 7680}, periodSeconds: 2, failureThreshold: 1}
          {{- with $.Values.extraVolumeMounts }}
          volumeMounts: {{ toJson . }}
          {{- end }}
      {{- with .Values.extraVolumes }}
      volumes: {{ toJson . }}
      {{- end }}
{{- end }}
