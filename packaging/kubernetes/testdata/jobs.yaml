external: {enabled: true, domain: kafka.example.com, annotations: {a: b}, loadBalancerSourceRanges: [10.0.0.0/8]}
backup:
  enabled: true
  location: /backups
  existingSecret: own-s3
  serviceAccountName: backups
  extraArgs: [--wait, 1m]
  extraVolumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
  extraVolumeMounts: [{name: backups, mountPath: /backups}]
  resources: {limits: {memory: 256Mi}}
restore: {enabled: true, backup: 2026-03-01T03-00-04.120Z, extraArgs: [--keep-expired]}
