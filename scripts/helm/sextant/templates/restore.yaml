{{- /* This hook runs only after an install, so that an upgrade never restores again. A retry would start from partial data. */}}
{{- $restore := .Values.restore | default dict }}
{{- with $restore.from }}
{{- $inBucket := hasPrefix "s3://" . }}
{{- $claim := "" }}
{{- if not $inBucket }}
{{- $claim = required "restore.from must be an s3:// URL, or a directory on backup.existingClaim" $.Values.backup.existingClaim }}
{{- end }}
{{- $entry := printf "%s.%s:6379" (include "sextant.name" $) (include "sextant.domain" $) }}
{{- $args := list "restore" $entry (ternary . (printf "/backups/%s" .) $inBucket) "--yes" "--wait" "30m" }}
{{- if $restore.identitySecret }}
{{- $args = concat $args (list "--identity" "/identity/key.txt") }}
{{- end }}
{{- /* Argo CD renders the chart without a cluster, and runs this hook after every sync. */}}
{{- if include "sextant.offline" $ }}
{{- $args = append $args "--once" }}
{{- end }}
{{- $args = concat $args ($restore.extraArgs | default list) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "sextant.name" $ }}-restore
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sextant.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "sextant.releaseLabels" $ | nindent 8 }}
        app.kubernetes.io/component: restore
    spec: {{- include "sextant.toolPod" (dict "root" $ "args" $args "claim" $claim "bucket" (and $inBucket $.Values.backup.bucket) "identity" $restore.identitySecret "scratch" true) | nindent 6 }}
{{- end }}
