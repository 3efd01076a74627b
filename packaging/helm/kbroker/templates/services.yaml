apiVersion: v1
kind: Service
metadata:
  name: {{ include "kbroker.name" . }}
  labels:
    {{- include "kbroker.labels" . | nindent 4 }}
    app.kubernetes.io/component: brokers
spec:
  clusterIP: None
  publishNotReadyAddresses: true # brokers discover each other before they are ready
  selector: {{- include "kbroker.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: internal, port: 9093}
    - {name: gossip, port: 7946}
    - {name: gossip-udp, port: 7946, protocol: UDP}
    - {name: http, port: 9644}
{{- if .Values.registry.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kbroker.name" . }}-registry
  labels:
    {{- include "kbroker.labels" . | nindent 4 }}
    app.kubernetes.io/component: registry
spec:
  selector: {{- include "kbroker.selector" . | nindent 4 }}
  ports:
    - {name: registry, port: 8081}
{{- end }}
{{- with $domain := include "kbroker.externalDomain" . }}
{{- range $index := until (int $.Values.replicas) }}
{{- $pod := printf "%s-%d" (include "kbroker.name" $) $index }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels:
    {{- include "kbroker.labels" $ | nindent 4 }}
    app.kubernetes.io/component: external
  annotations:
    {{- dict "external-dns.alpha.kubernetes.io/hostname" (print $pod "." $domain) | merge (dict) ($.Values.external.annotations | default dict) | toYaml | nindent 4 }}
spec:
  type: {{ $.Values.external.type | default "LoadBalancer" }}
  publishNotReadyAddresses: true # a broker that is still catching up already leads partitions
  {{- with $.Values.external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "kbroker.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: external, port: {{ $.Values.external.port | default 9094 }}, targetPort: external}
{{- end }}
{{- end }}
