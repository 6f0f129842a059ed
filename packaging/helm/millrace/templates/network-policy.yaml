{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "millrace.metadata" (list . (include "millrace.name" .) dict) }}
spec:
  podSelector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9092}, {port: 9404}{{ if (.Values.registry).enabled }}, {port: 8081}{{ end }}{{ if .Values.external.enabled }}, {port: 9095}{{ end }}]
    - ports: [{port: 9093}]
      from:
        - podSelector:
            matchLabels: {{- include "millrace.selector" . | nindent 14 }}
{{- end }}
