{{- $added := include "repld.added" . | fromYaml }}
{{- if $added.credentials.generate }}
{{- $release := include "repld.name" . }}
{{- $name := print $release "-credentials" }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" $release .) }}{{ end }}
{{- $claims := list }}
{{- range $pods }}{{ $claims = append $claims (print "data-" .) }}{{ end }}
{{- /*
The Job and its rights are hooks, so that a refusal stops an upgrade before it changes a pod. Argo CD
runs them as PreSync. kubectl apply creates all objects at once, and the pods wait for their Secret.
*/}}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade,pre-rollback" "helm.sh/hook-weight" "-2" }}
{{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  annotations: {{ toJson $hook }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  annotations: {{ toJson $hook }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch] # it creates by a server-side apply, to which the names apply
    resourceNames: {{ list $release (include "repld.clientSecret" .) (print $release "-authority") | toJson }}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get], resourceNames: {{ toJson $claims }}}
  - {apiGroups: [""], resources: [pods], verbs: [get], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ quote $release }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  annotations: {{ toJson $hook }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  # kubectl apply cannot change a Job, so other values give another name.
  name: {{ trunc 54 $name | trimSuffix "-" }}-{{ include "repld.checksum" . | trimAll `"` | trunc 8 }}
  labels: {app: {{ trunc 63 $name }}}
  annotations: {{ merge (dict "helm.sh/hook-weight" "-1" "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0 # the command itself repeats all but a refusal
  ttlSecondsAfterFinished: 600 # so that a later kubectl apply runs it again
  template:
    metadata:
      labels:
        app: {{ trunc 63 $name }}
        {{- with include "repld.podLabels" $ }}{{ nindent 8 . }}{{ end }}
      {{- with include "repld.podAnnotations" $ }}
      annotations:
        {{- nindent 8 . }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      restartPolicy: Never
      {{- include "repld.pod" . | nindent 6 }}
      containers:
        - name: credentials
          {{- include "repld.container" (dict "root" .) | nindent 10 }}
          command:
            - /usr/bin/replctl
            - pod-credentials
            - {{ quote $release }}
            {{- range $role, $set := include "repld.sets" . | fromYaml }}
            {{- range until (int $set.replicas) }}
            - {{ $set.name }}-{{ . }}={{ $set.name }}-{{ . }}.{{ $set.name }}{{ if eq $role "witness" }}:witness{{ end }}
            {{- end }}
            {{- end }}
            - --cluster={{ .Values.cluster }}
            {{- with include "repld.domain" . }}
            - --domain={{ . }}
            {{- end }}
            {{- with include "repld.sentinelName" . }}
            - {{ print "--sentinel-name=" . | quote }}
            {{- end }}
            - --also={{ $release }},{{ $release }}-active,{{ $release }}-forward
            {{- if $added.sharding.shards }}
            - --shards={{ $added.sharding.shards }}
            - --service={{ $release }}
            {{- else }}
            - --service={{ $release }}-forward
            - --port={{ splitList ":" (include "repld.dataConfig" . | fromYaml).client.forward_listen | last }}
            {{- end }}
            {{- if $added.insecureClients.enabled }}
            - --insecure-clients
            {{- end }}
            {{- with $added.credentials.renewal }}
            - --renewal={{ . }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $added.helperResources }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- with $.Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}} # the authority's key reaches no disk
        {{- with $.Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $release }}-claims}
rules:
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, patch], resourceNames: {{ toJson $claims }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $release }}-claims}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $release }}-claims}
subjects: [{kind: ServiceAccount, name: {{ include "repld.serviceAccount" . }}}]
{{- end }}
