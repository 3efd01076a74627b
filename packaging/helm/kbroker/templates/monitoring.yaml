{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kbroker.name" . }}
  labels: {{- include "kbroker.labels" . | fromYaml | merge (dict) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kbroker.selector" . | nindent 6 }}
      app.kubernetes.io/component: brokers
  endpoints:
    - port: http
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "kbroker.host" . }}
        ca: {secret: {name: {{ include "kbroker.tlsSecret" . | quote }}, key: ca.crt}}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "kbroker.job" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]} # pod IPs aren't stable
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kbroker.name" . }}
  labels: {{- include "kbroker.labels" . | fromYaml | merge (dict) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | replace `job=~"kbroker.*"` (printf "job=%q" (include "kbroker.job" .)) | nindent 2 }}
{{- end }}
