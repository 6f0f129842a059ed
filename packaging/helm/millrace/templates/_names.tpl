{{/* Short enough for the label with a StatefulSet's revision, and for a suffix. */}}
{{- define "millrace.name" -}}
{{- $app := .Values.nameOverride | default "millrace" }}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name))
  | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "millrace.domain" -}}
{{ include "millrace.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "millrace.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "millrace" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "millrace.labels" -}}
{{- $own := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service
  "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- merge (include "millrace.selector" . | fromYaml) $own .Values.commonLabels | toYaml }}
{{- end }}

{{/* The metadata of an object. It takes a list of the root, a name and annotations. */}}
{{- define "millrace.metadata" -}}
{{- $root := first . }}
  name: {{ index . 1 | quote }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- include "millrace.labels" $root | nindent 4 }}
  {{- with merge (dict) (last .) $root.Values.commonAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "millrace.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "millrace.name" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{- define "millrace.protocol" -}}
{{ if .Values.sasl.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}
