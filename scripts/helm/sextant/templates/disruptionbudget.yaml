{{- if .Values.disruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
spec:
  {{- /* Any two Pods can be the two copies of a shard. */}}
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "sextant.serverLabels" . | nindent 6 }}
{{- end }}
