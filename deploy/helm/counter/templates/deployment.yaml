apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ .Release.Name }}}
spec:
  selector: {matchLabels: {app: {{ .Release.Name }}}}
  template:
    metadata:
      labels:
        app: {{ .Release.Name }}
        {{- include "repld.podLabels" .Subcharts.repld | nindent 8 }}
      annotations:
        {{- include "repld.podAnnotations" .Subcharts.repld | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      initContainers:
        {{- include "repld.agent" .Subcharts.repld | nindent 8 }}
      containers:
        - name: counter # knows only 127.0.0.1:6379 and a password
          image: {{ .Values.image }}
          command: [redis-cli, -h, 127.0.0.1, -r, "-1", -i, "0.1", INCR, count]
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: {{ include "repld.clientSecret" .Subcharts.repld }}, key: password}
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {cpu: 100m, memory: 64Mi}}
          securityContext:
            runAsNonRoot: true
            {{- include "repld.user" .Subcharts.repld | nindent 12 }}
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
      volumes:
        {{- include "repld.agentVolume" .Subcharts.repld | nindent 8 }}
      terminationGracePeriodSeconds: 5 # as process 1, redis-cli ignores SIGTERM
