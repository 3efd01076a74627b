{{- $name := include "kbroker.name" . }}
{{- if not .Values.existingClusterKeySecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-key
  labels: {{- include "kbroker.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep} # kept on uninstall, like the volumes
data:
  key: {{ dig "data" "key" (randAlphaNum 43 | b64enc) (lookup "v1" "Secret" .Release.Namespace (print $name "-key")) | quote }}
{{- end }}
{{- if .Values.users }}
{{- $lines := "" }}
{{- range .Values.users }}{{ $lines = printf "%s%s:%s\n" $lines .name .password }}{{ end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-users
  labels: {{- include "kbroker.labels" . | nindent 4 }}
data:
  users: {{ b64enc $lines | quote }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $domain := include "kbroker.externalDomain" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (print $name "-tls") }}
{{- $oldDomain := dig "metadata" "annotations" "kbroker.io/external-domain" "" $old }}
{{- $ca := dig "data" (dict) (lookup "v1" "Secret" .Release.Namespace (print $name "-ca")) }}
{{- $data := dig "data" (dict) $old }}
{{- /* The certificate is issued once. It is reissued with the same CA if it doesn't cover the external names. */}}
{{- if or (not $old) (and $domain (ne $domain $oldDomain)) }}
  {{- if and $old (not $ca) }}
    {{- fail (printf "the certificate in the Secret %s-tls is not valid for *.%s, and the key of its CA was not kept. Set tls.existingSecret, or delete that Secret and give all clients the new CA" $name $domain) }}
  {{- end }}
  {{- if not $ca }}
    {{- $new := genCA (print $name " CA") 3650 }}
    {{- $ca = dict "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) }}
  {{- end }}
  {{- $hosts := list "localhost" (print "*." (include "kbroker.host" .)) }}
  {{- range list $name (print $name "-registry") }}
    {{- $long := print . "." $.Release.Namespace }}
    {{- $hosts = concat $hosts (list . $long (print $long ".svc") (print $long ".svc.cluster.local")) }}
  {{- end }}
  {{- if $domain }}{{ $hosts = append $hosts (print "*." $domain) }}{{ end }}
  {{- $certificate := genSignedCert $name (list "127.0.0.1") $hosts 3650 (buildCustomCert (get $ca "tls.crt") (get $ca "tls.key")) }}
  {{- $data = dict "ca.crt" (get $ca "tls.crt") "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) }}
  {{- $oldDomain = $domain }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  labels: {{- include "kbroker.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # clients trust its CA
    kbroker.io/external-domain: {{ quote $oldDomain }}
data: {{- toYaml $data | nindent 2 }}
{{- with $ca }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-ca # no pod mounts it
  labels: {{- include "kbroker.labels" $ | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
