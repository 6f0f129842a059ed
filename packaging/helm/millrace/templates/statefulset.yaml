{{- $name := include "millrace.name" . }}
{{- /* The names of the volumes contain the StatefulSet's name. */}}
{{- if and .Release.IsUpgrade (not .Values.upgradeToNewName) (not (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- if and (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name) (eq (first .spec.template.spec.containers).name "millrace") }}
{{- fail (printf "this release's data is in %s, and %s would start with other volumes; restore nameOverride and fullnameOverride, or set upgradeToNewName=true" .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- /* Kubernetes replaces the last pod even if another one is down. */}}
{{- if and .Release.IsUpgrade (not .Values.upgradeWhileUnready) }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $ready := int .status.readyReplicas }}
{{- if and $ready (lt $ready (int (min .spec.replicas $.Values.replicas))) }}
{{- fail (printf "only %d of %v pods are ready, so restarting another could stop the cluster; wait, or set upgradeWhileUnready=true" $ready .spec.replicas) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "millrace.metadata" (list . $name dict) }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without a quorum, so they must start together. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "millrace.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "millrace.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/settings: {{ print (include "millrace.settings" .) (.Files.Glob "files/*").AsConfig | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "millrace.serviceAccount" . | quote }}
      automountServiceAccountToken: {{ .Values.serviceAccount.automount }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ concat .Values.imagePullSecrets .Values.image.pullSecrets | default list | toJson }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity: {{ toJson .Values.affinity }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints }}
        - {{ toJson . }}
        {{- else }}
        {{- range $key, $rule := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.hosts }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          labelSelector:
            matchLabels: {{- include "millrace.selector" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: millrace
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bash, /etc/millrace/chart/start]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: POD_DOMAIN, value: {{ include "millrace.domain" . | quote }}}
            - {name: CONTROLLERS, value: {{ .Values.controllers | quote }}}
            - {name: MILLRACE_METRICS_LISTENER, value: ":9404"}
            - {name: NODE_USERS, value: {{ join " " .Values.sasl.nodeUsers | quote }}}
            {{- if .Values.external.enabled }}
            - name: EXTERNAL_HOST
              {{- with .Values.external.host }}
              value: {{ quote . }}
              {{- else }}
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
              {{- end }}
            {{- if eq .Values.external.type "NodePort" }}
            - {name: FIRST_NODE_PORT, value: {{ quote .Values.external.firstNodePort }}}
            {{- end }}
            {{- end }}
            {{- with .Values.tier.secretName }}
            - name: MILLRACE_TIER_ACCESS_KEY_ID
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_ACCESS_KEY_ID}}
            - name: MILLRACE_TIER_SECRET_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: AWS_SECRET_ACCESS_KEY}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 9093}
            - {name: metrics, containerPort: 9404}
            {{- if (.Values.registry).enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9095}
            {{- end }}
          # /livez succeeds while a node recovers its logs or waits for the quorum.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [bash, /etc/millrace/chart/ready]}
            periodSeconds: 5
            timeoutSeconds: 60
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/millrace}
            - {name: run, mountPath: /run/millrace}
            - {name: chart, mountPath: /etc/millrace/chart, readOnly: true}
            - {name: settings, mountPath: /etc/millrace/settings, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/millrace/tls, readOnly: true}
            {{- end }}
            {{- if .Values.sasl.secretName }}
            - {name: users, mountPath: /etc/millrace/users, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: run, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        - {name: chart, configMap: {name: {{ $name }}}}
        {{- range $volume, $secret := dict "settings" (print $name "-settings") "tls" .Values.tls.secretName "users" .Values.sasl.secretName }}
        {{- if $secret }}
        # The mode is 0440.
        - {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}}
        {{- end }}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
