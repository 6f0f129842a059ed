{{- /* A client must reach each broker, so each pod has a Service of its own. */}}
{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- if and (eq $external.type "LoadBalancer") (not (contains "{id}" $external.host)) }}
{{- fail "external.type=LoadBalancer needs a name for each pod, such as external.host=kafka-{id}.example.org" }}
{{- end }}
{{- range $id := until (int .Values.replicas) }}
{{- $name := include "millrace.name" $ }}
{{- $annotations := toJson $external.annotations | replace "{id}" (toString $id) | fromJson }}
---
apiVersion: v1
kind: Service
metadata: {{- include "millrace.metadata" (list $ (printf "%s-ext-%d" $name $id) $annotations) }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.trafficPolicy }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A pod may lead partitions before it is ready.
  publishNotReadyAddresses: true
  selector: {{- include "millrace.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: kafka
      port: 9095
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
