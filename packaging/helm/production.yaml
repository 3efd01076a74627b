# Three brokers with TLS, a user, the schema registry and monitoring. Copy this file, replace the password, and run
# helm install kbroker ./kbroker -f production.yaml
replicas: 3
storage: {size: 100Gi}
tls: {enabled: true}
users:
  - {name: admin, password: put a password here}
registry: {enabled: true}
# This spreads the pods over zones, but sets no rack. With more brokers than replicas, several replicas of a partition can
# then be in one zone. On Kubernetes 1.35 or later, make each pod's zone its rack:
# env:
#   - name: KAFKA_BROKER_RACK
#     valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
settings:
  log.retention.ms: 604800000
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
