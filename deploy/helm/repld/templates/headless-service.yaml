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
    - {name: redis, port: 6379}
    {{- end }}
{{- end }}
