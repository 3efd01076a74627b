apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kbroker.name" . }}
  labels: {{- include "kbroker.labels" . | nindent 4 }}
data:
  # At most 9 brokers bootstrap a cluster. Further ones join it.
  bootstrap-expect: {{ min .Values.replicas 9 | quote }}
