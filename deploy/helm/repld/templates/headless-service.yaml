{{- range $role, $set := include "repld.sets" . | fromYaml }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $set.name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node must reach its peers to become ready
  selector: {app: {{ $set.name }}}
  ports:
    - {name: peers, port: 7600}
    - {name: sentinel, port: 26379}
    {{- if eq $role "data" }}
    {{- with include "repld.clientPorts" (dict "root" $ "key" "tcp") }}{{ trim . | nindent 4 }}{{ end }}
    {{- end }}
{{- end }}
