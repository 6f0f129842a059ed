# The passwords and keys among the broker settings.
apiVersion: v1
kind: Secret
metadata: {{- include "millrace.metadata" (list . (print (include "millrace.name" .) "-settings") dict) }}
data:
  secret.properties: {{ print (include "millrace.lines" (list . true)) "\n" | b64enc | quote }}
