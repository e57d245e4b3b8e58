{{- /* Neither tool has state of its own, and two copies may run at once, so a rolling update is safe. */}}
{{- $archive := .Values.archive | default dict }}
{{- if and $archive.standby (not $archive.url) }}
{{- fail "archive.standby needs archive.url" }}
{{- end }}
{{- with $archive.url }}
{{- $entry := printf "%s.%s:6379" (include "sextant.name" $) (include "sextant.domain" $) }}
{{- $archiver := list "backup" $entry . "--follow" "--keep-for" ($archive.keepFor | default "7d") }}
{{- range $.Values.backup.encryptTo }}
{{- $archiver = concat $archiver (list "--encrypt-to" .) }}
{{- end }}
{{- $tools := dict "archive" (dict "args" (concat $archiver ($archive.extraArgs | default list))) }}
{{- if $archive.standby }}
{{- $identity := ($.Values.restore).identitySecret }}
{{- $follower := list "restore" $entry . "--follow" "--yes" "--wait" "30m" }}
{{- if $identity }}
{{- $follower = concat $follower (list "--identity" "/identity/key.txt") }}
{{- end }}
{{- $_ := set $tools "standby" (dict "args" (concat $follower ($archive.standbyArgs | default list)) "identity" $identity) }}
{{- end }}
{{- range $component, $pod := $tools }}
{{- $_ := set $pod "root" $ }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "sextant.name" $ }}-{{ $component }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sextant.labels" $ | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "sextant.releaseLabels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  template:
    metadata:
      labels:
        {{- include "sextant.releaseLabels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $component }}
    spec: {{- include "sextant.toolPod" (merge $pod (dict "bucket" ($.Values.backup.bucket | default (dict "url" "")) "scratch" true "resources" $archive.resources "restart" "Always")) | nindent 6 }}
{{- end }}
{{- end }}
