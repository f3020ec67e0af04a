{{/* Refuses the values that contradict credentials.generate, or that need it. */}}
{{- define "repld.checkCredentials" -}}
{{- $added := include "repld.added" . | fromYaml }}
{{- $name := include "repld.name" . }}
{{- if $added.credentials.generate }}
{{- if .Values.secret }}
{{- fail "credentials.generate is for a new cluster, and cannot use the value secret: to keep your Secret, set credentials.generate=false" }}
{{- end }}
{{- if and (contains "/charts/" .Template.BasePath) (not .Values.fullnameOverride) }}
{{- fail (printf "as a dependency, credentials.generate needs fullnameOverride, so that no Service selects the pods of both charts: choose a name like %[1]s-db, or keep %[1]s if that cluster exists" $name) }}
{{- end }}
{{- if not (or $added.sharding.shards (include "repld.dataConfig" . | fromYaml).client.tcp) }}
{{- fail "credentials.generate gives the application the address of the group default: add it to config.groups" }}
{{- end }}
{{- if and $added.archive.encrypted (not $added.archive.keySecret) }}
{{- fail "the chart never generates the archive's key: run replctl backup keygen, put the file into a Secret as archive-key, and set archive.keySecret" }}
{{- end }}
{{- if and $added.insecureClients.enabled .Values.clientCertificates }}
{{- fail "clients without TLS cannot show a certificate: turn off insecureClients or clientCertificates" }}
{{- end }}
{{- else if $added.insecureClients.enabled }}
{{- fail "insecureClients needs credentials.generate=true, which keeps the operator's rights from those clients" }}
{{- else if $added.credentials.renewal }}
{{- fail "credentials.renewal needs credentials.generate=true: renew your own certificates with replctl certs renew" }}
{{- else if not .Values.secret }}
{{- /* The pods would start with the chart's Secret, but without the user app. */}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "initContainers" list }}
{{- if eq .name "claim" }}
{{- $same := ternary (printf "domain=%s" ($.Values.domain | default (print $.Release.Namespace ".svc"))) "forwardService=true" (gt (int $added.sharding.shards) 0) }}
{{- fail (printf "this release has the chart's credentials: keep credentials.generate=true, or manage them yourself with secret=%s,acl=true,%s,config.client.replicated_users=true,config.client.remove_copied_users=true" $name $same) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The key of the Secret that has the nodes' ACL file, if they have one. */}}
{{- define "repld.aclFile" -}}
{{- $added := include "repld.added" . | fromYaml }}
{{- if $added.insecureClients.enabled }}users-insecure.acl
{{- else if or .Values.acl $added.credentials.generate }}users.acl
{{- end }}
{{- end }}

{{/* The setting sentinel.name of the group default, if the values have one. */}}
{{- define "repld.sentinelName" -}}
{{- $name := "" }}
{{- $sections := list .Values.config }}
{{- range .Values.config.groups }}{{ if eq .name "default" }}{{ $sections = append $sections . }}{{ end }}{{ end }}
{{- range $sections }}{{ $name = get . "sentinel.name" | default (.sentinel).name | default $name }}{{ end }}
{{- $name }}
{{- end }}

{{/* Refuses the scope of another chart, whose values would give wrong names. */}}
{{- define "repld.checkScope" -}}
{{- if not (.Files.Get "witness-settings.yaml") }}
{{- fail "pass .Subcharts.repld instead of the dot to the templates of repld: include repld.agent under initContainers, and repld.agentVolume under volumes" }}
{{- end }}
{{- end }}

{{/*
The following templates are also for a chart that depends on this one. It passes .Subcharts.repld.
So are repld.podLabels, repld.podAnnotations and repld.user.
*/}}

{{/* The name of the application's Secret. */}}
{{- define "repld.clientSecret" -}}
{{- include "repld.checkScope" . -}}
{{ include "repld.name" . }}-client
{{- end }}

{{/*
An entry for the initContainers of a pod: an agent on 127.0.0.1:6379. The pod's other containers
start once it has reached the active, and stop before it does.
*/}}
{{- define "repld.agent" -}}
{{- include "repld.checkScope" . }}
{{- $added := include "repld.added" . | fromYaml }}
{{- if or (not $added.credentials.generate) $added.sharding.shards }}
{{- fail "repld.agent needs credentials.generate=true, and does not work with sharding.shards" }}
{{- end -}}
- name: repld-agent
  {{- include "repld.container" (dict "root" .) | nindent 2 }}
    runAsNonRoot: true
    {{- /* Not the user of the pod, which may be root. */}}
    {{- with include "repld.user" . }}{{ nindent 4 . }}{{ end }}
    seccompProfile: {type: RuntimeDefault}
  restartPolicy: Always
  args: [agent, --from, /repld-client, --listen, "127.0.0.1:6379", --http, ":7681"]
  resources: {{ toJson $added.agentResources }}
  startupProbe: {httpGet: {path: /readyz, port: 7681}, periodSeconds: 1, failureThreshold: 3600}
  volumeMounts:
    - {name: repld-client, mountPath: /repld-client, readOnly: true}
    {{- with $.Values.extraVolumeMounts }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* The entries that repld.agent needs in the volumes of its pod. */}}
{{- define "repld.agentVolume" -}}
- {name: repld-client, secret: {secretName: {{ include "repld.clientSecret" . }}}}
{{- with $.Values.extraVolumes }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{/* The command that saves what a restore needs. If it fails, the former files remain. */}}
{{- define "repld.saveCommand" -}}
{{- $name := include "repld.name" . }}
{{- $archive := (include "repld.added" . | fromYaml).archive }}
{{- $secrets := list $name (include "repld.clientSecret" .) (print $name "-authority") $archive.keySecret }}
{{- $objects := list }}
{{- range compact $secrets }}{{ $objects = append $objects (print "secret/" .) }}{{ end }}
{{- range .Values.envFrom }}
{{- with .secretRef }}{{ $objects = append $objects (print "secret/" .name) }}{{ end }}
{{- with .configMapRef }}{{ $objects = append $objects (print "configmap/" .name) }}{{ end }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- range (.projected).sources | default (list .) }}
{{- /* An optional one may be missing, which would fail the command. */}}
{{- with .secret }}{{ if not .optional }}{{ $objects = append $objects (print "secret/" (.secretName | default .name)) }}{{ end }}{{ end }}
{{- with .configMap }}{{ if not .optional }}{{ $objects = append $objects (print "configmap/" .name) }}{{ end }}{{ end }}
{{- end }}
{{- end -}}
(umask 077 && kubectl -n {{ .Release.Namespace }} get {{ uniq $objects | join " " }} -o yaml >{{ $name }}.new &&
  mv {{ $name }}.new {{ $name }}-saved.yaml && helm -n {{ .Release.Namespace }} get values {{ .Release.Name }} -o yaml >{{ $name }}.new && mv {{ $name }}.new {{ $name }}-values.yaml)
{{- end }}
