{{/* The broker settings that all pods share. files/start adds what differs between them. */}}
{{- define "millrace.settings" -}}
{{- $name := include "millrace.name" . }}
{{- $protocol := include "millrace.protocol" . }}
{{- $tls := .Values.tls }}
{{- if and (not $tls.secretName) (or (ne $tls.clientAuth "none") $tls.combinedKey) }}
{{- fail "tls.clientAuth and tls.combinedKey need tls.secretName" }}
{{- end }}
{{- $voters := list }}
{{- range until (int (min .Values.replicas .Values.controllers)) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . $name . (include "millrace.domain" $)) }}
{{- end }}
{{- /* A login on any listener makes the registry and the console ask for one, so the probe has none if clients need none. */}}
{{- $hasLogins := or (not (empty .Values.sasl.secretName)) (eq $tls.clientAuth "required") .Values.authorization.enabled }}
{{- $own := dict
  "millrace.cluster.enable" "true"
  "controller.quorum.voters" (join "," $voters)
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "CLIENT"
  "listener.security.protocol.map" (printf "CLIENT:%s,CONTROLLER:%s,PROBE:%s" $protocol $protocol (ternary "SASL_PLAINTEXT" "PLAINTEXT" $hasLogins))
  "log.dirs" "/var/lib/millrace/data" }}
{{- if $hasLogins }}
{{- $_ := set $own "listener.name.probe.sasl.enabled.mechanisms" "PLAIN" }}
{{- end }}
{{- if .Values.external.enabled }}
{{- $_ := set $own "listener.security.protocol.map" (print (get $own "listener.security.protocol.map") ",EXTERNAL:" $protocol) }}
{{- if $tls.secretName }}
{{- $_ := set $own "listener.name.external.ssl.client.auth" $tls.clientAuth }}
{{- end }}
{{- end }}
{{- if $tls.secretName }}
{{- $_ := set $own "ssl.truststore.location" "/etc/millrace/tls/ca.crt" }}
{{- $_ := set $own "listener.name.client.ssl.client.auth" $tls.clientAuth }}
{{- if not .Values.sasl.secretName }}
{{- $_ := set $own "listener.name.controller.ssl.client.auth" "required" }}
{{- end }}
{{- if $tls.combinedKey }}
{{- $_ := set $own "ssl.keystore.location" (print "/etc/millrace/tls/" $tls.combinedKey) }}
{{- else }}
{{- $_ := set $own "config.providers" "dir" }}
{{- $_ := set $own "config.providers.dir.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider" }}
{{- $_ := set $own "ssl.keystore.key" "${dir:/etc/millrace/tls:tls.key}" }}
{{- $_ := set $own "ssl.keystore.certificate.chain" "${dir:/etc/millrace/tls:tls.crt}" }}
{{- end }}
{{- end }}
{{- if (.Values.registry).enabled }}
{{- $_ := set $own "millrace.registry.listener" ":8081" }}
{{- if $tls.secretName }}
{{- $_ := set $own "millrace.registry.ssl.enable" "true" }}
{{- $_ := set $own "listener.name.registry.ssl.client.auth" $tls.clientAuth }}
{{- end }}
{{- end }}
{{- $superUsers := append .Values.authorization.superUsers "User:millrace-probe" }}
{{- if .Values.sasl.secretName }}
{{- $_ := set $own "sasl.mechanism.controller.protocol" "SCRAM-SHA-512" }}
{{- $_ := set $own "sasl.enabled.mechanisms" "SCRAM-SHA-512" }}
{{- if not $tls.secretName }}
{{- $_ := set $own "sasl.mechanism.inter.broker.protocol" "SCRAM-SHA-512" }}
{{- $superUsers = append $superUsers "User:millrace-lag" }}
{{- end }}
{{- end }}
{{- if .Values.authorization.enabled }}
{{- if and (not .Values.sasl.secretName) (eq $tls.clientAuth "none") }}
{{- fail "authorization.enabled needs sasl.secretName or tls.clientAuth, or every client is anonymous" }}
{{- end }}
{{- $_ := set $own "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer" }}
{{- $_ := set $own "super.users" (join ";" $superUsers) }}
{{- end }}
{{- $reserved := concat (keys $own) (list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners"
  "authorizer.class.name" "super.users" "ssl.client.auth" "millrace.metrics.listener" "millrace.metrics.ssl.enable"
  "millrace.peer.listener") }}
{{- $all := dict "default.replication.factor" (min .Values.replicas 3) "min.insync.replicas" (ternary 2 1 (ge (int .Values.replicas) 3)) }}
{{- range $setting, $value := .Values.config }}
{{- if has $setting $reserved }}
{{- fail (printf "config cannot have %s, which the chart controls; see the values tls, sasl and authorization" $setting) }}
{{- end }}
{{- /* YAML's numbers are floats, which would be printed with an exponent. */}}
{{- $_ := set $all $setting (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- range $setting, $value := merge $own $all }}
{{ $setting }}={{ toString $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- end }}

{{/* The lines of those settings that are secret, or the other lines. It takes a list of the root and a boolean. */}}
{{- define "millrace.lines" -}}
{{- range include "millrace.settings" (first .) | trim | splitList "\n" }}
{{- if regexMatch "(?i)^[^=]*(password|passphrase|secret|jaas\\.config|user\\.info|\\.(key(\\.id)?|token)=|=[a-z0-9]+://.*@)" . | eq (last $) }}
{{ . }}
{{- end }}
{{- end }}
{{- end }}
