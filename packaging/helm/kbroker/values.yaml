# 1, or at least 3. A cluster of two brokers is unavailable when either of them fails.
replicas: 1

image:
  repository: kbroker
  tag: "" # the chart's appVersion
  pullPolicy: "" # Always for the tag latest in a registry, otherwise IfNotPresent
  pullSecrets: [] # names of Secrets

# Each broker's volume. Kubernetes does not allow an upgrade to change these.
storage:
  size: 10Gi
  className: "" # the cluster's default

# Lets topics with remote.storage.enable=true keep their older records in a bucket.
tieredStorage:
  location: "" # s3://BUCKET/PATH, or a path in one of extraVolumeMounts that all brokers share
  # A Secret with environment variables, such as AWS_ACCESS_KEY_ID. For an IAM role, set serviceAccountName instead.
  existingSecret: ""

# Encrypts the Kafka port, HTTP and the registry.
tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. Without one, the chart creates a CA and a
  # certificate that are valid for ten years.
  existingSecret: ""

# With users, clients must authenticate: [{name: alice, password: secret}].
users: []
# Alternatively, a Secret whose key "users" has one NAME:PASSWORD per line.
existingUsersSecret: ""

# A Secret whose key "key" is the cluster key. Without one, the chart generates a key and keeps it across upgrades.
existingClusterKeySecret: ""

# The schema registry, on port 8081 of the Service NAME-registry.
registry:
  enabled: false

# Kafka's broker properties: {log.retention.hours: 72}.
settings: {}
# Additional environment variables, as in a container: [{name: KBROKER_DISK_BUDGET, value: 8GiB}].
env: []

# Access from outside Kubernetes: one Service for each broker. Broker N advertises NAME-N.DOMAIN, which must resolve to
# the address of its Service. external-dns creates these records automatically.
external:
  enabled: false
  domain: ""
  type: LoadBalancer # or ClusterIP, behind a gateway that routes by SNI
  port: 9094
  annotations: {}
  loadBalancerSourceRanges: []
  insecure: false # allows external access without TLS or users

# A CronJob that runs kbroker backup.
backup:
  enabled: false
  location: "" # s3://BUCKET/PATH, or a path in one of extraVolumeMounts
  schedule: "0 3 * * *"
  keep: 7
  extraArgs: []
  # The restore Jobs use the location and these settings too.
  existingSecret: "" # a Secret with environment variables, such as AWS_ACCESS_KEY_ID
  serviceAccountName: "" # by default, the brokers' service account
  extraVolumes: []
  extraVolumeMounts: []
  resources: {}

# Stops all brokers, and restores a backup into their volumes, which must be empty. Set enabled to false again when the
# Jobs have completed.
restore:
  enabled: false
  backup: "" # the name of a backup
  fromTieredStorage: false # adds the topics and schemas in tieredStorage.location; a backup is then optional
  extraArgs: []

# A rolling update and the disruption budget wait for this probe. /ready does not wait for replicas to catch up.
readinessPath: /caught-up

# Lets Kubernetes evict one broker at a time. A single broker gets no budget, because it would block node drains.
disruptionBudget:
  enabled: true

# These two need the Prometheus operator. Set labels to match the selectors of your Prometheus.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# The same as in a pod spec. Without an affinity, brokers prefer different nodes.
resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # without a labelSelector, a constraint selects the brokers
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraVolumes: []
extraVolumeMounts: []
# runAsUser is the image's user, and fsGroup lets it write to the volume.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
