{{/* The repld.yml that all pods of .role share. */}}
{{- define "repld.config" -}}
{{- $config := include "repld.dataConfig" .root | fromYaml }}
{{- if eq .role "witness" }}
{{- $keys := .root.Files.Get "witness-settings.yaml" | fromYamlArray }}
{{- include "repld.keepOnly" (dict "section" $config "prefix" "" "keys" $keys) }}
{{- $config = mergeOverwrite (include "repld.defaults" . | fromYaml) $config }}
{{- end }}
{{- include "repld.octalModes" $config }}
{{- toYaml $config }}
{{- end }}

{{/* Writes each socket_mode in octal again: Helm has read 0600 as the number 384. */}}
{{- define "repld.octalModes" -}}
{{- range $key, $value := . }}
{{- if or (kindIs "map" $value) (kindIs "slice" $value) }}
{{- include "repld.octalModes" $value }}
{{- else if and (hasSuffix "socket_mode" (toString $key)) (kindIs "float64" $value) (lt (int $value) 512) }}
{{- $_ := set $ $key (printf "%04o" (int $value)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Deletes the settings from .section whose key, after .prefix, is not in .keys. */}}
{{- define "repld.keepOnly" -}}
{{- range $name, $value := .section }}
{{- $key := print $.prefix $name }}
{{- if kindIs "map" $value }}
{{- include "repld.keepOnly" (dict "section" $value "prefix" (print $key ".") "keys" $.keys) }}
{{- if not $value }}{{ $_ := unset $.section $name }}{{ end }}
{{- else if not (has $key $.keys) }}
{{- $_ := unset $.section $name }}
{{- end }}
{{- end }}
{{- end }}

{{/* The settings of the data nodes. The ports 6379 and 6380 belong to the group default. */}}
{{- define "repld.dataConfig" -}}
{{- $sharded := gt (int (include "repld.added" . | fromYaml).sharding.shards) 1 }}
{{- $groups := .Values.config.groups }}
{{- if and $sharded $groups }}
{{- fail "sharding.shards generates the groups: remove it or config.groups" }}
{{- end }}
{{- $defaultGroup := not (or $sharded $groups) }}
{{- range $groups }}{{ if eq .name "default" }}{{ $defaultGroup = true }}{{ end }}{{ end }}
{{- $defaults := include "repld.defaults" (dict "root" . "role" "data" "defaultGroup" $defaultGroup) | fromYaml }}
{{- if and .Values.allowOneCopy (not (include "repld.syncPolicy" .Values.config)) }}
{{- $_ := set $defaults "sync" (dict "policy" "shrink") }}
{{- end }}
{{- mergeOverwrite $defaults (deepCopy .Values.config) | toYaml }}
{{- end }}

{{/* The setting sync.policy of a configuration or of one of its groups, in either spelling. */}}
{{- define "repld.syncPolicy" -}}
{{ get . "sync.policy" | default (.sync).policy | default "" }}
{{- end }}

{{/*
Refuses a group of two data nodes for which nobody has chosen a sync policy. It would get block, so
it could not fail over, and the updater could not replace its pods.
*/}}
{{- define "repld.checkCopies" -}}
{{- $config := include "repld.dataConfig" . | fromYaml }}
{{- range $config.groups | default (list dict) }}
{{- $copies := len (.nodes | default (until (int $.Values.replicas))) }}
{{- if and (eq $copies 2) (not (include "repld.syncPolicy" $config)) (not (include "repld.syncPolicy" .)) }}
{{- $subject := "the cluster" }}
{{- $third := "set replicas=3,witness.enabled=false. For an existing cluster, follow \"Turn the witness into a data node\" in docs/operating/kubernetes.md" }}
{{- if gt (int (include "repld.added" $ | fromYaml).sharding.shards) 1 }}
{{- $subject = "each shard" }}
{{- $third = "set sharding.copies=3, and at least 3 for replicas and sharding.firstNodes. Existing shards keep their members, so reshard into such a release" }}
{{- else if .nodes }}
{{- $subject = print "the group " .name }}
{{- $third = "name three in its nodes. An existing group keeps its members, so first change those as in docs/operating/members.md" }}
{{- end }}
{{- fail (printf "%s has two data nodes, so a write has only one copy while either is down. Choose one of these:\n  - Add a third data node: %s.\n  - Accept that the loss of one disk can lose acknowledged writes: set allowOneCopy=true." $subject $third) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "repld.defaults" -}}
{{- $values := .root.Values }}
{{- $added := include "repld.added" .root | fromYaml }}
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
  {{- if .defaultGroup }}
  tcp: ":6379"
  {{- if $added.forwardService }}
  forward_listen: ":6380"
  {{- end }}
  {{- end }}
  password_file: /secret/password
  {{- with include "repld.aclFile" .root }}
  acl_file: /secret/{{ . }}
  {{- end }}
  {{- if $added.credentials.generate }}
  replicated_users: true
  remove_copied_users: true
  {{- end }}
  {{- if $added.insecureClients.enabled }}
  insecure: true
  {{- end }}
  {{- if $values.clientCertificates }}
  tls_ca: /secret/client-ca.crt
  {{- end }}
{{- with $added.archive }}{{ if .url }}
archive:
  url: {{ quote .url }}
  backup_every: {{ .backupEvery }}
  retain: {{ .retain }}
  {{- if .encrypted }}
  key_file: /secret/archive-key
  {{- end }}
{{- end }}{{ end }}
{{- include "repld.shards" .root }}
{{- end }}
{{- end }}

{{/* The settings of cluster mode. The groups are assigned to the first data nodes in rotation. */}}
{{- define "repld.shards" -}}
{{- $sharding := (include "repld.added" . | fromYaml).sharding }}
{{- $shards := int $sharding.shards }}
{{- $nodes := int $sharding.firstNodes }}
{{- if eq $shards 1 }}
slots: 0-16383
{{- else if gt $shards 1 }}
{{- if lt $nodes 2 }}
{{- fail "set sharding.firstNodes to the number of replicas with which the cluster is created" }}
{{- end }}
{{- if gt $nodes (int .Values.replicas) }}
{{- fail "replicas cannot be less than sharding.firstNodes, because the groups name those nodes" }}
{{- end }}
{{- $copies := int ($sharding.copies | default 3 | min $nodes) }}
{{- if and (eq $nodes 2) (not .Values.witness.enabled) }}
{{- fail "a shard needs three voters: set sharding.firstNodes=3. Two data nodes need witness.enabled=true and allowOneCopy=true" }}
{{- end }}
slot_space: {{ $sharding.slotSpace | default (list .Release.Namespace (include "repld.name" $) | toJson | sha256sum | trunc 32) | quote }}
groups:
{{- range $i := until $shards }}
{{- $members := list }}
{{- range until 3 }}
{{- $members = append $members (printf "%s-%d" (include "repld.name" $) (mod (add (mul $i (div $nodes $shards | max 1)) .) $nodes)) }}
{{- end }}
  - name: g{{ add1 $i }}
    slots: "{{ div (mul $i 16384) $shards }}-{{ sub (div (mul (add1 $i) 16384) $shards) 1 }}"
    nodes: {{ slice $members 0 $copies | toJson }}
    {{- if eq $copies 2 }}
    witnesses: [{{ ternary (printf "%s-witness-0" (include "repld.name" $)) (last $members) $.Values.witness.enabled }}]
    {{- end }}
    client: {tcp: ":{{ add 6379 $i }}"}
    failover: {preferred: {{ first $members }}, take_back: 5m}
{{- end }}
{{- end }}
{{- end }}

{{/* The ports that the groups have in the setting client.KEY, as a list of name and port. */}}
{{- define "repld.clientPorts" -}}
{{- $config := include "repld.dataConfig" .root | fromYaml }}
{{- $addrs := dict "redis" (get $config.client .key) }}
{{- range $config.groups }}
{{- $name := print "redis-" .name | trimSuffix "-default" }}
{{- with dig "client" $.key "" . }}{{ $_ := set $addrs $name . }}{{ end }}
{{- end }}
{{- range $name, $addr := $addrs }}
{{- if $addr }}
- {name: {{ $name }}, port: {{ splitList ":" $addr | last }}}
{{- end }}
{{- end }}
{{- end }}
