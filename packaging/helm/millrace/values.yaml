# docs/kubernetes.md explains these values.

image:
  # No image is published. Build packaging/container/Dockerfile, and push it to your registry.
  repository: millrace
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

replicas: 3
# The first pods are also controllers. Do not change this after the installation.
controllers: 3

# Broker settings. By default, topics get three replicas and min.insync.replicas=2, or fewer if there are fewer pods.
config: {}

storage:
  size: 100Gi
  # The default is the cluster's default class.
  className: ""

# A node starts a shard for each CPU of its limit, and sizes its buffers by the memory limit.
resources:
  requests: {cpu: 2, memory: 4Gi}
  limits: {cpu: 2, memory: 4Gi}

tls:
  # A secret with tls.crt, tls.key and ca.crt turns on TLS for clients and between nodes.
  secretName: ""
  # A key of that secret with both the private key and the chain. Nodes then reload a renewed certificate.
  combinedKey: ""
  # Whether clients need a certificate: none, requested or required.
  clientAuth: none

sasl:
  # A secret turns on SCRAM-SHA-512. Each key is a user, and its value the password.
  # The key millrace-node must be there, and is the password between nodes.
  secretName: ""

authorization:
  # Turns on ACLs. It needs SASL or client certificates.
  enabled: false
  superUsers: ["User:admin"]

metrics:
  podMonitor:
    # Needs the Prometheus Operator.
    enabled: false
    labels: {}
    # With authorization, a secret with the username and password of a user who may describe the cluster.
    basicAuthSecretName: ""

networkPolicy:
  # Lets only the nodes reach the peer port.
  enabled: true

spread:
  # DoNotSchedule or ScheduleAnyway.
  zones: ScheduleAnyway
  hosts: ScheduleAnyway

clusterDomain: cluster.local
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  # Most runtimes' default profiles forbid io_uring, and the broker then uses epoll.
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
affinity: {}
