{{- with .Values.metrics.podMonitor }}
{{- if .enabled }}
{{- if and $.Values.authorization.enabled (not .basicAuthSecretName) }}
{{- fail "with authorization, /metrics needs a login; set metrics.podMonitor.basicAuthSecretName" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "millrace.name" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  annotations: {{ toJson $.Values.commonAnnotations }}
  labels: {{- merge (include "millrace.labels" $ | fromYaml) .labels | toYaml | nindent 4 }}
spec:
  # The job is then named after the release.
  jobLabel: app.kubernetes.io/instance
  selector:
    matchLabels: {{- include "millrace.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      {{- with .basicAuthSecretName }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
{{- end }}
{{- end }}
