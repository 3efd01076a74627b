{{- /* Values that the schema allows individually, but that cannot work. */ -}}
{{- if eq (int .Values.replicas) 2 }}
{{- fail "replicas is 2, but two brokers stop when either of them fails. Use 1, or at least 3" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kbroker.name" .) }}
{{- if lt (int $.Values.replicas) (sub .spec.replicas 1) }}
{{- fail (printf "replicas would go from %d to %d. Remove one broker at a time, after kbroker cluster decommission" (int .spec.replicas) (int $.Values.replicas)) }}
{{- end }}
{{- end }}
{{- if and .Values.users .Values.existingUsersSecret }}
{{- fail "users and existingUsersSecret are both set. Use only one of them" }}
{{- end }}
{{- if and .Values.tls.existingSecret (not .Values.tls.enabled) }}
{{- fail "tls.existingSecret is set, but nothing would be encrypted. Set tls.enabled too" }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule needs serviceMonitor.enabled, which names the job that the rules select" }}
{{- end }}
{{- range .Values.users }}
{{- if eq .password "put a password here" }}
{{- fail (printf "the password of the user %s is the placeholder of production.yaml. Set a real one" .name) }}
{{- end }}
{{- end }}
{{- if and (.Values.external).enabled (not .Values.external.insecure) (not (and .Values.tls.enabled (include "kbroker.usersSecret" .))) }}
{{- fail "external.enabled would expose the brokers without TLS or authentication. Set tls.enabled and users, or external.insecure" }}
{{- end }}
{{- if and (or (.Values.backup).enabled (and (.Values.restore).enabled (or .Values.restore.backup (not .Values.restore.fromTieredStorage)))) (not (.Values.backup).location) }}
{{- fail "backup.location is empty. Set it to s3://BUCKET/PATH, or to a path in one of backup.extraVolumeMounts" }}
{{- end }}
{{- if and (.Values.backup).enabled (include "kbroker.authenticatesOnlyKafka" .) }}
{{- fail "backup.enabled would let any pod read all records over HTTP, although Kafka clients must authenticate. Set users or existingUsersSecret. For Kafka clients to need only their certificates, also add {name: KBROKER_LISTEN, value: 'SSL://0.0.0.0:9092'} to env" }}
{{- end }}
{{- if and (.Values.restore).fromTieredStorage (not (.Values.tieredStorage).location) }}
{{- fail "restore.fromTieredStorage is set, but tieredStorage.location is empty. Set it to the former cluster's location" }}
{{- end }}
{{- if and (.Values.restore).enabled (not .Values.restore.backup) (not .Values.restore.fromTieredStorage) }}
{{- fail "restore.backup is empty, but all brokers must restore the same backup. kbroker restore LOCATION --list shows the names. Without a backup, set restore.fromTieredStorage" }}
{{- end }}
{{- with .Values.tieredStorage }}
{{- if and .existingSecret (not .location) }}
{{- fail "tieredStorage.existingSecret is set, but nothing would be tiered. Set tieredStorage.location too" }}
{{- end }}
{{- if hasPrefix "/" (.location | default "") }}
{{- $mounted := false }}
{{- range $.Values.extraVolumeMounts }}
{{- $mounted = or $mounted (hasPrefix (print (trimSuffix "/" .mountPath) "/") (print $.Values.tieredStorage.location "/")) }}
{{- end }}
{{- if not $mounted }}
{{- fail (printf "tieredStorage.location %s is in none of extraVolumeMounts. Mount a volume there that all brokers share, or use s3://BUCKET/PATH" .location) }}
{{- end }}
{{- end }}
{{- end }}
