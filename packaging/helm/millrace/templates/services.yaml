# Gives each pod a name. The nodes must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata: {{- include "millrace.metadata" (list . (print (include "millrace.name" .) "-nodes") dict) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "millrace.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: peer, port: 9093}
    - {name: metrics, port: 9404}
---
# The bootstrap address of clients.
apiVersion: v1
kind: Service
metadata: {{- include "millrace.metadata" (list . (include "millrace.name" .) .Values.service.annotations) }}
spec:
  selector: {{- include "millrace.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    {{- if (.Values.registry).enabled }}
    - {name: registry, port: 8081}
    {{- end }}
