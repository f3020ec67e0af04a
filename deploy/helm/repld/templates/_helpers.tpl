{{/* The name of all objects and nodes, or their prefix. */}}
{{- define "repld.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The suffix of the pods' names. Cluster mode redirects clients of any namespace to those. */}}
{{- define "repld.domain" -}}
{{- $added := include "repld.added" . | fromYaml }}
{{- if .Values.domain }}{{ .Values.domain }}
{{- else if and $added.credentials.generate $added.sharding.shards }}{{ .Release.Namespace }}.svc
{{- end }}
{{- end }}

{{/* The StatefulSets by role: the data nodes and, if enabled, the witness. */}}
{{- define "repld.sets" -}}
{{- if and (lt (int .Values.replicas) 3) (not .Values.witness.enabled) }}
{{- fail "automatic failover needs three voters: set replicas=3. Two data nodes need witness.enabled=true and allowOneCopy=true" }}
{{- end }}
{{- $suffix := printf ".%s" (include "repld.domain" .) | trimSuffix "." }}
data:
  name: {{ include "repld.name" $ }}
  domain: {{ include "repld.name" $ }}{{ $suffix }}
  replicas: {{ .Values.replicas }}
  storage: {{ toJson .Values.storage }}
  resources: {{ toJson .Values.resources }}
{{- if .Values.witness.enabled }}
witness:
  name: {{ include "repld.name" $ }}-witness
  domain: {{ include "repld.name" $ }}-witness{{ $suffix }}
  replicas: 1
  storage: {{ toJson .Values.witness.storage }}
  resources: {{ toJson .Values.witness.resources }}
{{- end }}
{{- end }}

{{/* A label selector for the pods of both StatefulSets. */}}
{{- define "repld.allPods" -}}
{matchLabels: {app.kubernetes.io/name: repld, app.kubernetes.io/instance: {{ include "repld.name" $ }}}}
{{- end }}

{{/*
The values that an installation may lack, with their defaults, because helm upgrade --reuse-values
never adds those of a later values.yaml. The application's Secret names the forwarding Service, so
credentials.generate turns that on.
*/}}
{{- define "repld.added" -}}
{{- $defaults := dict "forwardService" false "removedNodes" list "sharding" dict "serviceAccount" dict }}
{{- $defaults = merge $defaults (dict "credentials" dict "insecureClients" dict) }}
{{- $_ := set $defaults "archive" (dict "backupEvery" "1d" "retain" "7d") }}
{{- $_ := set $defaults "updater" (dict "enabled" true) }}
{{- range $key, $default := $defaults }}
{{- $given := index $.Values $key }}
{{- if kindIs "map" $given }}
{{- range $field, $value := $given }}{{ $_ := set $default $field $value }}{{ end }}
{{- else if $given }}
{{- $_ := set $defaults $key $given }}
{{- end }}
{{- end }}
{{- if and $defaults.credentials.generate (not $defaults.sharding.shards) }}
{{- $_ := set $defaults "forwardService" true }}
{{- end }}
{{- $resources := dict "helperResources" (list "10m" "32Mi" "128Mi") "agentResources" (list "50m" "64Mi" "512Mi") }}
{{- range $key, $sizes := $resources }}
{{- $default := dict "requests" (dict "cpu" (index $sizes 0) "memory" (index $sizes 1)) "limits" (dict "memory" (index $sizes 2)) }}
{{- $_ := set $defaults $key (mergeOverwrite $default (index $.Values $key | default dict | deepCopy)) }}
{{- end }}
{{- toYaml $defaults }}
{{- end }}

{{/* Identifies the chart and its values. */}}
{{- define "repld.checksum" -}}
{{ list .Chart.Version .Values | toJson | sha256sum | trunc 16 | quote }}
{{- end }}

{{/* The fields that all containers share. .tag, if set, replaces that of the image. */}}
{{- define "repld.container" -}}
{{- $image := .root.Values.image -}}
image: {{ $image.repository }}:{{ .tag | default $image.tag | default .root.Chart.AppVersion }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The user and the group in a securityContext, unless the platform assigns them. */}}
{{- define "repld.user" -}}
{{- $user := .Values.userId | default 10001 }}
{{- if ne (toString $user) "auto" -}}
runAsUser: {{ int64 $user }}
runAsGroup: {{ .Values.groupId | default $user | int64 }}
{{- else if .Values.groupId }}
{{- fail "with userId=auto, the platform also assigns the group: remove groupId" }}
{{- end }}
{{- end }}

{{/* The entries of podLabels, without those by which the chart selects its pods. */}}
{{- define "repld.podLabels" -}}
{{- include "repld.checkScope" . }}
{{- include "repld.strings" (omit (.Values.podLabels | default dict) "app" "app.kubernetes.io/name" "app.kubernetes.io/instance") }}
{{- end }}

{{/* The entries of podAnnotations. */}}
{{- define "repld.podAnnotations" -}}
{{- include "repld.checkScope" . }}
{{- include "repld.strings" .Values.podAnnotations }}
{{- end }}

{{/* The entries of a map that are not null, as strings. toString would give 12345678 an exponent. */}}
{{- define "repld.strings" -}}
{{- $strings := dict }}
{{- range $name, $value := . }}
{{- if kindIs "string" $value }}{{ $_ := set $strings $name $value }}
{{- else if not (kindIs "invalid" $value) }}{{ $_ := set $strings $name (toJson $value) }}
{{- end }}
{{- end }}
{{- with $strings }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* Refuses a volume with a name that a pod already has. Kubernetes would ignore one named data. */}}
{{- define "repld.checkVolumes" -}}
{{- range .Values.extraVolumes }}
{{- if has .name (list "data" "run" "tmp" "config" "reshard" "account" "archive-key" "secret" "repld-client") }}
{{- fail (printf "the chart has a volume named %s: give yours another name in extraVolumes" .name) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The tag of the updater's image. An updater that is older than the chart may need other rights or
another update strategy, and would then replace no pod.
*/}}
{{- define "repld.updaterTag" -}}
{{- $tag := (include "repld.added" . | fromYaml).updater.imageTag | default .Values.image.tag | default "" }}
{{- $number := `^v?(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)` }}
{{- $given := regexFind $number $tag }}
{{- $own := regexFind $number .Chart.AppVersion }}
{{- if and $given $own (semverCompare (print "<" $own) $given) }}{{ .Chart.AppVersion }}{{ else }}{{ $tag }}{{ end }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "repld.pod" -}}
enableServiceLinks: false # repld would read the REPLD_ variables of Services as settings
securityContext:
  runAsNonRoot: true
  {{- with include "repld.user" . }}
  {{- nindent 2 . }}
  fsGroup: {{ (fromYaml .).runAsGroup | int64 }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The ServiceAccount of the data nodes. */}}
{{- define "repld.serviceAccount" -}}
{{ (include "repld.added" . | fromYaml).serviceAccount.name | default (include "repld.name" $) }}
{{- end }}

{{/* "true" if there is a Service for the active, which needs the group default. */}}
{{- define "repld.hasActiveService" -}}
{{- $client := (include "repld.dataConfig" . | fromYaml).client }}
{{- if and .Values.activeService $client.tcp }}true{{ end }}
{{- end }}

{{/*
Refuses to remove the pod of a node that may still be a voter. Kubernetes would delete it at once,
whatever the other pods do.
*/}}
{{- define "repld.checkRemovals" -}}
{{- $wanted := dict (include "repld.name" $) .Values.replicas (printf "%s-witness" (include "repld.name" $)) (ternary 1 0 .Values.witness.enabled) }}
{{- $confirmed := (include "repld.added" . | fromYaml).removedNodes }}
{{- range $name, $replicas := $wanted }}
{{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "spec" "replicas" 0 }}
{{- range untilStep (int $replicas) (int $live) 1 }}
{{- $node := printf "%s-%d" $name . }}
{{- if not (has $node $confirmed) }}
{{- fail (printf "this would delete %s, which may be a voter: run replctl node remove %s, then add it to removedNodes" $node $node) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The bytes of a quantity, which Kubernetes may write differently than the values do. */}}
{{- define "repld.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $units = merge $units (dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50) }}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- mulf (trimSuffix $unit .) (get $units $unit) | int64 }}
{{- end }}

{{/* Refuses the changes of a StatefulSet that Kubernetes would refuse halfway through an upgrade. */}}
{{- define "repld.checkChanges" -}}
{{- range $set := include "repld.sets" . | fromYaml }}
{{- with (lookup "apps/v1" "StatefulSet" $.Release.Namespace $set.name).spec }}
{{- $size := (first .volumeClaimTemplates).spec.resources.requests.storage }}
{{- if ne (include "repld.bytes" $size) (include "repld.bytes" $set.storage.size) }}
{{- fail (printf "the StatefulSet %s cannot change its storage.size of %s: see \"Grow the volumes\" in docs/operating/kubernetes.md" $set.name $size) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
