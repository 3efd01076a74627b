{{/* The scheduling and security settings that broker pods and job pods share. */}}
{{- define "kbroker.podSettings" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "kbroker.container" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion }}
{{- /* Otherwise each node would keep the "latest" that it pulled first. A name without a slash is loaded into the nodes. */}}
{{- $changes := and (eq (toString $tag) "latest") (contains "/" .Values.image.repository) -}}
image: {{ printf "%s:%s" .Values.image.repository $tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy | default (ternary "Always" "IfNotPresent" $changes) }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The Kafka properties of .Values.settings, as environment variables. */}}
{{- define "kbroker.settings" -}}
{{- range $property, $value := .Values.settings }}
- name: KAFKA_{{ $property | replace "_" "__" | replace "-" "___" | replace "." "_" | upper }}
  {{- /* As JSON, because Helm would print 604800000 as 6.048e+08. */}}
  value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
{{- end }}
{{- end }}

{{/* Not empty if settings or env make Kafka clients authenticate, while nothing of the kind applies to HTTP. */}}
{{- define "kbroker.authenticatesOnlyKafka" -}}
{{- $sasl := false }}{{ $certificates := false }}{{ $tls := .Values.tls.enabled }}{{ $http := include "kbroker.usersSecret" . }}
{{- range concat (include "kbroker.settings" . | fromYamlArray) (.Values.env | default list) }}
{{- $value := .value | default "" | toString | trim | upper }}
{{- if or (has .name (list "KBROKER_USER" "KBROKER_USER_FILE")) (and (eq .name "KBROKER_CONTROL") (has $value (list "ON" "TRUE"))) }}
{{- $http = true }}
{{- else if hasSuffix "_SSL_CLIENT_AUTH" .name }}
{{- $certificates = or $certificates (eq $value "REQUIRED") }}
{{- else if has .name (list "KBROKER_LISTEN" "KAFKA_LISTENERS" "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP") }}
{{- /* A map often lists each protocol under its own name, whether or not a listener uses it. */}}
{{- $used := regexReplaceAll "(SASL_)?(SSL|PLAINTEXT):(SASL_)?(SSL|PLAINTEXT)(,|$)" $value "" }}
{{- $sasl = or $sasl (contains "SASL_" $used) }}
{{- $tls = or $tls (contains "SSL" $used) }}
{{- end }}
{{- end }}
{{- if and (or $sasl (and $tls $certificates)) (not $http) }}true{{ end }}
{{- end }}

{{/* Not empty if env sets one of kbroker's own TLS flags. Whether HTTP may be in clear is then left to env too. */}}
{{- define "kbroker.envHasTLSFlag" -}}
{{- range .Values.env }}
{{- $off := has (.value | toString | trim | lower) (list "false" "off" "no" "0" "n" "f") }}
{{- if or (has .name (list "KBROKER_HTTP_TLS" "KBROKER_TLS_CERT")) (and (eq .name "KBROKER_TLS") (not $off)) }}true{{ end }}
{{- end }}
{{- end }}

{{/* What kbroker commands need to connect: the brokers' CA, in addition to the image's public CAs, and credentials. */}}
{{- define "kbroker.accessEnv" -}}
{{- if .Values.tls.enabled }}
- {name: SSL_CERT_DIR, value: /etc/kbroker/ca}
{{- end }}
{{- if include "kbroker.usersSecret" . }}
- {name: KBROKER_USER_FILE, value: /etc/kbroker/users/users}
{{- end }}
{{- end }}

{{- define "kbroker.accessMounts" -}}
{{- if .Values.tls.enabled }}
- {name: ca, mountPath: /etc/kbroker/ca, readOnly: true}
{{- end }}
{{- if include "kbroker.usersSecret" . }}
- {name: users, mountPath: /etc/kbroker/users, readOnly: true}
{{- end }}
{{- end }}

{{- define "kbroker.accessVolumes" -}}
{{- if .Values.tls.enabled }}
- name: ca # optional: a certificate of a public CA comes without ca.crt
  secret: {secretName: {{ include "kbroker.tlsSecret" . | quote }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with include "kbroker.usersSecret" . }}
- {name: users, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- end }}

{{- define "kbroker.volumeClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources: {requests: {storage: {{ .Values.storage.size }}}}
{{- end }}

{{/* The labels of a job's pod. They differ from the brokers', so that no Service or disruption budget selects it. */}}
{{- define "kbroker.jobLabels" -}}
{{ dict "app.kubernetes.io/name" "kbroker-job" "app.kubernetes.io/instance" .Release.Name | mergeOverwrite (dict) (.Values.podLabels | default dict) | toYaml }}
{{- end }}

{{/* The settings with which the backup and restore containers access the backup location. */}}
{{- define "kbroker.backupContainer" -}}
{{ include "kbroker.container" . }}
{{- with (.Values.backup).existingSecret }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
{{- with (.Values.backup).resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
