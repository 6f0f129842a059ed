apiVersion: v1
kind: ConfigMap
metadata: {{- include "millrace.metadata" (list . (include "millrace.name" .) dict) }}
data:
  server.properties: | {{- include "millrace.lines" (list . false) | trim | nindent 4 }}
  start: | {{- .Files.Get "files/start" | trim | nindent 4 }}
  ready: | {{- .Files.Get "files/ready" | trim | nindent 4 }}
