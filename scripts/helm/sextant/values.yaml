# The StatefulSet has shards * (1 + replicasPerShard) + spares Pods. An upgrade that changes these values moves the data.
# One shard needs two replicas to fail over.
shards: 3
replicasPerShard: 1
# With a spare Pod, the cluster separates the copies of a shard without moving slots.
spares: 0

# Replaces the names of all objects, and their label app.kubernetes.io/instance. Set it only at the first install.
fullnameOverride: ""

image:
  repository: sextant
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # a list of {name: SECRET}

# Directives, in redis.conf syntax. A list writes one line per item, except for lists of users, proxies and cache databases.
config:
  cluster-node-timeout: 5000
  repl-backlog-size: 64mb
  repl-tail-size: 16gb
  maxmemory-clients: 5%

# With exactly these values, a Pod requests 256Mi, so that the cluster fits a laptop. With any others, the memory request
# defaults to the limit. No CPU limit is needed: a node activates only the event loops that its load needs.
resources:
  requests:
    cpu: 100m
  limits:
    memory: 2Gi
# maxmemory as a share of the memory limit. The rest is for snapshots, replica buffers and the runtime.
maxmemoryPercent: 60

auth:
  enabled: true
  # Without password or existingSecret, the chart generates a password at the first install.
  password: ""
  existingSecret: ""
  secretKey: password
  # A Secret with an ACL file. The default user keeps the password above. The nodes reload both Secrets without a restart.
  aclSecret: ""
  aclKey: users.acl

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It turns on TLS for clients, replication and the cluster bus.
  existingSecret: ""

persistence:
  enabled: true
  # At least four times maxmemory, times the gain of value-compression if that is on. An upgrade cannot change an existing claim.
  size: 8Gi
  storageClass: "" # default: the cluster's default class

# The Service for cluster clients.
service:
  annotations: {}

# The Service at which the cluster looks like one standalone server.
endpoint:
  enabled: true
  type: ClusterIP
  annotations: {}

# A Service at which the cluster looks like one read-only replica, so that any client can read from replicas. It needs the endpoint.
reader:
  enabled: false
  type: ClusterIP
  annotations: {}

# The unit that the copies of a shard avoid sharing: zone, node, or auto (zone from Kubernetes 1.35, otherwise node).
failureDomain: auto
# Whether a Pod may break the even spread over zones and Nodes: ScheduleAnyway or DoNotSchedule.
spread:
  zones: ScheduleAnyway
  nodes: ScheduleAnyway

disruptionBudget:
  enabled: true

# An admission policy that refuses to remove Pods with kubectl scale. It needs Kubernetes 1.30 and cluster-wide permissions.
scaleGuard:
  enabled: false

serviceAccount:
  create: false
  name: "" # default: the StatefulSet's name if create is true, otherwise the namespace's default account
  annotations: {}

# Only the release's Pods may reach the cluster bus. The lists hold NetworkPolicy peers; an empty one admits the namespace.
networkPolicy:
  enabled: false
  clients: []
  monitoring: [] # for the metrics and the console

monitoring:
  # These need the Prometheus Operator. The alert rules cover all Sextant jobs, so enable them in one release.
  serviceMonitor: false
  alertRules: false
  interval: 15s
  labels: {} # labels that your Prometheus selects

backup:
  # A PersistentVolumeClaim for the backups. It turns on the CronJob.
  existingClaim: ""
  bucket:
    url: "" # s3://bucket/prefix. It turns on the CronJob, and takes precedence over existingClaim.
    endpoint: "" # https://host[:port], for a service other than Amazon S3
    region: ""
    existingSecret: "" # with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
    instanceCredentials: false # use the IAM role of the service account or the Node instead
    serviceAccountName: ""
  encryptTo: [] # age public keys
  schedule: "0 3 * * *"
  keep: 7
  extraArgs: [] # for sextant cluster backup, such as --from-replicas

# A continuous backup. It uses the settings of backup.bucket other than url, and backup.encryptTo.
archive:
  url: "" # s3://bucket/prefix. It turns on the archiver.
  keepFor: 7d
  extraArgs: [] # for sextant cluster backup --follow
  # Also run the follower, which makes this cluster a standby while another one writes the archive. It uses restore.identitySecret.
  standby: false
  standbyArgs: [] # for sextant cluster restore --follow
  resources:
    requests:
      cpu: 250m
      memory: 256Mi

# A Job that loads a backup after the install. It uses the claim or the bucket settings of backup.
restore:
  from: "" # an s3:// URL, or a directory on the claim
  identitySecret: "" # a Secret with the age private key in key.txt
  extraArgs: [] # for sextant cluster restore, such as --settings

# The backup, restore, scaling and test Pods.
jobs:
  scaleTimeout: 6h
  resources:
    requests:
      cpu: 100m
      memory: 128Mi

# How long a stopping Pod redirects clients after its handover.
lingerSeconds: 5
# This must cover the handover, lingerSeconds and the final save, and after kubectl scale the draining of a shard.
terminationGracePeriodSeconds: 3600
# The pause between two Pods of a rolling update, during which clients learn the new topology.
minReadySeconds: 5
clusterDomain: cluster.local

# For the server Pods.
extraVolumes: []
extraVolumeMounts: []

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# On OpenShift, the chart omits the IDs that are 65532, so that the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
