{{- if .Values.disruptionBudget }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ include "repld.name" $ }}}
spec:
  maxUnavailable: 1
  selector: {{ include "repld.allPods" . }}
{{- end }}
