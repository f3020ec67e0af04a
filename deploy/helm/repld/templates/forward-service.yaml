{{- if (include "repld.added" . | fromYaml).forwardService }}
{{- $ports := include "repld.clientPorts" (dict "root" . "key" "forward_listen") | trim }}
{{- if not $ports }}
{{- fail "forwardService needs the group default, or client.forward_listen in an entry of config.groups" }}
{{- end }}
apiVersion: v1
kind: Service
metadata: {name: {{ include "repld.name" $ }}-forward}
spec:
  selector: {app: {{ include "repld.name" $ }}}
  ports:
    {{- $ports | nindent 4 }}
{{- end }}
