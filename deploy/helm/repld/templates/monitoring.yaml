{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "repld.name" $ }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  jobLabel: app.kubernetes.io/name # the alerts expect job="repld"
  selector: {{ include "repld.allPods" . }}
  podMetricsEndpoints: [{port: http, path: /metrics}]
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "repld.name" $ }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "alert-rules.yml" | nindent 2 }}
{{- end }}
