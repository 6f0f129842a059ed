apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "millrace.metadata" (list . (include "millrace.name" .) dict) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
