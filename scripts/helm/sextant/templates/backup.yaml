{{- $url := dig "bucket" "url" "" .Values.backup }}
{{- if or $url .Values.backup.existingClaim }}
{{- $entry := printf "%s.%s:6379" (include "sextant.name" $) (include "sextant.domain" $) }}
{{- $args := concat (list "backup" $entry ($url | default "/backups") "--keep" (int $.Values.backup.keep)) ($.Values.backup.extraArgs | default list) }}
{{- range .Values.backup.encryptTo }}
{{- $args = concat $args (list "--encrypt-to" .) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "sextant.name" $ }}-backup
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sextant.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote $.Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels:
            {{- include "sextant.releaseLabels" $ | nindent 12 }}
            app.kubernetes.io/component: backup
        spec: {{- include "sextant.toolPod" (dict "root" $ "args" $args "claim" (and (not $url) .Values.backup.existingClaim) "bucket" (and $url .Values.backup.bucket)) | nindent 10 }}
{{- end }}
