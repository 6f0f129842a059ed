# docs/reference/kubernetes.md explains these values.

image:
  # No image is published. Build packaging/container/Dockerfile, and push it to your registry.
  repository: millrace
  # The default is the chart's appVersion.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  # The same as imagePullSecrets.
  pullSecrets: []
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""
# Another name means other volumes, so `helm upgrade` refuses it unless this is set.
upgradeToNewName: false

replicas: 3
# The first pods are also controllers. Do not change this after the installation.
controllers: 3

# Broker settings. By default, topics get three replicas and min.insync.replicas=2, or fewer if there are fewer pods.
# Passwords and keys among them go into a Secret.
config: {}

# `helm upgrade` is refused while some pods are ready and others are not, unless this is set.
upgradeWhileUnready: false

external:
  # A listener for clients outside Kubernetes, with the same TLS, SASL and ACLs.
  enabled: false
  # NodePort or LoadBalancer.
  type: NodePort
  # The host that clients are told. {id} stands for the pod's number. The default is the address of the pod's host.
  host: ""
  # With NodePort, pod N gets this port plus N. Load balancers use port 9095.
  firstNodePort: 31090
  # Local keeps the addresses of clients, but a node port then works only on the pod's own host.
  trafficPolicy: Cluster
  # The networks that may reach a load balancer.
  sourceRanges: []
  # For each pod's Service. {id} is replaced here too.
  annotations: {}

tier:
  # A secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for the bucket in millrace.tier.url.
  secretName: ""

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
  secretName: ""
  # The keys of that secret with passwords between nodes: millrace-node or millrace-node-NUMBER.
  # A node logs in with the first, and accepts all.
  nodeUsers: [millrace-node]

authorization:
  # Turns on ACLs. It needs SASL or client certificates.
  enabled: false
  superUsers: ["User:admin"]

registry:
  # Serves the schema registry on port 8081. With TLS, it uses HTTPS.
  enabled: false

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

serviceAccount:
  create: false
  # The default is the StatefulSet's name with `create`, and otherwise `default`.
  name: ""
  annotations: {}
  automount: false

service:
  # For the bootstrap Service.
  annotations: {}

clusterDomain: cluster.local
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  # Most runtimes' default profiles forbid io_uring, and the broker then uses epoll.
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
priorityClassName: ""
# Keep it above millrace.shutdown.timeout.ms, which is 60 s by default.
terminationGracePeriodSeconds: 90
nodeSelector: {}
tolerations: []
affinity: {}
# These replace `spread`.
topologySpreadConstraints: []

extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
initContainers: []
extraContainers: []
