{{- $values := .Values }}
{{- $added := include "repld.added" . | fromYaml }}
{{- $generate := $added.credentials.generate }}
{{- $insecure := $added.insecureClients.enabled }}
{{- include "repld.checkCredentials" . }}
{{- include "repld.checkCopies" . }}
{{- include "repld.checkRemovals" . }}
{{- include "repld.checkChanges" . }}
{{- include "repld.checkVolumes" . }}
{{- range $role, $set := include "repld.sets" . | fromYaml }}
{{- $data := eq $role "data" }}
{{- $labelsItself := and $data (include "repld.hasActiveService" $) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  annotations: {checksum/chart: {{ include "repld.checksum" $ }}}
spec:
  serviceName: {{ $set.name }}
  replicas: {{ $set.replicas }}
  podManagementPolicy: Parallel # the first pod cannot become ready alone
  # Kubernetes would replace a pod even while another voter is down, so it replaces none.
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: {{ $set.name }}}}
  template:
    metadata:
      labels:
        app: {{ $set.name }}
        app.kubernetes.io/name: repld
        app.kubernetes.io/instance: {{ include "repld.name" $ }}
        {{- with include "repld.podLabels" $ }}{{ nindent 8 . }}{{ end }}
      annotations:
        kubectl.kubernetes.io/default-container: repld
        checksum/config: {{ include "repld.config" (dict "root" $ "role" $role) | sha256sum }}
        {{- with include "repld.podAnnotations" $ }}{{ nindent 8 . }}{{ end }}
    spec:
      {{- if $data }}
      serviceAccountName: {{ include "repld.serviceAccount" $ }}
      {{- end }}
      {{- if not $labelsItself }}
      automountServiceAccountToken: false
      {{- end }}
      terminationGracePeriodSeconds: 60 # more than preStop and stop.timeout
      {{- include "repld.pod" $ | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if $values.antiAffinity.required }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ $values.antiAffinity.topologyKey }}
              labelSelector: {{ include "repld.allPods" $ }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ $values.antiAffinity.topologyKey }}
                labelSelector: {{ include "repld.allPods" $ }}
          {{- end }}
      {{- if and $data $generate }}
      initContainers:
        - name: claim
          {{- include "repld.container" (dict "root" $) | nindent 10 }}
          command: [/usr/bin/replctl, pod-claim, {{ quote $set.name }}, /secret/ca.crt, /var/lib/repld]
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $added.helperResources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/repld}
            - {name: secret, subPath: ca.crt, mountPath: /secret/ca.crt}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
            {{- with $.Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- end }}
      containers:
        - name: repld
          {{- include "repld.container" (dict "root" $) | nindent 10 }}
          env:
            - {name: REPLD_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: REPLD_ANNOUNCE, value: "$(REPLD_NODE).{{ $set.domain }}:7600"}
            - {name: REPLD_TLS_CA, value: /secret/ca.crt}
            - {name: REPLD_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_TLS_KEY, value: /secret/node.key}
            - {name: REPLD_SENTINEL_ANNOUNCE, value: "$(REPLD_NODE).{{ $set.domain }}:26379"}
            {{- if not $insecure }}
            - {name: REPLD_SENTINEL_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_SENTINEL_TLS_KEY, value: /secret/node.key}
            {{- if $data }}
            - {name: REPLD_CLIENT_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_CLIENT_TLS_KEY, value: /secret/node.key}
            {{- end }}
            {{- end }}
          {{- if and $data $values.envFrom }}
          envFrom: {{ toJson $values.envFrom }}
          {{- end }}
          ports:
            - {name: peers, containerPort: 7600}
            - {name: sentinel, containerPort: 26379}
            - {name: http, containerPort: 7680}
            {{- if $data }}
            {{- range include "repld.clientPorts" (dict "root" $ "key" "tcp") | fromYamlArray }}
            - { {{- if eq .name "redis" }}name: redis, {{ end }}containerPort: {{ .port }}}
            {{- end }}
            {{- end }}
          resources:
            {{- toYaml $set.resources | nindent 12 }}
          startupProbe: # recovery reads the whole log
            {httpGet: {path: /livez, port: http}, periodSeconds: 2, failureThreshold: 1800}
          livenessProbe: # not /readyz, which fails while a standby is seeded
            {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: # a new group has no active until most pods are updated
            {httpGet: {path: "/readyz?new=skip", port: http}, periodSeconds: 2}
          lifecycle: # it cannot prevent the stop, but keeps other nodes from draining
            preStop: {exec: {command: [/usr/bin/replctl, drain, --timeout, 10s]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/repld}
            - {name: run, mountPath: /run/repld}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/repld}
            {{- if and $data $values.reshardSecret }}
            - {name: reshard, mountPath: /reshard}
            {{- end }}
            # Single files, so that the container cannot read the keys of other nodes.
            - {name: secret, subPathExpr: $(REPLD_NODE).key, mountPath: /secret/node.key}
            - {name: secret, subPathExpr: $(REPLD_NODE).crt, mountPath: /secret/node.crt}
            {{- $files := list "ca.crt" }}
            {{- if $data }}
            {{- $files = append $files "password" }}
            {{- with include "repld.aclFile" $ }}{{ $files = append $files . }}{{ end }}
            {{- if $values.clientCertificates }}{{ $files = append $files "client-ca.crt" }}{{ end }}
            {{- if and $added.archive.encrypted $added.archive.keySecret }}
            - {name: archive-key, subPath: archive-key, mountPath: /secret/archive-key}
            {{- else if $added.archive.encrypted }}
            {{- $files = append $files "archive-key" }}
            {{- end }}
            {{- end }}
            {{- range $files }}
            - {name: secret, subPath: {{ . }}, mountPath: /secret/{{ . }}}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- if $labelsItself }}
        - name: role-label
          {{- include "repld.container" (dict "root" $) | nindent 10 }}
          command: [/usr/bin/replctl, pod-role, --watch, "http://127.0.0.1:7680/active"]
          resources: {{ toJson $added.helperResources }}
          {{- with $.Values.extraVolumeMounts }}
          volumeMounts: {{ toJson . }}
          {{- end }}
        {{- end }}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ $set.name }}}}
        {{- if and $data $values.reshardSecret }}
        - name: reshard # optional, so that the Secret can be deleted after the reshard
          secret: {secretName: {{ $values.reshardSecret }}, defaultMode: 0440, optional: true}
        {{- end }}
        {{- if and $data $generate }}
        - name: account # the other containers may have no token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
        {{- if and $data $added.archive.encrypted $added.archive.keySecret }}
        - name: archive-key
          secret:
            secretName: {{ $added.archive.keySecret }}
            defaultMode: 0440
            items: [{key: archive-key, path: archive-key}]
        {{- end }}
        {{- /* This key changes the template, and keeps a new pod waiting until the Job has run. */}}
        {{- with $added.credentials.renewal }}{{ $files = append $files (print "renewed-" .) }}{{ end }}
        - name: secret
          secret:
            secretName: {{ $values.secret | default (include "repld.name" $) }}
            defaultMode: 0440
            items:
              {{- range until (int $set.replicas) }}
              {{- $files = append $files (printf "%s-%d.crt" $set.name .) }}
              {{- $files = append $files (printf "%s-%d.key" $set.name .) }}
              {{- end }}
              {{- range $files }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
        {{- with $.Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ $set.storage.size }}}}
        {{- with $set.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
{{- end }}
