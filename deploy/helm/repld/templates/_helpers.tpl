{{/* The StatefulSets by role: the data nodes and, if enabled, the witness. */}}
{{- define "repld.sets" -}}
{{- if and (lt (int .Values.replicas) 3) (not .Values.witness.enabled) }}
{{- fail "automatic failover needs three voters: set replicas=3 or witness.enabled=true" }}
{{- end }}
{{- $suffix := printf ".%s" .Values.domain | trimSuffix "." }}
data:
  name: {{ .Release.Name }}
  domain: {{ .Release.Name }}{{ $suffix }}
  replicas: {{ .Values.replicas }}
  storage: {{ toJson .Values.storage }}
  resources: {{ toJson .Values.resources }}
{{- if .Values.witness.enabled }}
witness:
  name: {{ .Release.Name }}-witness
  domain: {{ .Release.Name }}-witness{{ $suffix }}
  replicas: 1
  storage: {{ toJson .Values.witness.storage }}
  resources: {{ toJson .Values.witness.resources }}
{{- end }}
{{- end }}

{{/* A label selector for the pods of both StatefulSets. */}}
{{- define "repld.allPods" -}}
{matchLabels: {app.kubernetes.io/name: repld, app.kubernetes.io/instance: {{ .Release.Name }}}}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "repld.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The repld.yml that all pods of .role share. */}}
{{- define "repld.config" -}}
{{- $values := .root.Values }}
{{- $defaults := include "repld.defaults" . | fromYaml }}
{{- $extra := $values.config }}
{{- if eq .role "witness" }}
{{- $extra = pick $extra "failover" "heartbeat" "log" "token" }}
{{- end }}
{{- mergeOverwrite $defaults $extra | toYaml }}
{{- end }}

{{- define "repld.defaults" -}}
{{- $values := .root.Values }}
cluster: {{ quote $values.cluster }}
role: {{ .role }}
data: /var/lib/repld
listen: ":7600"
peers:
{{- range $role, $set := include "repld.sets" .root | fromYaml }}
{{- range until (int $set.replicas) }}
  - name: {{ $set.name }}-{{ . }}
    addr: {{ $set.name }}-{{ . }}.{{ $set.domain }}:7600
    {{- if eq $role "data" }}
    client: {{ $set.name }}-{{ . }}.{{ $set.domain }}:6379
    {{- else }}
    role: witness
    {{- end }}
{{- end }}
{{- end }}
failover: {mode: automatic}
sentinel: {listen: ":26379"}
admin: {socket: /run/repld/admin.sock, http: ":7680"}
{{- if eq .role "data" }}
client:
  socket: /run/repld/client.sock
  tcp: ":6379"
  password_file: /secret/password
  {{- if $values.acl }}
  acl_file: /secret/users.acl
  {{- end }}
  {{- if $values.clientCertificates }}
  tls_ca: /secret/client-ca.crt
  {{- end }}
{{- end }}
{{- end }}
