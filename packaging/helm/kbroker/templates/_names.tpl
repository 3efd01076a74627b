{{/* The name of the StatefulSet and its service. It is truncated to leave room for the suffixes that Kubernetes and this chart append. */}}
{{- define "kbroker.name" -}}
{{- $name := ternary .Release.Name (printf "%s-kbroker" .Release.Name) (contains "kbroker" .Release.Name) -}}
{{- if regexMatch "^[0-9]" $name }}{{ $name = print "k" $name }}{{ end -}}
{{- $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS name of the Service, valid in any namespace. Each pod's name is a subdomain of it. */}}
{{- define "kbroker.host" -}}
{{ include "kbroker.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The Prometheus job name, which identifies the cluster in the rules and the dashboard. */}}
{{- define "kbroker.job" -}}
kbroker/{{ .Release.Namespace }}/{{ include "kbroker.name" . }}
{{- end }}

{{- define "kbroker.selector" -}}
app.kubernetes.io/name: kbroker
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kbroker.labels" -}}
{{ include "kbroker.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "kbroker.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "kbroker.name" .)) }}
{{- end }}

{{/* Empty if clients do not authenticate. */}}
{{- define "kbroker.usersSecret" -}}
{{ if .Values.users }}{{ include "kbroker.name" . }}-users{{ else }}{{ .Values.existingUsersSecret }}{{ end }}
{{- end }}

{{/* The domain of the brokers' names outside Kubernetes. Empty without external access. */}}
{{- define "kbroker.externalDomain" -}}
{{ if (.Values.external).enabled }}{{ required "external.enabled needs external.domain, the DNS domain of the brokers' names" .Values.external.domain }}{{ end }}
{{- end }}
