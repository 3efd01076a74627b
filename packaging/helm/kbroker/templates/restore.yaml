{{- /* While restore.enabled is set, the StatefulSet has no pods, and one Job restores the volume of each broker. */ -}}
{{- if (.Values.restore).enabled }}
{{- $name := include "kbroker.name" . }}
{{- $args := list "restore" }}
{{- /* $sources are the values with which the Jobs reach the backup and tiered storage. */}}
{{- $sources := list }}
{{- $account := .Values.serviceAccountName }}
{{- if .Values.restore.fromTieredStorage }}
{{- $args = concat $args (list "--from-tiered-storage" .Values.tieredStorage.location "--tiered-storage" .Values.tieredStorage.location) }}
{{- $sources = append $sources (merge (pick .Values "extraVolumes" "extraVolumeMounts") .Values.tieredStorage) }}
{{- end }}
{{- if .Values.restore.backup }}
{{- $args = concat $args (list .Values.backup.location "--backup" .Values.restore.backup) }}
{{- $sources = append $sources .Values.backup }}
{{- $account = .Values.backup.serviceAccountName | default $account }}
{{- else }}
{{- $args = concat $args (list "--broker-ids" (until (int .Values.replicas) | join ",")) }}
{{- end }}
{{- $args = concat $args (list "--data-dir" "/data" "--profile" "production") (.Values.restore.extraArgs | default list) }}
{{- $secrets := list }}
{{- $volumes := list }}
{{- $mounts := list }}
{{- range $sources }}
{{- with .existingSecret }}{{ $secrets = append $secrets (dict "secretRef" (dict "name" .)) }}{{ end }}
{{- $volumes = concat $volumes (.extraVolumes | default list) }}
{{- $mounts = concat $mounts (.extraVolumeMounts | default list) }}
{{- end }}
{{- range $index := until (int .Values.replicas) }}
{{- $claim := printf "data-%s-%d" $name $index }}
{{- if not (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "kbroker.labels" $ | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep} # the StatefulSet uses this volume afterwards
spec: {{- include "kbroker.volumeClaim" $ | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # Jobs are immutable, so the name depends on the values.
  name: {{ $name | trunc 44 | trimSuffix "-" }}-restore-{{ toJson $.Values | sha256sum | trunc 6 }}-{{ $index }}
  labels:
    {{- include "kbroker.labels" $ | nindent 4 }}
    app.kubernetes.io/component: restore
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{- include "kbroker.jobLabels" $ | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- include "kbroker.podSettings" $ | nindent 6 }}
      {{- with $account }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      affinity: # a local volume stays on the node of the first pod that uses it
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "kbroker.jobLabels" $ | nindent 20 }}
      {{- with $.Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- set (deepCopy .) "labelSelector" (dict "matchLabels" (include "kbroker.jobLabels" $ | fromYaml)) | toYaml | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: restore
          {{- include "kbroker.container" $ | nindent 10 }}
          {{- with uniq $secrets }}
          envFrom: {{ toJson . }}
          {{- end }}
          {{- with ($.Values.backup).resources }}
          resources: {{ toJson . }}
          {{- end }}
          args: {{ concat $args (list "--node-id" (toString $index)) | toJson }}
          env: {{- include "kbroker.settings" $ | nindent 12 }}
            {{- range $.Values.env }}
            {{- if and $.Values.restore.fromTieredStorage (regexMatch "^AWS_|(?i)_PROXY$" .name) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- with uniq $mounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ $claim }}}}
        {{- with uniq $volumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
{{- end }}
