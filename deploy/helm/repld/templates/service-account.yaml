{{- $account := (include "repld.added" . | fromYaml).serviceAccount }}
{{- if not $account.name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "repld.name" $ }}
  {{- with $account.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- else if $account.annotations }}
{{- fail "serviceAccount.annotations cannot be added to an existing account: remove them or serviceAccount.name" }}
{{- end }}
