replicas: 5
image: {repository: example.com/kbroker, tag: "1.0", pullSecrets: [own-pull]}
storage: {size: 1.5Ti, className: fast}
tieredStorage: {location: "s3://history/kbroker", existingSecret: own-s3}
tls: {enabled: true, existingSecret: own-tls}
existingUsersSecret: own-users
existingClusterKeySecret: own-key
env: [{name: KBROKER_DISK_BUDGET, value: 8GiB}]
disruptionBudget: {enabled: false}
serviceMonitor: {enabled: true, interval: 30s, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus, app.kubernetes.io/name: rules}}
nodeSelector: {disk: ssd}
tolerations: [{key: brokers, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app.kubernetes.io/name: kbroker}}}
podAnnotations: {team: "shop: orders"}
podSecurityContext: {runAsUser: null, fsGroup: null}
podLabels: {team: shop, app.kubernetes.io/name: ignored}
serviceAccountName: brokers
priorityClassName: high
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}
  - {maxSkew: 1, topologyKey: host, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: shop}}}
extraVolumes: [{name: jaas, configMap: {name: jaas}}]
extraVolumeMounts: [{name: jaas, mountPath: /etc/jaas}]
