# Three brokers with TLS, a user, the schema registry and monitoring. Copy this file, replace the password, and run
# helm install kbroker ./kbroker -f production.yaml
replicas: 3
storage: {size: 100Gi}
tls: {enabled: true}
users:
  - {name: admin, password: put a password here}
registry: {enabled: true}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
settings:
  log.retention.ms: 604800000
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
