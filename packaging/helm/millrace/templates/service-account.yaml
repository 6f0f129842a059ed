{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "millrace.metadata" (list . (include "millrace.serviceAccount" .) .Values.serviceAccount.annotations) }}
{{- end }}
