{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- if and (not .Values.auth.password) (include "sextant.offline" .) }}
{{- fail "set auth.existingSecret or auth.password: without access to the cluster, each rendering would generate another password" }}
{{- end }}
{{- $current := lookup "v1" "Secret" .Release.Namespace (include "sextant.name" .) | dig "data" .Values.auth.secretKey "" | b64dec }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "sextant.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "sextant.labels" . | nindent 4 }}
data:
  {{ .Values.auth.secretKey | quote }}: {{ coalesce .Values.auth.password $current (randAlphaNum 40) | b64enc | quote }}
{{- end }}
