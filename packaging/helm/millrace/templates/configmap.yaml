apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "millrace.name" . }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
data:
  server.properties: | {{- include "millrace.settings" . | trim | nindent 4 }}
  start: | {{- .Files.Get "files/start" | trim | nindent 4 }}
  ready: | {{- .Files.Get "files/ready" | trim | nindent 4 }}
