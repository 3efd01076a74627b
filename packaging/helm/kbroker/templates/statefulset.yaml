{{- $name := include "kbroker.name" . }}
{{- $users := include "kbroker.usersSecret" . }}
{{- $domain := include "kbroker.externalDomain" . }}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "kbroker.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ if (.Values.restore).enabled }}0{{ else }}{{ .Values.replicas }}{{ end }}
  podManagementPolicy: Parallel # no pod is ready until all have started
  # Clients reconnect to a broker before the next one stops. This adds to the leadership delay, for each pod.
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "kbroker.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kbroker.selector" . | fromYaml | mergeOverwrite (dict) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # Brokers read their users at startup, so a change must restart them.
        checksum/users: {{ toJson .Values.users | print .Release.Namespace $name | sha256sum | trunc 8 | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      terminationGracePeriodSeconds: 30 # time for a controlled shutdown
      {{- include "kbroker.podSettings" . | nindent 6 }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- merge (dict) . (ternary (dict) (dict "labelSelector" (dict "matchLabels" (include "kbroker.selector" $ | fromYaml))) (hasKey . "labelSelector")) | toYaml | nindent 10 }}
        {{- end }}
      {{- end }}
      affinity:
      {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
      {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "kbroker.selector" . | nindent 20 }}
      {{- end }}
      containers:
        - name: kbroker
          {{- include "kbroker.container" . | nindent 10 }}
          {{- with (.Values.tieredStorage).existingSecret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Even a single broker runs in cluster mode, so that an upgrade can add more.
            - name: KBROKER_NODE_ID # pod 0 is broker 0, even if its volume is lost
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: KBROKER_CLUSTER_KEY
              valueFrom:
                secretKeyRef: {name: {{ .Values.existingClusterKeySecret | default (print $name "-key") | quote }}, key: key}
            - {name: KBROKER_JOIN, value: "{{ include "kbroker.host" . }}:7946"}
            - name: KBROKER_BOOTSTRAP_EXPECT # not in the pod template, so that scaling restarts no pod
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: bootstrap-expect}}
            - name: KBROKER_POD_INDEX # after kubectl scale from one broker, the new pods only join
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- /* Server-side apply rejects a variable that is listed twice. */}}
            {{- $ownDelay := false }}
            {{- range .Values.env }}{{ $ownDelay = or $ownDelay (eq .name "KBROKER_LEADERSHIP_DELAY") }}{{ end }}
            {{- if not $ownDelay }}
            - {name: KBROKER_LEADERSHIP_DELAY, value: 35s} # Java clients cache a pod's previous address for 30 s
            {{- end }}
            - {name: KBROKER_PROFILE, value: production} # dev would let other pods reset the broker over HTTP
            {{- if $domain }}
            {{- $protocol := print (ternary "SASL_" "" (ne $users "")) (ternary "SSL" "PLAINTEXT" .Values.tls.enabled) }}
            - {name: KBROKER_LISTEN, value: "{{ $protocol }}://0.0.0.0:9092,EXTERNAL://0.0.0.0:9094"}
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "{{ $protocol }}:{{ $protocol }},EXTERNAL:{{ $protocol }}"}
            - name: KAFKA_ADVERTISED_LISTENERS
              value: "{{ $protocol }}://$(POD_NAME).{{ include "kbroker.host" . }}:9092,EXTERNAL://$(POD_NAME).{{ $domain }}:{{ .Values.external.port | default 9094 }}"
            {{- else }}
            - {name: KBROKER_ADVERTISE, value: "$(POD_NAME).{{ include "kbroker.host" . }}:9092"}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: KBROKER_TLS, value: "true"}
            - {name: KBROKER_HTTP_TLS, value: "true"}
            - {name: KBROKER_TLS_CERT, value: /etc/kbroker/tls/tls.crt}
            - {name: KBROKER_TLS_KEY, value: /etc/kbroker/tls/tls.key}
            {{- else if not (include "kbroker.envHasTLSFlag" .) }}
            - {name: KBROKER_HTTP_TLS, value: "false"} # other pods are served even if settings encrypt the Kafka port
            {{- end }}
            {{- include "kbroker.accessEnv" . | nindent 12 }}
            {{- if (.Values.backup).enabled }}
            - {name: KBROKER_BACKUPS, value: "on"}
            {{- end }}
            {{- with (.Values.tieredStorage).location }}
            - {name: KBROKER_TIERED_STORAGE, value: {{ quote . }}}
            {{- end }}
            {{- if .Values.registry.enabled }}
            - {name: KBROKER_REGISTRY, value: "on"} # the image's default port is 8081
            {{- end }}
            {{- include "kbroker.settings" . | nindent 12 }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: internal, containerPort: 9093}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: http, containerPort: 9644}
            {{- if .Values.registry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- if $domain }}
            - {name: external, containerPort: 9094}
            {{- end }}
          readinessProbe:
            httpGet: {path: {{ .Values.readinessPath | default "/caught-up" }}, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /live, port: http, scheme: {{ $scheme }}}
            failureThreshold: 6
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/kbroker/tls, readOnly: true}
            {{- end }}
            {{- include "kbroker.accessMounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ include "kbroker.tlsSecret" . | quote }}}}
        {{- end }}
        {{- include "kbroker.accessVolumes" . | nindent 8 }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "kbroker.volumeClaim" . | nindent 8 }}
