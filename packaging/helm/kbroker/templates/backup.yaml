{{- if (.Values.backup).enabled }}
{{- $host := print (include "kbroker.host" .) ":9644" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "kbroker.name" . | trunc 45 | trimSuffix "-" }}-backup
  labels: {{- include "kbroker.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | default "0 3 * * *" | quote }}
  suspend: {{ (.Values.restore).enabled | default false }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {{- include "kbroker.jobLabels" . | nindent 12 }}
        spec:
          restartPolicy: OnFailure
          {{- include "kbroker.podSettings" . | nindent 10 }}
          {{- with .Values.backup.serviceAccountName | default .Values.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          containers:
            - name: backup
              {{- include "kbroker.backupContainer" . | nindent 14 }}
              args: {{ concat (list "backup" .Values.backup.location "--keep" (.Values.backup.keep | default 7 | int | toString) "--http" $host) (.Values.backup.extraArgs | default list) | toJson }}
              env:
                - {name: KBROKER_HTTP_TLS, value: {{ quote .Values.tls.enabled }}}
                {{- include "kbroker.accessEnv" . | nindent 16 }}
              volumeMounts:
                {{- include "kbroker.accessMounts" . | nindent 16 }}
                {{- with .Values.backup.extraVolumeMounts }}{{ toYaml . | nindent 16 }}{{ end }}
          volumes:
            {{- include "kbroker.accessVolumes" . | nindent 12 }}
            {{- with .Values.backup.extraVolumes }}{{ toYaml . | nindent 12 }}{{ end }}
{{- end }}
