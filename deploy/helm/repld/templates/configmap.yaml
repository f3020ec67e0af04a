{{- range $role, $set := include "repld.sets" . | fromYaml }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $set.name }}}
data:
  repld.yml: |
    {{- include "repld.config" (dict "root" $ "role" $role) | nindent 4 }}
{{- end }}
